//! What a decision follows from, besides the image and the command.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_types::shares::MemoryState;
use highwater_types::{FeatureLevel, NodeId, Timestamp, TopicId, UserName};

use crate::plan::DiskState;

/// The input of a decision besides the image and the command: time, randomness, the node's configuration, and the
/// feature levels of the nodes.
#[derive(Clone, Debug)]
pub struct Context {
    /// The current time.
    pub now: Timestamp,
    /// The id for a topic that the command creates; never used before.
    pub topic_id: TopicId,
    /// The random seed of placement.
    pub seed: u64,
    /// The configured policy.
    pub policy: Policy,
    /// The highest feature level that each answering node supports. Empty when they are unknown: only the controller
    /// collects them.
    pub levels: BTreeMap<NodeId, FeatureLevel>,
    /// The nodes that are short of disk space. Only the controller knows them.
    pub disks: BTreeMap<NodeId, DiskState>,
    /// The user who has sent the command. Without one, no share limits it.
    pub user: Option<UserName>,
}

/// The configuration of decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The number of partitions of a topic that does not specify it.
    pub partitions_default: u32,
    /// The number of replicas of a topic that does not specify it, if the cluster has as many nodes.
    pub replicas_default: u32,
    /// The most replicas of this node, and of those that have not registered a limit.
    pub replicas_per_node_max: usize,
    /// The time after the last new node from which the autopilot balances.
    pub balance_after: Duration,
    /// The time after which the autopilot takes a fenced node for lost.
    pub repair_after: Duration,
    /// Whether the node has a bucket.
    pub has_bucket: bool,
    /// Whether a new topic uses tiered storage unless it says otherwise.
    pub tiers_new_topics: bool,
    /// Whether the nodes have memory for more replicas and definitions.
    pub memory: MemoryState,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            partitions_default: 1,
            replicas_default: 3,
            replicas_per_node_max: 2_000,
            balance_after: Duration::from_mins(1),
            repair_after: Duration::from_mins(15),
            has_bucket: false,
            tiers_new_topics: false,
            memory: MemoryState::Enough,
        }
    }
}
