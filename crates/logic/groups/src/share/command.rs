//! Commands about share groups, their answers, and the reasons for a refusal.

use std::collections::BTreeSet;

use highwater_types::{ErrorCode, TopicId, TopicName};

use super::{Assignment, MEMBER_ID_BYTES_MAX, MEMBERS_MAX, Member, Rack, TOPICS_MAX};
use crate::consumer::command::GroupState;
use crate::consumer::limits::COORDINATOR_GROUPS_MAX;
use crate::consumer::{Client, GroupId, MemberId};

/// A command to a coordinator about its share groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Lists the groups.
    List,
    /// A request about one group.
    Group(GroupId, Request),
}

/// A request about one share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Adds a member, keeps it alive, or removes it.
    Heartbeat(Heartbeat),
    /// Describes the group.
    Describe,
    /// Returns the topics in which the group may have queues.
    Topics {
        /// Refuses a group with members.
        must_be_empty: bool,
    },
    /// Notes that a group without members gets queues in these topics. Creates the group if it is missing.
    AddTopics(Vec<TopicId>),
    /// Notes that the queues of a group without members are deleted in these topics.
    RemoveTopics(Vec<TopicId>),
    /// Deletes a group without members.
    Delete,
}

/// The heartbeat of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    pub member: MemberId,
    /// The epoch of the last answer, or [`Heartbeat::JOIN`], or [`Heartbeat::LEAVE`].
    pub epoch: i32,
    /// The rack; `None` if it has not changed.
    pub rack: Option<Rack>,
    /// The subscription; `None` if it has not changed.
    pub topics: Option<BTreeSet<TopicName>>,
    pub client: Client,
    /// The session timeout of the group, in milliseconds.
    pub session_timeout_ms: u32,
}

impl Heartbeat {
    /// The epoch with which a member joins.
    pub const JOIN: i32 = 0;
    /// The epoch with which it leaves.
    pub const LEAVE: i32 = -1;
}

impl Command {
    /// Returns whether the command has to be refused when the disk is full. Members stay alive then.
    pub const fn needs_space(&self) -> bool {
        match self {
            Self::List | Self::Group(_, Request::Describe | Request::Topics { .. }) => false,
            Self::Group(_, Request::Heartbeat(beat)) => beat.epoch == Heartbeat::LEAVE || beat.topics.is_some(),
            Self::Group(..) => true,
        }
    }
}

impl Request {
    /// Checks what does not depend on the group.
    pub(super) fn check(&self) -> Result<(), ShareError> {
        let topics = match self {
            Self::Heartbeat(beat) => match (beat.epoch, beat.topics.as_ref().map_or(0, BTreeSet::len)) {
                _ if beat.member.as_str().len() > MEMBER_ID_BYTES_MAX => return Err(ShareError::MemberIdTooLong),
                (epoch, _) if epoch < Heartbeat::LEAVE => return Err(ShareError::InvalidEpoch(epoch)),
                (Heartbeat::JOIN, 0) => return Err(ShareError::NoSubscription),
                (_, topics) => topics,
            },
            Self::AddTopics(topics) | Self::RemoveTopics(topics) => topics.len(),
            Self::Describe | Self::Topics { .. } | Self::Delete => 0,
        };
        if topics > TOPICS_MAX { Err(ShareError::TooManyTopics(topics)) } else { Ok(()) }
    }

    pub(super) const fn creates_group(&self) -> bool {
        matches!(self, Self::AddTopics(_) | Self::Heartbeat(Heartbeat { epoch: Heartbeat::JOIN, .. }))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The groups, sorted by id.
    List(Vec<(GroupId, GroupState)>),
    /// The heartbeat is accepted.
    Heartbeat {
        /// The epoch for the next one.
        epoch: i32,
        /// The partitions of the member; `None` if it knows them.
        assignment: Option<Assignment>,
    },
    /// The group.
    Describe(Description),
    Topics(BTreeSet<TopicId>),
    /// The group is changed.
    Done,
}

/// A share group with its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub state: GroupState,
    pub epoch: i32,
    /// Its members, sorted by id.
    pub members: Vec<MemberDescription>,
}

/// A member with its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDescription {
    pub member: Member,
    /// The epoch that it was last told.
    pub epoch: i32,
    /// Its partitions.
    pub assignment: Assignment,
}

/// The reason for refusing a command. A refused command has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareError {
    #[error("there is no share group '{0}'")]
    NotFound(GroupId),
    #[error("'{0}' is a consumer group, not a share group; use another name")]
    IsConsumerGroup(GroupId),
    /// A command for a consumer group names a share group.
    #[error("'{0}' is a share group, not a consumer group; manage it with `highwater queue` or kafka-share-groups.sh")]
    IsShareGroup(GroupId),
    /// A member of a consumer group tries to join a share group.
    #[error("'{0}' is a share group, which only share consumers can join; use another name")]
    NotForConsumers(GroupId),
    #[error("share group '{0}' has members; stop them first")]
    NotEmpty(GroupId),
    /// The member has left, or its session has ended.
    #[error("share group '{0}' has no member '{1}'; join again")]
    UnknownMember(GroupId, MemberId),
    #[error("share group '{0}' has not reached epoch {1}; join again")]
    FencedEpoch(GroupId, i32),
    #[error("share group '{0}' has reached the limit of {MEMBERS_MAX} members")]
    GroupFull(GroupId),
    #[error("the coordinator has reached the limit of {COORDINATOR_GROUPS_MAX} share groups; delete unused ones")]
    TooManyGroups,
    #[error("{0} topics exceed the limit of {TOPICS_MAX} in one request")]
    TooManyTopics(usize),
    #[error("the member id exceeds the limit of {MEMBER_ID_BYTES_MAX} bytes")]
    MemberIdTooLong,
    /// The epoch is below that for leaving.
    #[error("{0} is not a valid member epoch")]
    InvalidEpoch(i32),
    #[error("a member that joins must subscribe to at least one topic")]
    NoSubscription,
}

impl ShareError {
    /// Returns the error code for clients.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound(_) | Self::IsConsumerGroup(_) | Self::IsShareGroup(_) => ErrorCode::UnknownGroup,
            Self::NotForConsumers(_) => ErrorCode::InconsistentProtocol,
            Self::NotEmpty(_) => ErrorCode::GroupNotEmpty,
            Self::UnknownMember(..) => ErrorCode::UnknownMember,
            Self::FencedEpoch(..) => ErrorCode::IllegalGeneration,
            Self::GroupFull(_) | Self::TooManyGroups => ErrorCode::GroupLimit,
            Self::TooManyTopics(_) | Self::MemberIdTooLong | Self::InvalidEpoch(_) | Self::NoSubscription => {
                ErrorCode::InvalidRequest
            }
        }
    }
}
