//! The priority index: where in the backlog the messages of each priority lie. With it, a queue finds an urgent message
//! without tracking the messages in front of it.
//!
//! Invariants:
//! - A range may cover messages of other priorities too. That costs a read of the log, but changes no result.
//! - Each priority has at most [`INDEX_RANGES_MAX`] ranges: at the limit, the closest neighbours are joined.

use std::collections::BTreeMap;

use highwater_types::{Offset, OffsetRange, message};

use super::ids::Priority;
use super::limits::INDEX_RANGES_MAX;
use super::message::Scan;
use super::ranges::RangeSet;

/// Messages that are closer than this share a range, because one read covers them anyway.
const GAP_MIN: u64 = 64;

/// The ranges of the log that hold the messages of each priority.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PriorityIndex {
    /// The offset up to which the log is indexed.
    end: Offset,
    ranges: BTreeMap<u32, RangeSet>,
}

message! { PriorityIndex { end = 1, ranges = 2 } }

impl PriorityIndex {
    /// Returns the index of a part of the log that was scanned.
    pub fn of_scan(scan: &Scan) -> Self {
        let mut index = Self { end: scan.range.end, ..Self::default() };
        scan.messages.iter().for_each(|message| index.add_one(message.priority, message.offset));
        index
    }

    /// Returns the memory that the index takes.
    pub(super) fn bytes(&self) -> usize {
        self.ranges.values().map(RangeSet::bytes).sum()
    }

    /// Returns the offset up to which the log is indexed.
    pub const fn end(&self) -> Offset {
        self.end
    }

    /// Notes that the log is indexed up to an offset.
    pub fn extend_to(&mut self, end: Offset) {
        self.end = self.end.max(end);
    }

    /// Notes that a range may hold messages of a priority.
    pub fn add(&mut self, priority: Priority, range: OffsetRange) {
        if range.is_empty() {
            return;
        }
        let set = self.ranges.entry(priority.get().into()).or_default();
        let near = set.last().filter(|last| last.end <= range.start && range.start.records_since(last.end) < GAP_MIN);
        set.insert(OffsetRange::new(near.map_or(range.start, |near| near.end), range.end));
        if set.len() > INDEX_RANGES_MAX {
            join_closest(set);
        }
    }

    /// Returns the number of ranges, which determines the size of the index.
    pub fn range_count(&self) -> usize {
        self.ranges.values().map(RangeSet::len).sum()
    }

    pub(super) fn add_one(&mut self, priority: Priority, offset: Offset) {
        self.add(priority, OffsetRange::new(offset, offset.saturating_add(1)));
    }

    pub(super) fn add_all(&mut self, other: &Self) {
        for priority in other.highest().descending() {
            other.of(priority).into_iter().flat_map(RangeSet::iter).for_each(|range| self.add(priority, range));
        }
        self.extend_to(other.end);
    }

    /// Returns the highest priority that the index has had.
    pub(super) fn highest(&self) -> Priority {
        Priority::of_level(self.ranges.last_key_value().map_or(0, |(level, _)| u8::try_from(*level).unwrap_or(u8::MAX)))
    }

    pub(super) fn of(&self, priority: Priority) -> Option<&RangeSet> {
        self.ranges.get(&priority.get().into())
    }

    pub(super) fn remove(&mut self, priority: Priority, range: OffsetRange) {
        if let Some(set) = self.ranges.get_mut(&priority.get().into()) {
            set.remove(range);
        }
    }
}

/// Closes the smaller half of the gaps between the ranges.
fn join_closest(set: &mut RangeSet) {
    let gap = |(before, after): (OffsetRange, OffsetRange)| OffsetRange::new(before.end, after.start);
    let mut gaps: Vec<OffsetRange> = set.iter().zip(set.iter().skip(1)).map(gap).collect();
    gaps.sort_by_key(|gap| gap.len());
    gaps.truncate(gaps.len() / 2);
    for gap in gaps {
        set.insert(gap);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_stays_small_and_loses_no_message() {
        let mut index = PriorityIndex::default();
        let offsets = || (0..20_000).map(|number: u64| Offset::new(number * 500 + number * number % 400).unwrap());
        offsets().for_each(|offset| index.add(Priority::MAX, OffsetRange::new(offset, offset.saturating_add(1))));
        assert!(index.range_count() <= INDEX_RANGES_MAX);
        assert!(offsets().all(|offset| index.of(Priority::MAX).unwrap().range_of(offset).is_some()));
    }
}
