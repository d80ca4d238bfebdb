//! A set of offsets, stored as ranges: a million consecutive offsets cost as much as one.
//!
//! Invariant: ranges are not empty, do not overlap and do not touch.

use std::collections::BTreeMap;

use highwater_types::wire::{DecodeError, Field, Fields};
use highwater_types::{Offset, OffsetRange};

use crate::planted::{Bug, is_planted};

/// A set of offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeSet {
    /// The end of each range, by its start.
    ranges: BTreeMap<Offset, Offset>,
}

impl RangeSet {
    /// Returns the number of ranges, which determines the memory that the set takes.
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Returns the ranges in order.
    pub fn iter(&self) -> impl Iterator<Item = OffsetRange> {
        self.ranges.iter().map(|(start, end)| OffsetRange { start: *start, end: *end })
    }

    pub fn first(&self) -> Option<OffsetRange> {
        self.ranges.first_key_value().map(|(start, end)| OffsetRange { start: *start, end: *end })
    }

    pub fn last(&self) -> Option<OffsetRange> {
        self.ranges.last_key_value().map(|(start, end)| OffsetRange { start: *start, end: *end })
    }

    /// Returns the parts of a range that are in the set, in order.
    pub fn within(&self, range: OffsetRange) -> impl Iterator<Item = OffsetRange> {
        let later = self.from(range.start.saturating_add(1)).take_while(move |found| found.start < range.end);
        let parts = self.range_of(range.start).into_iter().chain(later).map(move |found| found.intersection(range));
        parts.filter(|part| !part.is_empty())
    }

    /// Removes a range, and returns the parts of it that were in the set.
    pub fn take(&mut self, range: OffsetRange) -> Vec<OffsetRange> {
        let parts = self.within(range).collect();
        self.remove(range);
        parts
    }

    /// Returns the range that contains an offset.
    pub fn range_of(&self, offset: Offset) -> Option<OffsetRange> {
        let (start, end) = self.ranges.range(..=offset).next_back()?;
        (offset < *end).then_some(OffsetRange { start: *start, end: *end })
    }

    /// Returns the ranges that start at or after an offset, in order.
    pub fn from(&self, offset: Offset) -> impl Iterator<Item = OffsetRange> {
        self.ranges.range(offset..).map(|(start, end)| OffsetRange { start: *start, end: *end })
    }

    /// Returns the first range that starts at or after an offset.
    pub fn next_after(&self, offset: Offset) -> Option<OffsetRange> {
        self.from(offset).next()
    }

    /// Adds a range. Returns how many of its offsets were not in the set.
    pub fn insert(&mut self, range: OffsetRange) -> u64 {
        if range.is_empty() {
            return 0;
        }
        let (mut start, mut end, mut fresh) = (range.start, range.end, range.len());
        // The preceding range may touch or overlap this one, and so may any that start inside it or at its end.
        let before = self.ranges.range(..start).next_back().map(|(start, end)| (*start, *end));
        let first = before.filter(|(_, end)| *end >= start).map_or(start, |(start, _)| start);
        while let Some((found, its_end)) = self.ranges.range(first..=end).next().map(|(start, end)| (*start, *end)) {
            fresh -= its_end.min(range.end).records_since(found.max(range.start));
            (start, end) = (start.min(found), end.max(its_end));
            self.ranges.remove(&found);
        }
        self.ranges.insert(start, end);
        fresh
    }

    pub fn remove(&mut self, range: OffsetRange) {
        if range.is_empty() {
            return;
        }
        // Splits a range that reaches in from before, so that every range left to remove starts inside.
        if let Some(before) = self.range_of(range.start).filter(|before| before.start < range.start) {
            self.ranges.insert(before.start, range.start);
            self.ranges.insert(range.start, before.end);
        }
        while let Some((start, end)) =
            self.ranges.range(range.start..range.end).next().map(|(start, end)| (*start, *end))
        {
            self.ranges.remove(&start);
            if end > range.end {
                self.ranges.insert(range.end, end);
            }
        }
    }
}

impl Field for RangeSet {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        let ranges = self.iter().filter(|_| !is_planted(Bug::AcksNotInSnapshot));
        columns::write(&ranges.collect::<Vec<_>>(), number, out);
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let mut set = Self::default();
        for range in columns::read(fields, number)? {
            set.insert(range);
        }
        Ok(set)
    }
}

/// Encodes each range as its distance from the end of the previous one and its length, so an ack of a thousand
/// consecutive messages takes three bytes. The distance wraps around when the ranges are not sorted.
pub(super) mod columns {
    use highwater_types::wire::malformed;

    use super::{DecodeError, Field, Fields, Offset, OffsetRange};

    pub(in crate::queue) fn write(ranges: &[OffsetRange], number: u32, out: &mut Vec<u8>) {
        let mut end = 0_u64;
        let distance_and_length = |range: &OffsetRange| {
            let distance = range.start.get().wrapping_sub(end);
            end = range.end.get();
            [distance, range.len()]
        };
        ranges.iter().flat_map(distance_and_length).collect::<Vec<_>>().write(number, out);
    }

    pub(in crate::queue) fn read(fields: &Fields<'_>, number: u32) -> Result<Vec<OffsetRange>, DecodeError> {
        let numbers: Vec<u64> = Field::read(fields, number)?;
        let (pairs, rest) = numbers.as_chunks::<2>();
        if !rest.is_empty() {
            return Err(malformed("a range has no length"));
        }
        let mut end = 0_u64;
        let range = |[distance, length]: &[u64; 2]| {
            let start = Offset::new(end.wrapping_add(*distance));
            let range = start.and_then(|start| Some(OffsetRange { start, end: start.checked_add(*length)? }));
            let range = range.ok_or_else(|| malformed("a range lies past the largest offset"))?;
            end = range.end.get();
            Ok(range)
        };
        pairs.iter().map(range).collect()
    }
}

/// Groups ascending offsets into ranges.
pub fn from_sorted(offsets: impl IntoIterator<Item = Offset>) -> Vec<OffsetRange> {
    let mut ranges: Vec<OffsetRange> = Vec::new();
    for offset in offsets {
        let end = offset.saturating_add(1);
        match ranges.last_mut() {
            Some(last) if last.end == offset => last.end = end,
            _ => ranges.push(OffsetRange { start: offset, end }),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn range(start: u64, length: u64) -> OffsetRange {
        OffsetRange::new(Offset::new(start).unwrap(), Offset::new(start + length).unwrap())
    }

    proptest! {
        #[test]
        fn it_is_a_set(changes in prop::collection::vec((any::<bool>(), 0_u64..60, 0_u64..12), 1..40)) {
            let (mut set, mut model) = (RangeSet::default(), BTreeSet::new());
            for (is_added, start, length) in changes {
                if is_added {
                    let fresh = (start..start + length).filter(|offset| model.insert(*offset)).count();
                    prop_assert_eq!(set.insert(range(start, length)), fresh as u64);
                } else {
                    model.retain(|offset| !(start..start + length).contains(offset));
                    set.remove(range(start, length));
                }
                let offsets = model.iter().map(|offset| Offset::new(*offset).unwrap());
                prop_assert_eq!(set.iter().collect::<Vec<_>>(), from_sorted(offsets));
                for offset in 0..75 {
                    let found = set.range_of(Offset::new(offset).unwrap());
                    prop_assert_eq!(found.is_some(), model.contains(&offset));
                }
            }
        }
    }
}
