//! `ConsumerGroupHeartbeat`: joins a group of the consumer protocol, stays in it, or leaves it.

use highwater_service::{ConsumerHeartbeat, ConsumerState, MemberIds, Membership, Rejection, Subject};

use crate::call::Call;
use crate::context::{Context, partition_number};
use crate::error::{Refusal, code_of, message_of};
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let result = context.client.consumer_heartbeat(read(&mut call)?).await;
    Ok(write(&call, result))
}

/// Writes the answer, which is the same for share groups.
pub(crate) fn write(call: &Call, result: Result<ConsumerState, Rejection>) -> Writer {
    let result = result.map_err(refusal_of);
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&result));
    body.nullable_text(message_of(&result));
    body.nullable_text(result.as_ref().ok().map(|state| state.member.as_str()));
    let state = result.unwrap_or_default();
    body.i32(state.epoch);
    body.i32(i32::try_from(state.interval_ms).unwrap_or(i32::MAX));
    body.i8(if state.assignment.is_some() { 1 } else { -1 });
    if let Some(topics) = state.assignment {
        body.structs(topics, |body, (topic, partitions)| {
            body.topic_id(topic);
            body.array(partitions, |body, partition| body.i32(partition_number(partition)));
        });
        body.tags();
    }
    body.tags();
    body
}

fn read(call: &mut Call) -> Result<ConsumerHeartbeat, Malformed> {
    let body = &mut call.body;
    let (group, member, generation) = (body.text()?, body.text()?, body.i32()?);
    let request = ConsumerHeartbeat {
        group,
        by: Membership { ids: MemberIds { member, instance: body.nullable_text()? }, generation },
        may_lack_id: call.version == 0,
        client_id: call.client_id.take().unwrap_or_default(),
        client_host: format!("/{}", call.peer),
        rack: body.nullable_text()?,
        rebalance_timeout_ms: u32::try_from(body.i32()?).ok(),
        topics: body.nullable_array(Reader::text)?,
        pattern: if call.version >= 1 { body.nullable_text()? } else { None },
        assignor: body.nullable_text()?,
        owned: body.nullable_array(|body| {
            let topic = (body.topic_id()?, body.array(Reader::i32)?);
            body.tags().map(|()| topic)
        })?,
    };
    body.tags()?;
    Ok(request)
}

fn refusal_of(rejection: Rejection) -> Refusal {
    match rejection.subject {
        // This API has no code of its own for an invalid group id.
        Subject::GroupId => rejection.error.into(),
        _ => rejected(rejection),
    }
}
