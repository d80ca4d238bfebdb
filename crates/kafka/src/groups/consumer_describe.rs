//! `ConsumerGroupDescribe`: describes groups of the consumer protocol. Clients ask `DescribeGroups` about the others.

use highwater_service::ConsumerMember;

use super::write_ids;
use crate::call::Call;
use crate::context::{Context, partition_number};
use crate::error::{code_of, message_of};
use crate::operations::of_group;
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (groups, has_operations) = (call.body.array(Reader::text)?, call.body.bool()?);
    call.body.tags()?;
    let mut results = Vec::with_capacity(groups.len());
    for group in &groups {
        results.push((group, context.client.describe_consumer_group(group).await.map_err(rejected)));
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
    for topics in [member.assignment, member.target] {
        body.structs(topics, |body, (id, name, partitions)| {
            body.topic_id(id);
            body.text(name.as_str());
            body.array(partitions, |body, partition| body.i32(partition_number(partition)));
        });
        body.tags();
    }
    if version >= 1 {
        body.i8((!member.is_classic).into());
    }
}
