//! The reasons for which a command is refused.

use highwater_types::shares::MEMORY_IS_SHORT;
use highwater_types::{ClusterId, ErrorCode, FeatureLevel, NodeId, TopicName, TopicPartition, limits};

use crate::access::RULES_MAX;
use crate::access_key::ACCESS_KEYS_MAX;
use crate::group_config::{CONFIGURED_GROUPS_MAX, GroupSettingError};
use crate::node::NodeState;
use crate::placement::PlacementError;
use crate::quota::QUOTAS_MAX;
use crate::schedule::SCHEDULES_BYTES_MAX;
use crate::settings::SettingError;
use crate::token::TOKENS_MAX;
use crate::user::{ROLES_MAX, USERS_MAX};
use crate::webhook::WEBHOOKS_MAX;

/// The reason for refusing a command. A refused command changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    #[error("the cluster is already formed; its id is {cluster}")]
    AlreadyFormed { cluster: ClusterId },
    #[error("the cluster is not formed yet")]
    NotFormed,
    #[error(
        "node {node} is registered with a different data directory; a node that lost its data must rejoin under a \
         new id"
    )]
    NodeIdTaken { node: NodeId },
    #[error("the cluster has no node {node}")]
    UnknownNode { node: NodeId },
    #[error(
        "node {node} was removed from the cluster; to rejoin under a new id, start it with an empty data directory"
    )]
    NodeRemoved { node: NodeId },
    #[error("the node cannot be registered: {reason}")]
    InvalidNode { reason: &'static str },
    #[error("the cluster already has its maximum of {} nodes", limits::CLUSTER_NODES_MAX)]
    TooManyNodes,
    #[error("node {node} is the last node; a cluster must have at least one node")]
    LastNode { node: NodeId },
    /// Without the node a topic cannot have all its replicas.
    #[error(
        "topic '{topic}' has {replicas} replicas, and without node {node} only {others} nodes could hold them; add a \
         node first, or lower the topic's number of replicas"
    )]
    NodeNeeded {
        node: NodeId,
        /// A topic that needs it.
        topic: TopicName,
        /// The number of replicas of that topic.
        replicas: u32,
        /// The number of nodes that would be left.
        others: usize,
    },
    #[error("node {node} still holds {replicas} replicas; decommission it, and it is removed when they are moved")]
    NodeHoldsReplicas {
        node: NodeId,
        /// The number of replicas.
        replicas: usize,
    },
    #[error("node {node} is {state}; decommission it, and it is removed when its replicas are moved")]
    NodeNotDecommissioned { node: NodeId, state: NodeState },
    #[error("node {node} is still a metadata voter; decommission it, and another node takes its place")]
    NodeVotes { node: NodeId },
    #[error("node {node} cannot take replicas: it {reason}")]
    NodeNotReady { node: NodeId, reason: &'static str },
    #[error("node {node} already holds its maximum of {per_node_max} replicas")]
    NodeFull {
        node: NodeId,
        /// The maximum.
        per_node_max: usize,
    },
    /// The partition does not exist.
    #[error("there is no partition {partition}; its topic may have been deleted")]
    UnknownPartition {
        /// The id of its topic, and its number.
        partition: TopicPartition,
    },
    /// The named nodes do not match the number of replicas of the topic.
    #[error("topic '{topic}' has {replicas} replicas, so a move must name that many different nodes, not [{named}]")]
    InvalidTarget {
        topic: TopicName,
        /// The number of replicas of the topic.
        replicas: u32,
        /// The named nodes.
        named: String,
    },
    /// The nodes that were chosen for a new partition cannot hold it.
    #[error("partition {partition} cannot be placed on the nodes [{named}]: {reason}")]
    InvalidAssignment {
        partition: u32,
        /// The named nodes.
        named: String,
        reason: String,
    },
    /// Nodes were chosen for more or fewer partitions than are added.
    #[error("the request adds {added} partitions and names the nodes of {named}; name those of each new partition")]
    AssignmentCount {
        /// The number of new partitions.
        added: u32,
        /// The number of lists of nodes.
        named: usize,
    },
    #[error("the partition is already moving to [{target}]; wait until it is done, or cancel it first")]
    MoveInProgress {
        /// The target of the current move.
        target: String,
    },
    /// A move names no node, too many, or one twice.
    #[error("a move must name between 1 and {} different nodes, not [{named}]", limits::REPLICAS_MAX)]
    InvalidNodes {
        /// The named nodes.
        named: String,
    },
    #[error("the partition is not moving")]
    NotMoving,
    /// The move adds no replicas, so it cannot be cancelled.
    #[error("the move only removes replicas and cannot be cancelled; move the partition again when it is done")]
    MoveAddsNothing,
    #[error("node {node} holds no replica of the partition; its replicas are on [{replicas}]")]
    NoReplica {
        node: NodeId,
        /// The nodes that hold it.
        replicas: String,
    },
    #[error("the number of replicas must be between 1 and {}, not {asked}", limits::REPLICAS_MAX)]
    InvalidReplicas {
        /// The requested number.
        asked: u32,
    },
    #[error("topic '{name}' already exists")]
    TopicExists { name: TopicName },
    /// The bucket has no such deleted topic.
    #[error("topic '{name}' cannot be restored: only a deleted topic with tiered storage can, within bucket.grace")]
    NotRestorable { name: TopicName },
    #[error("there is no topic '{name}'")]
    UnknownTopic { name: TopicName },
    #[error("{asked} partitions exceed the limit of {} per topic", limits::TOPIC_PARTITIONS_MAX)]
    TooManyPartitions {
        /// The requested number.
        asked: u32,
    },
    #[error("topic '{name}' has {now} partitions and cannot shrink to {asked}: their records would be lost")]
    FewerPartitions {
        name: TopicName,
        /// The current number of partitions.
        now: u32,
        /// The requested number.
        asked: u32,
    },
    /// The partitions cannot be placed.
    #[error(transparent)]
    Placement(#[from] PlacementError),
    #[error(transparent)]
    Setting(#[from] SettingError),
    /// Some nodes of the cluster may not support the request yet.
    #[error(
        "{what} needs feature level {needed}, and the cluster is at level {level}: upgrade {}; the level then rises \
         automatically",
        named(behind)
    )]
    LevelTooLow {
        /// The feature that was requested.
        what: String,
        needed: FeatureLevel,
        /// The level of the cluster.
        level: FeatureLevel,
        /// The nodes that do not support the level, or do not answer.
        behind: Vec<NodeId>,
    },
    #[error("the cluster is at feature level {level}, and the node supports levels up to {known}; upgrade it")]
    NodeTooOld {
        /// The level of the cluster.
        level: FeatureLevel,
        /// The highest level that the node supports.
        known: FeatureLevel,
    },
    #[error("there is already a user '{name}'")]
    UserExists { name: String },
    #[error("there is no user '{name}'")]
    UnknownUser { name: String },
    #[error("{name:?} is not a valid user or role name: {reason}")]
    InvalidUser { name: String, reason: &'static str },
    #[error("'{name}' is the last administrator; without one, nobody could manage the cluster and its users")]
    LastAdmin { name: String },
    #[error("a user can have at most {ROLES_MAX} roles")]
    TooManyRoles,
    #[error("{reason}")]
    InvalidAccount { reason: String },
    /// A rule about permissions is invalid.
    #[error("the rule '{rule}' is invalid: {reason}")]
    InvalidRule { rule: String, reason: &'static str },
    #[error("the cluster has reached the limit of {RULES_MAX} ACL rules; use prefixes")]
    TooManyRules,
    #[error("the cluster already has its maximum of {} users", USERS_MAX)]
    TooManyUsers,
    #[error("there is already an access key '{name}'")]
    AccessKeyExists { name: String },
    #[error("there is no access key '{name}'")]
    UnknownAccessKey { name: String },
    #[error("{name:?} is not a valid name for an access key: {reason}")]
    InvalidAccessKey { name: String, reason: &'static str },
    #[error("the cluster has reached the limit of {ACCESS_KEYS_MAX} access keys; delete unused ones")]
    TooManyAccessKeys,
    #[error("there is already a token '{name}'")]
    TokenExists { name: String },
    #[error("there is no token '{name}'")]
    UnknownToken { name: String },
    #[error("{name:?} is not a valid token name: {reason}")]
    InvalidToken { name: String, reason: &'static str },
    #[error("the cluster has reached the limit of {TOKENS_MAX} tokens; delete unused ones")]
    TooManyTokens,
    /// A queue cannot have both several partitions and one of its settings.
    #[error("queue {queue:?} needs exactly one partition, because it has {setting}; do without one of the two")]
    NeedsOnePartition { queue: String, setting: &'static str },
    #[error("topic '{name}' holds a FIFO queue, whose message groups would lose their order in further partitions")]
    TopicOfFifoQueue { name: TopicName },
    #[error("'{name}' is the name of a queue that is attached to a topic; choose another name, or delete that queue")]
    NameOfAttachedQueue { name: TopicName },
    #[error(
        "the setting '{setting}' of topic '{name}' follows from a policy for its stream; change that policy instead"
    )]
    SettingOfPolicy { name: TopicName, setting: crate::Setting },
    #[error("cannot create the SQS queue '{name}': {reason}")]
    TopicUnfitForSqs { name: TopicName, reason: &'static str },
    #[error("topic '{name}' cannot be like this: {reason}; use another topic")]
    UnfitForStream { name: TopicName, reason: &'static str },
    #[error("the webhook {name:?} is invalid: {reason}")]
    InvalidWebhook { name: String, reason: &'static str },
    #[error("mirror '{name}': {reason}")]
    Mirror { name: String, reason: String },
    #[error("there is no mirror '{name}'; 'highwater mirror status' lists them")]
    UnknownMirror { name: String },
    #[error("there is no webhook '{name}'")]
    UnknownWebhook { name: String },
    #[error("the cluster has reached the limit of {WEBHOOKS_MAX} webhooks; delete unused ones")]
    TooManyWebhooks,
    #[error("the schedule {name:?} is invalid: {reason}")]
    InvalidSchedule { name: String, reason: String },
    #[error("topic '{topic}' has no schedule {name:?}; 'highwater schedule list' shows those that exist")]
    UnknownSchedule { topic: TopicName, name: String },
    #[error("the schedules of the cluster have reached the limit of {} MiB; delete unused ones", SCHEDULES_BYTES_MAX >> 20)]
    TooManySchedules,
    #[error("{holder} has its share of the {} MiB for schedules; delete unused ones", SCHEDULES_BYTES_MAX >> 20)]
    ScheduleShare { holder: crate::TopicHolder },
    #[error(transparent)]
    GroupSetting(#[from] GroupSettingError),
    #[error("the cluster has reached the limit of {CONFIGURED_GROUPS_MAX} groups with settings; reset unused ones")]
    TooManyConfiguredGroups,
    #[error("user '{user}' has its share of the {CONFIGURED_GROUPS_MAX} groups with settings; reset unused ones")]
    GroupSettingsShare { user: String },
    #[error("{holder} gets no more {what}, because {MEMORY_IS_SHORT}")]
    MemoryShort { holder: crate::TopicHolder, what: &'static str },
    #[error(
        "{holder} would exceed its share of the replicas, which is 19/20 of what others leave of {per_node_max} on each \
         node; delete topics or queues, use fewer partitions, or raise limits.replicas"
    )]
    ReplicaShare {
        /// Whose share it is.
        holder: crate::TopicHolder,
        /// The most replicas of one node.
        per_node_max: usize,
    },
    #[error("the quota of '{entity}' is invalid: {reason}")]
    InvalidQuota {
        /// The clients that would have it.
        entity: String,
        reason: &'static str,
    },
    #[error("the cluster has reached the limit of {QUOTAS_MAX} quotas; use defaults")]
    TooManyQuotas,
    /// Not enough producer ids are left.
    #[error("fewer than {count} producer ids are left")]
    ProducerIdsExhausted {
        /// The requested number.
        count: u32,
    },
}

impl CommandError {
    /// Returns the error code for clients.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::TopicExists { .. } => ErrorCode::TopicExists,
            Self::UnknownTopic { .. } => ErrorCode::UnknownTopic,
            Self::NotRestorable { .. } | Self::UnknownMirror { .. } | Self::UnknownSchedule { .. } => {
                ErrorCode::UnknownResource
            }
            Self::UnknownPartition { .. } => ErrorCode::UnknownPartition,
            Self::Setting(_) | Self::GroupSetting(_) => ErrorCode::InvalidConfig,
            Self::Placement(PlacementError::TooFewNodes { .. } | PlacementError::TooFewAlive { .. })
            | Self::InvalidAssignment { .. }
            | Self::AssignmentCount { .. }
            | Self::InvalidReplicas { .. } => ErrorCode::InvalidReplication,
            Self::NotFormed => ErrorCode::LeaderUnavailable,
            Self::ProducerIdsExhausted { .. } => ErrorCode::Internal,
            Self::LevelTooLow { .. } => ErrorCode::Unsupported,
            _ => ErrorCode::InvalidRequest,
        }
    }
}

fn named(nodes: &[NodeId]) -> String {
    match nodes {
        [] => "all nodes".to_owned(),
        [node] => format!("node {node}"),
        nodes => format!("nodes {}", nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")),
    }
}
