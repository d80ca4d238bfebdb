//! `DescribeGroups`: describes consumer groups and their members.

use highwater_service::kafka_groups::{GroupDescription, GroupState, InstanceId, MemberDescription};
use highwater_types::{ErrorCode, Operation};

use super::{assignment_bytes, coordinator, kind_of, refused};
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of, message_of};
use crate::operations::of_group;
use crate::wire::{Malformed, Reader, Writer};

/// The description of a group; `None` for a group that does not exist.
type Found = Result<Option<GroupDescription>, Refusal>;

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let groups = call.body.array(Reader::text)?;
    let has_operations = if version >= 3 { call.body.bool()? } else { false };
    call.body.tags()?;
    let mut results = Vec::with_capacity(groups.len());
    for group in groups {
        let found = describe(&group, version, context).await;
        results.push((group, found));
    }
    let mut body = call.writer();
    if version >= 1 {
        body.i32(0);
    }
    body.structs(results, |body, (group, found)| {
        write(body, version, of_group(has_operations && found.is_ok(), &group, context), &group, &found)
    });
    body.tags();
    Ok(body)
}

async fn describe(group: &str, version: i16, context: &Context) -> Found {
    let (group, coordinator) = coordinator(context, Operation::Describe, group).await?;
    match coordinator.describe(group).await {
        Ok(found) => Ok(Some(found)),
        // Older versions report a missing group as dead.
        Err(failure) if failure.code == ErrorCode::UnknownGroup && version < 6 => Ok(None),
        Err(failure) => Err(refused(failure)),
    }
}

fn write(body: &mut Writer, version: i16, operations: i32, group: &str, result: &Found) {
    body.i16(code_of(result));
    if version >= 6 {
        body.nullable_text(message_of(result));
    }
    body.text(group);
    let found = result.as_ref().ok().and_then(Option::as_ref);
    let is_absent = match result {
        Ok(found) => found.is_none(),
        Err(refusal) => refusal.code == KafkaCode::GROUP_ID_NOT_FOUND,
    };
    let state = found.map(|found| found.state).or(is_absent.then_some(GroupState::Dead));
    body.text(&state.map(|state| state.to_string()).unwrap_or_default());
    body.text(found.and_then(|found| found.protocol_type.as_ref()).map(kind_of).unwrap_or_default());
    body.text(&found.and_then(|found| found.protocol.as_ref()).map(ToString::to_string).unwrap_or_default());
    body.structs(found.map_or(&[][..], |found| &found.members), |body, member| write_member(body, version, member));
    if version >= 3 {
        body.i32(operations);
    }
}

fn write_member(body: &mut Writer, version: i16, member: &MemberDescription) {
    body.text(member.id.as_str());
    if version >= 4 {
        body.nullable_text(member.instance.as_ref().map(InstanceId::as_str));
    }
    body.text(member.client.id.as_str());
    body.text(member.client.host.as_str());
    body.bytes(&member.metadata);
    body.bytes(assignment_bytes(&member.assignment));
}
