//! Bootstrap addresses that follow the nodes of the cluster, as host names do.
//!
//! A Kafka client that loses all brokers starts again from its bootstrap addresses. In a long run, the nodes that it was
//! started with have all been replaced by then.

use std::collections::BTreeMap;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Addresses;

type Nodes = watch::Receiver<BTreeMap<u64, Addresses>>;

/// One address for each node that the cluster has at first. They are closed when this is dropped.
pub(super) struct Bootstrap {
    /// The addresses, separated by commas.
    pub(super) addresses: String,
    _listeners: JoinSet<()>,
}

impl Bootstrap {
    pub(super) fn open(nodes: &Nodes) -> Self {
        let (mut addresses, mut listeners) = (Vec::new(), JoinSet::new());
        for place in 0..nodes.borrow().len() {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port of loopback");
            listener.set_nonblocking(true).expect("a socket can be made non-blocking");
            addresses.push(listener.local_addr().expect("a bound socket has an address").to_string());
            listeners.spawn(forward(TcpListener::from_std(listener).expect("a runtime"), nodes.clone(), place));
        }
        Self { addresses: addresses.join(","), _listeners: listeners }
    }
}

/// Connects each client to the node at this place, through its proxy, so that all faults of the network apply.
async fn forward(listener: TcpListener, nodes: Nodes, place: usize) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((mut client, _)) = listener.accept().await else { continue };
        let Some(address) = nodes.borrow().values().cycle().nth(place).map(|node| node.kafka.clone()) else { continue };
        connections.spawn(async move {
            let mut node = TcpStream::connect(address).await?;
            node.set_nodelay(true).and(client.set_nodelay(true))?;
            tokio::io::copy_bidirectional(&mut client, &mut node).await
        });
        while connections.try_join_next().is_some() {}
    }
}
