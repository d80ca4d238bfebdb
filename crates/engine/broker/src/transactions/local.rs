//! Answers the calls of transactions at a partition or a coordinator that this node leads.

use highwater_groups::consumer::Command;
use highwater_groups::transaction::Status;
use highwater_types::{ErrorCode, TopicPartition};

use super::{Call, CallError, Reply, Transactions};
use crate::coordinator::CoordinatorError;
use crate::partition::Position;
use crate::queues::QueueError;
use crate::router::Open;

impl Transactions {
    pub(super) async fn answer(&self, at: TopicPartition, call: Call) -> Result<Reply, CallError> {
        let open = self.router.opened(at).ok_or_else(CallError::no_leader)?;
        let answer = open.replica().scope().run(self.answer_at(at, &open, call)).await;
        answer.ok_or_else(|| CallError::new(ErrorCode::OutcomeUnknown, "a partition of the transaction has stopped"))?
    }

    async fn answer_at(&self, at: TopicPartition, open: &Open, call: Call) -> Result<Reply, CallError> {
        match (open, call) {
            (Open::Coordinator(coordinator), Call::Decide { id, command }) => {
                let answer = coordinator.decide_transaction(id.clone(), command).await?;
                let answer =
                    answer.map_err(|error| CallError::new(error.code(), format!("transactional id '{id}': {error}")));
                answer.map(Reply::Decided)
            }
            (Open::Coordinator(coordinator), Call::ListPending) => {
                coordinator.confirm().await?;
                let image = coordinator.image();
                let pending = image.transactional_ids().values().filter(|status| status.phase.is_pending());
                Ok(Reply::Listed { statuses: pending.map(|status| Status::clone(status)).collect() })
            }
            (Open::Coordinator(coordinator), Call::Mark { transaction, is_commit }) => {
                coordinator.ask(Command::EndTransaction { transaction, is_commit }).await?;
                Ok(Reply::Marked)
            }
            (Open::Partition(partition), Call::Mark { transaction, is_commit }) => {
                // A copy has refused the batches of the transaction, and a marker would take an offset of its source.
                if self.router.image().topic_by_id(at.topic).is_some_and(|topic| topic.as_copy().is_some()) {
                    // The metadata of this node may be old, but the log of a confirmed leader is not.
                    partition.resolve(Position::End).await.map_err(|error| CallError::new(error.code(), error))?;
                    if partition.open_transaction(transaction.producer.id).is_none() {
                        return Ok(Reply::Marked);
                    }
                }
                let ended = partition.end_transaction(&transaction, is_commit).await;
                ended.map(|()| Reply::Marked).map_err(|error| CallError::new(error.code(), error))
            }
            (Open::Partition(partition), Call::Ack { transaction, ack }) => {
                Ok(Reply::Acked { is_taken: partition.queues().ack_in(&transaction, ack, true).await? })
            }
            (Open::Partition(partition), Call::Reserve { transaction, ack }) => {
                Ok(Reply::Acked { is_taken: partition.queues().ack_in(&transaction, ack, false).await? })
            }
            (Open::Partition(partition), Call::EndReservation { transaction, group, is_commit }) => {
                partition.queues().end_reservation(&group, transaction, is_commit).await?;
                Ok(Reply::Marked)
            }
            (_, call) => Err(CallError::unexpected(&call)),
        }
    }
}

impl From<CoordinatorError> for CallError {
    fn from(error: CoordinatorError) -> Self {
        Self::new(error.code(), error)
    }
}

impl From<QueueError> for CallError {
    fn from(error: QueueError) -> Self {
        Self::new(error.code(), error)
    }
}
