//! The handle through which fronts append to a partition, read it and inspect it.

use std::ops::{Deref, RangeInclusive};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use highwater_groups::transaction::Transaction;
use highwater_runtime::PanicScope;
use highwater_storage::Log;
use highwater_types::batch::{Marker, Record, ValidBatch};
use highwater_types::{Offset, OffsetRange, ProducerId, Term, Timestamp, Watermarks};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, watch};

use super::compaction::SharedProgress;
use super::compaction::carry::SharedCarry;
use super::counts::SharedRecount;
use super::error::{AppendError, DeleteError, ReadError};
use super::future_timestamps::FutureTimestampLimit;
use super::gaps::SharedGaps;
use super::offload::SharedListed;
use super::open_since::OpenSince;
use super::own_entries::OwnEntries;
use super::producers::ProducerSummary;
use super::read::{Position, ReadFrom, ReadResult, Reader, ResolvedOffset};
use super::records::RecordsError;
use super::seals::Seals;
use super::state::SharedProducers;
use super::ticket::{self, Acks, AppendTicket};
use super::view::View;
use super::writer::{Append, Conditions};
use crate::admission::BytePermit;
use crate::clock::Clock;
use crate::disk_gate::{DiskGate, NoRoom};
use crate::planted::{Bug, is_planted};
use crate::queues::QueueHandle;
use crate::raft::{Leadership, Replica, ReplicaStatus};
use crate::state_memory::{Account, Part};

/// A handle to a partition of this node. Cheap to clone; clones use the same partition.
#[derive(Clone, Debug)]
pub struct PartitionHandle(pub(super) Arc<PartitionParts>);

/// What the handles of a partition share. Each batch clones a handle, so there is one reference count for all parts.
#[derive(Debug)]
pub struct PartitionParts {
    pub(super) queue: mpsc::Sender<Box<Append>>,
    pub(super) reader: Reader,
    pub(super) clock: Clock,
    pub(super) queues: QueueHandle,
    pub(super) producers: SharedProducers,
    pub(super) own_entries: OwnEntries,
    pub(super) disk_gate: DiskGate,
    pub(super) future_limit: FutureTimestampLimit,
    pub(super) gaps: SharedGaps,
    pub(super) compaction: SharedProgress,
    pub(super) carry: SharedCarry,
    pub(super) listed: SharedListed,
    pub(super) recount: SharedRecount,
    pub(super) open_since: OpenSince,
    pub(super) seals: Seals,
    /// True while queue groups keep records that are older than the retention.
    pub(super) is_held_back: AtomicBool,
    /// True if a consumer group may have had a committed offset when records were last about to be freed.
    pub(super) has_consumers: AtomicBool,
    /// True if a request has looked the partition up since this was last cleared.
    pub(super) is_used: AtomicBool,
    /// If the partition was dormant: the terms from its first closing to this opening.
    pub(super) led_terms: OnceLock<RangeInclusive<Term>>,
}

impl Deref for PartitionHandle {
    type Target = PartitionParts;

    fn deref(&self) -> &PartitionParts {
        &self.0
    }
}

impl PartitionHandle {
    pub(crate) fn memory(&self) -> &Account {
        &self.reader.memory
    }

    /// Checks whether the disk has room for records of this partition.
    pub(super) fn check_disk(&self) -> Result<(), NoRoom> {
        self.disk_gate.check_topic(super::partition_of(self.reader.log.key()).topic)
    }

    /// Hands a batch to the partition. Waits only for room in the partition's queue, which is the back-pressure.
    /// Batches of one caller enter the log in the order of its calls.
    ///
    /// `permit` covers the batch's bytes and is held until the batch is decided.
    ///
    /// # Errors
    /// When the partition is stopping. With [`Acks::None`] no answer follows, so this call also fails when the
    /// partition takes no writes at the moment. All other errors come through the ticket.
    pub async fn append(&self, batch: ValidBatch, acks: Acks, permit: BytePermit) -> Result<AppendTicket, AppendError> {
        self.append_from(Conditions::default(), batch, acks, Some(permit)).await
    }

    /// Appends like [`PartitionHandle::append`], on conditions. Only a marker needs no permit.
    ///
    /// # Errors
    /// As [`PartitionHandle::append`].
    pub async fn append_from(
        &self,
        conditions: Conditions,
        batch: ValidBatch,
        acks: Acks,
        permit: Option<BytePermit>,
    ) -> Result<AppendTicket, AppendError> {
        let led = self.leadership();
        if acks == Acks::None {
            if !led.serves_writes {
                return Err(AppendError::NotLeader { leader: led.other_leader() });
            }
            self.replica().check_room()?;
        }
        let epoch = led.epoch;
        let records = batch.header().record_count;
        let (mut ticket, reply, on_append) = ticket::ticket(acks, self.clock.now(), records, epoch, permit);
        // A leader that was deposed without noticing takes a transaction for open that its successor has ended.
        if batch.header().is_transactional && !batch.header().is_control && !is_planted(Bug::DuplicateByOldLeader) {
            ticket = ticket.confirming_duplicate(self.reader.replica.clone(), led.term);
        }
        // `send` would make the caller yield after every 128 batches. The partitions would then work on each request of
        // a pipeline separately, instead of taking their batches of several requests in one append.
        match self.queue.try_send(Box::new(Append { batch, reply, on_append, conditions })) {
            Ok(()) => {}
            Err(TrySendError::Full(append)) => self.queue.send(append).await.map_err(|_| AppendError::Stopped)?,
            Err(TrySendError::Closed(_)) => return Err(AppendError::Stopped),
        }
        Ok(ticket)
    }

    /// Reads committed batches; waits for new ones if the request says so.
    ///
    /// # Errors
    /// When the offset is out of range, this replica does not lead, or the log cannot be read.
    pub async fn read(&self, request: ReadFrom) -> Result<ReadResult, ReadError> {
        self.reader.read(request).await
    }

    /// Reads what can be read at once, in another view than that of [`PartitionHandle::read`].
    pub async fn read_now(&self, view: View, request: ReadFrom) -> Result<ReadResult, ReadError> {
        self.reader.read_now(view, &request).await
    }

    /// Does the same without waiting for the bucket; see [`PartitionHandle::download`].
    pub async fn read_available(&self, view: View, request: ReadFrom) -> Result<ReadResult, ReadError> {
        self.reader.read_within(view, &request, Duration::ZERO).await
    }

    /// Returns the first offset whose transaction is undecided; the high watermark if there is none.
    pub fn last_stable(&self) -> Offset {
        self.reader.last_stable()
    }

    /// Returns the open transaction of a producer, and its first offset.
    pub fn open_transaction(&self, producer: ProducerId) -> Option<(Transaction, Offset)> {
        self.reader.transactions.lock().open().get(&producer).cloned()
    }

    pub(crate) fn open_transactions(&self) -> Vec<Transaction> {
        self.reader.transactions.lock().open().values().map(|(open, _)| open.clone()).collect()
    }

    /// Writes the marker of a transaction, unless the partition has it.
    pub(crate) async fn end_transaction(&self, transaction: &Transaction, is_commit: bool) -> Result<(), AppendError> {
        let Transaction { producer, number, .. } = *transaction;
        let marker = Marker { producer: producer.id, epoch: producer.epoch, number, is_commit };
        let batch = marker.to_batch(self.clock.now()).map_err(|_| AppendError::NoTransaction)?;
        // Like a move, it helps to free a full disk: readers and the next transaction of its producer wait for it.
        let room = super::Room { is_move: self.replica().check_room().is_err(), guard: None };
        let conditions = Conditions { room, ..Conditions::default() };
        self.append_from(conditions, batch, Acks::Quorum, None).await?.await.map(drop)
    }

    /// Returns the queue messages at the `requested` offsets (sorted), in order, until they add up to `bytes_max`, and
    /// the number of offsets covered. Records that retention removed are missing. Unless `bucket_wait` is
    /// [`Duration::MAX`], only the first offset is awaited, and damage or an error of the bucket concerns that one.
    pub async fn records_within(
        &self,
        requested: &[Offset],
        bytes_max: usize,
        bucket_wait: Duration,
    ) -> Result<(Vec<Record>, usize), RecordsError> {
        self.reader.records_within(requested, bytes_max, self.queues.may_have_uncommitted(), bucket_wait).await
    }

    /// Does the same without the records of open and aborted transactions, for offsets that no queue has scanned.
    pub async fn committed_records_within(
        &self,
        requested: &[Offset],
        bytes_max: usize,
        bucket_wait: Duration,
    ) -> Result<(Vec<Record>, usize), RecordsError> {
        self.reader.records_within(requested, bytes_max, false, bucket_wait).await
    }

    /// Returns the stored batches from a leased message on, whatever its transaction is. Does not wait for the bucket.
    pub async fn leased_batches(&self, from: Offset, bytes_max: usize) -> Result<Vec<bytes::Bytes>, ReadError> {
        match self.reader.read_messages(from, bytes_max, true, Duration::ZERO).await {
            Err(ReadError::OffsetOutOfRange { valid, .. }) if valid.start > from => Ok(Vec::new()),
            read => Ok(read?.batches),
        }
    }

    /// Returns the record at an offset, unless its transaction is open or aborted.
    pub async fn committed_record(&self, offset: Offset) -> Result<Option<Record>, RecordsError> {
        Ok(self.reader.records_within(&[offset], usize::MAX, false, Duration::MAX).await?.0.pop())
    }

    /// Finds the offset of a position, regardless of transactions; readers start at [`PartitionHandle::start_of`]. A lookup
    /// by time skips records that are dated further ahead than the topic accepts, because older releases may have stored
    /// such records.
    ///
    /// # Errors
    /// As [`PartitionHandle::read`].
    pub async fn resolve(&self, position: Position) -> Result<ResolvedOffset, ReadError> {
        let latest = match position {
            Position::Timestamp(requested) => self.future_limit.latest(self.clock.now(), requested),
            Position::Offset(_) | Position::Start | Position::End => Timestamp::MAX,
        };
        self.reader.resolve(position, latest).await
    }

    /// Deletes all records below an offset, on every replica, and returns the first remaining offset. An offset below
    /// the first remaining one changes nothing. Retention frees the disk space later, in whole segments.
    ///
    /// # Errors
    /// [`DeleteError`]; only `OutcomeUnknown` leaves open whether the records are deleted.
    pub async fn delete_below(&self, offset: Offset) -> Result<Offset, DeleteError> {
        let begins = self.own_entries.delete_below(&self.reader, offset).await?;
        self.queues.trimmed();
        Ok(begins)
    }

    /// Returns the first offset, and how far the log is committed, durable on this node, and written.
    pub fn watermarks(&self) -> Watermarks {
        let committed = *self.reader.committed.borrow();
        let state = self.log().state();
        let flushed = state.flushed.map_or(state.log_start, |flushed| flushed.next_offset);
        Watermarks { log_start: self.reader.log_start(), committed, flushed, log_end: state.log_end }
    }

    /// Returns the offsets that were skipped after power losses, oldest first, unless retention has passed them.
    pub fn gaps(&self) -> Vec<OffsetRange> {
        let log_start = self.reader.log_start();
        self.gaps.lock().all().iter().copied().filter(|gap| gap.end > log_start).collect()
    }

    /// Returns all gaps that the partition remembers, including those that retention has passed.
    pub(crate) fn remembered_gaps(&self) -> Vec<OffsetRange> {
        self.gaps.lock().all().to_vec()
    }

    /// Returns a watch on the high watermark: the first offset that is not committed.
    pub fn committed(&self) -> watch::Receiver<Offset> {
        self.reader.committed.clone()
    }

    /// Returns the current leadership of the partition.
    pub fn leadership(&self) -> Leadership {
        *self.reader.leadership.borrow()
    }

    /// Returns whether this replica leads and a majority still answers it. After a lost connection, a deposed leader
    /// takes itself for the leader until it hears of the next one.
    pub fn leads(&self) -> bool {
        self.leadership().is_leader && self.reader.replica.is_in_touch()
    }

    pub fn leaderships(&self) -> watch::Receiver<Leadership> {
        self.reader.leadership.clone()
    }

    /// Returns this replica's view of its Raft group: members, positions, peers.
    pub fn status(&self) -> ReplicaStatus {
        self.reader.replica.status()
    }

    /// Returns the underlying replica, through which members and the leader are changed.
    pub fn replica(&self) -> &Replica {
        &self.reader.replica
    }

    /// Returns the scope for work on this partition. A panic in it stops this replica, and nothing else.
    pub fn scope(&self) -> &PanicScope {
        self.replica().scope()
    }

    /// Returns the idempotent producers in the partition's table, sorted by id.
    pub fn producers(&self) -> Vec<ProducerSummary> {
        self.producers.lock().summaries()
    }

    /// Makes this replica forget its least recently active producers.
    pub(crate) fn evict_producers(&self, bytes_max: usize) {
        let mut producers = self.producers.lock();
        producers.evict_to(bytes_max);
        self.memory().set(Part::Producers, producers.bytes());
    }

    pub fn queues(&self) -> &QueueHandle {
        &self.queues
    }

    /// Returns the size of the partition's entries on disk.
    pub fn size_bytes(&self) -> u64 {
        self.log().state().size_bytes
    }

    /// Returns that size together with the space that is allocated for later appends.
    pub(crate) fn allocated_bytes(&self) -> u64 {
        self.size_bytes() + self.log().preallocated_bytes()
    }

    /// Returns the space that the partition takes on its disk, as `du` counts it. Blocks.
    pub fn measure_disk(&self) -> Option<u64> {
        self.log().measure_disk(self.clock.now());
        self.log().disk_bytes()
    }

    pub(crate) fn log(&self) -> &Log {
        &self.reader.log
    }
}
