//! The partitions that are assigned to a member, and the state of each.

use std::collections::{BTreeMap, BTreeSet};

use highwater_metadata::MetadataImage;
use highwater_proto::v1;
use highwater_types::{Offset, PartitionId, TopicName, TopicPartition};

use super::feed::Feed;

/// The state of a partition between its assignment and its release.
#[derive(Debug)]
pub(super) enum Stage {
    /// The offset to start at is being looked up; the client does not know of the partition yet.
    Starting,
    /// The client knows of the partition and may read it.
    Reading(Feeding),
    /// The client was told to release it.
    Revoked,
}

/// The state of a partition that the client may read.
#[derive(Debug)]
pub(super) enum Feeding {
    /// A feed reads it, until this is dropped.
    By(#[expect(dead_code, reason = "only dropping it has an effect")] Feed),
    /// The client paused it.
    Paused,
    /// Reading failed; a seek starts it again.
    Failed,
}

#[derive(Debug)]
pub(super) struct AssignedPartition {
    pub(super) topic: TopicName,
    pub(super) stage: Stage,
    /// The next offset to send.
    pub(super) position: Offset,
    /// The highest end of the partition that is known; never below the position.
    pub(super) end: Offset,
    /// A serial number of the assignment, which distinguishes two assignments of the same partition.
    pub(super) assignment_serial: u64,
    /// The serial number of the current feed; items of other feeds are dropped.
    pub(super) feed_serial: u64,
    pub(super) is_paused: bool,
}

/// All partitions that are assigned to the member, or that it still has to release.
#[derive(Debug, Default)]
pub(super) struct AssignedPartitions(pub(super) BTreeMap<TopicPartition, AssignedPartition>);

impl AssignedPartitions {
    /// Returns the partitions that the member may still be reading, which the coordinator must not give to another.
    pub(super) fn owned(&self) -> Vec<TopicPartition> {
        self.0.keys().copied().collect()
    }

    /// Revokes the partitions that an assignment does not contain. Returns those that the client has to release, and
    /// whether any was dropped at once because the client never knew of it.
    pub(super) fn revoke_all_but(&mut self, kept: &BTreeSet<TopicPartition>) -> (Vec<v1::PartitionName>, bool) {
        let lost: Vec<_> = self.0.keys().filter(|at| !kept.contains(at)).copied().collect();
        let mut revoked = Vec::new();
        let mut is_any_gone = false;
        for at in lost {
            let Some(assigned) = self.0.get_mut(&at) else { continue };
            match assigned.stage {
                Stage::Starting => {
                    self.0.remove(&at);
                    is_any_gone = true;
                }
                Stage::Reading(_) => {
                    assigned.stage = Stage::Revoked;
                    // The name as the client knows it, because the topic may be deleted.
                    let topic = assigned.topic.to_string();
                    revoked.push(v1::PartitionName { topic, partition: at.partition.get() });
                }
                Stage::Revoked => {}
            }
        }
        (revoked, is_any_gone)
    }

    /// Drops revoked partitions of deleted topics; returns whether it dropped any.
    pub(super) fn forget_deleted(&mut self, image: &MetadataImage) -> bool {
        let before = self.0.len();
        self.0
            .retain(|at, assigned| !matches!(assigned.stage, Stage::Revoked) || image.topic_by_id(at.topic).is_some());
        self.0.len() < before
    }

    /// Returns whether the client still has partitions to release.
    pub(super) fn is_revoking(&self) -> bool {
        self.0.values().any(|assigned| matches!(assigned.stage, Stage::Revoked))
    }

    /// Returns whether the client still has to release a partition of that name.
    pub(super) fn is_revoking_named(&self, topic: &TopicName, partition: PartitionId) -> bool {
        let is_it = |(at, assigned): (&TopicPartition, &AssignedPartition)| {
            at.partition == partition && assigned.topic == *topic && matches!(assigned.stage, Stage::Revoked)
        };
        self.0.iter().any(is_it)
    }

    /// Drops a partition that the client has released; returns whether it was revoked.
    pub(super) fn release(&mut self, at: TopicPartition) -> bool {
        let is_due = self.0.get(&at).is_some_and(|assigned| matches!(assigned.stage, Stage::Revoked));
        if is_due {
            self.0.remove(&at);
        }
        is_due
    }
}
