//! The listeners of the Kafka front: accept connections and serve each in its own task.
//!
//! Owns: the bound addresses. The main listener has no name. Clients of a named listener get the addresses that the
//! nodes advertise for that name. All listeners share the limit on connections.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::call::{ConnectionInfo, Pause};
use super::connection;
use super::context::Context;
use super::frame::IDLE_TIMEOUT;
use highwater_broker::connections::Places;
use highwater_broker::net::Acceptor;
use highwater_broker::service::login::RemoteClient;

/// The pause after the system had no file descriptor or memory left for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A Kafka address cannot be bound.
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
    name: Option<Arc<str>>,
    places: Places,
    acceptor: Acceptor,
}

/// All bound addresses, which are not served yet.
#[derive(Debug)]
pub struct Listeners {
    listeners: Vec<Listener>,
    addresses: BoundAddresses,
}

/// The bound addresses of the listeners, with the actual ports.
#[derive(Clone, Debug, Default)]
pub struct BoundAddresses {
    /// The main listener; `None` if the protocol is not served.
    pub main: Option<SocketAddr>,
    /// The named listeners.
    pub named: BTreeMap<String, SocketAddr>,
}

/// The server's tasks. Dropping them stops them and their connections without waiting.
#[derive(Debug, Default)]
pub struct Serving(JoinSet<()>);

impl Listeners {
    /// Binds the addresses of the main listener and of the named ones; clients that connect now wait. `places` limits
    /// the connections, and `acceptor` encrypts them.
    pub async fn bind(
        main: Option<SocketAddr>,
        named: Vec<(String, SocketAddr)>,
        places: &Places,
        acceptor: &Acceptor,
    ) -> Result<Self, BindError> {
        let (mut listeners, mut addresses) = (Vec::new(), BoundAddresses::default());
        let served = |listener, name| Listener { listener, name, places: places.clone(), acceptor: acceptor.clone() };
        if let Some(address) = main {
            let (listener, address) = bind("kafka.listen", address).await?;
            listeners.push(served(listener, None));
            addresses.main = Some(address);
        }
        for (name, address) in named {
            let (listener, address) = bind("kafka.listeners", address).await?;
            listeners.push(served(listener, Some(name.as_str().into())));
            addresses.named.insert(name, address);
        }
        Ok(Self { listeners, addresses })
    }

    /// Returns the bound addresses.
    pub fn addresses(&self) -> &BoundAddresses {
        &self.addresses
    }

    /// Serves until the context's shutdown is requested; then it accepts no more connections, and answers the requests
    /// in flight.
    pub fn serve(self, context: &Arc<Context>) -> Serving {
        let mut tasks = JoinSet::new();
        for listener in self.listeners {
            tasks.spawn(listener.accept(Arc::clone(context)));
        }
        Serving(tasks)
    }
}

async fn bind(key: &'static str, address: SocketAddr) -> Result<(TcpListener, SocketAddr), BindError> {
    let failed = |source| BindError { key, address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

impl Listener {
    async fn accept(self, context: Arc<Context>) {
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                biased;
                () = context.service.shutdown.requested() => break,
                Some(_ended) = connections.join_next() => continue,
                accepted = self.listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, peer)) => {
                    let Some(place) = self.places.take(peer) else { continue };
                    let client = RemoteClient { address: Some(peer.ip()), ..RemoteClient::default() };
                    let info = ConnectionInfo { peer, listener: self.name.clone(), client, pause: Pause::default() };
                    let served = serve(stream, self.acceptor.clone(), info, Arc::clone(&context));
                    connections.spawn(async move {
                        served.await;
                        drop(place);
                    });
                }
                Err(error) => {
                    self.places.not_accepted(&error);
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(self.listener);
        while connections.join_next().await.is_some() {}
    }
}

async fn serve(stream: TcpStream, acceptor: Acceptor, mut info: ConnectionInfo, context: Arc<Context>) {
    let accepted = tokio::select! {
        accepted = async {
            sleep(context.service.charge_connection(info.peer.ip())).await;
            acceptor.accept(stream, info.peer, IDLE_TIMEOUT).await
        } => accepted,
        () = context.service.shutdown.requested() => None,
    };
    if let Some(stream) = accepted {
        info.client.certificate_name = stream.certificate_name().cloned();
        connection::serve(stream, info, context).await;
    }
}

impl Serving {
    /// Waits until every connection is closed.
    pub async fn ended(&mut self) {
        while self.0.join_next().await.is_some() {}
    }
}
