//! The records of the backlog that are addressed to other queue groups. The scan will skip them, so no count includes them.
//!
//! Invariant: the set has only unfinished offsets. It may lack some, which makes a count too high, but never too low.

use highwater_types::{Offset, OffsetRange};
use roaring::RoaringTreemap;

use super::LeaseTable;
use super::step::View;
use crate::queue::command::Context;
use crate::queue::image::Queue;

/// A bitmap, because the messages of two queues can alternate through a backlog of millions.
#[derive(Debug, Default)]
pub(super) struct ForeignRecords {
    offsets: RoaringTreemap,
    /// A record about the deletion of those below this offset has been decided, and has their number.
    trimmed_below: Offset,
}

impl ForeignRecords {
    pub(super) fn is_empty(&self) -> bool {
        self.offsets.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        if self.is_empty() { 0 } else { self.offsets.serialized_size() }
    }

    pub(super) fn remove(&mut self, range: OffsetRange) {
        if !self.is_empty() {
            self.offsets.remove_range(range.start.get()..range.end.get());
        }
    }

    /// Counts those in a range. Records that compaction may have removed are left out, because they are holes as well.
    pub(super) fn count(&self, queue: &Queue, range: OffsetRange) -> u64 {
        let start = range.start.max(queue.compacted_below());
        self.count_below(range.end).saturating_sub(self.count_below(start))
    }

    fn count_below(&self, end: Offset) -> u64 {
        end.get().checked_sub(1).map_or(0, |last| self.offsets.rank(last))
    }
}

impl LeaseTable {
    /// Takes the records for other queue groups that indexing has found.
    pub fn offer_foreign(&mut self, queue: &Queue, ranges: &[OffsetRange], context: &Context) {
        let view = View { queue, context };
        if view.lacks_memory() {
            return;
        }
        let unscanned = OffsetRange::new(self.cursor, Offset::MAX);
        for range in ranges {
            for part in queue.unfinished(range.intersection(unscanned)) {
                self.backlog.foreign.offsets.insert_range(part.start.get()..part.end.get());
            }
        }
    }

    /// Returns how many of them a deletion of the log below `start` finishes, and no other record in flight does.
    pub(super) fn take_foreign_below(&mut self, queue: &Queue, start: Offset) -> u64 {
        let foreign = &mut self.backlog.foreign;
        let unscanned = OffsetRange::new(self.cursor.max(foreign.trimmed_below), start);
        foreign.trimmed_below = foreign.trimmed_below.max(start);
        let lost = queue.not_retained(unscanned).into_iter().flat_map(|range| self.absent.missing(range));
        lost.map(|range| foreign.count(queue, range)).sum()
    }
}
