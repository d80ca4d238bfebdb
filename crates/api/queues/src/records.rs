//! Reads the records of messages for operators.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_api_core::error::Result;
use highwater_api_log::read::message_of;
use highwater_broker::partition::PartitionHandle;
use highwater_broker::queues::retained_record;
use highwater_proto::v1;
use highwater_types::batch::{Record, RecordHeader};
use highwater_types::{Offset, Timestamp};

use crate::limits::ANSWER_BYTES;

/// Returns the records at these offsets, in order. Leaves out those that retention has deleted, unless the queue keeps
/// a copy. `wanted` must be sorted.
pub(crate) async fn read(handle: &PartitionHandle, wanted: &[Offset]) -> Result<Vec<v1::Record>> {
    Ok(stored_within(handle, wanted, usize::MAX, Duration::MAX).await?.0.into_iter().map(message_of).collect())
}

/// Stops after about `bytes_max` bytes; also returns how many of the offsets were read.
pub(crate) async fn stored_within(
    handle: &PartitionHandle,
    wanted: &[Offset],
    bytes_max: usize,
    bucket_wait: Duration,
) -> Result<(Vec<Record>, usize)> {
    let (found, searched) = handle.records_within(wanted, bytes_max, bucket_wait).await?;
    if found.len() == searched {
        return Ok((found, searched));
    }
    let mut found: BTreeMap<Offset, Record> = found.into_iter().map(|record| (record.offset, record)).collect();
    for offset in wanted.iter().take(searched) {
        if !found.contains_key(offset) {
            found.extend(retained(handle, *offset)?.map(|record| (*offset, record)));
        }
    }
    Ok((found.into_values().collect(), searched))
}

/// Reverses [`message_of`].
pub(crate) fn stored_form(record: v1::Record) -> Record {
    let headers = record.headers.into_iter().map(|it| RecordHeader { name: it.name.into(), value: it.value }).collect();
    let offset = Offset::from_wire(record.offset).unwrap_or_default();
    let timestamp = record.timestamp_ms.unwrap_or(0);
    Record { offset, timestamp: Timestamp::from_ms(timestamp), key: record.key, value: record.value, headers }
}

/// Returns the copy that the queues keep of a record which retention has deleted.
pub(crate) fn retained(handle: &PartitionHandle, offset: Offset) -> Result<Option<Record>> {
    Ok(handle.queues().image().retained(offset).map(retained_record).transpose()?.flatten())
}

/// Returns as many records as fit into an answer, by offset, and how many of the offsets were read.
pub(crate) async fn read_by_offset(
    handle: &PartitionHandle,
    wanted: &[Offset],
) -> Result<(BTreeMap<Offset, v1::Record>, usize)> {
    read_in_time(handle, wanted, Duration::MAX).await
}

/// Does the same with a limit on the wait for the bucket.
pub(crate) async fn read_in_time(
    handle: &PartitionHandle,
    wanted: &[Offset],
    bucket_wait: Duration,
) -> Result<(BTreeMap<Offset, v1::Record>, usize)> {
    let (found, searched) = stored_within(handle, wanted, ANSWER_BYTES, bucket_wait).await?;
    let by_offset = found.into_iter().map(|record| (record.offset, message_of(record)));
    Ok((by_offset.collect(), searched))
}
