//! The one listener of all fronts: accepts connections, and hands each to its front in a task of its own.
//!
//! Owns: the bound addresses, the limits on connections, encryption, the quota on new connections, the end of connections
//! that do not log in, and what happens when the process runs out of files. A front's main listener has no name. Clients
//! of a named one get the addresses that the nodes advertise for that name. All listeners of a front share its limit.

mod local;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, OptionFuture};
use highwater_net::{Acceptor, Place, Places, Stream};
use highwater_runtime::shutdown::Shutdown;
use highwater_service::front::{Connection, Front};
use highwater_service::login::Expulsion;
use highwater_service::{Guest, Host, Registration};
use tokio::io::DuplexStream;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::local::LocalSocket;
use crate::config::ClientPort;

/// The pause after the system had no file descriptor or memory left for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The most connections that wait to be accepted, unless the system allows fewer. A client beyond it waits for seconds.
const BACKLOG: u32 = 8_192;

/// An address is in use, or does not belong to this machine.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {key} = {address}: {source}")]
pub struct BindError {
    /// The setting.
    pub key: String,
    pub address: SocketAddr,
    /// The system's error.
    pub source: io::Error,
}

/// The bound addresses of a front, with the actual ports.
#[derive(Clone, Debug, Default)]
pub struct BoundAddresses {
    /// The main listener; `None` if the front is switched off.
    pub main: Option<SocketAddr>,
    pub named: BTreeMap<String, SocketAddr>,
}

/// What all listeners of a front share.
#[derive(Clone, Debug)]
pub(crate) struct Entrance {
    pub(crate) front: Arc<dyn Front>,
    pub(crate) host: Host,
    pub(crate) places: Places,
    pub(crate) acceptor: Acceptor,
    /// Ends the accepting, and tells the front to close its connections.
    pub(crate) closing: Shutdown,
}

/// A bound address that is not served yet; clients that connect now wait.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: Socket,
    entrance: Arc<Entrance>,
}

#[derive(Debug)]
enum Socket {
    Tcp {
        socket: TcpListener,
        name: Option<Arc<str>>,
    },
    Local(LocalSocket),
    /// The connections that other nodes open over their links.
    Tunnels(mpsc::Receiver<DuplexStream>),
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Binds the addresses of a front.
pub(crate) async fn bind(port: &ClientPort, entrance: Entrance) -> Result<(Vec<Listener>, BoundAddresses), BindError> {
    let (mut listeners, mut bound, entrance) = (Vec::new(), BoundAddresses::default(), Arc::new(entrance));
    let named = port.listeners.iter().map(|listener| ("listeners", Some(&listener.name), listener.listen));
    for (setting, name, address) in port.listen.map(|main| ("listen", None, main)).into_iter().chain(named) {
        let failed = |source| BindError { key: format!("{}.{setting}", port.section), address, source };
        let socket = listen(address).map_err(failed)?;
        let address = socket.local_addr().map_err(failed)?;
        match name {
            Some(name) => drop(bound.named.insert(name.clone(), address)),
            None => bound.main = Some(address),
        }
        let socket = Socket::Tcp { socket, name: name.map(|name| name.as_str().into()) };
        listeners.push(Listener { socket, entrance: Arc::clone(&entrance) });
    }
    if let Some((main, second)) = bound.main.zip(port.second_port).filter(|(main, second)| main.port() != *second) {
        match listen((main.ip(), second).into()) {
            Ok(socket) => listeners.push(Listener { socket: Socket::Tcp { socket, name: None }, entrance }),
            Err(error) => tracing::warn!(
                "cannot listen on {}.second_port = {second}: {error}; the node runs without this port",
                port.section
            ),
        }
    }
    Ok((listeners, bound))
}

/// Binds the socket in the data directory for a front; `None` if there can be none.
pub(crate) fn bind_locally(data_dir: &Path, entrance: Entrance) -> Option<Listener> {
    Some(Listener { socket: Socket::Local(LocalSocket::bind(data_dir)?), entrance: Arc::new(entrance) })
}

/// Returns a listener for the connections to a front that other nodes open over their links.
pub(crate) fn of_tunnels(tunnels: mpsc::Receiver<DuplexStream>, entrance: Entrance) -> Listener {
    Listener { socket: Socket::Tunnels(tunnels), entrance: Arc::new(entrance) }
}

impl Listener {
    /// Serves until the front is closed and its connections have ended. Dropping the future ends them at once.
    pub(crate) async fn serve(mut self) {
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                biased;
                () = self.entrance.closing.requested() => break,
                Some(_ended) = connections.join_next() => continue,
                accepted = self.accept() => accepted,
            };
            match accepted {
                Ok(connection) => drop(connection.map(|connection| connections.spawn(connection))),
                Err(error) => {
                    self.entrance.places.not_accepted(&error);
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        // Closes the socket, so that clients are refused instead of waiting.
        drop(self);
        while connections.join_next().await.is_some() {}
    }

    /// Returns what serves the next connection; `None` if that was closed because of a limit.
    async fn accept(&mut self) -> io::Result<Option<BoxFuture<'static, ()>>> {
        let (host, protocol) = (&self.entrance.host, self.entrance.front.protocol());
        match &mut self.socket {
            Socket::Tcp { socket, name } => {
                let (stream, peer) = socket.accept().await?;
                if self.entrance.places.is_crowded() {
                    host.make_room(protocol);
                }
                let Some(place) = self.entrance.places.take(peer) else { return Ok(None) };
                // Here, because the tasks of connections may start in another order, and the oldest is closed first.
                let guest = host.guest(protocol, name.clone(), peer.ip());
                let expulsion = host.expect_login(&guest);
                Ok(Some(Box::pin(Arc::clone(&self.entrance).admit(stream, peer, guest, expulsion, place))))
            }
            Socket::Local(socket) => {
                Ok(Some(self.entrance.admit_unlimited(socket.accept().await?, host.local_guest(protocol))))
            }
            Socket::Tunnels(tunnels) => match tunnels.recv().await {
                Some(tunnel) => {
                    let stream = Stream::tunnel(tunnel).behind(host.gate());
                    Ok(Some(self.entrance.admit_unlimited(stream, host.tunnel_guest(protocol))))
                }
                None => std::future::pending().await,
            },
        }
    }
}

impl Entrance {
    /// Lets the front serve a connection to which the limits of clients do not apply: one to the socket in the data
    /// directory, or a tunnel, which counts among the connections of nodes.
    fn admit_unlimited(&self, stream: Stream, guest: Guest) -> BoxFuture<'static, ()> {
        let closing = self.closing.clone();
        let connection =
            Connection { stream, peer: None, local: None, guest, needs_certificate: false, is_reserve: false, closing };
        Arc::clone(&self.front).serve(connection)
    }

    /// Opens a connection and lets the front serve it, unless it has to be closed before its login.
    async fn admit(
        self: Arc<Self>,
        stream: TcpStream,
        peer: SocketAddr,
        guest: Guest,
        expulsion: Option<Expulsion>,
        place: Place,
    ) {
        let Self { front, host, acceptor, closing, .. } = &*self;
        let Some(pause) = host.charge_connection(peer.ip()) else {
            return tracing::debug!(%peer, "closed a connection far above the quota connection_creation_rate");
        };
        if !pause.is_zero() && closing.token().run_until_cancelled(sleep(pause)).await.is_none() {
            return;
        }
        let served = async {
            let local = stream.local_addr().ok();
            // On the heap, so that an open connection does not keep the memory of its handshake.
            let opening = Box::pin(acceptor.accept(stream, peer, front.protocol().first_byte_timeout));
            let Some(Some(stream)) = closing.token().run_until_cancelled(opening).await else { return };
            host.show_certificate(&guest, &stream);
            // The cluster may have got its first user while the connection was silent.
            let expulsion = host.expect_login(&guest);
            let registration = host.register(&guest, &stream, peer);
            let connection = Connection {
                stream: stream.taking_turns().behind(host.gate()),
                peer: Some(peer),
                local,
                guest,
                needs_certificate: acceptor.needs_client_certificate(),
                is_reserve: place.is_reserve,
                closing: closing.clone(),
            };
            tokio::select! {
                biased;
                // First, so that a connection that is closed for its memory reads nothing more.
                Some(()) = OptionFuture::from(registration.as_ref().map(Registration::closed)) => {}
                () = unless_expelled(expulsion, peer, Arc::clone(front).serve(connection)) => {}
            }
        };
        // Passed by value, the future would take its memory twice.
        unless_expelled(expulsion, peer, Box::pin(served)).await;
    }
}

async fn unless_expelled(expulsion: Option<Expulsion>, peer: SocketAddr, served: impl Future<Output = ()> + Unpin) {
    tokio::select! {
        biased;
        () = served => {}
        Some(()) = OptionFuture::from(expulsion.map(|expulsion| Box::pin(expulsion.due()))) => {
            tracing::debug!(%peer, "closed a connection that did not log in in time, or was the oldest of too many");
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_burst_of_connections_waits_to_be_accepted() -> io::Result<()> {
        let listener = listen(([127, 0, 0, 1], 0).into())?;
        let allowed =
            std::fs::read_to_string("/proc/sys/net/core/somaxconn")?.trim().parse().map_err(io::Error::other)?;
        for _ in 0..usize::min(allowed, 500) {
            std::net::TcpStream::connect_timeout(&listener.local_addr()?, Duration::from_secs(10))?;
        }
        Ok(())
    }
}
