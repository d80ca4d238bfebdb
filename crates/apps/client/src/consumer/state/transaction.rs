//! Transactions: remembers what the program has read in one, to commit those offsets or to read the records again.

use std::collections::BTreeMap;

use super::{Member, OffsetAndEpoch, Phase, State};
use crate::consumer::commit::CommitOffset;
use crate::consumer::error::ConsumeError;
use crate::consumer::partition_state::Seek;
use crate::position::Position;
use crate::topic_partition::TopicPartitionName;

/// The reads of the open transaction.
#[derive(Debug, Default)]
pub(super) struct TransactionReads {
    /// The position of each partition before the transaction read from it.
    starts: BTreeMap<TopicPartitionName, OffsetAndEpoch>,
    /// True if the member lost a partition after it read from it, so another member may process the same records.
    has_lost_partition: bool,
}

/// What a transaction has to commit for its consumer.
#[derive(Debug)]
pub(in crate::consumer) enum TransactionOffsets {
    Nothing,
    Ready(Member, Vec<CommitOffset>),
    /// The member is reconnecting, and does not know yet which partitions it still has.
    Joining,
    Lost,
}

impl State {
    pub(crate) fn begin_transaction(&mut self) -> Result<(), ConsumeError> {
        if self.options.commits_automatically {
            let reason = "a consumer in a transaction must not commit by itself; build it with Commit::Manual";
            return Err(ConsumeError::Settings { group: self.options.group.clone(), reason });
        }
        if self.phase != Phase::Running {
            return Err(self.ended());
        }
        self.transaction = Some(TransactionReads::default());
        if let Some(partition) = self.current.as_ref().map(|current| current.partition.clone()) {
            self.note_transaction_start(&partition);
        }
        Ok(())
    }

    /// Notes the position of a partition whose records are about to be returned.
    pub(super) fn note_transaction_start(&mut self, partition: &TopicPartitionName) {
        let Some(position) = self.delivered(partition) else { return };
        if let Some(reads) = &mut self.transaction {
            reads.starts.entry(partition.clone()).or_insert(position);
        }
    }

    /// Returns whether the open transaction has read from a partition.
    pub(super) fn is_in_transaction(&self, partition: &TopicPartitionName) -> bool {
        let start = self.transaction.as_ref().and_then(|reads| reads.starts.get(partition));
        start.is_some_and(|start| self.position(partition) != Some(start.offset))
    }

    /// Notes that the member is about to lose its position in a partition.
    pub(super) fn remove_from_transaction(&mut self, partition: &TopicPartitionName) {
        let was_read = self.is_in_transaction(partition);
        if let Some(reads) = &mut self.transaction {
            reads.starts.remove(partition);
            reads.has_lost_partition |= was_read;
        }
    }

    /// Does the same for all partitions.
    pub(super) fn remove_all_from_transaction(&mut self) {
        let partitions: Vec<_> = self.partitions.keys().cloned().collect();
        partitions.iter().for_each(|partition| self.remove_from_transaction(partition));
    }

    pub(in crate::consumer) fn transaction_offsets(&self) -> TransactionOffsets {
        let Some(reads) = self.transaction.as_ref().filter(|reads| !reads.has_lost_partition) else {
            return TransactionOffsets::Lost;
        };
        let read = reads.starts.keys().filter(|partition| self.is_in_transaction(partition));
        let offsets: Vec<_> = read.filter_map(|partition| Some(self.delivered(partition)?.commit(partition))).collect();
        if offsets.is_empty() {
            return TransactionOffsets::Nothing;
        }
        match self.member.clone() {
            Some(member) if self.is_joined && !self.expects_full_assignment => {
                TransactionOffsets::Ready(member, offsets)
            }
            _ => TransactionOffsets::Joining,
        }
    }

    /// Ends the transaction. Unless it was committed, its records are returned again.
    pub(crate) fn end_transaction(&mut self, is_committed: bool) {
        let Some(reads) = self.transaction.take() else { return };
        self.on_poll();
        // A revocation may be waiting for this.
        self.wakes_task = true;
        if is_committed {
            return;
        }
        for (partition, start) in reads.starts {
            if self.position(&partition) == Some(start.offset) {
                continue;
            }
            self.drop_buffered(&partition);
            if let Some(state) = self.partitions.get_mut(&partition) {
                state.delivered = start;
                state.received = start.offset;
                state.has_failed = false;
                state.seek = Some(Seek { to: Position::Offset(start.offset), request: None, waiter: None });
            }
        }
    }
}
