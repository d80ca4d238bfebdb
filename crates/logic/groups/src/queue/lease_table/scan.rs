//! Scanning: selects the part of the log to read next, and takes the messages found there.

use highwater_types::queue::TenantHeader;
use highwater_types::{Holes, Offset, OffsetRange};

use super::LeaseTable;
use super::step::{Step, View};
use crate::queue::command::{Context, Decision};
use crate::queue::config::QueueConfig;
use crate::queue::entry::{Attempt, DeathCause, DropCause, Entry};
use crate::queue::ids::{Reason, WorkerId};
use crate::queue::image::Queue;
use crate::queue::limits;
use crate::queue::message::{Message, Scan, Unreadable};
use crate::queue::ranges::{RangeSet, from_sorted};
use crate::queue::record::Change;

impl LeaseTable {
    /// Returns the part of the log to read next; `None` while enough messages are deliverable, the window is full, or
    /// the log has no more. Done messages are skipped, however many they are.
    pub fn next_scan(&self, queue: &Queue, context: &Context) -> Option<OffsetRange> {
        let view = View { queue, context };
        let scannable_end = self.scannable_end(view)?;
        if !self.rescans.is_empty() {
            return self.next_rescan(view);
        }
        let (start, room) = (self.next_unscanned(queue), self.scan_limit(view));
        if room == 0 || start >= scannable_end {
            return None;
        }
        let room = u64::try_from(room).unwrap_or(u64::MAX).min(limits::SCAN_OFFSETS_MAX);
        let end = start.saturating_add(room).min(scannable_end);
        // Urgent messages that are done leave many short ranges. Reading past them is cheaper than a read for each gap.
        let done = queue.done().from(start).take_while(|done| done.start < end);
        let mut long = done.filter(|done| usize::try_from(done.len()).is_ok_and(|len| len >= limits::SCAN_OFFSETS_MIN));
        Some(OffsetRange::new(start, long.next().map_or(end, |done| done.start)))
    }

    /// Returns the first messages to scan again, together with those close behind them.
    fn next_rescan(&self, view: View<'_>) -> Option<OffsetRange> {
        let start = self.rescans.first()?.start;
        let room = if self.round.is_some() { self.round_limit(view, start) } else { usize::MAX };
        let room = u64::try_from(room).unwrap_or(u64::MAX).min(limits::SCAN_OFFSETS_MAX);
        let reach = |end: &mut Offset, range: OffsetRange| {
            (range.start.records_since(std::mem::replace(end, range.end)) <= limits::RESCAN_GAP_MAX)
                .then_some(range.end)
        };
        let end = self.rescans.within(OffsetRange::new(start, start.saturating_add(room))).scan(start, reach).last()?;
        Some(OffsetRange::new(start, end))
    }

    /// Returns how many messages of a round may be scanned now. They may exceed the look-ahead, so that an urgent one does not
    /// wait for a backlog.
    fn round_limit(&self, view: View<'_>, start: Offset) -> usize {
        // The due messages of a tenant at its limit must not keep those of others on disk.
        let is_awaited = start < self.claimed_end || self.tenants.has_limits();
        let ready = if is_awaited { 0 } else { self.slots.ready_in_order() };
        let has_enough = ready > view.look_ahead() + view.delayed_slots_max();
        if has_enough || view.is_dead_full() || self.next_expired(view).is_some() {
            return 0;
        }
        // Delayed slots wait for the end of the round, so they must not keep it from ending.
        let reserve = Self::reserve(view).saturating_sub(self.slots.len() - self.delivery_times.len());
        if self.is_full(view) { reserve } else { view.entries_max().saturating_sub(self.weight(view)).max(reserve) }
    }

    /// Returns whether all messages before `end` are scanned.
    pub fn has_scanned_to(&self, queue: &Queue, end: Offset) -> bool {
        self.rescans.is_empty() && self.next_unscanned(queue) >= end
    }

    /// Returns how many messages may be scanned now. Scanning starts when half of the look-ahead is used up, refills
    /// it, and stops at the limit of the window.
    pub(super) fn scan_limit(&self, view: View<'_>) -> usize {
        let look_ahead = view.look_ahead();
        let ready = if self.is_cursor_awaited() { 0 } else { self.slots.ready_in_order() };
        // At the limit of dead messages nothing is delivered, and scanning could find unreadable messages, which are
        // dead too.
        if ready.saturating_mul(2) > look_ahead || view.is_dead_full() || self.is_full(view) {
            return 0;
        }
        let reserve = Self::reserve(view).saturating_sub(self.slots_in_window(view));
        let of_window = view.entries_max().saturating_sub(self.weight(view)).max(reserve);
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
        self.review_round(step.view);
        let mut accepted: RangeSet = self.rescans.take(scan.range).into_iter().collect();
        let is_next = scan.range.start <= next && next < end;
        if is_next {
            accepted.insert(OffsetRange::new(next, end));
            self.cursor = end;
        }
        // With tenants, most of these messages were done ahead of their turn.
        let open: Vec<OffsetRange> = accepted.iter().flat_map(|range| queue.unfinished(range)).collect();
        let is_open = |offset: Offset| {
            open.get(open.partition_point(|range| range.end <= offset)).is_some_and(|range| range.start <= offset)
        };
        for message in scan.messages.iter().filter(|message| is_open(message.offset)) {
            self.add_scanned(step.view, message, scan.record_bytes);
        }
        for unreadable in scan.unreadable.iter().filter(|unreadable| is_open(unreadable.offset)) {
            self.reject_unreadable(&mut step, unreadable);
        }
        if is_next {
            self.pass_tenants(OffsetRange::new(next, end));
        }
        self.review_round(step.view);
        // Rounds and the cursor take turns.
        for _ in 0..if is_next { limits::SCAN_OFFSETS_MAX } else { 0 } {
            if !self.end_delay(step.view) {
                break;
            }
        }
        let absent = absent(scan, &open);
        if !absent.is_empty() {
            self.absent.extend(absent.iter().copied());
            step.record(Change::Dropped { cause: DropCause::Absent, ranges: absent });
        }
        step.finish()
    }

    pub(super) fn add_scanned(&mut self, view: View<'_>, message: &Message, bytes: u64) {
        let offset = message.offset;
        let is_dead = view.queue.entry(offset).is_some_and(Entry::is_dead);
        let is_known = self.slots.get(offset).is_some() || self.delayed_on_disk().range_of(offset).is_some();
        if is_dead || is_known || view.queue.is_done(offset) {
            return;
        }
        self.note_timestamp(view, message);
        let is_redriven = view.queue.entry(offset).is_some_and(|entry| entry.is_redriven);
        let expires_at = message.expires_at.filter(|_| !is_redriven);
        let (is_locked, until) = (self.locked.remove(&offset), self.waits_until(view, message));
        if !is_locked && until.is_some_and(|until| self.leave_on_disk(view, message, until, bytes)) {
            return;
        }
        let slot = self.add_slot(&Message { expires_at, ..*message });
        match until {
            // Later messages with its key have to wait, as they did under the leader that reserved it.
            _ if is_locked && view.queue.is_reserved(offset) => {
                if let Some(key) = self.key_of(&slot).filter(|key| !self.keys.hold(*key, offset)) {
                    self.keys.wait(key, offset);
                }
            }
            // A message with a record in flight is placed when that record is committed.
            _ if is_locked => {}
            Some(until) => self.delay(view, slot, until),
            None => self.index(view, offset, message.deliver_at, None),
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
        step.record_death(offset, attempts, DeathCause::Rejected, attempt);
    }

    /// Returns how many messages are neither done nor dead and not scanned yet.
    pub(super) fn unscanned_count(&self, queue: &Queue, context: &Context, holes: &Holes) -> u64 {
        let again = self.rescans.offsets_within(OffsetRange::new(Offset::ZERO, self.cursor));
        let rest = OffsetRange::new(self.cursor, Offset::MAX);
        let ahead = self.slots.range(rest).count() as u64 + self.delayed_on_disk().offsets_within(rest);
        let foreign = self.backlog.foreign.count(queue, rest);
        queue.open_between(self.cursor, context.log_end, holes).saturating_add(again).saturating_sub(ahead + foreign)
    }

    /// Returns the first offset that is neither scanned nor done.
    fn next_unscanned(&self, queue: &Queue) -> Offset {
        queue.first_unfinished(self.cursor)
    }

    /// Returns whether the window is full. A reserve of messages may always be scanned, because only acks of scanned
    /// messages merge the ranges of done ones.
    pub(super) fn is_full(&self, view: View<'_>) -> bool {
        // Delayed messages on disk take no room in the window, but scattered ones do take memory.
        if view.lacks_memory() && self.delayed_on_disk().len() > limits::DELAYED_SLOTS_MAX {
            return true;
        }
        let entries_max = view.entries_max();
        let least = limits::SCAN_OFFSETS_MIN.min(entries_max / 8);
        self.weight(view).saturating_add(least) >= entries_max && self.slots_in_window(view) >= Self::reserve(view)
    }

    /// Returns the size of the window: scanned messages, entries that are not dead (dead ones have a limit of their
    /// own), and ranges of done messages, except one for each delayed message.
    pub(super) fn weight(&self, view: View<'_>) -> usize {
        let queue = view.queue;
        let ranges = queue.done().len().saturating_sub(self.delayed_count().min(limits::DELAYED_RANGES_MAX));
        self.slots_in_window(view) + queue.entries_count() - queue.dead_count()
            + ranges.saturating_sub(self.rescans.len())
    }

    fn slots_in_window(&self, view: View<'_>) -> usize {
        self.slots.len() - self.delivery_times.len().min(view.delayed_slots_max())
    }

    fn reserve(view: View<'_>) -> usize {
        limits::SLOTS_MIN.min(view.entries_max() / 2).max(1)
    }
}

/// Returns the parts of some ranges in which a scan found no message.
fn absent(scan: &Scan, ranges: &[OffsetRange]) -> Vec<OffsetRange> {
    let mut present: Vec<Offset> = scan.messages.iter().map(|message| message.offset).collect();
    present.extend(scan.unreadable.iter().map(|unreadable| unreadable.offset));
    // Sorts the offsets instead of relying on the caller's order: an offset that looks absent is dropped for good.
    present.sort_unstable();
    let present: RangeSet = from_sorted(present).into_iter().collect();
    ranges.iter().flat_map(|range| present.missing(*range)).collect()
}

/// The settings on which the result of a scan depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Settings {
    reads_uncommitted: bool,
    ttl_ms: Option<u64>,
    replaces: bool,
    pub(super) tenant_header: TenantHeader,
}

impl Settings {
    pub(super) fn of(config: &QueueConfig) -> Self {
        Self {
            reads_uncommitted: config.reads_uncommitted(),
            ttl_ms: config.ttl_ms,
            replaces: config.replaces(),
            tenant_header: config.tenant_header,
        }
    }
}
