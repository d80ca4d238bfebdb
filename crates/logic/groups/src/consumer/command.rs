//! Commands to a coordinator about its consumer groups. The answers are in `answer`, the reasons for a refusal in
//! `error`.

mod answer;
mod consumer;
mod error;

use bytes::Bytes;
use highwater_types::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};

use super::ids::{GenerationId, GroupId, InstanceId, MemberId, Moment, ProtocolName, ProtocolType};
use super::member::{Client, Protocol};
use crate::transaction::Transaction;

pub use answer::{
    Answer, Committed, Decision, Description, GroupState, Joined, JoinedMember, Left, Listing, MemberDescription,
    Refused, Reply, Synced,
};
pub use consumer::{ConsumerAnswer, ConsumerChanges, ConsumerError, ConsumerHeartbeat};
pub use error::{
    CommitError, DeleteGroupError, DeleteOffsetsError, DescribeError, FenceError, FetchError, HeartbeatError,
    InvalidJoin, JoinError, LeaveError, MemberError, NoRoom, OffsetError, SeekError, SyncError,
};

/// The time, randomness and cluster metadata that one command may use.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The current time on a monotonic clock, for deadlines.
    pub now: Moment,
    /// The current wall-clock time, for the dates of commits and rebalances.
    pub wall: Timestamp,
    /// The same without a jump ahead that may still be corrected, for the retention of offsets.
    pub trusted: Timestamp,
    /// 128 random bits that are used for this command only. The id of a new member includes them.
    pub nonce: u128,
    /// Returns the number of partitions of a topic; 0 when the topic does not exist.
    pub partitions: &'a dyn Fn(TopicId) -> u32,
    /// Returns the id of the topic with a name; `None` if clients have no such topic.
    pub topic_id: &'a dyn Fn(&str) -> Option<TopicId>,
}

/// A request to a coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Joins the next generation.
    Join(JoinGroup),
    /// Fetches the assignment of a member. The leader also sends the assignments of all members.
    Sync(SyncGroup),
    /// Keeps a member alive.
    Heartbeat {
        group: GroupId,
        /// The member.
        by: Identity,
    },
    /// Joins an incremental group, stays in it, or leaves it.
    ConsumerHeartbeat(ConsumerHeartbeat),
    /// Checks that a member of an incremental group knows its epoch.
    CheckEpoch {
        group: GroupId,
        /// The member.
        by: Identity,
    },
    /// Removes members for good.
    Leave {
        group: GroupId,
        members: Vec<Leaver>,
    },
    CommitOffsets(CommitOffsets),
    /// Commits offsets that count once a transaction is committed.
    CommitInTransaction(CommitOffsets, Transaction),
    /// Commits or drops the offsets of a transaction.
    EndTransaction {
        transaction: Transaction,
        /// False if it was aborted.
        is_commit: bool,
    },
    /// Fetches committed offsets.
    FetchOffsets {
        group: GroupId,
        /// The partitions; `None` selects all that have an offset.
        partitions: Option<Vec<TopicPartition>>,
    },
    DescribeGroup {
        group: GroupId,
    },
    ListGroups {
        /// The states to include, in classic terms; empty selects all.
        states: Vec<GroupState>,
    },
    /// Deletes a consumer group without members, and its offsets.
    DeleteGroup {
        group: GroupId,
    },
    /// Deletes offsets in topics that no member reads.
    DeleteOffsets {
        group: GroupId,
        partitions: Vec<TopicPartition>,
    },
    /// Sets the offsets at which the consumer group continues, whatever it has read.
    SeekOffsets(SeekOffsets),
    /// A command about share groups.
    Share(crate::share::Command),
    /// Tells the coordinator that a topic was deleted.
    TopicDeleted {
        topic: TopicId,
    },
    /// Tells the coordinator that a topic has more partitions, or that it exists again and matches a pattern that
    /// members read.
    TopicGrown {
        topic: TopicId,
    },
    /// Removes a member. It may join again as a new member.
    FenceMember {
        group: GroupId,
        member: MemberId,
    },
}

/// The sender of a request and the generation that it believes to be in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub member: MemberId,
    /// The instance id, when it is a static member.
    pub instance: Option<InstanceId>,
    pub generation: GenerationId,
}

/// See [`Command::Join`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinGroup {
    pub group: GroupId,
    /// The id of the member, when it has one already.
    pub member: Option<MemberId>,
    /// The instance id, when it is a static member.
    pub instance: Option<InstanceId>,
    /// The client behind the member.
    pub client: Client,
    /// The session timeout, in milliseconds.
    pub session_timeout_ms: u32,
    /// The time in which the member has to join again in a rebalance, in milliseconds; at least a second.
    pub rebalance_timeout_ms: u32,
    /// The type of the consumer group. In a group of type [`ProtocolType::session`] the server assigns the partitions.
    pub protocol_type: ProtocolType,
    /// The protocols that it offers, the preferred one first.
    pub protocols: Vec<Protocol>,
    /// The topics that it reads; `None` when its metadata cannot be read. A session always names them.
    pub subscription: Option<Vec<TopicId>>,
    /// The partitions that it holds at this moment. Only a session names them.
    pub owned: Vec<TopicPartition>,
    /// `true` if a new dynamic member first gets an id and has to repeat the request with it (KIP-394). A client that
    /// gave up waiting then leaves only a cheap reservation behind, not a member.
    pub needs_known_id: bool,
    /// `true` if the client understands an answer that makes it the leader but tells it not to assign (KIP-814).
    pub can_skip_assignment: bool,
}

/// See [`Command::Sync`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncGroup {
    pub group: GroupId,
    /// The member.
    pub by: Identity,
    /// The type that it believes the consumer group to have, when it sends one.
    pub protocol_type: Option<ProtocolType>,
    /// The protocol that it believes to be selected, when it sends one.
    pub protocol: Option<ProtocolName>,
    /// The assignments of all members, when the leader sends the request.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// A member that leaves, identified by its id, its instance id, or both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaver {
    pub member: Option<MemberId>,
    pub instance: Option<InstanceId>,
}

/// See [`Command::CommitOffsets`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitOffsets {
    pub group: GroupId,
    /// The member. `None` is a reader that is not a member, which may commit while the consumer group has no members.
    pub by: Option<Identity>,
    /// The retention of the offsets while the consumer group is empty, in milliseconds; `None` applies the configured
    /// one.
    pub retention_ms: Option<u64>,
    pub offsets: Vec<(TopicPartition, NewOffset)>,
    /// `true` if these are the offsets at which reading begins. Each then applies only where the log holds no earlier
    /// commit.
    pub is_beginning: bool,
}

/// A new committed offset of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewOffset {
    /// The next record to read.
    pub offset: Offset,
    /// The leader epoch of the last record that was read, when known.
    pub leader_epoch: Option<LeaderEpoch>,
    /// A text that the reader attaches.
    pub metadata: String,
}

/// See [`Command::SeekOffsets`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeekOffsets {
    pub group: GroupId,
    /// The offsets at which it continues.
    pub offsets: Vec<(TopicPartition, Offset)>,
    /// `true` to set the offsets even if the consumer group has members. This ends their generation: commits in it are
    /// refused, and the members have to join again.
    pub is_forced: bool,
}
