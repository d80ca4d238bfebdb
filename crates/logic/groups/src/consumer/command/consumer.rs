//! The heartbeat of Kafka's consumer protocol (KIP-848), with which a member also joins, changes and leaves.

use highwater_types::{TopicId, TopicPartition};

use super::error::{JoinError, MemberError};
use crate::consumer::assignor::ServerAssignor;
use crate::consumer::ids::{GenerationId, GroupId, InstanceId, MemberId, RackId};
use crate::consumer::member::Client;

/// See [`Command::ConsumerHeartbeat`](super::Command::ConsumerHeartbeat).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerHeartbeat {
    pub group: GroupId,
    /// The id of the member. One that joins without an id gets one.
    pub member: Option<MemberId>,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// Its epoch, or [`GenerationId::JOINING`], [`GenerationId::LEAVING`] or [`GenerationId::AWAY`].
    pub epoch: GenerationId,
    /// The client behind the member.
    pub client: Client,
    /// The session timeout of the group, in milliseconds.
    pub session_timeout_ms: u32,
    /// The heartbeat interval of the group, in milliseconds.
    pub interval_ms: u32,
    /// What has changed since its last heartbeat.
    pub changes: ConsumerChanges,
}

impl ConsumerHeartbeat {
    /// Returns whether the member neither joins nor leaves.
    pub fn is_plain(&self) -> bool {
        self.epoch > GenerationId::JOINING
    }
}

/// The parts of a heartbeat that are `None` if they have not changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerChanges {
    /// The time in which the member has to release a partition, in milliseconds.
    pub rebalance_timeout_ms: Option<u32>,
    /// The names of the topics that it reads.
    pub topics: Option<Vec<String>>,
    /// A regular expression for further topics; empty for none.
    pub pattern: Option<String>,
    /// The topics that match its expression, and that it may see. The caller finds them for every heartbeat.
    pub matched: Vec<TopicId>,
    /// The assignor for which it votes.
    pub assignor: Option<ServerAssignor>,
    pub rack: Option<RackId>,
    /// The partitions that it reads.
    pub owned: Option<Vec<TopicPartition>>,
}

impl ConsumerChanges {
    /// Returns whether the member sends its whole state, as it does when it joins and after it has lost an answer.
    pub(crate) fn is_full(&self) -> bool {
        self.rebalance_timeout_ms.is_some() && (self.topics.is_some() || self.pattern.is_some()) && self.owned.is_some()
    }
}

/// The answer to a [`ConsumerHeartbeat`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerAnswer {
    pub member: MemberId,
    pub epoch: GenerationId,
    /// The time until its next heartbeat, in milliseconds.
    pub interval_ms: u32,
    /// The partitions that it may read, sorted; `None` if it knows them.
    pub assignment: Option<Vec<TopicPartition>>,
}

/// The reason for refusing a [`ConsumerHeartbeat`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConsumerError {
    /// The sender is not accepted as a member.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// The member, the consumer group or the coordinator would exceed a cap.
    #[error(transparent)]
    Limit(#[from] JoinError),
    /// The request contradicts itself, or lacks a part.
    #[error("invalid heartbeat for group '{group}': {reason}")]
    Invalid { group: GroupId, reason: &'static str },
    /// The consumer group does not exist, and the sender does not join.
    #[error("there is no group '{0}'")]
    GroupNotFound(GroupId),
    /// The group belongs to members that cannot share it with the sender.
    #[error("group '{0}' is used by another kind of client, or with a custom assignor; use another group")]
    OtherKind(GroupId),
    #[error("member '{member}' of group '{group}' is not in epoch {given}; give up all partitions and join again")]
    FencedEpoch {
        group: GroupId,
        member: MemberId,
        /// The epoch in the request.
        given: GenerationId,
    },
    /// Another member has this instance id, and has not left.
    #[error("instance '{instance}' of group '{group}' is in use; close its member, or wait until its session ends")]
    UnreleasedInstance { group: GroupId, instance: InstanceId },
}
