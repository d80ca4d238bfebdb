//! The index of the delayed messages that wait on disk: their offsets, and spans of the log in the order of their times.
//!
//! Invariant: each of these messages lies in exactly one span, whose time is not later than its own.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{Offset, OffsetRange, Timestamp};

use crate::queue::memory::SPAN_BYTES;
use crate::queue::ranges::RangeSet;

/// The cost at which a span is full. All of it is read when one of its messages is due. Costs are in bytes.
const SPAN_COST_MAX: u64 = 256 << 10;
/// The cost of decoding a message, however small it is.
const MESSAGE_COST: u64 = 512;
/// The cost of a separate read, for a message that is far from the previous one.
const READ_COST: u64 = 8 << 10;

#[derive(Clone, Copy, Debug)]
struct Span {
    end: Offset,
    due: Timestamp,
    cost: u64,
}

#[derive(Debug, Default)]
pub(super) struct DelayIndex {
    offsets: RangeSet,
    spans: BTreeMap<Offset, Span>,
    by_time: BTreeSet<(Timestamp, Offset)>,
    /// The starts of the spans that differ from those in the image.
    pub(super) unrecorded: BTreeSet<Offset>,
    /// The cost of the messages that were added since spans were last recorded.
    pub(super) unrecorded_cost: u64,
}

impl DelayIndex {
    /// Creates the index of these offsets, which lie in these spans.
    pub(super) fn new(offsets: RangeSet, spans: impl Iterator<Item = (OffsetRange, Timestamp)>) -> Self {
        let full = |(range, due): (OffsetRange, _)| (range.start, Span { end: range.end, due, cost: SPAN_COST_MAX });
        let spans: BTreeMap<_, _> = spans.map(full).collect();
        let by_time = spans.iter().map(|(start, span)| (span.due, *start)).collect();
        Self { offsets, spans, by_time, ..Self::default() }
    }

    pub(super) const fn offsets(&self) -> &RangeSet {
        &self.offsets
    }

    pub(super) fn bytes(&self) -> usize {
        self.offsets.bytes() + self.spans.len() * 2 * SPAN_BYTES
    }

    pub(super) fn next_due(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(due, _)| *due)
    }

    /// Returns the last span that begins at or before an offset.
    pub(super) fn span_at(&self, offset: Offset) -> Option<(OffsetRange, Timestamp)> {
        self.spans.range(..=offset).next_back().map(|(start, span)| (OffsetRange::new(*start, span.end), span.due))
    }

    /// Returns the spans in the order of their times.
    pub(super) fn spans(&self) -> impl Iterator<Item = (OffsetRange, Timestamp)> {
        self.by_time.iter().filter_map(|(_, start)| self.span_at(*start))
    }

    /// Adds a message of about this size.
    pub(super) fn add(&mut self, offset: Offset, due: Timestamp, bytes: u64) {
        let (end, own_cost) = (offset.saturating_add(1), bytes.max(MESSAGE_COST));
        self.offsets.insert(OffsetRange::new(offset, end));
        let before = self.spans.range(..=offset).next_back();
        let open = before.filter(|(_, span)| offset < span.end || span.cost < SPAN_COST_MAX);
        let start = open.map_or(offset, |(start, _)| *start);
        let span = self.spans.entry(start).or_insert(Span { end, due, cost: 0 });
        if due < span.due || span.cost == 0 {
            self.by_time.remove(&(span.due, start));
            self.by_time.insert((due, start));
        }
        let cost = own_cost + offset.records_since(span.end).saturating_mul(bytes.max(1)).min(READ_COST);
        *span = Span { end: span.end.max(end), due: span.due.min(due), cost: span.cost.saturating_add(cost) };
        self.unrecorded.insert(start);
        self.unrecorded_cost = self.unrecorded_cost.saturating_add(cost);
    }

    /// Removes the messages in a range.
    pub(super) fn remove(&mut self, range: OffsetRange) {
        self.offsets.remove(range);
        let overlapping = self.spans.range(..range.end).rev().take_while(|(_, span)| span.end > range.start);
        let spans = overlapping.map(|(start, span)| (OffsetRange::new(*start, span.end), span.due));
        for (span, due) in spans.filter(|(span, _)| !self.offsets.overlaps(*span)).collect::<Vec<_>>() {
            self.spans.remove(&span.start);
            self.by_time.remove(&(due, span.start));
            self.unrecorded.remove(&span.start);
        }
    }

    /// Moves the messages of the spans that are due at a time into a set.
    pub(super) fn take_due(&mut self, at: Timestamp, into: &mut RangeSet) {
        let mut due: Vec<OffsetRange> = self.spans().take_while(|(_, due)| *due <= at).map(|(span, _)| span).collect();
        due.sort_unstable_by_key(|span| span.start);
        for span in due {
            into.extend(self.offsets.within(span));
            self.remove(span);
        }
    }
}
