//! Transactions, for producers with a transactional id. Any node answers, and calls the coordinator.
//!
//! `ack` has the transactions that the node runs for queue workers, and `admin` the view of operators.

mod ack;
mod admin;

use std::sync::Arc;

use highwater_broker::partition::AppendError;
use highwater_groups::stream::GroupId;
use highwater_groups::transaction::{Answer, Command, Ending, TransactionalId};
pub use highwater_groups::transaction::{ID_EXPIRY_MS, Producer, TIMEOUT_MS_MAX};
use highwater_groups::transaction::{Status, Transaction};
use highwater_types::{ErrorCode, FeatureLevel, NodeId, TopicPartition};

pub(crate) use self::ack::OwnProducers;
use super::local_replica::LocalReplica;
use super::{ApiError, Result, Service, coordinators};

/// Whether a producer may write to some partitions in its transaction.
#[derive(Clone, Debug)]
pub(crate) struct Admission {
    answer: Result<Transaction>,
    partitions: Arc<[TopicPartition]>,
}

impl Admission {
    pub(crate) fn to(self, partition: TopicPartition) -> Result<Transaction> {
        // A partition that was opened after the question would get no marker.
        if self.partitions.contains(&partition) { self.answer } else { Err(AppendError::NoTransaction.into()) }
    }
}

impl Service {
    /// Returns the node that coordinates a transactional id; `None` while there is none.
    pub(crate) async fn transaction_coordinator(&self, id: &str) -> Result<Option<NodeId>> {
        self.transactional_id(id)?;
        coordinators::node_of(self, id).await
    }

    /// Starts an instance of a producer, after the transaction of the last one has ended. `current` is set by a running
    /// instance that wants a new epoch.
    pub(crate) async fn init_transactions(
        &self,
        id: &str,
        timeout_ms: u32,
        current: Option<Producer>,
    ) -> Result<Producer> {
        let id = self.transactional_id(id)?;
        if !(1..=TIMEOUT_MS_MAX).contains(&timeout_ms) {
            let message = format!("transaction timeout must be between 1 and {TIMEOUT_MS_MAX} ms");
            return Err(ApiError::new(ErrorCode::InvalidConfig, message));
        }
        Ok(self.coordinate(&id, Command::Init { timeout_ms, current, spare: None }).await?.producer)
    }

    /// Returns the open transaction once it includes these partitions, which must exist. Without `may_add` it only
    /// checks that it does.
    pub(crate) async fn join_transaction(
        &self,
        id: &str,
        producer: Producer,
        participants: Vec<TopicPartition>,
        may_add: bool,
    ) -> Result<Transaction> {
        let id = self.transactional_id(id)?;
        Ok(self.coordinate(&id, Command::Join { producer, participants, may_add }).await?.transaction.clone())
    }

    /// Does the same for the offsets of a stream group.
    pub(crate) async fn join_offsets(
        &self,
        id: &str,
        producer: Producer,
        group: &GroupId,
        may_add: bool,
    ) -> Result<Transaction> {
        let coordinator = coordinators::of_group(&self.router, &self.controller, group).await?;
        self.join_transaction(id, producer, vec![coordinator], may_add).await
    }

    /// Does the same for the batches of a request. Asks the coordinator only for the first one in a partition.
    pub(crate) async fn admit_to_transaction(
        &self,
        id: &str,
        producer: Producer,
        replicas: &[LocalReplica],
        may_add: bool,
    ) -> Admission {
        let partitions: Arc<[_]> = replicas.iter().map(LocalReplica::id).collect();
        let open_in = |replica: &LocalReplica| replica.open_transaction(producer.id).map(|(open, _)| open);
        let open = replicas.first().and_then(open_in).filter(|open| {
            (open.id.as_str(), open.producer) == (id, producer)
                && replicas.iter().skip(1).all(|replica| open_in(replica).as_ref() == Some(open))
        });
        let answer = match open {
            Some(open) => self.transactional_id(id).map(|_| open),
            None => self.join_transaction(id, producer, partitions.to_vec(), may_add).await,
        };
        Admission { answer, partitions }
    }

    /// Commits or aborts the open transaction, and returns the producer of the next one. Readers see the outcome a
    /// moment later, when the markers are written.
    pub(crate) async fn end_transaction(
        &self,
        id: &str,
        producer: Producer,
        is_commit: bool,
        raises_epoch: bool,
    ) -> Result<Producer> {
        let id = self.transactional_id(id)?;
        let ending = Ending { producer, is_commit, raises_epoch, ack: None, spare: None };
        Ok(self.coordinate(&id, Command::End(ending)).await?.producer)
    }

    /// Checks the text of an id, and that the cluster has transactions.
    fn transactional_id(&self, id: &str) -> Result<TransactionalId> {
        self.require(FeatureLevel::FIVE, "a transaction")?;
        Ok(TransactionalId::new(id)?)
    }

    /// Sends a command to the coordinator, with a new producer id if it needs one.
    async fn coordinate(&self, id: &TransactionalId, mut command: Command) -> Result<Arc<Status>> {
        coordinators::of_name(&self.router, &self.controller, id.as_str()).await?;
        loop {
            match (self.transactions.decide(id, command.clone()).await?, &mut command) {
                (Answer::Done(status), _) => return Ok(status),
                (_, Command::Init { spare: spare @ None, .. } | Command::End(Ending { spare: spare @ None, .. })) => {
                    *spare = Some(self.controller.allocate_producer_id().await?.0);
                }
                _ => return Err(ApiError::new(ErrorCode::Internal, "the coordinator asked for a second producer id")),
            }
        }
    }
}
