//! A cluster with its topic, its clients' history, and the final check.
//!
//! Phases: setup, workload, faults; then the conclusion: heal, fresh writes, finish all sends, read through every node,
//! stop, read the files, check the history.
//!
//! Invariant: any failure on the way fails the run, reports the seed, and keeps the files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use highwater_client::{NewTopic, Topic};
use highwater_storage::disk::os::OsDisk;
use highwater_storage::inspect;

use super::amqp::AmqpScript;
use super::fault::Class;
use super::files;
use super::finish::{self, TIMEOUT};
use super::fronts::Fronts;
use super::plan::{Plan, RECORDS_DURING_FAULT};
use super::progress::Progress;
use super::redis::Redis;
use super::run::{Outcome, say};
use super::silence::{self, LeaderFault};
use super::thin;
use super::workload::{Setting, Workload};
use crate::Dice;
use crate::cluster::{Cluster, SmallDisk};
use crate::history::event::ReplicaEntry;
use crate::history::{Answer, Call, Kind, Recorder, committed, judge};
use crate::wait::Deadline;

/// The name of the permanent topic.
pub(super) const TOPIC: &str = "chaos";
/// The time after a fault in which the longest silence is measured.
const SILENCE_WINDOW_US: u64 = 5_000_000;

/// See the module's documentation.
#[derive(Debug)]
pub struct Scene {
    /// The nodes.
    pub cluster: Cluster,
    /// The size of the run.
    pub plan: Plan,
    /// The recorded events of the clients.
    pub history: Recorder,
    /// The configuration that the clients share.
    pub setting: Setting,
    pub(super) progress: Progress,
    pub(super) fronts: Option<Fronts>,
    amqp: Option<AmqpScript>,
    redis: Option<Redis>,
    /// The directory with the files of the run.
    pub(super) files: PathBuf,
    started: Instant,
    topic_id: String,
    faults: Vec<LeaderFault>,
    /// The number of acknowledged records up to which the current fault has to last.
    fault_lasts_until: u64,
    // Declared after `cluster`, so that the nodes are stopped before their filesystems are unmounted.
    _disks: Vec<SmallDisk>,
}

impl Scene {
    /// Starts the cluster of a plan, and creates its topic.
    ///
    /// # Panics
    /// If that fails.
    pub async fn set(binary: &Path, plan: Plan) -> Self {
        let started = Instant::now();
        let settings: Vec<(&str, &str)> =
            plan.settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let mut cluster = Cluster::new(binary, plan.nodes, &settings).await;
        let mut disks = Vec::new();
        for node in cluster.ids().into_iter().filter(|_| plan.small_disk_mib > 0) {
            let disk = SmallDisk::mount(plan.small_disk_mib).expect("a small filesystem can be mounted");
            cluster.put_data_on(node, disk.path());
            disks.push(disk);
        }
        cluster.start().await;
        for _ in 0..plan.spares {
            let joiner = cluster.add_joiner().await;
            cluster.start_one(joiner).await;
        }
        // The files must survive a panic.
        let files = cluster.keep_files().to_owned();
        let history = Recorder::to_file(&files.join("history.jsonl"));
        let addresses = cluster.ids().into_iter().map(|id| (id, cluster.address(id).to_owned())).collect();
        let setting = Setting {
            history: history.clone(),
            topic: TOPIC.to_owned(),
            partitions: plan.partitions,
            replicas: plan.replicas(),
            number: 0,
            addresses: Arc::new(Mutex::new(addresses)),
            value_bytes: 200,
            pause: plan.pause,
        };
        let mut scene = Self {
            cluster,
            plan,
            progress: Progress::new(history.clone()),
            history,
            setting,
            fronts: None,
            amqp: None,
            redis: None,
            files,
            started,
            topic_id: String::new(),
            faults: Vec::new(),
            fault_lasts_until: 0,
            _disks: disks,
        };
        scene.make_topic().await;
        scene
    }

    /// Starts the cluster and the clients of a plan, and waits until they have stored some records.
    ///
    /// # Panics
    /// If that fails.
    pub async fn with_clients(binary: &Path, plan: Plan) -> (Self, Workload) {
        let mut scene = Self::set(binary, plan).await;
        let clients = scene.start_clients();
        if let Some(client) = &scene.plan.amqp {
            scene.amqp = Some(AmqpScript::start(client, &scene.setting, &scene.files).await);
            scene.announce_nodes();
        }
        if scene.plan.has_redis {
            scene.redis = Some(Redis::start(&scene.setting, &scene.cluster).await);
        }
        if scene.plan.has_fronts {
            scene.start_fronts().await;
        }
        scene.advance(500_u64.saturating_sub(scene.history.acknowledged())).await;
        scene.progress.until_all_advance(&scene.progress.regular(), TIMEOUT).await;
        (scene, clients)
    }

    async fn start_fronts(&mut self) {
        let dice = Dice::new(self.plan.seed).fork(2);
        let mut fronts = Fronts::start(&self.setting, &self.progress, &self.cluster, &dice).await;
        if let Some(python) = &self.plan.librdkafka {
            fronts.start_librdkafka(python, &self.files, dice.fork(0));
        }
        self.fronts = Some(fronts);
    }

    /// Starts the clients of the plan.
    #[must_use]
    pub fn start_clients(&self) -> Workload {
        Workload::start(&self.setting, self.plan.crowd, &Dice::new(self.plan.seed).fork(1))
    }

    /// Adds a new node to the cluster, and makes it known to the clients.
    ///
    /// # Panics
    /// If the node does not start, or gets another ID than the harness expects.
    pub async fn join(&mut self) -> u64 {
        let node = self.cluster.add_joiner().await;
        self.cluster.start_one(node).await;
        let address = self.cluster.address(node).to_owned();
        let deadline = Deadline::after(TIMEOUT);
        // The node that answers may not have heard of the new one yet.
        let id = loop {
            let cluster = self.describe_cluster().await;
            match cluster.nodes.iter().find(|known| known.address == address) {
                Some(known) => break known.id.get(),
                None => deadline.retry(format!("node {node} is not in the cluster: {cluster:?}")).await,
            }
        };
        assert_eq!(id, node, "the ID of the new node");
        self.addresses().insert(node, address);
        self.announce_nodes();
        node
    }

    /// Kills the process of a node that has left, and removes it from the clients' list.
    pub fn forget(&mut self, node: u64) {
        self.addresses().remove(&node);
        self.cluster.forget(node);
        self.announce_nodes();
    }

    /// Tells the clients which nodes the cluster has now.
    fn announce_nodes(&self) {
        self.fronts.iter().for_each(|fronts| fronts.set_nodes(&self.cluster));
        self.amqp.iter().for_each(|amqp| amqp.set_nodes(&self.cluster));
        self.redis.iter().for_each(|redis| redis.set_nodes(&self.cluster));
    }

    fn addresses(&self) -> MutexGuard<'_, BTreeMap<u64, String>> {
        self.setting.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the description of the cluster from any node.
    ///
    /// # Panics
    /// If no node answers for a minute.
    pub async fn describe_cluster(&self) -> highwater_client::Cluster {
        let deadline = Deadline::after(TIMEOUT);
        loop {
            match self.setting.client(0).admin().describe_cluster().await {
                Ok(cluster) => return cluster,
                Err(error) => deadline.retry(format!("no node describes the cluster: {error}")).await,
            }
        }
    }

    /// Waits until this many more records are acknowledged.
    ///
    /// # Panics
    /// If that takes longer than a minute.
    pub async fn advance(&self, records: u64) {
        self.setting.advance(records).await;
    }

    /// Restarts nodes that have stopped because of damaged data, as a service manager would. Returns their number.
    ///
    /// # Panics
    /// If a node has stopped for another reason.
    pub async fn revive(&mut self) -> usize {
        let mut revived = 0;
        for node in self.cluster.ids() {
            if self.cluster.is_alive(node) {
                continue;
            }
            let log = self.cluster.log_tail(node);
            let end = log.lines().last().unwrap_or_default();
            // A node that is removed while it runs stops in order, so this is not its last line.
            if log.contains("was removed from the cluster") {
                continue;
            }
            assert!(end.contains("is damaged at byte"), "node {node} has ended by itself: {log}");
            self.history.remark(format!("node {node} has stopped over damage, and is started again: {end}"));
            self.cluster.start_one(node).await;
            revived += 1;
        }
        revived
    }

    /// Waits until all damage is detected, and every replica is complete again.
    ///
    /// # Panics
    /// If that takes too long.
    pub async fn repair(&mut self) {
        self.scrub().await;
        let deadline = Deadline::after(3 * TIMEOUT);
        loop {
            let topic = self.describe().await;
            let mut replicas = topic.partitions.iter().flat_map(|partition| &partition.replica_status);
            if replicas.all(|replica| replica.is_recovering == Some(false)) {
                return;
            }
            deadline.retry(format!("replicas are still recovering: {topic:?}")).await;
        }
    }

    /// Reads all data through every node, so that undetected damage is found. Repeats this until no damage is left.
    async fn scrub(&mut self) {
        let quiet = Setting { history: Recorder::default(), ..self.setting.clone() };
        let deadline = Deadline::after(3 * TIMEOUT);
        loop {
            let mut why = None;
            for node in self.cluster.ids() {
                why = why.or(thin::read_to_end(&quiet, node, 0).await.err());
            }
            if self.revive().await == 0 && why.is_none() {
                return;
            }
            deadline.retry(format!("not everything can be read: {why:?}")).await;
        }
    }

    /// Returns the time since the start of the run.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Ends all faults, reads all data, and checks the history.
    ///
    /// # Panics
    /// If something does not work although all faults are over.
    pub async fn conclude(mut self, workload: Workload) -> Outcome {
        self.cluster.network().heal();
        self.history.note(Kind::Healed);
        self.revive().await;
        let setting = self.setting.clone();
        let has_damage = self.plan.faults.contains_key(&Class::FlipBit);
        let (fronts, amqp, redis) = (self.fronts.take(), self.amqp.take(), self.redis.take());
        finish::finish(&setting, workload, async || {
            if has_damage {
                self.scrub().await;
            }
            if let Some(amqp) = amqp {
                amqp.finish().await;
            }
            if let Some(redis) = redis {
                redis.finish().await;
            }
            if let Some(fronts) = fronts {
                fronts.finish().await;
            }
        })
        .await;
        let topic = self.wait_converged().await;
        self.stop_all().await;
        self.read_files(&topic);
        self.history.note(Kind::Concluded);
        let report = self.history.with_events(|events| judge(events, &self.plan.required()));
        let silences = self.history.with_events(|events| silence::measure(events, &self.faults, SILENCE_WINDOW_US));
        let outcome = Outcome { seed: self.plan.seed, seconds: self.elapsed().as_secs(), report, silences };
        say(&outcome.report.text());
        say(&outcome.json());
        if outcome.report.is_good() {
            let _ = std::fs::remove_dir_all(&self.files);
        } else {
            say(&format!("chaos: seed {} FAILED; history and files are in {}", outcome.seed, self.files.display()));
        }
        outcome
    }

    /// Creates the topic, and waits until every node knows it with all leaders, because the checker expects every later
    /// list of topics to contain it.
    async fn make_topic(&mut self) {
        let new = NewTopic::new(TOPIC).partitions(self.plan.partitions).replicas(self.plan.replicas());
        // Small segments, so that a run creates several of them.
        let new = new.config("segment.bytes", "1048576");
        finish::create_topic(&self.setting, new).await;
        for node in self.cluster.ids() {
            let deadline = Deadline::after(TIMEOUT);
            self.topic_id = loop {
                match finish::describe_at(&self.setting, node).await {
                    Ok(topic) if topic.partitions.iter().all(|part| part.leader.is_some()) => break topic.id,
                    other => deadline.retry(format!("node {node} does not know the topic: {other:?}")).await,
                }
            };
        }
        let op = self.history.invoke(Call::CreateTopic { name: TOPIC.to_owned() });
        self.history.done(op, Answer::Plain);
    }

    /// Returns the description of the topic from any node.
    ///
    /// # Panics
    /// If no node answers for a minute.
    pub async fn describe(&self) -> Topic {
        finish::describe(&self.setting).await
    }

    /// Returns the leader of a random partition.
    pub async fn leader(&self, dice: &mut Dice) -> u64 {
        let topic = self.describe().await;
        dice.choose(&topic.partitions).and_then(|partition| partition.leader).map_or(1, highwater_client::NodeId::get)
    }

    /// Returns a random node other than `node`, if there is one.
    #[must_use]
    pub fn other_than(&self, node: u64, dice: &mut Dice) -> u64 {
        let others: Vec<u64> = self.cluster.ids().into_iter().filter(|id| *id != node).collect();
        dice.choose(&others).copied().unwrap_or(node)
    }

    /// Records the start of a fault on a node (0: all nodes), and the partitions that it leads.
    pub async fn begin(&mut self, class: Class, node: u64) {
        let topic = self.describe().await;
        let is_hit = |leader: highwater_client::NodeId| node == 0 || leader.get() == node;
        let led = topic.partitions.iter().filter(|partition| partition.leader.is_some_and(is_hit));
        let led: Vec<_> = led.map(|partition| self.setting.named(partition.partition.get())).collect();
        let target = if node == 0 { "all nodes".to_owned() } else { format!("node {node}") };
        self.history.note(Kind::Fault { class: class.name().to_owned(), target });
        let records = if self.plan.works_during(class) { RECORDS_DURING_FAULT } else { 0 };
        self.fault_lasts_until = self.history.acknowledged() + records;
        if !led.is_empty() {
            let at_us = self.history.now_us();
            self.faults.push(LeaderFault { class: class.name().to_owned(), at_us, partitions: led });
        }
    }

    /// Lets the current fault last for this time, and until the cluster has shown that it works meanwhile. Time alone
    /// would not do, because the whole machine may stand still for seconds.
    pub(super) async fn hold_fault(&self, at_least: Duration) {
        tokio::time::sleep(at_least).await;
        self.advance(self.fault_lasts_until.saturating_sub(self.history.acknowledged())).await;
    }

    /// Records the end of a fault.
    pub fn end(&self, class: Class) {
        self.history.note(Kind::FaultOver { class: class.name().to_owned() });
    }

    /// Returns whether a file belongs to a partition of the topic.
    pub(super) fn is_of_topic(&self, path: &Path) -> bool {
        path.to_string_lossy().contains(&self.topic_id.replace('-', ""))
    }

    /// Returns the position of a random byte inside an entry of a segment.
    pub(super) fn some_byte_of_a_frame(&self, segment: &Path, dice: &mut Dice) -> Option<u64> {
        let frames: Vec<(u64, u64)> = inspect::segment(&OsDisk::default(), segment)
            .ok()?
            .flatten()
            .filter_map(|frame| Some((frame.position, u64::from(frame.header.ok()?.payload_bytes))))
            .collect();
        let (position, payload_bytes) = dice.choose(&frames)?;
        Some(position + dice.below(payload_bytes + 16))
    }

    /// Waits until the files of every replica contain all committed records.
    async fn wait_converged(&self) -> Topic {
        let committed = self.history.with_events(committed);
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let topic = self.describe().await;
            let mut behind = assignments(&topic);
            behind.retain(|(node, partition)| {
                let found = files::replica(self.cluster.data(*node), *node, &self.topic_id, *partition);
                let last =
                    found.ok().flatten().and_then(|replica| replica.entries.last().map(ReplicaEntry::next_offset));
                last < committed.get(&self.setting.named(*partition)).copied()
            });
            if behind.is_empty() {
                return topic;
            }
            if Instant::now() > deadline {
                self.history.remark(format!("after {TIMEOUT:?} these replicas are still behind: {behind:?}"));
                return topic;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    async fn stop_all(&mut self) {
        for node in self.cluster.ids() {
            let stopped = self.cluster.stop(node).await;
            self.history.remark(format!("node {node} was stopped: {stopped:?}"));
        }
    }

    fn read_files(&self, topic: &Topic) {
        for (node, partition) in assignments(topic) {
            match files::replica(self.cluster.data(node), node, &self.topic_id, partition) {
                Ok(Some(replica)) => self.history.note(Kind::ReplicaSeen(replica)),
                Ok(None) => self.history.remark(format!("node {node} has no files of partition {partition}")),
                Err(why) => self.history.remark(format!("the files of partition {partition} on node {node}: {why}")),
            }
        }
    }
}

/// Returns the nodes and the partitions of which they have a replica.
fn assignments(topic: &Topic) -> Vec<(u64, u32)> {
    let of = |partition: &highwater_client::Partition| {
        let number = partition.partition.get();
        partition.replicas.iter().map(|node| (node.get(), number)).collect::<Vec<_>>()
    };
    topic.partitions.iter().flat_map(of).collect()
}
