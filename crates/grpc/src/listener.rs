//! The listeners of the gRPC API: accept connections, and give each a receive window that fits the budget.
//!
//! Owns: the bound addresses, the HTTP/2 settings, and the number of bytes that the network may buffer for each
//! connection. The main listener has no name. Clients of a named listener get the addresses that the nodes advertise for
//! that name. All listeners share the limits.
//!
//! Why windows come in classes: one connection needs a window of 16 MiB to move gigabytes per second, and a window is a
//! promise to accept that many bytes. Promised to thousands of connections, it would exceed the memory of any machine.
//! So the first connections get large windows, later ones smaller windows as the budget shrinks, and when not even the
//! smallest is left, a connection is closed at once.
//!
//! Each stream has half of its connection's window, so that a stream whose records wait for memory leaves room for the
//! heartbeats and acknowledgements of the other streams.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::transport::Server;

use super::connection::Connection;
use super::context::Context;
use super::routes::{Health, ReflectionError, routes};
use highwater_broker::admission::{ByteBudget, BytePermit};
use highwater_broker::connections::{Place, Places};
use highwater_broker::net::Acceptor;
use highwater_broker::service::Service;
use highwater_broker::shutdown::Shutdown;

/// The window sizes, the largest first, each with the share of the budget that it must leave free.
const WINDOWS: [Window; 3] = [
    Window { bytes: 16 << 20, leaves_one_in: 2 },
    Window { bytes: 1 << 20, leaves_one_in: 4 },
    Window { bytes: 64 << 10, leaves_one_in: usize::MAX },
];
/// Large frames have less overhead per byte; in measurements they doubled the throughput of one connection.
const FRAME_BYTES_MAX: u32 = 1 << 20;
const HEADER_LIST_BYTES_MAX: u32 = 16 << 10;
/// The idle time after which the peer is pinged, and the time it has to answer.
const KEEPALIVE: Duration = Duration::from_secs(20);
/// The time limit for a new connection to open HTTP/2.
const OPENING_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of streams per connection that a client may have reset before the server has accepted them (the "rapid
/// reset" attack).
const RESETS_PENDING_MAX: usize = 20;
/// The pause after the system had no file descriptor or memory left for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The maximum number of accepted connections that wait to be served.
const HANDOVER_CONNECTIONS: usize = 16;

#[derive(Clone, Copy, Debug)]
struct Window {
    bytes: u32,
    /// The window is given out only while more than this fraction of the budget is free, which keeps room for smaller
    /// windows.
    leaves_one_in: usize,
}

/// The limits on connections.
#[derive(Clone, Debug)]
pub struct ListenerLimits {
    /// Limits the number of concurrent connections.
    pub places: Places,
    /// Encrypts the connections.
    pub acceptor: Acceptor,
    /// Concurrent calls on one connection.
    pub streams_per_connection: u32,
    /// Bytes of the receive windows of all connections together.
    pub window_bytes: usize,
}

/// A gRPC address cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {key} = {address}: {source}")]
pub struct BindError {
    /// The setting.
    pub key: &'static str,
    /// The address.
    pub address: SocketAddr,
    /// The system's error.
    pub source: io::Error,
}

/// A bound address that is not served yet.
#[derive(Debug)]
struct Listener {
    listener: TcpListener,
    name: Option<String>,
}

/// All bound addresses, which are not served yet.
#[derive(Debug)]
pub struct Listeners {
    listeners: Vec<Listener>,
    addresses: BoundAddresses,
    limits: ListenerLimits,
}

/// The bound addresses of the listeners, with the actual ports.
#[derive(Clone, Debug)]
pub struct BoundAddresses {
    /// The main listener.
    pub main: SocketAddr,
    /// The named listeners.
    pub named: BTreeMap<String, SocketAddr>,
}

/// The server's tasks. Dropping it stops them without waiting.
#[derive(Debug)]
pub struct Serving(JoinSet<()>);

impl Listeners {
    /// Binds the addresses of the main listener and of the named ones; clients that connect now wait.
    pub async fn bind(
        main: SocketAddr,
        named: Vec<(String, SocketAddr)>,
        limits: ListenerLimits,
    ) -> Result<Self, BindError> {
        let (listener, main) = bind("grpc.listen", main).await?;
        let mut listeners = vec![Listener { listener, name: None }];
        let mut addresses = BoundAddresses { main, named: BTreeMap::new() };
        for (name, address) in named {
            let (listener, address) = bind("grpc.listeners", address).await?;
            listeners.push(Listener { listener, name: Some(name.clone()) });
            addresses.named.insert(name, address);
        }
        Ok(Self { listeners, addresses, limits })
    }

    /// Returns the bound addresses.
    pub fn addresses(&self) -> &BoundAddresses {
        &self.addresses
    }

    /// Serves until `shutdown` is requested; then it accepts no more connections, and calls in flight may finish.
    pub fn serve(self, context: &Context, health: &Health, shutdown: &Shutdown) -> Result<Serving, ReflectionError> {
        let Self { listeners, limits, .. } = self;
        let windows = ByteBudget::new(limits.window_bytes);
        let mut tasks = JoinSet::new();
        for Listener { listener, name } in listeners {
            let routes = routes(context.at_listener(name.as_deref()), health)?;
            let senders = WINDOWS.map(|window| (window, serve(window, &limits, &routes, shutdown, &mut tasks)));
            let (places, acceptor) = (limits.places.clone(), limits.acceptor.clone());
            let service = Arc::clone(&context.service);
            let accept = Accept { places, acceptor, service, windows: windows.clone(), senders };
            let requested = shutdown.requested();
            tasks.spawn(async move {
                tokio::select! {
                    () = requested => {},
                    () = accept.run(listener) => {},
                }
            });
        }
        Ok(Serving(tasks))
    }
}

async fn bind(key: &'static str, address: SocketAddr) -> Result<(TcpListener, SocketAddr), BindError> {
    let failed = |source| BindError { key, address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

/// Serves connections with a window of this size. Returns the channel for them.
fn serve(
    window: Window,
    limits: &ListenerLimits,
    routes: &Routes,
    shutdown: &Shutdown,
    tasks: &mut JoinSet<()>,
) -> mpsc::Sender<Connection> {
    let (sender, connections) = mpsc::channel::<Connection>(HANDOVER_CONNECTIONS);
    let incoming = ReceiverStream::new(connections).map(Ok::<_, io::Error>);
    let server = server(window, limits.streams_per_connection);
    let serving = server.serve_with_incoming_shutdown(routes.clone(), incoming, shutdown.requested());
    tasks.spawn(async move {
        if let Err(error) = serving.await {
            tracing::error!(%error, "the gRPC server stopped");
        }
    });
    sender
}

impl Serving {
    /// Waits until every connection is closed.
    pub async fn ended(&mut self) {
        while self.0.join_next().await.is_some() {}
    }
}

fn server(window: Window, streams: u32) -> Server {
    Server::builder()
        .initial_connection_window_size(window.bytes)
        .initial_stream_window_size(window.bytes / 2)
        .max_frame_size(FRAME_BYTES_MAX)
        .max_concurrent_streams(streams)
        .http2_adaptive_window(Some(false))
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .http2_max_header_list_size(HEADER_LIST_BYTES_MAX)
        .http2_max_pending_accept_reset_streams(Some(RESETS_PENDING_MAX))
}

/// The accept loop.
struct Accept {
    places: Places,
    acceptor: Acceptor,
    service: Arc<Service>,
    windows: ByteBudget,
    senders: [(Window, mpsc::Sender<Connection>); WINDOWS.len()],
}

impl Accept {
    async fn run(self, listener: TcpListener) {
        // The connections that have not sent their first bytes, or are being encrypted.
        let mut opening = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                biased;
                Some(_opened) = opening.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, peer)) => {
                    if let Some((place, window, sender)) = self.admit(peer) {
                        let (acceptor, pause) = (self.acceptor.clone(), self.service.charge_connection(peer.ip()));
                        let service = Arc::clone(&self.service);
                        opening.spawn(async move {
                            tokio::time::sleep(pause).await;
                            let Some(stream) = acceptor.accept(stream, peer, OPENING_TIMEOUT).await else { return };
                            let connection =
                                Connection::new(stream, peer, OPENING_TIMEOUT, place, window, service.expect_login());
                            // The receiver is gone only when the server stops, which closes the connection anyway.
                            let _closed = sender.send(connection).await;
                        });
                    }
                }
                Err(error) => {
                    // For example too many open files: connections may close, so try again after a pause.
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Returns a place and a window for a connection, and the server for it, while there are any.
    fn admit(&self, peer: SocketAddr) -> Option<(Place, BytePermit, mpsc::Sender<Connection>)> {
        let place = self.places.take(peer)?;
        let Some((window, sender)) = self.window() else {
            tracing::warn!(%peer, "closed a connection: no memory left for its window, see limits.memory_bytes");
            return None;
        };
        Some((place, window, sender.clone()))
    }

    /// Returns the largest window that the budget has room for.
    fn window(&self) -> Option<(BytePermit, &mpsc::Sender<Connection>)> {
        self.senders.iter().find_map(|(window, sender)| {
            let bytes = usize::try_from(window.bytes).ok()?;
            let spare = self.windows.total() / window.leaves_one_in;
            let permit = if self.windows.available() >= bytes.saturating_add(spare) {
                self.windows.try_acquire(bytes)
            } else {
                None
            };
            permit.map(|permit| (permit, sender))
        })
    }
}
