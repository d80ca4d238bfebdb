//! Joins the next generation of a consumer group and gets the partitions that it assigns.

use std::sync::{Arc, OnceLock};

use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{Identity, JoinError, JoinGroup, SyncError, SyncGroup};
use highwater_groups::consumer::{Answer, Command, GenerationId, GroupId, MemberId};
use highwater_types::{ErrorCode, TopicPartition};

use crate::mismatched;

/// A member's place in a generation, with its partitions.
#[derive(Debug)]
pub(super) struct Joined {
    pub(super) member: MemberId,
    pub(super) generation: GenerationId,
    pub(super) assignor: String,
    pub(super) partitions: Vec<TopicPartition>,
}

/// Joins, repeatedly if rebalances follow each other. `known` is the generation that the member was in; `id` is set to
/// the member's id as soon as it has one.
pub(super) async fn join(
    coordinator: CoordinatorHandle,
    mut command: JoinGroup,
    mut known: Option<GenerationId>,
    id: Arc<OnceLock<MemberId>>,
) -> Result<Joined> {
    loop {
        let joined = match coordinator.ask(Command::Join(command.clone())).await? {
            Answer::Join(Ok(joined)) => joined,
            Answer::Join(Err(JoinError::MemberIdRequired { member, .. })) => {
                // An id that is already set stays: a different one would belong to a different member.
                let _again = id.set(member.clone());
                command.member = Some(member);
                continue;
            }
            Answer::Join(Err(refused)) => return Err(refused.into()),
            other => return Err(mismatched(&other)),
        };
        let _again = id.set(joined.member.clone());
        command.member = Some(joined.member.clone());
        check_fence(&command.group, known, joined.generation)?;
        known = Some(joined.generation);
        let by = Identity {
            member: joined.member.clone(),
            instance: command.instance.clone(),
            generation: joined.generation,
        };
        let sync = SyncGroup {
            group: command.group.clone(),
            by,
            protocol_type: None,
            protocol: None,
            assignments: Vec::new(),
        };
        match coordinator.ask(Command::Sync(sync)).await? {
            Answer::Sync(Ok(synced)) => {
                return Ok(Joined {
                    member: joined.member,
                    generation: joined.generation,
                    assignor: joined.protocol.map(|name| name.to_string()).unwrap_or_default(),
                    partitions: synced.assignment.partitions().to_vec(),
                });
            }
            Answer::Sync(Err(SyncError::RebalanceInProgress { .. })) => {}
            Answer::Sync(Err(refused)) => return Err(refused.into()),
            other => return Err(mismatched(&other)),
        }
    }
}

/// Rejects a generation that does not follow the known one. An operator's seek skips a generation, and what was read
/// before the seek must not be committed.
fn check_fence(group: &GroupId, known: Option<GenerationId>, now: GenerationId) -> Result<()> {
    match known {
        Some(before) if now != before && now != before.next() => {
            let message = format!(
                "group '{group}' is in generation {now}, but this member was in generation {before}: an operator \
                 changed its offsets; join again"
            );
            Err(ApiError::new(ErrorCode::IllegalGeneration, message))
        }
        _ => Ok(()),
    }
}
