//! The errors of opening and maintaining a replica.

use std::fmt::Display;

use highwater_storage::{LogError, ReserveError};
use highwater_types::EntryId;

use super::Replica;
use super::maintenance::TRIM_TIMEOUT;
use crate::raft::checkpoint::CheckpointError;

/// An error of opening a replica, or of an operation on it.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// Its checkpoint cannot be read, does not fit its log, or was not written.
    #[error("group {group}: {reason}")]
    Checkpoint {
        /// The name of the Raft group.
        group: String,
        #[source]
        reason: CheckpointError,
    },
    #[error("group {group}: its log failed")]
    Log {
        /// The name of the Raft group.
        group: String,
        #[source]
        reason: LogError,
    },
    /// openraft refused to start, or stopped.
    #[error("group {group}: {reason}")]
    Raft {
        /// The name of the Raft group.
        group: String,
        /// openraft's message.
        reason: String,
    },
    /// The Raft group has members already, or this node is not among the given ones.
    #[error("group {group} cannot be initialized: {reason}")]
    Initialize {
        /// The name of the Raft group.
        group: String,
        reason: String,
    },
    /// The log cannot take the first entries.
    #[error("group {group} cannot be initialized: {reason}")]
    Reserve {
        /// The name of the Raft group.
        group: String,
        reason: ReserveError,
    },
    /// The log was not purged up to the boundary in time.
    #[error("group {group}: the log was not trimmed to entry {boundary} within {} s", TRIM_TIMEOUT.as_secs())]
    NotTrimmed {
        /// The name of the Raft group.
        group: String,
        boundary: EntryId,
    },
}

impl ReplicaError {
    /// Returns whether the operation can succeed once the disk has free space.
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Reserve { reason: ReserveError::NoSpace(_), .. } | Self::Log { reason: LogError::NoSpace(_), .. } => {
                true
            }
            Self::Checkpoint { reason, .. } => reason.is_disk_full(),
            _ => false,
        }
    }
}

impl Replica {
    pub(super) fn raft_error(&self, reason: &impl Display) -> ReplicaError {
        ReplicaError::Raft { group: self.0.group.clone(), reason: reason.to_string() }
    }

    pub(super) fn checkpoint_error(&self, reason: CheckpointError) -> ReplicaError {
        ReplicaError::Checkpoint { group: self.0.group.clone(), reason }
    }

    pub(super) fn initialize_error(&self, reason: &impl Display) -> ReplicaError {
        ReplicaError::Initialize { group: self.0.group.clone(), reason: reason.to_string() }
    }
}
