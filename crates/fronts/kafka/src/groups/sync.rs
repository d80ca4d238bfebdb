//! `SyncGroup`: returns a member's assignment. The leader of the group sends the assignments of all members.

use highwater_runtime::admission::BytePermit;
use highwater_service::{MemberAssignment, SyncGroup};

use super::{read_membership, waiting};
use crate::call::Call;
use crate::context::Context;
use crate::error::{Refusal, code_of};
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, permit: BytePermit, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let request = read(&mut call.body, version)?;
    let synced =
        waiting(context, permit, request.assignments.len(), context.client.sync_group(request)).await.map_err(rejected);
    Ok(write(call.writer(), version, &synced))
}

fn read(body: &mut Reader, version: i16) -> Result<SyncGroup, Malformed> {
    let (group, by) = (body.text()?, read_membership(body, version >= 3)?);
    let protocol_type = if version >= 5 { body.nullable_text()? } else { None };
    let protocol = if version >= 5 { body.nullable_text()? } else { None };
    let assignments = body.structs(|body| Ok((body.text()?, body.bytes()?)))?;
    body.tags()?;
    Ok(SyncGroup { group, by, protocol_type, protocol, assignments })
}

fn write(mut body: Writer, version: i16, synced: &Result<MemberAssignment, Refusal>) -> Writer {
    if version >= 1 {
        body.i32(0);
    }
    body.i16(code_of(synced));
    let synced = synced.as_ref().ok();
    if version >= 5 {
        body.nullable_text(synced.and_then(|synced| synced.protocol_type.as_deref()));
        body.nullable_text(synced.and_then(|synced| synced.protocol.as_deref()));
    }
    body.bytes(synced.map_or(&[], |synced| &synced.assignment));
    body.tags();
    body
}
