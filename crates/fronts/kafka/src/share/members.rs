//! `ShareGroupHeartbeat` and `ShareGroupDescribe`, whose answers are nearly those of the consumer protocol.

use highwater_service::{Client, ConsumerMember, ShareHeartbeat};

use crate::call::Call;
use crate::context::Context;
use crate::groups::{consumer_describe, consumer_heartbeat};
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn heartbeat(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let request = ShareHeartbeat {
        group: call.body.text()?,
        member: call.body.text()?,
        epoch: call.body.i32()?,
        rack: call.body.nullable_text()?,
        topics: call.body.nullable_array(Reader::text)?,
        client_id: call.client_id.take().unwrap_or_default(),
        client_host: format!("/{}", call.peer),
    };
    call.body.tags()?;
    Ok(consumer_heartbeat::write(&call, context.client.share_heartbeat(&request).await))
}

pub(crate) async fn describe(call: Call, context: &Context) -> Result<Writer, Malformed> {
    consumer_describe::answer_with(call, context, Client::describe_share_group, write_member).await
}

fn write_member(body: &mut Writer, _version: i16, member: ConsumerMember) {
    body.text(&member.membership.ids.member);
    body.nullable_text(member.rack.as_deref());
    body.i32(member.membership.generation);
    body.text(&member.client_id);
    body.text(&member.client_host);
    body.array(&member.topics, |body, topic| body.text(topic));
    consumer_describe::write_assignment(body, member.assignment);
}
