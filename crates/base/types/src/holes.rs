//! The offsets of a partition that hold no record for a reader: markers, records of aborted or open transactions, records
//! that compaction has removed, and gaps. Every count of records is a number of offsets less these holes.
//!
//! Invariant: no count is too low. The holes are kept as a bounded list of runs. When the list is full, two neighbours are
//! joined into a run that knows how many holes it has, but not where they are. A count is exact unless its range begins or
//! ends inside such a run.

use crate::offset::{Offset, OffsetRange};
use crate::wire::{DecodeError, Field, Fields};

/// The most runs that are kept.
const RUNS_MAX: usize = 64;

/// A set of offsets without records. See the module's documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holes {
    /// In order, and without overlaps.
    runs: Vec<Run>,
}

/// A range in which `holes` offsets have no record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Run {
    range: OffsetRange,
    holes: u64,
}

impl Run {
    const fn records(self) -> u64 {
        self.range.len().saturating_sub(self.holes)
    }

    fn joined(self, other: Self) -> Self {
        let range = OffsetRange::new(self.range.start.min(other.range.start), self.range.end.max(other.range.end));
        Self { range, holes: self.holes.saturating_add(other.holes).min(range.len()) }
    }

    /// Returns the part inside a range, assuming that all records of the run lie in that part.
    fn within(self, range: OffsetRange) -> Self {
        let range = self.range.intersection(range);
        Self { range, holes: range.len().saturating_sub(self.records()) }
    }
}

impl Holes {
    /// Adds a range without records. None of its offsets may have been added before.
    pub fn add(&mut self, range: OffsetRange) {
        self.add_sparse(range, 0);
    }

    /// Adds a range that has only so many records, at unknown offsets.
    pub fn add_sparse(&mut self, range: OffsetRange, records: u64) {
        let mut run = Run { range, holes: range.len().saturating_sub(records) };
        if run.holes == 0 {
            return;
        }
        let is_continued = |other: &Run| other.range.end == range.start && other.records() == 0 && records == 0;
        let first = self.runs.partition_point(|other| other.range.end <= range.start && !is_continued(other));
        let end = self.runs.partition_point(|other| other.range.start < range.end);
        run = self.runs.drain(first..end).fold(run, Run::joined);
        self.runs.insert(first, run);
        if self.runs.len() > RUNS_MAX {
            self.join_two();
        }
    }

    /// Adds the holes of another set, which must have none in common with this one.
    pub fn add_all(&mut self, other: &Self) {
        other.runs.iter().for_each(|run| self.add_sparse(run.range, run.records()));
    }

    /// Joins the neighbours whose error is smallest compared with the records behind them, so that a small lag stays exact
    /// and a large one close. The newest run is never joined.
    fn join_two(&mut self) {
        let (mut behind, mut best) = (0_u64, None::<(u64, usize, Run)>);
        for (place, three) in self.runs.windows(3).enumerate().rev() {
            let &[first, second, next] = three else { continue };
            behind = behind.saturating_add(next.records() + next.range.start.records_since(second.range.end));
            let joined = first.joined(second);
            let cost = joined.records().min(joined.holes).saturating_mul(1 << 20) / behind.saturating_add(1);
            if best.is_none_or(|(least, ..)| cost <= least) {
                best = Some((cost, place, joined));
            }
        }
        if let Some((_, place, joined)) = best {
            self.runs.splice(place..place + 2, [joined]);
        }
    }

    /// Returns whether there are no holes.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Returns the offset after the last hole.
    #[must_use]
    pub fn end(&self) -> Option<Offset> {
        self.runs.last().map(|run| run.range.end)
    }

    fn runs_within(&self, range: OffsetRange) -> impl Iterator<Item = Run> {
        let first = self.runs.partition_point(|run| run.range.end <= range.start);
        let inside = self.runs.iter().skip(first).take_while(move |run| run.range.start < range.end);
        inside.map(move |run| run.within(range)).filter(|run| run.holes > 0)
    }

    /// Returns false if an offset is surely no hole.
    #[must_use]
    pub fn may_contain(&self, offset: Offset) -> bool {
        self.runs.iter().any(|run| run.range.contains(offset))
    }

    /// Returns the ranges that surely have no record.
    pub fn empty_ranges(&self) -> impl Iterator<Item = OffsetRange> {
        self.runs.iter().filter(|run| run.records() == 0).map(|run| run.range)
    }

    /// Returns the holes that surely lie in a range.
    #[must_use]
    pub fn within(&self, range: OffsetRange) -> Self {
        Self { runs: self.runs_within(range).collect() }
    }

    /// Returns the number of records in a range, or an upper bound.
    #[must_use]
    pub fn records(&self, range: OffsetRange) -> u64 {
        range.len().saturating_sub(self.runs_within(range).map(|run| run.holes).sum())
    }

    /// Returns the lag of a reader of a range whose next offset is `next`: the records from there to the end.
    #[must_use]
    pub fn records_from(&self, range: OffsetRange, next: Offset) -> u64 {
        self.records(OffsetRange::new(range.start.max(next), range.end))
    }

    /// Returns the offset after the first `count` records of a range, as they are counted here; its end if it has fewer.
    #[must_use]
    pub fn after_first(&self, range: OffsetRange, count: u64) -> Offset {
        let part = |len: u64| OffsetRange::new(range.start, range.start.saturating_add(len));
        part(least(range.len(), |len| self.records(part(len)) >= count)).end
    }

    /// Returns the offset at which the last `count` records of a range begin; its start if it has fewer.
    #[must_use]
    pub fn before_last(&self, range: OffsetRange, count: u64) -> Offset {
        let part = |len: u64| OffsetRange::new(range.end.saturating_sub(len), range.end);
        part(least(range.len(), |len| self.records(part(len)) >= count)).start
    }

    /// Encodes each run as three numbers: its distance from the run before it, its length, and its records.
    #[must_use]
    pub fn to_numbers(&self) -> Vec<u64> {
        let ends = std::iter::once(Offset::ZERO).chain(self.runs.iter().map(|run| run.range.end));
        let numbers = |(run, end): (&Run, Offset)| [run.range.start.records_since(end), run.range.len(), run.records()];
        self.runs.iter().zip(ends).flat_map(numbers).collect()
    }

    /// Decodes the result of [`Holes::to_numbers`].
    #[must_use]
    pub fn from_numbers(numbers: &[u64]) -> Self {
        let (mut holes, mut end) = (Self::default(), Offset::ZERO);
        for &[distance, len, records] in numbers.as_chunks().0 {
            let start = end.saturating_add(distance);
            end = start.saturating_add(len);
            holes.add_sparse(OffsetRange::new(start, end), records);
        }
        holes
    }
}

/// Returns the least number up to `max` that is enough, by binary search; `max` if none is.
fn least(max: u64, is_enough: impl Fn(u64) -> bool) -> u64 {
    let (mut low, mut high) = (0, max);
    while low < high {
        let middle = low.midpoint(high);
        if is_enough(middle) { high = middle } else { low = middle + 1 }
    }
    low
}

impl FromIterator<OffsetRange> for Holes {
    fn from_iter<I: IntoIterator<Item = OffsetRange>>(ranges: I) -> Self {
        let mut holes = Self::default();
        ranges.into_iter().for_each(|range| holes.add(range));
        holes
    }
}

impl Field for Holes {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        self.to_numbers().write(number, out);
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        Ok(Self::from_numbers(&Vec::<u64>::read(fields, number)?))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn range(start: u64, end: u64) -> OffsetRange {
        OffsetRange::new(Offset::ZERO.saturating_add(start), Offset::ZERO.saturating_add(end))
    }

    #[test]
    fn a_few_holes_are_counted_and_skipped_exactly() {
        let holes: Holes = [range(1_005, 2_000), range(10, 500), range(500, 1_000)].into_iter().collect();
        assert_eq!([range(0, 2_003), range(500, 1_500), range(10, 1_000)].map(|it| holes.records(it)), [18, 5, 0]);
        assert_eq!([0, 10, 11, 99].map(|count| holes.after_first(range(0, 2_003), count).get()), [0, 10, 1_001, 2_003]);
        assert_eq!(
            [0, 3, 4, 99].map(|count| holes.before_last(range(0, 2_003), count).get()),
            [2_003, 2_000, 1_004, 0]
        );
    }

    #[test]
    fn with_a_marker_after_every_record_a_small_lag_is_exact_and_a_large_one_close() {
        let holes: Holes = (0..20_000).map(|number| range(2 * number + 1, 2 * number + 2)).collect();
        assert_eq!(holes.records(range(0, 40_000)), 20_000);
        for lag in 0..20_000 {
            let counted = holes.records(range(40_000 - 2 * lag, 40_000));
            assert!((lag..=lag + lag / 4).contains(&counted), "{counted} in place of {lag}");
        }
    }

    proptest! {
        #[test]
        fn no_count_is_too_low_and_the_total_is_exact(kinds in prop::collection::vec(0..3_u8, 0..700), from in 0..700_u64) {
            let of_kind = |kind| -> Holes {
                (0..).zip(&kinds).filter(|(_, it)| **it == kind).map(|(at, _)| range(at, at + 1)).collect()
            };
            let (mut holes, end) = (of_kind(1), kinds.len() as u64);
            holes.add_all(&of_kind(2));
            let records = |from| (0..).zip(&kinds).filter(|(at, kind)| *at >= from && **kind == 0).count() as u64;
            prop_assert!(holes.runs.len() <= RUNS_MAX);
            prop_assert_eq!(holes.records(range(0, end)), records(0));
            prop_assert!(holes.records(range(from, end)) >= records(from));
            prop_assert!(holes.records(range(0, from.min(end))) >= records(0) - records(from));
            prop_assert_eq!(Holes::from_numbers(&holes.to_numbers()).records(range(from, end)), holes.records(range(from, end)));
        }
    }
}
