//! Finds where a member starts to read newly assigned partitions: at the group's committed offset or, without one, as
//! the member's reset policy says.
//!
//! Invariant: a member that starts at the end misses no new data. A topic that was created, or a partition that was
//! added, after the group began to read is read from its first record. To recognise these, the group's start in a topic
//! is committed for all of its partitions at once, unless an offset is committed already.

use std::collections::{BTreeMap, BTreeSet};

use highwater_api_core::convert::{END, START};
use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{CommitOffsets, Identity, NewOffset};
use highwater_groups::consumer::{Answer, Command, CommittedOffset, GroupId};
use highwater_metadata::Topic;
use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, Timestamp, TopicId, TopicName, TopicPartition};

use crate::{GroupService, mismatched};

/// The input of a lookup.
pub(super) struct Starts {
    pub(super) service: GroupService,
    pub(super) coordinator: CoordinatorHandle,
    pub(super) group: GroupId,
    pub(super) by: Identity,
    pub(super) reset: v1::OffsetReset,
    /// When the member's stream was opened.
    pub(super) opened_at: Timestamp,
    /// The topics that existed at that time.
    pub(super) topics_at_open: BTreeSet<TopicId>,
    pub(super) partitions: Vec<(TopicPartition, TopicName)>,
}

/// The start of a partition, or why it is not known.
pub(super) type Start = (TopicPartition, Result<Offset>);

impl Starts {
    /// Finds the starts. A lookup in a partition waits for its leader.
    pub(super) async fn find(self) -> Result<Vec<Start>> {
        // If the last owner's transaction commits, a start at the old offset would process its records a second time.
        // This is read before the offsets, which then include every transaction that has ended.
        self.coordinator.confirm().await?;
        let unstable = self.coordinator.unstable_offsets(&self.group);
        let mut committed = self.service.committed_offsets(&self.coordinator, &self.group).await?;
        if self.reset == v1::OffsetReset::Latest {
            let starts = self.missing_starts(&committed).await;
            if !starts.is_empty() {
                self.commit(starts).await?;
                // Reads the offsets again, because another member may have committed a start first: all members use the
                // first one.
                committed = self.service.committed_offsets(&self.coordinator, &self.group).await?;
            }
        }
        let mut starts = Vec::new();
        let mut missing = BTreeMap::<TopicName, BTreeSet<TopicPartition>>::new();
        for (at, topic) in &self.partitions {
            if unstable.contains(at) {
                let message = "the group's offset is part of a transaction that has not ended";
                starts.push((*at, Err(ApiError::new(ErrorCode::TransactionEnding, message))));
                continue;
            }
            match committed.get(at) {
                Some(committed) => starts.push((*at, Ok(committed.offset))),
                None => drop(missing.entry(topic.clone()).or_default().insert(*at)),
            }
        }
        for (topic, partitions) in missing {
            match self.reset {
                v1::OffsetReset::Error => {
                    starts.extend(partitions.into_iter().map(|at| (at, Err(no_offset(&topic, at)))))
                }
                // The partition's leader did not report its end; the lookup is repeated soon.
                v1::OffsetReset::Latest => {
                    starts.extend(partitions.into_iter().map(|at| (at, Err(not_now(&topic, at)))))
                }
                v1::OffsetReset::Earliest | v1::OffsetReset::Unspecified => {
                    starts.extend(self.look_up(&topic, &partitions, START).await);
                }
            }
        }
        Ok(starts)
    }

    /// Only commits the starts. If that fails, the member that gets the partitions does it.
    pub(super) async fn commit_all(self) {
        if let Ok(committed) = self.service.committed_offsets(&self.coordinator, &self.group).await {
            let starts = self.missing_starts(&committed).await;
            let _handled_elsewhere = self.commit(starts).await;
        }
    }

    /// Returns the group's start in each topic that has partitions without a committed offset. Includes all partitions
    /// of the topic, not only this member's, so that a partition without an offset is known to be newer. Leaves out
    /// topics that cannot be looked up.
    async fn missing_starts(
        &self,
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Vec<(TopicPartition, Offset)> {
        let image = self.service.router.image();
        let lacking = self.partitions.iter().filter(|(at, _)| !committed.contains_key(at));
        let topics: BTreeMap<TopicId, &TopicName> = lacking.map(|(at, name)| (at.topic, name)).collect();
        let mut starts = Vec::new();
        for (id, name) in topics {
            let Some(topic) = image.topic_by_id(id) else { continue };
            let all = topic.numbered_partitions().map(|(partition, _)| TopicPartition { topic: id, partition });
            let missing: BTreeSet<TopicPartition> = all.filter(|at| !committed.contains_key(at)).collect();
            let is_new = self.is_new(topic, committed);
            let looked_up = self.look_up(name, &missing, if is_new { START } else { END }).await;
            let found: Result<Vec<_>> =
                looked_up.into_iter().map(|(at, offset)| offset.map(|offset| (at, offset))).collect();
            starts.extend(found.unwrap_or_default());
        }
        starts
    }

    /// Returns whether the partitions without an offset are newer than the group's start, so that they have to be read
    /// in full.
    fn is_new(&self, topic: &Topic, committed: &BTreeMap<TopicPartition, CommittedOffset>) -> bool {
        let has_start = committed.keys().any(|at| at.topic == topic.id);
        let was_there = self.topics_at_open.contains(&topic.id);
        let is_younger = committed.values().any(|committed| committed.committed_at < topic.created_at);
        has_start || !was_there || is_younger || topic.created_at > self.opened_at
    }

    async fn look_up(&self, topic: &TopicName, partitions: &BTreeSet<TopicPartition>, to: v1::Position) -> Vec<Start> {
        if partitions.is_empty() {
            return Vec::new();
        }
        let numbers = partitions.iter().map(|at| at.partition.get());
        match self.service.offsets_at(topic.as_str(), numbers, to).await {
            Ok(found) => {
                let offsets: BTreeMap<u32, i64> = found.iter().map(|found| (found.partition, found.offset)).collect();
                let start = |at: &TopicPartition| {
                    let offset = offsets.get(&at.partition.get()).copied().and_then(Offset::from_wire);
                    (*at, offset.ok_or_else(|| no_offset(topic, *at)))
                };
                partitions.iter().map(start).collect()
            }
            Err(error) => partitions.iter().map(|at| (*at, Err(error.clone()))).collect(),
        }
    }

    /// Commits the starts. An offset that was committed in the meantime stays.
    async fn commit(&self, starts: Vec<(TopicPartition, Offset)>) -> Result<()> {
        let new = |offset| NewOffset { offset, leader_epoch: None, metadata: String::new() };
        let command = CommitOffsets {
            group: self.group.clone(),
            by: Some(self.by.clone()),
            retention_ms: None,
            offsets: starts.into_iter().map(|(at, offset)| (at, new(offset))).collect(),
            is_beginning: true,
        };
        match self.coordinator.ask(Command::CommitOffsets(command)).await? {
            // The commit is rejected during a rebalance or when the member was removed; both are handled elsewhere, and
            // the lookup is repeated.
            Answer::Commit(_) => Ok(()),
            other => Err(mismatched(&other)),
        }
    }
}

fn not_now(topic: &TopicName, at: TopicPartition) -> ApiError {
    let message = format!("the group's start offset in partition {} of topic '{topic}' is not known yet", at.partition);
    ApiError::new(ErrorCode::LeaderUnavailable, message)
}

fn no_offset(topic: &TopicName, at: TopicPartition) -> ApiError {
    let message = format!(
        "the group has no offset for partition {} of topic '{topic}'; seek to the offset to start at",
        at.partition
    );
    ApiError::new(ErrorCode::OffsetOutOfRange, message)
}
