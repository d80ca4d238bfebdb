//! Watermarks: positions that only move forward.
//!
//! ```text
//!   log_start ≤ committed ≤ flushed ≤ log_end        (a replica that is a majority by itself)
//!      │           │          │          └ next offset to be written
//!      │           │          └ durable on this disk up to here
//!      │           └ the high watermark: readers stop here
//!      └ first offset that is still kept
//! ```
//!
//! Reads are lock-free, so a fetch never waits for the writer.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::offset::Offset;

/// A position that only moves forward, shared by one writer and any number of readers.
#[derive(Debug, Default)]
pub struct Watermark(AtomicU64);

impl Watermark {
    /// Creates a watermark at `offset`.
    #[must_use]
    pub const fn new(offset: Offset) -> Self {
        Self(AtomicU64::new(offset.get()))
    }

    /// Returns the position. Everything that was written before the watermark was advanced to it is then visible.
    #[must_use]
    pub fn get(&self) -> Offset {
        Offset::new(self.0.load(Ordering::Acquire)).unwrap_or(Offset::MAX)
    }

    /// Advances the watermark to `offset` if that is further ahead. Returns whether it moved.
    pub fn advance(&self, offset: Offset) -> bool {
        self.0.fetch_max(offset.get(), Ordering::AcqRel) < offset.get()
    }
}

/// Snapshot of the four positions of a partition.
///
/// They are read in the order of the inequality, so a value may be older than those after it, but never newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Watermarks {
    /// First offset that is still kept.
    pub log_start: Offset,
    /// The high watermark: the first offset that is not committed.
    pub committed: Offset,
    /// First offset that is not durable on this disk.
    pub flushed: Offset,
    /// Next offset to be written.
    pub log_end: Offset,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watermark_never_goes_back() {
        let mark = Watermark::default();
        assert!(mark.advance(Offset::ZERO.saturating_add(9)));
        assert!(!mark.advance(Offset::ZERO.saturating_add(4)));
        assert_eq!(mark.get().get(), 9);
    }
}
