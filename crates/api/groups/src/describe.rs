//! The description of a consumer group: its members, its committed offsets and its lag.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::{self, StreamExt};
use highwater_api_core::answer_places::Places;
use highwater_api_core::error::Result;
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{Description, MemberDescription};
use highwater_groups::consumer::{Answer, Command, CommittedOffset, GroupId, ProtocolType};
use highwater_metadata::Access;
use highwater_proto::{methods, v1};
use highwater_types::{Operation, TopicPartition};

use crate::list::wire_state_of;
use crate::{GroupService, mismatched};

/// The maximum number of partitions that are queried for their lag concurrently.
const LOOKUPS_MAX: usize = 16;

impl GroupService {
    /// Describes a consumer group: its members, its committed offsets and its lag.
    pub async fn describe_group(&self, request: v1::DescribeGroupRequest) -> Result<v1::DescribeGroupResponse> {
        let group = &GroupId::new(&request.group)?;
        let id = self.coordinator_of_existing(group).await?;
        self.take_answer_place(Places::Groups).await?;
        let describe = |handle: CoordinatorHandle| async move { self.describe_local(&handle, group).await };
        let mut answer = self.at_coordinator(id, methods::DESCRIBE_GROUP, &request, describe).await?;
        if let Some(group) = &mut answer.group {
            let is_seen = |topic: &str| self.may(&Access::topic(Operation::Describe, topic));
            group.offsets.retain(|offset| is_seen(&offset.topic));
            group.members.iter_mut().for_each(|member| member.partitions.retain(|at| is_seen(&at.topic)));
        }
        Ok(answer)
    }

    async fn describe_local(&self, handle: &CoordinatorHandle, group: &GroupId) -> Result<v1::DescribeGroupResponse> {
        handle.confirm().await?;
        let described = match handle.ask(Command::DescribeGroup { group: group.clone() }).await? {
            Answer::Describe(described) => described?,
            other => return Err(mismatched(&other)),
        };
        let committed = self.committed_offsets(handle, group).await?;
        let kind = described.protocol_type.as_ref();
        let readers: BTreeMap<TopicPartition, &MemberDescription> = described
            .members
            .iter()
            .flat_map(|member| self.assigned(kind, member).into_iter().map(move |at| (at, member)))
            .collect();
        let all: BTreeSet<TopicPartition> = committed.keys().chain(readers.keys()).copied().collect();
        let lookups = all.into_iter().map(|at| self.group_offset(at, committed.get(&at), readers.get(&at).copied()));
        let offsets = stream::iter(lookups).buffered(LOOKUPS_MAX).collect().await;
        Ok(v1::DescribeGroupResponse { group: Some(self.group_description(group, described, offsets)) })
    }

    /// Returns the committed offsets of a consumer group.
    pub(crate) async fn committed_offsets(
        &self,
        handle: &CoordinatorHandle,
        group: &GroupId,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>> {
        match handle.ask(Command::FetchOffsets { group: group.clone(), partitions: None }).await? {
            Answer::Fetch(offsets) => {
                Ok(offsets?.into_iter().filter_map(|(at, committed)| Some((at, committed?))).collect())
            }
            other => Err(mismatched(&other)),
        }
    }

    async fn group_offset(
        &self,
        at: TopicPartition,
        committed: Option<&CommittedOffset>,
        reader: Option<&MemberDescription>,
    ) -> v1::GroupOffset {
        let lag = self.lag_of(at, committed.map(|committed| committed.offset)).await;
        let v1::PartitionName { topic, partition } = self.partition_name(at);
        v1::GroupOffset {
            topic,
            partition,
            offset: committed.map(|committed| committed.offset.to_wire()),
            leader_epoch: committed.and_then(CommittedOffset::shown_epoch).map(|epoch| epoch.get()),
            is_copied: committed.is_some_and(|committed| committed.leader_epoch == Some(CommittedOffset::COPIED)),
            metadata: committed.map(|committed| committed.metadata.clone()).unwrap_or_default(),
            committed_at_ms: committed.map(|committed| committed.committed_at.as_ms()),
            log_start: lag.map(|lag| lag.range.start.to_wire()),
            log_end: lag.map(|lag| lag.range.end.to_wire()),
            lag_records: lag.map(|lag| lag.records),
            lag_ms: lag.and_then(|lag| lag.ms),
            member_id: reader.map(|member| member.id.to_string()).unwrap_or_default(),
        }
    }

    /// Returns the partitions assigned to a member, whether the server assigned them or a client that speaks Kafka's
    /// protocol.
    fn assigned(&self, kind: Option<&ProtocolType>, member: &MemberDescription) -> Vec<TopicPartition> {
        let image = self.router.image();
        member.assignment.resolve(kind, |name| image.topic(name).map(|topic| topic.id))
    }

    fn group_description(
        &self,
        group: &GroupId,
        described: Description,
        offsets: Vec<v1::GroupOffset>,
    ) -> v1::GroupDescription {
        let kind = described.protocol_type.as_ref();
        let member = |member: &MemberDescription| v1::GroupMember {
            member_id: member.id.to_string(),
            instance_id: member.instance.as_ref().map(ToString::to_string).unwrap_or_default(),
            client_id: member.client.id.to_string(),
            host: member.client.host.to_string(),
            partitions: self.assigned(kind, member).into_iter().map(|at| self.partition_name(at)).collect(),
        };
        v1::GroupDescription {
            group: group.to_string(),
            state: wire_state_of(described.state).into(),
            generation: described.generation.get(),
            protocol_type: kind.map(ToString::to_string).unwrap_or_default(),
            assignor: described.protocol.map(|protocol| protocol.to_string()).unwrap_or_default(),
            coordinator: self.router.node().get(),
            members: described.members.iter().map(member).collect(),
            offsets,
        }
    }
}
