//! Kafka's classic group protocol: finds the coordinator of a group, and sends it the requests of members and tools.
//!
//! Highwater's own sessions use the same coordinators, so both protocols see the same groups. The requests and answers
//! are those of the engine in crate `groups`, under the names that Kafka gives them.

use std::collections::{BTreeMap, BTreeSet};

use highwater_broker::coordinator::CoordinatorHandle;
pub use highwater_groups::stream::command::{
    CommitOffsets as OffsetCommitRequest, Description as GroupDescription, GroupState, Identity as MemberIdentity,
    InvalidJoin, JoinError, JoinGroup as JoinGroupRequest, Joined as JoinGroupResponse, Leaver as LeavingMember,
    Left as LeaveResult, Listing as GroupListing, MemberDescription, NewOffset as OffsetAndMetadata, OffsetError,
    Refused as RefusedOffset, SyncGroup as SyncGroupRequest, Synced as SyncGroupResponse,
};
use highwater_groups::stream::{Answer, Command};
pub use highwater_groups::stream::{
    Assignment as MemberAssignment, Client, ClientHost, ClientId, CommittedOffset, GenerationId, GroupId, IdError,
    InstanceId, MemberId, Protocol, ProtocolName, ProtocolType,
};
use highwater_groups::transaction::Transaction;
use highwater_metadata::{Access, MetadataImage};
use highwater_types::{ErrorCode, NodeId, Operation, PartitionId, TopicPartition};

use super::Service;
use super::consumer_protocol::{CONSUMERS, write_assignment, write_subscription};
use super::coordinators;
use super::error::ApiError;

/// The coordinator of a group, which this node leads.
#[derive(Clone, Debug)]
pub struct GroupCoordinator<'a> {
    service: &'a Service,
    handle: CoordinatorHandle,
}

/// Returns the node that coordinates a group; `None` if there is none at the moment.
pub async fn coordinator_node(service: &Service, group: &GroupId) -> Result<Option<NodeId>, ApiError> {
    service.check("TRANSITIONAL", &Access::group(Operation::Describe, group.as_str()))?;
    coordinators::node_of(service, group.as_str()).await
}

/// Lists the groups that this node coordinates and the client may see, sorted by name.
pub async fn list_groups(service: &Service) -> Result<Vec<GroupListing>, ApiError> {
    let mut groups = Vec::new();
    for number in 0..coordinators::count(&service.router).unwrap_or(0) {
        // The node that leads the coordinator lists its groups.
        let Ok(handle) = coordinators::led_coordinator(&service.router, PartitionId::new(number)) else { continue };
        handle.confirm().await?;
        match (GroupCoordinator { service, handle }).ask(Command::ListGroups { states: Vec::new() }).await? {
            Answer::List(found) => groups.extend(found),
            other => return Err(mismatched(&other)),
        }
    }
    groups.retain(|listing| service.sees_group(listing.group.as_str()));
    groups.sort_by(|a, b| a.group.cmp(&b.group));
    Ok(groups)
}

impl<'a> GroupCoordinator<'a> {
    /// Finds the coordinator of a group. Fails if the client may not do this to the group, or if another node leads it.
    pub async fn find(service: &'a Service, operation: Operation, group: &GroupId) -> Result<Self, ApiError> {
        service.check("TRANSITIONAL", &Access::group(operation, group.as_str()))?;
        let id = coordinators::of_group(&service.router, &service.controller, group).await?;
        let handle = coordinators::led_coordinator(&service.router, id.partition)?;
        Ok(Self { service, handle })
    }

    /// Joins the next generation, and waits for the other members.
    pub async fn join(&self, request: JoinGroupRequest) -> Result<Result<JoinGroupResponse, JoinError>, ApiError> {
        match self.ask(Command::Join(request)).await? {
            Answer::Join(joined) => Ok(joined),
            other => Err(mismatched(&other)),
        }
    }

    /// Returns the assignment of a member. The leader of the group sends the assignments of all members.
    pub async fn sync(&self, request: SyncGroupRequest) -> Result<SyncGroupResponse, ApiError> {
        match self.ask(Command::Sync(request)).await? {
            Answer::Sync(synced) => Ok(synced?),
            other => Err(mismatched(&other)),
        }
    }

    /// Keeps a member alive.
    pub async fn heartbeat(&self, group: GroupId, by: MemberIdentity) -> Result<(), ApiError> {
        match self.ask(Command::Heartbeat { group, by }).await? {
            Answer::Heartbeat(accepted) => Ok(accepted?),
            other => Err(mismatched(&other)),
        }
    }

    /// Removes members, and returns the result for each.
    pub async fn leave(&self, group: GroupId, members: Vec<LeavingMember>) -> Result<Vec<LeaveResult>, ApiError> {
        match self.ask(Command::Leave { group, members }).await? {
            Answer::Leave(left) => Ok(left?),
            other => Err(mismatched(&other)),
        }
    }

    /// Commits offsets, and returns those that were refused.
    pub async fn commit_offsets(
        &self,
        request: OffsetCommitRequest,
        within: Option<Transaction>,
    ) -> Result<Vec<RefusedOffset>, ApiError> {
        let command = match within {
            Some(transaction) => Command::CommitInTransaction(request, transaction),
            None => Command::CommitOffsets(request),
        };
        match self.ask(command).await? {
            Answer::Commit(committed) => Ok(committed?.refused),
            other => Err(mismatched(&other)),
        }
    }

    /// Returns the committed offsets of these partitions, or of all that have one.
    pub async fn fetch_offsets(
        &self,
        group: GroupId,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<Vec<(TopicPartition, Option<CommittedOffset>)>, ApiError> {
        self.handle.confirm().await?;
        match self.ask(Command::FetchOffsets { group, partitions }).await? {
            Answer::Fetch(offsets) => Ok(offsets?),
            other => Err(mismatched(&other)),
        }
    }

    /// Returns the partitions whose offset waits for the end of a transaction. Offsets that are fetched afterwards include
    /// all other transactions that have ended.
    pub async fn unstable_offsets(&self, group: &GroupId) -> Result<BTreeSet<TopicPartition>, ApiError> {
        self.handle.confirm().await?;
        Ok(self.handle.unstable_offsets(group))
    }

    /// Deletes committed offsets, and returns those that were kept because a member reads their topic. Fails if members
    /// of another protocol type keep all offsets of the group, because then their topics are not known.
    pub async fn delete_offsets(
        &self,
        group: GroupId,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<RefusedOffset>, ApiError> {
        let kept = match self.ask(Command::DeleteOffsets { group: group.clone(), partitions }).await? {
            Answer::DeleteOffsets(kept) => kept?,
            other => return Err(mismatched(&other)),
        };
        if kept.is_empty() {
            return Ok(kept);
        }
        let message = format!("group '{group}' has members; stop them first");
        match self.ask(Command::DescribeGroup { group }).await? {
            Answer::Describe(Ok(found)) => {
                let is_known = |kind: &ProtocolType| kind.as_str() == CONSUMERS || kind.is_session();
                match found.protocol_type.as_ref().is_none_or(is_known) {
                    true => Ok(kept),
                    false => Err(ApiError::new(ErrorCode::GroupNotEmpty, message)),
                }
            }
            // The group was deleted in the meantime; the refusals stay valid.
            Answer::Describe(Err(_)) => Ok(kept),
            other => Err(mismatched(&other)),
        }
    }

    /// Describes a group. The data of its members is encoded as Kafka's consumers encode it.
    pub async fn describe(&self, group: GroupId) -> Result<GroupDescription, ApiError> {
        self.handle.confirm().await?;
        let mut found = match self.ask(Command::DescribeGroup { group }).await? {
            Answer::Describe(found) => found?,
            other => return Err(mismatched(&other)),
        };
        let image = self.service.router.image();
        found.members.iter_mut().for_each(|member| encode_assignment(member, &image));
        Ok(found)
    }

    /// Deletes a group without members, and its committed offsets.
    pub async fn delete(&self, group: GroupId) -> Result<(), ApiError> {
        match self.ask(Command::DeleteGroup { group }).await? {
            Answer::DeleteGroup(deleted) => Ok(deleted?),
            other => Err(mismatched(&other)),
        }
    }

    /// Sends a command to the coordinator. Gives up when the node stops, because a member may wait for minutes for the
    /// others.
    async fn ask(&self, command: Command) -> Result<Answer, ApiError> {
        tokio::select! {
            answer = self.handle.ask(command) => Ok(answer?),
            () = self.service.shutdown.requested() => Err(ApiError::shutting_down()),
        }
    }
}

/// Reports an answer of the wrong kind from the coordinator, which is a bug.
fn mismatched(answer: &Answer) -> ApiError {
    ApiError::new(ErrorCode::Internal, format!("unexpected response from the coordinator: {answer:?}"))
}

/// Replaces an assignment that the server made by the bytes with which Kafka's consumers would describe it.
fn encode_assignment(member: &mut MemberDescription, image: &MetadataImage) {
    let MemberAssignment::Partitions(partitions) = &member.assignment else { return };
    let name = |topic| image.topic_by_id(topic).map(|topic| topic.name.to_string());
    let topics: Vec<String> = member.subscription.iter().flatten().filter_map(|topic| name(*topic)).collect();
    let mut assigned: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for at in partitions {
        if let Some(topic) = name(at.topic) {
            assigned.entry(topic).or_default().push(i32::try_from(at.partition.get()).unwrap_or(i32::MAX));
        }
    }
    member.metadata = write_subscription(&topics).into();
    member.assignment = MemberAssignment::Opaque(write_assignment(&assigned).into());
}
