//! Placement: moves messages into and out of the indexes. Only this module changes slots and indexes together.

use highwater_types::{Offset, Timestamp};

use super::LeaseTable;
use super::slots::{Slot, State};
use super::step::View;
use crate::consumer::ids::Moment;
use crate::queue::config::Order;
use crate::queue::entry::{Entry, EntryState};
use crate::queue::ids::KeyHash;
use crate::queue::message::Message;

impl LeaseTable {
    /// Returns the key that a message holds while it is in flight, according to the order of the queue.
    pub(super) fn key_of(&self, slot: &Slot) -> Option<KeyHash> {
        match self.order {
            Order::None => None,
            Order::Key => slot.key,
            Order::Partition => Some(KeyHash::PARTITION),
        }
    }

    /// Gives a message a locked slot unless it has one, and returns its slot. The caller places it.
    pub(super) fn add_slot(&mut self, message: &Message) -> Slot {
        if let Some(slot) = self.slots.get(message.offset) {
            return *slot;
        }
        let slot = Slot::new(message, self.tenants.add_slot(message.tenant));
        self.slots.insert(slot);
        slot
    }

    /// Puts a message that is in no index into the right one. `deliver_at` comes from its headers; an entry in the
    /// image takes precedence. `backoff_until` is the end of a back-off that this leader decided.
    pub(super) fn index(
        &mut self,
        view: View<'_>,
        offset: Offset,
        deliver_at: Option<Timestamp>,
        backoff_until: Option<Moment>,
    ) {
        let Some(slot) = self.slots.get(offset).copied() else { return };
        if let Some(index) = &mut self.key_index {
            index.note_waiting(offset);
        }
        let entry = view.queue.entry(offset);
        let (deliver_at, backoff_until) = match entry.map(|entry| entry.state) {
            Some(EntryState::Scheduled(deliver_at)) => (Some(deliver_at), backoff_until),
            // A back-off that another leader decided is capped at its original length, because the clocks may differ.
            Some(EntryState::Retry(at)) => {
                let left_ms = at.ms_since(view.wall()).min(entry.map_or(0, Entry::backoff_ms));
                (None, backoff_until.or(Some(view.now().plus_ms(left_ms))))
            }
            Some(EntryState::Dead { .. }) => return,
            None => (deliver_at, backoff_until),
        };
        if let Some(until) = deliver_at.filter(|at| *at > view.wall()) {
            return self.delay(view, slot, until);
        }
        self.expiries.extend(slot.expires_at().map(|at| (at, offset)));
        if let Some(key) = self.key_of(&slot).filter(|key| !self.keys.hold(*key, offset)) {
            self.slots.set(offset, State::Blocked);
            self.keys.wait(key, offset);
        } else if let Some(until) = backoff_until.filter(|until| *until > view.now()) {
            self.slots.set(offset, State::BackingOff { until });
            self.deadlines.insert(until, offset);
        } else {
            self.slots.set(offset, State::Ready);
            // Otherwise one key whose message always fails would keep all others waiting.
            let is_last = view.config().is_fifo() && entry.is_some_and(|entry| entry.attempts > 0);
            self.tenants.add_ready(&slot, is_last);
        }
    }

    /// Puts a message that is in no index among the delayed ones.
    pub(super) fn delay(&mut self, view: View<'_>, slot: Slot, until: Timestamp) {
        let offset = slot.offset;
        self.expiries.extend(slot.expires_at().map(|at| (at, offset)));
        self.slots.set(offset, State::Delayed { until });
        self.delivery_times.insert((until, offset));
        if !view.config().delays_keep_order {
            self.free_key(view, &slot);
        } else if let Some(key) = self.key_of(&slot).filter(|key| !self.keys.hold(*key, offset)) {
            self.keys.wait(key, offset);
        }
    }

    /// Removes a message from its index. It keeps its key.
    pub(super) fn unindex(&mut self, offset: Offset, state: State) {
        let Some(slot) = self.slots.get(offset).copied() else { return };
        match slot.state {
            State::Ready => self.tenants.remove_ready(&slot),
            State::Blocked => {
                if let Some(key) = self.key_of(&slot) {
                    self.keys.stop_waiting(key, offset);
                }
            }
            State::Delayed { until } => drop(self.delivery_times.remove(&(until, offset))),
            State::BackingOff { until } => drop(self.deadlines.remove(until, offset)),
            State::Leased { worker, deadline, .. } => {
                self.deadlines.remove(deadline, offset);
                self.workers.release(worker, 1);
                self.tenants.end_lease(slot.tenant);
                self.evicted.remove(&offset);
                self.handed.unconfirmed.remove(&offset);
            }
            State::Settling { .. } => {}
        }
        if let Some(at) = slot.expires_at() {
            self.expiries.remove(&(at, offset));
        }
        self.slots.set(offset, state);
    }

    /// Removes a message that is done, dead or gone.
    pub(super) fn remove(&mut self, view: View<'_>, offset: Offset) {
        self.unindex(offset, State::LOCKED);
        if let Some(slot) = self.slots.remove(offset) {
            self.tenants.remove_slot(slot.tenant);
            self.handed.nonces.remove(&offset);
            self.first_attempts.remove(&offset);
            if let Some(index) = &mut self.key_index {
                index.note_finished(offset);
            }
            self.breaker.released(offset, view.now());
            self.free_key(view, &slot);
        }
    }

    /// Releases the key of a message and places the next message that waits for it.
    pub(super) fn free_key(&mut self, view: View<'_>, slot: &Slot) {
        let Some(key) = self.key_of(slot) else { return };
        if !self.keys.free(key, slot.offset) {
            return self.keys.stop_waiting(key, slot.offset);
        }
        // The first one that waits may be rescheduled by now and not take the key; then the next one gets it.
        while let Some(next) = self.keys.next(key).filter(|_| !self.keys.is_held(key)) {
            if self.slots.get(next).is_some_and(|slot| slot.state == State::Blocked) {
                self.unindex(next, State::LOCKED);
                self.index(view, next, None, None);
            } else {
                self.keys.stop_waiting(key, next);
                self.keys.hold(key, next);
            }
        }
    }
}
