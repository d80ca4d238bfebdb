//! Clients of every front and of every kind of work, whose progress and whose refusals are judged.
//!
//! ```text
//!   gRPC, HTTP and librdkafka producers ──► the permanent topic ──► gRPC and HTTP readers; a group that rebalances
//!   Rust producer ──► jobs ──► Rust reader; gRPC, HTTP and Rust workers ──ack and publish──► results ──► Rust group
//!   librdkafka transactions ──► transactions ──► librdkafka group
//!   SQS and SNS senders ──► a standard queue and a FIFO queue ──► SQS workers
//!   operator ──► offsets and queue groups of the topic `operated`
//! ```
//! Owns: these clients and their topics. Each sends a few requests per second, enough to show a standstill.

mod bootstrap;
mod ending;
mod grpc;
mod http;
mod library;
mod librdkafka;
mod operator;
mod plain;
mod sqs;
mod sticky;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use highwater_client::{NewTopic, QueueBackoff, QueueSettings, QueueStart};
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::grpc::Grpc;
use self::http::Http;
pub(super) use self::http::readiness;
use super::finish::{self, TIMEOUT};
use super::progress::Progress;
use super::topics;
use super::workload::Setting;
use crate::Dice;
use crate::cluster::Cluster;
use crate::history::queue::{Queue, Settings};
use crate::history::{Kind, Partition};
use crate::wait::Deadline;

/// A topic, with its number in the history.
#[derive(Clone, Copy, Debug)]
pub(super) struct Topic {
    name: &'static str,
    number: u32,
}

pub(super) const PERMANENT: Topic = Topic { name: super::scene::TOPIC, number: 0 };
pub(super) const JOBS: Topic = Topic { name: "jobs", number: 1 };
pub(super) const RESULTS: Topic = Topic { name: "results", number: 2 };
pub(super) const TRANSACTIONS: Topic = Topic { name: "transactions", number: 3 };
const OPERATED: Topic = Topic { name: "operated", number: 4 };

/// The names of the groups of the Rust client and of librdkafka. The latter is also a transactional id.
pub(super) const LIBRARY: &str = "library";
pub(super) const LIBRDKAFKA: &str = "librdkafka";

/// The settings of the queue groups on [`JOBS`]. No message has so many attempts that it dies of them.
const QUEUE_SETTINGS: Settings = Settings { lease_ms: 8_000, attempts_max: 1_000, keeps_key_order: false };

impl Topic {
    /// Returns the configuration of this topic's clients.
    pub(super) fn setting(self, permanent: &Setting) -> Setting {
        Setting { topic: self.name.to_owned(), number: self.number, ..permanent.clone() }
    }

    const fn partition(self, number: u32) -> Partition {
        Partition { topic: self.number, number }
    }
}

/// A way to use the cluster. Each has its own queue group, and its own numbers in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Via {
    Grpc = 2,
    Http = 3,
    Library = 4,
    Librdkafka = 5,
}

impl Via {
    const WITH_WORKERS: [Self; 3] = [Self::Grpc, Self::Http, Self::Library];

    const fn name(self) -> &'static str {
        match self {
            Self::Grpc => "grpc",
            Self::Http => "http",
            Self::Library => LIBRARY,
            Self::Librdkafka => LIBRDKAFKA,
        }
    }

    /// Returns the number of its reader, its queue group and its transactions. Its producers have the following ones.
    const fn number(self) -> u32 {
        self as u32 * 100_000
    }

    const fn queue(self, partition: u32) -> Queue {
        Queue { group: self.number(), partition: JOBS.partition(partition) }
    }
}

/// The addresses of a node.
#[derive(Clone, Debug)]
struct Addresses {
    grpc: String,
    http: String,
    kafka: String,
}

/// The phases of a run. Writers stop first, and workers once they have finished all messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Writing,
    Draining,
    Drained,
}

/// The offset after the last record that a member of a group has received, by partition.
type Positions = BTreeMap<u32, u64>;

/// What all clients share.
#[derive(Clone, Debug)]
struct Shared {
    /// The configuration for the permanent topic. All topics have as many partitions.
    setting: Setting,
    progress: Progress,
    nodes: watch::Receiver<BTreeMap<u64, Addresses>>,
    /// The nodes that clients without their own routing shall use next.
    steering: watch::Receiver<[u64; 2]>,
    phase: watch::Receiver<Phase>,
}

impl Shared {
    fn is_before(&self, phase: Phase) -> bool {
        *self.phase.borrow() < phase
    }

    async fn until(&self, phase: Phase) {
        let _over = self.phase.clone().wait_for(|now| *now >= phase).await.is_err();
    }
}

/// The running clients.
#[derive(Debug)]
pub(super) struct Fronts {
    shared: Shared,
    nodes: watch::Sender<BTreeMap<u64, Addresses>>,
    steering: watch::Sender<[u64; 2]>,
    phase: watch::Sender<Phase>,
    writers: JoinSet<()>,
    workers: JoinSet<()>,
    readers: JoinSet<()>,
    /// The consumer groups, with their topics.
    groups: Vec<(Via, Topic, watch::Receiver<Positions>)>,
}

impl Fronts {
    /// Creates the topics and the queue groups, and starts the clients, except those of librdkafka.
    pub(super) async fn start(setting: &Setting, progress: &Progress, cluster: &Cluster, dice: &Dice) -> Self {
        prepare(setting).await;
        let (nodes, steering, phase) =
            (watch::Sender::new(addresses(cluster)), watch::Sender::new([0; 2]), watch::Sender::new(Phase::Writing));
        let shared = Shared {
            setting: setting.clone(),
            progress: progress.clone(),
            nodes: nodes.subscribe(),
            steering: steering.subscribe(),
            phase: phase.subscribe(),
        };
        let [mut writers, mut workers, mut readers] = [(); 3].map(|()| JoinSet::new());
        let topic = sqs::prepare(&shared, dice.fork(10)).await;
        for queue in [sqs::Queue::Standard, sqs::Queue::Fifo] {
            writers.spawn(sqs::send(shared.clone(), queue, topic.clone(), dice.fork(10 + queue as u64)));
            workers.spawn(sqs::work(shared.clone(), queue, dice.fork(20 + queue as u64)));
        }
        writers.spawn(plain::publish::<Grpc>(shared.clone(), dice.fork(1)));
        writers.spawn(plain::publish::<Http>(shared.clone(), dice.fork(2)));
        writers.spawn(library::produce(shared.clone()));
        writers.spawn(operator::operate(shared.clone(), dice.fork(3)));
        workers.spawn(plain::work::<Grpc>(shared.clone(), dice.fork(4)));
        workers.spawn(plain::work::<Http>(shared.clone(), dice.fork(5)));
        workers.spawn(library::work(shared.clone()));
        readers.spawn(plain::read::<Grpc>(shared.clone(), dice.fork(6)));
        readers.spawn(plain::read::<Http>(shared.clone(), dice.fork(7)));
        readers.spawn(library::read(shared.clone()));
        let positions = watch::Sender::default();
        let groups = vec![(Via::Library, RESULTS, positions.subscribe())];
        readers.spawn(library::consume(shared.clone(), positions));
        Self { shared, nodes, steering, phase, writers, workers, readers, groups }
    }

    /// Starts the clients of librdkafka with this Python. Their logs go to the directory `logs`.
    pub(super) fn start_librdkafka(&mut self, python: &Path, logs: &Path, dice: Dice) {
        let clients =
            librdkafka::Clients { shared: self.shared.clone(), python: python.to_owned(), logs: logs.to_owned() };
        self.writers.spawn(clients.clone().produce());
        self.writers.spawn(clients.clone().transact(dice));
        let positions = watch::Sender::default();
        self.groups.push((Via::Librdkafka, TRANSACTIONS, positions.subscribe()));
        self.readers.spawn(clients.clone().rebalance());
        self.readers.spawn(clients.consume(positions));
    }

    /// Tells the clients which nodes the cluster has now.
    pub(super) fn set_nodes(&self, cluster: &Cluster) {
        self.nodes.send_replace(addresses(cluster));
    }

    /// Moves the clients that stay with one node to these nodes, most of them to the first.
    pub(super) fn steer_to(&self, nodes: [u64; 2]) {
        self.steering.send_replace(nodes);
    }

    /// Stops the writers, lets the workers and the groups finish, records the final state, and stops all clients.
    pub(super) async fn finish(mut self) {
        self.phase.send_replace(Phase::Draining);
        join(&mut self.writers).await;
        ending::until_drained(&self.shared.setting).await;
        self.phase.send_replace(Phase::Drained);
        join(&mut self.workers).await;
        ending::read_everything(&self.shared.setting, &self.groups).await;
        self.readers.abort_all();
        join(&mut self.readers).await;
    }
}

/// Waits until clients have ended, and passes on their panics.
async fn join(clients: &mut JoinSet<()>) {
    while let Some(ended) = tokio::time::timeout(3 * TIMEOUT, clients.join_next()).await.expect("the clients end") {
        assert!(!ended.is_err_and(|error| error.is_panic()), "a client of the workload has panicked");
    }
}

fn addresses(cluster: &Cluster) -> BTreeMap<u64, Addresses> {
    let of = |node: u64| Addresses {
        grpc: cluster.address(node).to_owned(),
        http: cluster.http_address(node).to_owned(),
        kafka: cluster.kafka_address(node).to_owned(),
    };
    cluster.ids().into_iter().map(|node| (node, of(node))).collect()
}

async fn prepare(permanent: &Setting) {
    for topic in [JOBS, RESULTS, TRANSACTIONS, OPERATED] {
        let setting = topic.setting(permanent);
        let new = NewTopic::new(topic.name).partitions(setting.partitions).replicas(setting.replicas);
        finish::create_topic(&setting, new).await;
        topics::until_known(&setting).await;
    }
    let (admin, deadline) = (permanent.client(0).admin(), Deadline::after(TIMEOUT));
    let settings = || {
        let settings = QueueSettings::new().lease(Duration::from_millis(QUEUE_SETTINGS.lease_ms));
        let backoff = QueueBackoff::Fixed { pause: Duration::from_millis(100) };
        settings.attempts_max(QUEUE_SETTINGS.attempts_max).backoff(backoff)
    };
    for via in Via::WITH_WORKERS {
        while let Err(error) = admin.set_queue(JOBS.name, via.name(), settings(), QueueStart::Kept).await {
            deadline.retry(error).await;
        }
    }
    for via in plain::WORKERS {
        for partition in 0..permanent.partitions {
            permanent.history.note(Kind::QueueMade { queue: via.queue(partition), settings: QUEUE_SETTINGS });
        }
    }
}
