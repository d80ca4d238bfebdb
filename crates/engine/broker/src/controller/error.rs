//! The errors of the controller.

use highwater_metadata::CommandError;
use highwater_storage::ReserveError;
use highwater_types::{ErrorCode, NodeId};

use crate::decisions::Refusal;

/// An error of a command, or of finding out its outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControllerError {
    /// The command was refused. Nothing changed.
    #[error(transparent)]
    Refused(#[from] CommandError),
    /// This node does not lead the metadata group. Nothing changed.
    #[error("this node is not the cluster's controller{}; try again", hint(*leader))]
    NotController {
        /// The node that does, if known.
        leader: Option<NodeId>,
    },
    /// The leader of the metadata group refused the command. Nothing changed.
    #[error("{message}")]
    RefusedThere {
        /// The code that clients act on.
        code: ErrorCode,
        message: String,
    },
    /// The leader of the metadata group cannot be reached. Nothing changed.
    #[error("the cluster's controller, node {node}, cannot be reached ({reason}); try again")]
    Unreachable { node: NodeId, reason: String },
    #[error("the node is stopping; nothing was changed")]
    Stopped,
    /// The disk has no room for the change. Nothing changed.
    #[error("the disk is too full to change the cluster's metadata: {reason}; free space on it")]
    DiskFull {
        /// The message about the disk.
        reason: String,
    },
    /// The file of an idle log cannot be opened again. Nothing changed.
    #[error("{reason}")]
    NotOpened {
        /// The file, its error, and what to do.
        reason: String,
    },
    /// The leadership or the node was lost while the change was in progress.
    #[error("the change was in progress when the controller stopped or lost its leadership; check whether it was made")]
    OutcomeUnknown,
    /// The disk failed while the change was in progress.
    #[error("the disk of this node failed ({reason}); the change may or may not have been made")]
    StorageFailed { reason: String },
    /// The answer belongs to another kind of command, which is a bug.
    #[error("the controller sent a response of the wrong type; this is a bug")]
    WrongReply,
}

impl ControllerError {
    /// Returns the code that clients act on.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Refused(refusal) => refusal.code(),
            Self::NotController { leader: Some(_) } => ErrorCode::NotLeader,
            Self::RefusedThere { code, .. } => *code,
            Self::NotController { leader: None } | Self::Unreachable { .. } => ErrorCode::LeaderUnavailable,
            Self::Stopped => ErrorCode::ShuttingDown,
            Self::DiskFull { .. } => ErrorCode::DiskFull,
            Self::NotOpened { .. } => ErrorCode::Overloaded,
            Self::OutcomeUnknown => ErrorCode::OutcomeUnknown,
            Self::StorageFailed { .. } => ErrorCode::StorageFailed,
            Self::WrongReply => ErrorCode::Internal,
        }
    }

    /// Returns whether the same command may succeed later.
    pub fn is_retryable(&self) -> bool {
        self.code().is_retryable()
    }
}

impl From<Refusal> for ControllerError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NotLeader { leader } => Self::NotController { leader },
            Refusal::Stopped => Self::Stopped,
            Refusal::DiskFull { reason } => Self::DiskFull { reason },
            Refusal::NotOpened { reason } => Self::NotOpened { reason },
        }
    }
}

impl From<ReserveError> for ControllerError {
    fn from(error: ReserveError) -> Self {
        match error {
            ReserveError::Closed => Self::Stopped,
            // This command has written nothing yet, but earlier writes may be lost.
            ReserveError::Poisoned(poisoned) => Self::StorageFailed { reason: poisoned.reason().to_owned() },
            ReserveError::NotOpened(_) => Self::NotOpened { reason: error.to_string() },
            other => Self::DiskFull { reason: other.to_string() },
        }
    }
}

fn hint(leader: Option<NodeId>) -> String {
    leader.map_or_else(String::new, |leader| format!(" (node {leader} is)"))
}
