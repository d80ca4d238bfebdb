//! The records of a partition that clients have deleted one by one, or by trimming a stream. No reader gets them.
//!
//! Invariant: the ranges lie above `below` and do not touch it, so records that are deleted in order take no memory.

use highwater_types::{Holes, Offset, OffsetRange, RecordId, message};

use super::ranges::{RangeSet, columns};

/// All that was erased.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Erased {
    below: Offset,
    ranges: RangeSet,
    last_id: RecordId,
    deleted_id: RecordId,
}

message! { Erased { below = 1, ranges = 2, last_id = 3, deleted_id = 4 } }

/// What one request erases. Applying it again changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Erasure {
    /// The first offset that remains.
    pub below: Offset,
    pub ranges: Vec<OffsetRange>,
    /// An id that later records must exceed, although no record in the log may show it.
    pub last_id: RecordId,
    /// The highest id among records that were named one by one.
    pub deleted_id: RecordId,
}

message! { Erasure { below = 1, ranges = 2 with columns, last_id = 3, deleted_id = 4 } }

impl Erased {
    /// Returns the offset below which everything is erased.
    pub const fn below(&self) -> Offset {
        self.below
    }

    /// Returns the erased offsets above that.
    pub const fn ranges(&self) -> &RangeSet {
        &self.ranges
    }

    /// Returns the highest [`Erasure::last_id`].
    pub const fn last_id(&self) -> RecordId {
        self.last_id
    }

    /// Returns the highest [`Erasure::deleted_id`].
    pub const fn deleted_id(&self) -> RecordId {
        self.deleted_id
    }

    /// Returns the first offset from `from` on that is not erased.
    pub fn first_kept(&self, from: Offset) -> Offset {
        let from = from.max(self.below);
        self.ranges.range_of(from).map_or(from, |range| range.end)
    }

    pub fn contains(&self, offset: Offset) -> bool {
        self.first_kept(offset) != offset
    }

    /// Returns the number of records in a range that are not erased.
    pub fn kept_count(&self, range: OffsetRange, holes: &Holes) -> u64 {
        let range = OffsetRange::new(range.start.max(self.below), range.end);
        holes.records(range).saturating_sub(self.ranges.offsets_within(range))
    }

    pub(super) fn apply(&mut self, erasure: &Erasure) {
        self.below = self.below.max(erasure.below);
        erasure.ranges.iter().for_each(|range| _ = self.ranges.insert(*range));
        self.below = self.first_kept(self.below);
        self.ranges.remove(OffsetRange::new(Offset::ZERO, self.below));
        self.last_id = self.last_id.max(erasure.last_id);
        self.deleted_id = self.deleted_id.max(erasure.deleted_id);
    }
}
