//! Counts the records of a partition without reading it: combines the holes that transactions, gaps and compaction left.
//!
//! Invariant: no count is too low, and a count from behind the last committed record is zero.

use std::time::Duration;

use highwater_groups::queue::{GroupId, Queue};
use highwater_types::{Holes, Offset, OffsetRange};

use super::PartitionHandle;
use super::error::ReadError;
use super::shift::batches_from;
use crate::decisions::SharedImage;

/// The size of the reads of a recount.
const READ_BYTES: usize = 1 << 20;

pub(super) type SharedRecount = SharedImage<Recount>;

/// All holes in the compacted part of the log. Like the progress of compaction, it is not stored.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recount {
    holes: Holes,
    below: Offset,
}

impl PartitionHandle {
    /// Returns the offsets below the high watermark that hold no committed record.
    pub fn holes(&self) -> Holes {
        let mut holes = self.unerased_holes();
        // Compaction may have counted an erased record as a hole already.
        let counted = OffsetRange::new(self.recount.lock().below, Offset::MAX);
        holes.add_all(&self.reader.deleted_below.scattered().within(counted));
        holes
    }

    /// Returns those of them that are not erased records.
    pub fn unerased_holes(&self) -> Holes {
        let end = *self.reader.committed.borrow();
        let (logged, empty_from) = self.logged_holes();
        let empty = OffsetRange::new(empty_from.unwrap_or(end).min(end), end);
        let recount = self.recount.lock().clone();
        let border = recount.below.min(empty.start);
        let mut holes = recount.holes.within(OffsetRange::new(Offset::ZERO, border));
        holes.add_all(&logged.within(OffsetRange::new(border, empty.start)));
        holes.add(empty);
        holes
    }

    /// Returns the holes that transactions and gaps have left, and the offset from which there are only such holes.
    fn logged_holes(&self) -> (Holes, Option<Offset>) {
        let gaps = self.remembered_gaps();
        let table = self.reader.transactions.lock();
        let mut holes = table.tally().holes();
        gaps.into_iter().for_each(|gap| holes.add(gap));
        (holes, table.tally().empty_from())
    }

    /// Returns the number of committed records that the partition holds.
    pub fn record_count(&self) -> u64 {
        let marks = self.watermarks();
        self.holes().records(OffsetRange::new(marks.log_start, marks.committed))
    }

    /// Returns the number of records that were ever committed, including those that retention or compaction has removed.
    pub fn written_count(&self) -> u64 {
        let all = OffsetRange::new(Offset::ZERO, *self.reader.committed.borrow());
        self.logged_holes().0.records(all)
    }

    /// Returns how many messages of a queue of this partition are neither done nor dead. Like its workers, the count
    /// does not go beyond the first undecided transaction.
    pub fn open_messages(&self, queue: &Queue) -> u64 {
        let end = self.reader.last_stable();
        queue.open_count(end, &self.holes())
    }

    /// Returns that number without the records that the leader knows to be for other queue groups.
    pub fn own_open_messages(&self, group: &GroupId, queue: &Queue) -> u64 {
        let foreign = self.queues().activity().load(group).map_or(0, |load| load.foreign);
        self.open_messages(queue).saturating_sub(foreign)
    }

    /// Takes the numbers of records in some segments, in order, from which finished messages may have been removed.
    pub(super) fn note_record_counts(&self, counts: impl Iterator<Item = (OffsetRange, u64)>) {
        let (logged, mut recount) = (self.logged_holes().0, Recount::default());
        for (offsets, records) in counts.filter(|(offsets, records)| *records < logged.records(*offsets)) {
            recount.holes.add_all(&logged.within(OffsetRange::new(recount.below, offsets.start)));
            recount.holes.add_sparse(offsets, records);
            recount.below = offsets.end;
        }
        *self.recount.lock() = recount;
    }

    /// Finds the holes that compaction has left, from the headers of the batches that a pass has just read or written.
    pub(crate) async fn recount(&self) -> Result<(), ReadError> {
        let (mut holes, mut below, end) = (Holes::default(), self.reader.log_start(), self.compacted_below());
        while below < end {
            let (batches, next_offset) = batches_from(&self.reader, below, READ_BYTES, Duration::MAX).await?;
            if next_offset <= below {
                break;
            }
            for (header, _) in batches {
                holes.add(OffsetRange::new(below, header.base_offset));
                below = header.next_offset();
                holes.add_sparse(OffsetRange::new(header.base_offset, below), header.record_count.into());
            }
            holes.add(OffsetRange::new(below, next_offset));
            below = next_offset;
        }
        *self.recount.lock() = Recount { holes, below };
        Ok(())
    }
}
