//! A partition on this node: one writer task over one Raft group, and the handles that other tasks use.
//!
//! Owns: the path of a batch from a front to the Raft group (order, idempotent producers, answers), and reads below the
//! high watermark.
//! Never: knows a protocol, a topic's name, or openraft.
//!
//! ```text
//!   PartitionHandle ──append──► queue ──► writer ──► Replica (Raft group) ──► Log
//!        │                        in_flight + producers ◄── applied entries
//!        └──read───────────────────────────────────────────────────────────► Log, below the high watermark
//! ```

mod absent;
mod compaction;
mod counts;
mod decode_batches;
mod deletions;
mod erased;
mod error;
mod following;
mod future_timestamps;
mod gaps;
mod handle;
mod idempotency_keys;
mod in_flight;
mod note_keys;
mod offload;
mod open_since;
mod own_entries;
mod pending;
pub mod producers;
mod queue_facts;
mod read;
mod receipts;
mod records;
mod remote;
pub(crate) mod restored;
mod retention;
mod retries;
pub(crate) mod salvage;
mod seals;
mod shift;
mod space;
mod start;
mod state;
mod tally;
#[cfg(test)]
mod tests;
mod ticket;
mod topic_readers;
mod transactions;
mod unused;
mod view;
mod warm;
mod writer;

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use highwater_storage::{Log, LogKey, VoteFile};
use highwater_types::{NodeId, PartitionId, TopicId, TopicPartition};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::compaction::SharedProgress;
use self::counts::SharedRecount;
pub(crate) use self::decode_batches::Decompressed;
pub use self::decode_batches::{decode_batches, detach, is_compressed};
use self::deletions::DeletedBelow;
pub use self::error::{AppendError, DeleteError, ReadError};
use self::future_timestamps::FutureTimestampLimit;
pub use self::handle::PartitionHandle;
use self::handle::PartitionParts;
pub use self::idempotency_keys::IdempotencyKey;
pub use self::note_keys::{EXPIRED_NOTE, EXPIRY_NOTE, MEMBER_NOTES, SAVED_MEMBER_NOTES, keys_beginning_with};
pub(crate) use self::offload::{Offload, OffloadError, Progress, UPLOADS_BYTES_MAX};
use self::open_since::OpenSince;
use self::own_entries::OwnEntries;
pub use self::producers::{ProducerLimits, ProducerSummary, SequenceError};
pub(crate) use self::read::Reader;
pub use self::read::{ColdReads, Position, ReadFrom, ReadResult, ResolvedOffset};
pub use self::receipts::Receipts;
pub use self::records::RecordsError;
pub use self::remote::RemotePart;
pub use self::seals::SEAL_TIMEOUT;
use self::seals::Seals;
pub(crate) use self::seals::lift_overdue_seals;
pub(crate) use self::space::{Space, Writes};
pub use self::start::Start;
use self::state::{PartitionState, SharedProducers};
pub use self::ticket::{Acks, AppendAck, AppendTicket};
pub use self::topic_readers::TopicReaders;
pub(crate) use self::topic_readers::{ConsumerQuery, SlowestConsumer, can_ask_coordinators};
pub use self::transactions::Aborted;
pub use self::view::View;
use self::writer::Writer;
pub use self::writer::{Conditions, FirstSequence, Room};
use crate::clock::Clock;
use crate::queues::{Activity, QueueHandle, QueueTask, REQUESTS_WAITING_MAX, SharedQueues};
use crate::raft::{PeerNetwork, Replica, ReplicaError, ReplicaFailure, ReplicaSpec};
use crate::state_memory::Account;

/// The longest time that a stopping partition waits for its batches in flight.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Everything that a partition is built from.
pub struct PartitionSpec {
    /// The partition's name in log messages and errors.
    pub name: String,
    /// The name of its topic.
    pub topic: Arc<str>,
    pub key: LogKey,
    /// The partition's log; the partition closes it.
    pub log: Log,
    /// The file that keeps the Raft votes.
    pub votes: Arc<VoteFile>,
    pub node: NodeId,
    /// The first voters of a Raft group that has no members yet, this node among them. Empty when this replica is to
    /// wait for a leader.
    pub first_voters: Vec<NodeId>,
    /// The connection to the other replicas.
    pub network: PeerNetwork,
    /// The broker's clock.
    pub clock: Clock,
    /// The limits of the producer table.
    pub producers: ProducerLimits,
    /// The limit on reads that wait for the disk, shared by all partitions of the node.
    pub cold_reads: ColdReads,
    pub readers: TopicReaders,
    /// Counts its state against the budgets of the node.
    pub memory: Account,
}

/// A running partition. Its owner stops it; everything else uses a [`Partition::handle`].
#[derive(Debug)]
pub struct Partition {
    handle: PartitionHandle,
    replica: Replica,
    clock: Clock,
    /// The offset up to which a warning about records that are older than the retention was already logged.
    warned_below: AtomicU64,

    stop: CancellationToken,
    writer: JoinHandle<()>,
    queues: JoinHandle<()>,
    /// Cancelled when one of the two tasks ends, for whatever reason.
    task_ended: CancellationToken,
}

impl Partition {
    /// Starts a partition on its log. It takes requests once its replica leads; see [`Partition::wait_until_serving`].
    ///
    /// # Errors
    /// When the replica cannot start from the data on disk.
    pub async fn open(spec: PartitionSpec) -> Result<Self, ReplicaError> {
        let PartitionSpec { name, key, log, votes, node, first_voters, network, clock, cold_reads, .. } = spec;
        let (topic, limits) = (spec.topic, spec.producers);
        let disk_gate = network.disk_gate().clone();
        let (producers, queues) = (SharedProducers::new(limits), SharedQueues::default());
        let deleted_below = DeletedBelow::default();
        let state = PartitionState::new(producers.clone(), queues.clone(), deleted_below.clone(), limits);
        let open_since = OpenSince::new(clock.clone());
        let seals = Seals::new(clock.clone(), spec.readers.overdue_seals());
        let state = state.named(&name).timed(open_since.clone()).counted(spec.memory.clone()).sealed_by(seals.clone());
        let (keys, transactions, gaps) = (state.keys(), state.transactions(), state.gaps());
        let catalog = state.catalog();
        let replica = Replica::open(ReplicaSpec {
            group: name,
            key,
            log: log.clone(),
            votes,
            node,
            network,
            clock: clock.clone(),
            state: Box::new(state),
        })
        .await?;
        replica.initialize_at_open(&first_voters).await?;
        let space = Space::default();
        let reader = Reader {
            replica: replica.clone(),
            log,
            committed: replica.committed(),
            deleted_below,
            queues,
            transactions,
            catalog,
            leadership: replica.leadership(),
            cold: cold_reads,
            memory: spec.memory,
            readers: spec.readers,
            warm: warm::Warm::new(clock.clone()),
            stop: CancellationToken::new(),
        };
        let (writer, queue) =
            Writer::new(&reader, clock.clone(), producers.clone(), keys, space.clone(), seals.clone());
        let own_entries = OwnEntries::new(space.clone());
        let (queues, queue_task) = Self::queue_parts(topic, &reader, space, &clock);
        let handle = PartitionHandle(Arc::new(PartitionParts {
            queue,
            reader,
            clock,
            queues,
            producers,
            own_entries,
            disk_gate,
            future_limit: FutureTimestampLimit::default(),
            gaps,
            compaction: SharedProgress::default(),
            carry: compaction::carry::SharedCarry::default(),
            listed: offload::SharedListed::default(),
            recount: SharedRecount::default(),
            is_held_back: AtomicBool::new(false),
            has_consumers: AtomicBool::new(false),
            is_used: AtomicBool::new(true),
            led_terms: OnceLock::new(),
            open_since,
            seals,
        }));
        Ok(Self::start(handle, writer, queue_task))
    }

    fn queue_parts(topic: Arc<str>, reader: &Reader, space: Space, clock: &Clock) -> (QueueHandle, QueueTask) {
        let (asked, questions) = mpsc::channel(REQUESTS_WAITING_MAX);
        let activity = Activity::new(clock.clone());
        let image = reader.queues.clone();
        let handle = QueueHandle::new(asked, image.clone(), reader.replica.clone(), activity.clone());
        let task = QueueTask::new(topic, reader.clone(), space, image, clock.clone(), questions, activity);
        (handle, task)
    }

    fn start(handle: PartitionHandle, writer: Writer, queue_task: QueueTask) -> Self {
        let replica = handle.replica().clone();
        let clock = handle.clock.clone();
        let stop = handle.reader.stop.clone();
        let task_ended = CancellationToken::new();
        let writer = spawn_watched(&task_ended, replica.scope().run(writer.run()));
        let queues = spawn_watched(&task_ended, replica.scope().run(queue_task.run(stop.clone().cancelled_owned())));
        Self { handle, replica, clock, warned_below: AtomicU64::new(0), stop, writer, queues, task_ended }
    }

    /// Returns a handle for fronts.
    pub fn handle(&self) -> PartitionHandle {
        self.handle.clone()
    }

    pub(crate) const fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Waits until this replica leads and serves.
    ///
    /// # Errors
    /// When the replica stopped instead.
    pub async fn wait_until_serving(&self) -> Result<(), ReplicaError> {
        self.replica.wait_until_serving().await
    }

    /// Gives the Raft group its first members unless it already has some; for a partition that was opened without
    /// `first_voters`.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub async fn begin(&self, first_voters: &[NodeId]) -> Result<(), ReplicaError> {
        self.replica.initialize_if_new(first_voters).await
    }

    /// Resolves when the replica or one of the tasks stops by itself.
    pub async fn failed(&self) -> ReplicaFailure {
        tokio::select! {
            // The replica's failure is the cause; a task that ended may be a consequence of it.
            biased;
            failure = self.replica.failed() => failure,
            () = self.task_ended.cancelled() => {
                let reason = "a task that writes to it ended unexpectedly; this is a bug".to_owned();
                ReplicaFailure { group: self.replica.group().to_owned(), reason }
            }
        }
    }

    /// Does the periodic work: seals old segments, prepares the next one, writes a checkpoint.
    ///
    /// # Errors
    /// When the log or the checkpoint could not be written.
    pub async fn maintain(&self) -> Result<(), ReplicaError> {
        if self.replica.awaits_shared_checkpoint() { self.replica.maintain_log() } else { self.replica.maintain() }
            .await
    }

    /// Stops the partition: refuses new batches, waits for those in flight, writes a last checkpoint and closes the
    /// log.
    pub async fn shutdown(mut self) {
        self.handle.queues.keeping_leases(async { self.stop.cancel() }).await;
        if tokio::time::timeout(DRAIN_TIMEOUT, &mut self.writer).await.is_err() {
            tracing::debug!(partition = self.replica.group(), "batches still in flight after the shutdown timeout");
        }
        self.replica.shutdown().await;
        // The replica's end has decided everything that was still in flight, so the writer can finish.
        if !self.writer.is_finished() {
            let _ = (&mut self.writer).await;
        }
        let _ = (&mut self.queues).await;
    }
}

/// Spawns a task that cancels `ended` when it ends, even by a panic.
fn spawn_watched(ended: &CancellationToken, task: impl Future + Send + 'static) -> JoinHandle<()> {
    let guard = ended.clone().drop_guard();
    // An async block would hold the memory of the task twice.
    tokio::spawn(task.map(move |_| drop(guard)))
}

pub(crate) fn log_key(id: TopicPartition) -> LogKey {
    LogKey::new(id.topic.to_bytes(), id.partition.get())
}

/// Returns the partition whose log has this key.
pub(crate) fn partition_of(key: LogKey) -> TopicPartition {
    TopicPartition { topic: TopicId::from_bytes(key.group()), partition: PartitionId::new(key.number()) }
}

#[cfg(test)]
impl Partition {
    fn producers_for_test(&self) -> producers::Producers {
        self.handle.producers.lock().clone()
    }
}

/// Returns an empty partition state, for the tests of the Raft layer.
#[cfg(test)]
pub(crate) fn test_state() -> impl crate::raft::GroupState {
    let limits = ProducerLimits::default();
    PartitionState::new(SharedProducers::new(limits), SharedQueues::default(), DeletedBelow::default(), limits)
}
