//! Erases single records, and keeps them from every reader. Their bytes stay in the log until their segment is rewritten or removed.

use std::sync::Arc;
use std::time::Duration;

use highwater_groups::deletion::Cause;
use highwater_groups::queue::amendment::{Amended, Amendment};
use highwater_groups::queue::erased::{Erased, Erasure};
use highwater_groups::queue::notes::{Note, Notes};
use highwater_groups::queue::{RangeSet, Supply, limits};
use highwater_metadata::QueueRetention;
use highwater_tier::Stored;
use highwater_types::batch::{BatchHeader, empty_batch, retain};
use highwater_types::{Holes, Offset, OffsetRange, RecordId};

use super::PartitionHandle;
use super::decode_batches::decode_batches;
use super::error::ReadError;
use super::read::Reader;
use super::records::RecordsError;
use super::shift::batches_from;
use crate::queues::QueueError;

/// The most erased ranges that [`PartitionHandle::holes`] lists one by one.
const LISTED_RANGES_MAX: usize = 32;
/// The size of each read in the search for a stream's first entry, and the most reads in one round of the maintenance.
const SEARCH_BYTES: usize = 64 << 10;
const SEARCH_READS_MAX: usize = 512;

impl PartitionHandle {
    /// Returns what is erased, as committed and applied on this node. The next erasure copies it while the result is kept.
    pub fn erased(&self) -> Arc<Erased> {
        Arc::clone(self.reader.queues.lock().erased())
    }

    /// Returns the notes, as committed and applied on this node.
    pub fn notes(&self) -> Notes {
        self.reader.queues.lock().notes().clone()
    }

    /// Erases records on every replica. Dead letters before [`Erasure::below`] are kept, as far as their queues have room.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn erase(&self, erasure: Erasure) -> Result<Amended, QueueError> {
        if erasure.below > Offset::ZERO && self.queues.dead_in_log(erasure.below) > 0 {
            Box::pin(self.save_dead_letters(erasure.below)).await;
        }
        let memory = self.lowest_supply();
        match self.erase_within(erasure, memory.erased_ranges_max()).await? {
            Amended::Full if memory == Supply::Exhausted => Err(QueueError::NoQueueMemory),
            amended => Ok(amended),
        }
    }

    /// Erases offsets that have no record, also beyond the limit of ranges.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn erase_absent(&self, ranges: &[OffsetRange]) -> Result<(), QueueError> {
        for some in ranges.chunks(limits::REQUEST_ERASED_MAX) {
            self.erase_within(Erasure { ranges: some.to_vec(), ..Erasure::default() }, usize::MAX).await?;
        }
        Ok(())
    }

    /// Returns the limit of erased ranges if those from an offset on have reached it. A standby has the limit of its source.
    pub fn reached_limit_of_erasures(&self, from: Offset) -> Option<usize> {
        let max = self.lowest_supply().erased_ranges_max();
        let erased = self.erased();
        if self.source_end().is_some() || erased.ranges().len() < max {
            return None;
        }
        let kept = OffsetRange::new(from.max(self.reader.log_start()), Offset::MAX);
        (erased.ranges().within(kept).count() >= max).then_some(max)
    }

    async fn erase_within(&self, erasure: Erasure, ranges_max: usize) -> Result<Amended, QueueError> {
        let log_start = self.reader.log_start();
        let holes = self.unerased_holes();
        self.queues.amend(Amendment::Erase { erasure, log_start, holes, ranges_max }).await
    }

    async fn save_dead_letters(&self, below: Offset) {
        let saved = self.queues.retain_dead(&self.reader, below).await;
        let messages = self.queues.dead_in_log(below);
        if messages > 0 {
            let reason = saved.map_or_else(|error| error.to_string(), |()| "there is no room for more".to_owned());
            tracing::warn!(
                partition = self.reader.replica.group(),
                messages,
                reason,
                "a trim deletes dead letters that could not be saved; redrive or drop dead letters sooner"
            );
        }
    }

    fn lowest_supply(&self) -> Supply {
        let image = self.reader.queues.lock();
        let of_queues = image.queues().map(|(_, queue)| self.memory().supply(queue.config().creator));
        of_queues.fold(self.memory().supply(None), Supply::min)
    }

    /// Has the leader erase the records before an offset, and those that the queues have finished if the retention says so.
    pub(super) async fn erase_for_retention(
        &self,
        below: Option<Offset>,
        queues: &QueueRetention,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        if !self.leadership().serves_writes {
            return Ok(());
        }
        let mut finished = self.finished(queues, Offset::MAX);
        let mut freed_below = Offset::ZERO;
        if !finished.is_empty() {
            let unread_from = self.held_for_consumers(Cause::Freeing).await;
            finished = self.finished(queues, unread_from);
            freed_below = self.needed_by_queues().unwrap_or_default().min(unread_from);
        }
        let erased_below = self.end_of_erased_prefix().await;
        let below = below.unwrap_or_default().max(freed_below).max(erased_below).min(self.last_stable());
        finished.remove(OffsetRange::new(Offset::ZERO, below));
        let Some(end) = finished.last().map(|range| range.end).or((below > self.reader.log_start()).then_some(below))
        else {
            return Ok(());
        };
        let (last_id, mut ranges) = (self.last_id_before(end).await?, finished.iter().peekable());
        loop {
            let some = ranges.by_ref().take(limits::REQUEST_ERASED_MAX).collect();
            self.erase(Erasure { below, ranges: some, last_id, ..Erasure::default() }).await?;
            if ranges.peek().is_none() {
                return Ok(());
            }
        }
    }

    /// Returns the end of the erased records that precede the first entry. An erasure moves the first offset only up to the
    /// next marker or gap, and the space behind that would never be freed.
    async fn end_of_erased_prefix(&self) -> Offset {
        let log_start = self.reader.log_start();
        if self.erased().ranges().is_empty() || !self.unerased_holes().may_contain(log_start) {
            return log_start;
        }
        let empty = OffsetRange::new(log_start, self.end_of_empty_prefix(log_start).await);
        // A consumer may stand before a marker that follows them.
        self.erased().ranges().within(empty).last().map_or(log_start, |range| range.end)
    }

    /// Returns an offset up to which a reader gets no record. It does not wait for the bucket; the next round tries again.
    async fn end_of_empty_prefix(&self, mut from: Offset) -> Offset {
        for _ in 0..SEARCH_READS_MAX {
            from = self.erased().first_kept(from);
            let read = batches_from(&self.reader, from, SEARCH_BYTES, Duration::ZERO).await;
            let Ok((batches, next_offset)) = read else { break };
            if let Some((first, _)) = batches.first() {
                return self.erased().first_kept(from.max(first.base_offset));
            }
            if next_offset <= from {
                break;
            }
            from = next_offset;
        }
        from
    }

    /// Returns the records before an offset that no queue needs any more, and that are not erased yet.
    fn finished(&self, queues: &QueueRetention, end: Offset) -> RangeSet {
        let Some(image) = self.queues.image_that_frees(queues) else { return RangeSet::default() };
        let all = OffsetRange::new(self.reader.log_start(), self.last_stable().min(end));
        let mut finished = image.finished_by_all(image.erased().ranges().missing(all).collect());
        self.unerased_holes().empty_ranges().for_each(|empty| finished.remove(empty));
        finished
    }

    async fn last_id_before(&self, end: Offset) -> Result<RecordId, RecordsError> {
        let last = [self.shift(end, -1, true).await?];
        let (records, _) = self.records_within(&last, 1, Duration::ZERO).await?;
        Ok(records.first().filter(|record| record.offset < end).map_or(RecordId::MIN, RecordId::of_record))
    }

    /// Writes notes if the `expected` ones are as given. With `needs_room`, a full disk refuses that as it does records,
    /// and so does a share of memory that is used up.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn write_notes(
        &self,
        expected: Vec<Note>,
        notes: Vec<Note>,
        needs_room: bool,
    ) -> Result<Amended, QueueError> {
        let mut _reserved = None;
        if needs_room {
            self.check_disk().map_err(|full| QueueError::DiskFull { reason: full.to_string() })?;
            _reserved = self.memory().reserve(self.notes().growth(&notes))?;
        }
        self.queues.amend(Amendment::Note { expected, notes }).await
    }
}

impl Reader {
    /// Returns batches as compaction would leave them without the erased records.
    pub(super) async fn without_erased(&self, mut batches: Vec<Stored>) -> Result<Vec<Stored>, ReadError> {
        let end = self.deleted_below.scattered_end();
        for stored in batches.iter_mut().take_while(|it| it.header.base_offset < end).filter(|it| !it.header.is_control)
        {
            let offsets = OffsetRange::new(stored.header.base_offset, stored.header.next_offset());
            let erased: Vec<OffsetRange> = self.queues.lock().erased().ranges().within(offsets).collect();
            let is_whole = erased == [offsets];
            if erased.is_empty() {
                continue;
            }
            let keeps = move |offset: Offset| {
                erased.get(erased.partition_point(|range| range.end <= offset)).is_none_or(|range| offset < range.start)
            };
            let rewrite = move |batch: Vec<bytes::Bytes>| retain(batch.first()?, |record| keeps(record.offset)).ok()?;
            let rest = match is_whole {
                true => empty_batch(stored.header),
                false => decode_batches(vec![stored.batch.clone()], rewrite).await.map_err(|_| ReadError::Stopped)?,
            };
            if let Some((header, batch)) = rest.and_then(|batch| Some((BatchHeader::read(&batch).ok()?, batch))) {
                (stored.header, stored.batch) = (header, batch);
            }
        }
        Ok(batches)
    }
}

/// Returns the ranges of erased records as holes.
pub(super) fn holes_of(erased: &Erased) -> Holes {
    let (ranges, mut holes) = (erased.ranges(), Holes::default());
    match ranges.first().zip(ranges.last()).map(|(first, last)| OffsetRange::new(first.start, last.end)) {
        Some(span) if ranges.len() > LISTED_RANGES_MAX => holes.add_sparse(span, span.len() - ranges.offsets()),
        _ => ranges.iter().for_each(|range| holes.add(range)),
    }
    holes
}
