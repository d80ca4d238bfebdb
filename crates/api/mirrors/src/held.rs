//! The positions that a group of the source has in this cluster, and whether they are still the mirror's.
//!
//! Invariant: that is known from stored state. A committed offset has a mark. The queue of a share group is the mirror's
//! until the group has an outcome here, or the metadata says that an operator has set it.

use std::collections::BTreeMap;

use highwater_api_core::{ApiError, Result};
use highwater_api_groups::share::offsets::unless_missing;
use highwater_groups::consumer::{CommittedOffset, GroupId};
use highwater_metadata::QueueRetention;
use highwater_proto::v1;
use highwater_types::{ErrorCode, FeatureLevel, TopicName};

use crate::{MirrorService, Position, SourceGroup};

pub(crate) type Partition = (String, u32);
/// The end of the copy of each partition, if it is known.
pub(crate) type CopyEnds = BTreeMap<Partition, Option<u64>>;

pub(crate) fn copy_ends(status: &v1::Mirror) -> CopyEnds {
    let mut ends = BTreeMap::new();
    for topic in &status.topics {
        ends.extend(topic.partitions.iter().map(|it| ((topic.name.clone(), it.partition), it.copied)));
    }
    ends
}

impl Position {
    pub(crate) fn key(&self) -> Partition {
        (self.topic.clone(), self.partition)
    }

    /// Returns the offset that the group gets here. `ends` must be older than the position.
    pub(crate) fn target(&self, ends: &CopyEnds) -> Option<u64> {
        let end = ends.get(&self.key()).copied()??;
        // The offset that a source reports for a share group can lie before the records that were finished last.
        Some(if self.unfinished == Some(0) { end } else { end.min(self.offset.get()) })
    }

    /// Returns at most how many records a share group gets here although it has finished them at the source.
    pub(crate) fn repeats(&self, ends: &CopyEnds) -> Option<u64> {
        let end = ends.get(&self.key()).copied()??;
        end.checked_sub(self.target(ends)?)?.checked_sub(self.unfinished?)
    }

    pub(crate) fn commit(&self, offset: u64) -> v1::OffsetCommit {
        let Self { topic, partition, metadata, .. } = self.clone();
        let leader_epoch = Some(CommittedOffset::COPIED.get());
        v1::OffsetCommit { topic, partition, offset: offset.cast_signed(), leader_epoch, metadata }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) offset: u64,
    /// True if nobody but the mirror has changed it.
    pub(crate) is_copied: bool,
}

#[derive(Default)]
pub(crate) struct HeldGroup {
    pub(crate) has_members: bool,
    /// True for a share group that has received jobs here.
    pub(crate) has_worked: bool,
    pub(crate) positions: BTreeMap<Partition, Held>,
}

impl MirrorService {
    /// Returns what a group has here, at least in the partitions of these positions. Fails if it cannot be copied.
    pub(crate) async fn held_positions(&self, group: &SourceGroup, positions: &[Position]) -> Result<HeldGroup> {
        GroupId::new(&group.name)?;
        let request = v1::DescribeGroupRequest { group: group.name.clone() };
        let here = unless_missing(self.describe_group(request).await)?.and_then(|answer| answer.group);
        if group.is_share {
            if here.is_some() {
                return Err(ApiError::invalid(
                    "a consumer group of that name exists here; delete it, or exclude the group",
                ));
            }
            return Box::pin(self.held_queues(&group.name, positions)).await;
        }
        let here = here.unwrap_or_default();
        let position = |it: v1::GroupOffset| {
            let held = Held { offset: u64::try_from(it.offset?).ok()?, is_copied: it.is_copied };
            Some(((it.topic, it.partition), held))
        };
        Ok(HeldGroup {
            has_members: !here.members.is_empty(),
            has_worked: false,
            positions: here.offsets.into_iter().filter_map(position).collect(),
        })
    }

    async fn held_queues(&self, group: &str, positions: &[Position]) -> Result<HeldGroup> {
        self.require(FeatureLevel::MIRRORED_CONSUMERS, "a mirrored share group")?;
        let mut held = HeldGroup::default();
        for position in positions {
            let request = v1::DescribeQueueRequest {
                topic: position.topic.clone(),
                group: group.to_owned(),
                partition: Some(position.partition),
            };
            let mut described = unless_missing(self.describe_queue(request).await)?.unwrap_or_default();
            let topic = self.router.topic(&TopicName::new(&position.topic)?)?;
            if topic.settings.retention_queues() == QueueRetention::Interest {
                return Err(ApiError::invalid(format!(
                    "topic '{}' would delete what this group has finished, although other queues of the source may \
                     need it; use a standby, or exclude the group",
                    topic.name
                )));
            }
            let Some(queue) = described.partitions.pop() else { continue };
            let is_kept = topic.mirrored.iter().flat_map(|copy| &copy.kept_queues).any(|name| name == group);
            held.has_worked |= [queue.acked, queue.dropped, queue.dead, queue.leased, queue.resting] != [0; 5];
            let is_own = is_kept || queue.pause.is_some() || described.share_first_partitions.is_none();
            let offset = queue.oldest_offset.unwrap_or(queue.log_end).cast_unsigned();
            held.positions.insert(position.key(), Held { offset, is_copied: !is_own });
        }
        if held.has_worked {
            // The group has also moved in the partitions that have had no job for it yet.
            held.positions.values_mut().for_each(|position| position.is_copied = false);
        }
        Ok(held)
    }

    /// Stores copied positions. Returns false if the group has members here, and so keeps its own.
    pub(crate) async fn store_positions(&self, group: &SourceGroup, offsets: Vec<v1::OffsetCommit>) -> Result<bool> {
        if offsets.is_empty() {
            return Ok(true);
        }
        let request = v1::CommitOffsetsRequest { group: group.name.clone(), offsets, of_share_group: group.is_share };
        let refused = match self.commit_offsets(request).await {
            Err(error) if error.code == ErrorCode::GroupNotEmpty => return Ok(false),
            answer => answer?.refused,
        };
        refused.into_iter().find_map(|it| it.error).map_or(Ok(true), |error| Err(ApiError::invalid(error.message)))
    }
}
