//! `Fetch`: reads records, as they are in the log.
//!
//! Never: keeps fetch sessions (KIP-227), as every answer is complete, and says so.
//!
//! As in Kafka, the high watermark in an answer without records is what this leader knows. `ListOffsets` confirms the
//! end of a partition with the other replicas.

mod request;
mod response;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use highwater_service::error::ApiError;
use highwater_service::fetch::{self, FetchPartition, ReadResult};
use highwater_service::topics::cluster;
use highwater_types::{ErrorCode, Offset, Operation, QuotaKind};

use self::request::{FetchRequest, Partition};
use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal};
use super::wire::{Malformed, Writer};

/// The result for each partition, in the order of the request.
type Results = Vec<Result<ReadResult, Refusal>>;

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let request = request::read(&mut call.body, call.version)?;
    if request.needs_session() {
        let refusal = Refusal::new(KafkaCode::FETCH_SESSION_ID_NOT_FOUND, "fetch sessions are not supported");
        return Ok(response::refused(call.writer(), call.version, &refusal));
    }
    let results = read(&request, context).await;
    let batches = results.iter().flatten().flat_map(|read| &read.batches);
    let throttle_ms = call.charge(QuotaKind::ConsumerByteRate, batches.map(Bytes::len).sum(), context);
    Ok(response::found(call.writer(), call.version, throttle_ms, &request, results))
}

async fn read(request: &FetchRequest, context: &Context) -> Results {
    let (mut partitions, mut refusals) = (Vec::new(), Vec::new());
    for located in locate(request, context) {
        match located {
            Ok(partition) => {
                partitions.push(partition);
                refusals.push(None);
            }
            Err(refusal) => refusals.push(Some(refusal)),
        }
    }
    // A refused partition is reported at once.
    let wait_ms = if refusals.iter().any(Option::is_some) { 0 } else { request.wait_ms };
    let known = cluster::metadata(&context.service);
    let fetch_request = fetch::FetchRequest {
        partitions,
        bytes_max: request.bytes_max,
        bytes_min: request.bytes_min,
        wait: Duration::from_millis(wait_ms.into()),
        view: if request.reads_committed { fetch::View::Stable } else { fetch::View::Uncommitted },
        turn: context.front.turns.fetch_add(1, Ordering::Relaxed),
    };
    let mut fetched = fetch::fetch(&context.service, fetch_request).await.into_iter();
    let result = |refusal: Option<Refusal>| match refusal {
        Some(refusal) => Some(Err(refusal)),
        None => Some(fetched.next()?.map_err(Refusal::from)),
    };
    let results = refusals.into_iter().filter_map(result);
    if Arc::ptr_eq(&known, &cluster::metadata(&context.service)) {
        return results.collect();
    }
    // A permission may have been withdrawn while the request waited for records.
    results.zip(locate(request, context)).map(|(result, located)| located.and(result)).collect()
}

/// Finds the local replicas of the requested partitions, in the order of the request.
fn locate(request: &FetchRequest, context: &Context) -> impl Iterator<Item = Result<FetchPartition, Refusal>> {
    request.topics.iter().flat_map(move |topic| {
        let name = topic.name(context);
        topic.partitions.iter().map(move |partition| match &name {
            Ok(name) => open(context, name, partition),
            Err(refusal) => Err(refusal.clone()),
        })
    })
}

fn open(context: &Context, topic: &str, partition: &Partition) -> Result<FetchPartition, Refusal> {
    let replica = context.leader_in_epoch(Operation::Read, topic, partition.index, partition.current_epoch)?;
    let negative = || ApiError::new(ErrorCode::OffsetOutOfRange, "an offset cannot be negative");
    let from = Offset::from_wire(partition.offset).ok_or_else(negative)?;
    Ok(FetchPartition { replica, from, bytes_max: partition.bytes_max })
}
