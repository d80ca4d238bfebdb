//! The errors of a queue. Refusals by the engine are part of its answers, not of these errors.

use highwater_groups::queue::GroupId;
use highwater_types::{ErrorCode, NodeId};

use crate::decisions::{Refusal, leader_hint};
use crate::state_memory::NoMemory;

/// The reason why a queue did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// This node does not lead the partition, or not yet. The request was not carried out.
    #[error("this node does not lead the partition{}", leader_hint(*leader))]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<NodeId>,
    },
    /// The node is stopping. The request was not carried out.
    #[error("the node is stopping")]
    Stopped,
    /// The disk has no room for the records of this request. The request was not carried out.
    #[error("the disk is full: {reason}")]
    DiskFull {
        /// The error of the disk.
        reason: String,
    },
    #[error(transparent)]
    NoMemory(#[from] NoMemory),
    /// The request was not carried out.
    #[error(
        "the queue groups of this user or topic have used up their share of memory; ack messages, drop dead letters or \
         delete groups, or raise limits.memory_bytes unless 'highwater cluster health' says that a node is short of memory"
    )]
    NoQueueMemory,
    /// The file of an idle log cannot be opened again. The request was not carried out.
    #[error("{reason}")]
    NotOpened {
        /// The file, its error, and what to do.
        reason: String,
    },
    /// The partition has no queue group of this name.
    #[error("this topic has no queue group '{group}'; create it with 'highwater queue set', or start a worker")]
    UnknownGroup { group: GroupId },
    /// The queues are copies of those of another cluster. The request was not carried out.
    #[error(
        "this cluster is a standby, so its queues deliver and change nothing; use its source, or run 'highwater mirror failover'"
    )]
    Standby,
    /// A setting is out of range. The request was not carried out.
    #[error("{reason}")]
    Config {
        /// The setting and its allowed range.
        reason: String,
    },
    /// The partition already has the most queue groups that it may have.
    #[error("the topic has reached the limit of {max} queue groups {whose}; delete one with 'highwater queue delete'")]
    TooManyGroups {
        /// The most queue groups of a topic.
        max: usize,
        /// Whom that limit is for.
        whose: &'static str,
    },
    #[error("the leader changed before the request was committed; it may or may not have been carried out")]
    OutcomeUnknown,
}

impl QueueError {
    /// Returns the error code that clients act on.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NotLeader { leader: Some(_) } => ErrorCode::NotLeader,
            Self::NotLeader { leader: None } => ErrorCode::LeaderUnavailable,
            Self::Stopped => ErrorCode::ShuttingDown,
            Self::DiskFull { .. } => ErrorCode::DiskFull,
            Self::NotOpened { .. } => ErrorCode::Overloaded,
            Self::UnknownGroup { .. } => ErrorCode::UnknownGroup,
            Self::Standby => ErrorCode::InvalidRequest,
            Self::Config { .. } => ErrorCode::InvalidConfig,
            Self::TooManyGroups { .. } | Self::NoMemory(_) | Self::NoQueueMemory => ErrorCode::GroupLimit,
            Self::OutcomeUnknown => ErrorCode::OutcomeUnknown,
        }
    }
}

impl From<Refusal> for QueueError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotLeader { leader } => Self::NotLeader { leader },
            Refusal::Stopped => Self::Stopped,
            Refusal::DiskFull { reason } => Self::DiskFull { reason },
            Refusal::NotOpened { reason } => Self::NotOpened { reason },
        }
    }
}
