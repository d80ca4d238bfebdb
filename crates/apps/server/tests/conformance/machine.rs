//! One node with all its fronts. It has a runtime of its own, so that it can be frozen and killed.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::OptionFuture;
use highwater_broker::node::{ClusterOptions, Node, NodeFailure, NodeNetwork, NodeOptions};
use highwater_broker::peer::{Accept, Hello, Link, MemoryNetwork, Peers, Refusal};
use highwater_broker::router::Router;
use highwater_bucket::object_store::memory::InMemory;
use highwater_bucket::{Bucket, BucketOptions};
use highwater_net::Stream;
use highwater_runtime::clock::Clock;
use highwater_runtime::run_turn;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::front::{Connection, Front, Resources, Stage};
use highwater_service::{Budgets, Client, Guest, Host, Registration, ServiceOptions, Sizes};
use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::{CrashMode, SimDisk};
use highwater_tests::Dice;
use highwater_tier::Tier;
use highwater_types::Timestamp;
use tokio::io::DuplexStream;
use tokio::runtime::{Builder, Handle, RngSeed, Runtime};

/// The value of `data.free_bytes_min`.
pub(super) const FLOOR_BYTES: u64 = 16 << 20;
pub(super) const START_MS: i64 = 1_700_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Power {
    On,
    Frozen,
    Off,
}

pub(super) struct Machine {
    pub(super) power: Power,
    pub(super) clock_ahead_ms: i64,
    /// Unless this is set, a replica that stops by a panic fails the test.
    pub(super) expects_panics: bool,
    /// The value of `limits.open_replicas` at the next start.
    pub(super) open_replicas_max: usize,
    options: ClusterOptions,
    network: MemoryNetwork,
    pub(super) disk: SimDisk,
    pub(super) bucket: Option<Arc<InMemory>>,
    dice: Dice,
    process: Option<Process>,
}

struct Process {
    runtime: Runtime,
    clock: Clock,
    /// The time of the cluster at its last step.
    ran_at: Duration,
    serving: Arc<OnceLock<Serving>>,
}

/// The ways into a node that is ready.
#[derive(Clone)]
pub(super) struct Serving {
    pub(super) runtime: Handle,
    pub(super) router: Router,
    pub(super) admin: Client,
    pub(super) budgets: Budgets,
    failure: OnceLock<NodeFailure>,
    host: Host,
    fronts: Vec<Arc<dyn Front>>,
}

pub(super) fn address(machine: usize) -> String {
    format!("node-{machine}:7401")
}

pub(super) fn runtime(dice: &mut Dice) -> Runtime {
    let seed = RngSeed::from_bytes(&dice.roll().to_be_bytes());
    Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build().unwrap()
}

impl Machine {
    pub(super) fn new(number: usize, size: usize, network: MemoryNetwork, mut dice: Dice) -> Self {
        let first_voters = (0..size).map(address).collect();
        let options = ClusterOptions { peer_address: address(number), first_voters, ..Default::default() };
        Self {
            power: Power::On,
            clock_ahead_ms: 0,
            expects_panics: false,
            open_replicas_max: usize::MAX,
            options,
            network,
            disk: SimDisk::new(dice.roll()),
            bucket: None,
            dice,
            process: None,
        }
    }

    pub(super) fn tier(&self) -> Option<Tier> {
        let options = BucketOptions {
            interval: Duration::from_secs(1),
            grace: Duration::from_secs(3_600),
            stop_timeout: Duration::ZERO,
        };
        Some(Tier::new(Bucket::on(self.bucket.clone()?, options), 64 << 20))
    }

    pub(super) fn free_bytes(&self) -> u64 {
        self.disk.space("/data".as_ref()).unwrap().free_bytes
    }

    /// Returns the size of the largest checkpoint of a log.
    pub(super) fn checkpoint_bytes(&self) -> u64 {
        let logs = std::path::Path::new("/data/logs");
        let size = |name| self.disk.open_read_only(&logs.join(name).join("checkpoint")).ok()?.size().ok();
        self.disk.list(logs).unwrap().into_iter().filter_map(|log| size(log.name)).max().unwrap()
    }

    /// Lets another program take the rest of the disk.
    pub(super) fn leave_free(&self, bytes: u64) {
        self.disk.fill();
        self.disk.set_capacity(Some(self.disk.space("/data".as_ref()).unwrap().total_bytes + bytes));
    }

    pub(super) fn serving(&self) -> Option<Serving> {
        self.process.as_ref().filter(|_| self.power != Power::Off)?.serving.get().cloned()
    }

    /// Runs the node for the `step` that ends at `now`. The time for which it was frozen passes at once.
    pub(super) fn run(&mut self, now: Duration, step: Duration) {
        let wall = Timestamp::from_ms(START_MS + now.as_millis() as i64 + self.clock_ahead_ms);
        match (self.power, &mut self.process) {
            (Power::On, None) => self.start(now, wall),
            (Power::On, Some(process)) => {
                let passed = now.saturating_sub(std::mem::replace(&mut process.ran_at, now));
                process.clock.advance(passed);
                process.clock.set(wall);
                let turn = pin!(async {
                    if passed > step {
                        tokio::time::advance(passed.saturating_sub(step)).await;
                    }
                    tokio::time::sleep(step).await;
                });
                run_turn(&process.runtime, turn);
                if let Some(serving) = process.serving.get() {
                    if self.expects_panics {
                        assert_eq!(serving.failure.get(), None);
                    } else {
                        assert_eq!(serving.router.stopped_partitions().first(), None, "a replica has stopped");
                    }
                }
            }
            (Power::Off, Some(_)) => {
                self.disk.crash(CrashMode::LosePending);
                self.network.vanish(&self.options.peer_address);
                self.process = None;
                self.disk = self.disk.reboot();
            }
            _ => {}
        }
    }

    fn start(&mut self, now: Duration, wall: Timestamp) {
        let (runtime, clock) = (runtime(&mut self.dice), Clock::simulated(self.dice.roll(), wall));
        let (network, own) = (self.network.clone(), self.options.peer_address.clone());
        let (mut links, advertised) = (NodeNetwork::memory(&network, &own), own.replace("7401", "7400"));
        links.listen =
            Arc::new(move |peers, _: &Shutdown| network.listen(&own, Arc::new(Listener(peers, Handle::current()))));
        let options = NodeOptions {
            disk: Arc::new(self.disk.clone()),
            clock: clock.clone(),
            free_bytes_min: Some(FLOOR_BYTES),
            open_replicas_max: self.open_replicas_max,
            tier: self.tier(),
            cluster: self.options.clone(),
            network: links,
            ..NodeOptions::new("/data", advertised)
        };
        let serving = Arc::default();
        runtime.spawn(serve(options, Arc::clone(&serving)));
        self.process = Some(Process { runtime, clock, ran_at: now, serving });
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The service and its host refer to each other.
        if let Some(serving) = self.serving.get() {
            let _inside = self.runtime.enter();
            futures_util::FutureExt::now_or_never(serving.host.close());
        }
    }
}

async fn serve(options: NodeOptions, shown: Arc<OnceLock<Serving>>) {
    let (clock, resources) = (
        options.clock.clone(),
        Resources::new(
            Sizes { produce_bytes: 256 << 20, answer_bytes: 128 << 20, window_bytes: 128 << 20, ..Sizes::default() },
            Duration::from_secs(30),
        ),
    );
    let (host, fronts) =
        (Host::default(), highwater_server::fronts::all(&crate::config::config("/data", &[]), &resources));
    let node = Node::start(options).await.unwrap();
    node.until_ready().await.unwrap();
    let ((login, audit_topic), budgets) = (Default::default(), resources.budgets.clone());
    let service = host
        .open(&node, ServiceOptions { clock, resources, login, audit_topic, transaction_timeout_max: Duration::MAX });
    for front in &fronts {
        Arc::clone(front).start(service.node_client(front.protocol()));
        front.enter(Stage::Serving).await;
    }
    let (router, admin, mut tunnels) = (node.router().clone(), service.own_client(), node.peers().accept_tunnels());
    let serving = shown.get_or_init(|| Serving {
        runtime: Handle::current(),
        router,
        admin,
        budgets,
        failure: OnceLock::new(),
        host,
        fronts,
    });
    tokio::spawn(async move { service.ensure_node_secret().await });
    let accepting = async {
        while let Some(tunnel) = tunnels.recv().await {
            serving.accept("grpc", tunnel, None);
        }
    };
    tokio::select! {
        biased;
        () = accepting => {}
        () = note_failure(&node, serving) => {}
    }
}

async fn note_failure(node: &Node, serving: &Serving) {
    serving.failure.set(node.failed().await).unwrap();
    std::future::pending().await
}

impl Serving {
    pub(super) fn connect(&self, port: &str) -> DuplexStream {
        let (ours, theirs) = tokio::io::duplex(1 << 20);
        self.accept(port, theirs, Some(([127, 0, 0, 1], 1).into()));
        ours
    }

    fn accept(&self, port: &str, stream: DuplexStream, peer: Option<SocketAddr>) {
        let front = self.fronts.iter().find(|front| front.protocol().port.name == port).cloned();
        let front = front.unwrap_or_else(|| Arc::new(super::drivers::lines::LinesFront));
        let (host, protocol) = (self.host.clone(), front.protocol());
        self.runtime.spawn(async move {
            let guest: Guest =
                peer.map_or_else(|| host.tunnel_guest(protocol), |peer| host.guest(protocol, None, peer.ip()));
            let (stream, closing) = (Stream::tunnel(stream), Shutdown::new());
            let registration = peer.and_then(|peer| host.register(&guest, &stream, peer));
            let connection =
                Connection { stream, peer, local: None, guest, needs_certificate: false, is_reserve: false, closing };
            tokio::select! {
                biased;
                () = front.serve(connection) => {}
                Some(()) = OptionFuture::from(registration.as_ref().map(Registration::closed)) => {}
            }
        });
    }
}

/// Serves a link on the runtime of the node that accepts it, instead of the one that dials.
struct Listener(Peers, Handle);

impl Accept for Listener {
    fn greet(&self, theirs: &Hello) -> Result<Hello, Refusal> {
        let _inside = self.1.enter();
        self.0.greet(theirs)
    }

    fn accept(&self, link: Link) {
        let _inside = self.1.enter();
        self.0.accept(link);
    }
}
