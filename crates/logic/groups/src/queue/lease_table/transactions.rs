//! The acks of transactions. Those of one queue decide their transaction, and those of any other are reserved before.
//!
//! Invariants:
//! - A reserved message is locked, also under the next leader, until its transaction ends.
//! - A refusal is final, and a command that arrives late changes nothing, because a lease that has ended never comes back.

use std::collections::BTreeSet;

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::settle::ActiveLease;
use super::step::{Step, View};
use crate::queue::ranges::from_sorted;
use crate::queue::{AckToken, Answer, Change, Moment, Outcome, Queue, Ticket, WorkerId};
use crate::transaction::Transaction;

pub(super) fn reserved_messages(queue: &Queue) -> BTreeSet<Offset> {
    let ranges = queue.reservations().flat_map(|(_, offsets)| offsets.iter());
    ranges.flat_map(offsets_in).filter(|offset| !queue.is_done(*offset)).collect()
}

fn offsets_in(range: OffsetRange) -> impl Iterator<Item = Offset> {
    (range.start.get()..range.end.get()).filter_map(Offset::new)
}

impl LeaseTable {
    pub(super) fn ack_in(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        worker: &WorkerId,
        tokens: &[AckToken],
        transaction: Transaction,
    ) {
        if let Some(leases) = self.find_all(step, worker, tokens) {
            step.record(Change::AckedIn { transaction });
            for lease in &leases {
                self.workers.note_outcome(lease.slot.state, step.view.now());
                self.ack(step, lease);
            }
        }
        step.answer(ticket, Answer::Done);
    }

    pub(super) fn reserve_for(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        worker: &WorkerId,
        tokens: &[AckToken],
        transaction: Transaction,
    ) {
        if let Some(leases) = self.find_all(step, worker, tokens) {
            for lease in &leases {
                self.workers.note_outcome(lease.slot.state, step.view.now());
                self.lock(lease, false, Moment::default());
            }
            let ranges = from_sorted(leases.iter().map(|lease| lease.slot.offset));
            step.record(Change::Reserved { transaction, ranges });
        }
        step.answer(ticket, Answer::Done);
    }

    pub(super) fn end_reservation(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        transaction: Transaction,
        is_commit: bool,
    ) {
        let queue = step.view.queue;
        if let Some(offsets) = queue.reserved_by(&transaction)
            && self.unreserving.insert(transaction.clone())
        {
            let ranges = offsets.iter().flat_map(|range| queue.unfinished(range)).collect();
            if is_commit {
                step.record(Change::Acked { ranges });
                step.record(Change::Unreserved { transaction, ranges: Vec::new() });
            } else {
                step.record(Change::Unreserved { transaction, ranges });
            }
        }
        step.answer(ticket, Answer::Done);
    }

    /// Takes the committed end of a reservation, with the messages that it releases.
    pub(super) fn unreserve(&mut self, view: View<'_>, transaction: &Transaction, ranges: &[OffsetRange]) {
        self.unreserving.remove(transaction);
        for offset in ranges.iter().copied().flat_map(offsets_in) {
            self.locked.remove(&offset);
            self.slots.count_release(offset);
            self.index_settled(view, offset);
        }
    }

    /// Returns the leases of the tokens by offset; `None` unless all of them last.
    fn find_all(&self, step: &Step<'_>, worker: &WorkerId, tokens: &[AckToken]) -> Option<Vec<ActiveLease>> {
        let found = tokens.iter().map(|token| self.find(step, worker, *token, &Outcome::Ack).ok()?);
        let mut leases: Vec<ActiveLease> = found.collect::<Option<_>>()?;
        leases.sort_unstable_by_key(|lease| lease.slot.offset);
        leases.dedup_by_key(|lease| lease.slot.offset);
        Some(leases)
    }
}
