//! `DescribeShareGroupOffsets`, `AlterShareGroupOffsets` and `DeleteShareGroupOffsets`.

use highwater_service::{PartitionResults, Rejection, ShareOffset};
use highwater_types::TopicId;
use tokio::task::coop::consume_budget;

use crate::call::Call;
use crate::context::Context;
use crate::error::{Refusal, code_of, message_of};
use crate::rejection::rejected;
use crate::repeated::{named_again, take_repeated};
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn describe(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let has_lag = call.version >= 1;
    let mut groups = call.body.structs(|body| Ok((body.text()?, body.nullable_array(Reader::topic_partitions)?)))?;
    call.body.tags()?;
    let repeated = take_repeated(&mut groups, |(group, _)| group.clone());
    let mut results: Vec<_> = repeated.into_iter().map(|group| (named_again(), group)).collect();
    for (group, topics) in groups {
        consume_budget().await;
        results.push((context.client.share_offsets(&group, topics).await.map_err(rejected), group));
    }
    let write_offset = |body: &mut Writer, found: Option<Option<ShareOffset>>| {
        let found = found.flatten();
        body.i64(found.map_or(-1, |offset| offset.start));
        body.i32(found.and_then(|offset| offset.leader_epoch).map_or(-1, |epoch| epoch.get()));
        if has_lag {
            body.i64(found.map_or(-1, |offset| offset.lag.cast_signed()));
        }
    };
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (mut found, group)| {
        body.text(&group);
        write_partitions(body, found.as_mut().map(std::mem::take).unwrap_or_default(), context, write_offset);
        write_error(body, &found);
    });
    body.tags();
    Ok(body)
}

pub(crate) async fn alter(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (group, topics) = (call.body.text()?, call.body.topics(|body| Ok((body.i32()?, body.i64()?)))?);
    call.body.tags()?;
    let (mut body, altered) = begin(&call, context.client.alter_share_offsets(&group, topics).await);
    write_partitions(&mut body, altered, context, |_, _| {});
    body.tags();
    Ok(body)
}

pub(crate) async fn delete(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (group, topics) = (call.body.text()?, call.body.structs(Reader::text)?);
    call.body.tags()?;
    let (mut body, deleted) = begin(&call, context.client.delete_share_offsets(&group, &topics).await);
    body.structs(topics.iter().zip(deleted), |body, (topic, result)| {
        write_topic(body, topic, result.is_ok(), context);
        write_error(body, &result.map_err(rejected));
    });
    body.tags();
    Ok(body)
}

/// Begins the answer to a change, and returns its parts. A request that is rejected as a whole has none.
fn begin<T>(call: &Call, result: Result<Vec<T>, Rejection>) -> (Writer, Vec<T>) {
    let (mut body, result) = (call.writer(), result.map_err(rejected));
    body.i32(0);
    write_error(&mut body, &result);
    (body, result.unwrap_or_default())
}

fn write_partitions<T: Copy>(
    body: &mut Writer,
    topics: PartitionResults<T>,
    context: &Context,
    fields: impl Fn(&mut Writer, Option<T>),
) {
    body.structs(topics, |body, (topic, partitions)| {
        write_topic(body, &topic, partitions.iter().any(|(_, result)| result.is_ok()), context);
        body.structs(partitions, |body, (partition, result)| {
            body.i32(partition);
            fields(body, result.as_ref().ok().copied());
            write_error(body, &result.map_err(rejected));
        });
    });
}

/// Writes the name and the id of a topic. A refused topic is not looked up, because the audit would record it again.
fn write_topic(body: &mut Writer, name: &str, is_permitted: bool, context: &Context) {
    let found = is_permitted.then(|| context.client.topic_view(name).ok()).flatten();
    body.text(name);
    body.topic_id(found.map_or(TopicId::from_bytes([0; 16]), |topic| topic.id()));
}

fn write_error<T>(body: &mut Writer, result: &Result<T, Refusal>) {
    body.i16(code_of(result));
    body.nullable_text(message_of(result));
}
