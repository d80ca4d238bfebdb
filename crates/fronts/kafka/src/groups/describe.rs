//! `DescribeGroups`: describes consumer groups and their members.

use highwater_service::{GroupMember, GroupMembers};
use highwater_types::ErrorCode;
use tokio::task::coop::consume_budget;

use super::write_ids;
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of, message_of};
use crate::operations::of_group;
use crate::rejection::rejected;
use crate::repeated::distinct;
use crate::wire::{Malformed, Reader, Writer};

/// The state of a group that does not exist.
const DEAD: &str = "Dead";

/// The description of a group; `None` for a group that does not exist.
type Found = Result<Option<GroupMembers>, Refusal>;

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let groups = distinct(call.body.array(Reader::text)?);
    let has_operations = if version >= 3 { call.body.bool()? } else { false };
    call.body.tags()?;
    let mut results = Vec::with_capacity(groups.len());
    for group in groups {
        consume_budget().await;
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
    match context.client.describe_coordinated_group(group).await {
        Ok(found) => Ok(Some(found)),
        // Older versions report a missing group as dead.
        Err(rejection) if rejection.error.code == ErrorCode::UnknownGroup && version < 6 => Ok(None),
        Err(rejection) => Err(rejected(rejection)),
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
    body.text(found.map_or(if is_absent { DEAD } else { "" }, |found| &found.overview.state));
    body.text(found.map_or("", |found| &found.overview.protocol_type));
    body.text(found.and_then(|found| found.protocol.as_deref()).unwrap_or_default());
    body.structs(found.map_or(&[][..], |found| &found.members), |body, member| write_member(body, version, member));
    if version >= 3 {
        body.i32(operations);
    }
}

fn write_member(body: &mut Writer, version: i16, member: &GroupMember) {
    write_ids(body, &member.ids, version >= 4);
    body.text(&member.client_id);
    body.text(&member.client_host);
    body.bytes(&member.metadata);
    body.bytes(&member.assignment);
}
