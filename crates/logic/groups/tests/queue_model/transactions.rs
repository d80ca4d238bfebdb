//! Transactions and annotations in the model of a queue:
//!
//! - A transaction takes all its acks or none, and only those of valid leases.
//! - A reserved message is neither leased nor dropped, and holds back the later ones with its key, also after a crash.
//! - A commit finishes exactly the reserved messages, and an abort finishes none.
//! - Only a leased message is annotated, and it keeps its annotations until it is finished.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use highwater_groups::queue::{AckToken, Change, Command, Decision};
use highwater_groups::transaction::{Producer, Transaction, TransactionalId};
use highwater_types::{Offset, OffsetRange, ProducerEpoch, ProducerId};

use super::{World, worker_id};
use crate::queue_leader::offset;

/// The messages of each transaction, by its number.
type Reserved = BTreeMap<u64, BTreeSet<Offset>>;

#[derive(Default)]
pub(super) struct Reservations {
    committed: Reserved,
    /// Those whose records are in flight.
    proposed: Reserved,
    /// The outcomes that the coordinator has decided, which never change.
    outcomes: BTreeMap<u64, bool>,
    /// The number of transactions so far.
    count: u64,
}

impl Reservations {
    pub(super) fn forget_uncommitted(&mut self) {
        self.proposed.clear();
    }
}

fn transaction(number: u64) -> Box<Transaction> {
    let producer = Producer { id: ProducerId::new(1), epoch: ProducerEpoch::new(0) };
    Box::new(Transaction { id: TransactionalId::new(&format!("t{number}")).unwrap(), producer, number })
}

fn offsets_in(ranges: &[OffsetRange]) -> BTreeSet<Offset> {
    ranges.iter().flat_map(|range| range.start.get()..range.end.get()).map(offset).collect()
}

fn has_change(decision: &Decision, is_wanted: impl Fn(&Change) -> bool) -> bool {
    decision.records.iter().any(|record| is_wanted(&record.change))
}

impl World {
    /// Returns the unfinished messages that transactions have reserved.
    pub(super) fn reserved(&self) -> BTreeSet<Offset> {
        let all = self.reservations.committed.values().chain(self.reservations.proposed.values());
        all.flatten().copied().filter(|at| !self.endings.contains_key(at)).collect()
    }

    /// Acks some messages of a worker in a new transaction. `stray` selects one more among all tokens, old ones included.
    pub(super) fn transact(&mut self, worker: usize, decides: bool, stray: Option<usize>) {
        self.end_leases();
        let mine = self.leases.values().filter(|lease| lease.worker == worker);
        let mut tokens: Vec<AckToken> = mine.take(3).map(|lease| lease.token).collect();
        if tokens.is_empty() {
            return;
        }
        tokens.extend(stray.map(|pick| self.tokens[pick % self.tokens.len()]));
        let is_valid = |token: &AckToken| {
            self.leases.get(&token.offset).is_some_and(|lease| lease.token == *token && lease.worker == worker)
        };
        let are_valid = tokens.iter().all(is_valid);
        let offsets: BTreeSet<Offset> = tokens.iter().map(|token| token.offset).collect();
        self.reservations.count += 1;
        let transaction = transaction(self.reservations.count);
        let worker = worker_id(worker);
        let command = match decides {
            true => Command::AckIn { worker, tokens, transaction },
            false => Command::Reserve { worker, tokens, transaction },
        };
        let (_, decision) = self.leader.decide(command);
        let is_taken = has_change(&decision, |it| matches!(it, Change::AckedIn { .. } | Change::Reserved { .. }));
        assert_eq!(is_taken, are_valid, "{offsets:?}");
        assert_eq!(has_change(&decision, |it| matches!(it, Change::Acked { .. })), is_taken && decides);
        if is_taken {
            self.leases.retain(|at, _| !offsets.contains(at));
        }
        if is_taken && !decides {
            self.reservations.proposed.insert(self.reservations.count, offsets);
        }
        self.take(decision);
    }

    /// Ends any transaction so far. A coordinator repeats this call, so it may also be late.
    pub(super) fn end_reservation(&mut self, pick: u64, is_commit: bool) {
        let number = pick % (self.reservations.count + 1);
        // The coordinator decides only when the queue has answered.
        if self.reservations.proposed.contains_key(&number) {
            return;
        }
        let is_commit = *self.reservations.outcomes.entry(number).or_insert(is_commit);
        self.send(Command::EndReservation { transaction: transaction(number), is_commit });
    }

    pub(super) fn end_all_reservations(&mut self) {
        for number in 1..=self.reservations.count {
            self.end_reservation(number, number % 2 == 0);
        }
        self.commit_all();
        assert_eq!(self.reservations.committed, Reserved::new());
    }

    pub(super) fn annotate(&mut self, pick: Offset) {
        // Mostly a message that a worker has.
        let at = self.leases.range(pick..).next().map_or(pick, |(at, _)| *at);
        self.wait(0);
        self.end_leases();
        let annotations = Bytes::from(self.leader.tickets.to_string());
        let (_, decision) = self.leader.decide(Command::Annotate { offset: at, annotations });
        assert_eq!(has_change(&decision, |it| matches!(it, Change::Annotated { .. })), self.leases.contains_key(&at));
        self.take(decision);
    }

    /// Applies a record to this part of the model, after the rest of it.
    pub(super) fn model_transactions(&mut self, change: &Change) {
        match change {
            Change::Reserved { transaction, ranges } => {
                let offsets = self.reservations.proposed.remove(&transaction.number).unwrap();
                assert_eq!(offsets_in(ranges), offsets);
                self.reservations.committed.insert(transaction.number, offsets);
            }
            Change::Unreserved { transaction, .. } => {
                let is_commit = self.reservations.outcomes[&transaction.number];
                for at in self.reservations.committed.remove(&transaction.number).unwrap() {
                    assert!(!is_commit || self.endings.contains_key(&at), "the commit has not finished {at}");
                }
            }
            Change::Acked { ranges } => {
                let acked = offsets_in(ranges);
                for (number, offsets) in &self.reservations.committed {
                    let is_commit = self.reservations.outcomes.get(number) == Some(&true);
                    assert!(is_commit || offsets.is_disjoint(&acked), "transaction {number} is not committed");
                }
            }
            Change::Dropped { ranges, .. } => {
                let dropped = offsets_in(ranges);
                let mut reserved = self.reservations.committed.values().flatten();
                let is_open = |at: &Offset| !self.leader.queue().is_done(*at);
                assert!(!reserved.any(|at| dropped.contains(at) && is_open(at)), "a reserved message was dropped");
            }
            Change::Annotated { offset, annotations, .. } => {
                drop(self.annotations.insert(*offset, annotations.clone()))
            }
            _ => {}
        }
        self.annotations.retain(|at, _| !self.endings.contains_key(at));
    }

    pub(super) fn check_transactions(&self) {
        let queue = self.leader.queue();
        let stored = queue.reservations().map(|(by, offsets)| (by.number, offsets_in(&Vec::from_iter(offsets.iter()))));
        assert_eq!(stored.collect::<Reserved>(), self.reservations.committed);
        let entries = queue.entries(OffsetRange::new(Offset::ZERO, Offset::MAX));
        let stored = entries.filter_map(|(at, entry)| Some((at, Bytes::clone(entry.annotations.as_ref()?))));
        assert_eq!(stored.collect::<BTreeMap<_, _>>(), self.annotations);
    }
}
