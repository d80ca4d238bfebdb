//! `highwater dev`: runs a node, or a cluster of several, on this machine without any preparation.
//!
//! Owns: the banner. The module `node_settings` computes the addresses and directories of several nodes. The
//! nodes are the same as those of `highwater server`.

mod node_settings;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use highwater_runtime::clock::Clock;
use highwater_server::config::{Config, Sources};

use self::node_settings::{is_free_for, node_settings};
use crate::args::DEFAULT_SERVER;
use crate::error::CliError;
use crate::logging::start_logging;
use crate::node_args::{self, NodeArgs};
use crate::serving::{NodeAddresses, addresses, run_nodes};
use crate::test_clock;

/// The default log filter of `dev`; the banner reports everything else.
const QUIET: &str = "warn";
/// The default distance from the gRPC port to the HTTP port.
const HTTP_ABOVE: u16 = 80;
/// The default distance from the gRPC port to the Kafka port: 7400 and 9092.
const KAFKA_ABOVE: u16 = 1692;
/// The default distance from the gRPC port to the AMQP port: 7400 and 5672.
const AMQP_BELOW: u16 = 1728;
/// The same for the port of Redis's clients: 7400 and 6379.
const REDIS_BELOW: u16 = 1021;

/// Arguments of `highwater dev`.
#[derive(Debug, Args)]
#[command(after_help = "The data directory is ./highwater-data unless --data sets another; it is created if needed.\n\
                        Several nodes keep their data in node-1, node-2 ... below it, and their ports are ten apart.\n\
                        Ctrl-C stops the nodes cleanly, a second Ctrl-C immediately.")]
pub(crate) struct DevArgs {
    /// Run a cluster of this many nodes, 1, 3 or 5, all in this process
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = node_count)]
    nodes: u16,
    /// Let tests move the clock with POST /v1/clock/advance; needs one node and an empty data directory
    #[arg(long)]
    test_clock: bool,
    #[command(flatten)]
    node: NodeArgs,
}

fn node_count(text: &str) -> Result<u16, String> {
    match text.parse() {
        Ok(count @ (1 | 3 | 5)) => Ok(count),
        _ => Err("it must be 1, 3 or 5: a cluster works while more than half of its nodes run".to_owned()),
    }
}

/// Runs one node, or several, until the process is stopped.
pub(crate) fn run(args: DevArgs) -> Result<(), CliError> {
    let config = load(&args.node, args.nodes)?;
    let is_chosen = config.settings().any(|setting| setting.key == "logging.filter" && setting.source != "default");
    let filter = if is_chosen { &config.logging.filter } else { QUIET };
    start_logging(filter, config.logging.format)?;
    let data = config.data.dir.clone();
    if args.test_clock {
        test_clock::check_new_node(&data, args.nodes)?;
    }
    check_data(&data, args.nodes, config.grpc.listen.port())?;
    let configs = if args.nodes == 1 { Ok(vec![config]) } else { load_several(&args.node, &config, args.nodes) };
    let configs = configs?;
    let socket = configs.first().and_then(socket_for_commands);
    let new_clock = if args.test_clock { Clock::for_tests } else { Clock::system };
    run_nodes(configs, new_clock, move |nodes| banner(nodes, &data, &own_name(), socket.as_deref()))
}

/// Returns the node's socket if its port needs a certificate or a login, which the commands of the banner do not have.
fn socket_for_commands(config: &Config) -> Option<PathBuf> {
    let is_protected = config.tls.is_some() || config.auth.first_user.is_some();
    is_protected.then(|| config.data.dir.join(highwater_storage::LOCAL_SOCKET))
}

/// Returns what every node of `dev` begins with: its webhooks may call programs on this machine.
fn presets() -> Sources {
    Sources::of_process(None).with_preset("dev", "http.webhook_networks", "127.0.0.0/8,::1/128")
}

/// Gives all nodes one bucket, in the directory of `--data`.
fn with_bucket(sources: Sources, single: &Config) -> Sources {
    let bucket = Path::new(".").join(&single.data.dir).join("bucket");
    sources.with_preset("dev", "bucket.url", bucket.to_string_lossy())
}

/// Loads the settings of one node. Its ports do not collide with those of other nodes on this machine.
fn load(args: &NodeArgs, nodes: u16) -> Result<Config, CliError> {
    // No other node joins a dev node, and the default cluster port may be in use on this machine.
    let sources = || presets().with_preset("dev", "cluster.listen", "127.0.0.1:0");
    // The place of the bucket is not known yet, but other settings may require one.
    let given = args.load(sources().with_preset("dev", "bucket.url", "bucket"))?;
    let port = given.grpc.listen.port();
    let above = |ports: u16| match port {
        0 => "127.0.0.1:0".to_owned(),
        port => format!("127.0.0.1:{}", port.checked_add(ports).unwrap_or(0)),
    };
    let sources = with_bucket(sources(), &given).with_preset("dev", "http.listen", above(HTTP_ABOVE));
    // RabbitMQ or Redis may run on this machine.
    let below = |ports| {
        format!("127.0.0.1:{}", port.checked_sub(ports).filter(|first| is_free_for(nodes, *first)).unwrap_or(0))
    };
    let sources = sources.with_preset("dev", "amqp.listen", below(AMQP_BELOW)).with_preset(
        "dev",
        "redis.listen",
        below(REDIS_BELOW),
    );
    args.load(sources.with_preset("dev", "kafka.listen", above(KAFKA_ABOVE)))
}

/// Loads the settings of several nodes, which differ from those of a single node only where they must.
fn load_several(args: &NodeArgs, single: &Config, count: u16) -> Result<Vec<Config>, CliError> {
    let load = |settings: Vec<(String, String)>| {
        let sources = args.apply(with_bucket(presets(), single));
        node_args::load(
            &settings.iter().fold(sources, |sources, (key, value)| sources.with_flag("--nodes", key, value)),
        )
    };
    node_settings(single, count)?.into_iter().map(load).collect()
}

/// Refuses data that was created with another number of nodes, because that cluster would wait for nodes that never
/// start. Also refuses the data of several nodes if they would listen on random ports, because each looks for the
/// others at their previous addresses.
fn check_data(data: &Path, nodes: u16, port: u16) -> Result<(), CliError> {
    let refused =
        |found: &str, advice: &str| Err(CliError::Usage(format!("{} holds {found}; {advice}", data.display())));
    let there = (1..=9).filter(|number| data.join(format!("node-{number}")).exists()).count();
    let has_one = data.join("identity").exists();
    let found = match (there, has_one) {
        (0, false) => return Ok(()),
        (0, true) if nodes == 1 => return Ok(()),
        (_, true) => "the data of one node".to_owned(),
        (there, false) if there == usize::from(nodes) && port != 0 => return Ok(()),
        (there, false) if there == usize::from(nodes) => {
            let found = format!("the data of {there} nodes, which look for each other on their previous ports");
            let advice = "--listen with port 0 picks other ports: start them with their previous address (without \
                          --listen: from port 7400 on), or name another directory with --data";
            return refused(&found, advice);
        }
        (there, false) => format!("the data of {there} nodes"),
    };
    let same = if has_one { "leave out --nodes".to_owned() } else { format!("use --nodes {there}") };
    refused(&found, &format!("{same}, or name another directory with --data"))
}

/// Returns the name by which this binary was called, so that the commands in the banner work when they are copied.
fn own_name() -> String {
    let called = std::env::args_os().next().map(|name| name.to_string_lossy().into_owned());
    called.filter(|name| !name.is_empty() && !name.contains(' ')).unwrap_or_else(|| "highwater".to_owned())
}

fn banner(nodes: &[NodeAddresses], data: &Path, name: &str, socket: Option<&Path>) -> String {
    let (version, count, data) = (env!("CARGO_PKG_VERSION"), nodes.len(), data.display());
    let clients = addresses(nodes.iter().map(|node| node.clients));
    let is_default = nodes.first().is_some_and(|node| node.clients.to_string() == DEFAULT_SERVER);
    let server = match socket {
        Some(socket) => format!(" --server 'unix:{}'", socket.display()),
        None if is_default => String::new(),
        None => format!(" --server {clients}"),
    };
    let http = addresses(nodes.iter().filter_map(|node| node.http));
    let pages = if http == "off" { "" } else { " (console in a browser, /v1, /metrics, /readyz)" };
    let kafka = kafka_line(nodes);
    let amqp = addresses(nodes.iter().filter_map(|node| node.amqp));
    let redis = addresses(nodes.iter().filter_map(|node| node.redis));
    let (size, folders, options, durability) = match count {
        1 => {
            let durability = "fsynced: an acknowledged record is on this machine's disk and survives a crash";
            ("one node".to_owned(), String::new(), String::new(), durability)
        }
        _ => (
            format!("a cluster of {count} nodes"),
            format!(", node-1 to node-{count}"),
            format!(" -p 3 -r {count}"),
            "fsynced by a majority of a partition's replicas",
        ),
    };
    let mut text = format!(
        "\
Highwater {version}, {size} on this machine

  gRPC         {clients}
  Kafka        {kafka}
  AMQP         {amqp}
  Redis        {redis}
  HTTP         {http}{pages}
  data         {data}{folders}
  durability   acknowledged = {durability}

Next, in another terminal:

  {name} topic create greetings{options}{server}
  seq 5 | {name} produce greetings{server}
  {name} consume greetings --offset start --exit-at-end{server}
"
    );
    if count > 1 {
        text.push_str(&format!(
            "  {name} topic describe greetings{server}
  {name} cluster status{server}
  {name} cluster drain 1 --wait{server}      # node 1 hands over its partitions; --undo lets it lead again
"
        ));
    }
    text
}

/// Formats the addresses of the Kafka protocol: one line for the default listeners, and one for each named listener.
fn kafka_line(nodes: &[NodeAddresses]) -> String {
    let mut lines = addresses(nodes.iter().filter_map(|node| node.kafka));
    let names: BTreeSet<&String> = nodes.iter().flat_map(|node| node.kafka_listeners.keys()).collect();
    for name in names {
        let named = addresses(nodes.iter().filter_map(|node| node.kafka_listeners.get(name).copied()));
        lines.push_str(&format!("\n               {named} ({name})"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::SocketAddr;

    use super::*;

    fn node(clients: u16, http: Option<u16>) -> NodeAddresses {
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let kafka = http.map(|port| address(port + 1));
        NodeAddresses {
            clients: address(clients),
            http: http.map(address),
            kafka,
            kafka_listeners: BTreeMap::new(),
            amqp: http.map(|port| address(port + 2)),
            redis: http.map(|port| address(port + 3)),
        }
    }

    #[test]
    fn the_commands_of_the_banner_reach_the_node() {
        let other = banner(&[node(9999, Some(9998))], Path::new("d"), "./highwater", None);
        assert_eq!(other.matches("./highwater ").count(), 3);
        assert_eq!(other.matches("--server 127.0.0.1:9999").count(), 3);
        assert!(
            other.contains("HTTP         127.0.0.1:9998 (console in a browser, /v1, /metrics, /readyz)"),
            "{other}"
        );
        assert!(other.contains("Kafka        127.0.0.1:9999"), "{other}");
        assert!(other.contains("AMQP         127.0.0.1:10000"), "{other}");
        assert!(other.contains("Redis        127.0.0.1:10001"), "{other}");
        let usual = banner(&[node(7400, None)], Path::new("d"), "highwater", None);
        assert!(usual.contains("HTTP         off") && usual.contains("Kafka        off"), "{usual}");
        assert!(!usual.contains("--server"), "{usual}");
        assert!(usual.contains("acknowledged = fsynced"), "{usual}");
    }

    #[test]
    fn the_commands_for_a_protected_node_use_its_socket() {
        let text = banner(&[node(7400, None)], Path::new("d"), "highwater", Some(Path::new("d/local.sock")));
        assert_eq!(text.matches(" --server 'unix:d/local.sock'\n").count(), 3, "{text}");
    }

    #[test]
    fn the_commands_of_a_clusters_banner_reach_every_node() {
        let nodes = [1, 2, 3].map(|port| node(port, Some(port + 10)));
        let text = banner(&nodes, Path::new("d"), "highwater", None);
        assert!(text.contains("127.0.0.1:11,127.0.0.1:12,127.0.0.1:13 ("), "{text}");
        assert_eq!(text.matches("--server 127.0.0.1:1,127.0.0.1:2,127.0.0.1:3").count(), 6, "{text}");
        assert!(text.contains("-r 3"), "{text}");
        let named = [21, 22].map(|port| {
            let address = SocketAddr::from(([127, 0, 0, 1], port));
            NodeAddresses { kafka_listeners: [("outside".to_owned(), address)].into(), ..node(1, Some(port)) }
        });
        let text = banner(&named, Path::new("d"), "highwater", None);
        let expected =
            "\n  Kafka        127.0.0.1:22,127.0.0.1:23\n               127.0.0.1:21,127.0.0.1:22 (outside)\n";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn data_of_another_number_of_nodes_is_refused() {
        let data = tempfile::tempdir().unwrap();
        assert!(check_data(data.path(), 1, 7400).is_ok() && check_data(data.path(), 3, 0).is_ok(), "no data yet");
        for number in 1..=3 {
            std::fs::create_dir(data.path().join(format!("node-{number}"))).unwrap();
        }
        assert!(check_data(data.path(), 3, 7400).is_ok());
        let refused = check_data(data.path(), 3, 0).unwrap_err().to_string();
        assert!(refused.contains("look for each other") && refused.contains("port 0"), "{refused}");
        for nodes in [1, 5] {
            let refused = check_data(data.path(), nodes, 0).unwrap_err().to_string();
            assert!(refused.contains("3 nodes") && refused.contains("--nodes 3"), "{refused}");
        }
    }
}
