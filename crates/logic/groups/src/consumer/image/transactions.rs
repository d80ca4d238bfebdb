//! The part of a coordinator's image that belongs to transactions: the status of its transactional ids, and the
//! offsets of its consumer groups that wait for the end of a transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::{TopicId, TopicPartition, message};

use super::GroupsImage;
use crate::consumer::columns::timed_offsets;
use crate::consumer::{CommittedOffset, GroupId};
use crate::transaction::{Status, Transaction, TransactionalId};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Transactions {
    statuses: BTreeMap<TransactionalId, Arc<Status>>,
    pending: BTreeMap<(Transaction, GroupId), PendingOffsets>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct PendingOffsets {
    offsets: Vec<(TopicPartition, CommittedOffset)>,
}

message! { Transactions { statuses = 1, pending = 2 } }
message! { PendingOffsets { offsets = 1 with timed_offsets } }

impl GroupsImage {
    /// Returns the status of each transactional id that this coordinator has.
    pub fn transactional_ids(&self) -> &BTreeMap<TransactionalId, Arc<Status>> {
        &self.transactions.statuses
    }

    /// Returns the transactions that have offsets here.
    pub fn pending_transactions(&self) -> impl Iterator<Item = &Transaction> {
        self.transactions.pending.keys().map(|(transaction, _)| transaction)
    }

    /// Returns the partitions whose offset in a group may still change by the end of a transaction.
    pub fn unstable_offsets(&self, group: &GroupId) -> impl Iterator<Item = TopicPartition> {
        let of_group = self.transactions.pending.iter().filter(move |((_, of), _)| of == group);
        of_group.flat_map(|(_, pending)| &pending.offsets).map(|(at, _)| *at)
    }

    /// Returns the offsets that wait for the end of a transaction, by their groups.
    pub(crate) fn pending_offsets(&self) -> impl Iterator<Item = (&GroupId, &[(TopicPartition, CommittedOffset)])> {
        self.transactions.pending.iter().map(|((_, group), pending)| (group, pending.offsets.as_slice()))
    }

    pub(super) fn set_status(&mut self, id: &TransactionalId, status: Option<&Arc<Status>>) {
        let statuses = &mut Arc::make_mut(&mut self.transactions).statuses;
        match status {
            Some(status) => statuses.insert(id.clone(), Arc::clone(status)),
            None => statuses.remove(id),
        };
    }

    pub(super) fn add_pending(&mut self, of: (Transaction, GroupId), offsets: &[(TopicPartition, CommittedOffset)]) {
        let pending = Arc::make_mut(&mut self.transactions).pending.entry(of).or_default();
        let newest: BTreeMap<_, _> = pending.offsets.drain(..).chain(offsets.iter().cloned()).collect();
        pending.offsets.extend(newest);
    }

    /// Commits or drops the offsets of a transaction, in whatever state their groups are.
    pub(super) fn end_pending(&mut self, transaction: &Transaction, is_commit: bool) {
        let pending = &mut Arc::make_mut(&mut self.transactions).pending;
        let ended: Vec<_> = pending.extract_if(.., |(of, _), _| of == transaction).filter(|_| is_commit).collect();
        for ((_, group), PendingOffsets { offsets }) in ended {
            let group = self.group_or_new(&group);
            offsets.iter().for_each(|(at, committed)| group.offsets.set(*at, committed));
        }
    }

    pub(super) fn remove_pending_of(&mut self, topic: TopicId) {
        for pending in Arc::make_mut(&mut self.transactions).pending.values_mut() {
            pending.offsets.retain(|(at, _)| at.topic != topic);
        }
    }
}
