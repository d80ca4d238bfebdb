//! The partitions that should run on this node, by the image. These are pure functions.
//!
//! ## The bootstrap of a Raft group
//!
//! A Raft group begins when its first entry is written, which names its first members. Two groups under one key with
//! different first entries would be two histories of one partition. So the first entry must be the same, whichever
//! replica writes it:
//!
//! - The first members are the nodes that the partition was **created** with. An assignment names them while its
//!   generation is 0. From its first change on, no replica bootstraps the group any more, because the assignment may
//!   then name other nodes.
//! - Each of these nodes may write the entry, because it is the same: openraft gives it term 0 and index 0, and the
//!   members are a set. So it does no harm if several nodes write it, if one does on an old image, or if one does after
//!   the group has moved away from it: its log is then the oldest prefix of the one history, and its votes are as good
//!   as that.
//! - The first node of the assignment does it at once. The others are its fallback, after a while without a leader. So
//!   a partition that is created while one of its nodes is down serves, and one that is created in a healthy cluster
//!   has a single candidate and no split vote.
//! - A replica that has voted for the first one remains its fallback, because the winner may be lost before it has sent
//!   an entry.
//! - A restored partition has its first members in its seed (see `restore`).
//! - A replica that was added later bootstraps nothing: it waits for a leader, which admits it and sends it the log.
//!
//! A replica that lost its log is none of these: it is being rebuilt, and does not bootstrap its group (see `raft`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::{Assignment, MetadataImage, Topic};
use highwater_storage::{DeferredSync, LogKey, LogOptions};
use highwater_types::{NodeId, TopicPartition};

use super::error::GroupName;
use crate::partition::log_key;
use crate::planted::{Bug, is_planted};

/// Retention deletes whole segments, so with a short retention they are closed before `segment.ms`, down to this age.
const SEGMENT_AGE_MS_MIN: u64 = 1_000;

/// The longest time for which a sync is deferred, whatever the topic allows. A longer one would gain nothing.
const SYNC_DELAY_MAX: Duration = Duration::from_secs(5);

/// The size of a coordinator's segments. Its data is small.
const COORDINATOR_SEGMENT_BYTES: u64 = 8 << 20;

/// A partition that should run on this node.
#[derive(Clone, Debug)]
pub(super) struct DesiredPartition {
    pub(super) id: TopicPartition,
    pub(super) topic: Arc<Topic>,
    pub(super) assignment: Assignment,
    pub(super) bootstrap: Bootstrap,
}

/// The behaviour of a replica whose Raft group has no members yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Bootstrap {
    /// It gives the group these members at once.
    Now(Vec<NodeId>),
    /// It gives the group these members after a while without a leader.
    Fallback(Vec<NodeId>),
    /// It waits for a leader.
    Wait,
}

/// Returns everything that the image places on `node`.
pub(super) fn desired_partitions(image: &MetadataImage, node: NodeId) -> BTreeMap<TopicPartition, DesiredPartition> {
    desired_among(image.topics(), image, node)
}

/// Does the same for some topics of the image.
pub(super) fn desired_among<'a>(
    topics: impl Iterator<Item = &'a Arc<Topic>>,
    image: &MetadataImage,
    node: NodeId,
) -> BTreeMap<TopicPartition, DesiredPartition> {
    let mut desired = BTreeMap::new();
    // Until a restored cluster is formed, its topics name the nodes of the lost one. A node sees that image again at every
    // start before its next checkpoint, and would bootstrap a group on a log that it has not finished restoring.
    if image.cluster().is_none() && !is_planted(Bug::OpenedBeforeFormed) {
        return desired;
    }
    for topic in topics {
        for (partition, assignment) in topic.numbered_partitions() {
            if assignment.holds(node) {
                let id = TopicPartition { topic: topic.id, partition };
                desired.insert(id, DesiredPartition::new(id, topic, assignment, image, node));
            }
        }
    }
    desired
}

/// Returns one partition, if the image places it on `node`.
pub(super) fn desired_partition(image: &MetadataImage, node: NodeId, id: TopicPartition) -> Option<DesiredPartition> {
    let topic = image.topic_by_id(id.topic)?;
    let assignment = topic.partition(id.partition).filter(|assignment| assignment.holds(node))?;
    Some(DesiredPartition::new(id, topic, assignment, image, node))
}

/// Returns the behaviour of a replica on `node`.
fn bootstrap(image: &MetadataImage, assignment: &Assignment, node: NodeId) -> Bootstrap {
    let replicas = &assignment.replicas;
    if assignment.generation != 0 || !replicas.contains(&node) {
        return Bootstrap::Wait;
    }
    let answers = |node: NodeId| image.is_available(node);
    match replicas.iter().copied().find(|replica| *replica == node || answers(*replica)) {
        Some(first) if first == node => Bootstrap::Now(replicas.clone()),
        _ => Bootstrap::Fallback(replicas.clone()),
    }
}

impl DesiredPartition {
    fn new(
        id: TopicPartition,
        topic: &Arc<Topic>,
        assignment: &Assignment,
        image: &MetadataImage,
        node: NodeId,
    ) -> Self {
        let is_restored = topic.origin.as_ref().is_some_and(|origin| origin.voters(id.partition).is_some());
        let bootstrap = if is_restored { Bootstrap::Wait } else { bootstrap(image, assignment, node) };
        Self { id, topic: Arc::clone(topic), assignment: assignment.clone(), bootstrap }
    }

    pub(super) fn name(&self) -> GroupName {
        GroupName::Partition { topic: self.topic.name.clone(), id: self.id }
    }

    pub(super) fn key(&self) -> LogKey {
        log_key(self.id)
    }

    /// Returns whether no other node holds the partition, or is going to.
    pub(super) fn is_alone(&self) -> bool {
        self.assignment.holders().len() == 1
    }

    /// Returns whether its Raft group begins on an empty log, with this node as its only member.
    pub(super) fn begins_alone(&self) -> bool {
        self.is_alone() && matches!(self.bootstrap, Bootstrap::Now(_)) && self.topic.origin.is_none()
    }

    /// Returns whether the partition coordinates consumer groups, instead of holding records.
    pub(super) fn is_coordinator(&self) -> bool {
        self.topic.is_internal()
    }

    pub(super) fn log_options(&self) -> LogOptions {
        if self.is_coordinator() {
            return LogOptions { segment_bytes_max: COORDINATOR_SEGMENT_BYTES, ..LogOptions::default() };
        }
        let settings = &self.topic.settings;
        let retention_ms =
            settings.tiering().map_or(settings.retention_ms(), |tiering| tiering.local_ms).unwrap_or(u64::MAX);
        let lag_ms_max = settings.compaction().map_or(u64::MAX, |policy| policy.lag_ms_max);
        LogOptions {
            segment_bytes_max: settings.segment_bytes(),
            segment_age_ms_max: settings.segment_ms().min(retention_ms.min(lag_ms_max).max(SEGMENT_AGE_MS_MIN)),
            deferred_sync: settings.deferred_sync().map(|(records_max, ms)| DeferredSync {
                records_max,
                delay_max: Duration::from_millis(ms).min(SYNC_DELAY_MAX),
            }),
            ..LogOptions::default()
        }
    }
}
