//! Fairness over the whole backlog. When the look-ahead is full, the messages of tenants that have few deliverable ones are
//! scanned ahead of their turn, unless the index knows all about them.
//!
//! Invariants:
//! - Nothing is scanned ahead in a queue that is ordered by key. There the cursor goes on instead, as far as the window
//!   allows.
//! - Scanning ahead only adds slots. The cursor passes every offset later, so an incomplete index delays but loses nothing.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::slots::TenantIndex;
use super::step::View;
use super::tenants::CACHED_TENANTS;
use crate::queue::tenant_runs::Run;
use crate::queue::{Context, Message, Order, Queue, Scan, TenantRuns};

impl LeaseTable {
    /// Returns whether any message that is tracked has a tenant.
    pub fn has_tenants(&self) -> bool {
        self.tenants.count() > 0
    }

    /// Loads the tenants of messages into the CPU's cache, if they are too many to be there anyway.
    pub(super) fn preload_tenants(&self, offsets: impl Iterator<Item = Offset>) {
        if self.tenants.count() > CACHED_TENANTS {
            let tenants: Vec<_> = offsets.filter_map(|offset| Some(self.slots.get(offset)?.tenant)).collect();
            self.tenants.preload(&tenants);
        }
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
        let wanting = self.tenants.wanting_in(scan.range);
        for message in &scan.messages {
            let Some(&tenant) = wanting.get(&message.tenant) else { continue };
            if !self.tenants.wants(tenant, message.offset) {
                continue;
            }
            self.add_ahead(View { queue, context }, tenant, message, scan.record_bytes);
        }
        self.tenants.scanned(scan.range);
        if scan.range.start < self.backlog.swept_to {
            self.tenants.begin_pass();
        }
        self.backlog.swept_to = scan.range.end;
        self.backlog.scanned_to = self.backlog.scanned_to.max(scan.range.end);
    }

    /// Takes the next message of a tenant's backlog.
    fn add_ahead(&mut self, view: View<'_>, tenant: TenantIndex, message: &Message, bytes: u64) {
        if message.offset >= self.cursor {
            self.tenants.expect(tenant);
            self.add_scanned(view, message, bytes);
            self.slots.mark_ahead(message.offset, true);
        }
        let mut next = message.offset.saturating_add(1);
        // After a purge, the rest of its backlog must not be passed one message at a time.
        if self.slots.get(message.offset).is_none() {
            next = view.queue.first_unfinished(next.max(self.cursor));
        }
        self.tenants.scanned_to(tenant, next);
    }

    /// Returns whether a known message may be next, and the window has room for it.
    pub(super) fn awaits_known(&self, view: View<'_>) -> bool {
        self.tenants.is_known_next() && self.weight(view) < room_ahead(view)
    }

    /// Takes known messages until the next one in order has a slot.
    pub(super) fn add_known(&mut self, view: View<'_>) {
        while self.awaits_known(view) {
            for (tenant, message) in self.tenants.take_known(room_ahead(view) - self.weight(view)) {
                self.add_ahead(view, tenant, &message, 0);
            }
        }
    }

    /// Takes the tenants of a part of the log that was indexed.
    pub(super) fn offer_runs(&mut self, view: View<'_>, runs: &TenantRuns) {
        // Messages in order are not taken ahead, and the index may be from before the queue got a time to live.
        let uses_known = self.order == Order::None && view.config().ttl_ms.is_none();
        let open_part = |run: Run| {
            let run = if uses_known { run } else { Run::Range(run.range()) };
            run.from(view.queue.first_unfinished(run.range().start.max(self.cursor)))
        };
        let open: Vec<_> = runs.iter().filter_map(|(tenant, run)| Some((tenant, open_part(run)?))).collect();
        self.tenants.add_runs(&open);
        self.add_known(view);
    }

    /// Lets the tenants see the time of a step, and forgets those whose last messages the cursor has passed.
    pub(super) fn advance_tenants(&mut self, view: View<'_>) {
        self.tenants.advance(view);
        if self.tenants.is_any_wanting() {
            self.tenants.scanned(OffsetRange::new(Offset::ZERO, self.cursor));
        }
        self.add_known(view);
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
