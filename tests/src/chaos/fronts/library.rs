//! The Rust client with its default timeouts: a producer, a reader, a worker that publishes results, and a member of a
//! consumer group. Each lives as long as the run, and handles failures by itself.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_client::{
    Client, MessageOutcome, Outcome, PartitionId, QueueMessage, ReadRecord, Record, Settled, SettledMessage,
};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{JOBS, LIBRARY, Phase, Positions, RESULTS, Shared, Topic, Via, plain};
use crate::chaos::workload::{assigned, fate, polled, send};
use crate::history::{Answer, Call, Kind, OpId, Recorder, Seen, Value};

/// The pause between two jobs.
const PAUSE: Duration = Duration::from_millis(330);

pub(super) fn client(shared: &Shared) -> Client {
    let servers: Vec<String> = shared.nodes.borrow().values().map(|node| node.grpc.clone()).collect();
    Client::builder().servers(servers).build().expect("the addresses are those of nodes")
}

/// Produces jobs, to one partition after the other.
pub(super) async fn produce(shared: Shared) {
    let setting = JOBS.setting(&shared.setting);
    let progress = shared.progress.add_by_partition("library producer", setting.partitions);
    let (producer, mut under_way) = (client(&shared).producer().build(), JoinSet::new());
    for (number, partition) in (0..).zip((0..setting.partitions).cycle()) {
        if !shared.is_before(Phase::Draining) {
            break;
        }
        let values = [Value::new(Via::Library.number() + 1, number)];
        let op = setting.history.invoke(Call::Produce { partition: setting.named(partition), values: values.to_vec() });
        for delivery in send(&setting, &producer, partition, &values).await {
            let (history, progress) = (setting.history.clone(), progress.clone());
            under_way.spawn(async move {
                let fate = fate(delivery).await;
                history.done(op, Answer::Produced { fates: vec![fate] });
                if fate.is_acknowledged() {
                    progress.made(partition);
                }
            });
        }
        while under_way.try_join_next().is_some() {}
        tokio::time::sleep(PAUSE).await;
    }
    under_way.join_all().await;
}

/// Follows the jobs.
pub(super) async fn read(shared: Shared) {
    let (setting, number) = (JOBS.setting(&shared.setting), Via::Library.number());
    let progress = shared.progress.add_by_partition("library reader", setting.partitions);
    let mut reader =
        client(&shared).reader().topic(JOBS.name).build().await.expect("a reader starts before the faults");
    assigned(&setting, number, &reader);
    while let Some(batch) = reader.next_batch().await {
        match batch {
            Ok(batch) => {
                polled(&setting, number, &reader, &batch);
                progress.made(batch.partition().get());
            }
            Err(error) => {
                setting.history.remark(format!("library reader: {error}"));
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// The attempts of the worker, by the partition and the offset of their message.
#[derive(Default)]
struct Attempts {
    count: AtomicU64,
    /// The request of each attempt that awaits its result. `None` once a message had two at the same time, because a
    /// result names only the message.
    open: Mutex<BTreeMap<(u32, u64), Option<OpId>>>,
}

impl Attempts {
    fn begin(&self, shared: &Shared, message: &QueueMessage) -> MessageOutcome {
        let (history, number) = (&shared.setting.history, self.count.fetch_add(1, Ordering::Relaxed));
        let (partition, offset) = (message.record.partition.get(), message.record.offset.get());
        let values = plain::results(Via::Library, number, shared.setting.partitions);
        let records: Vec<Record> = values
            .iter()
            .map(|(at, value)| Record::new(value.bytes(0)).partition(PartitionId::new(at.number)))
            .collect();
        let op = history.invoke(Call::Transact { values, input: Some((Via::Library.queue(partition), offset)) });
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(earlier) = open.insert((partition, offset), Some(op)) {
            open.insert((partition, offset), None);
            earlier.into_iter().chain([op]).for_each(|op| history.unknown(op, &"the message was delivered again"));
        }
        MessageOutcome::ack_and_publish(RESULTS.name, records)
    }

    fn end(&self, history: &Recorder, message: &SettledMessage) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (message.partition.get(), message.offset.get());
        let Some(Some(op)) = open.get(&key).copied() else { return };
        match &message.result {
            Ok(Settled::Extended { .. }) => return,
            Ok(Settled::Acked) => history.done(op, Answer::Plain),
            Err(error) if error.outcome() == Outcome::NotDone => history.failed(op, error),
            // The worker repeats an outcome, so it may have finished the message itself.
            other => history.unknown(op, &format!("{other:?}")),
        }
        open.remove(&key);
    }
}

/// Acknowledges every job, and publishes its results in the same step.
pub(super) async fn work(shared: Shared) {
    let progress = shared.progress.add_by_partition("library worker", shared.setting.partitions);
    let attempts = Arc::new(Attempts::default());
    let (history, observed) = (shared.setting.history.clone(), Arc::clone(&attempts));
    let worker = client(&shared).worker(JOBS.name, LIBRARY).on_settled(move |message| {
        observed.end(&history, message);
        if message.result == Ok(Settled::Acked) {
            progress.made(message.partition.get());
        }
    });
    let (worker, of_handler) = (worker.build(), shared.clone());
    let handle = worker.handle();
    let stop = async {
        shared.until(Phase::Drained).await;
        handle.stop();
    };
    let run = async {
        let ended = worker.run(move |message| std::future::ready(attempts.begin(&of_handler, &message))).await;
        shared.setting.history.remark(format!("the library worker has ended: {ended:?}"));
    };
    tokio::join!(stop, run);
}

/// Reads the results as the only member of a group.
pub(super) async fn consume(shared: Shared, positions: watch::Sender<Positions>) {
    let history = &shared.setting.history;
    let progress = shared.progress.add_by_partition("library group", shared.setting.partitions);
    let consumer = client(&shared).consumer(LIBRARY).topics([RESULTS.name]).build().await;
    let mut consumer = consumer.expect("a member joins before the faults");
    while let Some(record) = consumer.next_record().await {
        match record {
            Ok(record) => {
                polled_committed(history, Via::Library.number(), RESULTS, &record);
                let (partition, next) = (record.partition.get(), record.offset.get() + 1);
                if advance(&positions, partition, next) {
                    progress.made(partition);
                }
            }
            Err(error) => {
                history.remark(format!("library group: {error}"));
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Records a record of a topic that transactions write to.
pub(super) fn polled_committed(history: &Recorder, reader: u32, topic: Topic, record: &ReadRecord) {
    let (partition, offset) = (topic.partition(record.partition.get()), record.offset.get());
    history.note(Kind::PolledCommitted { reader, partition, offset, record: Seen::read(record.value.as_deref()) });
}

/// Moves the position in a partition forward, and returns whether that was progress rather than a repetition.
pub(super) fn advance(positions: &watch::Sender<Positions>, partition: u32, next: u64) -> bool {
    positions.send_if_modified(|positions| {
        let position = positions.entry(partition).or_default();
        std::mem::replace(position, next.max(*position)) < next
    })
}
