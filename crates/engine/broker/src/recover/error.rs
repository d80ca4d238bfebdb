//! The errors of a recovery.

use highwater_storage::{AppendError, FileError, LogError, OpenError, OpenLogError, ReadError};
use highwater_types::wire;

use crate::raft::{ApplyError, CheckpointError, DecodeError, RestoreError};

/// The reason why a recovery stopped. It can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The directory is in use, newer or missing.
    #[error(transparent)]
    Open(OpenError),
    #[error(
        "{} is damaged or missing, and belongs to no single log, so this command cannot repair it; see docs/operate/recovery.md, \
         \"A disk damaged something\"",
        .0.display()
    )]
    SharedFile(std::path::PathBuf),
    /// The manifest of a tiered partition cannot be read.
    #[error(
        "{of} has records in a bucket, which cannot be read: {reason}. Use the node's settings and credentials, or give up \
         what only the bucket knows with --without-bucket"
    )]
    Bucket {
        /// The partition.
        of: String,
        reason: String,
    },
    /// The disk has no room for the new log.
    #[error("a copy of {of} needs {needed} bytes, and the disk has {free}; free space, or move the data directory")]
    NoSpace {
        /// The owner of the log.
        of: String,
        /// The size of the log.
        needed: u64,
        /// The free space.
        free: u64,
    },
    /// The surveys do not fit each other or this directory.
    #[error("{0}")]
    Surveys(String),
    /// A file cannot be read or written, or has a newer format.
    #[error(transparent)]
    Data(Box<dyn std::error::Error + Send + Sync>),
}

impl From<OpenError> for RecoverError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Missing(file) | OpenError::File(FileError::Damaged { file, .. }) => Self::SharedFile(file),
            error => Self::Open(error),
        }
    }
}

macro_rules! errors_of_data {
    ($($error:ty),*) => {$(
        impl From<$error> for RecoverError {
            fn from(error: $error) -> Self {
                Self::Data(Box::new(error))
            }
        }
    )*};
}

errors_of_data! { FileError, OpenLogError, LogError, ReadError, AppendError }
errors_of_data! { CheckpointError, DecodeError, ApplyError, RestoreError, wire::DecodeError }
