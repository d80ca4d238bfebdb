//! `OffsetForLeaderEpoch`: finds where the records of a leader epoch end, so that consumers notice when records that
//! they have read were replaced, as after a restore from a backup.

use highwater_service::LedPartition;
use highwater_types::{LeaderEpoch, Offset};

use super::call::Call;
use super::context::Context;
use super::error::{Refusal, code_of};
use super::rejection::rejected;
use super::wire::{ByTopic, Malformed, Reader, Writer};

struct Partition {
    index: i32,
    current_epoch: Option<LeaderEpoch>,
    epoch: i32,
}

/// The last epoch up to the requested one, and the end of its records.
type End = Option<(LeaderEpoch, Offset)>;

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let topics = read(&mut call.body, call.version)?;
    let mut results = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for partition in partitions {
            of_topic.push((partition.index, find(context, &topic, &partition).await));
        }
        results.push((topic, of_topic));
    }
    let mut body = call.writer();
    body.i32(0);
    body.topics(results, |body, (partition, result)| {
        let end = result.as_ref().ok().copied().flatten();
        body.i16(code_of(&result));
        body.i32(partition);
        body.i32(end.map_or(-1, |(epoch, _)| epoch.get()));
        body.i64(end.map_or(-1, |(_, end)| end.to_wire()));
    });
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<ByTopic<Partition>, Malformed> {
    if version >= 3 {
        let _replica = body.i32()?;
    }
    let topics = body
        .topics(|body| Ok(Partition { index: body.i32()?, current_epoch: body.leader_epoch()?, epoch: body.i32()? }))?;
    body.tags()?;
    Ok(topics)
}

async fn find(context: &Context, topic: &str, partition: &Partition) -> Result<End, Refusal> {
    let at = LedPartition { topic, partition: partition.index, leader_epoch: partition.current_epoch };
    context.client.end_of_epoch(at, LeaderEpoch::new(partition.epoch)).await.map_err(rejected)
}
