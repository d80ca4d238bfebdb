//! The errors of starting a node.

use std::path::PathBuf;

use highwater_storage::{FileError, OpenError, OpenLogError, REPLACE_THE_NODE, SetIdentityError};
use highwater_types::{ClusterId, TopicName, TopicPartition};

use super::formation::FormationError;
use super::supervise::NodeFailure;
use crate::controller::ControllerError;
use crate::raft::ReplicaError;

/// An error that keeps a node from starting. The data on its disk is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be opened: in use, newer, damaged, or not accessible.
    #[error(transparent)]
    DataDir(#[from] OpenError),
    /// A file of the data directory cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The identity of the node cannot be written.
    #[error(transparent)]
    Identity(#[from] SetIdentityError),
    /// The node got no place in a cluster.
    #[error(transparent)]
    Formation(#[from] FormationError),
    #[error("the node failed while it started: {0}")]
    Failed(NodeFailure),
    #[error("the start was interrupted: the process is shutting down")]
    Interrupted,
    /// The log of the metadata or of a partition cannot be opened, most often because it is damaged.
    #[error("the log of {of} cannot be opened: {cause}")]
    Log {
        /// The owner of the log.
        of: GroupName,
        /// The reason.
        cause: Box<OpenLogError>,
    },
    /// The partition is created once the disk has space.
    #[error("{0} cannot be created, because the disk is full; free space, or delete topics")]
    NoRoom(GroupName),
    /// The restore that prepared the data directory did not finish.
    #[error("the restore into {} was interrupted; run 'highwater restore --from-bucket' again", .0.display())]
    UnfinishedRestore(PathBuf),
    /// The log of a restored partition cannot be begun.
    #[error("{of} cannot be restored: {cause}")]
    Restore {
        /// The partition.
        of: GroupName,
        /// The reason.
        cause: Box<crate::restore::RestoreError>,
    },
    #[error(
        "the log of {of} is missing: {} is gone, although this node has voted with it{}; if it was moved, put it back, \
         but {REPLACE_THE_NODE}",
        folder.display(),
        if *count > 1 { format!(" ({count} logs are missing in all)") } else { String::new() }
    )]
    LogMissing {
        /// The owner of the log.
        of: GroupName,
        /// The folder in which it should be.
        folder: PathBuf,
        /// The number of missing logs, including this one.
        count: usize,
    },
    #[error("the Raft group of {of} cannot be started: {cause}")]
    Group {
        /// The owner of the Raft group.
        of: GroupName,
        /// The reason.
        cause: Box<ReplicaError>,
    },
    #[error(
        "the cluster's metadata is empty, although there are {logs} partition logs beside it: {} is empty; \
         {REPLACE_THE_NODE}",
        folder.display()
    )]
    MetadataLost {
        /// The number of these logs.
        logs: usize,
        /// The folder of the metadata's log.
        folder: PathBuf,
    },
    /// The metadata belongs to another cluster than the data directory.
    #[error("the data directory belongs to cluster {expected}, its metadata to cluster {found}")]
    WrongCluster {
        /// The cluster of the data directory.
        expected: ClusterId,
        /// The cluster of the metadata.
        found: ClusterId,
    },
    #[error("the metadata group has no leader after {seconds} s")]
    NoController {
        /// The time that was waited.
        seconds: u64,
    },
    /// The node could not register itself in the metadata.
    #[error("this node cannot be registered in the cluster's metadata: {0}")]
    Register(ControllerError),
}

impl StartError {
    /// Returns whether another attempt can succeed once the disk has free space.
    pub(super) fn is_disk_full(&self) -> bool {
        match self {
            Self::NoRoom(_) => true,
            Self::File(error) => error.is_disk_full(),
            Self::Log { cause, .. } => matches!(&**cause, OpenLogError::File(error) if error.is_disk_full()),
            Self::Group { cause, .. } => cause.is_disk_full(),
            _ => false,
        }
    }
}

/// The owner of a log or a Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupName {
    /// The cluster's metadata.
    Metadata,
    Partition {
        topic: TopicName,
        /// The topic's ID and the partition.
        id: TopicPartition,
    },
}

impl std::fmt::Display for GroupName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Metadata => f.write_str("the cluster's metadata"),
            Self::Partition { topic, id } => write!(f, "partition {} of topic '{topic}'", id.partition),
        }
    }
}
