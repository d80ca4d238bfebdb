//! `JoinGroup`: joins the next generation of a consumer group, and waits for the other members.

use highwater_runtime::admission::BytePermit;
use highwater_service::{JoinGroup, JoinOutcome, Rejection};

use super::{read_ids, waiting, write_ids};
use crate::call::Call;
use crate::context::Context;
use crate::error::KafkaCode;
use crate::rejection::rejected;
use crate::wire::{Malformed, Writer};

pub(crate) async fn answer(mut call: Call, permit: BytePermit, context: &Context) -> Result<Writer, Malformed> {
    let request = read(&mut call)?;
    let member = request.ids.member.clone();
    let outcome = waiting(context, permit, request.protocols.len(), context.client.join_group(request)).await;
    Ok(write(call.writer(), call.version, &member, &outcome))
}

fn read(call: &mut Call) -> Result<JoinGroup, Malformed> {
    let (body, version) = (&mut call.body, call.version);
    let (group, session_timeout_ms) = (body.text()?, body.i32()?);
    let rebalance_timeout_ms = if version >= 1 { body.i32()? } else { session_timeout_ms };
    let (ids, protocol_type) = (read_ids(body, version >= 5)?, body.text()?);
    let protocols = body.structs(|body| Ok((body.text()?, body.bytes()?)))?;
    if version >= 8 {
        let _reason = body.nullable_text()?;
    }
    body.tags()?;
    Ok(JoinGroup {
        group,
        ids,
        client_id: call.client_id.take().unwrap_or_default(),
        client_host: format!("/{}", call.peer),
        session_timeout_ms: u32::try_from(session_timeout_ms).unwrap_or(0),
        rebalance_timeout_ms: u32::try_from(rebalance_timeout_ms).unwrap_or(0),
        protocol_type,
        protocols,
        can_repeat_with_id: version >= 4,
        can_skip_assignment: version >= 9,
    })
}

fn write(mut body: Writer, version: i16, requested: &str, outcome: &Result<JoinOutcome, Rejection>) -> Writer {
    let (code, joined, member) = match outcome {
        Ok(JoinOutcome::Joined(joined)) => (KafkaCode::NONE, Some(joined), joined.member.as_str()),
        Ok(JoinOutcome::IdRequired(member)) => (KafkaCode::MEMBER_ID_REQUIRED, None, member.as_str()),
        Err(rejection) => (rejected(rejection.clone()).code, None, requested),
    };
    if version >= 2 {
        body.i32(0);
    }
    body.i16(code.number());
    body.i32(joined.map_or(-1, |joined| joined.number));
    let protocol = joined.and_then(|joined| joined.protocol.as_deref());
    if version >= 7 {
        body.nullable_text(joined.and_then(|joined| joined.protocol_type.as_deref()));
        body.nullable_text(protocol);
    } else {
        body.text(protocol.unwrap_or_default());
    }
    body.text(joined.and_then(|joined| joined.leader.as_deref()).unwrap_or_default());
    if version >= 9 {
        body.bool(joined.is_some_and(|joined| joined.skips_assignment));
    }
    body.text(member);
    body.structs(joined.map_or(&[][..], |joined| &joined.members), |body, (ids, metadata)| {
        write_ids(body, ids, version >= 5);
        body.bytes(metadata);
    });
    body.tags();
    body
}
