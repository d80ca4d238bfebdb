//! Sends the requests of Kafka's group protocols to a coordinator that this node leads. Highwater's own sessions use the
//! same coordinators, so all protocols see the same groups.
//!
//! Never: forwards a request. Its clients find the coordinator themselves, and search again after `NotLeader`.

use std::collections::BTreeSet;

use highwater_api_core::answer_places::Places;
use highwater_api_core::{ApiError, Rejection, Result, Subject, coordinators};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{CommitError, CommitOffsets, Description, MemberDescription, Refused};
use highwater_groups::consumer::consumer_protocol::{CONSUMERS, write_subscription};
use highwater_groups::consumer::{Answer, Assignment, Command, CommittedOffset, GroupId, ProtocolType};
use highwater_groups::transaction::Transaction;
use highwater_metadata::{Access, MetadataImage};
use highwater_types::{ErrorCode, Operation, PartitionId, TopicId, TopicPartition};

use crate::classic::{
    GroupMember, GroupMembers, GroupOverview, JoinGroup, JoinOutcome, MemberAssignment, MemberIds, Membership,
    SyncGroup, encoded,
};
use crate::consumers::{ConsumerGroup, ConsumerHeartbeat, ConsumerState};
use crate::{GroupService, delete_at, list, mismatched, offsets, share};

#[derive(Debug)]
pub struct CoordinatedGroup<'a> {
    pub(crate) service: &'a GroupService,
    pub(crate) handle: CoordinatorHandle,
    pub id: GroupId,
}

impl GroupService {
    /// Finds the coordinator of a group. Fails if another node leads it.
    pub async fn coordinated_group(&self, id: GroupId) -> Result<CoordinatedGroup<'_>> {
        let handle = self.led_coordinator(self.coordinator_of(&id).await?.partition)?;
        Ok(CoordinatedGroup { service: self, handle, id })
    }

    /// Lists the groups that this node coordinates and the client may see, sorted by name.
    pub async fn group_overviews(&self) -> Result<Vec<GroupOverview>> {
        self.take_answer_place(Places::Groups).await?;
        let mut groups = Vec::new();
        for number in 0..coordinators::count(&self.router).unwrap_or(0) {
            // The node that leads the coordinator lists its groups.
            let Ok(handle) = self.led_coordinator(PartitionId::new(number)) else { continue };
            let listed = self.until_shutdown(list::list_at(&handle, Vec::new())).await?;
            groups
                .extend(listed.iter().map(|one| GroupOverview::new(&one.group, one.state, one.protocol_type.as_ref())));
            groups.extend(self.until_shutdown(share::members::list_at(&handle)).await?);
        }
        groups.retain(|listing| self.sees_group(listing.group.as_str()));
        groups.sort_by(|a, b| a.group.cmp(&b.group));
        Ok(groups)
    }

    /// Gives up when the node stops, because a member may wait for minutes for the others.
    async fn until_shutdown<T>(&self, answer: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            answer = answer => answer,
            () = self.shutdown.requested() => Err(ApiError::shutting_down()),
        }
    }
}

impl CoordinatedGroup<'_> {
    /// Joins the next generation, and waits for the other members. The inner result is the coordinator's decision.
    pub async fn join(
        &self,
        request: JoinGroup,
        subscription: Option<Vec<TopicId>>,
    ) -> Result<Result<JoinOutcome, Rejection>> {
        match self.ask(Command::Join(request.command(self.id.clone(), subscription)?)).await? {
            Answer::Join(joined) => Ok(JoinOutcome::of(joined)),
            other => Err(mismatched(&other)),
        }
    }

    /// Returns the assignment of a member, once the leader has sent it.
    pub async fn sync(&self, request: SyncGroup) -> Result<MemberAssignment> {
        match self.ask(Command::Sync(request.command(self.id.clone())?)).await? {
            Answer::Sync(synced) => Ok(MemberAssignment::of(synced?, &self.service.router.image())),
            other => Err(mismatched(&other)),
        }
    }

    /// Keeps a member alive.
    pub async fn heartbeat(&self, by: &Membership) -> Result<()> {
        match self.ask(Command::Heartbeat { group: self.id.clone(), by: by.identity()? }).await? {
            Answer::Heartbeat(accepted) => Ok(accepted?),
            other => Err(mismatched(&other)),
        }
    }

    /// Sends a heartbeat of the consumer protocol, with the topics that match the member's expression for this client.
    pub async fn consumer_heartbeat(&self, request: ConsumerHeartbeat) -> Result<ConsumerState, Rejection> {
        let image = self.service.router.image();
        let mut command = request.command(self.id.clone(), &image.group_config(self.id.as_str()))?;
        let known = || self.handle.pattern_of(&self.id, command.member.as_ref().filter(|_| command.is_plain())?);
        if let Some(pattern) = command.changes.pattern.clone().or_else(known).filter(|pattern| !pattern.is_empty()) {
            let matches = self.service.state().patterns.matches(pattern, image).await?;
            let seen =
                matches.iter().filter(|it| self.service.may(&Access::topic(Operation::Describe, it.name.as_str())));
            command.changes.matched = seen.map(|topic| topic.id).collect();
        }
        match self.ask(Command::ConsumerHeartbeat(command)).await {
            Ok(Answer::Consumer(answer)) => Ok(ConsumerState::of(answer?)),
            other => Err(unanswered(other)),
        }
    }

    /// Checks that a member of the consumer protocol knows its epoch.
    pub async fn check_epoch(&self, by: &Membership) -> Result<(), Rejection> {
        match self.ask(Command::CheckEpoch { group: self.id.clone(), by: by.identity()? }).await {
            Ok(Answer::Epoch(checked)) => Ok(checked?),
            other => Err(unanswered(other)),
        }
    }

    /// Removes members, and returns the result for each.
    pub async fn leave(&self, members: &[MemberIds]) -> Result<Vec<(MemberIds, Result<()>)>> {
        let members = members.iter().map(MemberIds::leaver).collect::<Result<_>>()?;
        let left = match self.ask(Command::Leave { group: self.id.clone(), members }).await? {
            Answer::Leave(left) => left?.into_iter(),
            other => return Err(mismatched(&other)),
        };
        Ok(left
            .map(|left| (MemberIds::new(left.member.as_ref(), left.instance.as_ref()), left.result.map_err(Into::into)))
            .collect())
    }

    /// Commits offsets, and returns those that were refused.
    pub async fn commit(&self, offsets: CommitOffsets, within: Option<Transaction>) -> Result<Vec<Refused>, Rejection> {
        let command = match within {
            Some(transaction) => Command::CommitInTransaction(offsets, transaction),
            None => Command::CommitOffsets(offsets),
        };
        match self.ask(command).await {
            Ok(Answer::Commit(Ok(committed))) => Ok(committed.refused),
            Ok(Answer::Commit(Err(CommitError::Member(error)))) => Err(error.into()),
            Ok(Answer::Commit(Err(error))) => Err(Subject::Group.with(error.into())),
            other => Err(unanswered(other)),
        }
    }

    /// Returns the committed offsets of these partitions, or of all that have one.
    pub async fn offsets(
        &self,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<Vec<(TopicPartition, Option<CommittedOffset>)>> {
        self.handle.confirm().await?;
        self.service.take_answer_place(Places::Offsets).await?;
        match self.ask(Command::FetchOffsets { group: self.id.clone(), partitions }).await? {
            Answer::Fetch(offsets) => Ok(offsets?),
            other => Err(mismatched(&other)),
        }
    }

    /// Returns the partitions whose offset waits for the end of a transaction. Offsets that are fetched afterwards include
    /// all other transactions that have ended.
    pub async fn unstable_offsets(&self) -> Result<BTreeSet<TopicPartition>> {
        self.handle.confirm().await?;
        Ok(self.handle.unstable_offsets(&self.id))
    }

    /// Deletes committed offsets, and returns those that were kept because a member reads their topic. Fails if members
    /// of another protocol type keep all offsets of the group, because then their topics are not known.
    pub async fn delete_offsets(&self, partitions: Vec<TopicPartition>) -> Result<Vec<Refused>> {
        let group = &self.id;
        let kept = self.service.until_shutdown(offsets::delete_offsets_at(&self.handle, group, partitions)).await?;
        if kept.is_empty() {
            return Ok(kept);
        }
        let is_known = |kind: &ProtocolType| kind.as_str() == CONSUMERS || kind.is_session() || kind.is_incremental();
        match self.ask(Command::DescribeGroup { group: group.clone() }).await? {
            Answer::Describe(Ok(found)) if !found.protocol_type.as_ref().is_none_or(is_known) => {
                Err(ApiError::new(ErrorCode::GroupNotEmpty, format!("group '{group}' has members; stop them first")))
            }
            // The refusals also stay valid if the group was deleted in the meantime.
            Answer::Describe(_) => Ok(kept),
            other => Err(mismatched(&other)),
        }
    }

    /// Describes the group. The data of its members is encoded as Kafka's consumers encode it.
    pub async fn describe(&self) -> Result<GroupMembers> {
        let found = self.description().await?;
        let image = self.service.router.image();
        Ok(GroupMembers {
            overview: GroupOverview::new(&self.id, found.state.in_classic_terms(), found.protocol_type.as_ref()),
            protocol: found.protocol.map(|name| name.to_string()),
            members: found.members.into_iter().map(|member| member_of(member, &image)).collect(),
        })
    }

    /// Describes the group if it is one of the consumer protocol.
    pub async fn describe_consumers(&self) -> Result<ConsumerGroup> {
        let found = self.description().await?;
        if !found.protocol_type.as_ref().is_some_and(ProtocolType::is_incremental) {
            let message = format!("group '{}' does not use the consumer protocol", self.id);
            return Err(ApiError::new(ErrorCode::UnknownGroup, message));
        }
        Ok(ConsumerGroup::of(found, &self.service.router.image()))
    }

    async fn description(&self) -> Result<Description> {
        self.service.take_answer_place(Places::Groups).await?;
        self.handle.confirm().await?;
        match self.ask(Command::DescribeGroup { group: self.id.clone() }).await? {
            Answer::Describe(found) => Ok(found?),
            other => Err(mismatched(&other)),
        }
    }

    /// Deletes the group if it has no members, and its committed offsets.
    pub(crate) async fn delete(&self) -> Result<()> {
        self.service.until_shutdown(delete_at(&self.handle, &self.id)).await
    }

    pub(crate) async fn ask(&self, command: Command) -> Result<Answer> {
        self.service.until_shutdown(async { Ok(self.handle.ask(command).await?) }).await
    }
}

/// Returns the rejection of a command that failed, or got an answer of another kind.
fn unanswered(result: Result<Answer>) -> Rejection {
    Subject::Group.with(result.map_or_else(|error| error, |answer| mismatched(&answer)))
}

/// Describes a member. An assignment that the server made gets the bytes with which Kafka's consumers would describe it.
fn member_of(member: MemberDescription, image: &MetadataImage) -> GroupMember {
    let name = |topic| image.topic_by_id(topic).map(|topic| topic.name.to_string());
    let topics: Vec<String> = member.subscription.into_iter().flatten().filter_map(name).collect();
    let metadata = match member.assignment {
        Assignment::Opaque(_) => member.metadata,
        Assignment::Partitions(_) => write_subscription(&topics).into(),
    };
    GroupMember {
        ids: MemberIds::new(Some(&member.id), member.instance.as_ref()),
        client_id: member.client.id.to_string(),
        client_host: member.client.host.to_string(),
        metadata,
        assignment: encoded(member.assignment, image),
    }
}
