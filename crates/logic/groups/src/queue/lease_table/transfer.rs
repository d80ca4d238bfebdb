//! Passes assigned messages from one assignee to another. One that has been delivered too often dies instead.

use std::cmp::Reverse;

use highwater_types::{Offset, RecordId};

use super::LeaseTable;
use super::assignments::{Message, before};
use super::settle::ActiveLease;
use super::step::Step;
use crate::queue::assignment::{Assigned, Count, Reassigned, Selection, Transfer};
use crate::queue::{DeathCause, Moment, Reason, limits};

/// How many candidates [`Selection::From`] looks at for each message that is wanted.
const CANDIDATES_PER_MESSAGE: usize = 10;

impl LeaseTable {
    pub(super) fn transfer(
        &mut self,
        step: &mut Step<'_>,
        transfer: &Transfer,
        forced: &[(RecordId, Offset)],
        is_erased: &dyn Fn(Offset) -> bool,
    ) -> Reassigned {
        let (now, max) = (step.view.now(), transfer.max.min(limits::ACQUIRE_MAX));
        for &(id, offset) in forced {
            let deliveries = transfer.to.is_some().into();
            self.assignments.messages.entry(id).or_insert(Message {
                offset,
                assignee: None,
                delivered_at: 0,
                deliveries,
            });
        }
        let (mut messages, mut next) = (Vec::new(), None);
        for (looked, id) in self.candidates(transfer, max, now, is_erased).into_iter().enumerate() {
            let is_scan = matches!(transfer.selection, Selection::From { .. });
            if messages.len() == max || is_scan && looked == max * CANDIDATES_PER_MESSAGE {
                next = Some(id);
                break;
            }
            messages.extend(self.transfer_one(step, transfer, id, is_erased));
        }
        if let Some(name) = &transfer.to {
            let is_own = matches!(transfer.selection, Selection::Own { .. });
            let is_served = !is_own && messages.iter().any(|message| !message.is_gone);
            self.assignments.note(name, before(now, 0), is_served.then_some(before(now, 0)));
        }
        Reassigned { messages, next, ..Reassigned::default() }
    }

    fn candidates(
        &self,
        transfer: &Transfer,
        max: usize,
        now: Moment,
        is_erased: &dyn Fn(Offset) -> bool,
    ) -> Vec<RecordId> {
        let from = |first, name| self.assignments.within(first..=RecordId::MAX, name);
        match &transfer.selection {
            Selection::Ids { ids } => ids.clone(),
            Selection::From { first } => {
                from(*first, None).map(|(id, _)| id).take(max * CANDIDATES_PER_MESSAGE + 1).collect()
            }
            Selection::Own { first } => from(*first, transfer.to.as_ref()).map(|(id, _)| id).take(max).collect(),
            Selection::Idlest {} => {
                // The client would not learn of a deleted message here, so that stays for a claim which reports it.
                let exists = |offset| !is_erased(offset) || self.assigned_lease(offset).is_some();
                let all = from(RecordId::MIN, None).map(|(id, message)| (message.idle_ms(now), id, message.offset));
                let idle = all.filter(|(idle_ms, _, offset)| *idle_ms >= transfer.idle_ms_min && exists(*offset));
                let mut idle: Vec<_> = idle.map(|(idle_ms, id, _)| (Reverse(idle_ms), id)).collect();
                idle.sort_unstable();
                idle.into_iter().map(|(_, id)| id).take(max).collect()
            }
        }
    }

    /// Returns the message as it was, unless it stays with its assignee or dies.
    fn transfer_one(
        &mut self,
        step: &mut Step<'_>,
        transfer: &Transfer,
        id: RecordId,
        is_erased: &dyn Fn(Offset) -> bool,
    ) -> Option<Assigned> {
        let (now, config, message) = (step.view.now(), *step.view.config(), self.assignments.messages.get(&id)?);
        let (offset, lease) = (message.offset, self.assigned_lease(message.offset));
        let was = message.shown(id, now, lease.is_none() && is_erased(offset));
        if was.is_gone && transfer.to.is_some() {
            if !matches!(transfer.selection, Selection::Own { .. }) {
                self.assignments.remove(id);
            }
            return Some(was);
        }
        if was.idle_ms < transfer.idle_ms_min {
            return None;
        }
        let deliveries = transfer.deliveries.unwrap_or(match transfer.count {
            Count::Keep => was.deliveries,
            Count::Raise => was.deliveries.saturating_add(1).min(i64::MAX.unsigned_abs()),
            Count::Lower => was.deliveries.saturating_sub(1),
        });
        let is_spent =
            !config.retries_without_limit && deliveries > config.attempts_max.into() && !step.view.is_dead_full();
        if let Some(lease) = lease.filter(|_| is_spent) {
            self.assignments.remove(id);
            self.die_of_deliveries(step, &lease, was.deliveries);
            return transfer.to.is_none().then_some(was);
        }
        if lease.is_some() {
            self.lease_for_ever(offset, transfer.to.as_ref(), now);
        }
        let (assignee, delivered_at) = (transfer.to.clone(), before(now, transfer.idle_ms));
        self.assignments.insert(id, Message { offset, assignee, delivered_at, deliveries });
        Some(was)
    }

    fn die_of_deliveries(&mut self, step: &mut Step<'_>, lease: &ActiveLease, deliveries: u64) {
        let (offset, attempts) = (lease.slot.offset, u32::try_from(deliveries).unwrap_or(u32::MAX));
        let attempt = self.attempt(step, lease, attempts, Reason::new("the message was not acked"));
        self.lock(lease, false, Moment::default());
        step.record_death(offset, attempts, DeathCause::AttemptsSpent, attempt);
    }
}
