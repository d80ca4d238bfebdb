//! `DeleteRecords`: deletes the records below an offset, on every replica.

use std::pin::{Pin, pin};
use std::time::Duration;

use highwater_service::error::ApiError;
use highwater_types::{ErrorCode, Offset, Operation};
use tokio::time::{Sleep, sleep};

use super::call::Call;
use super::context::Context;
use super::error::{Refusal, code_of};
use super::wire::{Malformed, Writer};

/// The offset that stands for the high watermark: delete all committed records.
const HIGH_WATERMARK: i64 = -1;
/// The upper limit for the client's timeout.
const TIMEOUT_MAX: Duration = Duration::from_secs(30);
/// The lower limit for the client's timeout. A client with a shorter one does not want to wait for other replicas. But
/// nothing is deleted before a majority has the change, so an earlier answer would report a failure.
const TIMEOUT_MIN: Duration = Duration::from_secs(5);

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    // The partitions with their new start offsets.
    let topics = call.body.topics(|body| Ok((body.i32()?, body.i64()?)))?;
    let timeout = Duration::from_millis(u64::try_from(call.body.i32()?).unwrap_or(0)).clamp(TIMEOUT_MIN, TIMEOUT_MAX);
    call.body.tags()?;
    let mut deadline = pin!(sleep(timeout));
    let mut results = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for (partition, offset) in partitions {
            of_topic.push((partition, delete(&topic, partition, offset, deadline.as_mut(), context).await));
        }
        results.push((topic, of_topic));
    }
    let mut body = call.writer();
    body.i32(0);
    body.topics(results, |body, (partition, log_start)| {
        body.i32(partition);
        body.i64(log_start.as_ref().map_or(-1, |log_start| log_start.to_wire()));
        body.i16(code_of(&log_start));
    });
    body.tags();
    Ok(body)
}

/// Deletes the records below an offset; returns the partition's new start offset.
async fn delete(
    topic: &str,
    partition: i32,
    offset: i64,
    deadline: Pin<&mut Sleep>,
    context: &Context,
) -> Result<Offset, Refusal> {
    let replica = context.leader(Operation::Delete, topic, partition)?;
    let invalid = || ApiError::new(ErrorCode::OffsetOutOfRange, format!("{offset} is not a valid offset"));
    let below = match offset {
        HIGH_WATERMARK => None,
        offset => Some(Offset::from_wire(offset).ok_or_else(invalid)?),
    };
    Ok(replica.delete_records(&context.service, below, deadline).await?)
}
