//! The reasons for which a coordinator refuses a request. A refused request has no effect.
//!
//! Each operation has an enum; errors that several operations share have enums of their own. The names are Kafka's
//! where Kafka has one.

use highwater_types::shares::MEMORY_IS_SHORT;
use highwater_types::{TopicId, UserName};

use crate::consumer::ids::{GenerationId, GroupId, InstanceId, MemberId};
use crate::consumer::limits;

/// The reason that the sender of a request is not accepted as a member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemberError {
    /// The consumer group has no such member: it was removed, it left, or it never joined.
    #[error("group '{group}' has no member {}; join again", name_of(.member.as_ref(), .instance.as_ref()))]
    UnknownMember {
        group: GroupId,
        /// The id in the request.
        member: Option<MemberId>,
        /// The instance id in the request.
        instance: Option<InstanceId>,
    },
    /// Another client has replaced this static member.
    #[error(
        "instance '{instance}' of group '{group}' was fenced by a newer member; stop this one, or give it a unique \
         instance id"
    )]
    FencedInstance { group: GroupId, instance: InstanceId },
    /// The consumer group is in another generation.
    #[error("group '{group}' is in generation {current}, not in {given}; join again")]
    IllegalGeneration {
        group: GroupId,
        current: GenerationId,
        /// The generation in the request.
        given: GenerationId,
    },
    /// A member of the consumer protocol is in another epoch.
    #[error("the member of group '{group}' is in epoch {current}, not in {given}; try again after its next heartbeat")]
    StaleEpoch {
        group: GroupId,
        /// The epoch of the member.
        current: GenerationId,
        /// The epoch in the request.
        given: GenerationId,
    },
}

fn name_of(member: Option<&MemberId>, instance: Option<&InstanceId>) -> String {
    match (member, instance) {
        (Some(member), _) => format!("'{member}'"),
        (None, Some(instance)) => format!("instance '{instance}'"),
        (None, None) => "with an empty id".to_owned(),
    }
}

/// A fault of a request to join that does not depend on the state of the consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidJoin {
    #[error("it names no protocol")]
    NoProtocol,
    #[error("its {0} protocols exceed the limit of {max}", max = limits::MEMBER_PROTOCOLS_MAX)]
    TooManyProtocols(usize),
    #[error(
        "its metadata, subscription and partitions ({0} bytes) exceed the limit of {max} bytes",
        max = limits::MEMBER_BYTES_MAX
    )]
    TooLarge(usize),
    /// The server has to assign the partitions but does not have the requested assignor.
    #[error(
        "it names an assignor that this server does not support; use range, roundrobin, sticky or cooperative-sticky"
    )]
    UnknownAssignor,
    /// The server has to assign the partitions but does not know which topics the member reads.
    #[error("it has no subscription")]
    NoSubscription,
}

/// The reason for refusing a join.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// The sender is not accepted as a member.
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error("invalid request to join group '{group}': {reason}")]
    Invalid { group: GroupId, reason: InvalidJoin },
    /// The client has to repeat the request with this id.
    #[error("join group '{group}' again as member '{member}'")]
    MemberIdRequired {
        group: GroupId,
        /// The id, reserved for one session timeout.
        member: MemberId,
    },
    /// Its session timeout is out of bounds.
    #[error("session timeout must be between {min} and {max} ms, not {given}")]
    InvalidSessionTimeout {
        /// The requested timeout, in milliseconds.
        given: u32,
        /// The minimum.
        min: u32,
        /// The maximum.
        max: u32,
    },
    /// It has no protocol in common with the members, or another type.
    #[error(
        "the members of group '{0}' use a different protocol type or assignor; use one that all of them support, or \
         another group"
    )]
    InconsistentProtocol(GroupId),
    /// The consumer group has its maximum number of members.
    #[error("group '{group}' is full: it has reached the limit of {max} members")]
    GroupFull {
        group: GroupId,
        /// The maximum.
        max: usize,
    },
    /// The metadata of all members together is too large.
    #[error(
        "the total metadata of the members of group '{0}' exceeds the limit of {max} bytes",
        max = limits::GROUP_MEMBERS_BYTES_MAX
    )]
    GroupTooLarge(GroupId),
    /// The members read more partitions together than the server assigns.
    #[error(
        "group '{group}' subscribes to {count} partitions, which exceeds the limit of {}",
        limits::GROUP_PARTITIONS_MAX
    )]
    TooManyPartitions {
        group: GroupId,
        /// The number of partitions.
        count: usize,
    },
    /// The coordinator has its maximum number of consumer groups.
    #[error("the coordinator has reached the limit of {} groups; delete unused ones", limits::COORDINATOR_GROUPS_MAX)]
    TooManyGroups,
    #[error("a newer request from the same member to join group '{0}' replaced this one")]
    Superseded(GroupId),
}

/// The reason for refusing a sync.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SyncError {
    /// The sender is not accepted as a member.
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error("group '{0}' is rebalancing; join again")]
    RebalanceInProgress(GroupId),
    /// The sender expects another type or protocol.
    #[error("group '{0}' agreed on another protocol; join again")]
    InconsistentProtocol(GroupId),
    #[error(
        "the assignments of group '{group}' ({bytes} bytes) exceed the limit of {} bytes",
        limits::GROUP_ASSIGNMENTS_BYTES_MAX
    )]
    AssignmentsTooLarge {
        group: GroupId,
        /// Their size in bytes.
        bytes: usize,
    },
}

/// The reason for refusing a heartbeat. A member whose consumer group is rebalancing still counts as alive.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeartbeatError {
    /// The sender is not accepted as a member.
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error("group '{0}' is rebalancing; join again")]
    RebalanceInProgress(GroupId),
}

/// The reason for refusing a whole request to leave.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaveError {
    /// It names more members than a consumer group has.
    #[error("leave request with {0} members exceeds the limit of {max}", max = limits::GROUP_MEMBERS_MAX)]
    TooManyMembers(usize),
}

/// The reason for refusing a whole commit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The sender is not accepted as a member.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// The member is still joining, or the leader is assigning: no member can have read anything in this generation
    /// yet.
    #[error("group '{0}' is rebalancing; join again")]
    RebalanceInProgress(GroupId),
    /// The sender is not a member, and the consumer group has members.
    #[error("group '{0}' has members, and only they may commit; use another group, or stop them")]
    NotEmpty(GroupId),
    #[error("commit of {0} partitions exceeds the limit of {max}", max = limits::REQUEST_PARTITIONS_MAX)]
    TooManyPartitions(usize),
    /// The texts of all offsets together are too long.
    #[error(
        "commit metadata of {0} bytes in total exceeds the limit of {max} bytes",
        max = limits::COMMIT_METADATA_BYTES_MAX
    )]
    TooLarge(usize),
    /// The consumer group has its maximum number of offsets, or of bytes of text.
    #[error("group '{0}' has too many committed offsets; delete those of topics that it no longer reads")]
    GroupFull(GroupId),
    /// The coordinator has its maximum number of consumer groups.
    #[error("the coordinator has reached the limit of {} groups; delete unused ones", limits::COORDINATOR_GROUPS_MAX)]
    TooManyGroups,
}

/// The reason for refusing a request for one partition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OffsetError {
    /// The text of the offset is too long.
    #[error("offset metadata of {bytes} bytes exceeds the limit of {max} bytes")]
    MetadataTooLarge {
        /// Its length in bytes.
        bytes: usize,
        /// The maximum length.
        max: usize,
    },
    #[error("members of the group read topic {0}; stop them first")]
    Subscribed(TopicId),
}

/// The reason for refusing a fetch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    #[error("offset fetch of {0} partitions exceeds the limit of {max}", max = limits::REQUEST_PARTITIONS_MAX)]
    TooManyPartitions(usize),
}

/// The reason for refusing to describe a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DescribeError {
    /// The consumer group does not exist.
    #[error("there is no group '{0}'")]
    GroupNotFound(GroupId),
}

/// The reason for refusing to delete a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeleteGroupError {
    /// The consumer group does not exist.
    #[error("there is no group '{0}'")]
    GroupNotFound(GroupId),
    #[error("group '{0}' has members; stop them first")]
    NotEmpty(GroupId),
}

/// The reason for refusing a whole deletion of offsets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeleteOffsetsError {
    /// The consumer group does not exist.
    #[error("there is no group '{0}'")]
    GroupNotFound(GroupId),
    #[error("offset deletion of {0} partitions exceeds the limit of {max}", max = limits::REQUEST_PARTITIONS_MAX)]
    TooManyPartitions(usize),
}

/// The reason for refusing a seek.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SeekError {
    #[error("group '{0}' has members; stop them first, or force the seek, which makes them rejoin")]
    NotEmpty(GroupId),
    #[error("seek of {0} partitions exceeds the limit of {max}", max = limits::REQUEST_PARTITIONS_MAX)]
    TooManyPartitions(usize),
    /// The consumer group has its maximum number of offsets.
    #[error("group '{0}' has too many committed offsets; delete those of topics that it no longer reads")]
    GroupFull(GroupId),
    /// The coordinator has its maximum number of consumer groups.
    #[error("the coordinator has reached the limit of {} groups; delete unused ones", limits::COORDINATOR_GROUPS_MAX)]
    TooManyGroups,
}

/// The reason for refusing to remove a member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FenceError {
    /// The consumer group has no such member.
    #[error(transparent)]
    Member(#[from] MemberError),
}

/// A user has its share of a coordinator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRoom {
    #[error("group '{0}' cannot be created: user '{1}' has its share of the coordinator's groups; delete unused ones")]
    Groups(GroupId, UserName),
    #[error(
        "group '{0}' cannot grow: the groups of user '{1}' have their share of the coordinator's memory; delete unused \
         groups, or raise limits.memory_bytes"
    )]
    Memory(GroupId, UserName),
    /// The user has more than it may have while a node is short of memory.
    #[error("group '{0}' of user '{1}' cannot grow, because {MEMORY_IS_SHORT}")]
    MemoryShort(GroupId, UserName),
}
