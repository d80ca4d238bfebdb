//! The server: a node with its front ends, from the bound address to the last connection.
//!
//! Owns: the order in which a process starts and stops, and the budgets that all clients share.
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
mod container;
mod first_user;
mod group_metrics;
mod node_options;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

pub use container::Container;
use group_metrics::GroupSource;
use highwater_broker::admission::ByteBudget;
use highwater_broker::clock::Clock;
use highwater_broker::config::{AuthConfig, Config, NamedListener};
use highwater_broker::connections::Connections;
use highwater_broker::metrics::{CertificateSource, ConnectionSource, NodeSource, ProcessSource, QueueSource};
use highwater_broker::net::{Port, Tls, TlsError};
use highwater_broker::node::{Node, NodeFailure, NodeOptions};
use highwater_broker::peer::grpc::PeerListener;
use highwater_broker::service::login::{LoginOptions, Provider, ProviderError};
use highwater_broker::service::{ReaderMemory, Service, ServiceOptions};
use highwater_broker::shutdown::Shutdown;
use highwater_grpc::{BindError, Context, Health, ListenerLimits, Listeners, MessageLimits, ReflectionError, Serving};
use highwater_http::{self as http, Stage};
use highwater_kafka as kafka;
use node_options::{Addresses, node_options};

/// The maximum size of a message without records, such as a request to create a topic with all its settings.
const CONTROL_MESSAGE_BYTES_MAX: usize = 256 * 1024;
/// The budget for all such messages together. It is small, and separate from the budget for records.
const CONTROL_BYTES: usize = 16 * 1024 * 1024;

/// A running server.
#[derive(Debug)]
pub struct Server {
    node: Node,
    addresses: Addresses,
    health: Health,
    /// The stop signal of the front ends.
    front: Shutdown,
    serving: Serving,
    http: http::Front,
    kafka: kafka::Serving,
    budgets: Budgets,
    grace: Duration,
}

/// The memory budgets for the records of all clients, for each direction.
#[derive(Clone, Debug)]
struct Budgets {
    produce: ByteBudget,
    readers: ByteBudget,
}

/// An error that keeps a server from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The address is in use, or does not belong to this machine.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The address of the HTTP front end is in use, or does not belong to this machine.
    #[error(transparent)]
    BindHttp(#[from] http::BindError),
    /// The address of the Kafka front end is in use, or does not belong to this machine.
    #[error(transparent)]
    BindKafka(#[from] kafka::BindError),
    /// The address for other nodes is in use, or does not belong to this machine.
    #[error(transparent)]
    BindPeers(#[from] BindPeersError),
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The identity provider cannot be used.
    #[error(transparent)]
    Provider(#[from] ProviderError),
    /// The node did not start.
    #[error(transparent)]
    Node(#[from] highwater_broker::node::StartError),
    /// The descriptors of the API are damaged.
    #[error(transparent)]
    Reflection(#[from] ReflectionError),
}

/// The address for other nodes cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on cluster.listen = {address}: {source}")]
pub struct BindPeersError {
    /// The address.
    pub address: SocketAddr,
    /// The error of the system.
    pub source: std::io::Error,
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
    pub async fn start(config: Config) -> Result<Self, StartError> {
        Self::start_with(config, |options| options).await
    }

    /// Does the same, but lets the caller adjust the options of the node, such as its disk or its clock.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub async fn start_with(
        config: Config,
        adjust: impl FnOnce(NodeOptions) -> NodeOptions,
    ) -> Result<Self, StartError> {
        let connections = Connections::new(&config.limits);
        let tls = certificates::load(&config)?;
        let login = login_options(&config.auth)?;
        let named = listen_addresses(&config.grpc.listeners);
        let grpc = Listeners::bind(config.grpc.listen, named, listener_limits(&config, &connections, &tls)).await?;
        let http = http::Front::start(&config.http, &connections.http, &tls.acceptor(Port::Http)).await?;
        let named = listen_addresses(&config.kafka.listeners);
        let kafka =
            kafka::Listeners::bind(config.kafka.listen, named, &connections.kafka, &tls.acceptor(Port::Kafka)).await?;
        let addresses = Addresses { grpc: grpc.addresses().clone(), kafka: kafka.addresses().clone() };
        let peers = PeerListener::bind(config.cluster.listen)
            .await
            .map_err(|source| BindPeersError { address: config.cluster.listen, source })?
            .with_places(connections.nodes.clone())
            .with_tls(tls.clone());
        let options = adjust(node_options(&config, &addresses, peers));
        let clock = options.clock.clone();
        http.show(Arc::new(ProcessSource::new(clock.now())));
        http.show(Arc::new(ConnectionSource::new(connections)));
        http.show(Arc::new(CertificateSource::new(tls.clone(), clock.clone())));
        let node = Node::start(options).await?;
        if let Err(failure) = node.until_ready().await {
            // The node logs its other errors itself.
            let _stopped = node.shutdown().await;
            return Err(highwater_broker::node::StartError::Failed(failure).into());
        }
        let front = Shutdown::new();
        front.spawn(certificates::follow(tls, front.requested()));
        let context = context(&config, login, &node, clock, front.clone());
        let budgets =
            Budgets { produce: context.data_messages.budget.clone(), readers: context.readers.budget().clone() };
        let kafka_context = Arc::new(kafka::Context::new(kafka_parts(&config, &context)));
        http.serve(&context.service, &config);
        first_user::begin(&config, &context.service).await;
        show(&http, &node, budgets.clone(), Arc::clone(&context.service));
        let health = Health::new().await;
        let serving = match grpc.serve(&context, &health, &front) {
            Ok(serving) => serving,
            Err(error) => {
                // The node logs its other errors itself.
                let _stopped = node.shutdown().await;
                return Err(error.into());
            }
        };
        highwater_grpc::serve_locally(&config.data.dir, &context, &health, &front);
        let kafka = kafka.serve(&kafka_context);
        health.set_serving(true).await;
        http.set_stage(Stage::Serving);
        let kafka_address = addresses.kafka.main.map(tracing::field::display);
        let http_address = http.address().map(tracing::field::display);
        tracing::info!(grpc = %addresses.grpc.main, http = http_address, kafka = kafka_address, "ready");
        let grace = config.node.shutdown_grace;
        Ok(Self { node, addresses, health, front, serving, http, kafka, budgets, grace })
    }

    /// Returns the address of the gRPC API, with the actual port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses.grpc.main
    }

    /// Returns the addresses of the additional gRPC listeners, by name.
    #[must_use]
    pub fn grpc_listeners(&self) -> &BTreeMap<String, SocketAddr> {
        &self.addresses.grpc.named
    }

    /// Returns the address for HTTP, with the actual port; `None` if it is disabled.
    #[must_use]
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http.address()
    }

    /// Returns the address for Kafka clients, with the actual port; `None` if it is disabled.
    #[must_use]
    pub fn kafka_address(&self) -> Option<SocketAddr> {
        self.addresses.kafka.main
    }

    /// Returns the addresses of the additional Kafka listeners, by name.
    #[must_use]
    pub fn kafka_listeners(&self) -> &BTreeMap<String, SocketAddr> {
        &self.addresses.kafka.named
    }

    /// Returns the node.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the budget for the bytes of produce requests in progress.
    #[must_use]
    pub fn produce_budget(&self) -> &ByteBudget {
        &self.budgets.produce
    }

    /// Returns the budget for the answers that clients have not received yet.
    #[must_use]
    pub fn reader_budget(&self) -> &ByteBudget {
        &self.budgets.readers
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
    pub async fn shutdown(mut self) -> Result<(), NodeFailure> {
        self.http.set_stage(Stage::Stopping);
        self.health.end().await;
        self.node.hand_over().await;
        self.front.request();
        let ended = async {
            self.serving.ended().await;
            self.kafka.ended().await;
        };
        if timeout(self.grace, ended).await.is_err() {
            tracing::warn!("aborting calls that did not end in time");
        }
        drop((self.serving, self.kafka));
        self.http.end().await;
        self.node.shutdown().await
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

/// Registers the metrics of the node. A part of the node with metrics of its own adds its source here.
fn show(http: &http::Front, node: &Node, Budgets { produce, readers }: Budgets, service: Arc<Service>) {
    let (router, metadata) = (node.router().clone(), node.controller_leadership());
    http.show(Arc::new(QueueSource::new(router.clone())));
    http.show(Arc::new(NodeSource::new(node.identity(), router, metadata, produce, readers)));
    http.show(Arc::new(GroupSource::new(service)));
}

fn listen_addresses(listeners: &[NamedListener]) -> Vec<(String, SocketAddr)> {
    listeners.iter().map(|listener| (listener.name.clone(), listener.listen)).collect()
}

fn listener_limits(config: &Config, connections: &Connections, tls: &Tls) -> ListenerLimits {
    ListenerLimits {
        places: connections.grpc.clone(),
        acceptor: tls.acceptor(Port::Grpc),
        streams_per_connection: config.limits.streams_per_connection,
        window_bytes: config.limits.receive_window_bytes,
    }
}

fn kafka_parts(config: &Config, context: &Context) -> kafka::Parts {
    kafka::Parts {
        service: Service::clone(&context.service),
        data_dir: config.data.dir.clone(),
        produce_budget: context.data_messages.budget.clone(),
        auto_create_topics: config.kafka.auto_create_topics,
        topic_defaults: kafka::TopicDefaults {
            partitions: config.topic.default_partitions,
            replicas: config.topic.default_replicas,
        },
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

fn context(config: &Config, login: LoginOptions, node: &Node, clock: Clock, shutdown: Shutdown) -> Context {
    let timeout = config.limits.message_timeout;
    let produce_budget = ByteBudget::new(config.limits.produce_in_flight_bytes);
    let readers = ReaderMemory::new(config.limits.read_decoded_bytes);
    let options = ServiceOptions {
        clock,
        shutdown,
        cores: std::thread::available_parallelism().map_or(1, usize::from),
        produce_budget: produce_budget.clone(),
        reader_memory: readers.clone(),
        client_timeout: timeout,
        login,
        audit_topic: config.auth.audit_topic.clone(),
    };
    let messages = |budget, bytes_max| MessageLimits { budget, bytes_max, timeout };
    Context {
        service: Arc::new(Service::new(node, options)),
        data_messages: messages(produce_budget, highwater_types::limits::MESSAGE_BYTES_MAX),
        control_messages: messages(ByteBudget::new(CONTROL_BYTES), CONTROL_MESSAGE_BYTES_MAX),
        readers,
    }
}
