//! The server: a node with its front ends, from the bound address to the last connection.
//!
//! Owns: the settings, the one listener of all fronts, the budgets that all clients share, and the order in which a
//! process starts and stops.
//!
//! ```text
//!   start:  bind (clients wait, HTTP says "not ready") ─► node ─► ready: the cluster has accepted it ─► serve ─►
//!           health "serving"
//!   stop:   health "not serving" ─► hand over leaderships ─► accept no more calls, end streams ─► finish running calls
//!           ─► HTTP ─► node
//! ```
//!
//! Invariant: the server neither reports "ready" nor answers a call before the node has recovered and leads what it
//! holds.

mod certificates;
pub mod config;
mod connections;
mod container;
mod first_user;
pub mod fronts;
mod listener;
mod memory_watch;
mod metrics;
mod node_options;
mod ports;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_broker::node::{Node, NodeFailure, NodeOptions};
use highwater_broker::peer::grpc::PeerListener;
use highwater_net::TlsError;
use highwater_runtime::admission::ByteBudget;
use highwater_service::front::Resources;
use highwater_service::login::{LoginOptions, Provider, ProviderError};
use highwater_service::{Budget, Budgets, Host, ServiceOptions, Sizes};

use crate::config::{AuthConfig, Config};
use crate::connections::Connections;
pub use crate::container::Container;
pub use crate::listener::{BindError, BoundAddresses};
use crate::memory_watch::MemoryWatch;
use crate::metrics::{BucketSource, CertificateSource, ConnectionSource, ProcessSource};
use crate::node_options::node_options;
use crate::ports::Ports;

/// Changes the options of a node before it starts.
pub type Adjust = Box<dyn FnOnce(NodeOptions) -> NodeOptions + Send>;

/// The longest wait for the tasks that streams leave behind. They take longer only if a leader does not answer.
const SERVICE_TASKS_GRACE: Duration = Duration::from_secs(2);

/// A running server.
#[derive(Debug)]
pub struct Server {
    node: Node,
    host: Host,
    ports: Ports,
    /// The address of the gRPC API, which every node has.
    address: SocketAddr,
    resources: Resources,
    grace: Duration,
    _memory_watch: MemoryWatch,
}

/// An error that keeps a server from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The address is in use, or does not belong to this machine.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The identity provider cannot be used.
    #[error(transparent)]
    Provider(#[from] ProviderError),
    /// The bucket has no credentials, or invalid ones.
    #[error(transparent)]
    Bucket(#[from] highwater_bucket::BucketError),
    /// The node did not start.
    #[error(transparent)]
    Node(#[from] highwater_broker::node::StartError),
}

/// The error with which a server ended.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// It did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// It started, but could not continue.
    #[error(transparent)]
    Failed(#[from] NodeFailure),
}

impl Server {
    /// Starts a node and its front ends. Clients are served when this returns.
    ///
    /// # Errors
    /// [`StartError`]; it names the address, or the problem with the data. Nothing keeps running then.
    pub fn start(config: Config) -> BoxFuture<'static, Result<Self, StartError>> {
        Self::start_with(config, Box::new(|options| options))
    }

    /// Does the same, but lets the caller adjust the options of the node, such as its disk or its clock.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub fn start_with(config: Config, adjust: Adjust) -> BoxFuture<'static, Result<Self, StartError>> {
        // Boxed, so that the start is compiled here and not again in each program that awaits it.
        Box::pin(Self::bind_and_start(config, adjust))
    }

    async fn bind_and_start(config: Config, adjust: Adjust) -> Result<Self, StartError> {
        let (host, resources, mut connections) =
            (Host::new(config.auth.proxies.clone()), resources(&config), Connections::new(&config.limits));
        let tls = certificates::load(&config)?;
        let tier = config.bucket.open_tier()?;
        let login = login_options(&config.auth)?;
        login.provider.iter().for_each(Provider::prepare);
        let mut ports = Ports::bind(&config, &host, &resources, &mut connections, &tls).await?;
        let peers = PeerListener::bind(config.cluster.listen)
            .await
            .map_err(|source| BindError { key: "cluster.listen".to_owned(), address: config.cluster.listen, source })?
            .with_places(connections.nodes.clone())
            .with_tls(tls.clone());
        let options = adjust(NodeOptions { tier, gate: host.gate(), ..node_options(&config, &ports.addresses, peers) });
        if let Some(tier) = &options.tier {
            host.add_metrics(Arc::new(BucketSource(tier.clone())));
        }
        let clock = options.clock.clone();
        certificates::use_clock(&tls, clock.clone());
        host.add_metrics(Arc::new(ProcessSource::new(clock.now())));
        host.add_metrics(Arc::new(ConnectionSource::new(connections)));
        host.add_metrics(Arc::new(CertificateSource::new(tls.clone(), clock.clone())));
        let node = Node::start(options).await?;
        if let Err(failure) = node.until_ready().await {
            // The node logs its other errors itself.
            let _stopped = node.shutdown().await;
            return Err(highwater_broker::node::StartError::Failed(failure).into());
        }
        resources.shutdown.spawn(certificates::follow(tls, resources.shutdown.requested()));
        let audit_topic = config.auth.audit_topic.clone();
        let transaction_timeout_max = config.limits.transaction_timeout;
        let options =
            ServiceOptions { clock, resources: resources.clone(), login, audit_topic, transaction_timeout_max };
        let service = host.open(&node, options);
        let watch = MemoryWatch::start(config.limits.process_bytes, node.router().shortage().clone(), host.clone());
        ports.start(&service);
        first_user::begin(&config, &service, &resources.shutdown).await;
        ports.serve(&config.data.dir, node.peers()).await;
        let main = |protocol: &str| ports.addresses.get(protocol).and_then(|bound| bound.main);
        let address = main("grpc").unwrap_or(config.grpc.listen);
        let [http, kafka, amqp, redis] =
            ["http", "kafka", "amqp", "redis"].map(|protocol| main(protocol).map(tracing::field::display));
        tracing::info!(grpc = %address, http, kafka, amqp, redis, "ready");
        Ok(Self { node, host, ports, address, resources, grace: config.node.shutdown_grace, _memory_watch: watch })
    }

    /// Returns the address of the gRPC API, with the actual port.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the address of a protocol's main listener, with the actual port; `None` if it is switched off.
    pub fn address_of(&self, protocol: &str) -> Option<SocketAddr> {
        self.ports.addresses.get(protocol)?.main
    }

    /// Returns the addresses of a protocol's additional listeners, by name.
    pub fn listeners_of(&self, protocol: &str) -> BTreeMap<String, SocketAddr> {
        self.ports.addresses.get(protocol).map(|bound| bound.named.clone()).unwrap_or_default()
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the budget for the bytes of produce requests in progress.
    pub fn produce_budget(&self) -> &ByteBudget {
        self.resources.budgets.whole(Budget::ProduceRequests)
    }

    /// Returns the budgets that clients share.
    pub const fn budgets(&self) -> &Budgets {
        &self.resources.budgets
    }

    /// Returns the budget for the answers that clients have not received yet.
    pub fn reader_budget(&self) -> &ByteBudget {
        self.resources.reader_memory.budget()
    }

    /// Resolves when the node cannot continue.
    pub async fn failed(&self) -> NodeFailure {
        self.node.failed().await
    }

    /// Stops the server. First the node hands over its leaderships while clients are still served, so that they are
    /// redirected to the new leaders. Then new calls are refused, running ones finish or are aborted after the
    /// configured grace, and the node stops.
    ///
    /// # Errors
    /// The [`NodeFailure`] that happened before or during the shutdown.
    pub fn shutdown(mut self) -> BoxFuture<'static, Result<(), NodeFailure>> {
        Box::pin(async move {
            self.ports.announce_stop().await;
            self.node.hand_over().await;
            self.ports.close(self.grace).await;
            // These tasks hold partitions, and tell other nodes which workers keep their messages.
            if let Err(still_running) = self.resources.shutdown.finish(self.grace.min(SERVICE_TASKS_GRACE)).await {
                tracing::debug!(%still_running, "the node stops before all tasks of the service have ended");
            }
            self.host.close().await;
            self.node.shutdown().await
        })
    }
}

/// Runs a server until `stop` resolves, or until it cannot continue.
///
/// # Errors
/// [`RunError`]; the process should end with an exit code other than 0.
pub async fn run(
    config: Config,
    on_ready: impl FnOnce(&Server),
    stop: impl Future<Output = ()>,
) -> Result<(), RunError> {
    let server = Server::start(config).await?;
    on_ready(&server);
    let failure = tokio::select! {
        () = stop => None,
        failure = server.failed() => Some(failure),
    };
    let stopped = server.shutdown().await;
    match failure {
        Some(failure) => Err(failure.into()),
        None => Ok(stopped?),
    }
}

fn login_options(auth: &AuthConfig) -> Result<LoginOptions, ProviderError> {
    Ok(LoginOptions {
        expects_user: auth.needs_login(),
        allows_anonymous: auth.allow_anonymous,
        lifetime: auth.login_lifetime,
        certificate_rules: auth.certificate_users.clone(),
        provider: auth.oidc.clone().map(Provider::new).transpose()?,
    })
}

fn resources(config: &Config) -> Resources {
    let limits = &config.limits;
    let sizes = Sizes {
        produce_bytes: limits.produce_in_flight_bytes,
        answer_bytes: limits.read_decoded_bytes,
        window_bytes: limits.receive_window_bytes,
        front_connections: limits.connections,
        node_connections: limits.connections_together,
        cores: std::thread::available_parallelism().map_or(1, usize::from),
    };
    Resources::new(sizes, limits.message_timeout)
}
