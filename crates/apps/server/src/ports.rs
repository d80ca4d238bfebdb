//! The fronts of a server with their listeners: bound first, served in two steps, and closed in two steps.
//!
//! A monitored port is served before the node starts and closed after all others, so that health checks are always
//! answered.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use highwater_broker::peer::Peers;
use highwater_net::{Port, Tls};
use highwater_runtime::shutdown::Shutdown;
use highwater_service::front::{self, Resources, Stage};
use highwater_service::{Host, Running};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::config::Config;
use crate::connections::Connections;
use crate::fronts;
use crate::listener::{self, BindError, BoundAddresses, Entrance, Listener};

/// The time limit for requests in flight on a monitored port when the server stops.
const MONITORED_GRACE: Duration = Duration::from_secs(3);

/// All fronts with their listeners. Dropping them ends their connections without waiting.
#[derive(Debug)]
pub(crate) struct Ports {
    entrances: Vec<Entrance>,
    /// The bound addresses, by the name of the protocol.
    pub(crate) addresses: BTreeMap<&'static str, BoundAddresses>,
    /// The listeners that wait for the node.
    waiting: Vec<Listener>,
    clients: Served,
    monitored: Served,
    /// The task that tells the fronts whether the node is isolated.
    contact: JoinSet<()>,
}

/// Listeners that are closed together.
#[derive(Debug)]
struct Served {
    closing: Shutdown,
    tasks: JoinSet<()>,
}

impl Ports {
    /// Binds all addresses, and serves the monitored ones.
    pub(crate) async fn bind(
        config: &Config,
        host: &Host,
        resources: &Resources,
        connections: &mut Connections,
        tls: &Tls,
    ) -> Result<Self, BindError> {
        let mut ports = Self {
            entrances: Vec::new(),
            addresses: BTreeMap::new(),
            waiting: Vec::new(),
            clients: Served { closing: resources.shutdown.clone(), tasks: JoinSet::new() },
            monitored: Served { closing: Shutdown::new(), tasks: JoinSet::new() },
            contact: JoinSet::new(),
        };
        let (settings, mut shown) = (config.client_ports(), Vec::new());
        for front in fronts::all(config, resources) {
            front.enter(Stage::Starting).await;
            let protocol = front.protocol();
            let closing = if protocol.is_monitored { &ports.monitored } else { &ports.clients }.closing.clone();
            let (places, acceptor) = (connections.add(protocol), tls.acceptor(protocol.port));
            let entrance = Entrance { front, host: host.clone(), places, acceptor, closing };
            ports.entrances.push(entrance.clone());
            let Some(port) = settings.iter().find(|port| port.section == protocol.port.name) else { continue };
            let (listeners, addresses) = match listener::bind(port, entrance).await {
                Err(error) if port.is_optional => {
                    tracing::warn!("{error}; the node runs without this port. Set another address, or an empty one");
                    continue;
                }
                bound => bound?,
            };
            let is_encrypted = tls.acceptor(protocol.port).is_encrypted();
            let bound = addresses.main.iter().chain(addresses.named.values());
            shown.extend(bound.map(|address| front::Listener {
                protocol: port.section,
                address: *address,
                is_encrypted,
            }));
            ports.addresses.insert(port.section, addresses);
            match protocol.is_monitored {
                true => listeners.into_iter().for_each(|listener| drop(ports.monitored.tasks.spawn(listener.serve()))),
                false => ports.waiting.extend(listeners),
            }
        }
        resources.listeners.get_or_init(|| shown);
        Ok(ports)
    }

    /// Tells the fronts that the node runs.
    pub(crate) fn start(&self, service: &Running) {
        for Entrance { front, .. } in &self.entrances {
            front.clone().start(service.node_client(front.protocol()));
        }
    }

    /// Serves the remaining ports, and the gRPC API also on a socket in the data directory and over the links between
    /// nodes. The fronts are in the stage `Serving` from now on, except while the node is isolated.
    pub(crate) async fn serve(&mut self, data_dir: &Path, peers: &Peers) {
        let grpc = self.entrances.iter().find(|entrance| entrance.front.protocol().port == Port::GRPC);
        let local = grpc.and_then(|grpc| listener::bind_locally(data_dir, grpc.clone()));
        let tunnels = grpc.map(|grpc| listener::of_tunnels(peers.accept_tunnels(), grpc.clone()));
        for listener in self.waiting.drain(..).chain(local).chain(tunnels) {
            self.clients.tasks.spawn(listener.serve());
        }
        enter(&self.entrances, Stage::Serving).await;
        let (entrances, peers) = (self.entrances.clone(), peers.clone());
        self.contact.spawn(async move {
            for stage in [Stage::Isolated, Stage::Serving].into_iter().cycle() {
                peers.until_isolated(stage == Stage::Isolated).await;
                enter(&entrances, stage).await;
            }
        });
    }

    /// Tells the fronts that the server stops.
    pub(crate) async fn announce_stop(&mut self) {
        self.contact.shutdown().await;
        enter(&self.entrances, Stage::Stopping).await;
    }

    /// Refuses new calls and ends streams. Running calls finish, or are aborted after `grace`.
    pub(crate) async fn close(self, grace: Duration) {
        self.clients.close(grace).await;
        self.monitored.close(MONITORED_GRACE).await;
    }
}

async fn enter(entrances: &[Entrance], stage: Stage) {
    for Entrance { front, .. } in entrances {
        front.enter(stage).await;
    }
}

impl Served {
    async fn close(mut self, grace: Duration) {
        self.closing.request();
        if timeout(grace, async { while self.tasks.join_next().await.is_some() {} }).await.is_err() {
            tracing::warn!("aborting calls that did not end in time");
        }
    }
}
