//! `LeaveGroup`: removes members from a consumer group.

use highwater_service::{LeftMembers, MemberIds};

use super::{read_ids, refused, write_ids};
use crate::call::Call;
use crate::context::Context;
use crate::error::{Refusal, code_of};
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (group, members) = read(&mut call.body, version)?;
    let left = context.client.leave_group(&group, &members).await.map_err(rejected);
    Ok(write(call.writer(), version, left))
}

fn read(body: &mut Reader, version: i16) -> Result<(String, Vec<MemberIds>), Malformed> {
    let group = body.text()?;
    let members = match version >= 3 {
        false => vec![read_ids(body, false)?],
        true => body.structs(|body| {
            let ids = read_ids(body, true)?;
            if version >= 5 {
                let _reason = body.nullable_text()?;
            }
            Ok(ids)
        })?,
    };
    body.tags()?;
    Ok((group, members))
}

fn write(mut body: Writer, version: i16, left: Result<LeftMembers, Refusal>) -> Writer {
    if version >= 1 {
        body.i32(0);
    }
    if version < 3 {
        // Older versions name one member, whose result is the result of the request.
        let one = left.and_then(|left| left.into_iter().next().map_or(Ok(()), |(_, left)| left.map_err(refused)));
        body.i16(code_of(&one));
        return body;
    }
    body.i16(code_of(&left));
    body.structs(left.unwrap_or_default(), |body, (ids, left)| {
        write_ids(body, &ids, true);
        body.i16(code_of(&left.map_err(refused)));
    });
    body.tags();
    body
}
