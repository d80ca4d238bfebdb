//! Locks: the leases of Kafka's share consumers, which name a message by its offset instead of a token.
//!
//! Invariants:
//! - A lock ends with its lease table, because clients do not acknowledge at another leader.
//! - All locks of a worker can be settled in one decision.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::settle::{ActiveLease, Failure};
use super::slots::{State, WorkerIndex};
use super::step::{Step, View};
use crate::queue::Ticket;
use crate::queue::command::{Answer, Outcome, SettleError};
use crate::queue::ids::{Reason, WorkerId};

/// A lease and its outcome, or the message for which there is no lease.
type Found<'a> = Result<Vec<(ActiveLease, &'a Outcome)>, (Offset, SettleError)>;

impl LeaseTable {
    pub(super) fn settle_ranges(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        worker: &WorkerId,
        outcomes: &[(OffsetRange, Outcome)],
    ) {
        let found = match self.locks_in(step.view, worker, outcomes) {
            Ok(found) => found,
            Err(refused) => return step.answer_now(ticket, Answer::SettleRanges(Err(refused))),
        };
        let mut result = Ok(());
        for (lease, outcome) in found {
            // Only an extension beyond the longest lease can still fail.
            if let Err(error) = self.settle_lease(step, &lease, outcome.clone()) {
                result = result.and(Err((lease.slot.offset, error)));
            }
        }
        step.answer(ticket, Answer::SettleRanges(result));
    }

    pub(super) fn end_locks(&mut self, step: &mut Step<'_>, ticket: Ticket, worker: &WorkerId) {
        if let Some(index) = self.locking_index(worker) {
            let leases = self.deadlines.offsets().filter_map(|offset| self.lock_at(step.view, index, offset));
            let reason = Reason::new("the consumer's share session ended");
            for lease in leases.collect::<Vec<_>>() {
                self.fail(step, &lease, reason.clone(), Failure::WorkerLost);
            }
        }
        step.answer(ticket, Answer::Done);
    }

    /// Stops at the first message that the worker does not have, so the size of the ranges costs nothing.
    fn locks_in<'a>(&self, view: View<'_>, worker: &WorkerId, outcomes: &'a [(OffsetRange, Outcome)]) -> Found<'a> {
        let (index, mut found) = (self.locking_index(worker), Vec::with_capacity(self.workers.in_flight(worker)));
        for (range, outcome) in outcomes {
            // The outcome of another worker has counted. A purge or retention, in contrast, is no reason for a refusal.
            if *outcome != Outcome::Vanished
                && let Some(offset) = view.queue.first_processed(*range)
            {
                return Err((offset, SettleError::Stale));
            }
            let parts = view.queue.unfinished(*range).flat_map(|part| self.absent.missing(part));
            let offsets = parts.flat_map(|part| part.start.get()..part.end.get());
            for offset in offsets.filter_map(Offset::new) {
                let lease = index.and_then(|index| self.lock_at(view, index, offset));
                found.push((lease.ok_or((offset, SettleError::Stale))?, outcome));
            }
        }
        Ok(found)
    }

    fn locking_index(&self, worker: &WorkerId) -> Option<WorkerIndex> {
        self.workers.indexes.get(worker).copied().filter(|index| self.workers.locking.contains(index))
    }

    fn lock_at(&self, view: View<'_>, index: WorkerIndex, offset: Offset) -> Option<ActiveLease> {
        let slot = *self.slots.get(offset)?;
        let State::Leased { serial, worker, since, deadline } = slot.state else { return None };
        (worker == index && deadline > view.now()).then_some(ActiveLease { slot, serial, since })
    }
}
