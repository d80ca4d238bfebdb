//! The errors of restores.

use std::path::PathBuf;

use highwater_bucket::BucketError;
use highwater_storage::{AppendError, FileError, LogError, OpenError, OpenLogError, SetIdentityError};
use highwater_tier::TierError;
use highwater_types::wire::DecodeError;

use crate::controller::ControllerError;
use crate::raft::CheckpointError;

/// The reason why something was not restored, or not stored for a restore.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    Bucket(#[from] TierError),
    /// An object that describes the cluster or a partition cannot be used.
    #[error(
        "the object {key} in the bucket cannot be read ({reason}): put a copy back, or restore with --skip-damaged"
    )]
    Damaged {
        /// The object.
        key: String,
        /// What is wrong with it.
        reason: String,
    },
    /// An object with the records of a compacted partition is missing or damaged.
    #[error(
        "the object {key} in the bucket cannot be read ({reason}): put a copy back, or delete it and restore again with \
         --skip-damaged"
    )]
    DamagedCopy { key: String, reason: String },
    /// An intact object has a content that this version does not know.
    #[error("the state in the bucket cannot be read: {0}")]
    Format(#[from] DecodeError),
    /// No cluster has stored its metadata there.
    #[error("the bucket {0} has no metadata of a cluster: check bucket.url")]
    NoCluster(String),
    #[error("{} belongs to a node already: restore into an empty data directory", .0.display())]
    NotEmpty(PathBuf),
    /// The partitions do not fit on the new nodes.
    #[error("each node would hold {0} replicas: add nodes, or raise limits.replicas")]
    TooManyReplicas(usize),
    /// A running node tries again until there is space.
    #[error("the disk is full: free space, or delete topics")]
    NoRoom,
    /// The same, for the bytes of a compacted partition.
    #[error("its {0} bytes would leave less free space than data.free_bytes_min: free space, or delete topics")]
    TooLarge(u64),
    /// The disk of the first node has no room for any partition.
    #[error("the disk of {} is full, and the bucket was not changed: free space, and restore again", .0.display())]
    FullDirectory(PathBuf),
    /// The controller refused the topic, or did not answer.
    #[error(transparent)]
    Controller(#[from] ControllerError),
    /// The data directory cannot be opened or written.
    #[error(transparent)]
    Disk(Box<dyn std::error::Error + Send + Sync>),
}

impl RestoreError {
    /// Replaces the advice to delete records, which nobody can follow before the partition has a leader.
    pub(super) fn of_copy(error: TierError) -> Self {
        match error {
            TierError::Missing { key } => Self::DamagedCopy { key, reason: "it is missing".to_owned() },
            TierError::Damaged { key, reason } => Self::DamagedCopy { key, reason },
            error => error.into(),
        }
    }
}

impl From<BucketError> for RestoreError {
    fn from(error: BucketError) -> Self {
        Self::Bucket(error.into())
    }
}

macro_rules! of_the_disk {
    ($($Error:ty),+) => {$(
        impl From<$Error> for RestoreError {
            fn from(error: $Error) -> Self {
                Self::Disk(Box::new(error))
            }
        }
    )+};
}

of_the_disk!(AppendError, CheckpointError, FileError, LogError, OpenError, OpenLogError, SetIdentityError);
