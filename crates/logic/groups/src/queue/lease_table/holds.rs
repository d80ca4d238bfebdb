//! Holds: leases without a deadline, for protocols in which a message belongs to a client for as long as it is connected.
//!
//! Invariant: a hold ends with its lease table, because its worker runs beside the leader and could not end it elsewhere.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::acquire::Batching;
use super::slots::State;
use super::step::Step;
use crate::queue::{Acquired, Answer, Moment, Settled, Ticket, WorkerId};

/// The deadline of a hold.
pub(super) const NEVER: Moment = Moment::new(u64::MAX);

impl LeaseTable {
    pub(super) fn hold(&mut self, step: &mut Step<'_>, ticket: Ticket, worker: &WorkerId, max: usize) {
        let acquired = self.acquire(step, worker, max, NEVER, Batching::Any);
        step.answer_now(ticket, Answer::Acquire(acquired));
    }

    /// Ignores pauses and limits, because the client has these messages already. Those that are not scanned yet are
    /// scanned next, for another attempt.
    pub(super) fn hold_again(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        worker: &WorkerId,
        mut offsets: Vec<Offset>,
    ) {
        offsets.retain(|offset| {
            if self.slots.get(*offset).is_none() && !step.view.queue.is_done(*offset) {
                self.claimed_end = self.claimed_end.max(offset.saturating_add(1));
            }
            let is_ready = self.slots.get(*offset).is_some_and(|slot| slot.state == State::Ready);
            if is_ready {
                self.unindex(*offset, State::LOCKED);
            }
            is_ready
        });
        let leases = self.lease(step.view, worker, &offsets, NEVER);
        step.answer_now(ticket, Answer::Acquire(Acquired { leases, stall: None }));
    }

    pub(super) fn end_holds(&mut self, step: &mut Step<'_>, ticket: Ticket) {
        let slots = self.slots.range(OffsetRange::new(Offset::ZERO, Offset::MAX));
        let held = slots.filter(|slot| matches!(slot.state, State::Leased { deadline: NEVER, .. }));
        for offset in held.map(|slot| slot.offset).collect::<Vec<_>>() {
            self.requeue(step, offset);
        }
        step.answer_now(ticket, Answer::Done);
    }

    pub(super) fn requeue(&mut self, step: &Step<'_>, offset: Offset) -> Settled {
        self.slots.count_release(offset);
        self.release(step, offset, 0)
    }
}
