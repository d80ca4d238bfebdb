//! `ListOffsets`: finds the start and the end of a partition, and the first record from a given time on.

use highwater_service::local_replica::OffsetSpec;
use highwater_types::{LeaderEpoch, Offset, Operation, Timestamp};

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of};
use super::wire::{ByTopic, Malformed, Reader, Writer};

/// Special values of the timestamp.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
/// The same as the earliest offset, because all records are local.
const EARLIEST_LOCAL: i64 = -4;
/// No records are in tiered storage.
const LATEST_TIERED: i64 = -5;

struct Partition {
    index: i32,
    current_epoch: i32,
    timestamp: i64,
    reads_committed: bool,
}

/// The offset of a record or of an end, with the record's timestamp if it was looked up.
struct Found {
    offset: Offset,
    timestamp: Option<Timestamp>,
    epoch: LeaderEpoch,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let topics = read(&mut call.body, version)?;
    let mut results = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for partition in partitions {
            of_topic.push((partition.index, find(context, &topic, &partition).await));
        }
        results.push((topic, of_topic));
    }
    let mut body = call.writer();
    if version >= 2 {
        body.i32(0);
    }
    body.topics(results, |body, (partition, found)| write(body, version, partition, &found));
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<ByTopic<Partition>, Malformed> {
    let _replica = body.i32()?;
    let reads_committed = version >= 2 && body.bool()?;
    let topics = body.topics(|body| {
        let index = body.i32()?;
        let current_epoch = if version >= 4 { body.i32()? } else { -1 };
        Ok(Partition { index, current_epoch, timestamp: body.i64()?, reads_committed })
    })?;
    if version >= 10 {
        let _timeout_ms = body.i32()?;
    }
    body.tags()?;
    Ok(topics)
}

/// Finds an offset; `None` if no record matches.
async fn find(context: &Context, topic: &str, partition: &Partition) -> Result<Option<Found>, Refusal> {
    let replica = context.leader_in_epoch(Operation::Describe, topic, partition.index, partition.current_epoch)?;
    let epoch = replica.leader_epoch();
    let spec = match partition.timestamp {
        LATEST => OffsetSpec::Latest,
        EARLIEST | EARLIEST_LOCAL => OffsetSpec::Earliest,
        LATEST_TIERED => return Ok(None),
        MAX_TIMESTAMP => OffsetSpec::MaxTimestamp,
        ms @ 0.. => OffsetSpec::Timestamp(Timestamp::from_ms(ms)),
        other => {
            let message = format!("{other} is not a valid timestamp");
            return Err(Refusal::new(KafkaCode::UNSUPPORTED_VERSION, message));
        }
    };
    let found = replica.find_offset(spec, partition.reads_committed).await?;
    Ok(found.map(|(offset, timestamp)| Found { offset, timestamp, epoch }))
}

fn write(body: &mut Writer, version: i16, partition: i32, result: &Result<Option<Found>, Refusal>) {
    let found = result.as_ref().ok().and_then(Option::as_ref);
    body.i32(partition);
    body.i16(code_of(result));
    body.i64(found.and_then(|found| found.timestamp).map_or(-1, Timestamp::as_ms));
    body.i64(found.map_or(-1, |found| found.offset.to_wire()));
    if version >= 4 {
        body.i32(found.map_or(-1, |found| found.epoch.get()));
    }
}
