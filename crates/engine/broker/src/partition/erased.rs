//! Erases single records, and keeps them from every reader. Their bytes stay in the log until its start has passed them.

use std::sync::Arc;

use highwater_groups::queue::amendment::{Amended, Amendment};
use highwater_groups::queue::erased::{Erased, Erasure};
use highwater_groups::queue::notes::{Note, Notes};
use highwater_tier::Stored;
use highwater_types::batch::{BatchHeader, empty_batch, retain};
use highwater_types::{Holes, Offset, OffsetRange};

use super::PartitionHandle;
use super::decode_batches::decode_batches;
use super::error::ReadError;
use super::read::Reader;
use crate::queues::QueueError;

/// The most erased ranges that [`PartitionHandle::holes`] lists one by one.
const LISTED_RANGES_MAX: usize = 32;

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
        if erasure.below > Offset::ZERO
            && self.queues.dead_in_log(erasure.below) > 0
            && let Err(error) = Box::pin(self.queues.retain_dead(&self.reader, erasure.below)).await
        {
            tracing::debug!(partition = self.reader.replica.group(), %error, "dead letters are trimmed without copies");
        }
        let (log_start, holes) = (self.reader.log_start(), self.unerased_holes());
        self.queues.amend(Amendment::Erase { erasure, log_start, holes }).await
    }

    /// Writes notes if the `expected` ones are as given. With `needs_room`, a full disk refuses that as it does records.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn write_notes(
        &self,
        expected: Vec<Note>,
        notes: Vec<Note>,
        needs_room: bool,
    ) -> Result<Amended, QueueError> {
        if needs_room {
            self.check_disk().map_err(|full| QueueError::DiskFull { reason: full.to_string() })?;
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
