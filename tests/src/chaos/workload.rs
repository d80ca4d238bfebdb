//! The clients of a chaos test: they produce with several sends in flight, read, request end offsets, and list topics
//! and leaders. Thin clients and short-lived topics are in separate modules. All events are recorded in the history.
//!
//! Invariants: each value is sent by a single call of the producer, which is idempotent; every call gets an answer
//! within the delivery timeout.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_client::{
    Client, Delivery, Outcome, PartitionId, Position, ProduceError, Producer, ReadBatch, Reader, Record, SendError,
};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::{thin, topics};
use crate::Dice;
use crate::history::{Answer, Call, Fate, Kind, Partition, Recorder, Seen, Value};

/// The delivery timeout: longer than any fault of a short run, so that few records of a run without losses are unknown.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// The request timeout: shorter than a network cut, so that a client switches to another node during the cut.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of records after which a reader starts again, because the history is kept in memory and the log of a long
/// run is large.
const ENOUGH_RECORDS: u32 = 5_000;
/// The maximum number of unanswered sends of a producer.
const SENDS_IN_FLIGHT: usize = 64;

/// The configuration that all clients share.
#[derive(Clone, Debug)]
pub struct Setting {
    /// The recorder of the history.
    pub history: Recorder,
    /// The name of the topic.
    pub topic: String,
    /// The number of its partitions.
    pub partitions: u32,
    /// The number of replicas of each partition.
    pub replicas: u32,
    /// The number of the topic in the history: 0 for the permanent one.
    pub number: u32,
    /// The client address of each node.
    pub addresses: Arc<Mutex<BTreeMap<u64, String>>>,
    /// The size of a value, in bytes.
    pub value_bytes: usize,
    /// The pause of a producer between two sends.
    pub pause: Duration,
}

impl Setting {
    /// Returns the name of a partition in the history.
    #[must_use]
    pub const fn named(&self, number: u32) -> Partition {
        Partition { topic: self.number, number }
    }

    /// Returns a random partition.
    pub(super) fn some_partition(&self, dice: &mut Dice) -> u32 {
        u32::try_from(dice.below(self.partitions.into())).unwrap_or(0)
    }

    /// Returns a client that knows all nodes, and starts with the given one.
    pub(super) fn client(&self, first: u64) -> Client {
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut servers: Vec<String> = addresses.into_values().collect();
        let turn = usize::try_from(first).unwrap_or(0) % servers.len().max(1);
        servers.rotate_left(turn);
        connect(servers)
    }

    /// Returns a client that knows only one node at first.
    #[must_use]
    pub fn client_of(&self, node: u64) -> Client {
        // For a node that has just left, use port 1, where nothing listens.
        connect(vec![self.address(node).unwrap_or_else(|| "127.0.0.1:1".to_owned())])
    }

    /// Returns the client address of a node; `None` if it has left.
    pub(super) fn address(&self, node: u64) -> Option<String> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner).get(&node).cloned()
    }

    /// Returns the client address of a random node.
    pub(super) fn some_address(&self, dice: &mut Dice) -> Option<String> {
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        let nodes: Vec<&String> = addresses.values().collect();
        dice.choose(&nodes).map(|address| (*address).clone())
    }

    /// Returns the IDs of all nodes.
    #[must_use]
    pub fn nodes(&self) -> Vec<u64> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner).keys().copied().collect()
    }
}

fn connect(servers: Vec<String>) -> Client {
    let builder = Client::builder().servers(servers).request_timeout(REQUEST_TIMEOUT);
    builder.connect_timeout(Duration::from_secs(2)).build().expect("the addresses are those of nodes")
}

/// The number of clients of each kind.
#[derive(Clone, Copy, Debug, Default)]
pub struct Crowd {
    /// Producers that use the client library.
    pub producers: u32,
    /// Readers that use the client library.
    pub readers: u32,
    /// Thin clients: this many producers, and as many readers.
    pub thin: u32,
    /// Clients that create and delete short-lived topics.
    pub topic_makers: u32,
}

/// The running clients.
#[derive(Debug)]
pub struct Workload {
    stop_producing: watch::Sender<bool>,
    producers: JoinSet<()>,
    others: JoinSet<()>,
}

impl Workload {
    /// Starts the clients.
    #[must_use]
    pub fn start(setting: &Setting, crowd: Crowd, dice: &Dice) -> Self {
        let (stop_producing, stopped) = watch::channel(false);
        let (mut producers, mut others) = (JoinSet::new(), JoinSet::new());
        let fork = |kind: u64, number: u32| (setting.clone(), dice.fork(kind * 1_000 + u64::from(number)));
        for number in 1..=crowd.producers {
            let (setting, dice) = fork(0, number);
            producers.spawn(produce(setting, number, dice, stopped.clone()));
        }
        for number in 1..=crowd.readers {
            let (setting, dice) = fork(1, number);
            others.spawn(read(setting, number, dice));
        }
        for number in 1..=crowd.thin {
            let (setting, dice) = fork(3, number);
            producers.spawn(thin::produce(setting.clone(), number, dice.fork(1), stopped.clone()));
            others.spawn(thin::read(setting, number, dice));
        }
        for number in 1..=crowd.topic_makers {
            let (setting, _) = fork(4, number);
            producers.spawn(topics::come_and_go(setting, number, stopped.clone()));
        }
        others.spawn(ask(setting.clone(), dice.clone()));
        Self { stop_producing, producers, others }
    }

    /// Stops sending, and waits until every send has its answer.
    pub async fn stop_producing(&mut self) {
        self.stop_producing.send_replace(true);
        while let Some(ended) = self.producers.join_next().await {
            ended.expect("a producer of the workload does not panic");
        }
    }

    /// Stops all clients.
    pub async fn stop(mut self) {
        self.stop_producing().await;
        self.others.shutdown().await;
    }
}

async fn produce(setting: Setting, number: u32, mut dice: Dice, mut stopped: watch::Receiver<bool>) {
    let producer = setting.client(u64::from(number)).producer().linger(Duration::from_millis(2));
    let producer = producer.delivery_timeout(DELIVERY_TIMEOUT).build();
    let room = Arc::new(Semaphore::new(SENDS_IN_FLIGHT));
    let mut under_way = JoinSet::new();
    let mut next = 0;
    while !*stopped.borrow() {
        let partition = setting.some_partition(&mut dice);
        let count = if dice.once_in(4) { 1 + dice.below(6) } else { 1 };
        let values: Vec<Value> = (next..next + count).map(|at| Value::new(number, at)).collect();
        next += count;
        let place = tokio::select! {
            place = Arc::clone(&room).acquire_owned() => place.expect("it is never closed"),
            _ = stopped.changed() => break,
        };
        // The sends of a producer are recorded in the order in which the client library received them.
        let op = setting.history.invoke(Call::Produce { partition: setting.named(partition), values: values.clone() });
        let sent = send(&setting, &producer, partition, &values).await;
        let history = setting.history.clone();
        under_way.spawn(async move {
            let mut fates = Vec::with_capacity(sent.len());
            for delivery in sent {
                fates.push(fate(delivery).await);
            }
            history.done(op, Answer::Produced { fates });
            drop(place);
        });
        while under_way.try_join_next().is_some() {}
        tokio::time::sleep(setting.pause).await;
    }
    while under_way.join_next().await.is_some() {}
}

pub(super) async fn send(
    setting: &Setting,
    producer: &Producer,
    partition: u32,
    values: &[Value],
) -> Vec<Result<Delivery, SendError>> {
    let mut sent = Vec::with_capacity(values.len());
    for value in values {
        let record = Record::new(value.bytes(setting.value_bytes)).partition(PartitionId::new(partition));
        sent.push(producer.send(&setting.topic, record).await);
    }
    sent
}

pub(super) async fn fate(delivery: Result<Delivery, SendError>) -> Fate {
    let Ok(delivery) = delivery else { return Fate::Refused };
    match delivery.await {
        Ok(metadata) => metadata.offset.map_or(Fate::Somewhere, |offset| Fate::At(offset.get())),
        Err(error) => match ProduceError::outcome(&error) {
            Outcome::NotDone => Fate::Refused,
            Outcome::Unknown => Fate::Unknown,
        },
    }
}

async fn read(setting: Setting, number: u32, mut dice: Dice) {
    let client = setting.client(u64::from(number));
    let mut from = Position::End;
    loop {
        // Alternate between old records and new ones.
        from = if from == Position::End { Position::Start } else { Position::End };
        let opened = client.reader().topic(setting.topic.as_str()).from(from).build().await;
        match opened {
            Ok(reader) => follow(&setting, number, reader, &mut dice).await,
            Err(error) => setting.history.remark(format!("reader {number} could not begin: {error}")),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Reads until a partition can no longer be read, or a random time has passed.
async fn follow(setting: &Setting, number: u32, mut reader: Reader, dice: &mut Dice) {
    assigned(setting, number, &reader);
    let enough = dice.millis(2_000, 20_000);
    let mut records = 0;
    let reading = async {
        while records < ENOUGH_RECORDS
            && let Some(batch) = reader.next_batch().await
        {
            match batch {
                Ok(batch) => {
                    records += batch.header().record_count;
                    polled(setting, number, &reader, &batch);
                }
                Err(error) => {
                    setting.history.remark(format!("reader {number}: {error}"));
                    if !error.is_retryable() {
                        return;
                    }
                }
            }
        }
    };
    // Readers start again so that some begin without any knowledge of the log, and others have followed a leader for a
    // while.
    let _ = tokio::time::timeout(enough, reading).await;
}

pub(super) fn assigned(setting: &Setting, number: u32, reader: &Reader) {
    for partition in reader.partitions() {
        let from = reader.position(partition).map_or(0, |offset| offset.get());
        setting.history.note(Kind::Assigned { reader: number, partition: setting.named(partition.get()), from });
    }
}

pub(super) fn polled(setting: &Setting, number: u32, reader: &Reader, batch: &ReadBatch) {
    let damaged = |why: String| (batch.header().base_offset.get(), Seen::Damaged(why));
    let records = match batch.records() {
        Ok(records) => records
            .map(|record| match record {
                Ok(record) => (record.offset.get(), Seen::read(record.value.as_deref())),
                Err(error) => damaged(error.to_string()),
            })
            .collect(),
        Err(error) => vec![damaged(error.to_string())],
    };
    let partition = batch.partition();
    let high_watermark = reader.high_watermark(partition).map(|offset| offset.get());
    let partition = setting.named(partition.get());
    setting.history.note(Kind::Polled { reader: number, partition, records, high_watermark });
}

/// Runs the admin requests against every node, also as nodes join and leave.
async fn ask(setting: Setting, dice: Dice) {
    let mut asked: BTreeMap<u64, JoinSet<()>> = BTreeMap::new();
    loop {
        let nodes = setting.nodes();
        asked.retain(|node, _| nodes.contains(node));
        for node in nodes {
            asked.entry(node).or_insert_with(|| {
                let mut tasks = JoinSet::new();
                tasks.spawn(ask_ends(setting.clone(), node, dice.fork(2_000 + node)));
                tasks.spawn(look(setting.clone(), node));
                tasks
            });
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn ask_ends(setting: Setting, node: u64, mut dice: Dice) {
    let admin = setting.client_of(node).admin();
    loop {
        let partition = setting.some_partition(&mut dice);
        let op = setting.history.invoke(Call::EndOffset { partition: setting.named(partition) });
        let asked = admin.lookup_offsets(&setting.topic, &[(PartitionId::new(partition), Position::End)]).await;
        match asked.as_deref() {
            Ok([found]) => {
                let (log_start, end) = (found.log_start.get(), found.offset.get());
                setting.history.done(op, Answer::Bounds { log_start, end });
            }
            other => setting.history.unknown(op, &format!("{other:?}")),
        }
        tokio::time::sleep(setting.pause * u32::try_from(dice.between(1..=15)).unwrap_or(1)).await;
    }
}

/// Lists topics, and records the leader of each partition as the node reports it.
async fn look(setting: Setting, node: u64) {
    let admin = setting.client_of(node).admin();
    loop {
        let op = setting.history.invoke(Call::ListTopics);
        match admin.list_topics().await {
            Ok(topics) => {
                let names = topics.into_iter().map(|topic| topic.name).collect();
                setting.history.done(op, Answer::Topics { names });
            }
            Err(error) => setting.history.unknown(op, &error),
        }
        if let Ok(described) = admin.describe_topic(&setting.topic).await {
            for partition in described.topic.partitions {
                let Some(leader) = partition.leader else { continue };
                let epoch = u64::try_from(partition.leader_epoch.get()).unwrap_or(0);
                let (leader, partition) = (leader.get(), setting.named(partition.partition.get()));
                setting.history.note(Kind::LeaderSeen { asked: node, partition, leader, epoch, life: None });
            }
        }
        tokio::time::sleep((20 * setting.pause).max(Duration::from_millis(300))).await;
    }
}
