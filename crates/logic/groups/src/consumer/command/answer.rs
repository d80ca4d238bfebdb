//! The answers of a coordinator, and when each may be sent.

use bytes::Bytes;
use highwater_types::{TopicId, TopicPartition, names};

use super::consumer::{ConsumerAnswer, ConsumerError};
use super::error::{
    CommitError, DeleteGroupError, DeleteOffsetsError, DescribeError, FenceError, FetchError, HeartbeatError,
    JoinError, LeaveError, MemberError, NoRoom, OffsetError, SeekError, SyncError,
};
use crate::consumer::ids::{GenerationId, GroupId, InstanceId, MemberId, ProtocolName, ProtocolType, Ticket};
use crate::consumer::member::{Assignment, Client, Interest};
use crate::consumer::offsets::CommittedOffset;
use crate::consumer::record::GroupRecord;

/// The result of a command. Pass it to an [`Outbox`](crate::consumer::Outbox), which keeps the order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "records are to be proposed, and answers to be sent"]
pub struct Decision {
    /// The records to commit, in this order and after the records of every earlier decision. A crash between two of
    /// them leaves nothing half done, so they may be split over several log entries.
    pub records: Vec<GroupRecord>,
    /// Answers that depend on these records or on earlier ones: send them when all of these are committed and replayed.
    /// A refusal may depend on uncommitted records as much as a success.
    pub then: Vec<Reply>,
    /// Answers that depend only on the request or on the committed image: send them at once.
    pub now: Vec<Reply>,
    /// Consumer groups that began a rebalance, so that their members have to join again. Members notice it at their next
    /// heartbeat; the caller may prompt connected ones to send it at once.
    pub began: Vec<GroupId>,
}

/// An answer and the request that it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The ticket of the request.
    pub to: Ticket,
    pub answer: Answer,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// To any command that would take a user beyond its share of the coordinator.
    NoRoom(NoRoom),
    Join(Result<Joined, JoinError>),
    Sync(Result<Synced, SyncError>),
    Heartbeat(Result<(), HeartbeatError>),
    /// To a heartbeat of the consumer protocol.
    Consumer(Result<ConsumerAnswer, ConsumerError>),
    /// To the check of an epoch.
    Epoch(Result<(), MemberError>),
    /// To a leave, with the result for each member.
    Leave(Result<Vec<Left>, LeaveError>),
    Commit(Result<Committed, CommitError>),
    /// To a fetch: the offset of each requested partition, or of each partition that has one.
    Fetch(Result<Vec<(TopicPartition, Option<CommittedOffset>)>, FetchError>),
    Describe(Result<Description, DescribeError>),
    List(Vec<Listing>),
    /// To a deletion of a consumer group.
    DeleteGroup(Result<(), DeleteGroupError>),
    /// To a deletion of offsets: the partitions for which it was refused. All other offsets are deleted.
    DeleteOffsets(Result<Vec<Refused>, DeleteOffsetsError>),
    Seek(Result<(), SeekError>),
    /// To the removal of a member.
    Fence(Result<(), FenceError>),
    /// The answer to a command about share groups, or the refusal of any other command that names one.
    Share(Result<crate::share::Answer, crate::share::ShareError>),
    /// To commands that cannot be refused.
    Done,
}

/// The answer to a member that is in a generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    pub generation: GenerationId,
    /// The type of the consumer group.
    pub protocol_type: Option<ProtocolType>,
    /// The protocol that the members agreed on.
    pub protocol: Option<ProtocolName>,
    /// The member that assigns; `None` where the server does.
    pub leader: Option<MemberId>,
    pub member: MemberId,
    /// `true` if the member is the leader but must not assign, because the assignments of this generation stand.
    pub skip_assignment: bool,
    /// All members, when the answer goes to the leader; otherwise empty.
    pub members: Vec<JoinedMember>,
}

/// A member, as the answer to the leader describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    pub id: MemberId,
    pub instance: Option<InstanceId>,
    /// Its metadata for the selected protocol.
    pub metadata: Bytes,
}

/// The assignment of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    pub generation: GenerationId,
    /// The type of the consumer group.
    pub protocol_type: Option<ProtocolType>,
    /// The protocol that the members agreed on.
    pub protocol: Option<ProtocolName>,
    pub assignment: Assignment,
}

/// The result of a leave for one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Left {
    /// Its id, as the request gave it.
    pub member: Option<MemberId>,
    /// Its instance id, as the request gave it.
    pub instance: Option<InstanceId>,
    /// `Ok` if this request removed the member.
    pub result: Result<(), MemberError>,
}

/// A partition for which a request was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    pub at: TopicPartition,
    /// The reason.
    pub error: OffsetError,
}

/// The result of a commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Committed {
    /// The partitions for which it was refused. All other offsets are committed.
    pub refused: Vec<Refused>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupState {
    /// It has no members; it may have offsets.
    Empty,
    /// Its members are joining the next generation.
    PreparingRebalance,
    /// Its leader is assigning partitions.
    CompletingRebalance,
    /// It is incremental, and the server is about to compute the targets of its members.
    Assigning,
    /// It is incremental, and some members have not reached their targets.
    Reconciling,
    /// Its members have their assignments.
    Stable,
    /// It does not exist.
    Dead,
}

names! { GroupState {
    Empty = "Empty", PreparingRebalance = "PreparingRebalance", CompletingRebalance = "CompletingRebalance",
    Assigning = "Assigning", Reconciling = "Reconciling", Stable = "Stable", Dead = "Dead",
} }

impl GroupState {
    /// Returns the nearest state that a classic group has, for clients that know no others.
    #[must_use]
    pub const fn in_classic_terms(self) -> Self {
        match self {
            Self::Assigning => Self::PreparingRebalance,
            Self::Reconciling => Self::CompletingRebalance,
            other => other,
        }
    }
}

/// A consumer group in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    pub group: GroupId,
    pub state: GroupState,
    /// The type of its current or last members.
    pub protocol_type: Option<ProtocolType>,
}

/// The details of a consumer group. Its offsets are fetched separately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub state: GroupState,
    /// Its newest generation.
    pub generation: GenerationId,
    /// The type of its current or last members.
    pub protocol_type: Option<ProtocolType>,
    /// The protocol that the members agreed on.
    pub protocol: Option<ProtocolName>,
    /// The member that assigns.
    pub leader: Option<MemberId>,
    /// Its members, by id.
    pub members: Vec<MemberDescription>,
}

/// The details of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDescription {
    pub id: MemberId,
    pub instance: Option<InstanceId>,
    /// The client behind it.
    pub client: Client,
    /// The topics that it reads, when known.
    pub subscription: Option<Vec<TopicId>>,
    /// Its metadata for the selected protocol.
    pub metadata: Bytes,
    pub assignment: Assignment,
    /// The generation that it has reached.
    pub epoch: GenerationId,
    /// `false` if it speaks the consumer protocol.
    pub is_classic: bool,
    /// What it asks of an incremental group.
    pub interest: Interest,
    /// The partitions that an incremental group is going to give it.
    pub target: Vec<TopicPartition>,
}
