//! `LeaveGroup`: removes members from a consumer group.

use highwater_service::kafka_groups::{InstanceId, LeaveResult, LeavingMember, MemberId};
use highwater_types::Operation;

use super::{coordinator, instance_id, member_id, refused};
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of};
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (group, members) = read(&mut call.body, version)?;
    let left = leave(&group, members, context).await;
    Ok(write(call.writer(), version, left))
}

/// The member id and the instance id of a member that leaves.
type Ids = (String, Option<String>);

fn read(body: &mut Reader, version: i16) -> Result<(String, Vec<Ids>), Malformed> {
    let group = body.text()?;
    let members = match version >= 3 {
        false => vec![(body.text()?, None)],
        true => body.structs(|body| {
            let ids = (body.text()?, body.nullable_text()?);
            if version >= 5 {
                let _reason = body.nullable_text()?;
            }
            Ok(ids)
        })?,
    };
    body.tags()?;
    Ok((group, members))
}

async fn leave(group: &str, members: Vec<Ids>, context: &Context) -> Result<Vec<LeaveResult>, Refusal> {
    let (group, coordinator) = coordinator(context, Operation::Read, group).await?;
    let leaving = |(member, instance): Ids| {
        Ok(LeavingMember { member: member_id(&member)?, instance: instance_id(instance.as_deref())? })
    };
    let members = members.into_iter().map(leaving).collect::<Result<Vec<_>, Refusal>>()?;
    coordinator.leave(group, members).await.map_err(refused)
}

fn write(mut body: Writer, version: i16, left: Result<Vec<LeaveResult>, Refusal>) -> Writer {
    let of_one = |left: &LeaveResult| left.result.clone().map_err(refused);
    if version >= 1 {
        body.i32(0);
    }
    if version < 3 {
        // Older versions name one member, whose result is the result of the request.
        let one = left.and_then(|left| left.first().map_or(Ok(()), of_one));
        body.i16(code_of(&one));
        return body;
    }
    body.i16(code_of(&left));
    body.structs(left.unwrap_or_default(), |body, left| {
        body.text(left.member.as_ref().map_or("", MemberId::as_str));
        body.nullable_text(left.instance.as_ref().map(InstanceId::as_str));
        body.i16(of_one(&left).map_or_else(|refusal| refusal.code, |()| KafkaCode::NONE).number());
    });
    body.tags();
    body
}
