//! Transactions, for producers with a transactional id.
//!
//! Never: forwards what a Kafka producer asks of its coordinator. In version 1 of that protocol the requests do not
//! name their transaction, so one that was delayed at another node would count for the producer's next transaction.
//!
//! `own` has the transactions that the node runs for the clients of queues, `native` the calls of Highwater's own
//! producers, and `admin` the view of operators.

mod admin;
mod native;
mod own;

use std::sync::Arc;

use highwater_api_core::{ApiError, Result, coordinators};
use highwater_broker::partition::AppendError;
use highwater_broker::planted::{Bug, is_planted};
use highwater_groups::consumer::GroupId;
use highwater_groups::transaction::{Answer, Command, Ending, Status, Transaction, TransactionalId};
pub use highwater_groups::transaction::{ID_EXPIRY_MS, Producer};
use highwater_types::{ErrorCode, FeatureLevel, NodeId, TopicPartition};

pub use self::native::producer_of;
pub(crate) use self::own::OwnProducers;
pub use self::own::OwnTransaction;
use crate::LogService;
use crate::local_replica::LocalReplica;

/// Whether a producer may write to some partitions in its transaction.
#[derive(Clone, Debug)]
pub struct Admission {
    answer: Result<Transaction>,
    partitions: Arc<[TopicPartition]>,
}

/// The nodes at which a command may be decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// Only this node; the command is refused unless it leads the coordinator.
    Local,
    /// Whichever node leads the coordinator. For commands that cannot tear a transaction when they arrive late: they
    /// change nothing, fence the producer, or carry an epoch that belongs to one transaction.
    Forward,
}

impl Admission {
    /// Returns the admission to a partition that an [`OwnTransaction`] has.
    pub fn of_own(transaction: Transaction, partition: TopicPartition) -> Self {
        Self { answer: Ok(transaction), partitions: Arc::new([partition]) }
    }

    pub(crate) fn to(self, partition: TopicPartition) -> Result<Transaction> {
        // A partition that was opened after the question would get no marker.
        if self.partitions.contains(&partition) { self.answer } else { Err(AppendError::NoTransaction.into()) }
    }
}

impl LogService {
    /// Returns the node that coordinates a transactional id; `None` while there is none.
    pub async fn transaction_coordinator(&self, id: &str) -> Result<Option<NodeId>> {
        self.transactional_id(id)?;
        coordinators::node_of(self, id).await
    }

    /// Starts an instance of a producer, after the transaction of the last one has ended. `current` is set by a running
    /// instance that wants a new epoch.
    pub async fn init_transactions(&self, id: &str, timeout_ms: u32, current: Option<Producer>) -> Result<Producer> {
        let id = self.transactional_id(id)?;
        let init = self.init_command(timeout_ms, current)?;
        Ok(self.coordinate(Route::Local, &id, init).await?.producer)
    }

    /// Checks the timeout that a producer asks for, and returns the command that starts the producer.
    fn init_command(&self, timeout_ms: u32, current: Option<Producer>) -> Result<Command> {
        let max = self.state().transaction_timeout_max.as_millis();
        if !(1..=max).contains(&timeout_ms.into()) {
            let message = format!("transaction timeout must be between 1 and {max} ms; see limits.transaction_timeout");
            return Err(ApiError::new(ErrorCode::InvalidConfig, message));
        }
        Ok(Command::Init { timeout_ms, current, spare: None, creator: self.creator() })
    }

    /// Adds partitions, which must exist, to the transaction of a producer at its request. Without `may_add` it only
    /// checks that the transaction is open and has them.
    pub async fn add_to_transaction(
        &self,
        id: &str,
        producer: Producer,
        participants: Vec<TopicPartition>,
        may_add: bool,
    ) -> Result<Arc<Status>> {
        let id = self.transactional_id(id)?;
        self.coordinate(Route::Local, &id, Command::Join { producer, participants, may_add }).await
    }

    /// Does the same for the offsets of a consumer group.
    pub async fn add_offsets_to_transaction(&self, id: &str, producer: Producer, group: &GroupId) -> Result<()> {
        let coordinator = coordinators::of_group(&self.router, &self.controller, group).await?;
        self.add_to_transaction(id, producer, vec![coordinator], true).await.map(drop)
    }

    /// Returns the open transaction once it includes these partitions, which must exist. Without `may_add` it only
    /// checks that it does. The nodes of the partitions ask this, wherever the coordinator is.
    pub(crate) async fn join_transaction(
        &self,
        id: &str,
        producer: Producer,
        participants: Vec<TopicPartition>,
        may_add: bool,
    ) -> Result<Transaction> {
        let id = self.transactional_id(id)?;
        let join = Command::Join { producer, participants, may_add };
        Ok(self.coordinate(Route::Forward, &id, join).await?.transaction.clone())
    }

    /// Does the same for the offsets of a consumer group.
    pub async fn join_offsets(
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
    pub async fn admit_to_transaction(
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
    pub async fn end_transaction(
        &self,
        id: &str,
        producer: Producer,
        is_commit: bool,
        raises_epoch: bool,
    ) -> Result<Producer> {
        let id = self.transactional_id(id)?;
        let ending = Ending::new(producer, is_commit, raises_epoch);
        Ok(self.coordinate(Route::Local, &id, Command::End(ending)).await?.producer)
    }

    /// Checks the text of an id, and that the cluster has transactions.
    fn transactional_id(&self, id: &str) -> Result<TransactionalId> {
        self.require(FeatureLevel::FIVE, "a transaction")?;
        Ok(TransactionalId::new(id)?)
    }

    /// Sends a command to the coordinator, with a new producer id if it needs one.
    async fn coordinate(&self, route: Route, id: &TransactionalId, mut command: Command) -> Result<Arc<Status>> {
        let at = coordinators::of_name(&self.router, &self.controller, id.as_str()).await?;
        loop {
            let answer = if route == Route::Forward || is_planted(Bug::EndForwarded) {
                self.state().transactions.decide(id, command.clone()).await?
            } else {
                // Refused at once: the command must not wait for a term in which this node leads again.
                coordinators::led_coordinator(&self.router, at.partition)?;
                self.state().transactions.decide_here(id, command.clone()).await?
            };
            match (answer, &mut command) {
                (Answer::Done(status), _) => return Ok(status),
                (_, Command::Init { spare: spare @ None, .. } | Command::End(Ending { spare: spare @ None, .. })) => {
                    *spare = Some(self.controller.allocate_producer_id().await?.0);
                }
                _ => return Err(ApiError::new(ErrorCode::Internal, "the coordinator asked for a second producer id")),
            }
        }
    }
}
