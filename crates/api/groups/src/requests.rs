//! Finds the coordinator of a group, and has it delete the group or remove a member.

use highwater_api_core::coordinators;
use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::{Answer, Command, GroupId, MemberId};
use highwater_proto::{Method, methods, v1};
use highwater_types::{ErrorCode, PartitionId, TopicPartition};
use prost::Message;

use crate::GroupService;

impl GroupService {
    /// Deletes a consumer group without members.
    pub async fn delete_group(&self, request: v1::DeleteGroupRequest) -> Result<v1::DeleteGroupResponse> {
        let group = &GroupId::new(&request.group)?;
        let id = self.coordinator_of_existing(group).await?;
        let delete = |handle: CoordinatorHandle| async move {
            delete_at(&handle, group).await.map(|()| v1::DeleteGroupResponse {})
        };
        self.at_coordinator(id, methods::DELETE_GROUP, &request, delete).await
    }

    /// Removes a member from its consumer group.
    pub async fn fence_member(&self, request: v1::FenceMemberRequest) -> Result<v1::FenceMemberResponse> {
        let group = &GroupId::new(&request.group)?;
        let id = self.coordinator_of_existing(group).await?;
        let member = &request.member_id;
        let fence = |handle: CoordinatorHandle| async move {
            let member = MemberId::new(member)?;
            match handle.ask(Command::FenceMember { group: group.clone(), member }).await? {
                Answer::Fence(result) => Ok(result.map(|()| v1::FenceMemberResponse {})?),
                other => Err(mismatched(&other)),
            }
        };
        self.at_coordinator(id, methods::FENCE_MEMBER, &request, fence).await
    }

    /// Lets a coordinator answer a request: with `answer` if this node leads it, else on the node that does.
    pub(crate) async fn at_coordinator<Q, A, F>(
        &self,
        id: TopicPartition,
        method: Method<Q, A>,
        request: &Q,
        answer: impl Fn(CoordinatorHandle) -> F,
    ) -> Result<A>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
        F: Future<Output = Result<A>>,
    {
        let answer = &answer;
        let local = || async move { answer(self.led_coordinator(id.partition)?).await };
        self.at_leader(id, self.may_ask_others(), method, request, local).await
    }

    /// Returns the coordinator of a consumer group, and creates the coordinators if necessary.
    pub(crate) async fn coordinator_of(&self, group: &GroupId) -> Result<TopicPartition> {
        coordinators::of_group(&self.router, &self.controller, group).await
    }

    /// Returns the coordinator of a consumer group for a request that makes no sense for a new one.
    pub(crate) async fn coordinator_of_existing(&self, group: &GroupId) -> Result<TopicPartition> {
        if coordinators::count(&self.router).is_none() {
            // Coordinators exist from the first consumer group on, and this request must not create them.
            return Err(ApiError::new(ErrorCode::UnknownGroup, format!("group '{group}' does not exist")));
        }
        self.coordinator_of(group).await
    }

    /// Returns a coordinator if this node leads it.
    pub(crate) fn led_coordinator(&self, partition: PartitionId) -> Result<CoordinatorHandle> {
        Ok(coordinators::led_coordinator(&self.router, partition)?.for_user(self.creator()))
    }
}

/// Deletes a consumer group at its coordinator.
pub(crate) async fn delete_at(handle: &CoordinatorHandle, group: &GroupId) -> Result<()> {
    match handle.ask(Command::DeleteGroup { group: group.clone() }).await? {
        Answer::DeleteGroup(result) => Ok(result?),
        other => Err(mismatched(&other)),
    }
}

/// Reports an answer of another kind than expected. Any command may be refused because of a share group, or for lack of room;
/// all else is a bug.
pub(crate) fn mismatched(answer: &Answer) -> ApiError {
    if let Answer::NoRoom(error) = answer {
        return ApiError::new(ErrorCode::GroupLimit, error.to_string());
    }
    if let Answer::Share(Err(error)) = answer {
        return ApiError::new(error.code(), error.to_string());
    }
    ApiError::new(ErrorCode::Internal, format!("unexpected response from the coordinator: {answer:?}; this is a bug"))
}
