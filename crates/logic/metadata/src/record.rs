//! Metadata records: the only persisted form of changes to the cluster's metadata, in entries of the controller's log.
//!
//! Owns: the kinds of records, their encoding and their text form.
//!
//! Invariants:
//! - A record carries absolute values (all settings of a topic, the next free producer id), so replaying it twice has
//!   the same effect as replaying it once.
//! - The records of one command are in one log entry, so they take effect together or not at all.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use highwater_routing::topology::Change;
use highwater_types::{
    AccessRule, ClusterId, FeatureLevel, NodeId, PartitionId, ProducerId, TopicId, TopicName, TopicPartition, UserName,
    oneof, wire,
};

use crate::access_key::AccessKey;
use crate::assignment::Assignment;
use crate::group_config::GroupOverrides;
use crate::mirror::{Mirror, Mirrored};
use crate::node::{NodeRegistration, NodeState, Standing};
use crate::quota::Quota;
use crate::schedule::Schedule;
use crate::settings::TopicSettings;
use crate::sqs::{MoveProgress, SigningKey, SqsQueue};
use crate::token::Token;
use crate::topic::Topic;
use crate::user::User;
use crate::webhook::Webhook;

pub use highwater_types::wire::DecodeError;

/// A change to the metadata of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetadataRecord {
    /// The cluster is formed with this id. This is the first record.
    ClusterFormed {
        cluster: ClusterId,
    },
    /// A node is in the cluster with this registration.
    NodeRegistered(NodeRegistration),
    TopicCreated(Topic),
    /// A topic is deleted with all its records, its named queue or SQS queue, and the bindings to them.
    TopicDeleted {
        topic: TopicId,
    },
    /// A topic overrides exactly these settings; all others have their defaults.
    TopicConfigured {
        topic: TopicId,
        /// All settings that it overrides.
        settings: TopicSettings,
    },
    /// A topic has additional partitions.
    PartitionsAdded {
        topic: TopicId,
        first: PartitionId,
        /// The assignments of the new partitions, in order.
        assignments: Vec<Assignment>,
    },
    /// All producer ids below this one may be in use.
    ProducerIdsReserved {
        /// The next free id.
        next: ProducerId,
    },
    /// The operator wants a new state for a node.
    NodeStateSet {
        node: NodeId,
        /// The wanted state.
        state: NodeState,
        /// The node that gets its replicas, if one replaces it.
        successor: Option<NodeId>,
    },
    /// A node is fenced, because the controller gets no heartbeats from it.
    NodeFenced {
        node: NodeId,
    },
    /// A node is no longer fenced.
    NodeUnfenced {
        node: NodeId,
    },
    /// A node is removed from the cluster. Its number and its data directory are never accepted again.
    NodeRemoved {
        node: NodeId,
    },
    PartitionAssigned {
        partition: TopicPartition,
        assignment: Assignment,
    },
    /// A topic has a new number of replicas for each partition.
    TopicReplicasSet {
        topic: TopicId,
        /// The number of replicas.
        replicas: u32,
    },
    /// A topic has more replicas, because the cluster has grown. Needs feature level 26, as do the next two.
    TopicReplicasGrown {
        topic: TopicId,
        replicas: u32,
    },
    AutopilotSet {
        is_on: bool,
    },
    NodeStandingSet {
        node: NodeId,
        standing: Standing,
    },
    /// Balancing of replicas and leaders over the nodes starts or stops.
    BalancingSet {
        /// `true` if it starts.
        is_on: bool,
    },
    /// Every node supports this feature level, so data that needs it may be written from now on.
    FeatureLevelRaised {
        /// The level; it never decreases.
        level: FeatureLevel,
    },
    /// A user exists with this password.
    UserSet(User),
    /// A user is deleted.
    UserRemoved {
        name: String,
    },
    /// The nodes recognize each other by this secret when they call each other for clients.
    NodeSecretSet {
        secret: Bytes,
    },
    /// This rule about permissions exists.
    RuleAdded(AccessRule),
    /// This rule about permissions does not exist any more.
    RuleRemoved(AccessRule),
    /// A user has this permission. Needs feature level 22.
    PermissionSet(crate::Permission),
    PermissionRemoved(crate::Scope),
    /// This access key exists.
    AccessKeySet(AccessKey),
    /// An access key is withdrawn.
    AccessKeyRemoved {
        id: String,
    },
    /// This token exists.
    TokenSet(Token),
    /// A token is withdrawn.
    TokenRemoved {
        /// The hash of the token.
        digest: Bytes,
    },
    /// Clients have exactly these quotas.
    QuotaSet(Quota),
    /// This webhook exists.
    WebhookSet(Webhook),
    /// A webhook does not exist any more.
    WebhookRemoved {
        name: String,
    },
    /// This schedule exists.
    ScheduleSet(Arc<Schedule>),
    /// A schedule does not exist any more.
    ScheduleRemoved {
        topic: TopicName,
        name: String,
    },
    /// A virtual host, an exchange, a named queue or a binding is created or deleted.
    Topology(Change),
    /// An SQS queue exists with this definition.
    SqsQueueSet(Arc<SqsQueue>),
    /// An SQS queue is deleted, and its topic stays.
    SqsQueueDeleted {
        name: TopicName,
    },
    /// A move task has moved more messages.
    SqsMoveAdvanced(MoveProgress),
    /// The nodes sign the envelopes of SNS with this key.
    SigningKeySet(Arc<SigningKey>),
    /// A deleted topic may have objects in the bucket.
    RemainsSet(crate::Remains),
    /// The objects of a deleted topic are removed, or belong to a restored one.
    RemainsForgotten {
        /// The deleted topic.
        topic: TopicId,
    },
    /// This mirror exists.
    MirrorSet(Arc<Mirror>),
    MirrorRemoved {
        name: String,
    },
    /// A topic is mirrored in this way, or no longer.
    TopicMirrored {
        topic: TopicId,
        mirrored: Option<Arc<Mirrored>>,
    },
    /// The cluster has this bucket.
    BucketSet(crate::SharedBucket),
    /// A group has exactly these settings of its own.
    GroupConfigured {
        group: String,
        settings: GroupOverrides,
        /// Set for the first settings of a group: the user against whose share they count.
        creator: Option<UserName>,
    },
}

impl MetadataRecord {
    /// Returns whether the record is about an exchange, a named queue, a binding, a schedule, or the progress of a move
    /// task. These are frequent, and they concern neither nodes, nor topics, nor logins.
    pub const fn is_declaration(&self) -> bool {
        match self {
            Self::SqsMoveAdvanced(_) | Self::ScheduleSet(_) | Self::ScheduleRemoved { .. } => true,
            Self::Topology(change) => change.is_frequent(),
            _ => false,
        }
    }
}

oneof! {
    MetadataRecord {
        ClusterFormed { cluster = 1 } = 1,
        NodeRegistered(node) = 2,
        TopicCreated(topic) = 3,
        TopicDeleted { topic = 1 } = 4,
        TopicConfigured { topic = 1, settings = 2 } = 5,
        PartitionsAdded { topic = 1, first = 2, assignments = 3 } = 6,
        ProducerIdsReserved { next = 1 } = 7,
        NodeStateSet { node = 1, state = 2, successor = 3 } = 8,
        NodeFenced { node = 1 } = 9,
        NodeUnfenced { node = 1 } = 10,
        NodeRemoved { node = 1 } = 11,
        PartitionAssigned { partition, assignment = 3 } = 12,
        TopicReplicasSet { topic = 1, replicas = 2 } = 13,
        BalancingSet { is_on = 1 } = 14,
        FeatureLevelRaised { level = 1 } = 15,
        UserSet(user) = 16,
        UserRemoved { name = 1 } = 17,
        NodeSecretSet { secret = 1 } = 18,
        RuleAdded(rule) = 19,
        RuleRemoved(rule) = 20,
        TokenSet(token) = 21,
        TokenRemoved { digest = 1 } = 22,
        QuotaSet(quota) = 23,
        WebhookSet(webhook) = 24,
        WebhookRemoved { name = 1 } = 25,
        Topology(change) = 26,
        PermissionSet(permission) = 27,
        PermissionRemoved(scope) = 28,
        GroupConfigured { group = 1, settings = 2, creator = 3 } = 30,
        SqsQueueSet(queue) = 40,
        SqsQueueDeleted { name = 1 } = 41,
        SqsMoveAdvanced(progress) = 42,
        SigningKeySet(key) = 43,
        AccessKeySet(key) = 45,
        AccessKeyRemoved { id = 1 } = 46,
        RemainsSet(remains) = 50,
        RemainsForgotten { topic = 1 } = 51,
        BucketSet(bucket) = 55,
        MirrorSet(mirror) = 60,
        MirrorRemoved { name = 1 } = 61,
        TopicMirrored { topic = 1, mirrored = 2 } = 62,
        TopicReplicasGrown { topic = 1, replicas = 2 } = 70,
        AutopilotSet { is_on = 1 } = 71,
        NodeStandingSet { node = 1, standing = 2 } = 72,
        ScheduleSet(schedule) = 75,
        ScheduleRemoved { topic = 1, name = 2 } = 76,
    }
}

/// The newest format of log entries and images. A change that older versions must not ignore increments it: 2 has the
/// target of a move, and the peer address and rack of a node; 3 has the feature level.
pub(crate) const FORMAT: u8 = 3;

/// Returns the format of data that needs a feature level. A format above 2 is written only where it is needed, so nodes
/// that know only format 2 can read everything until the cluster's feature level is raised.
pub(crate) fn format_at(level: FeatureLevel) -> u8 {
    if level == FeatureLevel::ZERO { 2 } else { FORMAT }
}

/// Returns an error if this version does not know a feature level of the cluster.
pub(crate) fn check_level(found: FeatureLevel) -> Result<(), DecodeError> {
    if found > FeatureLevel::NEWEST { Err(DecodeError::NewerLevel { found }) } else { Ok(()) }
}

fn raised_levels(records: &[MetadataRecord]) -> impl Iterator<Item = FeatureLevel> {
    records.iter().filter_map(|record| match record {
        MetadataRecord::FeatureLevelRaised { level } => Some(*level),
        _ => None,
    })
}

/// Encodes the records of one decision as one payload for the log.
pub fn encode(records: &[MetadataRecord]) -> Bytes {
    let has_level = raised_levels(records).next().is_some();
    wire::encode_entry(if has_level { FORMAT } else { format_at(FeatureLevel::ZERO) }, records)
}

/// Decodes the records of one payload.
///
/// # Errors
/// [`DecodeError`] when this version does not understand every part.
pub fn decode(payload: &[u8]) -> Result<Vec<MetadataRecord>, DecodeError> {
    let records = wire::decode_entry(FORMAT, payload)?;
    raised_levels(&records).try_for_each(check_level)?;
    Ok(records)
}

impl fmt::Display for MetadataRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterFormed { cluster } => write!(f, "cluster-formed cluster={cluster}"),
            Self::NodeRegistered(registration) => write_registration(f, registration),
            Self::TopicCreated(topic) => write_topic(f, topic),
            Self::TopicDeleted { topic } => write!(f, "topic-deleted topic={topic}"),
            Self::TopicConfigured { topic, settings } => {
                write!(f, "topic-configured topic={topic}")?;
                write_settings(f, settings)
            }
            Self::PartitionsAdded { topic, first, assignments } => {
                write!(f, "partitions-added topic={topic} first={first}")?;
                write_assignments(f, assignments)
            }
            Self::ProducerIdsReserved { next } => write!(f, "producer-ids-reserved next={next}"),
            Self::NodeStateSet { node, state, successor } => {
                write!(f, "node-state-set node={node} state={state}")?;
                successor.map_or(Ok(()), |successor| write!(f, " successor={successor}"))
            }
            Self::NodeFenced { node } => write!(f, "node-fenced node={node}"),
            Self::NodeUnfenced { node } => write!(f, "node-unfenced node={node}"),
            Self::NodeRemoved { node } => write!(f, "node-removed node={node}"),
            Self::PartitionAssigned { partition, assignment } => write_partition(f, *partition, assignment),
            Self::TopicReplicasSet { topic, replicas } => {
                write!(f, "topic-replicas-set topic={topic} replicas={replicas}")
            }
            Self::TopicReplicasGrown { topic, replicas } => write!(f, "topic-grown topic={topic} replicas={replicas}"),
            Self::AutopilotSet { is_on } => write!(f, "autopilot-set is_on={is_on}"),
            Self::NodeStandingSet { node, standing } => write!(f, "node-standing-set node={node} standing={standing}"),
            Self::BalancingSet { is_on } => write!(f, "balancing-set is_on={is_on}"),
            Self::FeatureLevelRaised { level } => write!(f, "feature-level-raised level={level}"),
            Self::UserSet(user) => write_user(f, user),
            Self::PermissionSet(it) => write!(f, "permission-set {} {:?}", it.scope, it.patterns()),
            Self::PermissionRemoved(scope) => write!(f, "permission-removed {scope}"),
            Self::UserRemoved { name } => write!(f, "user-removed name={name}"),
            Self::BucketSet(bucket) => write!(f, "bucket-set id={} nodes={}", bucket.id, bucket.found_by.len()),
            Self::RemainsSet(it) => write!(f, "remains-set topic={} is_expired={}", it.topic.id, it.is_expired),
            Self::RemainsForgotten { topic } => write!(f, "remains-forgotten topic={topic}"),
            Self::MirrorSet(mirror) => write!(f, "mirror-set name={} phase={:?}", mirror.name, mirror.phase),
            Self::MirrorRemoved { name } => write!(f, "mirror-removed name={name}"),
            Self::TopicMirrored { topic, mirrored } => write_copy(f, &format!("mirrored topic={topic}"), mirrored),
            Self::NodeSecretSet { .. } => write!(f, "node-secret-set"),
            Self::RuleAdded(rule) => write!(f, "rule-added {rule}"),
            Self::RuleRemoved(rule) => write!(f, "rule-removed {rule}"),
            Self::AccessKeySet(key) => write!(f, "access-key-set name={} user={} id={}", key.name, key.user, key.id),
            Self::AccessKeyRemoved { id } => write!(f, "access-key-removed id={id}"),
            Self::TokenSet(Token { name, user, expires_at, .. }) => {
                write!(f, "token-set name={name} user={user}")?;
                expires_at.map_or(Ok(()), |end| write!(f, " expires_at={end}"))
            }
            Self::TokenRemoved { .. } => write!(f, "token-removed"),
            Self::WebhookSet(Webhook { name, topic, .. }) => write!(f, "webhook-set name={name} topic={topic}"),
            Self::WebhookRemoved { name } => write!(f, "webhook-removed name={name}"),
            Self::ScheduleSet(it) => {
                write!(f, "schedule-set topic={} name={} paused={}", it.topic, it.name, it.is_paused)
            }
            Self::ScheduleRemoved { topic, name } => write!(f, "schedule-removed topic={topic} name={name}"),
            Self::GroupConfigured { group, settings, .. } => write!(f, "group-configured group={group} {settings:?}"),
            Self::Topology(change) => change.fmt(f),
            Self::SqsQueueSet(queue) => write!(f, "sqs-queue-set name={} version={}", queue.name, queue.version),
            Self::SqsQueueDeleted { name } => write!(f, "sqs-queue-deleted name={name}"),
            Self::SqsMoveAdvanced(it) => write!(f, "sqs-move-advanced name={} moved={}", it.queue, it.moved),
            Self::SigningKeySet(_) => write!(f, "signing-key-set"),
            Self::QuotaSet(Quota { entity, limits }) => {
                write!(f, "quota-set {entity}")?;
                limits.iter().try_for_each(|(kind, limit)| write!(f, " {kind}={limit}"))
            }
        }
    }
}

fn write_partition(f: &mut fmt::Formatter<'_>, id: TopicPartition, assignment: &Assignment) -> fmt::Result {
    let TopicPartition { topic, partition } = id;
    let generation = assignment.generation;
    write!(f, "partition-assigned topic={topic} partition={partition} nodes={assignment} generation={generation}")?;
    write_given(f, "has_own_count", if assignment.has_own_count { "true" } else { "" })?;
    assignment.added_in.iter().try_for_each(|(node, added_in)| write!(f, " added.{node}={added_in}"))
}

fn write_user(f: &mut fmt::Formatter<'_>, user: &User) -> fmt::Result {
    write!(f, "user-set name={}{}", user.name, if user.is_admin { " is_admin=true" } else { "" })?;
    write_given(f, "roles", &user.roles.join(","))?;
    user.limits.iter().try_for_each(|(limit, value)| write!(f, " {}={value}", limit.name()))
}

fn write_topic(f: &mut fmt::Formatter<'_>, topic: &Topic) -> fmt::Result {
    let Topic { id, name, created_at, replicas, partitions, settings, origin, creator, mirrored, wanted_replicas } =
        topic;
    write!(f, "topic-created topic={id} name={name} created_at={created_at} replicas={replicas}")?;
    wanted_replicas.iter().try_for_each(|wanted| write!(f, " wanted_replicas={wanted}"))?;
    write_assignments(f, partitions)?;
    origin.iter().try_for_each(|origin| write!(f, " restored_from={}", origin.home))?;
    creator.iter().try_for_each(|creator| write!(f, " creator={creator:?}"))?;
    write_copy(f, "", mirrored)?;
    write_settings(f, settings)
}

fn write_copy(f: &mut fmt::Formatter<'_>, before: &str, mirrored: &Option<Arc<Mirrored>>) -> fmt::Result {
    f.write_str(before)?;
    mirrored.iter().try_for_each(|it| write!(f, " mirror={} stage={:?}", it.mirror, it.stage))
}

fn write_registration(f: &mut fmt::Formatter<'_>, registration: &NodeRegistration) -> fmt::Result {
    let NodeRegistration { node, uuid, address, peer_address, rack, .. } = registration;
    write!(f, "node-registered node={node} uuid={uuid} address={address}")?;
    write_given(f, "peer", peer_address)?;
    write_given(f, "rack", rack)?;
    registration.replicas_max.iter().try_for_each(|max| write!(f, " replicas_max={max}"))?;
    write_given(f, "kafka", &registration.kafka_address)?;
    write_listeners(f, "kafka", &registration.kafka_listeners)?;
    write_listeners(f, "grpc", &registration.grpc_listeners)
}

fn write_assignments(f: &mut fmt::Formatter<'_>, assignments: &[Assignment]) -> fmt::Result {
    write!(f, " partitions=[{}]", assignments.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

fn write_given(f: &mut fmt::Formatter<'_>, name: &str, value: &str) -> fmt::Result {
    if value.is_empty() { Ok(()) } else { write!(f, " {name}={value}") }
}

fn write_listeners(f: &mut fmt::Formatter<'_>, protocol: &str, listeners: &BTreeMap<String, String>) -> fmt::Result {
    listeners.iter().try_for_each(|(name, address)| write!(f, " {protocol}.{name}={address}"))
}

fn write_settings(f: &mut fmt::Formatter<'_>, settings: &TopicSettings) -> fmt::Result {
    settings.overrides().try_for_each(|(setting, value)| write!(f, " {setting}={value}"))
}
