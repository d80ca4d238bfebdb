//! Committed offsets of consumer groups without members: commits of readers that divide the partitions themselves, and
//! deletion.

use std::collections::BTreeMap;

use highwater_api_core::convert::END;
use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{CommitOffsets, NewOffset, Refused};
use highwater_groups::consumer::{Answer, Command, CommittedOffset, GroupId};
use highwater_proto::{methods, v1};
use highwater_types::{ErrorCode, Offset, OffsetRange, TopicPartition};

use crate::{CoordinatedGroup, GroupService, mismatched};

impl GroupService {
    /// Commits offsets for a consumer group without members.
    pub async fn commit_offsets(&self, request: v1::CommitOffsetsRequest) -> Result<v1::CommitOffsetsResponse> {
        let group = &GroupId::new(&request.group)?;
        let id = self.coordinator_of(group).await?;
        let offsets = &request.offsets;
        let of_share_group = request.of_share_group;
        if of_share_group && !self.is_of_cluster() {
            return Err(ApiError::invalid("of_share_group is only for nodes; use kafka-share-groups.sh"));
        }
        let commit = |handle: CoordinatorHandle| async move {
            match of_share_group {
                true => Box::pin(self.restart_local(handle, group, offsets)).await,
                false => self.commit_local(&handle, group, offsets).await,
            }
        };
        self.at_coordinator(id, methods::COMMIT_OFFSETS, &request, commit).await
    }

    /// Deletes committed offsets of a consumer group.
    pub async fn delete_offsets(&self, request: v1::DeleteOffsetsRequest) -> Result<v1::DeleteOffsetsResponse> {
        let group = &GroupId::new(&request.group)?;
        let id = self.coordinator_of_existing(group).await?;
        let names = &request.partitions;
        let delete = |handle: CoordinatorHandle| async move {
            let partitions = names.iter().map(|name| self.client_partition(&name.topic, name.partition));
            let partitions = partitions.collect::<Result<Vec<_>>>()?;
            let kept = delete_offsets_at(&handle, group, partitions).await?;
            Ok(v1::DeleteOffsetsResponse { refused: kept.into_iter().map(|one| self.refused(one)).collect() })
        };
        self.at_coordinator(id, methods::DELETE_OFFSETS, &request, delete).await
    }

    /// Starts the queues of a share group at the offsets that a mirror has read.
    async fn restart_local(
        &self,
        handle: CoordinatorHandle,
        group: &GroupId,
        commits: &[v1::OffsetCommit],
    ) -> Result<v1::CommitOffsetsResponse> {
        let mut starts = BTreeMap::new();
        for commit in commits {
            starts.insert(self.client_partition(&commit.topic, commit.partition)?, commit.offset);
        }
        // The partitions may be on a third node.
        let service = self.clone().into_entry_node();
        let group = CoordinatedGroup { service: &service, handle, id: group.clone() };
        group.restart_share(starts, true).await?.into_values().collect::<Result<()>>()?;
        Ok(v1::CommitOffsetsResponse::default())
    }

    async fn commit_local(
        &self,
        handle: &CoordinatorHandle,
        group: &GroupId,
        commits: &[v1::OffsetCommit],
    ) -> Result<v1::CommitOffsetsResponse> {
        let ends = self.ends_of(commits).await?;
        let mut offsets = Vec::new();
        let mut refused = Vec::new();
        for commit in commits {
            let known = ends.get(&(commit.topic.clone(), commit.partition)).copied();
            match self.new_offset(commit, known) {
                Ok(offset) => offsets.push(offset),
                Err(error) => refused.push(refused_of(&commit.topic, commit.partition, &error)),
            }
        }
        let command =
            CommitOffsets { group: group.clone(), by: None, retention_ms: None, offsets, is_beginning: false };
        match handle.ask(Command::CommitOffsets(command)).await? {
            Answer::Commit(result) => {
                refused.extend(result?.refused.into_iter().map(|one| self.refused(one)));
                Ok(v1::CommitOffsetsResponse { refused })
            }
            other => Err(mismatched(&other)),
        }
    }

    /// Returns the offsets that the partitions of the commits hold; partitions that do not exist are left out.
    pub(crate) async fn ends_of(&self, commits: &[v1::OffsetCommit]) -> Result<BTreeMap<(String, u32), OffsetRange>> {
        let mut topics: BTreeMap<String, Vec<u32>> = BTreeMap::new();
        for commit in commits {
            if self.client_partition(&commit.topic, commit.partition).is_ok() {
                topics.entry(commit.topic.clone()).or_default().push(commit.partition);
            }
        }
        let mut ends = BTreeMap::new();
        for (topic, partitions) in topics {
            let found = self.ends(&topic, &partitions).await?;
            ends.extend(found.into_iter().map(|(partition, range)| ((topic.clone(), partition), range)));
        }
        Ok(ends)
    }

    /// Returns the offsets that partitions of one topic hold, from the first record that is kept to the high watermark.
    pub(crate) async fn ends(&self, topic: &str, partitions: &[u32]) -> Result<Vec<(u32, OffsetRange)>> {
        let found = self.offsets_at(topic, partitions.iter().copied(), END).await?;
        let range = |found: v1::PartitionOffset| {
            let start = Offset::from_wire(found.log_start);
            let end = Offset::from_wire(found.high_watermark);
            let range = OffsetRange::new(start.unwrap_or(Offset::ZERO), end.unwrap_or(Offset::ZERO));
            (found.partition, range)
        };
        Ok(found.into_iter().map(range).collect())
    }

    /// Resolves the names of a commit to ids. Rejects an offset beyond the end of the partition.
    pub(crate) fn new_offset(
        &self,
        commit: &v1::OffsetCommit,
        range: Option<OffsetRange>,
    ) -> Result<(TopicPartition, NewOffset)> {
        let at = self.client_partition(&commit.topic, commit.partition)?;
        let offset = Offset::from_wire(commit.offset);
        let Some(offset) = offset.filter(|offset| range.is_none_or(|range| *offset <= range.end)) else {
            let v1::OffsetCommit { offset, topic, partition, .. } = commit;
            let message = match range {
                Some(range) => format!(
                    "offset {offset} cannot be committed for partition {partition} of topic '{topic}': it ends at {}",
                    range.end
                ),
                None => format!("offset {offset} is negative"),
            };
            return Err(ApiError { valid: range, ..ApiError::new(ErrorCode::OffsetOutOfRange, message) });
        };
        let leader_epoch = commit.leader_epoch.and_then(CommittedOffset::stored_epoch);
        Ok((at, NewOffset { offset, leader_epoch, metadata: commit.metadata.clone() }))
    }

    /// Returns the name of a partition, with the topic's id in place of its name if the topic was deleted.
    pub(crate) fn partition_name(&self, at: TopicPartition) -> v1::PartitionName {
        let topic = self.router.image().topic_by_id(at.topic).map(|topic| topic.name.to_string());
        v1::PartitionName { topic: topic.unwrap_or_else(|| at.topic.to_string()), partition: at.partition.get() }
    }

    pub(crate) fn refused(&self, refused: Refused) -> v1::RefusedOffset {
        let v1::PartitionName { topic, partition } = self.partition_name(refused.at);
        refused_of(&topic, partition, &refused.error.into())
    }
}

/// Deletes committed offsets at the coordinator, and returns those that it kept.
pub(crate) async fn delete_offsets_at(
    handle: &CoordinatorHandle,
    group: &GroupId,
    partitions: Vec<TopicPartition>,
) -> Result<Vec<Refused>> {
    match handle.ask(Command::DeleteOffsets { group: group.clone(), partitions }).await? {
        Answer::DeleteOffsets(result) => Ok(result?),
        other => Err(mismatched(&other)),
    }
}

pub(crate) fn refused_of(topic: &str, partition: u32, error: &ApiError) -> v1::RefusedOffset {
    v1::RefusedOffset { topic: topic.to_owned(), partition, error: Some(error.to_message()) }
}
