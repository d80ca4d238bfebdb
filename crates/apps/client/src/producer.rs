//! The producer: writes records to topics in batches, in order, and stores each once.
//!
//! ```text
//!   send ─► room in memory? ─► topic ─► partition ─► accumulator ─┐      one per partition
//!                                                                 ▼
//!   Delivery ◄── settled, in order ◄── window (5 batches) ◄── sender ◄──► stream to the leader
//! ```
//! A record costs one lock and no task, channel or allocation; all other costs are per batch.
//!
//! Invariants: records of one partition are stored in the order in which they were sent; every accepted record is
//! settled within the delivery timeout; the memory in use is bounded by `memory_bytes`.

mod accumulator;
mod config;
mod delivery;
mod error;
mod identity;
mod sender;
mod sink;
mod topics;
mod transactional;
mod window;

use std::sync::{Arc, Weak};
use std::time::Duration;

use highwater_types::{PartitionId, TopicName};
use tokio::sync::OnceCell;

use self::accumulator::{Accumulator, AppendError, Batching};
use self::delivery::{MemoryLimit, wait_until_settled};
use self::sender::Sender;
use self::topics::{Topic, Topics};
use self::transactional::TransactionScope;
use self::window::{Identity, Window, WindowOptions};
use crate::client::Client;
use crate::clock;
use crate::connection::Purpose;
use crate::leader_locator::LeaderLocator;
use crate::record::Record;
use crate::request::{RequestError, topic_name};
use crate::telemetry::SendSpan;
use crate::topic_metadata::{self, TopicMetadata};
use crate::topic_partition::TopicPartitionName;
use crate::wire::WireEnum;

pub use config::{Acks, ProducerBuilder};
pub use delivery::{Delivery, RecordMetadata};
pub use error::{ProduceError, SendError};
pub use sink::ProducerSink;
pub use transactional::{
    ConsumerTransaction, Transaction, TransactionError, TransactionalProducer, TransactionalProducerBuilder,
};

/// The memory that a record takes in addition to its bytes: its framing, and the waker of its delivery.
const RECORD_OVERHEAD_BYTES: usize = 32;

/// Writes records to topics. Created by [`Client::producer`]; cheap to clone, and meant to be shared.
///
/// After the last clone is dropped the accepted records are still sent, but nothing waits for them: call
/// [`Producer::flush`] or [`Producer::close`] first.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use highwater_client::Record;
///
/// let producer = client.producer().build();
/// for number in 0..1_000_000 {
///     // Waits only while the producer's memory is full. The deliveries are dropped; `flush` reports failures.
///     drop(producer.send("numbers", Record::new(number.to_string())).await?);
/// }
/// producer.flush().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Producer {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    topics: Topics,
    memory: Arc<MemoryLimit>,
    /// The identity that all partitions start with.
    first_identity: Arc<OnceCell<Identity>>,
    batching: Batching,
    window: WindowOptions,
    /// In the form of the protocol.
    acks: i32,
    /// The transaction that all records belong to, if any.
    transaction: Option<Arc<TransactionScope>>,
}

impl Producer {
    fn new(settings: ProducerBuilder, transaction: Option<Arc<TransactionScope>>) -> Self {
        let shared = Shared {
            topics: Topics::default(),
            memory: Arc::new(MemoryLimit::new(settings.memory_bytes)),
            first_identity: Arc::default(),
            batching: Batching {
                compression: settings.compression,
                batch_bytes: settings.batch_bytes,
                grows: settings.batches_grow,
                linger: settings.linger,
            },
            window: WindowOptions {
                batches_max: settings.batches_in_flight_max,
                // Without acknowledgements the producer cannot tell which sequences the server has stored.
                is_idempotent: settings.is_idempotent && settings.acks != Acks::None,
                is_transactional: transaction.is_some(),
                repeats_unknown: settings.acks != Acks::None,
                delivery_timeout: settings.delivery_timeout,
                answer_timeout: settings.client.shared.request_timeout,
            },
            acks: settings.acks.to_number(),
            client: settings.client,
            transaction,
        };
        Self { shared: Arc::new(shared) }
    }

    /// Accepts a record and returns a future that resolves when the record is stored.
    ///
    /// Waits only for room in the producer's memory and, on the first record of a topic, for the topic's partitions.
    ///
    /// # Errors
    /// Fails if the record was not accepted: the topic or partition does not exist, the record is too large, or the
    /// producer is closed.
    pub async fn send(&self, topic: &str, mut record: Record) -> Result<Delivery, SendError> {
        let span = SendSpan::start(topic, &mut record);
        let accepted = self.accept(topic, &record, &span).await;
        if let Err(error) = &accepted {
            span.on_refused(error);
        }
        accepted
    }

    async fn accept(&self, topic: &str, record: &Record, span: &SendSpan) -> Result<Delivery, SendError> {
        let shared = &self.shared;
        let topic = match shared.topics.get(topic) {
            Some(topic) => topic,
            None => shared.look_up_topic(topic).await?,
        };
        let bytes = record.encoded_bytes_max() + RECORD_OVERHEAD_BYTES;
        let memory = &shared.memory;
        if bytes > memory.bytes_max {
            return Err(SendError::LargerThanMemory { bytes, memory_bytes: memory.bytes_max });
        }
        let accumulator = match topic.choose(record) {
            Ok(accumulator) => accumulator,
            // The partition may have been added since the last check.
            Err(_unknown) => {
                let failed = |source| SendError::Topic { topic: topic.name.as_str().into(), source };
                shared.refresh_partitions(&shared.client, &topic).await.map_err(failed)?;
                topic.choose(record)?
            }
        };
        if !memory.try_acquire(bytes) {
            // A lingering batch would only make this wait longer.
            shared.stop_lingering();
            memory.acquire(bytes).await;
        }
        let timestamp = record.timestamp.unwrap_or_else(clock::timestamp);
        match accumulator.append(record, timestamp, bytes, span, clock::now) {
            Ok(appended) => {
                if appended.sealed {
                    topic.on_sealed(&accumulator);
                }
                Ok(appended.delivery)
            }
            Err(error) => {
                memory.release(bytes);
                Err(match error {
                    AppendError::Closed => SendError::Closed,
                    AppendError::Record(error) => SendError::Record(error),
                })
            }
        }
    }

    /// Sends a record and waits until it is stored. This is slow for one record after the other, because each waits for
    /// its own fsync.
    ///
    /// # Errors
    /// Fails if the record was not accepted, or not acknowledged.
    pub async fn send_and_wait(&self, topic: &str, record: Record) -> Result<RecordMetadata, SendAndWaitError> {
        Ok(self.send(topic, record).await?.await?)
    }

    /// Returns a `Sink` that writes records to a topic through this producer.
    pub fn sink(&self, topic: &str) -> ProducerSink {
        ProducerSink::new(self.clone(), topic)
    }

    /// Sends everything that was accepted before this call, without lingering, and waits until it is settled.
    ///
    /// # Errors
    /// Returns the first failure among the records settled since the last flush. The [`Delivery`] of each record has
    /// its own result.
    pub async fn flush(&self) -> Result<(), ProduceError> {
        let accumulators: Vec<_> = self.shared.accumulators().collect();
        let newest: Vec<_> = accumulators.iter().filter_map(|accumulator| accumulator.flush()).collect();
        for batch in newest {
            wait_until_settled(batch).await;
        }
        // Takes the failure of every partition, so that the next flush reports none of them again.
        let failures: Vec<_> = accumulators.iter().filter_map(|accumulator| accumulator.take_failure()).collect();
        failures.into_iter().next().map_or(Ok(()), Err)
    }

    /// Accepts no more records, from any clone, and waits until all accepted ones are settled.
    ///
    /// # Errors
    /// The same as for [`Producer::flush`].
    pub async fn close(&self) -> Result<(), ProduceError> {
        self.shared.topics.close();
        self.shared.accumulators().for_each(|accumulator| accumulator.close());
        self.flush().await
    }
}

impl Shared {
    fn accumulators(&self) -> impl Iterator<Item = Arc<Accumulator>> {
        self.topics.all().into_iter().flat_map(|topic| topic.partitions().to_vec())
    }

    /// Lets the senders take the open batches at once.
    fn stop_lingering(&self) {
        self.accumulators().for_each(|accumulator| drop(accumulator.flush()));
    }

    /// Looks up a topic that the producer has not sent to before.
    async fn look_up_topic(self: &Arc<Self>, name: &str) -> Result<Arc<Topic>, SendError> {
        if self.topics.is_closed() {
            return Err(SendError::Closed);
        }
        let failed = |source| SendError::Topic { topic: name.into(), source };
        let name = topic_name(name).map_err(failed)?;
        let metadata = match &self.transaction {
            Some(transaction) => transaction.look_up_topic(name.as_str()).await.map_err(failed)?,
            None => TopicMetadata::look_up(&self.client, name.as_str()).await.map_err(failed)?,
        };
        // Two concurrent first records may both have looked the topic up; only one of them adds it.
        let topic = self.topics.get_or_insert(&name, || {
            if self.transaction.is_none() {
                let interval = self.client.shared.topics_refresh;
                tokio::spawn(discover_partitions(Arc::downgrade(self), name.clone(), interval));
            }
            Topic::new(name.clone(), self.start_senders(&name, &[], metadata), clock::random())
        });
        topic.ok_or(SendError::Closed)
    }

    /// Checks whether a topic has more partitions, and starts to send to the new ones.
    async fn refresh_partitions(&self, client: &Client, topic: &Topic) -> Result<(), RequestError> {
        let metadata = TopicMetadata::fetch(client, topic.name.as_str()).await?;
        topic.add_partitions(metadata.partitions, |known| self.start_senders(&topic.name, known, metadata));
        if self.topics.is_closed() {
            self.accumulators().for_each(|accumulator| accumulator.close());
        }
        Ok(())
    }

    /// Returns the `known` partitions, followed by the topic's other partitions, for which it starts senders.
    fn start_senders(
        &self,
        topic: &TopicName,
        known: &[Arc<Accumulator>],
        metadata: TopicMetadata,
    ) -> Arc<[Arc<Accumulator>]> {
        let batching = self.batching.within(metadata.batch_bytes_max);
        let new = (known.len()..metadata.partitions).map(|number| {
            let partition = PartitionId::new(u32::try_from(number).unwrap_or(u32::MAX));
            let name = TopicPartitionName::new(topic.clone(), partition);
            let accumulator = Arc::new(Accumulator::new(name, batching, &self.memory));
            tokio::spawn(self.sender(&accumulator).run());
            accumulator
        });
        known.iter().cloned().chain(new).collect()
    }

    fn sender(&self, accumulator: &Arc<Accumulator>) -> Sender {
        let connections = &self.client.shared.connections;
        Sender {
            client: Arc::clone(&self.client.shared),
            accumulator: Arc::clone(accumulator),
            first_identity: Arc::clone(&self.first_identity),
            window: Window::new(self.window),
            acks: self.acks,
            options: self.window,
            slot: connections.slot(Purpose::Produce),
            locator: LeaderLocator::for_partition(connections, accumulator.name.clone(), None),
            last_failure: None,
            had_identity: false,
            transaction: self.transaction.clone(),
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The senders deliver what they hold and then end.
        self.accumulators().for_each(|accumulator| accumulator.close());
    }
}

/// Checks periodically whether a topic has new partitions, for as long as its producer lives.
async fn discover_partitions(producer: Weak<Shared>, name: TopicName, interval: Duration) {
    loop {
        topic_metadata::pause(interval).await;
        let Some(producer) = producer.upgrade() else { return };
        let Some(topic) = producer.topics.get(name.as_str()) else { return };
        if let Err(error) = producer.refresh_partitions(&producer.client.in_background(), &topic).await {
            tracing::debug!(topic = %name, %error, "could not read a topic's partition count");
        }
    }
}

/// The reason why [`Producer::send_and_wait`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendAndWaitError {
    /// The record was not accepted.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The record was accepted, but not acknowledged.
    #[error(transparent)]
    Produce(#[from] ProduceError),
}

impl SendAndWaitError {
    /// Returns whether sending the record again may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Send(error) => error.is_retryable(),
            Self::Produce(error) => error.is_retryable(),
        }
    }

    /// Returns whether the record is certainly not stored, or may be stored.
    #[must_use]
    pub fn outcome(&self) -> crate::error::Outcome {
        match self {
            Self::Send(_) => crate::error::Outcome::NotDone,
            Self::Produce(error) => error.outcome(),
        }
    }
}
