//! The entry point: connects to a cluster and creates the producers, consumers and other handles.

use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Semaphore;

use crate::admin::Admin;
use crate::authorization::{Authorization, Login};
use crate::broadcast::BroadcastBuilder;
use crate::clock::{self, finite};
use crate::connection::{ConnectOptions, Connections};
use crate::consumer::ConsumerBuilder;
use crate::error::ConnectionError;
use crate::event::{Callback, ClientEvent, Events};
use crate::jobs::{Jobs, LONG_POLLS_MAX};
use crate::port_protocol::{PortProtocol, identify_protocol};
use crate::producer::ProducerBuilder;
use crate::queue::Queue;
use crate::reader::ReaderBuilder;
use crate::tls::Tls;
use crate::worker::WorkerBuilder;

/// The longest and the shortest time between two requests for the cluster's list of nodes.
const DISCOVERY_INTERVAL_MAX: Duration = Duration::from_secs(60);
const DISCOVERY_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// A connection to a cluster. Cheap to clone; clones share their connections.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use highwater_client::{Client, Record};
///
/// let client = Client::connect("127.0.0.1:7400").await?;
/// let producer = client.producer().build();
/// let placed = producer.send_and_wait("orders", Record::new("placed").key("order-17")).await?;
/// println!("partition {}, offset {:?}", placed.partition, placed.offset);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) shared: Arc<Shared>,
}

/// The state that all handles of one client share.
#[derive(Clone, Debug)]
pub(crate) struct Shared {
    pub(crate) connections: Arc<Connections>,
    pub(crate) request_timeout: Duration,
    pub(crate) topics_refresh: Duration,
    /// True if a caller waits for the requests, so that slow ones are reported as [`ClientEvent`]s.
    pub(crate) reports_delays: bool,
    /// The permits to wait for the result of a job at the server.
    pub(crate) long_polls: Arc<Semaphore>,
}

impl Client {
    /// Connects to a cluster through one of its servers, given as `HOST:PORT`. Separate several servers by commas; the
    /// client uses the first that answers and learns the other nodes of the cluster from it.
    ///
    /// # Errors
    /// Fails if an address does not have that form, or if no server can be reached within 5 seconds each.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), highwater_client::ConnectError> {
    /// use highwater_client::Client;
    /// let client = Client::connect("10.0.0.1:7400,10.0.0.2:7400").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn connect(servers: &str) -> Result<Self, ConnectError> {
        Self::builder().servers(servers.split(',')).connect().await
    }

    /// Returns a builder for a client with other settings than the defaults.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), highwater_client::ConnectError> {
    /// use std::time::Duration;
    /// use highwater_client::Client;
    /// let client = Client::builder()
    ///     .server("10.0.0.1:7400")
    ///     .server("10.0.0.2:7400")
    ///     .request_timeout(Duration::from_secs(10))
    ///     .connect()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Returns a builder for a [`Producer`](crate::Producer), which writes records to topics.
    pub fn producer(&self) -> ProducerBuilder {
        ProducerBuilder::new(self.clone())
    }

    /// Returns a builder for a [`Reader`](crate::Reader), which reads a topic from any position.
    pub fn reader(&self) -> ReaderBuilder {
        ReaderBuilder::new(self.clone())
    }

    /// Returns a builder for a [`Broadcast`](crate::Broadcast), which follows several topics without a consumer group.
    pub fn broadcast(&self) -> BroadcastBuilder {
        BroadcastBuilder::new(self.clone())
    }

    /// Returns a builder for a [`Consumer`](crate::Consumer), which reads topics as a member of a consumer group.
    pub fn consumer(&self, group: impl Into<String>) -> ConsumerBuilder {
        ConsumerBuilder::new(self.clone(), group.into())
    }

    /// Returns a builder for a [`Worker`](crate::Worker), which processes the messages of a queue group.
    pub fn worker(&self, topic: impl Into<String>, group: impl Into<String>) -> WorkerBuilder {
        WorkerBuilder::new(self.clone(), topic.into(), group.into())
    }

    /// Returns a [`Queue`], which receives and settles single messages of a queue group on request.
    #[must_use]
    pub fn queue(&self, topic: impl Into<String>, group: impl Into<String>) -> Queue {
        Queue::new(self.clone(), topic.into(), group.into())
    }

    /// Returns a [`Jobs`], which submits jobs and requests to a queue group and awaits their results.
    #[must_use]
    pub fn jobs(&self, topic: impl Into<String>, group: impl Into<String>) -> Jobs {
        Jobs::new(self.clone(), topic.into(), group.into())
    }

    /// Returns an [`Admin`], which manages topics, offsets, consumer groups, queue groups and the cluster.
    #[must_use]
    pub fn admin(&self) -> Admin {
        Admin::new(self.clone())
    }

    /// Returns a handle for background requests: no caller waits for them, so slow ones are not reported as events.
    pub(crate) fn in_background(&self) -> Self {
        Self { shared: Arc::new(Shared { reports_delays: false, ..Shared::clone(&self.shared) }) }
    }
}

/// The settings of a [`Client`]; created by [`Client::builder`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `connect` or `build` is called"]
pub struct ClientBuilder {
    servers: Vec<String>,
    listener: Option<Callback<ClientEvent>>,
    tls: Option<Tls>,
    login: Option<Login>,
    connect_timeout: Duration,
    request_timeout: Duration,
    topics_refresh: Duration,
}

impl Default for ClientBuilder {
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            listener: None,
            tls: None,
            login: None,
            connect_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_secs(30),
            topics_refresh: Duration::from_secs(30),
        }
    }
}

impl ClientBuilder {
    /// Adds a server, as `HOST:PORT`. At least one is required; the client tries them in turn.
    pub fn server(mut self, address: impl Into<String>) -> Self {
        self.servers.push(address.into());
        self
    }

    /// Adds several servers.
    pub fn servers(mut self, addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.servers.extend(addresses.into_iter().map(Into::into));
        self
    }

    /// Encrypts the connections, for a cluster whose nodes have certificates. Default: no encryption.
    pub fn tls(self, tls: Tls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Logs in as this user, for a cluster that has users. Without [encryption](Self::tls), others on the network can read
    /// the password. Default: no login.
    pub fn login(self, user: &str, password: &str) -> Self {
        Self { login: Some(Login::Password { user: user.to_owned(), password: password.to_owned() }), ..self }
    }

    /// Logs in with a bearer token of the cluster or of its identity provider, instead of a user and a password.
    pub fn token(self, token: impl Into<String>) -> Self {
        Self { login: Some(Login::Token(token.into())), ..self }
    }

    /// Logs in with the bearer token in a file, which is read again for each call. Producers, consumers and workers continue
    /// when a token expires, if the file has a newer one by then.
    pub fn token_file(self, path: impl Into<PathBuf>) -> Self {
        Self { login: Some(Login::TokenFile(path.into())), ..self }
    }

    /// Sets how long to wait for a connection to one server. Default: 5 seconds.
    pub fn connect_timeout(self, timeout: Duration) -> Self {
        Self { connect_timeout: finite(timeout), ..self }
    }

    /// Sets how long a request may take, including retries, and how long a produced batch may stay unacknowledged
    /// before its connection counts as broken. Default: 30 seconds.
    pub fn request_timeout(self, timeout: Duration) -> Self {
        Self { request_timeout: finite(timeout), ..self }
    }

    /// Sets how often producers and readers check whether their topics have new partitions. Default: 30 seconds.
    pub fn topics_refresh(self, every: Duration) -> Self {
        Self { topics_refresh: finite(every), ..self }
    }

    /// Sets a function that is called when the client has been waiting for a server for more than a second, and when it
    /// reaches a leader only through another node; see [`ClientEvent`]. Each problem is reported once, and again only
    /// if it returns after a while without failures. The function must not block.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), highwater_client::ConnectError> {
    /// use highwater_client::Client;
    /// let client = Client::builder().server("10.0.0.1:7400").on_event(|event| eprintln!("{event}")).connect().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn on_event(self, listener: impl Fn(&ClientEvent) + Send + Sync + 'static) -> Self {
        Self { listener: Some(Callback(Arc::new(listener))), ..self }
    }

    /// Connects to the first server that answers.
    ///
    /// # Errors
    /// Fails if no address was given, if one is not `HOST:PORT`, or if no server can be reached. If a port answers in
    /// another protocol, the error names that protocol.
    pub async fn connect(self) -> Result<Client, ConnectError> {
        let timeout = self.connect_timeout;
        let uses_tls = self.tls.is_some();
        let client = self.unconnected()?;
        let connections = &client.shared.connections;
        let mut last_error = ConnectError::NoServers;
        let mut suspects = Vec::new();
        for _ in 0..connections.server_count() {
            let server = connections.current();
            let deadline = clock::now() + timeout;
            match connections.connect(&server).await {
                Ok(()) => {
                    tokio::spawn(discover_servers(Arc::downgrade(&client.shared)));
                    return Ok(client);
                }
                Err(error) => last_error = error,
            }
            // A server that stayed silent would only use up another timeout.
            if let ConnectError::Unreachable(error) = &last_error
                && clock::now() < deadline
            {
                suspects.push(error.clone());
            }
            connections.rotate(&server);
        }
        let wrong_port = find_wrong_port(suspects, uses_tls, timeout).await;
        Err(wrong_port.map_or(last_error, ConnectError::Unreachable))
    }

    /// Checks the addresses, and connects when the client is first used. Use it in programs that start before their
    /// servers.
    ///
    /// Must be called inside a tokio runtime, like everything in this crate.
    ///
    /// # Errors
    /// Fails if no address was given, or if one is not `HOST:PORT`.
    pub fn build(self) -> Result<Client, ConnectError> {
        let client = self.unconnected()?;
        tokio::spawn(discover_servers(Arc::downgrade(&client.shared)));
        Ok(client)
    }

    /// The same as [`build`](Self::build).
    ///
    /// # Errors
    /// The same as for [`build`](Self::build).
    #[deprecated = "use `build`, which is the same"]
    #[doc(hidden)]
    pub fn connect_lazily(self) -> Result<Client, ConnectError> {
        self.build()
    }

    fn unconnected(self) -> Result<Client, ConnectError> {
        let authorization = self.login.map(Authorization::new).transpose()?;
        let options = ConnectOptions { timeout: self.connect_timeout, tls: self.tls, authorization };
        let connections = Arc::new(Connections::new(&self.servers, options, Events::new(self.listener))?);
        Ok(Client {
            shared: Arc::new(Shared {
                connections,
                request_timeout: self.request_timeout,
                topics_refresh: self.topics_refresh,
                reports_delays: true,
                long_polls: Arc::new(Semaphore::new(LONG_POLLS_MAX)),
            }),
        })
    }
}

/// Returns the first of the failed connections whose port answers in another protocol than the client's.
async fn find_wrong_port(failed: Vec<ConnectionError>, uses_tls: bool, timeout: Duration) -> Option<ConnectionError> {
    for error in failed {
        match identify_protocol(&error.server, timeout).await {
            None => {}
            Some(PortProtocol::Tls) if uses_tls => {}
            protocol => return Some(ConnectionError { protocol, ..error }),
        }
    }
    None
}

/// Keeps the list of servers up to date for as long as the client lives: the bootstrap servers may all be replaced over
/// time.
async fn discover_servers(client: Weak<Shared>) {
    loop {
        let Some(shared) = client.upgrade() else { return };
        let connections = Arc::clone(&shared.connections);
        let described = Client { shared }.in_background().admin().describe_cluster().await;
        match described {
            Ok(cluster) => connections.set_discovered(cluster.nodes.into_iter().map(|node| node.address)),
            Err(error) => tracing::debug!(%error, "could not list the nodes of the cluster"),
        }
        let server_failed = Arc::clone(&connections.server_failed);
        // Nothing may be held during the sleep that would keep the client or its connections alive.
        drop(connections);
        // Limits the rate of these requests when many connections fail together.
        tokio::time::sleep(DISCOVERY_INTERVAL_MIN).await;
        let _elapsed = tokio::time::timeout(DISCOVERY_INTERVAL_MAX, server_failed.notified()).await;
    }
}

/// The reason why a client could not be created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// No address was given.
    #[error("no server was given; specify at least one, such as 127.0.0.1:7400")]
    NoServers,
    /// An address does not have the form `HOST:PORT`.
    #[error("{address:?} is not a valid server address; expected HOST:PORT, such as 127.0.0.1:7400")]
    InvalidAddress {
        /// The address as it was given.
        address: String,
    },
    /// The certificates cannot be used.
    #[error("the certificates cannot be used: {reason}")]
    Tls {
        /// The reason.
        reason: String,
    },
    /// The token, or its file, cannot be used.
    #[error("the token cannot be used: {reason}")]
    Token {
        /// The reason.
        reason: String,
    },
    /// No server could be reached. Contains the error of a port that answers in another protocol, or else that of the
    /// last server that was tried.
    #[error("{}", unreachable_text(.0))]
    Unreachable(ConnectionError),
}

fn unreachable_text(error: &ConnectionError) -> String {
    let server = &error.server;
    match error.protocol {
        None => format!("{error}; is the server running there?"),
        Some(PortProtocol::Tls) => format!("{server} requires TLS; enable it with `ClientBuilder::tls`"),
        Some(other) => format!("{server} answers in the {other} protocol; use the gRPC port, which is 7400 by default"),
    }
}

impl ConnectError {
    /// Returns whether the same call may succeed later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Unreachable(_))
    }
}
