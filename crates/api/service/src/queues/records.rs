//! Reads the records of leased messages from the log.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_broker::partition::PartitionHandle;
use highwater_broker::queues::retained_record;
use highwater_groups::queue::{AckToken, Lease};
use highwater_proto::v1;
use highwater_types::batch::Record;
use highwater_types::{Offset, PartitionId};

use super::limits::ANSWER_BYTES;
use super::token;
use crate::error::Result;
use crate::read::message_of;

/// The longest time that a single request for messages waits for the bucket while its leases run.
pub(crate) const BUCKET_WAIT: Duration = Duration::from_millis(500);

pub(super) struct Delivered {
    pub(super) messages: Vec<v1::QueueMessage>,
    /// The leases of records that compaction has removed since the queue saw them.
    pub(super) compacted: Vec<AckToken>,
}

/// Returns the leased messages in the order of their leases. Leaves out those whose records retention has deleted, and
/// those that do not fit into one answer or have not arrived from the bucket.
pub(super) async fn deliver(
    handle: &PartitionHandle,
    topic: &str,
    partition: PartitionId,
    leases: Vec<Lease>,
    lease_ms: u64,
) -> Result<Delivered> {
    let mut wanted: Vec<Offset> = leases.iter().map(|lease| lease.offset).collect();
    wanted.sort_unstable();
    let (mut records, searched) = read_within(handle, &wanted, ANSWER_BYTES, Duration::ZERO).await?;
    // Kept apart, because the records are moved out of the vector below.
    let offsets: Vec<i64> = records.iter().map(|record| record.offset).collect();
    let tokens = token::to_wire(partition, leases.iter().map(|lease| lease.token));
    let message = |(lease, token): (&Lease, Bytes)| {
        let place = offsets.binary_search(&lease.offset.to_wire()).ok()?;
        Some(v1::QueueMessage {
            topic: topic.to_owned(),
            partition: partition.get(),
            // Each offset is leased once, so its record can be moved.
            record: records.get_mut(place).map(std::mem::take),
            attempt: lease.attempt,
            token,
            lease_ms,
        })
    };
    let messages = leases.iter().zip(tokens).filter_map(message).collect();
    // What retention has removed is counted as lost, not as done.
    let in_log = handle.watermarks().log_start..wanted.get(searched).copied().unwrap_or(Offset::MAX);
    let is_gone = |offset: Offset| in_log.contains(&offset) && offsets.binary_search(&offset.to_wire()).is_err();
    Ok(Delivered {
        messages,
        compacted: leases.iter().filter(|lease| is_gone(lease.offset)).map(|lease| lease.token).collect(),
    })
}

/// Returns the records at these offsets, in order. Leaves out those that retention has deleted, unless the queue keeps
/// a copy. `wanted` must be sorted.
pub(super) async fn read(handle: &PartitionHandle, wanted: &[Offset]) -> Result<Vec<v1::Record>> {
    Ok(read_within(handle, wanted, usize::MAX, Duration::MAX).await?.0)
}

/// Stops after about `bytes_max` bytes; also returns how many of the offsets were read.
async fn read_within(
    handle: &PartitionHandle,
    wanted: &[Offset],
    bytes_max: usize,
    bucket_wait: Duration,
) -> Result<(Vec<v1::Record>, usize)> {
    let (found, searched) = handle.records_within(wanted, bytes_max, bucket_wait).await?;
    if found.len() == searched {
        return Ok((found.into_iter().map(message_of).collect(), searched));
    }
    let mut found: BTreeMap<Offset, Record> = found.into_iter().map(|record| (record.offset, record)).collect();
    let image = handle.queues().image();
    for offset in wanted.iter().take(searched) {
        let kept = image.retained(*offset).filter(|_| !found.contains_key(offset));
        found.extend(kept.map(retained_record).transpose()?.flatten().map(|record| (*offset, record)));
    }
    Ok((found.into_values().map(message_of).collect(), searched))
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
    let (found, searched) = read_within(handle, wanted, ANSWER_BYTES, bucket_wait).await?;
    let by_offset = found.into_iter().filter_map(|record| Some((Offset::from_wire(record.offset)?, record)));
    Ok((by_offset.collect(), searched))
}

/// Returns the encoded size of a message.
pub(super) fn bytes_of(message: &v1::QueueMessage) -> usize {
    prost::Message::encoded_len(message)
}
