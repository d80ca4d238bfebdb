//! Runs nodes in this process until they are stopped or fail; shared by `dev` and `server`.
//!
//! Owns: the signal handling, and the line `ready`.
//!
//! Invariants: `ready` is printed on its own line, and only once all nodes serve. The first Ctrl-C or `SIGTERM` stops
//! the nodes cleanly; the second ends the process immediately, which loses no acknowledged record.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use futures_util::future::{select_all, try_join_all};
use highwater_broker::node::NodeOptions;
use highwater_runtime::clock::Clock;
use highwater_server::Server;
use highwater_server::config::Config;

use crate::console::remark;
use crate::error::CliError;
use crate::on_runtime_of;
use crate::output::print_line;
use crate::signals::Signals;
use crate::test_clock;
use crate::text::list;

/// The addresses of a running node.
#[derive(Clone, Debug)]
pub(crate) struct NodeAddresses {
    /// The address for clients.
    pub(crate) clients: SocketAddr,
    /// The address for HTTP, unless disabled.
    pub(crate) http: Option<SocketAddr>,
    /// The address for clients that speak the Kafka protocol, unless disabled.
    pub(crate) kafka: Option<SocketAddr>,
    /// The addresses of the named Kafka listeners.
    pub(crate) kafka_listeners: BTreeMap<String, SocketAddr>,
    /// The address for AMQP, unless disabled.
    pub(crate) amqp: Option<SocketAddr>,
    /// The address for Redis's clients, unless disabled.
    pub(crate) redis: Option<SocketAddr>,
}

impl NodeAddresses {
    fn of(server: &Server) -> Self {
        Self {
            clients: server.address(),
            http: server.address_of("http"),
            kafka: server.address_of("kafka"),
            kafka_listeners: server.listeners_of("kafka").clone(),
            amqp: server.address_of("amqp"),
            redis: server.address_of("redis"),
        }
    }
}

/// Formats the addresses on which nodes listen for one protocol; `off` if there are none.
pub(crate) fn addresses(addresses: impl Iterator<Item = SocketAddr>) -> String {
    let addresses = list(addresses);
    if addresses.is_empty() { "off".to_owned() } else { addresses }
}

/// Starts one node, or all nodes of a cluster. Prints `banner` and `ready` when all of them serve, and returns when they
/// have stopped.
pub(crate) fn run_nodes(
    configs: Vec<Config>,
    new_clock: fn() -> Clock,
    banner: impl FnOnce(&[NodeAddresses]) -> String + Send + 'static,
) -> Result<(), CliError> {
    for config in &configs {
        test_clock::check_unmarked(&config.data.dir)?;
    }
    let threads = configs.iter().map(|config| config.limits.threads).max().unwrap_or(1);
    // With two threads, a node that waits for its disk does not block the other nodes.
    let threads = if configs.len() > 1 { threads.max(2) } else { threads };
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    on_runtime_of(runtime.worker_threads(threads), serve(configs, new_clock, banner))
}

async fn serve(
    configs: Vec<Config>,
    new_clock: fn() -> Clock,
    banner: impl FnOnce(&[NodeAddresses]) -> String,
) -> Result<(), CliError> {
    let mut signals = Signals::listen()?;
    // Started concurrently, because no node serves before a majority of them runs.
    let starting = try_join_all(configs.into_iter().map(|config| start(config, new_clock())));
    let servers = signals.interrupt(starting).await?;
    let nodes: Vec<NodeAddresses> = servers.iter().map(NodeAddresses::of).collect();
    print_line(format_args!("{}\nready", banner(&nodes)))?;
    let failed = select_all(servers.iter().map(|server| Box::pin(server.failed())));
    tokio::select! {
        () = signals.next() => remark("stopping; press Ctrl-C again to stop immediately"),
        _failure = failed => {}
    }
    // Also returns the failure, if a node failed.
    signals.interrupt(stop(servers)).await
}

async fn start(config: Config, clock: Clock) -> Result<Server, CliError> {
    let data = config.data.dir.clone();
    let is_for_tests = clock.test_clock().is_some();
    let started = Server::start_with(config, Box::new(|options| NodeOptions { clock, ..options })).await;
    let server = started.map_err(|error| CliError::Start(Box::new(error)))?;
    if is_for_tests {
        test_clock::mark(&data).await?;
    }
    Ok(server)
}

/// Stops the nodes one after the other, so that each can hand over its partitions to the nodes that still run.
async fn stop(servers: Vec<Server>) -> Result<(), CliError> {
    let mut first_failure = Ok(());
    for server in servers {
        first_failure = first_failure.and(server.shutdown().await.map_err(CliError::NodeFailed));
    }
    first_failure
}
