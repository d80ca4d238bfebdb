//! Offsets: the positions of records in their partition.
//!
//! Invariant: an [`Offset`] never exceeds [`Offset::MAX`], so it always fits the signed 64-bit field of a record batch.

use std::fmt;

/// Position of a record in its partition, counted from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(u64);

impl Offset {
    /// First offset of every partition.
    pub const ZERO: Self = Self(0);
    /// Largest offset: a record batch stores it as a signed 64-bit number.
    pub const MAX: Self = Self(i64::MAX as u64);

    /// Creates an offset; returns `None` above [`Offset::MAX`].
    #[must_use]
    pub const fn new(value: u64) -> Option<Self> {
        if value <= Self::MAX.0 { Some(Self(value)) } else { None }
    }

    /// Converts the signed number used in the protocol; returns `None` for a negative number, which means "no offset".
    #[must_use]
    pub const fn from_wire(value: i64) -> Option<Self> {
        if value >= 0 { Some(Self(value.unsigned_abs())) } else { None }
    }

    /// Returns the offset as a number.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the signed number used in a record batch.
    #[must_use]
    pub const fn to_wire(self) -> i64 {
        self.0.cast_signed()
    }

    /// Returns the offset `count` records later; `None` above [`Offset::MAX`].
    #[must_use]
    pub const fn checked_add(self, count: u64) -> Option<Self> {
        match self.0.checked_add(count) {
            Some(value) => Self::new(value),
            None => None,
        }
    }

    /// Returns the offset `count` records later, but at most [`Offset::MAX`].
    #[must_use]
    pub const fn saturating_add(self, count: u64) -> Self {
        match self.checked_add(count) {
            Some(offset) => offset,
            None => Self::MAX,
        }
    }

    /// Returns the offset `count` records earlier, but at least 0.
    #[must_use]
    pub const fn saturating_sub(self, count: u64) -> Self {
        Self(self.0.saturating_sub(count))
    }

    /// Returns the number of offsets from `earlier` up to this one; 0 if `earlier` is later.
    #[must_use]
    pub const fn records_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The offsets from `start` up to but not including `end`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct OffsetRange {
    /// First offset in the range.
    pub start: Offset,
    /// First offset after the range; never before `start`.
    pub end: Offset,
}

impl OffsetRange {
    /// Creates a range. If `end` is before `start`, the range is empty at `start`.
    #[must_use]
    pub fn new(start: Offset, end: Offset) -> Self {
        Self { start, end: end.max(start) }
    }

    /// Returns the number of offsets in the range.
    #[must_use]
    pub const fn len(self) -> u64 {
        self.end.records_since(self.start)
    }

    /// Returns whether the range is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns whether `offset` lies in the range.
    #[must_use]
    pub fn contains(self, offset: Offset) -> bool {
        self.start <= offset && offset < self.end
    }

    /// Returns the offsets that lie in both ranges.
    #[must_use]
    pub fn intersection(self, other: Self) -> Self {
        Self::new(self.start.max(other.start), self.end.min(other.end))
    }

    /// Returns the number of records in the range: its offsets, without those that the partition skipped after power
    /// losses. The `gaps` must not overlap each other.
    #[must_use]
    pub fn records(self, gaps: &[Self]) -> u64 {
        self.len().saturating_sub(gaps.iter().map(|gap| self.intersection(*gap).len()).sum())
    }

    /// Returns the lag of a reader of this range whose next offset is `next`: the records from there to the end.
    #[must_use]
    pub fn records_from(self, next: Offset, gaps: &[Self]) -> u64 {
        Self::new(self.start.max(next), self.end).records(gaps)
    }
}

impl fmt::Display for OffsetRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.start, self.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offsets_of_gaps_are_not_records() {
        let range = |start, end| OffsetRange::new(Offset(start), Offset(end));
        let gaps = [range(10, 1_000), range(1_005, 2_000)];
        assert_eq!(range(0, 2_003).records(&[]), 2_003);
        assert_eq!(range(0, 2_003).records(&gaps), 18);
        assert_eq!(range(500, 1_500).records(&gaps), 5, "the range starts and ends in a gap");
        assert_eq!(range(2_001, 2_003).records(&gaps), 2, "retention has passed the gaps");
        let lags = [0, 4, 10, 999, 1_002, 2_003, 9_000].map(|next| range(4, 2_003).records_from(Offset(next), &gaps));
        assert_eq!(lags, [14, 14, 8, 8, 6, 0, 0]);
    }

    #[test]
    fn an_offset_stays_inside_the_signed_range() {
        assert_eq!(Offset::new(u64::MAX), None);
        assert_eq!(Offset::MAX.checked_add(1), None);
        assert_eq!(Offset::MAX.saturating_add(1), Offset::MAX);
        assert_eq!(Offset::from_wire(-1), None);
        assert_eq!(Offset::MAX.to_wire(), i64::MAX);
    }

    #[test]
    fn a_range_never_ends_before_it_starts() {
        let range = OffsetRange::new(Offset(5), Offset(3));
        assert!(range.is_empty());
        assert!(!range.contains(Offset(4)));
        assert!(OffsetRange::new(Offset(3), Offset(5)).contains(Offset(4)));
    }
}
