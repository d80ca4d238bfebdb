//! `SyncGroup`: returns a member's assignment. The leader of the group sends the assignments of all members.

use bytes::Bytes;
use highwater_service::error::ApiError;
use highwater_service::kafka_groups::{ProtocolName, ProtocolType, SyncGroupRequest, SyncGroupResponse};
use highwater_types::Operation;

use super::{assignment_bytes, coordinator, identity, member_id, refused};
use crate::call::Call;
use crate::context::Context;
use crate::error::{Refusal, code_of};
use crate::wire::{Malformed, Reader, Writer};

/// The request, before its texts are checked.
struct Fields {
    group: String,
    generation: i32,
    member: String,
    instance: Option<String>,
    protocol_type: Option<String>,
    protocol: Option<String>,
    assignments: Vec<(String, Bytes)>,
}

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let fields = read(&mut call.body, version)?;
    let synced = sync(fields, context).await;
    Ok(write(call.writer(), version, &synced))
}

fn read(body: &mut Reader, version: i16) -> Result<Fields, Malformed> {
    let (group, generation, member) = (body.text()?, body.i32()?, body.text()?);
    let instance = if version >= 3 { body.nullable_text()? } else { None };
    let protocol_type = if version >= 5 { body.nullable_text()? } else { None };
    let protocol = if version >= 5 { body.nullable_text()? } else { None };
    let assignments = body.structs(|body| Ok((body.text()?, body.bytes()?)))?;
    body.tags()?;
    Ok(Fields { group, generation, member, instance, protocol_type, protocol, assignments })
}

async fn sync(fields: Fields, context: &Context) -> Result<SyncGroupResponse, Refusal> {
    let (group, coordinator) = coordinator(context, Operation::Read, &fields.group).await?;
    let mut assignments = Vec::with_capacity(fields.assignments.len());
    for (member, given) in fields.assignments {
        if let Some(member) = member_id(&member)? {
            // Copied, because it is kept as long as the generation, and a slice would keep the whole request in memory.
            assignments.push((member, Bytes::copy_from_slice(&given)));
        }
    }
    let request = SyncGroupRequest {
        group,
        by: identity(&fields.member, fields.instance.as_deref(), fields.generation)?,
        protocol_type: fields.protocol_type.as_deref().map(ProtocolType::new).transpose().map_err(ApiError::from)?,
        protocol: fields.protocol.as_deref().map(ProtocolName::new).transpose().map_err(ApiError::from)?,
        assignments,
    };
    coordinator.sync(request).await.map_err(refused)
}

fn write(mut body: Writer, version: i16, synced: &Result<SyncGroupResponse, Refusal>) -> Writer {
    if version >= 1 {
        body.i32(0);
    }
    body.i16(code_of(synced));
    let synced = synced.as_ref().ok();
    if version >= 5 {
        body.nullable_text(synced.and_then(|synced| synced.protocol_type.as_ref()).map(ProtocolType::as_str));
        body.nullable_text(synced.and_then(|synced| synced.protocol.as_ref()).map(ProtocolName::as_str));
    }
    body.bytes(synced.map_or(&[], |synced| assignment_bytes(&synced.assignment)));
    body.tags();
    body
}
