//! The transactions that the node runs for its clients: it writes their records, and commits exactly if the queues take their
//! acks. The coordinator sends these acks, so this node may die at any point.
//!
//! Invariant: each of these transactions has its own epoch, so a command that arrives late cannot end the next one.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use highwater_api_core::{ApiError, Budget, Result, locked};
use highwater_groups::transaction::{Command, Ending, Producer, QueueAck, Transaction};
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, TopicPartition};

use super::Route;
use crate::LogService;
use crate::produce::Publications;

/// For how long a node that dies or is cut off holds back the readers of what it was writing. With the time until it
/// notices that, this has to stay below the ten seconds in which clients make progress.
const TIMEOUT_MS: u32 = 5_000;
/// The same for a transaction that may take longer than that to write.
const LARGE_TIMEOUT_MS: u32 = 30_000;
/// The time for which a step is repeated: enough for an election, or for finding a relay.
const RETRY_TIME: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The transactional producers of this node that are not in use. The last one is used next.
#[derive(Debug)]
pub(crate) struct OwnProducers(Mutex<Vec<OwnProducer>>);

#[derive(Clone, Copy, Debug)]
struct OwnProducer {
    number: usize,
    /// `None` if it has to be started.
    instance: Option<Producer>,
    timeout_ms: u32,
}

impl OwnProducers {
    pub(crate) fn new(count: usize) -> Self {
        let producer = |number| OwnProducer { number, instance: None, timeout_ms: TIMEOUT_MS };
        Self(Mutex::new((0..count).rev().map(producer).collect()))
    }

    /// One that could not be started comes last, because its transaction may wait for a partition that others do not need.
    fn give_back(&self, producer: OwnProducer) {
        let mut idle = self.idle();
        let place = if producer.instance.is_some() { idle.len() } else { 0 };
        idle.insert(place, producer);
    }

    fn idle(&self) -> MutexGuard<'_, Vec<OwnProducer>> {
        locked(&self.0)
    }
}

/// The use of a producer. Dropping it aborts whatever is open.
#[derive(Debug)]
struct Turn {
    node: LogService,
    id: String,
    producer: OwnProducer,
    permit: Option<BytePermit>,
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut producer = self.producer;
        if producer.instance.is_some() {
            return self.node.state().own_producers.give_back(producer);
        }
        let node = self.node.clone();
        let id = std::mem::take(&mut self.id);
        let permit = self.permit.take();
        self.node.shutdown.spawn(async move {
            producer.instance = node.start_own_producer(&id, producer.timeout_ms).await.ok();
            node.state().own_producers.give_back(producer);
            drop(permit);
        });
    }
}

/// An open transaction of this node. It is aborted unless it is committed.
#[derive(Debug)]
pub struct OwnTransaction {
    turn: Turn,
    pub transaction: Transaction,
}

impl OwnTransaction {
    /// Returns true if the records and the acks count, and false if none of them does. With `awaits_markers`, readers see them
    /// by then, unless a partition has no leader.
    pub async fn commit(mut self, mut acks: Vec<QueueAck>, awaits_markers: bool) -> Result<bool> {
        let node = &self.turn.node;
        let id = &self.transaction.id;
        let ending = Ending { ack: acks.pop(), reserved: acks, ..Ending::new(self.transaction.producer, true, true) };
        let end = |awaits_markers| {
            node.coordinate(Route::Forward, id, Command::End(Ending { awaits_markers, ..ending.clone() }))
        };
        let answer = match end(awaits_markers).await {
            Err(error) if error.code.is_retryable() => node.retried(|| end(false)).await,
            answer => answer,
        };
        match answer {
            Ok(status) => self.turn.producer.instance = Some(status.producer),
            Err(error) if error.code == ErrorCode::ProducerFenced => return Ok(false),
            Err(error) => return Err(unknown(&error)),
        }
        Ok(true)
    }
}

impl LogService {
    /// Returns true if the message is acked and the records are published, and false if neither happened.
    pub async fn ack_and_publish(&self, ack: QueueAck, publications: &[v1::Publication]) -> Result<bool> {
        let publications = Publications::check(self, publications).await?;
        let turn = self.take_turn().await?;
        let node = self.as_node();
        // A task of its own: the outcome of a worker that leaves still counts.
        let task = self.shutdown.spawn(async move {
            let open = node.begin_in(turn, &publications.partitions(), TIMEOUT_MS).await?;
            node.retried(|| publications.store(&node, &open.transaction)).await?;
            open.commit(vec![ack], false).await
        });
        task.await.map_err(|error| unknown(&error))?
    }

    /// Begins a transaction that may write to these partitions.
    pub async fn begin_own_transaction(&self, partitions: &[TopicPartition], is_large: bool) -> Result<OwnTransaction> {
        let turn = self.take_turn().await?;
        self.as_node().begin_in(turn, partitions, if is_large { LARGE_TIMEOUT_MS } else { TIMEOUT_MS }).await
    }

    async fn take_turn(&self) -> Result<Turn> {
        let permit = Some(self.budget(Budget::AckTransactions).acquire(1).await?);
        let producer = self.state().own_producers.idle().pop().ok_or_else(ApiError::shutting_down)?;
        let id = format!("highwater-node-{}-{}", self.router.node(), producer.number);
        Ok(Turn { node: self.as_node(), id, producer, permit })
    }

    async fn begin_in(&self, mut turn: Turn, partitions: &[TopicPartition], timeout_ms: u32) -> Result<OwnTransaction> {
        let id = turn.id.as_str();
        let join = |producer| self.retried(move || self.join_transaction(id, producer, partitions.to_vec(), true));
        let has_same_timeout = std::mem::replace(&mut turn.producer.timeout_ms, timeout_ms) == timeout_ms;
        let joined = match turn.producer.instance.take() {
            // The coordinator may have forgotten a producer that was idle for long.
            Some(producer) if has_same_timeout => join(producer).await.ok(),
            _ => None,
        };
        let transaction = match joined {
            Some(transaction) => transaction,
            None => join(self.retried(|| self.start_own_producer(id, timeout_ms)).await?).await?,
        };
        Ok(OwnTransaction { turn, transaction })
    }

    /// Starts an instance of one of this node's producers, after the transaction of the last one has ended.
    async fn start_own_producer(&self, id: &str, timeout_ms: u32) -> Result<Producer> {
        let init = Command::Init { timeout_ms, current: None, spare: None, creator: None };
        Ok(self.coordinate(Route::Forward, &self.transactional_id(id)?, init).await?.producer)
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
    let message = format!(
        "it is not known whether the transaction with the acks and the published records is committed: {cause}"
    );
    ApiError::new(ErrorCode::OutcomeUnknown, message)
}

#[cfg(test)]
mod tests {
    use highwater_types::{ProducerEpoch, ProducerId};

    use super::*;

    #[test]
    fn a_producer_that_could_not_be_started_is_used_last() {
        let producers = OwnProducers::new(3);
        let [started, stuck] = [(); 2].map(|()| producers.idle().pop().unwrap());
        let instance = Some(Producer { id: ProducerId::new(1), epoch: ProducerEpoch::new(0) });
        producers.give_back(OwnProducer { instance, ..started });
        producers.give_back(stuck);
        assert!(producers.idle().iter().rev().map(|producer| producer.number).eq([0, 2, 1]));
    }
}
