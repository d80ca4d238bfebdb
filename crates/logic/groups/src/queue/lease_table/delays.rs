//! Delayed messages. A few have slots. The others wait on disk, and are scanned again when their span is due.
//!
//! Spans are read in rounds. A round takes all that are due at one time, together with the slots that are due, and scans
//! them by offset.
//!
//! Invariants:
//! - No delayed message becomes deliverable before another one that has a lower offset and no later time.
//! - The slots of delayed messages are bounded, and take no room in the window. Rescheduled messages do take room, and so do
//!   those whose delays keep order.

use std::collections::BTreeMap;

use highwater_types::{Offset, OffsetRange, Timestamp};

use super::LeaseTable;
use super::delay_index::DelayIndex;
use super::slots::State;
use super::step::{Step, View};
use crate::queue::command::{Context, Decision};
use crate::queue::image::{DelayedSpan, Queue};
use crate::queue::limits;
use crate::queue::message::Message;
use crate::queue::ranges::{RangeSet, from_sorted};
use crate::queue::record::Change;

impl View<'_> {
    /// Returns how many delayed messages may have slots outside the window.
    pub(super) fn delayed_slots_max(&self) -> usize {
        if self.config().delays_keep_order { 0 } else { limits::DELAYED_SOON_MAX.min(self.entries_max() / 4) }
    }
}

impl LeaseTable {
    /// Returns the delayed messages that have no slots. Their times and priorities have to be read from their records.
    pub const fn delayed_on_disk(&self) -> &RangeSet {
        self.delays.offsets()
    }

    /// Returns the parts of the log that hold them, each with a time before which none is due, the earliest first.
    pub fn delayed_spans(&self) -> impl Iterator<Item = (OffsetRange, Timestamp)> {
        self.delays.spans()
    }

    pub(super) fn delayed_count(&self) -> usize {
        self.delivery_times
            .len()
            .saturating_add(usize::try_from(self.delayed_on_disk().offsets()).unwrap_or(usize::MAX))
    }

    /// Returns the delivery time of a scanned message if it has to wait: for that time, or for an earlier message.
    pub(super) fn waits_until(&self, view: View<'_>, message: &Message) -> Option<Timestamp> {
        let at = message.deliver_at.filter(|_| !view.config().delays_keep_order)?;
        let is_due = match self.round {
            Some(round) => at <= round && self.rescans.first().is_none_or(|first| first.start > message.offset),
            None => self.next_delivery().is_none_or(|next| at < next),
        };
        Some(at).filter(|at| !(is_due && *at <= view.wall()) && view.queue.entry(message.offset).is_none())
    }

    /// Leaves a delayed message on disk unless there is a slot for it, and returns whether it did.
    pub(super) fn leave_on_disk(&mut self, view: View<'_>, message: &Message, until: Timestamp, bytes: u64) -> bool {
        let slots_max = match until.ms_since(view.wall()) <= limits::DELAYED_SOON_MS {
            true => view.delayed_slots_max(),
            false => view.delayed_slots_max().min(limits::DELAYED_SLOTS_MAX),
        };
        let expires_at = message.expires_at.unwrap_or(Timestamp::MAX);
        let is_left = self.delivery_times.len() >= slots_max && expires_at > view.wall();
        if is_left {
            self.delays.add(message.offset, until.min(expires_at), bytes);
        }
        is_left
    }

    /// Returns the earliest time of a delayed message.
    fn next_delivery(&self) -> Option<Timestamp> {
        self.delivery_times.first().map(|(at, _)| *at).into_iter().chain(self.delays.next_due()).min()
    }

    /// Returns when [`LeaseTable::end_delay`] has work; `None` also while that depends on a scan.
    pub(super) fn next_end_of_delay(&self) -> Option<Timestamp> {
        let needs_scan = |at: &Timestamp| self.round.is_some() || self.delays.next_due() == Some(*at);
        self.next_delivery().filter(|at| self.rescans.is_empty() || !needs_scan(at))
    }

    /// Makes the next delayed message deliverable or begins a round, and returns whether either was due.
    pub(super) fn end_delay(&mut self, view: View<'_>) -> bool {
        self.review_round(view);
        let Some(at) = self.next_end_of_delay().filter(|at| *at <= view.wall()) else { return false };
        match self.delivery_times.first().copied().filter(|_| self.delays.next_due() != Some(at)) {
            Some((_, offset)) => {
                self.unindex(offset, State::LOCKED);
                self.index(view, offset, Some(at), None);
            }
            None => self.begin_round(view),
        }
        true
    }

    fn begin_round(&mut self, view: View<'_>) {
        self.delays.take_due(view.wall(), &mut self.rescans);
        let due = self.delivery_times.iter().take_while(|(at, _)| *at <= view.wall());
        let mut offsets: Vec<Offset> = due.map(|(_, offset)| *offset).collect();
        offsets.sort_unstable();
        offsets.iter().for_each(|offset| self.remove(view, *offset));
        self.rescans.extend(from_sorted(offsets));
        self.round = Some(view.wall());
    }

    /// Ends a round that has nothing left to scan, and follows a clock that was set back.
    pub(super) fn review_round(&mut self, view: View<'_>) {
        self.round = self.round.filter(|_| !self.rescans.is_empty()).map(|round| round.min(view.wall()));
    }

    /// Moves the cursor past the spans in the image. The other messages before it are scanned in a first round.
    pub(super) fn adopt_delays(&mut self, view: View<'_>) {
        let queue = view.queue;
        let spans = || queue.delayed_spans().take_while(|(span, _)| span.end <= view.context.log_end);
        if spans().next().is_none() || view.config().delays_keep_order {
            return;
        }
        self.delays = DelayIndex::new(spans().flat_map(|(span, _)| queue.unfinished(span)).collect(), spans());
        for (span, _) in spans() {
            self.rescans.extend(queue.unfinished(OffsetRange::new(self.cursor, span.start)));
            self.cursor = self.cursor.max(span.end);
        }
        let passed = OffsetRange::new(Offset::ZERO, self.cursor);
        for range in from_sorted(queue.entries(passed).map(|(offset, _)| offset)) {
            self.delays.remove(range);
            self.rescans.insert(range);
        }
        let known =
            queue.dead(passed).map(|(offset, _)| offset).chain(self.slots.range(passed).map(|slot| slot.offset));
        for range in from_sorted(known) {
            self.delays.remove(range);
            self.rescans.remove(range);
        }
        self.begin_round(view);
    }

    /// Returns whether a new leader would have to read so much that [`LeaseTable::record_delays`] is worth its record.
    pub const fn has_delays_to_record(&self) -> bool {
        self.delays.unrecorded_cost >= limits::DELAYS_RECORD_BYTES
    }

    /// Records the spans that have changed, for the next leader. Needs feature level 15.
    pub fn record_delays(&mut self, queue: &Queue, context: &Context) -> Decision {
        let mut step = Step::new(&self.group, queue, context);
        let changed = self.delays.unrecorded.iter().filter_map(|start| Some((*start, self.recordable(queue, *start)?)));
        let spans: BTreeMap<Offset, DelayedSpan> = changed.take(limits::DELAYS_RECORD_SPANS_MAX).collect();
        self.delays.unrecorded.retain(|start| !spans.contains_key(start));
        self.delays.unrecorded_cost = 0;
        // After a restart of the queue group, the messages that are done now would count as delayed.
        if !spans.is_empty() && !self.is_deleted {
            step.record(Change::Delayed { spans });
        }
        step.finish()
    }

    /// Returns a span as the image takes it; `None` while it may have a message that is not delayed.
    fn recordable(&self, queue: &Queue, start: Offset) -> Option<DelayedSpan> {
        let is_scanned = |range: OffsetRange| range.end <= self.cursor && !self.rescans.overlaps(range);
        let (range, mut due) = self.delays.span_at(start).filter(|(range, _)| is_scanned(*range))?;
        for slot in self.slots.range(range).filter(|slot| queue.entry(slot.offset).is_none()) {
            let State::Delayed { until } = slot.state else { return None };
            due = due.min(until).min(slot.expires_at().unwrap_or(until));
        }
        Some(DelayedSpan { length: range.len(), due })
    }
}
