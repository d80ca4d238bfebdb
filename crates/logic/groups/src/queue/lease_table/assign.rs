//! Decides about assignments, and keeps the leases of their messages in step with them.
//!
//! Invariant: a lease with the deadline [`ASSIGNED`] has an assignment, so somebody can end it.

use std::ops::RangeInclusive;

use highwater_types::{Offset, OffsetRange, RecordId};

use super::LeaseTable;
use super::assignments::{Message, before};
use super::settle::ActiveLease;
use super::slots::State;
use super::step::{Step, View};
use crate::queue::assignment::{Assigned, Assignee, Assignment, HandedAssignments, Reassigned};
use crate::queue::erased::Erased;
use crate::queue::{AckToken, Answer, Context, Moment, Queue, Serial, Ticket, WorkerId, limits};

/// The deadline of the lease of an assigned message.
pub(super) const ASSIGNED: Moment = Moment::new(u64::MAX - 1);

impl LeaseTable {
    pub(super) fn decide_assignment(&mut self, step: &mut Step<'_>, ticket: Ticket, command: Assignment) {
        let with_results = |results| Reassigned { results, ..Reassigned::default() };
        let waits = matches!(command, Assignment::Ack { .. } | Assignment::Dismiss { .. });
        let answer = match command {
            Assignment::Assign { to, messages, last } => with_results(vec![self.assign(step, &to, messages, last)]),
            Assignment::Ack { ids, inherited } => {
                let mut results: Vec<bool> = ids.into_iter().map(|id| self.ack_assigned(step, id)).collect();
                results.extend(inherited.into_iter().map(|offset| self.ack_inherited(step, offset)));
                let open = OffsetRange::new(step.view.queue.start(), Offset::MAX);
                Reassigned { has_inherited: self.handed.delivered.overlaps(open), ..with_results(results) }
            }
            Assignment::Transfer { transfer, forced, erased, log_start } => {
                let is_erased = |offset| offset < log_start || erased.contains(offset);
                self.transfer(step, &transfer, &forced, &is_erased)
            }
            Assignment::Dismiss { name } => {
                let ids = self.assignments.dismiss(&name);
                with_results(ids.into_iter().map(|id| self.ack_assigned(step, id)).collect())
            }
            Assignment::ForgetBelow { offset, erased } => {
                self.forget_without_lease(offset, usize::MAX, &erased);
                Reassigned::default()
            }
        };
        // A transfer has records if messages have died, which its client must then find among the dead letters.
        if waits || step.has_records() {
            step.answer(ticket, Answer::Assignment(Box::new(answer)));
        } else {
            step.answer_now(ticket, Answer::Assignment(Box::new(answer)));
        }
    }

    fn assign(
        &mut self,
        step: &Step<'_>,
        to: &WorkerId,
        new: Vec<(AckToken, RecordId)>,
        last: Option<RecordId>,
    ) -> bool {
        let (now, delivered_at) = (step.view.now(), before(step.view.now(), 0));
        let is_new = self.assignments.note(to, delivered_at, last.map(|_| delivered_at));
        self.assignments.last = self.assignments.last.max(last);
        self.handed.passes_deliveries = true;
        for (AckToken { offset, nonce, serial }, id) in new {
            let state = self.slots.get(offset).map(|slot| slot.state).filter(|_| nonce == self.nonce);
            if matches!(state, Some(State::Leased { serial: current, .. }) if current == serial) {
                self.lease_for_ever(offset, Some(to), now);
            }
            let deliveries = self.first_delivery(step.view.queue, offset).into();
            self.assignments.insert(id, Message { offset, assignee: Some(to.clone()), delivered_at, deliveries });
        }
        if self.assignments.messages.len() > self.slots.leased() + limits::ASSIGNED_WITHOUT_LEASE_MAX {
            self.forget_without_lease(Offset::MAX, limits::ASSIGNED_WITHOUT_LEASE_MAX / 2, &Erased::default());
        }
        is_new
    }

    /// Gives the slot of a message to an assignee, under whose name overviews show it.
    pub(super) fn lease_for_ever(&mut self, offset: Offset, name: Option<&WorkerId>, since: Moment) {
        let worker = self.workers.add(&name.cloned().unwrap_or_else(WorkerId::unknown), 1, since);
        self.serial = Serial::new(self.serial.get() + 1);
        self.unindex(offset, State::Leased { serial: self.serial, worker, since, deadline: ASSIGNED });
        self.count_lease(offset);
    }

    pub(super) fn assigned_lease(&self, offset: Offset) -> Option<ActiveLease> {
        let slot = *self.slots.get(offset)?;
        let State::Leased { serial, since, deadline: ASSIGNED, .. } = slot.state else { return None };
        Some(ActiveLease { slot, serial, since })
    }

    /// Ends the assignment of a message, if it has one, so that no other assignee can claim it.
    pub(super) fn end_assignment(&mut self, offset: Offset) {
        let found = self.assignments.messages.iter().find(|(_, message)| message.offset == offset);
        if let Some(id) = found.map(|(id, _)| *id) {
            self.assignments.remove(id);
        }
    }

    fn ack_assigned(&mut self, step: &mut Step<'_>, id: RecordId) -> bool {
        let Some(message) = self.assignments.remove(id) else { return false };
        if let Some(lease) = self.assigned_lease(message.offset) {
            self.workers.note_outcome(lease.slot.state, step.view.now());
            self.ack(step, &lease);
        }
        true
    }

    fn ack_inherited(&mut self, step: &mut Step<'_>, offset: Offset) -> bool {
        let is_acked =
            self.handed.delivered.range_of(offset).is_some() && self.lock_unleased(step, offset, false).is_ok();
        step.acked.extend(is_acked.then_some(offset));
        is_acked
    }

    /// Ends the oldest assignments without a lease.
    fn forget_without_lease(&mut self, below: Offset, max: usize, spared: &Erased) {
        let early = self.assignments.messages.iter().take_while(|(_, message)| message.offset < below);
        let early = early.filter(|(_, message)| !spared.contains(message.offset));
        let ids = early.filter(|(_, message)| self.assigned_lease(message.offset).is_none()).map(|(id, _)| *id);
        ids.take(max).collect::<Vec<_>>().into_iter().for_each(|id| _ = self.assignments.remove(id));
    }

    /// Makes the messages from an offset on deliverable again. Those that are assigned stay so until they are delivered.
    pub(super) fn rewind(&mut self, view: View<'_>, from: Offset) {
        let later = self.slots.range(OffsetRange::new(from, Offset::MAX)).map(|slot| slot.offset);
        for offset in later.filter(|offset| self.assigned_lease(*offset).is_some()).collect::<Vec<_>>() {
            self.remove(view, offset);
        }
        self.assignments.last = None;
        self.handed.delivered.remove(OffsetRange::new(from, Offset::MAX));
        self.scan_again(view);
    }

    /// Returns the assignments for the next leader, as many as fit into `bytes`.
    pub(super) fn hand_over_assignments(&self, now: Moment, mut bytes: usize) -> Option<HandedAssignments> {
        let mut fits = |name: Option<&WorkerId>| {
            bytes = bytes.saturating_sub(HandedAssignments::weight_of(name));
            bytes > 0
        };
        let assignees = self.assignments.assignees(now).take_while(|it| fits(Some(&it.name))).collect();
        let messages = self.assigned_in(RecordId::MIN..=RecordId::MAX, None, now);
        let messages = messages.take_while(|it| fits(it.assignee.as_ref())).collect();
        (!self.assignments.is_empty()).then_some(HandedAssignments { assignees, messages, last: self.assignments.last })
    }

    pub(super) fn take_over_assignments(&mut self, view: View<'_>, handed: &HandedAssignments, passed_ms: u64) {
        let ago = |ms: u64| before(view.now(), ms.saturating_add(passed_ms));
        for Assignee { name, idle_ms, inactive_ms, .. } in &handed.assignees {
            self.assignments.note(name, ago(*idle_ms), inactive_ms.map(ago));
        }
        for Assigned { id, offset, assignee, idle_ms, deliveries, is_gone } in handed.messages.iter().cloned() {
            if !is_gone && !view.queue.is_done(offset) {
                self.add_slot(&crate::queue::Message::plain(offset));
                self.lease_for_ever(offset, assignee.as_ref(), view.now());
            }
            self.assignments.insert(id, Message { offset, assignee, delivered_at: ago(idle_ms), deliveries });
        }
        self.assignments.last = handed.last;
    }

    /// Returns the assigned messages in a range of ids, of one assignee or of all.
    pub fn assigned_in(
        &self,
        ids: RangeInclusive<RecordId>,
        name: Option<&WorkerId>,
        now: Moment,
    ) -> impl Iterator<Item = Assigned> {
        let found = self.assignments.within(ids, name);
        found.map(move |(id, message)| message.shown(id, now, self.assigned_lease(message.offset).is_none()))
    }

    /// Returns the number of assigned messages, with the lowest and the highest id.
    pub fn assigned_span(&self) -> (usize, Option<(RecordId, RecordId)>) {
        let messages = &self.assignments.messages;
        (messages.len(), messages.keys().next().copied().zip(messages.keys().next_back().copied()))
    }

    /// Returns the assignees, sorted by name.
    pub fn assignees(&self, context: &Context) -> Vec<Assignee> {
        self.assignments.assignees(context.now).collect()
    }

    /// Returns the highest id that was delivered, if this leader knows it, and the first message that was not delivered.
    pub fn position(&self, queue: &Queue) -> (Option<RecordId>, Offset) {
        let mut slots = self.slots.range(OffsetRange::new(Offset::ZERO, self.cursor));
        let waiting = slots.find(|slot| !matches!(slot.state, State::Leased { .. } | State::Settling { .. }));
        (self.assignments.last, waiting.map_or_else(|| queue.first_unfinished(self.cursor), |slot| slot.offset))
    }
}
