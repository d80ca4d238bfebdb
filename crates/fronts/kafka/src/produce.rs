//! `Produce`: stores batches, without changing them.
//!
//! Owns: handing the batches of a request to their partitions, and reporting the result of each.
//!
//! Never: copies a batch, except for topics that use the node's time (`LogAppendTime`): otherwise the stored batch is a
//! slice of the request. Waits for a batch to be durable before the next request is accepted; it only waits for room in
//! the partition's queue, which is the back-pressure.
//!
//! Invariant: the batches for a partition enter its log in the order of the connection's requests.

use std::pin::pin;
use std::time::Duration;

use highwater_proto::v1::Acks;
use highwater_runtime::admission::BytePermit;
use highwater_service::{ApiError, Append, FetchTopic, LogStart, Queued, Received, StoredBatch};
use highwater_types::{Offset, Timestamp};
use tokio::task::coop::unconstrained;
use tokio::time::sleep;

use super::call::{Call, Envelope, Outcome, Pending, throttle_ms};
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::rejection::rejected;
use super::wire::{Malformed, Reader, Writer};

/// The upper limit for the client's timeout.
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

/// From this version on, topics are identified by their ids.
pub(super) const FIRST_WITH_IDS: i16 = 13;

type Topics<P> = Vec<(FetchTopic, Vec<P>)>;

/// A partition of the request with its result.
struct Partition {
    index: i32,
    log_start: LogStart,
    result: Result<StoredBatch, Refusal>,
}

/// What the answer needs beside the results.
struct Form {
    writer: Writer,
    version: i16,
    throttle_ms: i32,
    envelope: Envelope,
}

/// Accepts a request: its batches are queued when this returns.
pub(super) async fn accept(mut call: Call, permit: BytePermit, context: &Context) -> Result<Pending, Malformed> {
    let transactional_id = call.body.nullable_text()?;
    let (acks, timeout_ms) = (call.body.i16()?, call.body.i32()?);
    let has_ids = call.version >= FIRST_WITH_IDS;
    let partition = |body: &mut Reader| Ok((body.i32()?, read_batch(body)?));
    let topics = call.body.structs(|body| Ok((body.topic(has_ids)?, body.structs(partition)?)))?;
    call.body.tags()?;
    let adds_partitions = call.version >= 12;
    let request =
        Append { topics, acks: acks_of(acks), transactional_id, adds_partitions, accepts_any_sequence: true, permit };
    let queued = context.client.append(request).await;
    if acks == 0 {
        return Ok(Pending::Ready(unanswered(&queued)));
    }
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)).min(TIMEOUT_MAX);
    let throttle_ms = throttle_ms(&context.client);
    let form = Form { writer: call.writer(), version: call.version, throttle_ms, envelope: call.envelope() };
    // Without `unconstrained` the task would yield after every 128 results, each time to the work of all partitions.
    Ok(Pending::Later(Box::pin(unconstrained(answer(queued, timeout, form)))))
}

fn read_batch(body: &mut Reader) -> Result<Received, Malformed> {
    Ok(match body.bytes_unless_omitted()? {
        Ok(Some(batch)) => Received::Batch(batch),
        Ok(None) => Received::Nothing,
        Err(omitted) => Received::Dropped(omitted.bytes),
    })
}

fn acks_of(acks: i16) -> Result<Acks, ApiError> {
    match acks {
        0 => Ok(Acks::None),
        1 => Ok(Acks::Leader),
        -1 => Ok(Acks::Quorum),
        _ => Err(ApiError::invalid(format!("acks must be 0, 1 or -1, not {acks}"))),
    }
}

/// Closes the connection after a failure if the client wants no answers: this makes it search for the leader again.
fn unanswered(queued: &Topics<Queued>) -> Outcome {
    let failed = queued.iter().flat_map(|(_, partitions)| partitions).any(|partition| partition.batch.is_err());
    if failed { Outcome::Close } else { Outcome::Nothing }
}

async fn answer(queued: Topics<Queued>, timeout: Duration, form: Form) -> Outcome {
    let mut deadline = pin!(sleep(timeout));
    let mut decided = Vec::with_capacity(queued.len());
    // The last batch is usually decided last. Waiting in the order of the request would wake this task for each batch.
    for (topic, partitions) in queued.into_iter().rev() {
        let mut results = Vec::with_capacity(partitions.len());
        for Queued { partition, log_start, batch } in partitions.into_iter().rev() {
            let result = match batch {
                Ok(pending) => tokio::select! {
                    biased;
                    stored = pending => stored.map_err(unacknowledged),
                    () = &mut deadline => Err(timed_out()),
                },
                Err(rejection) => Err(rejected(rejection)),
            };
            results.push(Partition { index: partition, log_start, result });
        }
        results.reverse();
        decided.push((topic, results));
    }
    decided.reverse();
    form.envelope.seal(write(form.writer, form.version, form.throttle_ms, decided))
}

fn unacknowledged(failure: ApiError) -> Refusal {
    let code = KafkaCode::in_produce(failure.code);
    Refusal { code, ..Refusal::from(failure) }
}

fn timed_out() -> Refusal {
    Refusal::new(KafkaCode::REQUEST_TIMED_OUT, "no result within the request's timeout; the batch may be stored")
}

fn write(mut body: Writer, version: i16, throttle_ms: i32, decided: Topics<Partition>) -> Writer {
    body.structs(decided, |body, (topic, partitions)| {
        body.topic(&topic);
        body.structs(partitions, |body, partition| write_partition(body, version, &partition));
    });
    body.i32(throttle_ms);
    body.tags();
    body
}

fn write_partition(body: &mut Writer, version: i16, partition: &Partition) {
    let Partition { index, log_start, result } = partition;
    let stored = result.as_ref().ok();
    body.i32(*index);
    body.i16(code_of(result));
    body.i64(stored.and_then(|stored| stored.base_offset).map_or(-1, Offset::to_wire));
    // -1 means that the producer's timestamps are kept.
    body.i64(stored.and_then(|stored| stored.stamped_at).map_or(-1, Timestamp::as_ms));
    if version >= 5 {
        body.i64(log_start.get().map_or(-1, Offset::to_wire));
    }
    if version >= 8 {
        let records = result.as_ref().err().map_or(&[][..], |refusal| &refusal.records);
        // Clients use the message of the batch for a record without one.
        let mut first_message = message_of(result);
        body.structs(records, |body, index| {
            body.i32(i32::try_from(*index).unwrap_or(i32::MAX));
            body.nullable_text(first_message.take());
        });
        body.nullable_text(message_of(result));
    }
}
