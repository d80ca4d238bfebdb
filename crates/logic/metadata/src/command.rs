//! Commands to the controller, their answers, and the encoding in which nodes send both to the controller. The reasons
//! for a refusal are in `error`.

mod context;
mod error;
mod topics;

use std::sync::Arc;

use bytes::Bytes;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{Queue, Request};
use highwater_types::wire::{self, Field, Fields, Raw, Value, put};
use highwater_types::{
    AccessRule, ClusterId, FeatureLevel, NodeId, NodeUuid, ProducerId, QuotaEntity, TopicId, TopicName, TopicPartition,
    codes, message, oneof,
};

use crate::access_key::AccessKey;
use crate::group_config::GroupConfigChange;
use crate::mirror::MirrorCommand;
use crate::node::{NodeRegistration, NodeState, Standing};
use crate::quota::QuotaChange;
use crate::record::{DecodeError, MetadataRecord};
use crate::sqs::SqsCommand;
use crate::token::Token;
use crate::topic::Topic;
use crate::user::User;
use crate::webhook::Webhook;

pub use context::{Context, Policy};
pub use error::CommandError;
pub use topics::{AlterTopic, CreateTopic, OnNodes};

/// The newest format of commands and answers.
const FORMAT: u8 = 1;

/// A request to the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "only the few commands in flight exist at a time")]
pub enum Command {
    /// Forms the cluster with its first nodes. This is possible only once.
    FormCluster {
        cluster: ClusterId,
        /// The first nodes.
        nodes: Vec<NodeRegistration>,
        /// The highest feature level that all of them support.
        feature_level: FeatureLevel,
    },
    /// Updates the registration of a node that is in the cluster, such as its address or rack.
    RegisterNode(NodeRegistration),
    /// Adds a node under a new number. A data directory that was added before keeps its number.
    JoinNode(JoinNode),
    /// Sets the state that the operator wants for a node.
    SetNodeState {
        node: NodeId,
        /// The wanted state.
        state: NodeState,
    },
    /// Moves the replicas of one node to another one, and then removes the first node from the cluster.
    ReplaceNode {
        /// The node to remove.
        node: NodeId,
        /// The node that replaces it.
        by: NodeId,
    },
    /// Marks a node as fenced, because it does not send heartbeats to the controller.
    FenceNode {
        node: NodeId,
    },
    /// Marks a node as no longer fenced, because its heartbeats arrive again.
    UnfenceNode {
        node: NodeId,
    },
    /// Removes a decommissioned node without replicas from the cluster, for good.
    RemoveNode {
        node: NodeId,
    },
    CreateTopic(CreateTopic),
    /// Creates a topic on nodes that the client has chosen.
    CreateTopicOn(OnNodes<CreateTopic>),
    /// Deletes a topic with all its records.
    DeleteTopic {
        name: TopicName,
    },
    /// Does the same unless it is deleted already, so that a later topic with its name stays. Needs feature level 18.
    DeleteTopicWithId {
        topic: TopicId,
    },
    /// Changes a topic.
    AlterTopic(AlterTopic),
    /// Changes a topic, and puts its new partitions on nodes that the client has chosen.
    AlterTopicOn(OnNodes<AlterTopic>),
    /// Changes the number of replicas of a topic's partitions. The planner then moves the partitions gradually.
    SetReplicas {
        name: TopicName,
        /// The number of replicas of each partition.
        replicas: u32,
    },
    /// Moves a partition to these nodes, the preferred leader first.
    MoveReplicas {
        partition: TopicPartition,
        /// The nodes that are to hold it.
        target: Vec<NodeId>,
    },
    /// Does the same with any number of nodes, which the partition then keeps.
    ResizePartition {
        partition: TopicPartition,
        /// The nodes that are to hold it.
        target: Vec<NodeId>,
    },
    /// Cancels a move that is not finished and moves the partition back.
    CancelMove {
        partition: TopicPartition,
    },
    /// Reports that exactly the nodes of the target are the members of the partition's Raft group.
    FinishMove {
        partition: TopicPartition,
        /// The generation of the assignment that was reached.
        generation: u32,
    },
    /// Makes a node that holds a partition its preferred leader.
    PreferLeader {
        partition: TopicPartition,
        node: NodeId,
    },
    /// Starts or stops balancing replicas and leaders over the nodes. Balancing stops by itself when they are even.
    SetBalancing {
        /// `true` to start, `false` to stop.
        is_on: bool,
    },
    /// Lets the cluster balance and repair without an operator, or not. Needs feature level 26, as do the next two.
    SetAutopilot {
        is_on: bool,
    },
    /// Notes that a fenced node is lost, or that a new one has its share.
    SetStanding {
        node: NodeId,
        standing: Standing,
    },
    /// Gives a topic as many of the replicas that it wants as there are ready nodes.
    GrowReplicas {
        topic: TopicId,
    },
    /// Raises the cluster's feature level to the highest that every node is known to support.
    RaiseFeatureLevel,
    /// Creates a user, or replaces the password of one.
    SetUser {
        user: User,
        /// Whether the user may or must exist.
        mode: SetUserMode,
        /// A new secret for the nodes, which is used if they have none yet.
        node_secret: Bytes,
    },
    /// Gives the nodes a secret, unless they have one.
    EnsureNodeSecret {
        secret: Bytes,
    },
    /// Deletes a user.
    RemoveUser {
        name: String,
    },
    /// Gives a user these roles, and no others.
    SetRoles {
        /// The name of the user.
        name: String,
        /// The names of the roles.
        roles: Vec<String>,
    },
    /// Makes a user an administrator, or an ordinary user. Needs feature level 17.
    SetAdmin {
        name: String,
        is_admin: bool,
    },
    /// Changes a permission or a limit. Needs feature level 22.
    Account(crate::AccountCommand),
    /// Adds rules about permissions. Those that exist already stay.
    AddRules {
        rules: Vec<AccessRule>,
    },
    /// Removes rules about permissions. Those that do not exist are ignored.
    RemoveRules {
        rules: Vec<AccessRule>,
    },
    CreateAccessKey(AccessKey),
    /// Withdraws an access key.
    RemoveAccessKey {
        name: String,
    },
    CreateToken(Token),
    /// Withdraws a token.
    RemoveToken {
        name: String,
    },
    /// Changes some quotas of clients, and leaves the others.
    AlterQuota {
        /// The clients.
        entity: QuotaEntity,
        changes: Vec<QuotaChange>,
    },
    /// Creates or replaces a webhook.
    SetWebhook(Webhook),
    /// Replaces the secret of a webhook.
    RotateWebhookSecret {
        name: String,
        secret: Bytes,
        /// How long earlier secrets still sign, in milliseconds.
        overlap_ms: u64,
    },
    /// Removes a webhook if it exists.
    RemoveWebhook {
        name: String,
    },
    /// Sets, pauses or removes a schedule.
    Schedule(crate::schedule::ScheduleCommand),
    /// Reserves a block of producer ids that were never handed out.
    AllocateProducerIds {
        /// The number of ids.
        count: u32,
    },
    /// Changes virtual hosts, exchanges, named queues or bindings.
    Topology(Request),
    /// Creates, changes or deletes an SQS queue.
    Sqs(SqsCommand),
    /// Restores a deleted topic, or gives it up.
    Remains {
        /// The deleted topic.
        topic: TopicId,
        /// What becomes of it.
        command: crate::RemainsCommand,
    },
    /// Creates, changes or removes a mirror.
    Mirror {
        name: String,
        command: MirrorCommand,
    },
    /// Reports which bucket a node has.
    NoteBucket(crate::BucketFound),
    /// Changes some settings of a group, and leaves the others.
    ConfigureGroup {
        /// The group, which need not exist.
        group: String,
        change: GroupConfigChange,
    },
}

oneof! {
    Command {
        FormCluster { cluster = 1, nodes = 2, feature_level = 3 } = 1,
        RegisterNode(node) = 2,
        JoinNode(node) = 3,
        SetNodeState { node = 1, state = 2 } = 4,
        ReplaceNode { node = 1, by = 2 } = 5,
        FenceNode { node = 1 } = 6,
        UnfenceNode { node = 1 } = 7,
        RemoveNode { node = 1 } = 8,
        CreateTopic(topic) = 9,
        DeleteTopic { name = 1 } = 10,
        AlterTopic(topic) = 11,
        SetReplicas { name = 1, replicas = 2 } = 12,
        MoveReplicas { partition, target = 3 } = 13,
        CancelMove { partition } = 14,
        FinishMove { partition, generation = 4 } = 15,
        PreferLeader { partition, node = 3 with only_node } = 16,
        SetBalancing { is_on = 1 } = 17,
        AllocateProducerIds { count = 1 } = 18,
        RaiseFeatureLevel {} = 19,
        SetUser { user = 1, mode = 2, node_secret = 3 } = 20,
        RemoveUser { name = 1 } = 21,
        AddRules { rules = 1 } = 22,
        RemoveRules { rules = 1 } = 23,
        SetRoles { name = 1, roles = 2 } = 24,
        CreateToken(token) = 25,
        RemoveToken { name = 1 } = 26,
        AlterQuota { entity = 1, changes = 2 } = 27,
        SetWebhook(webhook) = 28,
        RemoveWebhook { name = 1 } = 29,
        EnsureNodeSecret { secret = 1 } = 30,
        RotateWebhookSecret { name = 1, secret = 2, overlap_ms = 3 } = 31,
        Topology(request) = 32,
        CreateTopicOn(topic) = 33,
        AlterTopicOn(topic) = 34,
        ResizePartition { partition, target = 3 } = 35,
        SetAdmin { name = 1, is_admin = 2 } = 36,
        Account(command) = 37,
        ConfigureGroup { group = 1, change = 2 } = 40,
        Sqs(command) = 50,
        CreateAccessKey(key) = 55,
        RemoveAccessKey { name = 1 } = 56,
        Remains { topic = 1, command = 2 } = 60,
        NoteBucket(found) = 65,
        DeleteTopicWithId { topic = 1 } = 70,
        Mirror { name = 1, command = 2 } = 75,
        SetAutopilot { is_on = 1 } = 80,
        SetStanding { node = 1, standing = 2 } = 81,
        GrowReplicas { topic = 1 } = 82,
        Schedule(command) = 85,
    }
}

/// The condition under which a user is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetUserMode {
    /// The user does not exist. In a cluster without an administrator, it becomes one.
    Create,
    /// The user exists.
    Replace,
    /// The cluster has no administrator. Otherwise nothing changes.
    First,
    /// The user does not exist, and becomes no administrator.
    CreateOrdinary,
}

codes! { SetUserMode { Create = 0, Replace = 1, First = 2, CreateOrdinary = 3 } }

/// Encodes one node like a list of nodes, because field 3 of other commands about a partition is one.
mod only_node {
    use super::{DecodeError, Field, Fields, NodeId, wire};

    pub(super) fn write(node: &NodeId, number: u32, out: &mut Vec<u8>) {
        vec![*node].write(number, out);
    }

    pub(super) fn read(fields: &Fields<'_>, number: u32) -> Result<NodeId, DecodeError> {
        let nodes = Vec::read(fields, number)?;
        nodes.first().copied().ok_or_else(|| wire::malformed("the command names no node"))
    }
}

/// A node that joins the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinNode {
    /// Its data directory.
    pub uuid: NodeUuid,
    /// The address for clients, as `HOST:PORT`.
    pub address: String,
    /// The address for other nodes, as `HOST:PORT`.
    pub peer_address: String,
    /// Its failure domain, such as a rack or a zone; empty when it shares none with other nodes.
    pub rack: String,
    /// The highest feature level that it supports.
    pub feature_level: FeatureLevel,
}

message! { JoinNode { uuid = 1, address = 2, peer_address = 3, rack = 4, feature_level = 5 } }

/// The result of a command. The records must be committed before the reply is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The records; empty when nothing changes.
    pub records: Vec<MetadataRecord>,
    /// The answer.
    pub reply: Reply,
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command was executed.
    Done,
    /// The topic after the command.
    Topic(Arc<Topic>),
    /// A block of producer ids.
    ProducerIds {
        /// The first of them.
        first: ProducerId,
        /// The number of ids.
        count: u32,
    },
    /// The number of a node that joined.
    Node { node: NodeId },
    /// A queue that was declared.
    Queue {
        queue: Arc<Queue>,
        /// `false` if it existed before.
        is_new: bool,
    },
    /// A [`Command::Topology`] was refused, for a reason that no error code expresses.
    Refused(Refusal),
    /// A [`Command::Sqs`] has changed nothing, because the metadata is no longer as its sender saw it.
    Outdated,
}

impl Command {
    /// Returns whether executing the command twice has the same effect as once, so that it may be repeated when its
    /// answer was lost.
    pub const fn is_idempotent(&self) -> bool {
        // On a repetition the topic or user may exist already, be gone, or be another one with the same name.
        !matches!(
            self,
            Self::CreateTopic(_)
                | Self::CreateTopicOn(_)
                | Self::AlterTopicOn(_)
                | Self::DeleteTopic { .. }
                | Self::Remains { command: crate::RemainsCommand::Restore { .. }, .. }
                | Self::FormCluster { .. }
                | Self::Mirror { command: MirrorCommand::Create(_) | MirrorCommand::Remove { .. }, .. }
                | Self::SetUser { mode: SetUserMode::Create | SetUserMode::CreateOrdinary, .. }
                | Self::RemoveUser { .. }
                | Self::CreateAccessKey(_)
                | Self::RemoveAccessKey { .. }
                | Self::CreateToken(_)
                | Self::RemoveToken { .. }
        )
    }

    /// Encodes the command.
    pub fn to_bytes(&self) -> Bytes {
        wire::encode(FORMAT, self)
    }

    /// Decodes a command that [`Command::to_bytes`] encoded.
    ///
    /// # Errors
    /// [`DecodeError`] when this version does not understand every part.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        wire::decode(FORMAT, bytes)
    }
}

impl Reply {
    /// Encodes the answer.
    pub fn to_bytes(&self) -> Bytes {
        wire::encode(FORMAT, self)
    }

    /// Decodes an answer that [`Reply::to_bytes`] encoded.
    ///
    /// # Errors
    /// [`DecodeError`] when this version does not understand every part.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        wire::decode(FORMAT, bytes)
    }
}

/// Not by [`oneof!`], because some of the variants are plain values instead of messages.
impl Value for Reply {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Done => put(1, &true, out),
            Self::Topic(topic) => put(2, topic, out),
            Self::ProducerIds { first, count } => put(3, &(*first, *count), out),
            Self::Node { node } => put(4, node, out),
            Self::Queue { queue, is_new } => put(5, &(Arc::clone(queue), *is_new), out),
            Self::Refused(refusal) => put(6, refusal, out),
            Self::Outdated => put(7, &true, out),
        }
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        match Fields::of(raw)?.last_of(&[1, 2, 3, 4, 5, 6, 7]) {
            Some((1, _)) => Ok(Self::Done),
            Some((2, topic)) => Value::decode(topic).map(Self::Topic),
            Some((3, ids)) => Value::decode(ids).map(|(first, count)| Self::ProducerIds { first, count }),
            Some((4, node)) => Value::decode(node).map(|node| Self::Node { node }),
            Some((5, queue)) => Value::decode(queue).map(|(queue, is_new)| Self::Queue { queue, is_new }),
            Some((6, refusal)) => Value::decode(refusal).map(Self::Refused),
            Some(_) => Ok(Self::Outdated),
            None => Err(DecodeError::UnknownRecord),
        }
    }
}
