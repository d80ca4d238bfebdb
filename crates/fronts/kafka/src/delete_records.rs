//! `DeleteRecords`: deletes the records below an offset, on every replica.

use std::time::Duration;

use tokio::task::coop::consume_budget;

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
    let deadline = context.client.clock().instant() + timeout;
    let mut results = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for (partition, offset) in partitions {
            consume_budget().await;
            let below = Some(offset).filter(|offset| *offset != HIGH_WATERMARK);
            let log_start = context.client.delete_records(&topic, partition, below, deadline).await;
            of_topic.push((partition, log_start.map_err(Refusal::from)));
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
