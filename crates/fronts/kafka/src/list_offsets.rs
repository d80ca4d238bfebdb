//! `ListOffsets`: finds the start and the end of a partition, and the first record from a given time on.

use futures_util::future::join_all;
use highwater_service::{FoundOffset, LedPartition, OffsetSpec};
use highwater_types::{LeaderEpoch, Timestamp};

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of};
use super::rejection::rejected;
use super::wire::{ByTopic, Malformed, Reader, Writer};

/// Special values of the timestamp.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The most lookups at a time. One by timestamp may wait for the bucket.
const LOOKUPS_MAX: usize = 16;

struct Partition {
    index: i32,
    current_epoch: Option<LeaderEpoch>,
    timestamp: i64,
    reads_committed: bool,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let topics = read(&mut call.body, version)?;
    let mut results = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for some in partitions.chunks(LOOKUPS_MAX) {
            let found = join_all(some.iter().map(|partition| find(context, &topic, partition))).await;
            of_topic.extend(some.iter().map(|partition| partition.index).zip(found));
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
        let current_epoch = if version >= 4 { body.leader_epoch()? } else { None };
        Ok(Partition { index, current_epoch, timestamp: body.i64()?, reads_committed })
    })?;
    if version >= 10 {
        let _timeout_ms = body.i32()?;
    }
    body.tags()?;
    Ok(topics)
}

/// Finds an offset; `None` if no record matches.
async fn find(context: &Context, topic: &str, partition: &Partition) -> Result<Option<FoundOffset>, Refusal> {
    let at = LedPartition { topic, partition: partition.index, leader_epoch: partition.current_epoch };
    let spec = match partition.timestamp {
        LATEST => Some(OffsetSpec::Latest),
        EARLIEST => Some(OffsetSpec::Earliest),
        EARLIEST_LOCAL => Some(OffsetSpec::EarliestLocal),
        EARLIEST_PENDING_UPLOAD => Some(OffsetSpec::EarliestPendingUpload),
        LATEST_TIERED => Some(OffsetSpec::LatestTiered),
        MAX_TIMESTAMP => Some(OffsetSpec::MaxTimestamp),
        ms @ 0.. => Some(OffsetSpec::Timestamp(Timestamp::from_ms(ms))),
        _ => None,
    };
    // An error of the partition comes before that of an invalid timestamp, so the lookup is made with one that reads
    // nothing.
    let found = context.client.find_offset(at, spec.unwrap_or(OffsetSpec::LatestTiered), partition.reads_committed);
    let found = found.await.map_err(rejected)?;
    let invalid = || format!("{} is not a valid timestamp", partition.timestamp);
    spec.map(|_| found).ok_or_else(|| Refusal::new(KafkaCode::UNSUPPORTED_VERSION, invalid()))
}

fn write(body: &mut Writer, version: i16, partition: i32, result: &Result<Option<FoundOffset>, Refusal>) {
    let found = result.as_ref().ok().and_then(Option::as_ref);
    body.i32(partition);
    body.i16(code_of(result));
    body.i64(found.and_then(|found| found.timestamp).map_or(-1, Timestamp::as_ms));
    body.i64(found.map_or(-1, |found| found.offset.to_wire()));
    if version >= 4 {
        body.i32(found.map_or(-1, |found| found.leader_epoch.get()));
    }
}
