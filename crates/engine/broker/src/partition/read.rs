//! Reads committed batches of a partition, in order, without leaving one out and without copying them.
//!
//! Never: reads at or above the high watermark, or blocks an async thread on the disk where that can be foreseen. A
//! range that is not in memory is first loaded on a blocking thread, with a limit on how many such reads run at once.
//! Never: reports the end of the partition without confirmation by a quorum, unless the request allows answers from
//! followers. A leader that was deposed without noticing (because it was paused or cut off) knows only an old end.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_storage::Log;
use highwater_tier::{Stored, Tier};
use highwater_types::batch::BatchHeader;
use highwater_types::{Offset, OffsetRange, Timestamp};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use super::deletions::DeletedBelow;
use super::error::ReadError;
use super::remote::SharedCatalog;
use super::transactions::{Aborted, SharedTransactions};
use super::view::{Selection, View};
use crate::planted::{Bug, is_planted};
use crate::queues::SharedQueues;
use crate::raft::{Leadership, ReadBarrierError, Replica};
use crate::runtime::blocking;
use crate::state_memory::Account;

/// The size of the further reads with which a read gets past batches that compaction has emptied.
const SKIPPED_BYTES: usize = 256 * 1024;

/// The most logs of queues that are rewritten at the same time. Each needs disk space before it frees some.
const REWRITES_MAX: usize = 2;

/// A read request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadFrom {
    /// The first offset requested. Its batch is returned whole, so the result may begin earlier.
    pub from: Offset,
    /// The most bytes to return; a single larger batch is returned whole.
    pub bytes_max: usize,
    /// The read waits until it has this many bytes or `wait` is over. Values above `bytes_max` count as `bytes_max`.
    pub bytes_min: usize,
    /// The longest wait for `bytes_min`.
    pub wait: Duration,
    /// True if a follower may answer from the records that it knows to be committed. Its answer is correct but may lack
    /// the newest records.
    pub may_follow: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadResult {
    /// Whole batches in order, as slices of the log.
    pub batches: Vec<Bytes>,
    /// The total size of the batches.
    pub bytes: usize,
    /// The offset at which the next read continues.
    pub next_offset: Offset,
    /// The first offset that the partition still holds.
    pub log_start: Offset,
    /// The first offset that is not committed.
    pub high_watermark: Offset,
    /// The first offset whose transaction is undecided; the high watermark if there is none.
    pub last_stable: Offset,
    /// In [`View::Stable`]: the aborted transactions among the batches.
    pub aborted: Vec<Aborted>,
    /// True if batches come from the bucket. Unlike slices of the log, they take memory.
    pub is_downloaded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    Offset(Offset),
    /// The first record with this timestamp or a later one.
    Timestamp(Timestamp),
    /// The first record that the partition still holds.
    Start,
    /// After the last committed record.
    End,
}

/// The offset of a [`Position`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedOffset {
    /// The offset. For a timestamp later than every record, the end of the partition.
    pub offset: Offset,
    /// The timestamp of the record at that offset, if a lookup by timestamp found one.
    pub timestamp: Option<Timestamp>,
}

/// What the partitions of a node share for old records: the limit on reads that wait for the disk, and the bucket.
#[derive(Clone, Debug)]
pub struct ColdReads {
    turns: Arc<Semaphore>,
    rewrites: Arc<Semaphore>,
    pub(super) tier: Option<Tier>,
}

impl ColdReads {
    /// Creates a limit of `at_a_time` reads, at least one.
    pub fn new(at_a_time: usize) -> Self {
        Self {
            turns: Arc::new(Semaphore::new(at_a_time.max(1))),
            rewrites: Arc::new(Semaphore::new(REWRITES_MAX)),
            tier: None,
        }
    }

    /// Sets the bucket.
    #[must_use]
    pub fn with_tier(self, tier: Option<Tier>) -> Self {
        Self { tier, ..self }
    }

    /// Runs work that rewrites segments. It has permits of its own, so no reader waits for it.
    pub(super) async fn rewrite<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        Self { turns: Arc::clone(&self.rewrites), ..self.clone() }.run(work).await
    }

    /// Runs work that may wait for the disk on a blocking thread, once a permit is free.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let permit = Arc::clone(&self.turns).acquire_owned().await.map_err(|_| ReadError::Stopped)?;
        let work = move || {
            let result = work();
            drop(permit);
            result
        };
        blocking(work).await.map_err(|_| ReadError::Stopped)
    }
}

/// The read side of a partition.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    pub(crate) replica: Replica,
    pub(crate) log: Log,
    pub(crate) committed: watch::Receiver<Offset>,
    pub(crate) deleted_below: DeletedBelow,
    pub(super) queues: SharedQueues,
    pub(super) transactions: SharedTransactions,
    pub(super) catalog: SharedCatalog,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) cold: ColdReads,
    pub(crate) memory: Account,
    pub(super) readers: super::TopicReaders,
    pub(super) warm: super::warm::Warm,
    pub(super) stop: CancellationToken,
}

impl Reader {
    /// Returns the first readable offset; retention or a deletion removed everything older.
    pub(crate) fn log_start(&self) -> Offset {
        // A replica that starts from a snapshot may know of a deletion before it has the records that remain.
        let deleted_below = self.deleted_below.get().min(*self.committed.borrow());
        let local = self.log.state().log_start;
        if local <= deleted_below {
            return deleted_below;
        }
        self.catalog.lock().start().map_or(local, |remote| remote.clamp(deleted_below, local))
    }

    pub(crate) fn last_stable(&self) -> Offset {
        let high_watermark = *self.committed.borrow();
        let last_stable = self.transactions.lock().last_stable(high_watermark);
        // Retention does not wait for transactions.
        if last_stable < high_watermark { last_stable.max(self.log_start()) } else { last_stable }
    }

    /// Returns about how many bytes a range takes on disk.
    pub(super) async fn bytes_within(&self, range: OffsetRange) -> Result<u64, ReadError> {
        if range.is_empty() {
            return Ok(0);
        }
        let log = self.log.clone();
        self.cold.run(move || log.bytes_within(range)).await
    }

    /// Reads in [`View::Committed`].
    pub(crate) async fn read(&self, request: ReadFrom) -> Result<ReadResult, ReadError> {
        let mut result = self.read_now(View::Committed, &request).await?;
        if !is_enough(&request, &result) && !request.wait.is_zero() {
            result = self.read_later(&request, result).await?;
        }
        self.confirm(&request, result).await
    }

    /// Confirms a result that its reader takes for the end of the partition.
    pub(super) async fn confirm(&self, request: &ReadFrom, result: ReadResult) -> Result<ReadResult, ReadError> {
        if request.may_follow || result.next_offset < result.last_stable {
            return Ok(result);
        }
        // A reader that keeps up with its producers should not wait for a round trip.
        if result.bytes > 0 && self.replica.has_lease() {
            return Ok(result);
        }
        let end = self.confirmed_end().await?;
        if end > result.high_watermark { self.read_now(View::Committed, request).await } else { Ok(result) }
    }

    /// Waits until more than `result` can be read, or the request's time is over.
    async fn read_later(&self, request: &ReadFrom, mut result: ReadResult) -> Result<ReadResult, ReadError> {
        let mut committed = self.committed.clone();
        let mut leadership = self.leadership.clone();
        let deadline = tokio::time::sleep(request.wait);
        tokio::pin!(deadline);
        loop {
            tokio::select! {
                moved = committed.wait_for(|committed| *committed > result.high_watermark) => {
                    moved.map_err(|_| ReadError::Stopped)?;
                }
                // The next read then returns the new leader.
                _ = leadership.wait_for(|leadership| !leadership.serves_writes), if !request.may_follow => {}
                () = self.stop.cancelled() => return Err(ReadError::Stopped),
                () = &mut deadline => return Ok(result),
            }
            result = self.read_now(View::Committed, request).await?;
            if is_enough(request, &result) {
                return Ok(result);
            }
        }
    }

    pub(super) async fn read_now(&self, view: View, request: &ReadFrom) -> Result<ReadResult, ReadError> {
        self.read_within(view, request, Duration::MAX).await
    }

    /// Waits for a download for at most `bucket_wait`. An error of the bucket always concerns the first offset.
    pub(super) async fn read_within(
        &self,
        view: View,
        request: &ReadFrom,
        bucket_wait: Duration,
    ) -> Result<ReadResult, ReadError> {
        let from = request.from;
        let valid = self.range_around(from, request.may_follow).await?;
        let (log_start, high_watermark) = (valid.start, valid.end);
        let last_stable = self.last_stable().min(high_watermark);
        let nothing = ReadResult { next_offset: from, log_start, high_watermark, last_stable, ..ReadResult::default() };
        let (mut selection, mut bytes_max) = (Selection::new(view, request, nothing), request.bytes_max);
        while selection.needs_more() {
            let wanted = OffsetRange::new(selection.result.next_offset, selection.end());
            let batches = match self.stored(wanted, bytes_max, valid).await? {
                Some(batches) => batches,
                None => {
                    selection.result.is_downloaded = true;
                    match self.read_remote(wanted, bytes_max, self.patience(bucket_wait)).await {
                        Err(error) if error.is_of_these_records() && wanted.start > from => break,
                        batches => batches?,
                    }
                }
            };
            if batches.is_empty() {
                break;
            }
            let has_erased =
                batches.first().is_some_and(|it| it.header.base_offset < self.deleted_below.scattered_end());
            selection.add(if has_erased { Box::pin(self.without_erased(batches)).await? } else { batches });
            bytes_max = SKIPPED_BYTES;
            tokio::task::consume_budget().await;
        }
        Ok(selection.finish())
    }

    /// Reads batches as the log has them; `None` if they have to come from the bucket.
    async fn stored(
        &self,
        wanted: OffsetRange,
        bytes_max: usize,
        valid: OffsetRange,
    ) -> Result<Option<Vec<Stored>>, ReadError> {
        self.warm_up(wanted.start, bytes_max).await?;
        if self.stop.is_cancelled() {
            // Another log may have taken the place of this one, with files of the same names.
            return Err(ReadError::Stopped);
        }
        match self.read_local(wanted, bytes_max) {
            Err(highwater_storage::ReadError::OffsetOutOfRange { valid: local, .. }) if wanted.start < local.start => {
                Ok(None)
            }
            Err(highwater_storage::ReadError::Corrupt(damage)) => {
                if self.await_repair(&damage).await? {
                    return Box::pin(self.stored(wanted, bytes_max, valid)).await;
                }
                match self.uploaded().contains(wanted.start) {
                    true => Ok(None),
                    false => Err(ReadError::Storage(damage.into())),
                }
            }
            batches => batches.map(Some).map_err(|error| read_error(error, valid)),
        }
    }

    /// Reports damage, and returns whether it was repaired in time.
    async fn await_repair(&self, damage: &highwater_storage::log::Corrupt) -> Result<bool, ReadError> {
        self.stop.run_until_cancelled(crate::scrub::await_repair(&self.replica, damage)).await.ok_or(ReadError::Stopped)
    }

    /// Reads batches from the log, with the outcomes of their transactions.
    pub(super) fn read_local(
        &self,
        wanted: OffsetRange,
        bytes_max: usize,
    ) -> Result<Vec<Stored>, highwater_storage::ReadError> {
        loop {
            let forgotten_below = self.transactions.lock().forgotten_below();
            let batches = self.log.read_batches(wanted.start, wanted.end, bytes_max)?.batches.into_iter();
            // The log takes no batch whose header cannot be read.
            let with_header =
                |batch: Bytes| Some(Stored { header: BatchHeader::read(&batch).ok()?, batch, aborted_from: None });
            let mut batches: Vec<Stored> = batches.map_while(with_header).collect();
            let table = self.transactions.lock();
            // The table must not have forgotten a transaction since these batches were read.
            if table.forgotten_below() == forgotten_below {
                for stored in &mut batches {
                    stored.aborted_from = table.aborted(&stored.header).map(|aborted| aborted.first_offset);
                }
                return Ok(batches);
            }
        }
    }

    /// Returns the readable range, if `from` lies in it or may do so soon.
    async fn range_around(&self, from: Offset, may_follow: bool) -> Result<OffsetRange, ReadError> {
        let valid = OffsetRange::new(self.log_start(), self.high_watermark(may_follow)?);
        let out_of_range = Err(ReadError::OffsetOutOfRange { offset: from, valid });
        if from < valid.start {
            return out_of_range;
        }
        // Records at and above the high watermark may be committed soon, so a reader at such an offset waits.
        if from <= self.log.state().log_end.max(valid.end) {
            return Ok(valid);
        }
        let led = *self.leadership.borrow();
        if may_follow && !led.serves_writes {
            // A follower may be behind what this reader has read from another replica; only the leader knows the end.
            return Err(ReadError::NotLeader { leader: led.other_leader() });
        }
        // A deposed leader that does not know it yet may be behind its readers, so it must not answer "offset out of
        // range".
        let end = self.confirmed_end().await?;
        if from <= self.log.state().log_end.max(end) { Ok(OffsetRange::new(valid.start, end)) } else { out_of_range }
    }

    /// Finds the offset of a position. A lookup by time ignores records that are dated later than `latest`.
    pub(super) async fn resolve(&self, position: Position, latest: Timestamp) -> Result<ResolvedOffset, ReadError> {
        let high_watermark = match position {
            Position::End => self.confirmed_end().await?,
            // A deposed leader would answer that no record is as new.
            Position::Timestamp(_) if !self.replica.has_lease() => self.confirmed_end().await?,
            _ => self.high_watermark(false)?,
        };
        let log_start = self.log_start();
        let valid = OffsetRange::new(log_start, high_watermark);
        let at = |offset| ResolvedOffset { offset, timestamp: None };
        match position {
            Position::Start => Ok(at(log_start)),
            Position::End => Ok(at(high_watermark)),
            Position::Offset(offset) if valid.contains(offset) || offset == valid.end => Ok(at(offset)),
            Position::Offset(offset) if offset > valid.end && offset <= self.confirmed_end().await? => Ok(at(offset)),
            Position::Offset(offset) => Err(ReadError::OffsetOutOfRange { offset, valid }),
            Position::Timestamp(requested) => {
                Ok(match Box::pin(self.find_timestamp(requested..=latest, valid)).await? {
                    Some((offset, timestamp)) => ResolvedOffset { offset, timestamp: Some(timestamp) },
                    None => at(high_watermark),
                })
            }
        }
    }

    /// Returns the first record with one of these timestamps, from the bucket or the log.
    async fn find_timestamp(
        &self,
        times: RangeInclusive<Timestamp>,
        valid: OffsetRange,
    ) -> Result<Option<(Offset, Timestamp)>, ReadError> {
        loop {
            let local_start = self.log.state().log_start;
            if let Some(found) = self.find_remote(&times, OffsetRange::new(self.log_start(), local_start)).await? {
                return Ok(Some(found));
            }
            let (log, times) = (self.log.clone(), times.clone());
            // The lookup may have to read and decompress a batch.
            let found = self.cold.run(move || log.find_timestamp(times, valid.start, valid.end)).await?;
            if let Err(highwater_storage::ReadError::Corrupt(damage)) = &found
                && self.await_repair(damage).await?
            {
                continue;
            }
            // Neither search has seen a segment that was removed between them.
            if self.log.state().log_start == local_start {
                return found.map_err(|error| read_error(error, valid));
            }
        }
    }

    /// Returns the current high watermark of a leading replica, confirmed by a quorum.
    pub(super) async fn confirmed_end(&self) -> Result<Offset, ReadError> {
        let known = self.high_watermark(false)?;
        if is_planted(Bug::StaleEnd) {
            return Ok(known);
        }
        self.replica.read_barrier().await.map_err(|error| match error {
            ReadBarrierError::NotLeader { leader } => ReadError::NotLeader { leader },
            ReadBarrierError::NoQuorum => ReadError::NotLeader { leader: None },
            ReadBarrierError::Stopped => ReadError::Stopped,
        })
    }

    /// Returns the high watermark that this replica knows; fails on a follower unless `may_follow` is set.
    fn high_watermark(&self, may_follow: bool) -> Result<Offset, ReadError> {
        let led = *self.leadership.borrow();
        // It is read first, so that the check of the log sees any snapshot that has moved it.
        let committed = *self.committed.borrow();
        if (!led.serves_writes && !may_follow) || self.replica.has_outdated_log() {
            return Err(ReadError::NotLeader { leader: led.other_leader() });
        }
        Ok(committed)
    }
}

/// Returns whether waiting for more bytes is pointless.
fn is_enough(request: &ReadFrom, result: &ReadResult) -> bool {
    let bytes_min = request.bytes_min.clamp(1, request.bytes_max.max(1));
    result.bytes >= bytes_min
        // More records exist, but they do not fit.
        || result.next_offset < result.last_stable
}

fn read_error(error: highwater_storage::ReadError, valid: OffsetRange) -> ReadError {
    match error {
        // Retention removed the offset between the check and the read.
        highwater_storage::ReadError::OffsetOutOfRange { offset, valid: now } => {
            ReadError::OffsetOutOfRange { offset, valid: OffsetRange::new(now.start, valid.end) }
        }
        other => ReadError::Storage(other),
    }
}
