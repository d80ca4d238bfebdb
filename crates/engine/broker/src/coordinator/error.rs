//! The errors of a coordinator. Refusals by the engine are part of its answers, not of these errors.

use highwater_types::{ErrorCode, NodeId};

use crate::decisions::{Refusal, leader_hint};

/// The reason why a coordinator did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CoordinatorError {
    /// This node does not lead the coordinator, or not yet. The request was not carried out.
    #[error("this node does not coordinate the group{}", leader_hint(*leader))]
    NotCoordinator {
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
    /// The file of an idle log cannot be opened again. The request was not carried out.
    #[error("{reason}")]
    NotOpened {
        /// The file, its error, and what to do.
        reason: String,
    },
    /// The coordinator may have moved to another node. The request may or may not have been carried out.
    #[error(
        "the group's coordinator changed before the request was committed; it may or may not have been carried out"
    )]
    OutcomeUnknown,
}

impl CoordinatorError {
    /// Returns the error code that clients act on.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NotCoordinator { leader: Some(_) } => ErrorCode::NotLeader,
            Self::NotCoordinator { leader: None } => ErrorCode::LeaderUnavailable,
            Self::Stopped => ErrorCode::ShuttingDown,
            Self::DiskFull { .. } => ErrorCode::DiskFull,
            Self::NotOpened { .. } => ErrorCode::Overloaded,
            Self::OutcomeUnknown => ErrorCode::OutcomeUnknown,
        }
    }
}

impl From<Refusal> for CoordinatorError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotLeader { leader } => Self::NotCoordinator { leader },
            Refusal::Stopped => Self::Stopped,
            Refusal::DiskFull { reason } => Self::DiskFull { reason },
            Refusal::NotOpened { reason } => Self::NotOpened { reason },
        }
    }
}
