//! Acquisition among messages that the caller has found in the log, for consumers that want only some.
//!
//! Invariant: as with any scan ahead, a message whose order matters gets its slot only from the cursor.

use std::collections::HashSet;

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::breaker::Permit;
use super::fairness::room_ahead;
use super::slots::{Slot, State};
use super::step::{Step, View};
use crate::queue::usage::SELECTOR_VALID_MS;
use crate::queue::{Message, Order, Stall, WorkerId};

impl LeaseTable {
    /// Returns a number that changes when dead or finished messages become deliverable again.
    pub const fn reopenings(&self) -> u64 {
        self.reopenings
    }

    /// Removes the first of these messages that are deliverable from the deliverable ones.
    pub(super) fn select_among(
        &mut self,
        step: &mut Step<'_>,
        worker: &WorkerId,
        max: usize,
        messages: &[Message],
    ) -> (Vec<Offset>, Option<Stall>) {
        let view = step.view;
        self.selective_until = view.now().plus_ms(SELECTOR_VALID_MS);
        let (room, permit) = match self.room(view, self.workers.in_flight(worker)) {
            Ok(((room, _), Permit::Probe)) => (room.min(1), Permit::Probe),
            Ok(((room, _), permit)) => (room, permit),
            Err(stall) => return (Vec::new(), Some(stall)),
        };
        let mut selected = Vec::new();
        // A selected message stays ready until all are leased, so one that is named twice would be leased twice.
        let mut seen = HashSet::new();
        for message in messages.iter().filter(|message| seen.insert(message.offset)) {
            if selected.len() >= max.min(room) {
                break;
            }
            if self.may_scan_ahead(view, message) {
                self.rescans.remove(OffsetRange::new(message.offset, message.offset.saturating_add(1)));
                self.add_scanned(view, message, 0);
                self.backlog.scanned_to = self.backlog.scanned_to.max(message.offset.saturating_add(1));
            }
            let is_available = |slot: &&Slot| slot.state == State::Ready && self.tenants.has_room(slot.tenant);
            let Some(slot) = self.slots.get(message.offset).filter(is_available) else { continue };
            if slot.expires_at().is_some_and(|at| self.life_left_ms(view, at, message.offset) == 0) {
                self.expire(step, message.offset);
            } else {
                self.admit(view, message.offset, &mut selected);
            }
        }
        if let (Permit::Probe, Some(offset)) = (permit, selected.first()) {
            self.breaker.start_probe(*offset);
        }
        let stall = (selected.len() < max).then_some(Stall::Empty);
        (selected, stall)
    }

    fn may_scan_ahead(&self, view: View<'_>, message: &Message) -> bool {
        // Before the cursor, any other message without a slot is being purged, or waits on disk.
        let is_unscanned = message.offset >= self.cursor || self.rescans.range_of(message.offset).is_some();
        let is_free = self.order == Order::None || self.order == Order::Key && message.key.is_none();
        let is_due =
            message.deliver_at.is_none_or(|at| at <= view.wall()) || view.queue.entry(message.offset).is_some();
        let is_in_reach = self.scannable_end(view).is_some_and(|end| message.offset < end);
        is_unscanned && is_free && is_due && is_in_reach && self.weight(view) < room_ahead(view)
    }
}
