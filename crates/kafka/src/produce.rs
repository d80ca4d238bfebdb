//! `Produce`: stores batches, without changing them.
//!
//! Owns: handing the batches of a request to their partitions, and reporting the result of each.
//!
//! Never: copies a batch, except for topics that use the node's time (`LogAppendTime`): otherwise the stored batch is a
//! slice of the request. Waits for a batch to be durable before the next request is accepted; it only waits for room in
//! the partition's queue, which is the back-pressure.
//!
//! Invariant: the batches for a partition enter its log in the order of the connection's requests. Each batch takes its
//! part of the request's permit, and releases it when its result is known.

use std::time::Duration;

use bytes::Bytes;
use highwater_runtime::admission::BytePermit;
use highwater_service::append::{Acks, AppendOptions, FirstSequence, PendingAppend};
use highwater_service::error::ApiError;
use highwater_service::local_replica::LocalReplica;
use highwater_service::permissions::Access;
use highwater_service::transactions::{Admission, Producer};
use highwater_types::batch::{BatchError, BatchHeader};
use highwater_types::{ErrorCode, Offset, Operation, QuotaKind, Timestamp};
use tokio::time::sleep;

use super::call::{Call, Envelope, Outcome, Pending};
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::transactions;
use super::wire::{ByTopic, Malformed, Omitted, Reader, Writer};

/// The upper limit for the client's timeout.
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

struct ProduceRequest {
    transactional_id: Option<String>,
    acks: i16,
    timeout_ms: i32,
    /// The batches with the numbers of their partitions.
    topics: ByTopic<(i32, Received)>,
}

/// The batch for a partition, or its size if it was too large to keep.
type Received = Result<Option<Bytes>, Omitted>;

/// A partition of the request with the result so far.
struct Partition<T> {
    index: i32,
    /// The local replica of the partition, if any. Refusals also report where its log begins.
    replica: Option<LocalReplica>,
    result: Result<T, Refusal>,
}

/// What the answer needs beside the results.
struct Form {
    writer: Writer,
    version: i16,
    throttle_ms: i32,
    envelope: Envelope,
}

struct Stored {
    base_offset: Option<Offset>,
    /// The timestamp that the records got, if the topic uses the node's time.
    stamped_at: Option<Timestamp>,
}

/// Accepts a request: its batches are queued when this returns.
pub(super) async fn accept(mut call: Call, mut permit: BytePermit, context: &Context) -> Result<Pending, Malformed> {
    let ProduceRequest { transactional_id, acks, timeout_ms, topics } = read(&mut call.body)?;
    let durability = acks_of(acks, transactional_id.as_deref(), context);
    let transaction = match transactional_id.filter(|_| durability.is_ok()) {
        Some(id) => Box::pin(admit(&id, &topics, call.version >= 12, context)).await,
        None => None,
    };
    let sizes = topics.iter().flat_map(|(_, batches)| batches).filter_map(|(_, batch)| batch.as_ref().ok()?.as_ref());
    let throttle_ms = call.charge(QuotaKind::ProducerByteRate, sizes.map(Bytes::len).sum(), context);
    let mut accepted = Vec::with_capacity(topics.len());
    for (topic, batches) in topics {
        let mut partitions = Vec::with_capacity(batches.len());
        for (index, batch) in batches {
            let found = context.replica(Operation::Write, &topic, index);
            let result = match (&durability, &found) {
                (Ok(acks), Ok(replica)) => append(context, replica, batch, *acks, transaction.clone(), &mut permit)
                    .await
                    .map_err(Refusal::from),
                (Ok(_), Err(failure)) => Err(failure.clone().into()),
                (Err(refusal), _) => Err(refusal.clone()),
            };
            partitions.push(Partition { index, replica: found.ok(), result });
        }
        accepted.push((topic, partitions));
    }
    if acks == 0 {
        return Ok(Pending::Ready(unanswered(&accepted)));
    }
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)).min(TIMEOUT_MAX);
    let form = Form { writer: call.writer(), version: call.version, throttle_ms, envelope: call.envelope() };
    Ok(Pending::Later(Box::pin(answer(accepted, timeout, form))))
}

fn read(body: &mut Reader) -> Result<ProduceRequest, Malformed> {
    let transactional_id = body.nullable_text()?;
    let (acks, timeout_ms) = (body.i16()?, body.i32()?);
    let topics = body.topics(|body| Ok((body.i32()?, body.bytes_unless_omitted()?)))?;
    body.tags()?;
    Ok(ProduceRequest { transactional_id, acks, timeout_ms, topics })
}

/// Asks once for all partitions of the request. Returns `None` if it has no transactional batch.
async fn admit(id: &str, topics: &ByTopic<(i32, Received)>, may_add: bool, context: &Context) -> Option<Admission> {
    let (mut producer, mut replicas) = (None, Vec::new());
    for (topic, batches) in topics {
        for (index, batch) in batches {
            producer = producer.or_else(|| Producer::of(&BatchHeader::read(batch.as_ref().ok()?.as_ref()?).ok()?));
            replicas.extend(context.replica(Operation::Write, topic, *index));
        }
    }
    Some(context.service.admit_to_transaction(id, producer?, &replicas, may_add).await)
}

fn acks_of(acks: i16, transactional_id: Option<&str>, context: &Context) -> Result<Acks, Refusal> {
    if let Some(id) = transactional_id {
        context
            .service
            .check("TRANSITIONAL", &Access::transactional_id(Operation::Write, id))
            .map_err(transactions::refused(false))?;
    }
    match acks {
        0 => Ok(Acks::None),
        1 => Ok(Acks::Leader),
        -1 => Ok(Acks::Quorum),
        _ => Err(Refusal::new(KafkaCode::INVALID_REQUIRED_ACKS, format!("acks must be 0, 1 or -1, not {acks}"))),
    }
}

/// Queues one batch at its partition.
async fn append(
    context: &Context,
    replica: &LocalReplica,
    batch: Received,
    acks: Acks,
    transaction: Option<Admission>,
    permit: &mut BytePermit,
) -> Result<PendingAppend, ApiError> {
    let batch = batch.map_err(|omitted| too_large(omitted.bytes, replica.message_bytes_max()))?;
    let batch = batch.ok_or(BatchError::Empty)?;
    // The batches are parts of the request, so its permit always covers them.
    let own = permit.split_off(batch.len());
    let permit = own.ok_or_else(|| ApiError::new(ErrorCode::Internal, "a batch is larger than its request"))?;
    let options = AppendOptions { first_sequence: FirstSequence::Any, acks, permit, transaction };
    replica.append(&context.service, batch, options).await
}

/// Returns the failure for a batch that was too large to keep. A batch of a valid size can be stored when the client
/// sends it with fewer others.
fn too_large(bytes: usize, bytes_max: usize) -> ApiError {
    if bytes > bytes_max {
        return BatchError::TooLarge { bytes, bytes_max }.into();
    }
    ApiError::new(ErrorCode::Overloaded, "the request is larger than this node can accept at the moment; retry")
}

/// Closes the connection after a failure if the client wants no answers: this makes it search for the leader again.
fn unanswered(accepted: &ByTopic<Partition<PendingAppend>>) -> Outcome {
    let failed = accepted.iter().flat_map(|(_, partitions)| partitions).any(|partition| partition.result.is_err());
    if failed { Outcome::Close } else { Outcome::Nothing }
}

async fn answer(accepted: ByTopic<Partition<PendingAppend>>, timeout: Duration, form: Form) -> Outcome {
    let mut deadline = Box::pin(sleep(timeout));
    let mut decided = Vec::with_capacity(accepted.len());
    for (topic, partitions) in accepted {
        let mut results = Vec::with_capacity(partitions.len());
        for Partition { index, replica, result } in partitions {
            let result = match result {
                Ok(pending) => {
                    let stamped_at = pending.stamped_at;
                    tokio::select! {
                        biased;
                        stored = pending => {
                            stored.map(|ack| Stored { base_offset: ack.base_offset, stamped_at }).map_err(Refusal::from)
                        }
                        () = &mut deadline => Err(timed_out()),
                    }
                }
                Err(refusal) => Err(refusal),
            };
            results.push(Partition { index, replica, result });
        }
        decided.push((topic, results));
    }
    form.envelope.seal(write(form.writer, form.version, form.throttle_ms, decided))
}

fn timed_out() -> Refusal {
    Refusal::new(KafkaCode::REQUEST_TIMED_OUT, "no result within the request's timeout; the batch may be stored")
}

fn write(mut body: Writer, version: i16, throttle_ms: i32, decided: ByTopic<Partition<Stored>>) -> Writer {
    body.topics(decided, |body, partition| write_partition(body, version, &partition));
    body.i32(throttle_ms);
    body.tags();
    body
}

fn write_partition(body: &mut Writer, version: i16, partition: &Partition<Stored>) {
    let Partition { index, replica, result } = partition;
    let stored = result.as_ref().ok();
    body.i32(*index);
    body.i16(code_of(result));
    body.i64(stored.and_then(|stored| stored.base_offset).map_or(-1, Offset::to_wire));
    // -1 means that the producer's timestamps are kept.
    body.i64(stored.and_then(|stored| stored.stamped_at).map_or(-1, Timestamp::as_ms));
    if version >= 5 {
        body.i64(replica.as_ref().map_or(-1, |replica| replica.log_start().to_wire()));
    }
    if version >= 8 {
        let message = message_of(result);
        // The index of the first invalid record.
        let record = result.as_ref().err().and_then(|refusal| refusal.record);
        body.structs(record.as_slice(), |body, index| {
            body.i32(i32::try_from(*index).unwrap_or(i32::MAX));
            body.nullable_text(message);
        });
        body.nullable_text(message);
    }
}
