//! `ConsumerGroupDescribe`: describes groups of the consumer protocol. Clients ask `DescribeGroups` about the others.

use futures_util::future::BoxFuture;
use highwater_service::{Client, ConsumerGroup, ConsumerMember, Rejection};
use highwater_types::{PartitionId, TopicId, TopicName};
use tokio::task::coop::consume_budget;

use super::write_ids;
use crate::call::Call;
use crate::context::{Context, partition_number};
use crate::error::{code_of, message_of};
use crate::operations::of_group;
use crate::rejection::rejected;
use crate::repeated::distinct;
use crate::wire::{Malformed, Reader, Writer};

type Describe = for<'a> fn(&'a Client, &'a str) -> BoxFuture<'a, Result<ConsumerGroup, Rejection>>;

pub(crate) async fn answer(call: Call, context: &Context) -> Result<Writer, Malformed> {
    answer_with(call, context, Client::describe_consumer_group, write_member).await
}

/// Answers this request or the one for share groups, which differs only in the fields of members.
pub(crate) async fn answer_with(
    mut call: Call,
    context: &Context,
    describe: Describe,
    write_member: fn(&mut Writer, i16, ConsumerMember),
) -> Result<Writer, Malformed> {
    let groups = distinct(call.body.array(Reader::text)?);
    let has_operations = call.body.bool()?;
    call.body.tags()?;
    let mut results = Vec::with_capacity(groups.len());
    for group in &groups {
        consume_budget().await;
        results.push((group, describe(&context.client, group).await.map_err(rejected)));
    }
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (group, result)| {
        let operations = of_group(has_operations && result.is_ok(), group, context);
        body.i16(code_of(&result));
        body.nullable_text(message_of(&result));
        let found = result.unwrap_or_default();
        body.text(group);
        body.text(&found.state);
        // The epoch of the group rises together with that of its assignment.
        body.i32(found.epoch);
        body.i32(found.epoch);
        body.text(&found.assignor);
        body.structs(found.members, |body, member| write_member(body, call.version, member));
        body.i32(operations);
    });
    body.tags();
    Ok(body)
}

fn write_member(body: &mut Writer, version: i16, member: ConsumerMember) {
    write_ids(body, &member.membership.ids, true);
    body.nullable_text(member.rack.as_deref());
    body.i32(member.membership.generation);
    body.text(&member.client_id);
    body.text(&member.client_host);
    body.array(&member.topics, |body, topic| body.text(topic));
    body.nullable_text(member.pattern.as_deref());
    write_assignment(body, member.assignment);
    write_assignment(body, member.target);
    if version >= 1 {
        body.i8((!member.is_classic).into());
    }
}

pub(crate) fn write_assignment(body: &mut Writer, topics: Vec<(TopicId, TopicName, Vec<PartitionId>)>) {
    body.structs(topics, |body, (id, name, partitions)| {
        body.topic_id(id);
        body.text(name.as_str());
        body.array(partitions, |body, partition| body.i32(partition_number(partition)));
    });
    body.tags();
}
