//! Configuration: values from four sources, merged, checked once, and converted to the settings that the node runs
//! with.
//!
//! Owns: the table of settings (`raw`), their units, the source of each value, and the sample file.
//!
//! Never: is consulted again later. The result of [`Config::load`] is complete and in range, so no other code checks it
//! again.
//!
//! Flags override environment variables, these override the file, and the file overrides the defaults.

mod bucket;
mod error;
mod files;
mod fronts;
mod layer;
mod listeners;
mod rabbitmq;
mod raw;
mod resolve;
mod sample;
mod units;
mod values;

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

pub use bucket::BucketConfig;
pub use error::ConfigError;
pub use fronts::ClientPort;
use highwater_net::TlsFiles;
use highwater_service::TrustedProxies;
use highwater_service::login::{CertificateRule, ProviderOptions};
use highwater_storage::SyncFilesystem;
use highwater_types::NodeId;
pub use layer::{Flag, Sources};
pub use rabbitmq::Password;
pub use raw::{ConfigOption, DirectWrites, LogFormat, OPTIONS};
pub use sample::sample;
pub use units::{ByteSize, Period, UnitError};

/// The settings that a node runs with.
#[derive(Clone, Debug)]
pub struct Config {
    /// The data directory and its disk.
    pub data: DataConfig,
    /// The bucket for tiered storage and restores.
    pub bucket: BucketConfig,
    /// The node's address for clients, and its shutdown.
    pub node: NodeConfig,
    /// The gRPC front.
    pub grpc: GrpcConfig,
    /// The HTTP front.
    pub http: HttpConfig,
    /// The Kafka front.
    pub kafka: KafkaConfig,
    /// The AMQP front.
    pub amqp: AmqpConfig,
    /// The front for Redis's clients.
    pub redis: RedisConfig,
    /// The account of the SQS front, and its region for requests that name none.
    pub sqs: highwater_sqs::Options,
    /// The schemas with which the console decodes records.
    pub schemas: highwater_schemas::Decoder,
    /// The node's place in the cluster.
    pub cluster: ClusterConfig,
    /// The encryption of connections; `None` if there is none.
    pub tls: Option<TlsConfig>,
    /// The logins of clients.
    pub auth: AuthConfig,
    /// The limits on the resources that clients use.
    pub limits: LimitsConfig,
    /// The defaults of new topics.
    pub topic: TopicConfig,
    /// The log output.
    pub logging: LoggingConfig,
    settings: Vec<Setting>,
}

/// The data directory and its disk.
#[derive(Clone, Debug)]
pub struct DataConfig {
    /// The data directory.
    pub dir: PathBuf,
    /// The free disk space, in bytes, below which records are refused; `None` for a share of the filesystem.
    pub free_bytes_min: Option<u64>,
    /// The permission to sync the filesystem as a whole.
    pub sync_filesystem: SyncFilesystem,
    /// The replicas that write streams with direct I/O.
    pub direct_writes: DirectWrites,
    /// The pace of the background check.
    pub scrub: highwater_broker::scrub::ScrubOptions,
}

/// The node's address for clients, and its shutdown.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The HOST:PORT for clients; `None` for the address that the listener is bound to.
    pub advertised: Option<String>,
    /// The longest time that a stopping node waits for calls and writes in flight.
    pub shutdown_grace: Duration,
}

/// The gRPC front.
#[derive(Clone, Debug)]
pub struct GrpcConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// Additional listeners, for clients that reach the nodes under other addresses.
    pub listeners: Vec<NamedListener>,
}

/// The HTTP front.
#[derive(Clone, Debug)]
pub struct HttpConfig {
    /// The address to listen on; `None` switches the front off.
    pub listen: Option<SocketAddr>,
    /// Another port on the same IP address.
    pub second_port: Option<u16>,
    /// True if the API and the console serve clients without a login, as long as the cluster needs none.
    pub is_api_open: bool,
    /// The names with a dot that are this port's own.
    pub hosts: Vec<String>,
    /// What a proxy has before every path; empty for nothing.
    pub path_prefix: String,
    /// The origins whose pages may use the API.
    pub allowed_origins: Vec<String>,
    /// The private networks that webhooks may call.
    pub webhook_networks: Vec<ipnet::IpNet>,
}

/// The Kafka front.
#[derive(Clone, Debug)]
pub struct KafkaConfig {
    /// The address to listen on; `None` switches the front off.
    pub listen: Option<SocketAddr>,
    /// The HOST:PORT for clients; `None` for the address that the listener is bound to.
    pub advertised: Option<String>,
    /// Additional listeners, for clients that reach the nodes under other addresses.
    pub listeners: Vec<NamedListener>,
    /// True if a topic is created when a client requests it and it does not exist.
    pub auto_create_topics: bool,
}

/// The AMQP front.
#[derive(Clone, Debug)]
pub struct AmqpConfig {
    /// The address to listen on; `None` switches the front off.
    pub listen: Option<SocketAddr>,
    /// True if nobody has chosen the address, so that the node also starts without it.
    pub is_optional: bool,
    /// The virtual host that a starting node creates.
    pub create_vhost: Option<String>,
    /// True if the variables of RabbitMQ's image are read.
    pub reads_rabbitmq_variables: bool,
}

/// The front for Redis's clients.
#[derive(Clone, Debug)]
pub struct RedisConfig {
    /// The address to listen on; `None` switches the front off.
    pub listen: Option<SocketAddr>,
    /// True if nobody has chosen the address, so that the node also starts without it.
    pub is_optional: bool,
}

/// An additional, named listener for the gRPC API or for Kafka's protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedListener {
    /// The listener's name. Clients that connect here get every node's address under the same name.
    pub name: String,
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The HOST:PORT for clients; `None` for the address that the listener is bound to.
    pub advertised: Option<String>,
}

/// The node's place in the cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The address to listen on for other nodes.
    pub listen: SocketAddr,
    /// The HOST:PORT for other nodes; `None` for the address that the listener is bound to.
    pub advertised: Option<String>,
    /// The nodes that form a new cluster. Empty for a cluster of this node alone, or when the node joins a cluster.
    pub first_voters: Vec<String>,
    /// The nodes through which a new node joins a cluster.
    pub join: Vec<String>,
    /// The addresses of the nodes for each other, while the cluster moves.
    pub addresses: BTreeMap<NodeId, String>,
    /// The failure domain of the node, such as its rack; empty if it is unknown.
    pub rack: String,
    /// The time after the last new node from which the autopilot balances.
    pub balance_after: Duration,
    /// The time after which the autopilot takes a fenced node for lost.
    pub repair_after: Duration,
}

/// The encryption of connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// The certificates.
    pub files: TlsFiles,
    /// The ports that also take connections without encryption, by the section of their settings.
    pub also_plain: Vec<String>,
}

/// The logins of clients.
#[derive(Clone, Debug, Default)]
pub struct AuthConfig {
    /// The first user; `None` if no user is created.
    pub first_user: Option<String>,
    /// The file with its password; `None` for a new password.
    pub first_password_file: Option<PathBuf>,
    /// Its password, if the environment has one and no file is named.
    pub first_password: Option<Password>,
    /// True if clients without a login are served, too.
    pub allow_anonymous: bool,
    /// The users for whom certificates stand.
    pub certificate_users: Vec<CertificateRule>,
    /// The identity provider whose tokens log in, too.
    pub oidc: Option<ProviderOptions>,
    /// The proxies whose headers name the client.
    pub proxies: TrustedProxies,
    /// The time after which a connection of Kafka's protocol needs another login; `None` if a login has no end of its own.
    pub login_lifetime: Option<Duration>,
    /// The topic that records changes and refusals.
    pub audit_topic: Option<String>,
}

impl AuthConfig {
    /// Returns whether clients need a login also while the cluster has no administrator.
    pub fn needs_login(&self) -> bool {
        self.first_user.is_some() || self.oidc.is_some() || !self.certificate_users.is_empty()
    }
}

/// The limits on the resources that all clients together use.
#[derive(Clone, Debug)]
pub struct LimitsConfig {
    /// The threads that serve requests; the node's runtime has to be built with this number.
    pub threads: usize,
    /// The memory of the whole process, without the page cache.
    pub process_bytes: u64,
    /// The memory for requests in flight, in bytes. The next three fields are shares of it.
    pub memory_bytes: usize,
    /// For produce requests, from their first byte to their answer.
    pub produce_in_flight_bytes: usize,
    /// For records that are decoded for readers.
    pub read_decoded_bytes: usize,
    /// For data that the network buffers for this node, over all connections.
    pub receive_window_bytes: usize,
    /// Concurrent client connections over gRPC, and the same number over Kafka's protocol.
    pub connections: usize,
    /// Concurrent client connections over both protocols together, for which the limit on open files leaves room beside
    /// the log.
    pub connections_together: usize,
    /// Segments that the logs keep open for appends.
    pub open_segments: usize,
    /// Concurrent connections from other nodes.
    pub node_connections: usize,
    /// Connections that remain for metrics and health when clients have taken all others.
    pub http_connections: usize,
    /// Concurrent calls on one connection.
    pub streams_per_connection: u32,
    /// Partition replicas that the node may hold.
    pub replicas: usize,
    /// The number of open replicas above which unused ones are closed.
    pub open_replicas: usize,
    /// The speed at which the node updates replicas that are far behind, in bytes per second.
    pub catch_up_bytes_per_second: u64,
    /// The longest pause between the bytes of a request.
    pub message_timeout: Duration,
    /// The longest timeout of a transaction.
    pub transaction_timeout: Duration,
}

/// The defaults of new topics.
#[derive(Clone, Debug)]
pub struct TopicConfig {
    /// The number of partitions.
    pub default_partitions: u32,
    /// The number of replicas, if the cluster has enough nodes.
    pub default_replicas: u32,
    /// True if they use tiered storage.
    pub default_remote_storage: bool,
}

/// The log output.
#[derive(Clone, Debug)]
pub struct LoggingConfig {
    /// The format of log lines.
    pub format: LogFormat,
    /// The filter for log lines, in the syntax of `tracing`.
    pub filter: String,
}

/// One setting with its value and source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The name, as `section.name`.
    pub key: &'static str,
    /// The value as it was given. For "auto", the value that the node chose is added.
    pub value: String,
    /// The source: "default", "file PATH", "environment variable NAME" or "flag NAME".
    pub source: String,
}

impl Config {
    /// Reads all sources, merges them and checks the result.
    ///
    /// # Errors
    /// The first error, which names the setting and its source.
    pub fn load(sources: &Sources) -> Result<Self, ConfigError> {
        let mut config = resolve::resolve(sources.layers()?)?;
        if config.amqp.reads_rabbitmq_variables && config.auth.first_password_file.is_none() {
            config.auth.first_password = rabbitmq::password(sources);
        }
        Ok(config)
    }

    /// Returns every setting with its value and source, in the order of the sample file.
    pub fn settings(&self) -> impl Iterator<Item = &Setting> {
        self.settings.iter()
    }
}
