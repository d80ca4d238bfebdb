//! Merges the layers, converts every value to its final type and checks its range. No other code does this.

mod bucket;
mod proxies;
mod resources;
mod security;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use figment::Figment;
use highwater_schemas::{Decoder, Sources};
use highwater_sqs::{Account, Options as SqsOptions};
use highwater_storage::SyncFilesystem;
use highwater_types::{NodeId, limits};

use super::error::ConfigError;
use super::layer::Layer;
use super::listeners;
use super::raw::{self, Raw};
use super::units::{Auto, ByteSize, List, Period};
use super::values::settings_of;
use super::{
    AmqpConfig, AuthConfig, ClusterConfig, Config, DataConfig, GrpcConfig, HttpConfig, KafkaConfig, LoggingConfig,
    NamedListener, NodeConfig, RedisConfig, Setting, TlsConfig, TopicConfig,
};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// An even number of voters tolerates no more failures than one voter fewer.
const FIRST_VOTERS: [usize; 4] = [0, 1, 3, 5];
const RACK_BYTES_MAX: usize = 255;
const TEN_MINUTES: Duration = Duration::from_secs(600);

pub(super) fn resolve(layers: Vec<Layer>) -> Result<Config, ConfigError> {
    let figment = layers.into_iter().fold(Figment::new(), Figment::merge);
    let raw = Raw::read(&figment)?;
    let mut check = Check { settings: settings_of(&figment), tls: None, auth: AuthConfig::default() };
    check.tls = check.tls(raw.tls, raw.cluster.first_voters.0.len() > 1 || !raw.cluster.join.0.is_empty())?;
    check.auth = check.auth(raw.auth)?;
    let limits = check.limits(&raw.limits)?;
    let grpc = check.grpc(&raw.grpc)?;
    let grpc_ip = grpc.listen.ip();
    let node = check.node(&raw.node, grpc.listen)?;
    let cluster = check.cluster(raw.cluster)?;
    Ok(Config {
        data: check.data(raw.data)?,
        bucket: check.bucket(&raw.bucket, &raw.topic)?,
        node,
        grpc,
        http: check.http(&raw.http)?,
        kafka: check.kafka(&raw.kafka)?,
        amqp: check.amqp(&raw.amqp, grpc_ip)?,
        redis: check.redis(&raw.redis, grpc_ip)?,
        sqs: check.sqs(raw.sqs)?,
        schemas: check.schemas(raw.schemas)?,
        cluster,
        tls: check.tls.clone(),
        auth: check.auth.clone(),
        limits,
        topic: check.topic(&raw.topic)?,
        logging: LoggingConfig { format: raw.logging.format, filter: raw.logging.filter },
        settings: check.settings,
    })
}

/// Checks ranges. It keeps each value's text and source for the error message.
struct Check {
    settings: Vec<Setting>,
    tls: Option<TlsConfig>,
    auth: AuthConfig,
}

impl Check {
    fn data(&self, raw: raw::Data) -> Result<DataConfig, ConfigError> {
        let free = match raw.free_bytes_min {
            Auto::Auto => None,
            Auto::Value(size) => Some(self.size("data.free_bytes_min", size, 16 * MIB..=1 << 50)?),
        };
        let sync_filesystem = match raw.sync_filesystem {
            raw::SyncFilesystem::Auto => SyncFilesystem::Auto,
            raw::SyncFilesystem::Never => SyncFilesystem::Never,
        };
        let bytes_per_second = match raw.scrub_bytes_per_second {
            ByteSize(0) => 0,
            rate => self.size("data.scrub_bytes_per_second", rate, 64 << 10..=1 << 40)?,
        };
        let intervals = Duration::from_millis(100)..=Duration::from_hours(365 * 24);
        let interval = self.period("data.scrub_interval", raw.scrub_interval, intervals)?;
        let scrub = highwater_broker::scrub::ScrubOptions { bytes_per_second, interval };
        Ok(DataConfig { dir: raw.dir, free_bytes_min: free, sync_filesystem, direct_writes: raw.direct_writes, scrub })
    }

    fn node(&self, raw: &raw::Node, listen: SocketAddr) -> Result<NodeConfig, ConfigError> {
        let advertised = self.advertised("node.advertised", &raw.advertised, "grpc", listen)?;
        let grace = self.period("node.shutdown_grace", raw.shutdown_grace, Duration::from_secs(1)..=TEN_MINUTES)?;
        Ok(NodeConfig { advertised, shutdown_grace: grace })
    }

    fn grpc(&self, raw: &raw::Grpc) -> Result<GrpcConfig, ConfigError> {
        let listen = self.listen("grpc", "grpc.listen", &raw.listen, raw.allow_insecure_network)?;
        let lists = [&raw.listeners, &raw.advertised_listeners];
        let listeners = self.listeners("grpc", listeners::GRPC, lists, raw.allow_insecure_network)?;
        Ok(GrpcConfig { listen, listeners })
    }

    fn http(&self, raw: &raw::Http) -> Result<HttpConfig, ConfigError> {
        let is_open = raw.allow_insecure_network || raw.allow_insecure_api;
        let listen =
            (!raw.listen.is_empty()).then(|| self.listen("http", "http.listen", &raw.listen, is_open)).transpose()?;
        Ok(HttpConfig {
            listen,
            second_port: Some(raw.second_port).filter(|port| *port != 0),
            is_api_open: raw.allow_insecure_api || listen.is_some_and(|listen| listen.ip().is_loopback()),
            hosts: raw.hosts.0.clone(),
            path_prefix: self.path_prefix(&raw.path_prefix)?,
            allowed_origins: self.origins(&raw.allowed_origins)?,
            webhook_networks: self.networks("http.webhook_networks", &raw.webhook_networks)?,
        })
    }

    fn kafka(&self, raw: &raw::Kafka) -> Result<KafkaConfig, ConfigError> {
        let auto_create_topics = raw.auto_create_topics;
        if raw.listen.is_empty() {
            if !raw.listeners.0.is_empty() {
                return Err(self.not_allowed("kafka.listeners", "empty while kafka.listen is empty".to_owned()));
            }
            return Ok(KafkaConfig { listen: None, advertised: None, listeners: Vec::new(), auto_create_topics });
        }
        let listen = self.listen("kafka", "kafka.listen", &raw.listen, raw.allow_insecure_network)?;
        let advertised = self.advertised("kafka.advertised", &raw.advertised, "kafka", listen)?;
        let lists = [&raw.listeners, &raw.advertised_listeners];
        let listeners = self.listeners("kafka", listeners::KAFKA, lists, raw.allow_insecure_network)?;
        Ok(KafkaConfig { listen: Some(listen), advertised, listeners, auto_create_topics })
    }

    fn schemas(&self, raw::Schemas { registry, login_file, dir }: raw::Schemas) -> Result<Decoder, ConfigError> {
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let sources = Sources { registry: given(registry), login_file: given(login_file).map(Into::into), files: None };
        if sources.registry.is_none() && sources.login_file.is_some() {
            return Err(self.not_allowed("schemas.login_file", "empty without schemas.registry".to_owned()));
        }
        let usable = |key, sources| {
            Decoder::new(&sources).map_err(|reason| self.not_allowed(key, format!("usable, but {reason}")))
        };
        usable("schemas.registry", sources.clone())?;
        usable("schemas.dir", Sources { files: given(dir).map(Into::into), ..sources })
    }

    fn sqs(&self, raw::Sqs { account, region, sign_envelopes }: raw::Sqs) -> Result<SqsOptions, ConfigError> {
        if !highwater_sqs::is_account(&account) {
            return Err(self.not_allowed("sqs.account", "twelve digits".to_owned()));
        }
        if !highwater_sqs::is_region(&region) {
            return Err(self.not_allowed("sqs.region", "from 1 to 63 letters, digits and hyphens".to_owned()));
        }
        Ok(SqsOptions {
            account: Account { id: account.into(), region: region.into() },
            signs_for_queues: sign_envelopes,
        })
    }

    fn amqp(&mut self, raw: &raw::Amqp, grpc_ip: IpAddr) -> Result<AmqpConfig, ConfigError> {
        let listen =
            self.optional_port(("amqp", "amqp.listen"), &raw.listen, raw.allow_insecure_network, (grpc_ip, 5672))?;
        Ok(AmqpConfig {
            listen,
            create_vhost: Some(raw.create_vhost.clone()).filter(|name| !name.is_empty()),
            reads_rabbitmq_variables: raw.read_rabbitmq_variables,
            is_optional: matches!(raw.listen, Auto::Auto),
        })
    }

    fn redis(&mut self, raw: &raw::Redis, grpc_ip: IpAddr) -> Result<RedisConfig, ConfigError> {
        let listen =
            self.optional_port(("redis", "redis.listen"), &raw.listen, raw.allow_insecure_network, (grpc_ip, 6379))?;
        Ok(RedisConfig { listen, is_optional: matches!(raw.listen, Auto::Auto) })
    }

    /// Returns the address of a front that takes the usual port of its protocol, unless it is told otherwise.
    fn optional_port(
        &mut self,
        (section, key): (&'static str, &'static str),
        listen: &Auto<String>,
        is_open: bool,
        (grpc_ip, port): (IpAddr, u16),
    ) -> Result<Option<SocketAddr>, ConfigError> {
        Ok(match listen {
            // An upgrade of the image must not open a node to a network that its settings have kept out.
            Auto::Auto if is_open => Some(self.chose(key, SocketAddr::new(grpc_ip, port))),
            Auto::Auto => Some(self.chose(key, SocketAddr::from(([127, 0, 0, 1], port)))),
            Auto::Value(listen) if listen.is_empty() => None,
            Auto::Value(listen) => Some(self.listen(section, key, listen, is_open)?),
        })
    }

    fn cluster(&self, raw: raw::Cluster) -> Result<ClusterConfig, ConfigError> {
        let listen = self.listen("cluster", "cluster.listen", &raw.listen, raw.allow_insecure_network)?;
        let advertised = self.advertised("cluster.advertised", &raw.advertised, "cluster", listen)?;
        let (first_voters, join) = (raw.first_voters.0, raw.join.0);
        if !FIRST_VOTERS.contains(&first_voters.len()) || !are_addresses(&first_voters) {
            let allowed = "empty, or 1, 3 or 5 different HOST:PORT, one for each node".to_owned();
            return Err(self.not_allowed("cluster.first_voters", allowed));
        }
        if !are_addresses(&join) {
            return Err(self.not_allowed("cluster.join", "empty, or different HOST:PORT of nodes".to_owned()));
        }
        if !first_voters.is_empty() && !join.is_empty() {
            return Err(ConfigError::FormOrJoin);
        }
        if raw.rack.len() > RACK_BYTES_MAX {
            return Err(self.not_allowed("cluster.rack", format!("at most {RACK_BYTES_MAX} bytes long")));
        }
        let addresses = addresses_by_node(&raw.addresses.0).ok_or_else(|| {
            self.not_allowed("cluster.addresses", "empty, or ID=HOST:PORT with different ids and addresses".to_owned())
        })?;
        let delays = Duration::from_secs(1)..=Duration::from_hours(30 * 24);
        let balance_after = self.period("cluster.balance_after", raw.balance_after, delays.clone())?;
        let repair_after = self.period("cluster.repair_after", raw.repair_after, delays)?;
        let rack = raw.rack;
        Ok(ClusterConfig { listen, advertised, first_voters, join, addresses, rack, balance_after, repair_after })
    }

    fn listen(
        &self,
        section: &'static str,
        key: &'static str,
        listen: &str,
        is_open: bool,
    ) -> Result<SocketAddr, ConfigError> {
        let parsed = listen.parse::<SocketAddr>();
        let listen = parsed.map_err(|_| self.not_allowed(key, "IP:PORT, such as 127.0.0.1:7400".to_owned()))?;
        self.open(section, key, listen, is_open)?;
        Ok(listen)
    }

    /// Reads the named listeners of a section from its two lists.
    fn listeners(
        &self,
        section: &'static str,
        keys: listeners::Keys,
        [listen, advertised]: [&List; 2],
        is_open: bool,
    ) -> Result<Vec<NamedListener>, ConfigError> {
        let listeners = listeners::read(keys, &listen.0, &advertised.0, is_host_and_port)
            .map_err(|wrong| self.not_allowed(wrong.key, wrong.allowed))?;
        for listener in &listeners {
            self.open(section, keys.listeners, listener.listen, is_open)?;
        }
        Ok(listeners)
    }

    /// Refuses an address that other machines can reach, unless certificates protect it or the setting allows it.
    fn open(
        &self,
        section: &'static str,
        key: &'static str,
        listen: SocketAddr,
        is_open: bool,
    ) -> Result<(), ConfigError> {
        match listen.ip().is_loopback() || is_open || self.is_protected(section) {
            true => Ok(()),
            false => Err(ConfigError::InsecureNetwork { section, key, listen, source_name: self.setting(key).1 }),
        }
    }

    fn advertised(
        &self,
        key: &'static str,
        advertised: &Auto<String>,
        section: &'static str,
        listen: SocketAddr,
    ) -> Result<Option<String>, ConfigError> {
        match advertised {
            Auto::Auto if listen.ip().is_unspecified() => {
                Err(ConfigError::NothingToAdvertise { section, advertised: key, listen })
            }
            Auto::Auto => Ok(None),
            Auto::Value(address) if is_host_and_port(address) => Ok(Some(address.clone())),
            Auto::Value(_) => Err(self.not_allowed(key, "\"auto\", or HOST:PORT".to_owned())),
        }
    }

    fn topic(&self, raw: &raw::Topic) -> Result<TopicConfig, ConfigError> {
        let partitions = 1..=limits::TOPIC_PARTITIONS_MAX;
        Ok(TopicConfig {
            default_partitions: self.number("topic.default_partitions", raw.default_partitions, partitions)?,
            default_replicas: self.number("topic.default_replicas", raw.default_replicas, 1..=limits::REPLICAS_MAX)?,
            default_remote_storage: raw.default_remote_storage,
        })
    }

    fn size(&self, key: &'static str, size: ByteSize, range: RangeInclusive<u64>) -> Result<u64, ConfigError> {
        let (from, to) = (ByteSize(*range.start()), ByteSize(*range.end()));
        self.within(key, size, from..=to).map(|size| size.0)
    }

    fn period(
        &self,
        key: &'static str,
        period: Period,
        range: RangeInclusive<Duration>,
    ) -> Result<Duration, ConfigError> {
        let (from, to) = (Period(*range.start()), Period(*range.end()));
        self.within(key, period, from..=to).map(|period| period.0)
    }

    fn number(&self, key: &'static str, number: u32, range: RangeInclusive<u32>) -> Result<u32, ConfigError> {
        self.within(key, number, range)
    }

    fn within<T: PartialOrd + Display>(
        &self,
        key: &'static str,
        value: T,
        range: RangeInclusive<T>,
    ) -> Result<T, ConfigError> {
        if range.contains(&value) {
            return Ok(value);
        }
        Err(self.not_allowed(key, format!("between {} and {}", range.start(), range.end())))
    }

    fn not_allowed(&self, key: &'static str, allowed: String) -> ConfigError {
        let (value, source_name) = self.setting(key);
        ConfigError::NotAllowed { key, value, source_name, allowed }
    }

    /// Adds the value that "auto" resolved to.
    fn chose<T: Display + Copy>(&mut self, key: &'static str, chosen: T) -> T {
        if let Some(setting) = self.settings.iter_mut().find(|setting| setting.key == key) {
            setting.value = format!("{} ({chosen})", setting.value);
        }
        chosen
    }

    fn setting(&self, key: &str) -> (String, String) {
        let setting = self.settings.iter().find(|setting| setting.key == key);
        setting.map(|setting| (setting.value.clone(), setting.source.clone())).unwrap_or_default()
    }
}

fn are_addresses(addresses: &[String]) -> bool {
    let different: BTreeSet<&String> = addresses.iter().collect();
    different.len() == addresses.len() && addresses.iter().all(|address| is_host_and_port(address))
}

/// Parses a list of `ID=HOST:PORT`.
fn addresses_by_node(entries: &[String]) -> Option<BTreeMap<NodeId, String>> {
    let parse = |entry: &String| {
        let (id, address) = entry.split_once('=')?;
        Some((NodeId::new(id.parse().ok().filter(|id| *id > 0)?), address.to_owned()))
    };
    let by_node: BTreeMap<NodeId, String> = entries.iter().map(parse).collect::<Option<_>>()?;
    (by_node.len() == entries.len() && are_addresses(&Vec::from_iter(by_node.values().cloned()))).then_some(by_node)
}

fn is_host_and_port(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains(['/', ' ', '@']) && port.parse::<u16>().is_ok_and(|port| port != 0)
    })
}

/// Lossless: all supported machines have 64-bit addresses, and the ranges above end far below that.
fn as_usize(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}
