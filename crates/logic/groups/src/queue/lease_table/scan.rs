//! Scanning: selects the part of the log to read next, and takes the messages found there.

use highwater_types::{Holes, Offset, OffsetRange};

use super::LeaseTable;
use super::slots::Slot;
use super::step::{Step, View};
use crate::queue::command::{Context, Decision};
use crate::queue::config::QueueConfig;
use crate::queue::entry::{Attempt, DeathCause, DropCause, Entry};
use crate::queue::ids::{Reason, WorkerId};
use crate::queue::image::Queue;
use crate::queue::limits;
use crate::queue::message::{Message, Scan, Unreadable};
use crate::queue::ranges::RangeSet;
use crate::queue::record::Change;

impl LeaseTable {
    /// Returns the part of the log to read next; `None` while enough messages are deliverable, the window is full, or
    /// the log has no more. Done messages are skipped, however many they are.
    pub fn next_scan(&self, queue: &Queue, context: &Context) -> Option<OffsetRange> {
        let view = View { queue, context };
        if let Some(first) = self.rescans.first() {
            let end = first.end.min(first.start.saturating_add(limits::SCAN_OFFSETS_MAX));
            return Some(OffsetRange::new(first.start, end));
        }
        let (start, room) = (self.next_unscanned(queue), self.scan_limit(view));
        if room == 0 || start >= context.log_end {
            return None;
        }
        let room = u64::try_from(room).unwrap_or(u64::MAX).min(limits::SCAN_OFFSETS_MAX);
        let end = start.saturating_add(room).min(context.log_end);
        // Urgent messages that are done leave many short ranges. Reading past them is cheaper than a read for each gap.
        let done = queue.done().from(start).take_while(|done| done.start < end);
        let mut long = done.filter(|done| usize::try_from(done.len()).is_ok_and(|len| len >= limits::SCAN_OFFSETS_MIN));
        Some(OffsetRange::new(start, long.next().map_or(end, |done| done.start)))
    }

    /// Returns whether all messages before `end` are scanned.
    pub fn has_scanned_to(&self, queue: &Queue, end: Offset) -> bool {
        self.rescans.is_empty() && self.next_unscanned(queue) >= end
    }

    /// Returns how many messages may be scanned now. Scanning starts when half of the look-ahead is used up, refills
    /// it, and stops at the limit of the window.
    fn scan_limit(&self, view: View<'_>) -> usize {
        let ([ready, ..], look_ahead) = (self.slots.counts, view.config().look_ahead);
        let ready = if self.cursor < self.claimed_end { 0 } else { ready };
        // At the limit of dead messages nothing is delivered, and scanning could find unreadable messages, which are
        // dead too.
        if ready.saturating_mul(2) > look_ahead || view.is_dead_full() || self.is_full(view) {
            return 0;
        }
        let reserve = Self::reserve(view).saturating_sub(self.slots.len());
        let of_window = view.config().entries_max.saturating_sub(self.weight(view)).max(reserve);
        of_window.min(look_ahead - ready)
    }

    /// Takes a part of the log that was read. A part that is no longer wanted changes nothing.
    pub fn offer(&mut self, queue: &Queue, scan: &Scan, context: &Context) -> Decision {
        let mut step = Step::new(&self.group, queue, context);
        let next = self.next_unscanned(queue);
        // Offsets without messages take no room, however many they are.
        let offsets_max =
            if scan.messages.is_empty() && scan.unreadable.is_empty() { u64::MAX } else { limits::SCAN_OFFSETS_MAX };
        let end = scan.range.end.min(next.saturating_add(offsets_max)).min(context.log_end);
        let mut accepted: Vec<OffsetRange> = self.rescans.take(scan.range);
        if scan.range.start <= next && next < end {
            accepted.push(OffsetRange::new(next, end));
            self.cursor = end;
        }
        let mut absent = RangeSet::default();
        for range in accepted {
            let inside = scan.messages.iter().filter(|message| range.contains(message.offset));
            let unreadable = scan.unreadable.iter().filter(|unreadable| range.contains(unreadable.offset));
            // Sorts the offsets instead of relying on the caller's order: an offset that looks absent is dropped for
            // good.
            let mut present: Vec<_> = inside.clone().map(|message| message.offset).collect();
            present.extend(unreadable.clone().map(|unreadable| unreadable.offset));
            present.sort_unstable();
            let mut expected = range.start;
            for offset in present {
                add_open(&mut absent, queue, expected, offset);
                expected = offset.saturating_add(1);
            }
            add_open(&mut absent, queue, expected, range.end);
            inside.for_each(|message| self.add_scanned(step.view, message));
            unreadable.for_each(|unreadable| self.reject_unreadable(&mut step, unreadable));
        }

        if !absent.is_empty() {
            step.record(Change::Dropped { cause: DropCause::Absent, ranges: absent.iter().collect() });
        }
        step.finish()
    }

    pub(super) fn add_scanned(&mut self, view: View<'_>, message: &Message) {
        let offset = message.offset;
        let is_dead = view.queue.entry(offset).is_some_and(Entry::is_dead);
        if is_dead || view.queue.is_done(offset) || self.slots.get(offset).is_some() {
            return;
        }
        let is_redriven = view.queue.entry(offset).is_some_and(|entry| entry.is_redriven);
        let expires_at = message.expires_at.filter(|_| !is_redriven);
        self.slots.insert(Slot::new(&Message { expires_at, ..*message }));
        // A message with a record in flight is placed when that record is committed.
        if !self.locked.remove(&offset) {
            self.index(view, offset, message.deliver_at, None);
        }
    }

    /// Declares an unreadable message dead and records the reason: no worker could process it, and others wait behind
    /// it.
    fn reject_unreadable(&mut self, step: &mut Step<'_>, unreadable: &Unreadable) {
        let (offset, queue) = (unreadable.offset, step.view.queue);
        let entry = queue.entry(offset);
        if entry.is_some_and(Entry::is_dead) || queue.is_done(offset) || self.slots.get(offset).is_some() {
            return;
        }
        if !self.locked.insert(offset) {
            // Another record about it is in flight; its commit schedules the message for another scan.
            return;
        }
        let (at, attempts) = (step.view.wall(), entry.map_or(0, |entry| entry.attempts).saturating_add(1));
        let attempt = Attempt {
            number: entry.map_or(1, Entry::next_number),
            worker: WorkerId::unknown(),
            started_at: at,
            duration_ms: 0,
            reason: Reason::new(&format!("its record cannot be read: {}", unreadable.reason)),
        };
        let cause = DeathCause::Rejected;
        step.record(Change::Died { offset, attempts, cause, at, attempt: Some(attempt) });
    }

    /// Returns how many messages are neither done nor dead and not scanned yet.
    pub(super) fn unscanned_count(&self, queue: &Queue, context: &Context, holes: &Holes) -> u64 {
        let again: u64 =
            self.rescans.within(OffsetRange::new(Offset::ZERO, self.cursor)).map(|range| range.len()).sum();
        let ahead = self.slots.range(OffsetRange::new(self.cursor, Offset::MAX)).count();
        let open = queue.open_between(self.cursor, context.log_end, holes).saturating_add(again);
        open.saturating_sub(u64::try_from(ahead).unwrap_or(u64::MAX))
    }

    /// Returns the first offset that is neither scanned nor done.
    fn next_unscanned(&self, queue: &Queue) -> Offset {
        queue.first_unfinished(self.cursor)
    }

    /// Returns whether the window is full. A reserve of messages may always be scanned, because only acks of scanned
    /// messages merge the ranges of done ones.
    pub(super) fn is_full(&self, view: View<'_>) -> bool {
        let entries_max = view.config().entries_max;
        let least = limits::SCAN_OFFSETS_MIN.min(entries_max / 8);
        self.weight(view).saturating_add(least) >= entries_max && self.slots.len() >= Self::reserve(view)
    }

    /// Returns the size of the window: scanned messages, entries that are not dead (dead ones have a limit of their
    /// own), and ranges of done messages.
    pub(super) fn weight(&self, view: View<'_>) -> usize {
        let queue = view.queue;
        self.slots.len() + queue.entries_count() - queue.dead_count() + queue.done().len()
    }

    fn reserve(view: View<'_>) -> usize {
        limits::SLOTS_MIN.min(view.config().entries_max / 2).max(1)
    }
}

/// Adds the offsets from `start` to `end` that are not done.
fn add_open(set: &mut RangeSet, queue: &Queue, start: Offset, end: Offset) {
    if start < end {
        queue.unfinished(OffsetRange::new(start, end)).for_each(|range| _ = set.insert(range));
    }
}

/// Returns the settings on which the result of a scan depends.
pub(super) fn settings_of(config: &QueueConfig) -> (bool, Option<u64>) {
    (config.reads_uncommitted(), config.ttl_ms)
}
