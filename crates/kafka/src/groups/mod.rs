//! Kafka's classic group protocol, with one file per API.
//!
//! Owns: converting texts and ids to those of the coordinator, and its answers to Kafka's codes.

pub(super) mod delete;
pub(super) mod describe;
pub(super) mod find_coordinator;
pub(super) mod heartbeat;
pub(super) mod join;
pub(super) mod leave;
pub(super) mod list;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
pub(super) mod sync;

use highwater_service::consumer_protocol::CONSUMERS;
use highwater_service::error::ApiError;
use highwater_service::kafka_groups::{
    GenerationId, GroupCoordinator, GroupId, IdError, InstanceId, MemberAssignment, MemberId, MemberIdentity,
    ProtocolType,
};
use highwater_types::Operation;

use super::context::Context;
use super::error::{KafkaCode, Refusal};

/// Returns a group's id and its coordinator, if this node leads that and the client may do this to the group.
async fn coordinator<'a>(
    context: &'a Context,
    operation: Operation,
    group: &str,
) -> Result<(GroupId, GroupCoordinator<'a>), Refusal> {
    let group = group_id(group)?;
    let coordinator = GroupCoordinator::find(&context.service, operation, &group).await.map_err(refused)?;
    Ok((group, coordinator))
}

/// Converts a failure at a coordinator to a code after which clients search for the coordinator again.
pub(super) fn refused(failure: impl Into<ApiError>) -> Refusal {
    let failure = failure.into();
    Refusal::new(KafkaCode::of_coordinator(failure.code), failure.message)
}

/// Returns the protocol type for Kafka's clients. Groups of Highwater's own sessions are reported as consumer groups,
/// because Kafka's tools show no others.
fn kind_of(kind: &ProtocolType) -> &str {
    if kind.is_session() { CONSUMERS } else { kind.as_str() }
}

/// Returns an assignment made by a member. Assignments made by the server have another format and are only for
/// Highwater's own sessions.
fn assignment_bytes(assignment: &MemberAssignment) -> &[u8] {
    match assignment {
        MemberAssignment::Opaque(bytes) => bytes,
        MemberAssignment::Partitions(_) => &[],
    }
}

pub(super) fn group_id(text: &str) -> Result<GroupId, Refusal> {
    GroupId::new(text).map_err(|error| Refusal::new(KafkaCode::INVALID_GROUP_ID, error.to_string()))
}

/// Converts a member id; an empty one means none.
fn member_id(text: &str) -> Result<Option<MemberId>, Refusal> {
    let unknown = |error: IdError| Refusal::new(KafkaCode::UNKNOWN_MEMBER_ID, error.to_string());
    (!text.is_empty()).then(|| MemberId::new(text).map_err(unknown)).transpose()
}

fn instance_id(text: Option<&str>) -> Result<Option<InstanceId>, Refusal> {
    Ok(text.map(InstanceId::new).transpose().map_err(ApiError::from)?)
}

/// Returns the identity of the member that sent a request. The member id must not be empty.
fn identity(member: &str, instance: Option<&str>, generation: i32) -> Result<MemberIdentity, Refusal> {
    let nobody = || Refusal::new(KafkaCode::UNKNOWN_MEMBER_ID, "the request must specify a member");
    Ok(MemberIdentity {
        member: member_id(member)?.ok_or_else(nobody)?,
        instance: instance_id(instance)?,
        generation: GenerationId::new(generation),
    })
}
