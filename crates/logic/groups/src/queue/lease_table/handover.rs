//! Passes leases to the next leader through the image, and takes over those of the previous one.
//!
//! Invariant: a lease that has ended never comes back. The recorded leases are valid only while nothing has happened to
//! them, so the first command after a handover, on whichever node, withdraws the record, and no answer is sent until
//! that is committed. A record without leases only says which messages were delivered, and lasts until the next delivery.
//! So it survives the changes of leader that come and go while a whole cluster stops.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::slots::{Slot, State};
use super::step::{Step, View};
use crate::consumer::ids::{Moment, Ticket};
use crate::queue::command::Answer;
use crate::queue::handover::{HandedLease, Handover};
use crate::queue::ids::{AckToken, KeyHash, Nonce, Priority, Tenant, WorkerId};
use crate::queue::limits;
use crate::queue::message::Message;
use crate::queue::ranges::{RangeSet, from_sorted};
use crate::queue::record::Change;

/// The most ranges of delivered messages in a handover.
const DELIVERED_RANGES_MAX: usize = 10_000;

/// What a lease table knows about recorded leases.
#[derive(Debug, Default)]
pub(super) struct Handed {
    /// The nonces of the leases that earlier lease tables gave out.
    pub(super) nonces: BTreeMap<Offset, Nonce>,
    /// The messages of those leases whose workers have not reported since.
    pub(super) unconfirmed: BTreeSet<Offset>,
    /// True if the image has leases, or will have when the records in flight are committed.
    is_recorded: bool,
    /// The same for a record without leases.
    are_deliveries_recorded: bool,
    /// The number of withdrawals in flight.
    pub(super) withdrawals: usize,
    /// The messages that earlier leaders may have delivered.
    pub(super) delivered: RangeSet,
    /// True if the queue's clients are told whether a message was delivered before, so that the next leader has to know.
    pub(super) passes_deliveries: bool,
}

impl Handed {
    fn note(&mut self, handover: &Handover) {
        self.is_recorded = !handover.workers.is_empty() || handover.assignments.is_some();
        self.are_deliveries_recorded = !self.is_recorded;
    }
}

impl LeaseTable {
    /// Records the leases, as many as fit into one log entry.
    pub(super) fn hand_over(&mut self, step: &mut Step<'_>, ticket: Ticket) {
        let (mut workers, mut bytes) = (BTreeMap::<WorkerId, Vec<HandedLease>>::new(), 0);
        for slot in self.slots.range(OffsetRange::new(Offset::ZERO, Offset::MAX)) {
            let Some((worker, lease)) = self.lease_of(slot, step.view.now()) else { continue };
            let head = if workers.contains_key(worker) { 0 } else { limits::WORKER_ID_BYTES_MAX };
            bytes += head + Handover::LEASE_BYTES_MAX;
            if bytes > limits::HANDOVER_BYTES_MAX {
                break;
            }
            workers.entry(worker.clone()).or_default().push(lease);
        }
        if let Some(index) = &mut self.key_index {
            index.note_tried(step, workers.values().flatten().map(|lease| lease.token.offset));
        }
        let knows_deliveries = self.handed.passes_deliveries && step.view.queue.start() < step.view.context.log_end;
        let assignments = self.hand_over_assignments(step.view.now(), limits::HANDOVER_BYTES_MAX.saturating_sub(bytes));
        if !workers.is_empty() || knows_deliveries || assignments.is_some() {
            let delivered = if knows_deliveries { self.delivered(step.view) } else { RangeSet::default() };
            let (at, workers) = (step.view.wall(), workers.into_iter().collect());
            let handover =
                Handover { at, workers, knows_deliveries, delivered, assignments: assignments.map(Box::new) };
            self.handed.note(&handover);
            step.record(Change::HandedOver { handover: Some(handover) });
        }
        step.answer(ticket, Answer::Done);
    }

    /// Returns the messages that this leader or an earlier one may have delivered. Too many ranges are joined to one.
    fn delivered(&self, view: View<'_>) -> RangeSet {
        let open = OffsetRange::new(view.queue.start(), Offset::MAX);
        let was_delivered = |slot: &&Slot| slot.releases() > 0 || matches!(slot.state, State::Leased { .. });
        let mut all: RangeSet = self.handed.delivered.within(open).collect();
        all.extend(from_sorted(self.slots.range(open).filter(was_delivered).map(|slot| slot.offset)));
        match all.first().zip(all.last()).filter(|_| all.len() > DELIVERED_RANGES_MAX) {
            Some((first, last)) => [OffsetRange::new(first.start, last.end)].into_iter().collect(),
            None => all,
        }
    }

    /// Notes that the messages from an offset on were stored under this leader, so that no other one has delivered them.
    pub fn lead_from(&mut self, offset: Offset) {
        self.handed.delivered.remove(OffsetRange::new(offset, Offset::MAX));
    }

    fn lease_of(&self, slot: &Slot, now: Moment) -> Option<(&WorkerId, HandedLease)> {
        let State::Leased { serial, worker, since, deadline } = slot.state else { return None };
        if deadline >= super::assign::ASSIGNED || self.workers.locking.contains(&worker) || self.follows_unleased(slot)
        {
            return None;
        }
        let lease = HandedLease {
            token: AckToken { offset: slot.offset, nonce: self.nonce_of(slot.offset), serial },
            held_ms: now.get().saturating_sub(since.get()),
            left_ms: deadline.get().saturating_sub(now.get()),
            key: slot.key.map(KeyHash::get),
            priority: slot.priority.get().into(),
            tenant: self.tenants.id(slot.tenant).get(),
            expires_at: slot.expires_at(),
            is_from_source: slot.is_from_source,
        };
        Some((self.workers.name(worker)?, lease))
    }

    /// Returns the nonce in the token of a message's current lease.
    pub(super) fn nonce_of(&self, offset: Offset) -> Nonce {
        self.handed.nonces.get(&offset).copied().unwrap_or(self.nonce)
    }

    /// Takes over the recorded leases that have not expired since.
    pub(super) fn take_over(&mut self, view: View<'_>) {
        let known = view.queue.handover().filter(|handover| handover.knows_deliveries);
        let everything = || [OffsetRange::new(Offset::ZERO, view.context.log_end)].into_iter().collect();
        self.handed.delivered = known.map_or_else(everything, |handover| handover.delivered.clone());
        self.handed.passes_deliveries = known.is_some();
        let Some(handover) = view.queue.handover() else { return };
        self.handed.note(handover);
        let passed_ms = view.wall().ms_since(handover.at);
        handover.assignments.iter().for_each(|handed| self.take_over_assignments(view, handed, passed_ms));
        // A clock that is behind by more than the rest of a lease cannot tell whether that has expired.
        let distance_ms = passed_ms.max(handover.at.ms_since(view.wall()));
        for (worker, leases) in &handover.workers {
            // Retention may have removed a message since.
            let is_valid =
                |lease: &&HandedLease| lease.left_ms > distance_ms && !view.queue.is_done(lease.token.offset);
            leases.iter().filter(is_valid).for_each(|lease| self.restore(view.now(), worker, lease, passed_ms));
        }
    }

    fn restore(&mut self, now: Moment, worker: &WorkerId, lease: &HandedLease, passed_ms: u64) {
        let AckToken { offset, nonce, serial } = lease.token;
        let slot = self.add_slot(&Message {
            key: lease.key.map(KeyHash::new),
            priority: Priority::of_level(u8::try_from(lease.priority).unwrap_or(u8::MAX)),
            tenant: Tenant::new(lease.tenant),
            expires_at: lease.expires_at,
            is_from_source: lease.is_from_source,
            ..Message::plain(offset)
        });
        let since = Moment::new(now.get().saturating_sub(lease.held_ms.saturating_add(passed_ms)));
        let (worker, deadline) = (self.workers.add(worker, 1, now), now.plus_ms(lease.left_ms - passed_ms));
        self.tenants.add_lease(slot.tenant);
        self.slots.set(offset, State::Leased { serial, worker, since, deadline });
        self.deadlines.insert(deadline, offset);
        self.handed.nonces.insert(offset, nonce);
        self.handed.unconfirmed.insert(offset);
        if let Some(key) = self.key_of(&slot).filter(|key| !self.keys.hold(*key, offset)) {
            self.keys.wait(key, offset);
        }
    }

    /// Withdraws the record of deliveries before the answer to a step that has made another one.
    pub(super) fn withdraw_deliveries(&mut self, step: &mut Step<'_>) {
        self.handed.is_recorded |= std::mem::take(&mut self.handed.are_deliveries_recorded);
        self.withdraw_handover(step);
    }

    /// Withdraws the recorded leases before a step that may end one of them.
    pub(super) fn withdraw_handover(&mut self, step: &mut Step<'_>) {
        if std::mem::take(&mut self.handed.is_recorded) {
            step.record(Change::HandedOver { handover: None });
            self.handed.withdrawals += 1;
        }
        step.holds_answers = self.handed.withdrawals > 0;
    }
}
