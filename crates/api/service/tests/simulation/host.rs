//! A simulated machine: a disk, a clock, and a node that runs, is paused, crashes and restarts.
//!
//! The node has its own runtime, which a crash drops: every task ends where it is.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_broker::controller::ControllerHandle;
use highwater_broker::node::{Node, NodeFailure, NodeOptions};
use highwater_broker::raft::Leadership;
use highwater_broker::router::Router;
use highwater_broker::transactions::Transactions;
use highwater_runtime::clock::Clock;
use highwater_runtime::run_turn;
use highwater_service::{Client, Guest};
use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::{CrashMode, SimDisk};
use highwater_storage::{ClockJump, PoolOptions};
use highwater_tests::Dice;
use highwater_types::{PartitionId, Timestamp, TopicName, TopicPartition};
use tokio::runtime::{Builder, Handle, RngSeed, Runtime};
use tokio::sync::{mpsc, oneshot, watch};

use crate::front::Front;
use crate::network::{Machine, Network};
use crate::trace::note;
use crate::tunnels::Tunnels;

pub const START_MS: i64 = 1_700_000_000_000;
pub const DATA: &str = "/data";
/// The free space that is reserved for data other than records: more than a full disk has.
pub const FREE_BYTES_MIN: u64 = 64 << 10;

/// The ways in which a node ends by itself.
#[derive(Clone, Debug)]
pub enum End {
    Refused(String),
    Failed(NodeFailure),
    Stopped,
    /// The power failed in the middle of a disk operation.
    PowerLost,
}

pub struct Host {
    pub machine: Machine,
    pub disk: SimDisk,
    /// The number of starts.
    pub life: u64,
    pub disk_ms_max: u64,
    /// The offset of the wall clock from the true time, in milliseconds.
    pub clock_ahead_ms: i64,
    /// The first life that began with a wall clock that was behind.
    slow_life: Option<u64>,
    /// The files that were damaged. A node may refuse to start because of a damaged file that the other nodes cannot
    /// restore.
    pub damaged: Vec<PathBuf>,
    /// True if the data directory was emptied: the node does not get its old place back.
    pub is_wiped: bool,
    /// True once the node is decommissioned.
    pub is_leaving: bool,
    /// The latest data directory, while an older copy is in its place.
    original: Option<Files>,
    /// True if the disk was told to fail: then the node may give up.
    pub may_fail: bool,
    /// The latest end of the node by itself.
    pub end: Option<End>,
    running: Option<Running>,
    held_since: Option<u64>,
    dice: Dice,
    network: Network,
}

/// The content of a data directory.
pub type Files = Vec<(PathBuf, Vec<u8>)>;

struct Running {
    runtime: Runtime,
    clock: Clock,
    /// The time of the world at which the machine started.
    booted_at: u64,
    seen: Arc<Seen>,
    stop: Option<oneshot::Sender<()>>,
}

impl Running {
    /// Brings the machine's uptime to the time of the world, and sets its system clock.
    fn set_time(&self, now: u64, wall: Timestamp) {
        self.clock.advance(Duration::from_millis(now - self.booted_at - self.clock.uptime_ms().unsigned_abs()));
        self.clock.set(wall);
    }
}

/// The way into a running node for clients that call its service.
#[derive(Clone)]
pub struct Entrance {
    pub runtime: Handle,
    pub router: Router,
    pub peers: highwater_broker::peer::Peers,
    pub controller: ControllerHandle,
    pub client: Client,
    pub guest: Guest,
    pub tunnels: Tunnels,
    pub calls: Transactions,
}

impl Entrance {
    fn to(node: &Node, front: &Front) -> Self {
        let (router, controller, calls) =
            (node.router().clone(), node.controller().clone(), node.transactions().clone());
        Self {
            runtime: Handle::current(),
            router,
            peers: node.peers().clone(),
            controller,
            client: front.client.clone(),
            guest: front.guest.clone(),
            tunnels: front.tunnels.clone(),
            calls,
        }
    }
}

#[derive(Default)]
struct Seen {
    router: Mutex<Option<Router>>,
    entrance: Mutex<Option<Entrance>>,
    controller: Mutex<Option<watch::Receiver<Leadership>>>,
    end: Mutex<Option<End>>,
}

/// Creates a runtime with virtual time.
pub fn runtime(dice: &mut Dice) -> Runtime {
    let seed = RngSeed::from_bytes(&std::array::from_fn::<u8, 32, _>(|_| dice.roll() as u8));
    Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build().unwrap()
}

/// Replaces the data directory on a disk, durably.
pub fn write_files(disk: &SimDisk, files: &Files) {
    disk.remove_dir_all(Path::new(DATA)).unwrap();
    for (path, content) in files {
        disk.create_dir_all(path.parent().unwrap()).unwrap();
        disk.create(path).unwrap().write_at(0, &mut [std::io::IoSlice::new(content)]).unwrap();
    }
    disk.settle();
}

/// Returns a machine.
pub fn find(hosts: &mut [Host], machine: Machine) -> &mut Host {
    hosts.iter_mut().find(|host| host.machine == machine).unwrap()
}

impl Host {
    pub fn new(machine: Machine, mut dice: Dice, network: Network) -> Self {
        Self {
            machine,
            disk: SimDisk::new(dice.roll()),
            life: 0,
            disk_ms_max: 2,
            clock_ahead_ms: 0,
            slow_life: None,
            damaged: Vec::new(),
            is_wiped: false,
            is_leaving: false,
            original: None,
            may_fail: false,
            end: None,
            running: None,
            held_since: None,
            dice,
            network,
        }
    }

    pub fn is_damaged(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Returns whether the node may refuse to start for good because of a damaged file. This is never right for a log,
    /// because the other replicas have its content.
    pub fn may_stay_down(&self, words: &str) -> bool {
        self.damage_named_in(words).any(|path| !path.to_string_lossy().contains("/logs/"))
    }

    /// Returns the damaged files that an error names.
    pub fn damage_named_in(&self, words: &str) -> impl Iterator<Item = &PathBuf> {
        self.damaged.iter().filter(move |path| words.contains(&*path.to_string_lossy()))
    }

    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }

    pub fn is_held(&self) -> bool {
        self.held_since.is_some()
    }

    /// Returns the node's router while it serves.
    pub fn router(&self) -> Option<Router> {
        self.running.as_ref()?.seen.router.lock().unwrap().clone()
    }

    /// Returns the leader of the metadata, as the node sees it.
    pub fn entrance(&self) -> Option<Entrance> {
        self.running.as_ref()?.seen.entrance.lock().unwrap().clone()
    }

    pub fn controller(&self) -> Option<Leadership> {
        self.running.as_ref()?.seen.controller.lock().unwrap().as_ref().map(|leadership| *leadership.borrow())
    }

    /// Returns the number of partitions that the node leads, as it sees it.
    pub fn led_partitions(&self) -> usize {
        let open = self.router().map(|router| router.open_partitions()).unwrap_or_default();
        open.iter().filter(|(_, handle)| handle.leadership().is_leader).count()
    }

    /// Returns the first partition of a topic, if the node knows it.
    pub fn partition(&self, topic: &TopicName) -> Option<TopicPartition> {
        let topic = self.router()?.topic(topic).ok()?;
        Some(TopicPartition { topic: topic.id, partition: PartitionId::new(0) })
    }

    /// Starts the machine and its node.
    pub fn start(&mut self, now: u64, configure: impl FnOnce(&mut NodeOptions)) {
        assert!(self.running.is_none());
        if self.life > 0 {
            self.disk = self.disk.reboot();
        }
        self.life += 1;
        self.slow_life = self.slow_life.or((self.clock_ahead_ms < 0).then_some(self.life));
        self.end = None;
        self.network.state().machine_is_up(self.machine);
        note!("machine {} starts, life {}", self.machine, self.life);
        let runtime = runtime(&mut self.dice);
        let clock = Clock::simulated(self.dice.roll(), self.wall(now));
        let mut options = NodeOptions::new(DATA, format!("node-{}:7400", self.machine));
        options.disk = Arc::new(self.disk.clone()) as Arc<dyn Disk>;
        options.clock = clock.clone();
        options.free_bytes_min = Some(FREE_BYTES_MIN);
        options.shutdown_grace = Duration::from_secs(3);
        options.maintenance_pause = Duration::from_millis(500);
        // The workloads are too light to take the pool by themselves.
        if self.dice.roll().is_multiple_of(2) {
            options.pool = Some(PoolOptions::forced(32 << 10, 150));
        }
        configure(&mut options);
        let seen = Arc::new(Seen::default());
        let (stop, stopping) = oneshot::channel();
        let _guard = runtime.enter();
        runtime.spawn(live(options, self.machine, self.network.clone(), Arc::clone(&seen), stopping));
        drop(_guard);
        self.running = Some(Running { runtime, clock, booted_at: now, seen, stop: Some(stop) });
    }

    /// Runs the machine for one millisecond, unless it is paused.
    pub fn step(&mut self, now: u64) {
        let wall = self.wall(now);
        let Some(running) = &mut self.running else { return };
        if self.held_since.is_some() {
            return;
        }
        running.set_time(now, wall);
        run_turn(&running.runtime, pin!(async { tokio::time::sleep(Duration::from_millis(1)).await }));
        let end = running.seen.end.lock().unwrap().take();
        if self.disk.is_crashed() {
            note!("machine {} lost its power in a call", self.machine);
            self.end = Some(End::PowerLost);
            self.drop_node(CrashMode::LosePending);
        } else if let Some(end) = end {
            note!("machine {} ended: {end:?}", self.machine);
            self.end = Some(end);
            self.drop_node(CrashMode::KeepAll);
        }
    }

    /// Cuts the machine's power, or kills its process with [`CrashMode::KeepAll`].
    pub fn crash(&mut self, mode: CrashMode) {
        if self.running.is_some() {
            note!("machine {} crashes: {mode:?}", self.machine);
            self.drop_node(mode);
        }
    }

    /// Tells the node to shut down in order.
    pub fn stop(&mut self) {
        if let Some(stop) = self.running.as_mut().and_then(|running| running.stop.take()) {
            note!("machine {} is told to stop", self.machine);
            let _ended = stop.send(());
        }
    }

    /// Pauses the machine's processor.
    pub fn hold(&mut self, now: u64) {
        if self.running.is_some() && self.held_since.is_none() {
            note!("machine {} is held", self.machine);
            self.held_since = Some(now);
        }
    }

    /// Resumes the processor; for the node, the whole time passes at once.
    pub fn release(&mut self, now: u64) {
        let Some(since) = self.held_since.take() else { return };
        note!("machine {} continues after {} ms", self.machine, now - since);
        let wall = self.wall(now);
        if let Some(running) = &mut self.running {
            running.set_time(now, wall);
            running.runtime.block_on(async { tokio::time::advance(Duration::from_millis(now - since)).await });
        }
    }

    /// Runs a task in the node's runtime.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(running) = &self.running {
            running.runtime.spawn(task);
        }
    }

    /// Returns every file below the data directory, with its size.
    pub fn files(&self) -> Vec<(PathBuf, u64)> {
        let mut folders = vec![PathBuf::from(DATA)];
        let mut files = Vec::new();
        while let Some(folder) = folders.pop() {
            for entry in self.disk.list(&folder).unwrap_or_default() {
                let path = folder.join(&entry.name);
                if entry.is_dir {
                    folders.push(path);
                } else if let Ok(bytes) = self.disk.open(&path).and_then(|file| file.size()) {
                    files.push((path, bytes));
                }
            }
        }
        files.sort();
        files
    }

    /// Returns whether a log has dropped a torn tail, and no leader has filled it since.
    pub fn has_dropped_a_tail(&self) -> bool {
        self.files().iter().any(|(path, _)| path.to_string_lossy().ends_with(".0.lost"))
    }

    /// Returns whether the node takes the correction of its clock for a jump, and cannot know better: after a start with
    /// a slow clock, it remembers the right time only until the next start.
    pub fn ignores_its_correction(&self) -> bool {
        self.is_up()
            && self.slow_life.is_some_and(|life| life < self.life)
            && ClockJump::read(&self.disk, DATA.as_ref()).is_some()
    }

    /// Kills the node, and deletes its file `clock`.
    pub fn forget_the_jump(&mut self) {
        self.crash(CrashMode::KeepAll);
        self.disk = self.disk.reboot();
        ClockJump::write(None, &self.disk, DATA.as_ref()).unwrap();
        self.disk.settle();
    }

    /// Empties the data directory of a machine that is down.
    pub fn wipe(&mut self) {
        self.disk = self.disk.reboot();
        self.disk.remove_dir_all(Path::new(DATA)).unwrap();
        // Without this, the next start, which is a reboot, would restore the files.
        self.disk.settle();
        self.is_wiped = true;
        note!("machine {} is wiped", self.machine);
    }

    /// Returns the current data directory; the node may be running.
    pub fn copy(&self) -> Files {
        let read = |(path, bytes): (PathBuf, u64)| {
            let mut content = vec![0; usize::try_from(bytes).unwrap()];
            self.disk.open(&path).unwrap().read_at(0, &mut content).unwrap();
            (path, content)
        };
        self.files().into_iter().map(read).collect()
    }

    /// Replaces the data directory of a machine that is down by an older copy.
    pub fn put_back(&mut self, copy: &Files) {
        note!("machine {} gets an older copy of its data directory", self.machine);
        self.disk = self.disk.reboot();
        self.original = Some(self.copy());
        write_files(&self.disk, copy);
    }

    /// Restores the latest data directory; returns whether an older copy was in its place.
    pub fn put_original_back(&mut self) -> bool {
        let Some(original) = self.original.take() else { return false };
        note!("machine {} gets its newest data directory", self.machine);
        self.disk = self.disk.reboot();
        write_files(&self.disk, &original);
        true
    }

    fn wall(&self, now: u64) -> Timestamp {
        Timestamp::from_ms(START_MS + i64::try_from(now).unwrap() + self.clock_ahead_ms)
    }

    fn drop_node(&mut self, mode: CrashMode) {
        self.disk.crash(mode);
        self.network.set_listener(self.machine, None);
        self.network.state().machine_is_down(self.machine);
        self.held_since = None;
        self.running = None;
    }
}

async fn live(
    options: NodeOptions,
    machine: Machine,
    network: Network,
    seen: Arc<Seen>,
    mut stopping: oneshot::Receiver<()>,
) {
    let clock = options.clock.clone();
    let end = match Node::start(options).await {
        Err(error) => End::Refused(words(&error)),
        Ok(node) => {
            if let Err(failure) = until_ready(&node, &mut stopping).await {
                let _its_first_failure_counts = node.shutdown().await;
                *seen.end.lock().unwrap() = Some(failure);
                return;
            }
            note!("machine {machine} serves");
            let (listener, calls) = mpsc::channel(1_024);
            let front = Front::new(&node, clock);
            *seen.entrance.lock().unwrap() = Some(Entrance::to(&node, &front));
            *seen.router.lock().unwrap() = Some(node.router().clone());
            *seen.controller.lock().unwrap() = Some(node.controller_leadership());
            network.set_listener(machine, Some(listener));
            tokio::spawn(front.serve(calls));
            tokio::select! {
                biased;
                failure = node.failed() => End::Failed(failure),
                _ = &mut stopping => {
                    network.set_listener(machine, None);
                    *seen.router.lock().unwrap() = None; *seen.entrance.lock().unwrap() = None;
                    match node.shutdown().await {
                        Ok(()) => End::Stopped,
                        Err(failure) => End::Failed(failure),
                    }
                }
            }
        }
    };
    *seen.end.lock().unwrap() = Some(end);
}

/// Waits until the cluster has accepted the node, or the node has ended.
async fn until_ready(node: &Node, stopping: &mut oneshot::Receiver<()>) -> Result<(), End> {
    tokio::select! {
        biased;
        ready = node.until_ready() => ready.map_err(End::Failed),
        _ = stopping => Err(End::Stopped),
    }
}

pub fn words(error: &dyn std::error::Error) -> String {
    let mut words = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        words += &format!(": {error}");
        cause = error.source();
    }
    words
}
