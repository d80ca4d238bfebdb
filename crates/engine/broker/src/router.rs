//! The router: finds the handle of a partition on this node by the partition's name.
//!
//! Owns: nothing. It reads the metadata image (what exists) and the table of open partitions (what runs here), which
//! other parts publish. If a partition is elsewhere, the error names a node to try instead; the router never retries or
//! forwards.

mod dormant;
mod stopped;
mod table;

use std::sync::Arc;
use std::time::Duration;

use highwater_groups::consumer::GroupsImage;
use highwater_metadata::{MetadataImage, Topic, is_internal};
use highwater_storage::Log;
use highwater_types::{ErrorCode, NodeId, PartitionId, TopicId, TopicName, TopicPartition};
use tokio::sync::watch;

pub(crate) use self::dormant::Dormant;
pub use self::dormant::{Held, PartitionSummary};
pub(crate) use self::stopped::StoppedReplicas;
pub(crate) use self::table::PartitionTable;
use crate::coordinator::CoordinatorHandle;
use crate::disk_gate::DiskGate;
use crate::partition::PartitionHandle;
use crate::raft::Replica;
use crate::shortage::Shortage;

/// The kind of Raft group that runs on this node for a partition of the image.
#[derive(Clone, Debug)]
pub(crate) enum Open {
    /// A partition with records.
    Partition(PartitionHandle),
    /// A partition of the internal topic whose partitions coordinate consumer groups.
    Coordinator(CoordinatorHandle),
}

impl Open {
    /// Returns the underlying replica.
    pub(crate) fn replica(&self) -> &Replica {
        match self {
            Self::Partition(partition) => partition.replica(),
            Self::Coordinator(coordinator) => coordinator.replica(),
        }
    }

    /// Returns the size of its entries on disk.
    pub(crate) fn size_bytes(&self) -> u64 {
        match self {
            Self::Partition(partition) => partition.size_bytes(),
            Self::Coordinator(coordinator) => coordinator.size_bytes(),
        }
    }

    pub(crate) fn log(&self) -> &Log {
        match self {
            Self::Partition(partition) => partition.log(),
            Self::Coordinator(coordinator) => coordinator.log(),
        }
    }

    /// Returns the partition's handle, unless this is a coordinator.
    pub(crate) fn partition(&self) -> Option<&PartitionHandle> {
        match self {
            Self::Partition(partition) => Some(partition),
            Self::Coordinator(_) => None,
        }
    }

    fn coordinator(&self) -> Option<&CoordinatorHandle> {
        match self {
            Self::Partition(_) => None,
            Self::Coordinator(coordinator) => Some(coordinator),
        }
    }
}

/// Finds partitions. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Router {
    node: NodeId,
    image: watch::Receiver<Arc<MetadataImage>>,
    partitions: watch::Receiver<PartitionTable>,
    pub(crate) stopped: StoppedReplicas,
    disk_gate: DiskGate,
    shortage: Shortage,
}

/// The reason why a partition was not found on this node. The request was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RouteError {
    #[error("there is no topic '{topic}'")]
    UnknownTopic {
        /// The requested name.
        topic: TopicName,
    },
    #[error("topic '{topic}' is internal: clients can neither write nor read it")]
    Internal { topic: TopicName },
    #[error("topic '{topic}' has no partition {partition}; it has {count}, numbered from 0")]
    UnknownPartition {
        topic: TopicName,
        /// The requested partition.
        partition: PartitionId,
        /// The number of partitions of the topic.
        count: u32,
    },
    /// Other nodes hold the partition.
    #[error("partition {partition} of topic '{topic}' is not on this node; try node {instead}")]
    Elsewhere {
        topic: TopicName,
        partition: PartitionId,
        /// The partition's preferred leader, or another replica if that one is fenced.
        instead: NodeId,
    },
    /// The partition belongs on this node, but is being opened or closed.
    #[error("partition {partition} of topic '{topic}' is being opened or closed on this node; try again")]
    NotOpen { topic: TopicName, partition: PartitionId },
    /// The logic of the partition has failed on this node.
    #[error(
        "partition {partition} of topic '{topic}' has stopped on node {node} because of a bug; 'highwater cluster health' \
         says what to do"
    )]
    Stopped {
        topic: TopicName,
        partition: PartitionId,
        node: NodeId,
        /// Another replica, which may still run.
        instead: Option<NodeId>,
    },
}

impl RouteError {
    /// Returns the error code that clients act on.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::UnknownTopic { .. } => ErrorCode::UnknownTopic,
            Self::Internal { .. } => ErrorCode::InvalidTopicName,
            Self::UnknownPartition { .. } => ErrorCode::UnknownPartition,
            Self::Elsewhere { .. } | Self::Stopped { instead: Some(_), .. } => ErrorCode::NotLeader,
            Self::NotOpen { .. } | Self::Stopped { instead: None, .. } => ErrorCode::LeaderUnavailable,
        }
    }

    /// Returns whether the same request may succeed later.
    pub const fn is_retryable(&self) -> bool {
        self.code().is_retryable()
    }
}

impl Router {
    pub(crate) fn new(
        node: NodeId,
        image: watch::Receiver<Arc<MetadataImage>>,
        partitions: watch::Receiver<PartitionTable>,
        disk_gate: DiskGate,
        shortage: Shortage,
    ) -> Self {
        Self { node, image, partitions, stopped: StoppedReplicas::default(), disk_gate, shortage }
    }

    /// Returns this node's current view of the cluster's metadata.
    pub fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.image.borrow())
    }

    /// Waits until the metadata has this property.
    pub async fn until(&self, mut has: impl FnMut(&MetadataImage) -> bool) {
        // The sender lives as long as the node.
        let mut images = self.image.clone();
        drop(images.wait_for(|image| has(image)).await);
    }

    /// Returns the topic with this name.
    ///
    /// # Errors
    /// [`RouteError::UnknownTopic`].
    pub fn topic(&self, name: &TopicName) -> Result<Arc<Topic>, RouteError> {
        let topic = self.image.borrow().topic(name).map(Arc::clone);
        topic.ok_or_else(|| RouteError::UnknownTopic { topic: name.clone() })
    }

    /// Returns the handle of a partition that this node holds.
    ///
    /// # Errors
    /// [`RouteError`] when the partition does not exist, is on other nodes, or is not open.
    pub fn partition(&self, topic: &TopicName, partition: PartitionId) -> Result<PartitionHandle, RouteError> {
        if is_internal(topic) {
            return Err(RouteError::Internal { topic: topic.clone() });
        }
        self.open(topic, partition, |open| open.partition().cloned())
    }

    /// Returns the handle of a coordinator that this node holds: a partition of the topic that coordinates stream
    /// groups.
    ///
    /// # Errors
    /// As [`Router::partition`].
    pub fn coordinator(&self, topic: &TopicName, partition: PartitionId) -> Result<CoordinatorHandle, RouteError> {
        self.open(topic, partition, |open| open.coordinator().cloned())
    }

    /// Returns the consumer groups of the coordinators that this node leads.
    pub fn led_group_images(&self) -> Vec<GroupsImage> {
        let coordinators = self.open_coordinators();
        let led = coordinators.iter().filter(|(_, handle)| handle.leadership().borrow().serves_writes);
        led.map(|(_, handle)| handle.image()).collect()
    }

    fn open<T>(
        &self,
        topic: &TopicName,
        partition: PartitionId,
        wanted: impl FnOnce(&Open) -> Option<T>,
    ) -> Result<T, RouteError> {
        let found = self.topic(topic)?;
        let id = TopicPartition { topic: found.id, partition };
        if let Some(handle) = self.partitions.borrow().for_use(id).and_then(wanted) {
            return Ok(handle);
        }
        let topic = topic.clone();
        let Some(assignment) = found.partition(partition) else {
            return Err(RouteError::UnknownPartition { topic, partition, count: found.partition_count() });
        };
        if assignment.holds(self.node) {
            return Err(self.stopped_error(id).unwrap_or(RouteError::NotOpen { topic, partition }));
        }
        // The preferred leader leads unless it is fenced; then another replica knows the leader.
        let image = self.image.borrow();
        let answers = |node: &&NodeId| image.is_available(**node);
        let replicas = &assignment.replicas;
        match replicas.iter().find(answers).or_else(|| replicas.first()) {
            Some(instead) => Err(RouteError::Elsewhere { topic, partition, instead: *instead }),
            None => Err(RouteError::NotOpen { topic, partition }),
        }
    }

    /// Returns the partition or the coordinator with this id, if it is open here.
    pub(crate) fn opened(&self, id: TopicPartition) -> Option<Open> {
        self.partitions.borrow().for_use(id).cloned()
    }

    /// Returns the leader of a partition or a coordinator, if it has a replica here that knows one.
    pub fn known_leader(&self, id: TopicPartition) -> Option<NodeId> {
        let open = self.opened(id)?;
        open.replica().note_wanted();
        open.replica().current_leadership().leader
    }

    /// Notes that a request has not found the leader of a partition, so that its election goes first.
    pub fn note_wanted(&self, id: TopicPartition) {
        self.opened(id).inspect(|open| open.replica().note_wanted());
    }

    /// Returns the handle of a partition by its id, if it runs on this node.
    pub fn open_partition(&self, id: TopicPartition) -> Option<PartitionHandle> {
        self.partitions.borrow().for_use(id).and_then(Open::partition).cloned()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open_count() == 0 && self.dormant_count() == 0
    }

    /// Returns the number of partitions that run on this node.
    pub(crate) fn open_count(&self) -> usize {
        self.partitions.borrow().open.len()
    }

    /// Returns all partitions with records that run on this node, sorted by id.
    pub fn open_partitions(&self) -> Vec<(TopicPartition, PartitionHandle)> {
        self.open_partitions_where(|_, _| true)
    }

    /// Returns the open partitions that a caller wants, sorted by id. The others cost no clone of their handle.
    pub fn open_partitions_where(
        &self,
        is_wanted: impl Fn(TopicPartition, &PartitionHandle) -> bool,
    ) -> Vec<(TopicPartition, PartitionHandle)> {
        let partitions = self.partitions.borrow();
        let open = partitions.open.iter().filter_map(|(id, open)| Some((*id, open.partition()?)));
        let wanted = open.filter(|(id, handle)| handle.scope().call(|| is_wanted(*id, handle)).unwrap_or(false));
        let mut open: Vec<_> = wanted.map(|(id, handle)| (id, handle.clone())).collect();
        open.sort_unstable_by_key(|(id, _)| *id);
        open
    }

    /// Returns all coordinators that run on this node, sorted by id.
    pub fn open_coordinators(&self) -> Vec<(TopicPartition, CoordinatorHandle)> {
        let partitions = self.partitions.borrow();
        let open = partitions.open.iter().filter_map(|(id, open)| Some((*id, open.coordinator()?.clone())));
        let mut open: Vec<_> = open.collect();
        open.sort_unstable_by_key(|(id, _)| *id);
        open
    }

    /// Returns whether a partition or coordinator with this id runs on this node, or will at its next use.
    pub fn is_open(&self, id: TopicPartition) -> bool {
        self.partitions.borrow().contains(id)
    }

    /// Waits until this node has opened its partitions of a topic, so that a client can use a topic right after its
    /// creation. Gives up after `timeout`; the topic exists regardless.
    pub async fn wait_until_open(&self, topic: TopicId, timeout: Duration) {
        let is_open = |partitions: &PartitionTable| {
            // A topic that was deleted again is not waited for.
            self.image.borrow().topic_by_id(topic).is_none_or(|topic| {
                topic
                    .numbered_partitions()
                    .filter(|(_, assignment)| assignment.replicas.contains(&self.node))
                    .map(|(partition, _)| TopicPartition { topic: topic.id, partition })
                    .all(|id| partitions.contains(id) || self.stopped.lock().contains(&id))
            })
        };
        let mut partitions = self.partitions.clone();
        // Neither a timeout nor a stopping node is an error for the caller.
        let _opened = tokio::time::timeout(timeout, partitions.wait_for(is_open)).await;
    }

    /// Returns the gate that checks whether the disk has room for more records, before a batch is accepted.
    pub fn disk_gate(&self) -> &DiskGate {
        &self.disk_gate
    }

    /// Returns what this node knows about the memory of all nodes.
    pub const fn shortage(&self) -> &Shortage {
        &self.shortage
    }

    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Returns all nodes of the cluster except this one.
    pub(crate) fn other_nodes(&self) -> Vec<NodeId> {
        self.image().nodes().map(|it| it.node).filter(|node| *node != self.node).collect()
    }
}
