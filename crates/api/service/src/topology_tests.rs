//! Exchanges, named queues and bindings in clusters of three nodes, with simulated disks, links and time.

mod nodes;
mod permissions;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use highwater_api_topology::TopologyService;
use highwater_broker::node::{ClusterOptions, Node, NodeNetwork, NodeOptions};
use highwater_broker::peer::MemoryNetwork;
use highwater_routing::refusal::RefusalKind;
use highwater_routing::table::Table;
use highwater_routing::topology::{Binding, Destination};
use highwater_runtime::clock::Clock;
use highwater_runtime::shutdown::Shutdown;
use highwater_storage::disk::sim::SimDisk;

use crate::front::Resources;
use crate::host::INTERNAL;
use crate::topology::{DeclareExchange, DeclareQueue, Result, VirtualHost};
use crate::{Client, Host, ServiceOptions, Sizes};

struct Member {
    node: Node,
    address: String,
    host: Host,
    client: Client,
    shutdown: Shutdown,
}

impl Member {
    async fn start(number: u64, network: &MemoryNetwork) -> Self {
        let address = |number| format!("node-{number}:7401");
        let cluster = ClusterOptions {
            peer_address: address(number),
            first_voters: (1..=3).map(address).collect(),
            ..Default::default()
        };
        let options = NodeOptions {
            disk: Arc::new(SimDisk::new(number)),
            free_bytes_min: Some(0),
            cluster,
            network: NodeNetwork::memory(network, &address(number)),
            ..NodeOptions::new("/data", "127.0.0.1:1")
        };
        let node = Node::start(options).await.unwrap();
        node.until_ready().await.unwrap();
        Self::serve(node, address(number))
    }

    /// Does what the end of a connection does.
    async fn close(&self, vhost: &VirtualHost) {
        TopologyService::of(self.client.service()).drop_queues_of(vhost.connection().unwrap()).await;
    }

    fn serve(node: Node, address: String) -> Self {
        let resources = Resources::new(Sizes::default(), Duration::from_secs(30));
        let (host, shutdown) = (Host::default(), resources.shutdown.clone());
        let options = ServiceOptions {
            clock: Clock::system(),
            resources,
            login: Default::default(),
            audit_topic: None,
            transaction_timeout_max: Duration::MAX,
        };
        let client = host.open(&node, options).node_client(&INTERNAL);
        Self { node, address, host, client, shutdown }
    }
}

/// Runs a test with the members of a cluster, of which the controller is the first.
fn with_cluster(test: impl AsyncFnOnce([Member; 3], &MemoryNetwork)) {
    let _simulation = highwater_runtime::simulate(1);
    tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap().block_on(async {
        let network = MemoryNetwork::new(Clock::system());
        let mut members = join_all((1..=3).map(|number| Member::start(number, &network))).await;
        members.sort_by_key(|member| !member.node.controller_leadership().borrow().is_leader);
        tokio::time::timeout(Duration::from_secs(120), test(members.try_into().ok().unwrap(), &network)).await.unwrap();
    });
}

/// Returns the virtual host of a connection that does not close when it is dropped.
fn connect(client: &Client) -> VirtualHost {
    let mut vhost = client.virtual_host("/").unwrap();
    vhost.begin_connection();
    vhost
}

fn exclusive(name: &str) -> DeclareQueue {
    DeclareQueue { name: name.into(), is_exclusive: true, ..Default::default() }
}

fn binding(source: &str, queue: &str, key: &str) -> Binding {
    Binding {
        source: source.into(),
        destination: Destination::Queue(queue.into()),
        key: key.into(),
        arguments: Table::default(),
        creator: Default::default(),
    }
}
