//! Produces: stores batches, one at a time or as a stream.
//!
//! Owns: the pipelining of a produce stream. Requests are taken one after the other; many are in flight at once; the
//! answers of a partition keep the order of its requests.
//!
//! Never: spawns a task per batch, or queues without bound. While the client does not read its answers, no memory is
//! free or the partition's queue is full, no more requests are taken from the stream.
//!
//! Invariants: a failed batch does not end the stream. An invalid request does, after all requests before it were
//! answered. When a client disconnects, only its partly received message is lost.

mod forward;
mod idempotency;
mod lanes;
pub mod plain;
mod publications;
mod publish;
mod singles;
mod succession;

use std::pin::Pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::stream::{BoxStream, StreamExt};
use highwater_api_core::Budget;
use highwater_api_core::answers::{Answers, Requests};
use highwater_api_core::convert::{ack_of, acks_of, wire_ack_of, wire_acks_of};
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{Leader, Target, Traffic};
use highwater_api_core::traces::{Publishing, Traced};
use highwater_broker::partition::{Acks, AppendAck};
use highwater_groups::transaction::Producer;
use highwater_proto::v1::produce_response::Result as Outcome;
use highwater_proto::{methods, v1};
use highwater_runtime::admission::BytePermit;
use highwater_types::batch::ValidBatch;
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, QuotaKind, TopicName, TopicPartition};
use prost::Message;
use tokio_util::sync::WaitForCancellationFutureOwned;

use self::forward::{Forwarder, Pending};
use self::lanes::{Accepted, Answered, Lane, Lanes};
pub(crate) use self::plain::PartitionChooser;
pub(crate) use self::publications::Publications;
pub use self::publish::{Publish, Published};
pub(crate) use self::singles::Single;
pub(crate) use self::succession::ForwardedStreams;
use crate::LogService;
use crate::append::{AppendOptions, FirstSequence, PendingAppend};
use crate::local_replica::LocalReplica;

/// The maximum number of unanswered requests of one stream. The memory budget bounds their bytes; this bounds the rest
/// of their cost.
const STREAM_REQUESTS_MAX: usize = 4_096;
/// Answers that are ready at the same time are sent together, up to about this size.
const ANSWERS_BYTES_MAX: usize = 16 * 1024;
/// The time limit for a leader's answer to one batch.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(30);

/// A request to store a batch, with the permit for its bytes.
#[derive(Debug)]
pub struct ProduceCall {
    pub request: v1::ProduceRequest,
    /// The permit, which is held until the batch is decided.
    pub permit: BytePermit,
}

/// A request whose batch passed the checks that any node can make.
#[derive(Clone, Debug)]
struct CheckedBatch {
    topic: String,
    id: TopicPartition,
    batch: ValidBatch,
    acks: Acks,
    /// Empty if the request has none.
    idempotency_key: String,
    transactional_id: String,
}

impl LogService {
    /// Stores one batch.
    pub async fn produce(&self, call: ProduceCall) -> Result<v1::ProduceResponse> {
        let correlation = call.request.correlation;
        let (lane, batch) = self.check_batch(call.request).await;
        let mut span = self.span_of(&lane, &batch);
        let topic_id = batch.as_ref().ok().map(|batch| batch.id.topic);
        let outcome = match batch {
            Ok(batch) => self.append(batch, call.permit, self.may_forward()).await,
            Err(error) => Err(error),
        };
        span.end(&outcome);
        Ok(response(Answered { lane, correlation, topic_id, outcome: Ok(outcome?) }))
    }

    /// Stores the batches of a stream, and answers each with an acknowledgement or an error.
    pub async fn produce_stream(
        self,
        requests: Requests<ProduceCall>,
        answers: Answers<Vec<v1::ProduceResponse>>,
    ) -> Result<()> {
        let forwarder = self.may_forward().then(|| Forwarder::new(self.clone()));
        let service = &self;
        let forwarder = forwarder.as_ref();
        let session = ProduceStream {
            service,
            accepted: requests.then(move |call| service.accept(forwarder, call)).boxed(),
            lanes: Lanes::new(),
            is_open: true,
            end: None,
            shutdown: Box::pin(self.shutdown.requested()),
        };
        session.run(answers).await
    }

    /// Allocates the id of a producer whose retries are stored once.
    pub async fn init_producer(&self, _: v1::InitProducerRequest) -> Result<v1::InitProducerResponse> {
        let (id, epoch) = self.controller.allocate_producer_id().await?;
        Ok(v1::InitProducerResponse { producer_id: id.get(), producer_epoch: epoch.get().into() })
    }

    /// Accepts one request of a stream: checks it, and queues its batch at the partition or sends it to the leader.
    async fn accept(
        &self,
        forwarder: Option<&Forwarder>,
        call: Result<ProduceCall>,
    ) -> Result<(Lane, Accepted<Traced<Pending>>)> {
        let ProduceCall { request, permit } = call?;
        let correlation = request.correlation;
        let (lane, batch) = self.check_batch(request).await;
        let mut span = self.span_of(&lane, &batch);
        let topic_id = batch.as_ref().ok().map(|batch| batch.id.topic);
        let ticket = match (batch, forwarder) {
            (Ok(batch), Some(forwarder)) => forwarder.append(batch, permit).await,
            (Ok(batch), None) => self.queue_batch(batch, permit).await.map(Pending::Local),
            (Err(error), _) => Err(error),
        };
        let ticket = match ticket {
            Ok(outcome) => Ok(Traced { outcome, span }),
            Err(error) => {
                span.refused(&error);
                Err(error)
            }
        };
        Ok((lane, Accepted { correlation, topic_id, ticket }))
    }

    fn span_of(&self, lane: &Lane, batch: &Result<CheckedBatch>) -> Publishing {
        let bytes = batch.as_ref().ok().map(|batch| batch.batch.bytes());
        self.tracer().publish(&lane.topic, lane.partition, bytes)
    }

    /// Makes all checks of a request that any node can make. Also returns the lane in which it is answered, even on
    /// error.
    async fn check_batch(&self, request: v1::ProduceRequest) -> (Lane, Result<CheckedBatch>) {
        let allowed =
            self.authorize_request("produce", &request).and_then(|_grant| match request.idempotency_key.as_str() {
                "" => Ok(()),
                _ => self.require(FeatureLevel::FOUR, "an idempotency key"),
            });
        let acks = acks_of(request.acks());
        let v1::ProduceRequest { topic, partition, payload, idempotency_key, transactional_id, .. } = request;
        let checked = match allowed {
            Ok(()) => {
                let checked = self.batch_of(&topic, partition, payload, &idempotency_key).await;
                self.pay(QuotaKind::ProducerByteRate, || checked.as_ref().map_or(0, |(_, batch)| batch.bytes().len()))
                    .await;
                checked
            }
            Err(refused) => Err(refused),
        };
        let unknown = PartitionId::new(partition.unwrap_or_default());
        let lane_partition = checked.as_ref().map_or(unknown, |(id, _)| id.partition);
        let lane = Lane { topic: topic.clone(), partition: lane_partition };
        (lane, checked.map(|(id, batch)| CheckedBatch { topic, id, batch, acks, idempotency_key, transactional_id }))
    }

    async fn batch_of(
        &self,
        topic: &str,
        partition: Option<u32>,
        payload: Option<v1::produce_request::Payload>,
        idempotency_key: &str,
    ) -> Result<(TopicPartition, ValidBatch)> {
        let topic = self.router.topic(&TopicName::new(topic)?)?;
        let bytes_max = topic.settings.message_bytes_max();
        let (partition, batch) = match payload {
            Some(v1::produce_request::Payload::Batch(bytes)) => {
                let partition = partition.ok_or_else(|| ApiError::invalid("a batch must specify a partition"))?;
                let batch = self.intake().check(bytes, bytes_max, self.holder()).await?;
                self.check_batch_headers(&topic, &batch).await?;
                (PartitionId::new(partition), batch)
            }
            Some(v1::produce_request::Payload::Records(plain)) => {
                self.check_headers(&topic, &plain.records)?;
                let partition = match partition {
                    Some(partition) => PartitionId::new(partition),
                    None => self.state().partition_chooser.choose(
                        &plain.records,
                        idempotency_key,
                        topic.partition_count(),
                    )?,
                };
                (partition, plain::batch_of(&plain.records, self.clock.now())?.within(bytes_max)?)
            }
            None => return Err(ApiError::invalid("the request has neither a batch nor records")),
        };
        let id = TopicPartition { topic: topic.id, partition };
        self.router.wake(id).await;
        Ok((id, batch))
    }

    /// Queues a batch at the partition on this node; waits while the queue is full.
    async fn queue_batch(&self, batch: CheckedBatch, permit: BytePermit) -> Result<PendingAppend> {
        let replica = LocalReplica::find(self, &TopicName::new(&batch.topic)?, batch.id.partition)?;
        let transaction = match Producer::of(batch.batch.header()).filter(|_| !batch.transactional_id.is_empty()) {
            Some(producer) => {
                replica.check_leader()?;
                Some(
                    Box::pin(self.admit_to_transaction(
                        &batch.transactional_id,
                        producer,
                        std::slice::from_ref(&replica),
                        false,
                    ))
                    .await,
                )
            }
            None => None,
        };
        let options = AppendOptions {
            first_sequence: FirstSequence::Zero,
            acks: batch.acks,
            permit,
            transaction,
            room: Default::default(),
        };
        let key = Some(&batch.idempotency_key).filter(|text| !text.is_empty());
        let key = key.map(|text| idempotency::key_of(text, &batch.batch)).transpose()?;
        replica.append_checked(self, batch.batch, key, options).await
    }

    /// Appends one batch on the node that leads its partition, and waits for the acknowledgement.
    async fn append(&self, batch: CheckedBatch, permit: BytePermit, may_forward: bool) -> Result<AppendAck> {
        if !may_forward {
            return self.queue_batch(batch, permit).await?.await;
        }
        let mut search = self.search(batch.id, may_forward);
        let bytes = permit.bytes();
        let mut permit = Some(permit);
        loop {
            let target = search.next().await?;
            let permit = match permit.take() {
                Some(permit) => permit,
                None => self.budget(Budget::ProduceRequests).acquire(bytes).await?,
            };
            let result = match target {
                Target::Local => match self.queue_batch(batch.clone(), permit).await {
                    Ok(pending) => pending.await,
                    Err(error) => Err(error),
                },
                Target::Leader(leader) => self.append_remote(&batch, &leader, permit).await,
            };
            if let Some(ack) = search.result(result)? {
                return Ok(ack);
            }
        }
    }

    async fn append_remote(&self, batch: &CheckedBatch, leader: &Leader, _permit: BytePermit) -> Result<AppendAck> {
        let request = request_of(batch, 0);
        outcome_of(self.nodes().call(leader, Traffic::Batches, methods::PRODUCE, request, FORWARD_TIMEOUT).await?)
    }
}

struct ProduceStream<'a> {
    service: &'a LogService,
    accepted: BoxStream<'a, Result<(Lane, Accepted<Traced<Pending>>)>>,
    lanes: Lanes<Traced<Pending>>,
    /// True while more requests may follow.
    is_open: bool,
    /// The error, if any, that ends the stream once all requests are answered.
    end: Option<ApiError>,
    shutdown: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl ProduceStream<'_> {
    /// Answers until the stream ends. Gives up on a client that does not read its answers, because its partly received
    /// message occupies memory for as long as the stream lasts.
    async fn run(mut self, answers: Answers<Vec<v1::ProduceResponse>>) -> Result<()> {
        loop {
            let next = tokio::select! {
                next = self.next_answers() => next?,
                () = answers.gone() => return Ok(()),
            };
            let Some(next) = next else { return Ok(()) };
            if answers.send(next, self.service.client_timeout, "answers").await?.is_err() {
                return Ok(());
            }
        }
    }

    /// Returns the next answers; `None` at the end.
    async fn next_answers(&mut self) -> Result<Option<Vec<v1::ProduceResponse>>> {
        loop {
            let may_accept = self.is_open && self.lanes.len() < STREAM_REQUESTS_MAX;
            tokio::select! {
                // Answers first, because they make room for requests.
                biased;
                Some(answered) = self.lanes.next() => return Ok(Some(self.gathered(answered))),
                accepted = self.accepted.next(), if may_accept => match accepted {
                    Some(Ok((lane, accepted))) => self.lanes.push(lane, accepted),
                    Some(Err(error)) => self.close(Some(error)),
                    None => self.close(None),
                },
                () = &mut self.shutdown, if self.is_open => self.close(Some(ApiError::shutting_down())),
                else => return self.end.take().map_or(Ok(None), Err),
            }
        }
    }

    fn close(&mut self, end: Option<ApiError>) {
        self.is_open = false;
        self.end = end;
    }

    /// Returns one answer, together with the others that are ready.
    fn gathered(&mut self, first: Answered<AppendAck>) -> Vec<v1::ProduceResponse> {
        let mut next = Some(first);
        let mut answers = Vec::new();
        let mut bytes = 0;
        while let Some(mut answered) = next {
            answered.outcome = answered.outcome.map_err(|error| self.service.located(error));
            let answer = response(answered);
            bytes += answer.encoded_len();
            answers.push(answer);
            next = if bytes < ANSWERS_BYTES_MAX { self.lanes.next().now_or_never().flatten() } else { None };
        }
        answers
    }
}

fn response(answered: Answered<AppendAck>) -> v1::ProduceResponse {
    let result = match answered.outcome {
        Ok(ack) => Outcome::Ack(wire_ack_of(answered.topic_id, answered.lane.partition, &ack)),
        Err(error) => Outcome::Error(error.to_message()),
    };
    v1::ProduceResponse { correlation: answered.correlation, result: Some(result) }
}

/// Returns the request that forwards a batch to the leader.
fn request_of(batch: &CheckedBatch, correlation: u64) -> v1::ProduceRequest {
    v1::ProduceRequest {
        correlation,
        topic: batch.topic.clone(),
        partition: Some(batch.id.partition.get()),
        acks: wire_acks_of(batch.acks).into(),
        payload: Some(v1::produce_request::Payload::Batch(batch.batch.bytes().clone())),
        idempotency_key: batch.idempotency_key.clone(),
        transactional_id: batch.transactional_id.clone(),
    }
}

/// Reads the leader's answer to a forwarded batch.
fn outcome_of(answer: v1::ProduceResponse) -> Result<AppendAck> {
    match answer.result {
        Some(Outcome::Ack(ack)) => Ok(ack_of(&ack)),
        Some(Outcome::Error(error)) => Err(ApiError::from_message(error)),
        None => Err(ApiError::new(ErrorCode::OutcomeUnknown, "the leader answered without a result")),
    }
}
