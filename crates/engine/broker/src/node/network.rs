//! The network between this node and the others, as an option of the node.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use crate::clock::Clock;
use crate::peer::grpc::{self, GrpcTransport, PeerListener};
use crate::peer::{MemoryNetwork, Peers, Transport};
use crate::shutdown::Shutdown;
use highwater_net::{Port, Tls};

/// A function that accepts links from other nodes for these peers, until the part of the node ends.
pub type Listen = dyn Fn(Peers, &Shutdown) + Send + Sync;

/// The network between nodes.
#[derive(Clone)]
pub struct NodeNetwork {
    /// The transport to other nodes.
    pub transport: Arc<dyn Transport>,
    /// The function that accepts links from other nodes. It is called once.
    pub listen: Arc<Listen>,
    /// The certificates of the node.
    pub tls: Tls,
}

impl NodeNetwork {
    /// Returns a network without other nodes, for a cluster of one.
    pub fn none() -> Self {
        Self::memory(&MemoryNetwork::new(Clock::system()), "alone")
    }

    /// Returns a network over gRPC. Other nodes connect to this listener.
    pub fn grpc(listener: PeerListener) -> Self {
        let tls = listener.tls().clone();
        let listener = Mutex::new(Some(listener));
        let listen = move |peers: Peers, part: &Shutdown| {
            // A second call finds no listener to serve.
            if let Some(listener) = listener.lock().unwrap_or_else(PoisonError::into_inner).take() {
                part.spawn(grpc::serve(listener, Arc::new(peers), part.token().clone()));
            }
        };
        let transport = Arc::new(GrpcTransport::new(tls.connector(Port::NODES)));
        Self { transport, listen: Arc::new(listen), tls }
    }

    /// Returns a network in memory, in which this node has the given address.
    pub fn memory(network: &MemoryNetwork, address: &str) -> Self {
        let (listener, own) = (network.clone(), address.to_owned());
        let listen = move |peers, _part: &Shutdown| listener.listen(&own, Arc::new(peers));
        Self { transport: Arc::new(network.transport(address)), listen: Arc::new(listen), tls: Tls::default() }
    }
}

impl fmt::Debug for NodeNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeNetwork").finish_non_exhaustive()
    }
}
