//! Topics that were restored from the bucket, and deleted topics whose objects are still there.
//!
//! Invariant: the objects of a deleted topic are removed only after it has expired, and an expired topic is never restored.

use std::sync::Arc;

use highwater_types::{NodeId, Offset, PartitionId, Timestamp, TopicId, TopicName, message, oneof};

use crate::{Assignment, Topic};

/// What a restored topic began with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// See [`Topic::home`].
    pub home: TopicId,
    /// Names the objects from which the logs begin. Each attempt to restore has its own number.
    pub attempt: u64,
    /// The term in which the logs begin.
    pub term: u64,
    /// The highest offset at which a partition continued.
    pub continued_at: Offset,
    /// The first nodes of each restored partition.
    pub partitions: Vec<Assignment>,
}

message! { Origin { home = 1, attempt = 2, term = 3, continued_at = 4, partitions = 5 } }

impl Origin {
    /// Returns the first voters of a partition; `None` if it was added later.
    pub fn voters(&self, partition: PartitionId) -> Option<&[NodeId]> {
        Some(&self.partitions.get(usize::try_from(partition.get()).ok()?)?.replicas)
    }
}

/// A deleted topic that may have objects in the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remains {
    /// The topic as it was.
    pub topic: Arc<Topic>,
    /// The time of its deletion.
    pub deleted_at: Timestamp,
    /// Set once its objects may be removed.
    pub is_expired: bool,
}

message! { Remains { topic = 1, deleted_at = 2, is_expired = 3 } }

/// A command about the remains of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemainsCommand {
    /// Makes a topic of them. It gets a new id, because a node may still have logs with the old one.
    Restore {
        name: TopicName,
        /// Its origin, without the nodes.
        origin: Origin,
    },
    /// Ends their grace period.
    Expire,
    /// Reports that the objects are removed.
    Forget,
}

oneof! { RemainsCommand { Restore { name = 1, origin = 2 } = 1, Expire {} = 2, Forget {} = 3 } }
