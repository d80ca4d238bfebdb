//! Holds: leases without a deadline, for protocols in which a message belongs to a client for as long as it is connected.
//!
//! Invariant: a hold ends with its lease table, because its worker runs beside the leader and could not end it elsewhere.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::slots::State;
use super::step::Step;
use crate::queue::{Answer, Moment, Settled, Ticket};

/// The deadline of a hold.
pub(super) const NEVER: Moment = Moment::new(u64::MAX);

impl LeaseTable {
    /// Selects those of the claimed messages that are deliverable. Those that are not scanned yet are scanned next, for
    /// another attempt.
    pub(super) fn select_claimed(&mut self, step: &Step<'_>, mut offsets: Vec<Offset>) -> Vec<Offset> {
        offsets.retain(|offset| {
            if self.slots.get(*offset).is_none() && !step.view.queue.is_done(*offset) {
                self.claimed_end = self.claimed_end.max(offset.saturating_add(1));
            }
            let is_ready = self.slots.get(*offset).is_some_and(|slot| slot.state == State::Ready);
            if is_ready {
                self.unindex(*offset, State::LOCKED);
                self.count_lease(*offset);
            }
            is_ready
        });
        offsets
    }

    pub(super) fn end_holds(&mut self, step: &mut Step<'_>, ticket: Ticket) {
        self.handed.passes_deliveries = true;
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
