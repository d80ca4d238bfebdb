//! Priorities over the whole backlog. When the look-ahead is full, the rest of the log is only indexed by priority, and
//! messages that outrank the deliverable ones are scanned ahead of their turn.
//!
//! Owns: the ranges beyond the cursor that are not scanned for each priority yet.
//!
//! Invariants:
//! - A message whose order matters is never scanned ahead: an earlier one with its key may not be scanned yet.
//! - Scanning ahead only adds slots. The cursor passes every offset later, so a wrong index delays but loses nothing.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::foreign::ForeignRecords;
use super::slots::State;
use super::step::{Step, View};
use crate::queue::command::{Context, Decision};
use crate::queue::config::Order;
use crate::queue::ids::Priority;
use crate::queue::image::Queue;
use crate::queue::limits;
use crate::queue::message::{Message, Scan};
use crate::queue::priorities::PriorityIndex;
use crate::queue::record::Change;
use crate::queue::tenant_runs::TenantRuns;

/// What a part of the log is scanned for ahead of its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ahead {
    Priority(Priority),
    /// The tenants that are short of deliverable messages.
    Tenants,
    /// The messages that replace earlier ones with their keys.
    Keys,
}

#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) unscanned: PriorityIndex,
    pub(super) foreign: ForeignRecords,
    /// The end of the last range that was scanned ahead.
    pub(super) scanned_to: Offset,
    /// The end of the last range that was scanned for tenants.
    pub(super) swept_to: Offset,
    /// The reading that a new leader would have to repeat, in offsets and in bytes.
    unrecorded: (u64, u64),
}

impl Backlog {
    pub(super) fn new(queue: &Queue) -> Self {
        // The recorded index covers only a part of the log in which no message has the default header of tenants.
        let is_valid = queue.config().tenant_header.is_default();
        Self {
            unscanned: if is_valid { queue.priorities().clone() } else { PriorityIndex::default() },
            swept_to: Offset::ZERO,
            foreign: ForeignRecords::default(),
            scanned_to: Offset::ZERO,
            unrecorded: (0, 0),
        }
    }
}

impl LeaseTable {
    /// Returns the part of the log to index next; `None` while scanning in order keeps up with the log.
    pub fn next_to_index(&self, queue: &Queue, context: &Context) -> Option<OffsetRange> {
        let start = queue.first_unfinished(self.backlog.unscanned.end().max(self.cursor));
        let view = View { queue, context };
        if start >= context.log_end
            || !self.has_backlog(view) && self.scan_limit(view) > 0
            || self.tenants.is_index_full()
        {
            return None;
        }
        Some(OffsetRange::new(start, context.log_end))
    }

    /// Takes the index of a part of the log, which has a size of `bytes`.
    pub fn offer_index(
        &mut self,
        queue: &Queue,
        index: &PriorityIndex,
        runs: &TenantRuns,
        bytes: u64,
        context: &Context,
    ) {
        self.offer_runs(View { queue, context }, runs);
        let (offsets_before, bytes_before) = self.backlog.unrecorded;
        let offsets = index.end().records_since(self.backlog.unscanned.end().max(self.cursor));
        self.backlog.unrecorded = (offsets_before.saturating_add(offsets), bytes_before.saturating_add(bytes));
        self.backlog.unscanned.add_all(index);
    }

    /// Returns the part of the backlog to scan next ahead of its turn, and what for.
    pub fn next_scan_ahead(&self, queue: &Queue, context: &Context) -> Option<(Ahead, OffsetRange)> {
        let view = View { queue, context };
        if let Some(range) = self.next_scan_for_keys(view) {
            return Some((Ahead::Keys, range));
        }
        if self.backlog.unscanned.end() <= self.cursor || !self.has_backlog(view) {
            return None;
        }
        match self.next_urgent_scan(view) {
            Some((priority, range)) => Some((Ahead::Priority(priority), range)),
            None => Some((Ahead::Tenants, self.next_scan_for_tenants(view)?)),
        }
    }

    /// Returns the highest priority that has few deliverable messages and more in the backlog, with the part of the log
    /// to scan for it.
    fn next_urgent_scan(&self, view: View<'_>) -> Option<(Priority, OffsetRange)> {
        let mut ready = 0;
        for priority in self.highest_priority().descending() {
            ready += self.tenants.ready().count(priority);
            // Messages that are done out of order take room in the window. Each priority leaves some to higher ones.
            let room = view.entries_max().saturating_mul(usize::from(priority.min(Priority::MAX).get()) + 11) / 20;
            if ready.saturating_mul(2) > view.look_ahead() || self.weight(view) >= room {
                return None;
            }
            let offsets_max = u64::try_from(room - self.weight(view)).unwrap_or(u64::MAX);
            if let Some(range) = self.first_unscanned(view.queue, priority, offsets_max.min(limits::SCAN_OFFSETS_MAX)) {
                return Some((priority, range));
            }
        }
        None
    }

    /// Takes a part of the log that was scanned ahead.
    pub fn offer_ahead(&mut self, queue: &Queue, ahead: Ahead, scan: &Scan, context: &Context) -> Decision {
        let mut step = Step::new(&self.group, queue, context);
        match ahead {
            Ahead::Priority(priority) => self.offer_urgent(queue, priority, scan, context),
            Ahead::Tenants => self.offer_for_tenants(queue, scan, context),
            Ahead::Keys => self.offer_keys(&mut step, scan),
        }
        step.finish()
    }

    fn offer_urgent(&mut self, queue: &Queue, priority: Priority, scan: &Scan, context: &Context) {
        let (order, cursor) = (self.order, self.cursor);
        let is_free = |message: &Message| order == Order::None || order == Order::Key && message.key.is_none();
        let is_wanted = |message: &&Message| message.priority == priority && message.offset >= cursor;
        for message in scan.messages.iter().filter(is_wanted).filter(|message| is_free(message)) {
            self.add_scanned(View { queue, context }, message, scan.record_bytes);
        }
        self.backlog.unscanned.remove(priority, OffsetRange::new(Offset::ZERO, scan.range.end));
        self.backlog.scanned_to = self.backlog.scanned_to.max(scan.range.end);
        self.backlog.unrecorded.0 = self.backlog.unrecorded.0.saturating_add(scan.range.len());
    }

    /// Records the index for the next leader if enough was read since the last time. A part with tenants, or with records
    /// for other queue groups, is not recorded, because the next leader has to find those again.
    pub fn record_index(&mut self, queue: &Queue, context: &Context) -> Decision {
        let mut step = Step::new(&self.group, queue, context);
        let (offsets, bytes) = self.backlog.unrecorded;
        let is_due = offsets >= limits::INDEX_RECORD_OFFSETS || bytes >= limits::INDEX_RECORD_BYTES;
        let has_tenants = self.tenants.has_seen_named() || !queue.config().tenant_header.is_default();
        if is_due && !has_tenants && self.backlog.foreign.is_empty() {
            self.backlog.unrecorded = (0, 0);
            // The next leader has none of the slots.
            let mut index = PriorityIndex::default();
            for slot in self.slots.range(OffsetRange::new(self.cursor, Offset::MAX)) {
                index.add_one(slot.priority, slot.offset);
            }
            for priority in self.highest_priority().descending() {
                index.add(priority, OffsetRange::new(queue.start(), self.cursor));
            }
            index.add_all(&self.backlog.unscanned);
            step.record(Change::Indexed { index });
        }
        step.finish()
    }

    /// Forgets the messages that were scanned ahead and that no worker has, because their order matters from now on.
    pub(super) fn forget_scanned_ahead(&mut self, view: View<'_>) {
        if self.tenants.has_seen_named() {
            self.forget_index();
        }
        let unscanned = OffsetRange::new(self.cursor, Offset::MAX);
        self.delays.remove(unscanned);
        self.rescans.remove(unscanned);
        let ahead = self.slots.range(unscanned);
        let idle = ahead.filter(|slot| !matches!(slot.state, State::Leased { .. } | State::Settling { .. }));
        for slot in idle.copied().collect::<Vec<_>>() {
            self.remove(view, slot.offset);
            self.backlog.unscanned.add_one(slot.priority, slot.offset);
        }
        self.tenants.reset_runs(self.indexed_range());
    }

    /// Has the backlog indexed again.
    pub(super) fn forget_index(&mut self) {
        self.backlog.unscanned = PriorityIndex::default();
    }

    /// Returns the part of the backlog that is indexed.
    pub(super) fn indexed_range(&self) -> OffsetRange {
        OffsetRange::new(self.cursor, self.backlog.unscanned.end().max(self.cursor))
    }

    /// Forgets all messages that no worker has, and scans the log again, because a scan has other results from now on.
    pub(super) fn scan_again(&mut self, view: View<'_>) {
        self.cursor = view.queue.start();
        self.key_index = super::replace::KeyIndex::new(view);
        self.forget_scanned_ahead(view);
        self.adopt_delays(view);
    }

    fn highest_priority(&self) -> Priority {
        self.backlog.unscanned.highest().max(self.tenants.ready().highest())
    }

    /// Returns whether scanning in order has stopped before the end of the log because the look-ahead is full.
    fn has_backlog(&self, view: View<'_>) -> bool {
        self.order != Order::Partition && self.slots.ready_in_order().saturating_mul(2) > view.look_ahead()
    }

    /// Returns the first offsets beyond the cursor that may hold open messages of a priority.
    fn first_unscanned(&self, queue: &Queue, priority: Priority, offsets_max: u64) -> Option<OffsetRange> {
        let (ranges, mut start) = (self.backlog.unscanned.of(priority)?, queue.first_unfinished(self.cursor));
        while ranges.range_of(start).is_none() {
            start = queue.first_unfinished(ranges.next_after(start)?.start);
        }
        let limit = start.saturating_add(offsets_max);
        let last = ranges.from(start).take_while(|range| range.start < limit).last().or(ranges.range_of(start))?;
        Some(OffsetRange::new(start, last.end.min(limit)))
    }
}
