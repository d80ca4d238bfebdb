//! The operation that stores batches in several partitions of this node, for clients that find the leaders themselves.
//!
//! Invariant: the batches for a partition enter its log in the order of the calls. Each batch takes its part of the
//! request's permit, and releases it when its result is known.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use highwater_api_core::convert::acks_of;
use highwater_api_log::append::{Acks, AppendOptions, FirstSequence, Offered, PendingAppend};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_log::transactions::{Admission, Producer};
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::batch::{BatchError, BatchHeader};
use highwater_types::{ErrorCode, Offset, Operation, QuotaKind, Timestamp, TopicName};

use super::Client;
use super::lookups::{of_transaction, unknown_topic_id};
use crate::{ApiError, FetchTopic, Rejection, Result, Subject};

const ACTION: &str = "append";

/// The request of [`Client::append`].
#[derive(Debug)]
pub struct Append {
    /// The batches, with the numbers of their partitions.
    pub topics: Vec<(FetchTopic, Vec<(i32, Received)>)>,
    /// The condition for the acknowledgement, or why the one in the request is invalid, which rejects every batch.
    pub acks: Result<v1::Acks>,
    /// The id of a transactional producer.
    pub transactional_id: Option<String>,
    /// True if the batches add their partitions to the transaction; otherwise these must be part of it already.
    pub adds_partitions: bool,
    /// True if a partition accepts any first sequence from an idempotent producer that it does not know, and not only 0.
    pub accepts_any_sequence: bool,
    /// Covers the bytes of all batches.
    pub permit: BytePermit,
}

/// What a request has for one partition.
#[derive(Debug)]
pub enum Received {
    /// A batch, which is not checked yet.
    Batch(Bytes),
    /// No batch.
    Nothing,
    /// A batch of this many bytes, which the front had no room to keep.
    Dropped(usize),
}

/// The state of one partition of an [`Append`].
#[derive(Debug)]
pub struct Queued {
    pub partition: i32,
    /// The start of its log, which is also reported if the batch is rejected.
    pub log_start: LogStart,
    /// The batch in the partition's queue.
    pub batch: Result<PendingBatch, Rejection>,
}

/// Tells where the log of a partition begins.
#[derive(Debug)]
pub struct LogStart(Option<LocalReplica>);

impl LogStart {
    /// Returns the first offset that the partition holds now; `None` if this node has no replica that the client may
    /// write to.
    pub fn get(&self) -> Option<Offset> {
        self.0.as_ref().map(LocalReplica::log_start)
    }
}

/// Resolves when a batch is acknowledged or refused. Dropping it does not cancel the append.
#[derive(Debug)]
#[must_use = "the outcome says whether the batch was stored"]
pub struct PendingBatch(PendingAppend);

/// An acknowledged batch.
#[derive(Clone, Copy, Debug)]
pub struct StoredBatch {
    /// The offset of its first record; `None` if the client wants no acknowledgement.
    pub base_offset: Option<Offset>,
    /// The timestamp that its records got, if the topic uses the node's time.
    pub stamped_at: Option<Timestamp>,
}

impl Future for PendingBatch {
    type Output = Result<StoredBatch>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let stamped_at = self.0.stamped_at;
        Pin::new(&mut self.0).poll(context).map_ok(|ack| StoredBatch { base_offset: ack.base_offset, stamped_at })
    }
}

/// What holds for all batches of a request.
struct Terms {
    acks: Acks,
    first_sequence: FirstSequence,
    transaction: Option<Admission>,
}

impl Received {
    const fn batch(&self) -> Option<&Bytes> {
        match self {
            Self::Batch(batch) => Some(batch),
            Self::Nothing | Self::Dropped(_) => None,
        }
    }
}

impl Client {
    /// Queues batches at their partitions. Waits for room in the queues, which is the back-pressure, but not for the
    /// acknowledgements.
    pub fn append(&self, request: Append) -> BoxFuture<'_, Vec<(FetchTopic, Vec<Queued>)>> {
        Box::pin(async move {
            if self.0.router.dormant_count() > 0 {
                Box::pin(self.wake_written(&request)).await;
            }
            let terms = self.terms_of(&request).await;
            let Append { topics, mut permit, .. } = request;
            self.0.pay(QuotaKind::ProducerByteRate, || batches(&topics).map(Bytes::len).sum()).await;
            let mut queued = Vec::with_capacity(topics.len());
            for (topic, batches) in topics {
                let name = self.permitted_name_of(ACTION, Operation::Write, &topic);
                let mut partitions = Vec::with_capacity(batches.len());
                for (partition, batch) in batches {
                    let found = name
                        .as_ref()
                        .map_err(Clone::clone)
                        .and_then(|name| self.written_replica(&topic, name, partition));
                    let batch = match (&terms, &found) {
                        (Ok(terms), Ok(replica)) => {
                            self.queue_received(replica, batch, terms, &mut permit).await.map_err(Rejection::from)
                        }
                        (Err(rejection), _) | (Ok(_), Err(rejection)) => Err(rejection.clone()),
                    };
                    partitions.push(Queued { partition, log_start: LogStart(found.ok()), batch });
                }
                queued.push((topic, partitions));
            }
            queued
        })
    }

    /// Waits until the logs are open. A client that wants no acknowledgement would not repeat a refused batch.
    async fn wake_written(&self, request: &Append) {
        let mut written = Vec::new();
        for (topic, batches) in &request.topics {
            let Ok(name) = self.permitted_name_of(ACTION, Operation::Write, topic) else { continue };
            written.extend(batches.iter().map(|(partition, _)| (name.clone(), *partition)));
        }
        join_all(written.iter().map(|(name, partition)| self.wake(name, *partition))).await;
    }

    /// Returns the local replica of a partition, given the name that was found for its topic.
    fn written_replica(&self, topic: &FetchTopic, name: &TopicName, partition: i32) -> Result<LocalReplica, Rejection> {
        let replica = self.local_replica(name, partition)?;
        match topic {
            // The name has passed to a new topic while earlier batches waited for room.
            FetchTopic::Id(id) if *id != replica.topic.id => Err(unknown_topic_id(*id)),
            _ => Ok(replica),
        }
    }

    async fn terms_of(&self, request: &Append) -> Result<Terms, Rejection> {
        if let Some(id) = &request.transactional_id {
            self.0.check(ACTION, &Access::transactional_id(Operation::Write, id)).map_err(of_transaction)?;
        }
        let acks = acks_of(request.acks.clone().map_err(|error| Subject::Acks.with(error))?);
        let first_sequence = if request.accepts_any_sequence { FirstSequence::Any } else { FirstSequence::Zero };
        let transaction = match &request.transactional_id {
            Some(id) => Box::pin(self.admit_batches(id, request)).await,
            None => None,
        };
        Ok(Terms { acks, first_sequence, transaction })
    }

    /// Asks the coordinator once for all partitions of the request. Returns `None` if it has no transactional batch.
    async fn admit_batches(&self, id: &str, request: &Append) -> Option<Admission> {
        let producer = batches(&request.topics).find_map(|batch| Producer::of(&BatchHeader::read(batch).ok()?))?;
        let mut replicas = Vec::new();
        for (topic, batches) in &request.topics {
            let Ok(name) = self.permitted_name_of(ACTION, Operation::Write, topic) else { continue };
            replicas.extend(
                batches.iter().filter_map(|(partition, _)| self.written_replica(topic, &name, *partition).ok()),
            );
        }
        Some(self.0.admit_to_transaction(id, producer, &replicas, request.adds_partitions).await)
    }

    async fn queue_received(
        &self,
        replica: &LocalReplica,
        batch: Received,
        terms: &Terms,
        permit: &mut BytePermit,
    ) -> Result<PendingBatch> {
        let batch = match batch {
            Received::Batch(batch) => batch,
            Received::Nothing => return Err(BatchError::Empty.into()),
            Received::Dropped(bytes) => return Err(too_large(bytes, replica.message_bytes_max())),
        };
        // The batches are parts of the request, so its permit always covers them.
        let own = permit.split_off(batch.len());
        let permit = own.ok_or_else(|| ApiError::new(ErrorCode::Internal, "a batch is larger than its request"))?;
        let acks = terms.acks;
        let first_sequence = terms.first_sequence;
        let transaction = terms.transaction.clone();
        let options = AppendOptions { first_sequence, acks, permit, transaction, room: Default::default() };
        replica.append(&self.0, Offered::Received(batch), options).await.map(PendingBatch)
    }
}

fn batches(topics: &[(FetchTopic, Vec<(i32, Received)>)]) -> impl Iterator<Item = &Bytes> {
    topics.iter().flat_map(|(_, batches)| batches).filter_map(|(_, received)| received.batch())
}

/// Returns the error for a batch that was too large to keep. A batch of a valid size can be stored when the client sends
/// it with fewer others.
fn too_large(bytes: usize, bytes_max: usize) -> ApiError {
    if bytes > bytes_max {
        return BatchError::TooLarge { bytes, bytes_max }.into();
    }
    ApiError::new(ErrorCode::Overloaded, "the request is larger than this node can accept at the moment; retry")
}
