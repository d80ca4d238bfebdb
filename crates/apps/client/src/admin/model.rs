//! The parameters and results of the admin calls, and their conversion from and to the wire format.

use highwater_proto::v1;
use highwater_types::open_transaction::OpenTransaction;
use highwater_types::{LeaderEpoch, NodeId, Offset, PartitionId, Timestamp};

use crate::wire::{FromWire, Missing, Required, wire_enums, wire_structs};

/// A topic to be created.
///
/// ```
/// use highwater_client::NewTopic;
/// let topic = NewTopic::new("orders").partitions(3).replicas(1).config("retention.ms", "86400000");
/// # let _ = topic;
/// ```
#[derive(Clone, Debug, PartialEq)]
#[must_use = "describes a topic; `Admin::create_topic` creates it"]
pub struct NewTopic(pub(super) v1::CreateTopicRequest);

// The map of settings keeps the generated code from deriving this.
impl Eq for NewTopic {}

impl NewTopic {
    /// Describes a topic with the cluster's default numbers of partitions and replicas.
    pub fn new(name: impl Into<String>) -> Self {
        Self(v1::CreateTopicRequest { name: name.into(), ..v1::CreateTopicRequest::default() })
    }

    /// Sets the number of partitions; 0 is the cluster's default.
    pub fn partitions(mut self, count: u32) -> Self {
        self.0.partitions = count;
        self
    }

    /// Sets the number of replicas of each partition; 0 is the cluster's default.
    pub fn replicas(mut self, count: u32) -> Self {
        self.0.replicas = count;
        self
    }

    /// Sets a setting by name. The server refuses unknown names.
    pub fn config(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.config.insert(name.into(), value.into());
        self
    }

    /// Sets whether the server only checks the request and does not create the topic.
    pub fn validate_only(mut self, only: bool) -> Self {
        self.0.validate_only = only;
        self
    }
}

/// A change to a topic.
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use = "describes a change; `Admin::alter_topic` applies it"]
pub struct TopicChange(pub(super) v1::AlterTopicRequest);

impl Eq for TopicChange {}

impl TopicChange {
    /// Creates a change without any effect.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a setting.
    pub fn set(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.set.insert(name.into(), value.into());
        self
    }

    /// Resets a setting to its default.
    pub fn unset(mut self, name: impl Into<String>) -> Self {
        self.0.unset.push(name.into());
        self
    }

    /// Sets the new, higher number of partitions. Records with a key may go to another partition from then on.
    pub fn partitions(mut self, count: u32) -> Self {
        self.0.partitions = Some(count);
        self
    }

    /// Sets the number of replicas of each partition. The cluster moves the partitions one after another.
    pub fn replicas(mut self, count: u32) -> Self {
        self.0.replicas = Some(count);
        self
    }
}

/// A topic and its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Topic {
    /// The topic's name.
    pub name: String,
    /// The topic's id, a UUID. A topic that is created again under the same name has a new id.
    pub id: String,
    /// The number of replicas of each partition.
    pub replicas: u32,
    /// The partitions, ordered by number.
    pub partitions: Vec<Partition>,
    /// The key of the Redis stream that it stores, if any.
    pub stream: Option<String>,
}

/// One partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Partition {
    /// The partition's number.
    pub partition: PartitionId,
    /// The node that leads the partition; `None` while it has no leader.
    pub leader: Option<NodeId>,
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The nodes that hold a replica.
    pub replicas: Vec<NodeId>,
    /// The first offset that is still stored; `None` if no replica could be reached.
    pub log_start: Option<Offset>,
    /// The high watermark, which is the first offset that is not committed; `None` if no replica could be reached.
    pub high_watermark: Option<Offset>,
    /// The size of one replica on disk, in bytes; `None` if no replica could be reached.
    pub size_bytes: Option<u64>,
    /// The disk space of all files of that replica, as `du` counts it; `None` if its node has not measured it.
    pub disk_bytes: Option<u64>,
    /// The status of each replica. Only [`Admin::describe_topic`](super::Admin::describe_topic) fills this in.
    pub replica_status: Vec<ReplicaStatus>,
    /// The preferred leader.
    pub preferred_leader: Option<NodeId>,
    /// The nodes to which the replicas are moving; empty if no move is in progress.
    pub target: Vec<NodeId>,
    /// The latest gaps that are still within retention, oldest first.
    pub gaps: Vec<Gap>,
    /// The number of committed records, or an upper bound of it; `None` if no replica could be reached, or the server is
    /// too old to count them.
    pub records: Option<u64>,
    /// The transaction at which readers wait, if one is open.
    pub open_transaction: Option<OpenTransaction>,
    /// The part in the bucket; `None` if the topic does not use tiered storage, or no replica could be reached.
    pub remote: Option<RemotePart>,
}

/// The part of a partition that is in the bucket. It begins at the partition's first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemotePart {
    /// The first offset that is not uploaded.
    pub uploaded_end: Offset,
    /// The first offset on the leader's disk. Earlier records are read from the bucket.
    pub local_start: Offset,
    /// The size in the bucket, in bytes.
    pub size_bytes: u64,
    /// The number of committed records that are not uploaded, or an upper bound of it.
    pub waiting_records: u64,
}

/// Offsets that a partition skipped because too many of its replicas lost power before their sync. Only topics with
/// `flush.messages` or `flush.ms` can have gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap {
    /// The offset from which acknowledged records may be missing.
    pub missing_from: Offset,
    /// The offset of the first record after the loss.
    pub continues_at: Offset,
}

/// One replica of a partition. Values that could not be read are `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaStatus {
    /// The replica's node.
    pub node: NodeId,
    /// The replica's role.
    pub role: Option<ReplicaRole>,
    /// True if the replica has a vote; a new replica catches up first.
    pub is_voter: Option<bool>,
    /// True if the leader has contact with the replica, and it has everything or nearly everything.
    pub is_in_sync: Option<bool>,
    /// The number of log entries by which the replica is behind the leader.
    pub lag_entries: Option<u64>,
    /// The number of records by which the replica is behind the leader.
    pub lag_records: Option<u64>,
    /// The replica's size on disk, in bytes.
    pub size_bytes: Option<u64>,
    /// True if the replica's log is being rebuilt after damage or a power loss.
    pub is_recovering: Option<bool>,
}

/// The role of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ReplicaRole {
    /// Accepts new records.
    Leader,
    /// Follows the leader, and votes.
    Follower,
    /// Catches up, and does not vote yet.
    Learner,
}

/// A topic with its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicDescription {
    /// The topic.
    pub topic: Topic,
    /// All settings of the topic, including defaults.
    pub config: Vec<ConfigValue>,
}

/// One setting of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigValue {
    /// The setting's name.
    pub name: String,
    /// The setting's value.
    pub value: String,
    /// True if the value is the default.
    pub is_default: bool,
    /// A description of the setting.
    pub description: String,
}

/// The offset at which reading from a position starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionOffset {
    /// The partition.
    pub partition: PartitionId,
    /// The offset to start at; the end of the partition for a timestamp later than every record.
    pub offset: Offset,
    /// The timestamp of the record at this offset, if one exists.
    pub timestamp: Option<Timestamp>,
    /// The first offset that is still stored.
    pub log_start: Offset,
    /// The high watermark, which is the first offset that is not committed.
    pub high_watermark: Offset,
    /// The offset at which reading up to the position stops. It is later than `offset` while an open transaction makes
    /// readers start earlier.
    pub until: Offset,
}

wire_structs! {
    Topic => Topic { name, id, replicas, partitions, stream }
    Partition => Partition {
        partition, leader, leader_epoch, replicas, log_start, high_watermark, size_bytes, disk_bytes, replica_status,
        preferred_leader, target, gaps, records, open_transaction, remote,
    }
    RemotePart => RemotePart { uploaded_end, local_start, size_bytes, waiting_records }
    Gap => Gap { missing_from, continues_at }
    ReplicaStatus => ReplicaStatus {
        node, role, is_voter, is_in_sync = in_sync, lag_entries, lag_records, size_bytes, is_recovering,
    }
    ConfigValue => ConfigValue { name, value, is_default, description }
}

impl FromWire<v1::OpenTransaction> for OpenTransaction {
    fn from_wire(open: v1::OpenTransaction) -> Result<Self, Missing> {
        Ok(Self::new(open.transactional_id, FromWire::from_wire(open.first_offset)?, open.open_ms))
    }
}

impl FromWire<v1::PartitionOffset> for PartitionOffset {
    fn from_wire(found: v1::PartitionOffset) -> Result<Self, Missing> {
        Ok(Self {
            partition: PartitionId::new(found.partition),
            offset: FromWire::from_wire(found.offset)?,
            timestamp: FromWire::from_wire(found.timestamp_ms)?,
            log_start: FromWire::from_wire(found.log_start)?,
            high_watermark: FromWire::from_wire(found.high_watermark)?,
            // An older server starts and stops at the same offset.
            until: FromWire::from_wire(found.until_offset.unwrap_or(found.offset))?,
        })
    }
}

wire_enums! {
    ReplicaRole { Leader, Follower, Learner }
}

impl FromWire<v1::DescribeTopicResponse> for TopicDescription {
    fn from_wire(answer: v1::DescribeTopicResponse) -> Result<Self, Missing> {
        let topic = FromWire::from_wire(Required(answer.topic, "the topic"))?;
        Ok(Self { topic, config: FromWire::from_wire(answer.config)? })
    }
}
