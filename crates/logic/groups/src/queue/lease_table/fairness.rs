//! Fairness over the whole backlog. When the look-ahead is full, the messages of tenants that have few deliverable ones are
//! scanned ahead of their turn.
//!
//! Invariants:
//! - Nothing is scanned ahead in a queue that is ordered by key. There the cursor goes on instead, as far as the window
//!   allows.
//! - Scanning ahead only adds slots. The cursor passes every offset later, so a wrong index delays but loses nothing.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::step::View;
use crate::queue::{Context, Order, Queue, Scan, TenantRuns};

impl LeaseTable {
    /// Returns whether any message that is tracked has a tenant.
    pub fn has_tenants(&self) -> bool {
        self.tenants.count() > 0
    }

    /// Returns the part of the log to scan for tenants that are short of deliverable messages.
    pub(super) fn next_scan_for_tenants(&self, view: View<'_>) -> Option<OffsetRange> {
        let room = room_ahead(view);
        if self.order != Order::None || !self.tenants.is_any_wanting() || self.weight(view) >= room {
            return None;
        }
        let floor = view.queue.first_unfinished(self.cursor);
        let wanted = self.tenants.next_scan(self.backlog.swept_to, floor)?;
        let end = wanted.end.min(wanted.start.saturating_add((room - self.weight(view)) as u64));
        (floor < self.backlog.unscanned.end()).then_some(OffsetRange::new(wanted.start, end))
    }

    /// Returns whether the known tenants are all at their limits, and the window has no room for the messages of others.
    pub(super) fn window_holds_up_tenants(&self, view: View<'_>) -> bool {
        if !self.tenants.are_all_limited() || self.ready_count() == 0 {
            return false;
        }
        let has_no_room = match self.order {
            Order::None => self.weight(view) >= room_ahead(view),
            Order::Key | Order::Partition => self.is_full(view),
        };
        let is_indexed = self.backlog.unscanned.end().max(self.cursor) >= view.context.log_end;
        has_no_room && self.tenants.is_any_wanting() || self.tenants.is_index_full() && !is_indexed
    }

    /// Takes a part of the log that was scanned for such tenants.
    pub(super) fn offer_for_tenants(&mut self, queue: &Queue, scan: &Scan, context: &Context) {
        if self.order != Order::None {
            return;
        }
        self.tenants.passed(queue.first_unfinished(self.cursor));
        for message in &scan.messages {
            let Some(tenant) = self.tenants.wants(message.tenant, message.offset, scan.range.start) else { continue };
            self.add_scanned(View { queue, context }, message, scan.record_bytes);
            self.slots.mark_ahead(message.offset, true);
            self.tenants.scanned_to(tenant, message.offset.saturating_add(1));
        }
        self.tenants.scanned(scan.range);
        self.backlog.swept_to = scan.range.end;
        self.backlog.scanned_to = self.backlog.scanned_to.max(scan.range.end);
    }

    /// Takes the tenants of a part of the log that was indexed.
    pub(super) fn offer_runs(&mut self, queue: &Queue, runs: &TenantRuns) {
        for (tenant, run) in runs.iter() {
            let start = queue.first_unfinished(run.start.max(self.cursor));
            self.tenants.add_run(tenant, OffsetRange::new(start.min(run.end), run.end));
        }
    }

    /// Lets the tenants see the time of a step, and forgets those whose last messages the cursor has passed.
    pub(super) fn advance_tenants(&mut self, view: View<'_>) {
        self.tenants.advance(view);
        if self.tenants.is_any_wanting() {
            self.tenants.scanned(OffsetRange::new(Offset::ZERO, self.cursor));
        }
    }

    /// Notes that the cursor has passed a range.
    pub(super) fn pass_tenants(&mut self, range: OffsetRange) {
        if self.tenants.has_seen_named() {
            let ahead = self.slots.range(range).filter(|slot| slot.is_ahead).map(|slot| slot.offset);
            for offset in ahead.collect::<Vec<_>>() {
                self.slots.mark_ahead(offset, false);
            }
        }
        self.tenants.passed(range.end);
    }

    /// Returns whether the cursor has to go on beyond the look-ahead, because a tenant waits for that.
    pub(super) fn is_cursor_awaited(&self) -> bool {
        self.cursor < self.claimed_end || self.order == Order::Key && self.tenants.is_any_wanting()
    }
}

/// Messages that are done out of order take room in the window. A quarter of it is left to urgent messages.
pub(super) fn room_ahead(view: View<'_>) -> usize {
    view.entries_max() * 3 / 4
}
