//! Connections to servers: the known addresses, the HTTP/2 settings, and the distribution of streams over connections.
//!
//! A connection is opened on first use and reopens by itself after a break; this module never retries a request.
//! Requests, produce streams and read streams use separate connections, so that none waits behind the data of another.
//! A connection carries at most [`STREAMS_PER_CONNECTION`] long-lived streams.

mod reachability;

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use tokio::sync::Notify;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use self::reachability::Reachability;
use crate::authorization::Authorization;
use crate::channel::Channel;
use crate::client::ConnectError;
use crate::clock;
use crate::error::{ConnectionError, Failure, describe_transport};
use crate::event::{Events, REPORT_AFTER, Subject};
use crate::tls::Tls;

/// HTTP/2 servers commonly allow 100 to 200 streams on a connection; further streams would wait forever.
const STREAMS_PER_CONNECTION: usize = 64;
/// HTTP/2's initial window of 64 KiB starves a stream: it costs a fifth of the throughput.
const STREAM_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
/// Room for the full windows of all streams, so that an unread stream does not block the others. The data on each
/// stream is bounded by its credit.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
const _: () = assert!(CONNECTION_WINDOW_BYTES as usize == STREAMS_PER_CONNECTION * STREAM_WINDOW_BYTES as usize);
const FRAME_BYTES_MAX: u32 = 1024 * 1024;
/// A server that does not answer a ping in time is given up: a stopped or isolated server can leave its connections
/// open, and another node may lead by then.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(3);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that a server which the cluster reported may take for its first answer. If it is too slow, other nodes can
/// forward requests to it.
const DISCOVERED_CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The most servers that the client discovers in a cluster.
const DISCOVERED_SERVERS_MAX: usize = 256;

/// The beginning of the address of a socket on this machine, which the path follows.
const LOCAL: &str = "unix:";

/// The use of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    Requests,
    Produce,
    Read,
}

/// The way in which connections are opened.
#[derive(Clone, Debug)]
pub(crate) struct ConnectOptions {
    /// The time limit for a connection.
    pub(crate) timeout: Duration,
    /// The encryption; `None` if there is none.
    pub(crate) tls: Option<Tls>,
    /// The user; `None` without a login.
    pub(crate) authorization: Option<Authorization>,
}

impl ConnectOptions {
    fn channel(&self, inner: tonic::transport::Channel) -> Channel {
        Channel { inner, authorization: self.authorization.clone() }
    }
}

/// The servers of one cluster, and the connections to them.
#[derive(Debug)]
pub(crate) struct Connections {
    /// The servers that the program configured; they always stay in the list.
    bootstrap: Vec<Arc<str>>,
    /// The bootstrap servers, followed by the nodes that the cluster reported.
    servers: RwLock<Vec<Arc<str>>>,
    /// The index of the current server in `servers`; counts up, modulo the number of servers.
    current: AtomicUsize,
    options: ConnectOptions,
    pool: Mutex<Pool>,
    /// Notified when a server fails, so that the client refreshes its list of servers.
    pub(crate) server_failed: Arc<Notify>,
    reachability: Reachability,
    pub(crate) events: Events,
}

#[derive(Debug, Default)]
struct Pool {
    channels: HashMap<(Arc<str>, Purpose, usize), Channel>,
    /// The number of streams on each connection of a purpose.
    streams: HashMap<Purpose, Vec<usize>>,
}

impl Connections {
    /// Checks the addresses. Opens no connection.
    pub(crate) fn new(servers: &[String], options: ConnectOptions, events: Events) -> Result<Self, ConnectError> {
        if servers.is_empty() {
            return Err(ConnectError::NoServers);
        }
        let bootstrap: Vec<Arc<str>> = servers.iter().map(|server| Arc::from(server.trim())).collect();
        for server in &bootstrap {
            endpoint(server, &options)?;
        }
        Ok(Self {
            servers: RwLock::new(bootstrap.clone()),
            bootstrap,
            current: AtomicUsize::new(0),
            options,
            pool: Mutex::default(),
            server_failed: Arc::default(),
            reachability: Reachability::default(),
            events,
        })
    }

    /// Returns the number of servers to try.
    pub(crate) fn server_count(&self) -> usize {
        self.servers.read().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Returns the server to use now.
    pub(crate) fn current(&self) -> Arc<str> {
        let servers = self.servers.read().unwrap_or_else(PoisonError::into_inner);
        let index = self.current.load(Ordering::Relaxed) % servers.len().max(1);
        servers.get(index).cloned().unwrap_or_default()
    }

    /// Moves on to the next server, if `failed` is still the current one.
    pub(crate) fn rotate(&self, failed: &str) {
        let current = self.current.load(Ordering::Relaxed);
        if *self.current() == *failed {
            let next = current + self.steps_to_next(current);
            // If this race is lost, another caller has already moved on, which is just as good.
            let _ = self.current.compare_exchange(current, next, Ordering::Relaxed, Ordering::Relaxed);
        }
        self.server_failed.notify_one();
    }

    /// Returns the number of steps to the next server that is not known to be unreachable; 1 if all are.
    fn steps_to_next(&self, current: usize) -> usize {
        let servers = self.servers.read().unwrap_or_else(PoisonError::into_inner);
        let count = servers.len().max(1);
        let is_usable = |steps: &usize| {
            servers.get((current + steps) % count).is_some_and(|server| self.last_error(server).is_none())
        };
        (1..count).find(is_usable).unwrap_or(1)
    }

    /// Replaces the servers that the cluster reported, so that the client keeps working if all bootstrap servers are
    /// gone.
    pub(crate) fn set_discovered(&self, addresses: impl IntoIterator<Item = String>) {
        let valid = addresses.into_iter().filter(|server| endpoint(server, &self.options).is_ok());
        let mut servers = self.bootstrap.clone();
        for server in valid.map(Arc::from).take(DISCOVERED_SERVERS_MAX) {
            if !servers.contains(&server) {
                servers.push(server);
            }
        }
        let mut known = self.servers.write().unwrap_or_else(PoisonError::into_inner);
        if *known == servers {
            return;
        }
        // The current server stays current, even if its index changes.
        let index = self.current.load(Ordering::Relaxed) % known.len().max(1);
        let index = known.get(index).and_then(|used| servers.iter().position(|server| server == used));
        self.current.store(index.unwrap_or(0), Ordering::Relaxed);
        *known = servers;
    }

    /// Connects now, so that a wrong address or a stopped server is reported early and clearly.
    pub(crate) async fn connect(&self, server: &Arc<str>) -> Result<(), ConnectError> {
        let subject = Subject::whole("a connection");
        let reporter = self.events.delay_reporter(subject, server, None, clock::now() + REPORT_AFTER);
        let channel = reporter.observe(connect(server, &self.options)).await?;
        let mut pool = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
        pool.channels.insert((Arc::clone(server), Purpose::Requests, 0), channel);
        Ok(())
    }

    /// Checks that the client can reach a server that the cluster reported, unless that is already known. Bootstrap
    /// servers are not checked, because there may be no others.
    pub(crate) async fn ensure_reachable(&self, server: &Arc<str>) -> Result<(), ConnectionError> {
        if self.bootstrap.contains(server) {
            return Ok(());
        }
        let (address, timeout) = (Arc::clone(server), self.options.timeout.min(DISCOVERED_CONNECT_TIMEOUT));
        let options = ConnectOptions { timeout, ..self.options.clone() };
        let attempt = async move {
            match tokio::time::timeout(timeout, connect(&address, &options)).await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(ConnectError::Unreachable(error))) => Err(error),
                Ok(Err(other)) => Err(ConnectionError::new(&address, &other.to_string())),
                Err(_) => Err(ConnectionError::new(&address, &format!("no answer within {timeout:?}"))),
            }
        };
        self.reachability.check(server, attempt).await
    }

    /// Returns why a server that the cluster reported cannot be reached from here, if a recent attempt failed.
    pub(crate) fn last_error(&self, server: &str) -> Option<ConnectionError> {
        self.reachability.last_error(server, clock::now())
    }

    #[cfg(test)]
    pub(crate) fn mark_unreachable(&self, error: ConnectionError) {
        self.reachability.mark_unreachable(error, clock::now());
    }

    /// Returns the connection for single requests to a server.
    pub(crate) fn channel(&self, server: &Arc<str>) -> Result<Channel, ConnectError> {
        self.shared_channel(server, Purpose::Requests, 0)
    }

    /// Reserves room for one long-lived stream on a connection, until the slot is dropped.
    pub(crate) fn slot(self: &Arc<Self>, purpose: Purpose) -> StreamSlot {
        let mut pool = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
        let streams = pool.streams.entry(purpose).or_default();
        let number = streams.iter().position(|used| *used < STREAMS_PER_CONNECTION).unwrap_or(streams.len());
        match streams.get_mut(number) {
            Some(used) => *used += 1,
            None => streams.push(1),
        }
        StreamSlot { connections: Arc::clone(self), purpose, number }
    }

    fn shared_channel(&self, server: &Arc<str>, purpose: Purpose, number: usize) -> Result<Channel, ConnectError> {
        let key = (Arc::clone(server), purpose, number);
        let mut pool = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = pool.channels.get(&key) {
            return Ok(channel.clone());
        }
        let channel = self.options.channel(endpoint(server, &self.options)?.connect_lazy());
        pool.channels.insert(key, channel.clone());
        Ok(channel)
    }
}

/// The permit for one stream, on a connection that has room for it.
#[derive(Debug)]
pub(crate) struct StreamSlot {
    connections: Arc<Connections>,
    purpose: Purpose,
    number: usize,
}

impl StreamSlot {
    /// Returns the connection to `server` for this stream.
    pub(crate) async fn channel(&self, server: &Arc<str>) -> Result<Channel, Failure> {
        self.connections.ensure_reachable(server).await.map_err(Failure::Unsent)?;
        let unsent = |error: ConnectError| Failure::Unsent(ConnectionError::new(server, &error.to_string()));
        self.connections.shared_channel(server, self.purpose, self.number).map_err(unsent)
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        let mut pool = self.connections.pool.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(used) = pool.streams.entry(self.purpose).or_default().get_mut(self.number) {
            *used = used.saturating_sub(1);
        }
    }
}

/// Connects to a server and checks that it answers. A proxy in front of a stopped server may accept the connection; the
/// first real request would then break, and its outcome would be unknown.
async fn connect(server: &str, options: &ConnectOptions) -> Result<Channel, ConnectError> {
    let channel = open_channel(server, options).await?;
    let silent = || Err(Failure::broken(server, "it accepts connections but does not answer"));
    let status =
        tokio::time::timeout(options.timeout, health_status(server, &channel)).await.unwrap_or_else(|_| silent());
    match status {
        // The server answered, even if it does not support the health check.
        Ok(_) | Err(Failure::Server(_) | Failure::Rejected(_)) => Ok(channel),
        Err(Failure::Unsent(error) | Failure::Broken(error)) => Err(ConnectError::Unreachable(error)),
    }
}

pub(crate) async fn open_channel(server: &str, options: &ConnectOptions) -> Result<Channel, ConnectError> {
    let failed = |error| {
        let reason = describe_transport(&error);
        // A port that needs TLS closes every other connection without a word.
        let reason = match options.tls.is_none() && reason.ends_with("connection closed") {
            true => "it closed the connection immediately; does it require TLS?",
            false => &reason,
        };
        ConnectError::Unreachable(ConnectionError::new(server, reason))
    };
    let channel = endpoint(server, options)?.connect().await.map_err(failed)?;
    Ok(options.channel(channel))
}

/// Calls the standard health check of a server.
pub(crate) async fn health_status(server: &str, channel: &Channel) -> Result<ServingStatus, Failure> {
    // The empty name stands for the whole server.
    let request = HealthCheckRequest { service: String::new() };
    match HealthClient::new(channel.clone()).check(request).await {
        Ok(answer) => Ok(answer.into_inner().status()),
        Err(status) => Err(Failure::from_status(server, &status)),
    }
}

/// Returns the settings of a connection to `HOST:PORT`.
fn endpoint(server: &str, options: &ConnectOptions) -> Result<Endpoint, ConnectError> {
    let invalid = || ConnectError::InvalidAddress { address: server.to_owned() };
    if let Some(path) = server.strip_prefix(LOCAL) {
        let endpoint = Endpoint::from_shared(format!("{LOCAL}{path}")).map_err(|_| invalid())?;
        return Ok(endpoint.connect_timeout(options.timeout));
    }
    let scheme = if options.tls.is_some() { "https" } else { "http" };
    let uri = format!("{scheme}://{server}").parse::<tonic::transport::Uri>().map_err(|_| invalid())?;
    // Anything beyond `HOST:PORT` is a mistake, and a missing port never means port 80.
    if uri.port().is_none()
        || uri.path() != "/"
        || uri.authority().is_none_or(|host| host.as_str() != server)
        || server.contains('@')
    {
        return Err(invalid());
    }
    let name = concat!("highwater-client/", env!("CARGO_PKG_VERSION"));
    let endpoint = Endpoint::from(uri).user_agent(name).map_err(|_| invalid())?;
    let endpoint = match &options.tls {
        Some(tls) => endpoint
            .tls_config(tls.config())
            .map_err(|error| ConnectError::Tls { reason: tls.explain(&describe_transport(&error)) })?,
        None => endpoint,
    };
    Ok(endpoint
        .connect_timeout(options.timeout)
        .tcp_nodelay(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connections(servers: &[&str]) -> Result<Connections, ConnectError> {
        let servers: Vec<String> = servers.iter().map(|server| (*server).to_owned()).collect();
        let options = ConnectOptions { timeout: Duration::from_secs(1), tls: None, authorization: None };
        Connections::new(&servers, options, Events::default())
    }

    #[test]
    fn an_address_is_a_host_and_a_port_and_nothing_else() {
        for good in ["127.0.0.1:7400", "localhost:7400", "[::1]:7400", "node-1.example.org:80"] {
            assert!(connections(&[good]).is_ok(), "{good}");
        }
        for bad in ["", "localhost", "http://localhost:7400", "localhost:7400/x", "a b:1", "host:port", "user@host:1"] {
            assert!(matches!(connections(&[bad]), Err(ConnectError::InvalidAddress { .. })), "{bad}");
        }
        assert!(matches!(connections(&[]), Err(ConnectError::NoServers)));
    }

    #[test]
    fn a_failed_server_is_left_once_however_many_callers_notice() {
        let connections = connections(&["a:1", "b:1"]).unwrap();
        assert_eq!(&*connections.current(), "a:1");
        for (failed, next) in [("a:1", "b:1"), ("a:1", "b:1"), ("b:1", "a:1")] {
            connections.rotate(failed);
            assert_eq!(&*connections.current(), next);
        }
    }

    #[test]
    fn discovered_servers_are_tried_after_the_bootstrap_servers() {
        let connections = connections(&["a:1", "b:1"]).unwrap();
        connections.rotate("a:1");
        connections.set_discovered(["c:1", "b:1", "not an address"].map(str::to_owned));
        assert_eq!((&*connections.current(), connections.server_count()), ("b:1", 3), "the one in use stays in use");
        connections.rotate("b:1");
        assert_eq!(&*connections.current(), "c:1");
        connections.set_discovered(["d:1".to_owned()]);
        assert_eq!(&*connections.current(), "a:1", "a node that left the cluster is not used");
    }

    #[tokio::test]
    async fn an_unreachable_server_is_skipped_for_a_while() {
        let connections = connections(&["a:1", "b:1", "c:1"]).unwrap();
        connections.mark_unreachable(ConnectionError::new("b:1", "no such name"));
        connections.rotate("a:1");
        assert_eq!(&*connections.current(), "c:1");
        for server in ["a:1", "c:1"] {
            connections.mark_unreachable(ConnectionError::new(server, "no such name"));
        }
        connections.rotate("c:1");
        assert_eq!(&*connections.current(), "a:1", "if none works, each is tried");
    }

    #[test]
    fn streams_share_connections_up_to_the_limit_and_free_their_slots() {
        let connections = Arc::new(connections(&["a:1"]).unwrap());
        let produce = || connections.slot(Purpose::Produce);
        let mut slots: Vec<StreamSlot> = (0..STREAMS_PER_CONNECTION).map(|_| produce()).collect();
        assert!(slots.iter().all(|slot| slot.number == 0));
        assert_eq!(produce().number, 1);
        assert_eq!(connections.slot(Purpose::Read).number, 0, "counted separately");
        slots.pop();
        assert_eq!(produce().number, 0);
    }
}
