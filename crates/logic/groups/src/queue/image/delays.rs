//! The index of delayed messages as a leader has recorded it, so that the next one need not read them again.
//!
//! Invariants:
//! - Spans do not overlap.
//! - A span says only what the headers of its messages say, so it never becomes wrong. One that is missing, or whose
//!   time is too early, costs a read of the log.

use highwater_types::{Offset, OffsetRange, Timestamp, message};

use super::Queue;

/// A part of the log in which no message is deliverable or expires before a time. Messages that are done or have an entry
/// do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DelayedSpan {
    /// The number of its offsets.
    pub length: u64,
    pub due: Timestamp,
}

message! { DelayedSpan { length = 1, due = 2 } }

impl DelayedSpan {
    fn range(self, start: Offset) -> OffsetRange {
        OffsetRange::new(start, start.saturating_add(self.length))
    }
}

impl Queue {
    /// Returns the recorded spans with their times, by offset.
    pub fn delayed_spans(&self) -> impl Iterator<Item = (OffsetRange, Timestamp)> {
        self.delays.iter().map(|(start, span)| (span.range(*start), span.due))
    }

    /// Adds a span in place of those that it overlaps.
    pub(super) fn note_delay(&mut self, start: Offset, span: DelayedSpan) {
        let range = span.range(start);
        self.remove_delays(range, |_, _| true);
        if self.first_unfinished(start) < range.end {
            self.delays.insert(start, span);
        }
    }

    /// Removes the spans whose last messages were in a range that is done.
    pub(super) fn forget_delays(&mut self, range: OffsetRange) {
        self.remove_delays(range, |queue, span| queue.first_unfinished(span.start) >= span.end);
    }

    fn remove_delays(&mut self, range: OffsetRange, is_removed: fn(&Self, OffsetRange) -> bool) {
        let before = self.delays.range(..range.end).rev().map(|(start, span)| span.range(*start));
        let overlapping = before.take_while(|span| span.end > range.start);
        for span in overlapping.filter(|span| is_removed(self, *span)).collect::<Vec<_>>() {
            self.delays.remove(&span.start);
        }
    }
}
