//! The errors of a reader.

use std::time::Duration;

use highwater_types::batch::BatchError;
use highwater_types::{ErrorCode, Offset, OffsetRange, PartitionId, TopicName};

use crate::error::{ConnectionError, Failure, ServerError};
use crate::request::RequestError;
use crate::topic_partition::TopicPartitionName;

/// The reason why a reader could not be opened, or why one of its partitions cannot be read.
///
/// After a retryable error the reader tries the partition again from the same position when it is polled. Any other
/// error stops that partition until [`Reader::seek`](crate::Reader::seek) restarts it. The other partitions continue in
/// both cases.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The topic, its partitions or a position could not be looked up.
    #[error("topic {topic:?}: {source}")]
    Topic {
        /// The topic.
        topic: String,
        /// The reason.
        source: RequestError,
    },
    /// The list of topics could not be read.
    #[error("could not list the topics: {0}")]
    Topics(RequestError),
    /// Neither a topic nor a pattern was given.
    #[error("nothing to read; name at least one topic or pattern")]
    Nothing,
    /// The offset does not exist: it was deleted by retention, or is not written yet.
    #[error("{topic}-{partition}: offset {offset} cannot be read{}", range_text(*offset, *valid))]
    OutOfRange {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The offset from which the reader wanted to read.
        offset: Offset,
        /// The offsets that can be read; the end is the high watermark, from where a reader waits for new records.
        valid: Option<OffsetRange>,
    },
    /// The server refused the request.
    #[error("{topic}-{partition}: {source}")]
    Refused {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The server's error.
        source: ServerError,
    },
    /// The partition could not be read for as long as the reader's retry timeout.
    #[error("{topic}-{partition}: not readable for {after:?}; the last failure was: {last}")]
    Unavailable {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The time that the reader has retried.
        after: Duration,
        /// The last failure.
        last: String,
    },
    /// The remote side is not a Highwater server, or denies access.
    #[error("{topic}-{partition}: {source}")]
    Rejected {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The error of the transport.
        source: ConnectionError,
    },
    /// A batch arrived damaged, or in a format that this version cannot read. None of its records was returned.
    #[error("{topic}-{partition}: the batch at offset {offset} cannot be read: {source}")]
    Batch {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The offset at which reading stopped.
        offset: Offset,
        /// The problem with the batch.
        source: BatchError,
    },
    /// A stored record, or the rest of its batch, cannot be decoded. The reader skips it and returns the next record
    /// when it is polled again.
    #[error("{topic}-{partition}: the record at offset {offset} cannot be read and is skipped: {source}")]
    Unreadable {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The first offset that is skipped.
        offset: Offset,
        /// The problem with the record.
        source: BatchError,
    },
    /// The reader does not read that partition.
    #[error("the reader does not read partition {partition} of topic {topic}")]
    NotAssigned {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
    },
}

fn range_text(offset: Offset, valid: Option<OffsetRange>) -> String {
    let Some(valid) = valid else { return String::new() };
    let mut text = if valid.start == valid.end {
        format!("; the partition is empty, and its next record gets offset {}", valid.end)
    } else {
        format!("; the readable offsets are {} up to {}", valid.start, valid.end)
    };
    if offset > valid.end {
        text.push_str("; each partition counts its own offsets, so select the partition that this offset belongs to");
    }
    text
}

impl ReadError {
    /// Returns whether the reader may continue when it is polled again.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Topic { source, .. } | Self::Topics(source) => source.is_retryable(),
            Self::Refused { source, .. } => source.retryable,
            Self::Unavailable { .. } | Self::Unreadable { .. } => true,
            Self::Nothing
            | Self::OutOfRange { .. }
            | Self::Rejected { .. }
            | Self::Batch { .. }
            | Self::NotAssigned { .. } => false,
        }
    }

    /// Returns the server's error code if the server refused the request.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Topic { source, .. } | Self::Topics(source) => source.code(),
            Self::OutOfRange { .. } => Some(ErrorCode::OffsetOutOfRange),
            Self::Refused { source, .. } => Some(source.code),
            _ => None,
        }
    }

    /// Returns the offsets that can be read, for [`ReadError::OutOfRange`].
    #[must_use]
    pub fn valid_range(&self) -> Option<OffsetRange> {
        match self {
            Self::OutOfRange { valid, .. } => *valid,
            _ => None,
        }
    }

    /// Converts a permanent failure.
    pub(super) fn from_failure(name: &TopicPartitionName, failure: Failure) -> Self {
        let TopicPartitionName { topic, partition } = name.clone();
        match failure {
            Failure::Server(source) => Self::Refused { topic, partition, source },
            Failure::Rejected(source) | Failure::Unsent(source) | Failure::Broken(source) => {
                Self::Rejected { topic, partition, source }
            }
        }
    }
}
