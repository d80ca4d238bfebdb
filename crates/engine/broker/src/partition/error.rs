//! The errors of appends, reads and deletions in a partition, and the codes that clients get for them.

use highwater_types::{ErrorCode, NodeId, Offset, OffsetRange};

use super::idempotency_keys::KEYS_MAX;
use super::producers::SequenceError;
use crate::disk_gate::NoRoom;
use crate::state_memory::NoMemory;

/// The reason why a batch was not appended, or may not have been.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// This replica does not lead the partition. Nothing was stored.
    #[error("this node does not lead the partition{}: refresh the metadata", hint(*leader))]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<NodeId>,
    },
    /// An earlier batch was refused or is undecided and has to come first. Nothing was stored.
    #[error("an earlier batch was refused or its outcome is still unknown: send both again, in order")]
    OutOfTurn,
    /// An idempotent batch is a duplicate, out of order or fenced. This attempt stored nothing.
    #[error(transparent)]
    Sequence(#[from] SequenceError),
    /// The idempotency key belongs to other records. Nothing was stored.
    #[error("this idempotency key was used for different content: use a unique key for each request")]
    KeyReused,
    /// The table of idempotency keys is full of recent ones. Nothing was stored.
    #[error(
        "the partition has reached the limit of {KEYS_MAX} recent idempotency keys: retry later, or add partitions"
    )]
    TooManyKeys,
    /// There is no memory for a new idempotency key.
    #[error(transparent)]
    NoMemory(#[from] NoMemory),
    /// The transaction of the batch is not open here. Nothing was stored. Its coordinator tells a retry why.
    #[error("the transaction of this batch is not open in the partition: send the batch again")]
    NoTransaction,
    /// The partition has as many open transactions as it can have. Nothing was stored.
    #[error("the partition has too many open transactions: retry later")]
    TooManyTransactions,
    /// Free disk space is below the configured floor, or the topic has its share of it. Nothing was stored.
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
    /// The disk has no room for the batch. Nothing was stored.
    #[error("not enough disk space to append {bytes} bytes: {reason}")]
    DiskFull {
        /// The size of the refused batches.
        bytes: u64,
        /// The error of the disk.
        reason: String,
    },
    /// The file of an idle log cannot be opened again. Nothing was stored.
    #[error("{reason}")]
    NotOpened {
        /// The file, its error, and what to do.
        reason: String,
    },
    /// The partition is stopping and takes no more batches. Nothing was stored.
    #[error("the partition is stopping; nothing was stored")]
    Stopped,
    /// The batch was in flight when leadership was lost or the node stopped: it may or may not be stored.
    #[error("leadership changed or the node stopped before the batch was committed; it may or may not be stored")]
    OutcomeUnknown,
    #[error("the disk of this node failed ({reason}); the batch may or may not be stored")]
    StorageFailed {
        /// The operation that failed, and its error.
        reason: String,
    },
}

impl AppendError {
    /// Returns the error code that clients act on.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NotLeader { leader: Some(_) } => ErrorCode::NotLeader,
            Self::NotLeader { leader: None } | Self::NoTransaction | Self::OutOfTurn => ErrorCode::LeaderUnavailable,
            Self::KeyReused => ErrorCode::InvalidRequest,
            Self::TooManyTransactions | Self::TooManyKeys | Self::NoMemory(_) | Self::NotOpened { .. } => {
                ErrorCode::Overloaded
            }
            Self::Sequence(refusal) => refusal.code(),
            Self::DiskFull { .. } | Self::NoRoom(_) => ErrorCode::DiskFull,
            Self::Stopped => ErrorCode::ShuttingDown,
            Self::OutcomeUnknown => ErrorCode::OutcomeUnknown,
            Self::StorageFailed { .. } => ErrorCode::StorageFailed,
        }
    }

    /// Returns whether sending the same batch again may succeed.
    pub const fn is_retryable(&self) -> bool {
        self.code().is_retryable()
    }

    /// Returns whether this refusal assumed that the batches in flight get stored.
    pub(super) const fn assumes_success_in_flight(&self) -> bool {
        matches!(self, Self::Sequence(_) | Self::KeyReused)
    }
}

/// The reason why records were not deleted, or may not have been.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeleteError {
    /// This replica does not lead the partition. Nothing was deleted.
    #[error("this node does not lead the partition{}: refresh the metadata", hint(*leader))]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<NodeId>,
    },
    /// The partition does not reach up to this offset. Nothing was deleted.
    #[error("offset {offset} is out of range: the partition holds {} up to but not including {}", valid.start, valid.end)]
    OffsetOutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The offsets that the partition holds.
        valid: OffsetRange,
    },
    /// The disk has no room for the entry that records the deletion. Nothing was deleted.
    #[error("not enough disk space to record the deletion: {reason}")]
    DiskFull {
        /// The error of the disk.
        reason: String,
    },
    /// The file of an idle log cannot be opened again. Nothing was deleted.
    #[error("{reason}")]
    NotOpened {
        /// The file, its error, and what to do.
        reason: String,
    },
    #[error("the partition is stopping; nothing was deleted")]
    Stopped,
    /// The deletion was in flight when leadership was lost or the node stopped: the records may or may not be deleted.
    #[error("leadership changed or the node stopped before the deletion was committed; it may or may not be done")]
    OutcomeUnknown,
}

impl DeleteError {
    /// Returns the error code that clients act on.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NotLeader { leader: Some(_) } => ErrorCode::NotLeader,
            Self::NotLeader { leader: None } => ErrorCode::LeaderUnavailable,
            Self::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            Self::DiskFull { .. } => ErrorCode::DiskFull,
            Self::NotOpened { .. } => ErrorCode::Overloaded,
            Self::Stopped => ErrorCode::ShuttingDown,
            Self::OutcomeUnknown => ErrorCode::OutcomeUnknown,
        }
    }
}

/// The reason why records were not read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// This replica does not lead the partition, or cannot confirm its high watermark.
    #[error("this node does not lead the partition{}: refresh the metadata", hint(*leader))]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<NodeId>,
    },
    /// The offset was removed by retention or a deletion, or does not exist yet.
    #[error("offset {offset} is out of range: the partition holds {} up to but not including {}", valid.start, valid.end)]
    OffsetOutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The offsets that the partition holds.
        valid: OffsetRange,
    },
    /// The log could not be read. Damaged data is never served.
    #[error("the partition's log {}", unreadable(.0))]
    Storage(#[source] highwater_storage::ReadError),
    /// The records are only in the bucket, and could not be read there.
    #[error(transparent)]
    Bucket(#[from] highwater_tier::TierError),
    /// The records are only in the bucket, and the reader could not wait for them. Their download continues.
    #[error("the records have not arrived from the bucket yet; retry")]
    Downloading,
    #[error("the partition is stopping")]
    Stopped,
}

impl ReadError {
    /// Returns whether the bucket or damage is the cause. Other records can still be read, these may be readable later,
    /// and health names a cause that lasts.
    pub const fn is_of_these_records(&self) -> bool {
        matches!(self, Self::Bucket(_) | Self::Downloading | Self::Storage(highwater_storage::ReadError::Corrupt(_)))
    }

    /// Returns the error code that clients act on.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::NotLeader { leader: Some(_) } => ErrorCode::NotLeader,
            Self::NotLeader { leader: None } => ErrorCode::LeaderUnavailable,
            Self::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            Self::Storage(_) => ErrorCode::StorageFailed,
            Self::Bucket(error) if error.is_damage() => ErrorCode::StorageFailed,
            Self::Bucket(_) | Self::Downloading => ErrorCode::BucketUnavailable,
            Self::Stopped => ErrorCode::ShuttingDown,
        }
    }

    /// Returns whether the same read may succeed later.
    pub const fn is_retryable(&self) -> bool {
        self.code().is_retryable()
    }
}

fn unreadable(error: &highwater_storage::ReadError) -> String {
    match error {
        highwater_storage::ReadError::Corrupt(damage) => format!(
            "is damaged at byte {} of {}; 'highwater cluster health' says what to do",
            damage.position,
            damage.file.display()
        ),
        error => format!("cannot be read at this offset: {error}"),
    }
}

fn hint(leader: Option<NodeId>) -> String {
    leader.map_or_else(String::new, |leader| format!(" (node {leader} does)"))
}
