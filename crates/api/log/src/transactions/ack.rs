//! Acks a queue message and publishes its results in one step: the node writes them in a transaction of its own, which
//! commits exactly if the queue takes the ack. The coordinator sends that ack, so this node may die at any point.
//!
//! Invariant: each of these transactions has its own epoch, so a command that arrives late cannot end the next one.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use highwater_api_core::{ApiError, Budget, Result, locked};
use highwater_groups::transaction::{Command, Ending, Producer, QueueAck};
use highwater_proto::v1;
use highwater_types::ErrorCode;

use super::Route;
use crate::LogService;
use crate::produce::Publications;

/// For how long a node that dies or is cut off holds back the readers of what it was writing. With the time until it
/// notices that, this has to stay below the ten seconds in which clients make progress.
const TIMEOUT_MS: u32 = 5_000;
/// The time for which a step is repeated: enough for an election, or for finding a relay.
const RETRY_TIME: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The transactional producers of this node.
#[derive(Debug)]
pub(crate) struct OwnProducers {
    /// The numbers of those that are not in use, each with its instance unless it has to be started.
    idle: Mutex<Vec<(usize, Option<Producer>)>>,
}

impl OwnProducers {
    pub(crate) fn new(count: usize) -> Self {
        Self { idle: Mutex::new((0..count).rev().map(|number| (number, None)).collect()) }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(usize, Option<Producer>)>> {
        locked(&self.idle)
    }
}

impl LogService {
    /// Returns true if the message is acked and the records are published, and false if neither happened.
    pub async fn ack_and_publish(&self, ack: QueueAck, publications: &[v1::Publication]) -> Result<bool> {
        let publications = Publications::check(self, publications).await?;
        let turn = self.budget(Budget::AckTransactions).acquire(1).await?;
        let node = self.as_node();
        // A task of its own: a worker that leaves must not leave the transaction open.
        let task = self.shutdown.spawn(async move {
            let (number, producer) = node.state().own_producers.idle().pop().ok_or_else(ApiError::shutting_down)?;
            let id = format!("highwater-node-{}-{number}", node.router.node());
            let next = node.run_transaction(&id, producer, ack, &publications).await;
            let producer = match next {
                Ok(Some(next)) => Some(next),
                // Aborts whatever is open.
                _ => node.start_own_producer(&id).await.ok(),
            };
            node.state().own_producers.idle().push((number, producer));
            drop(turn);
            next.map(|next| next.is_some())
        });
        task.await.map_err(|error| unknown(&error))?
    }

    /// Starts an instance of one of this node's producers, after the transaction of the last one has ended.
    async fn start_own_producer(&self, id: &str) -> Result<Producer> {
        let init = Command::Init { timeout_ms: TIMEOUT_MS, current: None, spare: None, creator: None };
        Ok(self.coordinate(Route::Forward, &self.transactional_id(id)?, init).await?.producer)
    }

    /// Returns the producer of the next transaction if this one is committed.
    async fn run_transaction(
        &self,
        id: &str,
        producer: Option<Producer>,
        ack: QueueAck,
        publications: &Publications,
    ) -> Result<Option<Producer>> {
        let join =
            |producer| self.retried(move || self.join_transaction(id, producer, publications.partitions(), true));
        let joined = match producer {
            // The coordinator may have forgotten a producer that was idle for long.
            Some(producer) => join(producer).await.ok(),
            None => None,
        };
        let transaction = match joined {
            Some(transaction) => transaction,
            None => join(self.retried(|| self.start_own_producer(id)).await?).await?,
        };
        self.retried(|| publications.store(self, &transaction)).await?;
        let id = self.transactional_id(id)?;
        let producer = transaction.producer;
        let end = Command::End(Ending { producer, is_commit: true, raises_epoch: true, ack: Some(ack), spare: None });
        match self.retried(|| self.coordinate(Route::Forward, &id, end.clone())).await {
            Ok(status) => Ok(Some(status.producer)),
            Err(error) if error.code == ErrorCode::ProducerFenced => Ok(None),
            Err(error) => Err(unknown(&error)),
        }
    }

    /// Repeats a step while leaders change.
    async fn retried<T, F: Future<Output = Result<T>>>(&self, step: impl Fn() -> F) -> Result<T> {
        let deadline = self.clock.instant() + RETRY_TIME;
        loop {
            match step().await {
                Err(error)
                    if error.code.is_retryable()
                        && self.clock.instant() < deadline
                        && !self.shutdown.is_requested() =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }
}

fn unknown(cause: &impl std::fmt::Display) -> ApiError {
    let message = format!("it is not known whether the message is acked and its records published: {cause}");
    ApiError::new(ErrorCode::OutcomeUnknown, message)
}
