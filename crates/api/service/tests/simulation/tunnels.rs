//! Lets a node answer the calls that the service of another node passes on to it, with the real gRPC front.

use std::sync::{Arc, Once};

use highwater_broker::peer::Peers;
use highwater_net::Stream;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::Host;
use highwater_service::front::{Connection, Resources};
use tokio::runtime::Handle;

#[derive(Clone)]
pub struct Tunnels {
    host: Host,
    resources: Resources,
    peers: Peers,
    started: Arc<Once>,
}

impl Tunnels {
    pub fn new(host: Host, resources: Resources, peers: Peers) -> Self {
        Self { host, resources, peers, started: Arc::new(Once::new()) }
    }

    /// Serves the tunnels from now on, in the runtime of the node. Further calls change nothing.
    pub fn serve(&self, runtime: &Handle) {
        self.started.call_once(|| drop(runtime.spawn(self.clone().accept())));
    }

    async fn accept(self) {
        let front = highwater_grpc::front(highwater_grpc::Options { streams_per_connection: 100 }, &self.resources);
        let mut tunnels = self.peers.accept_tunnels();
        while let Some(tunnel) = tunnels.recv().await {
            tokio::spawn(Arc::clone(&front).serve(Connection {
                stream: Stream::tunnel(tunnel),
                peer: None,
                local: None,
                guest: self.host.tunnel_guest(front.protocol()),
                needs_certificate: false,
                is_reserve: false,
                closing: Shutdown::new(),
            }));
        }
    }
}
