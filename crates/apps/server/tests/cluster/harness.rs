//! A cluster in this process. Killing a node drops its runtime: all its tasks stop where they are, nothing is closed in
//! order, and its resources are free again.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use highwater_broker::node::{NodeNetwork, NodeOptions};
use highwater_broker::peer::MemoryNetwork;
use highwater_client::Client;
use highwater_metadata::{CreateTopic, MetadataImage, Topic};
use highwater_runtime::clock::Clock;
use highwater_server::config::Config;
use highwater_server::{Server, StartError};
use highwater_tests::cluster::ports;
pub(crate) use highwater_tests::wait::until;
use highwater_types::{NodeId, TopicName};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::config::config;

/// The time limit for every step of a test.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The connections between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wire {
    /// A network in memory, which can be cut.
    Memory,
    /// gRPC over loopback.
    Grpc,
}

/// A cluster of nodes with numbers from 1. These are also the node ids, while all nodes are first voters.
pub(crate) struct Cluster {
    pub(crate) memory: MemoryNetwork,
    wire: Wire,
    dir: TempDir,
    first_voters: usize,
    /// The nodes by number; a node that is not running has no `running` part.
    nodes: BTreeMap<usize, Member>,
    settings: Vec<(String, String)>,
}

struct Member {
    /// The node's address for other nodes.
    peer_address: String,
    /// The node's address for clients.
    address: String,
    running: Option<(Runtime, Arc<Server>)>,
}

/// Runs a test on its own runtime, separate from those of the nodes.
pub(crate) fn run(test: impl Future<Output = ()>) {
    // RUST_LOG=info,highwater_broker=debug shows the log of the nodes.
    let filter = tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "off".into());
    let _second = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    runtime.block_on(test);
    runtime.shutdown_background();
}

/// Runs a test with a cluster of three nodes, and shuts down those that are running at its end.
pub(crate) fn with_three(wire: Wire, test: impl AsyncFnOnce(&mut Cluster)) {
    run(async {
        let mut cluster = Cluster::start(3, wire).await;
        test(&mut cluster).await;
        cluster.stop_all().await;
    });
}

pub(crate) fn node(number: u64) -> NodeId {
    NodeId::new(number)
}

impl Cluster {
    /// Creates a cluster of `first_voters` nodes without starting them.
    pub(crate) fn of(first_voters: usize, wire: Wire) -> Self {
        let mut cluster = Self {
            memory: MemoryNetwork::new(Clock::system()),
            wire,
            dir: tempfile::tempdir().unwrap(),
            first_voters,
            nodes: BTreeMap::new(),
            settings: Vec::new(),
        };
        for number in 1..=first_voters {
            cluster.add(number);
        }
        cluster
    }

    /// Starts a cluster of `first_voters` nodes, and waits until all are ready.
    pub(crate) async fn start(first_voters: usize, wire: Wire) -> Self {
        let mut cluster = Self::of(first_voters, wire);
        cluster.start_all().await;
        cluster
    }

    /// Adds another node without starting it. It joins the cluster, unless it is a first voter.
    pub(crate) fn add(&mut self, number: usize) {
        let peer_address = match self.wire {
            Wire::Memory => format!("node-{number}:7401"),
            Wire::Grpc => free_address(),
        };
        self.nodes.insert(number, Member { peer_address, address: free_address(), running: None });
    }

    /// Adds a node that joins the cluster, and waits until node 1 has heard it.
    pub(crate) async fn join(&mut self, number: usize) {
        self.add(number);
        self.start_one(number).await.unwrap();
        let id = self.server(number).node().identity().node;
        self.until_image(1, "the new node is heard", |image| image.member(id).is_some_and(|member| member.is_ready()))
            .await;
    }

    /// Adds a setting for all nodes that are started from now on.
    pub(crate) fn set(&mut self, key: &str, value: &str) {
        self.settings.push((key.to_owned(), value.to_owned()));
    }

    /// Starts all nodes that are not running, concurrently, and waits until they are ready.
    pub(crate) async fn start_all(&mut self) {
        let idle: Vec<usize> =
            self.nodes.iter().filter(|(_, member)| member.running.is_none()).map(|(number, _)| *number).collect();
        self.start_some(&idle).await;
    }

    /// Starts these nodes concurrently, and waits until they are ready.
    pub(crate) async fn start_some(&mut self, numbers: &[usize]) {
        let starting: Vec<_> = numbers.iter().map(|number| (*number, self.begin(*number))).collect();
        for (number, starting) in starting {
            self.finish(number, starting).await.unwrap();
        }
    }

    /// Starts one node, and waits until it is ready.
    pub(crate) async fn start_one(&mut self, number: usize) -> Result<(), StartError> {
        let starting = self.begin(number);
        self.finish(number, starting).await
    }

    /// Starts one node without waiting until it is ready, because it needs others for that.
    pub(crate) fn begin(&self, number: usize) -> Starting {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (config, wire, memory) = (self.config(number), self.wire, self.memory.clone());
        let address = self.peer_address(number).to_owned();
        let started = runtime.spawn(async move {
            let adjust = move |mut options: NodeOptions| {
                if wire == Wire::Memory {
                    options.cluster.peer_address.clone_from(&address);
                    options.network = NodeNetwork::memory(&memory, &address);
                }
                options.maintenance_pause = Duration::from_millis(200);
                options
            };
            Server::start_with(config, Box::new(adjust)).await
        });
        Starting { runtime, started }
    }

    /// Waits until a node from `begin` is ready.
    pub(crate) async fn finish(&mut self, number: usize, starting: Starting) -> Result<(), StartError> {
        let Starting { runtime, started } = starting;
        let started = tokio::time::timeout(TIMEOUT, started).await;
        match started.unwrap_or_else(|_| panic!("node {number} is not ready within {TIMEOUT:?}")).unwrap() {
            Ok(server) => {
                self.nodes.get_mut(&number).unwrap().running = Some((runtime, Arc::new(server)));
                Ok(())
            }
            Err(error) => {
                end(runtime).await;
                Err(error)
            }
        }
    }

    /// Returns the addresses of the first voters for other nodes.
    fn voters(&self) -> String {
        (1..=self.first_voters).map(|number| self.peer_address(number)).collect::<Vec<_>>().join(",")
    }

    fn config(&self, number: usize) -> Config {
        let voters = self.voters();
        let own = [
            ("grpc.listen", self.nodes[&number].address.as_str()),
            ("cluster.listen", if self.wire == Wire::Grpc { self.peer_address(number) } else { "127.0.0.1:0" }),
            (if number <= self.first_voters { "cluster.first_voters" } else { "cluster.join" }, &voters),
            ("node.shutdown_grace", "10s"),
        ];
        let more = self.settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        config(self.data_dir(number), &own.into_iter().chain(more).collect::<Vec<_>>())
    }

    /// Swaps the addresses of two nodes that are not running; the settings of both stay unchanged.
    pub(crate) fn exchange_addresses(&mut self, one: usize, two: usize) {
        if !self.settings.iter().any(|(key, _)| key == "cluster.first_voters") {
            let voters = self.voters();
            self.set("cluster.first_voters", &voters);
        }
        let (mut first, mut second) = (self.nodes.remove(&one).unwrap(), self.nodes.remove(&two).unwrap());
        assert!(first.running.is_none() && second.running.is_none(), "both must be stopped");
        std::mem::swap(&mut first.peer_address, &mut second.peer_address);
        std::mem::swap(&mut first.address, &mut second.address);
        self.nodes.extend([(one, first), (two, second)]);
    }

    /// Returns the node's address for other nodes.
    pub(crate) fn peer_address(&self, number: usize) -> &str {
        &self.nodes[&number].peer_address
    }

    /// Returns the node's data directory.
    pub(crate) fn data_dir(&self, number: usize) -> PathBuf {
        self.dir.path().join(format!("node-{number}"))
    }

    /// Returns a running node.
    pub(crate) fn server(&self, number: usize) -> Arc<Server> {
        let running = self.nodes[&number].running.as_ref();
        Arc::clone(&running.unwrap_or_else(|| panic!("node {number} is not running")).1)
    }

    /// Returns a client that knows all running nodes.
    pub(crate) async fn client(&self) -> Client {
        let servers = self.running().into_iter().map(|number| self.server(number).address().to_string());
        Client::connect(&servers.collect::<Vec<_>>().join(",")).await.unwrap()
    }

    /// Returns a node's metadata image.
    pub(crate) fn image(&self, number: usize) -> Arc<MetadataImage> {
        self.server(number).node().router().image()
    }

    /// Waits until a node's metadata image fulfils a condition.
    pub(crate) async fn until_image(&self, number: usize, what: &str, is_so: impl Fn(&MetadataImage) -> bool) {
        until(what, async || is_so(&self.image(number))).await;
    }

    /// Returns the numbers of the running nodes.
    pub(crate) fn running(&self) -> Vec<usize> {
        self.nodes.iter().filter(|(_, member)| member.running.is_some()).map(|(number, _)| *number).collect()
    }

    /// Returns the number of the running node with this id.
    pub(crate) fn number_of(&self, id: NodeId) -> Option<usize> {
        self.running().into_iter().find(|number| self.server(*number).node().identity().node == id)
    }

    /// Stops a node as a kill would.
    pub(crate) async fn kill(&mut self, number: usize) {
        if let Some((runtime, server)) = self.nodes.get_mut(&number).unwrap().running.take() {
            if self.wire == Wire::Memory {
                self.memory.vanish(self.peer_address(number));
            }
            drop(server);
            end(runtime).await;
        }
    }

    /// Shuts a node down in order.
    pub(crate) async fn stop(&mut self, number: usize) {
        if let Some((runtime, server)) = self.nodes.get_mut(&number).unwrap().running.take() {
            let server = Arc::into_inner(server).expect("no test code still uses the stopped server");
            let stopped = runtime.spawn(server.shutdown());
            tokio::time::timeout(TIMEOUT, stopped).await.expect("a node stops in time").unwrap().unwrap();
            if self.wire == Wire::Memory {
                self.memory.vanish(self.peer_address(number));
            }
            end(runtime).await;
        }
    }

    pub(crate) async fn kill_all(&mut self) {
        for number in self.running() {
            self.kill(number).await;
        }
    }

    /// Shuts all running nodes down in order.
    pub(crate) async fn stop_all(&mut self) {
        for number in self.running() {
            self.stop(number).await;
        }
    }

    /// Creates a topic through any node. Waits until all running nodes know it, and their replicas follow a leader that
    /// serves. The creation itself, like a leader, waits only for a majority.
    pub(crate) async fn create_topic(&self, name: &str, partitions: u32, replicas: u32) -> Arc<Topic> {
        let name = TopicName::new(name).unwrap();
        let create = CreateTopic { name, partitions, replicas, settings: Vec::new(), is_validate_only: false };
        let any = self.server(self.running()[0]);
        let topic = any.node().controller().create_topic(create).await.unwrap();
        for number in self.running() {
            self.until_image(number, "the node knows the topic", |image| image.topic(&topic.name).is_some()).await;
        }
        for partition in 0..partitions {
            until("all running replicas follow the leader", async || {
                let leader = self.leader(&topic, partition).await;
                let status = self.handle(leader, &topic, partition).unwrap().replica().status();
                status.peers.iter().all(|peer| peer.matched.is_some() || self.number_of(peer.node).is_none())
            })
            .await;
        }
        topic
    }
}

/// A node that is starting.
pub(crate) struct Starting {
    runtime: Runtime,
    started: tokio::task::JoinHandle<Result<Server, StartError>>,
}

impl Starting {
    /// Ends a node that cannot become ready.
    pub(crate) async fn abandon(self) {
        assert!(!matches!(futures_util::FutureExt::now_or_never(self.started), Some(Ok(Ok(_)))), "it has become ready");
        end(self.runtime).await;
    }
}

/// Returns a free address, which stays reserved while its node is down.
fn free_address() -> String {
    format!("127.0.0.1:{}", ports::free())
}

/// On a blocking thread, because a runtime must not be dropped inside of another. Waits for its tasks, which use the
/// data directory until they end.
async fn end(runtime: Runtime) {
    tokio::task::spawn_blocking(move || runtime.shutdown_timeout(TIMEOUT)).await.unwrap();
}
