//! A set of offsets, stored as ranges: a million consecutive offsets cost as much as one.
//!
//! Millions of delayed messages between acked ones make as many ranges. So the ranges are kept encoded, in blocks, at about
//! three bytes each.
//!
//! Invariant: ranges are not empty, do not overlap and do not touch. No block is empty.

pub(super) mod columns;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use highwater_types::wire::{DecodeError, Field, Fields, put_bytes, put_number, take_number};
use highwater_types::{Offset, OffsetRange};

use super::memory::RANGE_BYTES;
use crate::planted::{Bug, is_planted};

const BLOCK_RANGES_MAX: usize = if cfg!(test) { 2 } else { 64 };

/// A set of offsets.
#[derive(Clone, Default)]
pub struct RangeSet {
    /// By their first offsets.
    blocks: BTreeMap<Offset, Block>,
    ranges: usize,
    offsets: u64,
}

/// Consecutive ranges.
#[derive(Clone)]
struct Block {
    encoded: Arc<[u8]>,
    end: Offset,
    offsets: u64,
}

fn ranges_of<'a>((start, block): (&Offset, &'a Block)) -> BlockRanges<'a> {
    BlockRanges { rest: &block.encoded, end: *start }
}

struct BlockRanges<'a> {
    rest: &'a [u8],
    /// The end of the previous range.
    end: Offset,
}

impl Iterator for BlockRanges<'_> {
    type Item = OffsetRange;

    #[inline(always)]
    fn next(&mut self) -> Option<OffsetRange> {
        self.rest.first()?;
        let start = self.end.saturating_add(self.take_length()?);
        self.end = start.saturating_add(self.take_length()?);
        Some(OffsetRange { start, end: self.end })
    }
}

impl BlockRanges<'_> {
    /// Takes the length of a gap or a range. Nearly all of them have one or two bytes.
    #[inline(always)]
    fn take_length(&mut self) -> Option<u64> {
        let mut rest = self.rest;
        let (length, rest) = match rest {
            [low @ ..0x80, rest @ ..] => (u64::from(*low), rest),
            [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
            _ => (take_number(&mut rest).ok()?, rest),
        };
        self.rest = rest;
        Some(length)
    }
}

impl RangeSet {
    /// Returns the number of ranges.
    pub const fn len(&self) -> usize {
        self.ranges
    }

    /// Returns the memory that the set takes.
    pub const fn bytes(&self) -> usize {
        self.ranges * RANGE_BYTES
    }

    pub const fn is_empty(&self) -> bool {
        self.ranges == 0
    }

    /// Returns the number of offsets.
    pub const fn offsets(&self) -> u64 {
        self.offsets
    }

    /// Returns how many of them lie in a range.
    pub fn offsets_within(&self, range: OffsetRange) -> u64 {
        let is_inside = |(start, block): (&Offset, &Block)| range.start <= *start && block.end <= range.end;
        if self.blocks.first_key_value().into_iter().chain(self.blocks.last_key_value()).all(is_inside) {
            return self.offsets;
        }
        let count = |block: (&Offset, &Block)| match is_inside(block) {
            true => block.1.offsets,
            false => ranges_of(block).map(|found| found.intersection(range).len()).sum(),
        };
        self.blocks_from(range.start).take_while(|(start, _)| **start < range.end).map(count).sum()
    }

    /// Returns the ranges in order.
    pub fn iter(&self) -> impl Iterator<Item = OffsetRange> {
        self.blocks.iter().flat_map(ranges_of)
    }

    pub fn first(&self) -> Option<OffsetRange> {
        ranges_of(self.blocks.first_key_value()?).next()
    }

    pub fn last(&self) -> Option<OffsetRange> {
        ranges_of(self.blocks.last_key_value()?).last()
    }

    /// Returns the parts of a range that are in the set, in order.
    pub fn within(&self, range: OffsetRange) -> impl Iterator<Item = OffsetRange> {
        let found = self.blocks_from(range.start).flat_map(ranges_of).take_while(move |found| found.start < range.end);
        found.map(move |found| found.intersection(range)).filter(|part| !part.is_empty())
    }

    /// Returns the parts of a range that are not in the set, in order.
    pub fn missing(&self, range: OffsetRange) -> impl Iterator<Item = OffsetRange> {
        let found = self.within(range).chain([OffsetRange::new(range.end, range.end)]);
        let before = |next: &mut Offset, found: OffsetRange| {
            Some(OffsetRange::new(std::mem::replace(next, found.end), found.start))
        };
        found.scan(range.start, before).filter(|part| !part.is_empty())
    }

    /// Returns whether an offset of a range is in the set.
    pub fn overlaps(&self, range: OffsetRange) -> bool {
        !self.is_empty() && self.within(range).next().is_some()
    }

    /// Removes a range, and returns the parts of it that were in the set.
    pub fn take(&mut self, range: OffsetRange) -> Vec<OffsetRange> {
        let parts = self.within(range).collect();
        self.remove(range);
        parts
    }

    /// Returns the range that contains an offset.
    pub fn range_of(&self, offset: Offset) -> Option<OffsetRange> {
        ranges_of(self.block_around(offset)?).find(|range| offset < range.end).filter(|range| range.start <= offset)
    }

    /// Returns the ranges that start at or after an offset, in order.
    pub fn from(&self, offset: Offset) -> impl Iterator<Item = OffsetRange> {
        self.blocks_from(offset).flat_map(ranges_of).skip_while(move |range| range.start < offset)
    }

    /// Returns the first range that starts at or after an offset.
    pub fn next_after(&self, offset: Offset) -> Option<OffsetRange> {
        self.from(offset).next()
    }

    /// Adds a range. Returns how many of its offsets were not in the set.
    pub fn insert(&mut self, range: OffsetRange) -> u64 {
        let before = self.offsets;
        if !range.is_empty() {
            self.replace(range, |joined| [joined]);
        }
        self.offsets - before
    }

    /// Adds ranges, and returns how many offsets are new. Those that follow each other within one block decode it once.
    pub fn insert_all(&mut self, mut ranges: &[OffsetRange]) -> u64 {
        let before = self.offsets;
        while let Some(first) = ranges.first() {
            let start = self.blocks.range(..=first.start).next_back().map_or(Offset::ZERO, |(start, _)| *start);
            let next = self.blocks.range(start.saturating_add(1)..).next().map_or(Offset::MAX, |(start, _)| *start);
            let count = ranges.iter().take_while(|range| start <= range.start && range.end < next).count();
            let (near, rest) = ranges.split_at(count.max(1));
            if count > 1 {
                self.add_to_block(start, near);
            } else {
                self.insert(*first);
            }
            ranges = rest;
        }
        self.offsets - before
    }

    /// Adds ranges that touch no other block than the one at `start`, which need not exist.
    fn add_to_block(&mut self, start: Offset, added: &[OffsetRange]) {
        let mut ranges = Vec::with_capacity(BLOCK_RANGES_MAX + added.len());
        if let Some(block) = self.blocks.remove(&start) {
            ranges.extend(ranges_of((&start, &block)));
            self.ranges -= ranges.len();
            self.offsets -= block.offsets;
        }
        ranges.extend(added.iter().filter(|range| !range.is_empty()));
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|later, earlier| {
            let is_joined = later.start <= earlier.end;
            if is_joined {
                earlier.end = earlier.end.max(later.end);
            }
            is_joined
        });
        // Parts of equal size, so that no block stays nearly empty.
        let size = ranges.len().div_ceil(ranges.len().div_ceil(BLOCK_RANGES_MAX).max(1));
        ranges.chunks(size.max(1)).for_each(|ranges| self.add_block(ranges));
    }

    pub fn remove(&mut self, range: OffsetRange) {
        if self.overlaps(range) {
            self.replace(range, |joined| {
                [OffsetRange::new(joined.start, range.start), OffsetRange::new(range.end, joined.end)]
            });
        }
    }

    fn block_around(&self, offset: Offset) -> Option<(&Offset, &Block)> {
        self.blocks.range(..=offset).next_back().filter(|(_, block)| offset < block.end)
    }

    fn blocks_from(&self, offset: Offset) -> impl Iterator<Item = (&Offset, &Block)> {
        self.blocks.range(self.block_around(offset).map_or(offset, |(start, _)| *start)..)
    }

    /// Joins a range with all that it overlaps or touches, and puts parts of the result in their place.
    fn replace<const PARTS: usize>(
        &mut self,
        range: OffsetRange,
        parts: impl FnOnce(OffsetRange) -> [OffsetRange; PARTS],
    ) {
        let is_appended = self.end() < range.start;
        let nearest = self.blocks.range(..=range.start).next_back().or(self.blocks.first_key_value());
        let first = nearest.map_or(range.start, |(start, _)| *start);
        let (mut kept, mut joined) = (Vec::with_capacity(self.ranges.min(BLOCK_RANGES_MAX) + PARTS), range);
        for (start, block) in self.blocks.extract_if(first..=first.max(range.end), |_, _| true) {
            self.offsets -= block.offsets;
            for found in ranges_of((&start, &block)) {
                self.ranges -= 1;
                if found.end < range.start || found.start > range.end {
                    kept.push(found);
                } else {
                    joined = OffsetRange::new(joined.start.min(found.start), joined.end.max(found.end));
                }
            }
        }
        let place = kept.partition_point(|found| found.end < range.start);
        parts(joined).into_iter().rev().filter(|part| !part.is_empty()).for_each(|part| kept.insert(place, part));
        // A block in the middle is split in halves, because more ranges are likely to come there.
        let size =
            if is_appended || kept.len() <= BLOCK_RANGES_MAX { BLOCK_RANGES_MAX } else { kept.len().div_ceil(2) };
        kept.chunks(size).for_each(|ranges| self.add_block(ranges));
    }

    fn end(&self) -> Offset {
        self.blocks.last_key_value().map_or(Offset::ZERO, |(_, block)| block.end)
    }

    fn add_block(&mut self, ranges: &[OffsetRange]) {
        let Some((first, last)) = ranges.first().zip(ranges.last()) else { return };
        let (mut encoded, offsets) =
            (Vec::with_capacity(4 * ranges.len()), ranges.iter().map(|range| range.len()).sum());
        columns::put(first.start, ranges.iter().copied(), &mut encoded);
        self.blocks.insert(first.start, Block { encoded: encoded.into(), end: last.end, offsets });
        (self.ranges, self.offsets) = (self.ranges + ranges.len(), self.offsets + offsets);
    }
}

/// Ranges that come in order behind the set are added a block at a time.
impl Extend<OffsetRange> for RangeSet {
    fn extend<I: IntoIterator<Item = OffsetRange>>(&mut self, ranges: I) {
        let mut block: Vec<OffsetRange> = Vec::new();
        for range in ranges.into_iter().filter(|range| !range.is_empty()) {
            let is_behind = block.last().map_or_else(|| self.end(), |last| last.end) < range.start;
            if !is_behind || block.len() == BLOCK_RANGES_MAX {
                self.add_block(&block);
                block.clear();
            }
            if is_behind { block.push(range) } else { _ = self.insert(range) }
        }
        self.add_block(&block);
    }
}

impl FromIterator<OffsetRange> for RangeSet {
    fn from_iter<I: IntoIterator<Item = OffsetRange>>(ranges: I) -> Self {
        let mut set = Self::default();
        set.extend(ranges);
        set
    }
}

impl PartialEq for RangeSet {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for RangeSet {}

impl fmt::Debug for RangeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl Field for RangeSet {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        if self.is_empty() || is_planted(Bug::AcksNotInSnapshot) {
            return;
        }
        put_bytes(number, out, |out| {
            let mut end = Offset::ZERO;
            // A block has this encoding already, except for its first byte: the distance 0 from its own start.
            for (start, block) in &self.blocks {
                put_number(start.records_since(std::mem::replace(&mut end, block.end)), out);
                out.extend_from_slice(block.encoded.get(1..).unwrap_or_default());
            }
        });
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        columns::read(fields, number)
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
        fn ranges_that_are_inserted_together_give_the_same_set(
            turns in prop::collection::vec((any::<bool>(), prop::collection::vec((0_u64..90, 0_u64..4), 0..15)), 1..6),
        ) {
            let mut together = RangeSet::default();
            let mut singly = RangeSet::default();
            for (is_sorted, mut added) in turns {
                if is_sorted {
                    added.sort_unstable();
                }
                let added: Vec<_> = added.into_iter().map(|(start, length)| range(start, length)).collect();
                prop_assert_eq!(together.insert_all(&added), added.iter().map(|it| singly.insert(*it)).sum::<u64>());
                prop_assert_eq!(together.iter().collect::<Vec<_>>(), singly.iter().collect::<Vec<_>>());
                prop_assert_eq!(together.len(), singly.len());
            }
        }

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
                    let inside = model.range(offset..offset + 20).map(|offset| Offset::new(*offset).unwrap());
                    prop_assert_eq!(set.offsets_within(range(offset, 20)), inside.clone().count() as u64);
                    prop_assert_eq!(set.within(range(offset, 20)).collect::<Vec<_>>(), from_sorted(inside));
                }
                prop_assert_eq!((set.len(), set.offsets()), (set.iter().count(), model.len() as u64));
                prop_assert_eq!(&set.iter().step_by(2).chain(set.iter()).collect::<RangeSet>(), &set);
                let (mut of_set, mut of_list) = (Vec::new(), Vec::new());
                set.write(1, &mut of_set);
                columns::write(&set.iter().collect::<Vec<_>>(), 1, &mut of_list);
                prop_assert_eq!(of_set, of_list);
            }
        }
    }
}
