//! Aborts transactions that are open at a participant and over at their coordinator, such as offsets that arrived after
//! the marker, or records of a backup that was taken in the middle of one. They would hold back readers for ever.
//!
//! Invariant: this aborts nothing that was committed. A commit is over only when every participant has its marker, and
//! a second marker changes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_groups::queue::GroupId;
use highwater_groups::transaction::{Answer, Command, Transaction};
use highwater_types::{ErrorCode, TopicPartition};

use super::{Call, Transactions};
use crate::coordinator;
use crate::pace::{Pace, VISITS_PER_CHECK};
use crate::partition::PartitionHandle;

impl Transactions {
    /// Asks, after each pause, about the transactions that were open before it too.
    pub(crate) async fn abort_orphans(self, pause: Duration) {
        let (mut before, mut pace) = (BTreeSet::new(), Pace::default());
        loop {
            tokio::time::sleep(pause).await;
            if !pace.is_due(self.router.open_count() / VISITS_PER_CHECK, !before.is_empty()) {
                continue;
            }
            let open = self.open_here();
            for (at, group, transaction) in open.intersection(&before).cloned() {
                if self.is_over(&transaction).await {
                    let abort = match group {
                        Some(group) => Call::EndReservation { transaction, group, is_commit: false },
                        None => Call::Mark { transaction, is_commit: false },
                    };
                    let _tried_again = self.answer(at, abort).await;
                }
            }
            before = open;
        }
    }

    /// A queue group stands for the messages that the transaction has reserved in it.
    fn open_here(&self) -> BTreeSet<(TopicPartition, Option<GroupId>, Transaction)> {
        let mut open = BTreeSet::new();
        let has_some = |handle: &PartitionHandle| {
            !handle.open_transactions().is_empty() || !handle.queues().reservations().is_empty()
        };
        for (at, partition) in self.router.open_partitions_where(|_, handle| has_some(handle)) {
            if partition.leadership().serves_writes {
                open.extend(partition.open_transactions().into_iter().map(|transaction| (at, None, transaction)));
                open.extend(partition.queues().reservations().into_iter().map(|(group, by)| (at, Some(group), by)));
            }
        }
        for (at, coordinator) in self.router.open_coordinators() {
            if coordinator.leadership().borrow().serves_writes {
                open.extend(
                    coordinator.image().pending_transactions().map(|transaction| (at, None, transaction.clone())),
                );
            }
        }
        open
    }

    async fn is_over(&self, transaction: &Transaction) -> bool {
        // Restored metadata can be older than the first transaction, which has made the coordinators.
        let has_no_coordinator = || coordinator::topic(&self.router.image()).is_none();
        if has_no_coordinator() && self.is_metadata_current().await && has_no_coordinator() {
            return true;
        }
        match self.decide(&transaction.id, Command::Describe).await {
            Ok(Answer::Done(status)) => status.transaction != *transaction || !status.phase.is_pending(),
            Ok(Answer::NeedsProducerId) => false,
            Err(error) => error.code == ErrorCode::UnknownTransactionalId,
        }
    }
}
