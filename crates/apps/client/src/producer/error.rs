//! The errors of records that the producer did not accept, or accepted and could not store.

use std::sync::Arc;
use std::time::Duration;

use highwater_types::batch::BatchError;
use highwater_types::{ErrorCode, PartitionId, TopicName};

use super::delivery::Promise;
use crate::error::{ConnectionError, Failure, Outcome, ServerError};
use crate::request::RequestError;
use crate::topic_partition::TopicPartitionName;

/// The reason why the producer did not accept a record. The record was not sent, and will not be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The topic's partitions could not be looked up, for example because the topic does not exist.
    #[error("topic {topic}: {source}")]
    Topic {
        /// The topic.
        topic: Arc<str>,
        /// The reason.
        source: RequestError,
    },
    /// The topic does not have this partition.
    #[error("topic {topic} has partitions 0 to {}, not {partition}", count.saturating_sub(1))]
    UnknownPartition {
        /// The topic.
        topic: TopicName,
        /// The partition that the record names.
        partition: PartitionId,
        /// The topic's number of partitions.
        count: u32,
    },
    /// The record is larger than the producer's whole memory.
    #[error(
        "record of {bytes} bytes exceeds the producer's memory limit of {memory_bytes} bytes; raise `memory_bytes`"
    )]
    LargerThanMemory {
        /// The record's size in bytes.
        bytes: usize,
        /// The producer's memory in bytes.
        memory_bytes: usize,
    },
    /// The record exceeds a limit of the format.
    #[error(transparent)]
    Record(#[from] BatchError),
    /// The producer was closed.
    #[error("the producer is closed")]
    Closed,
}

impl SendError {
    /// Returns whether the same record may be accepted later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Topic { source, .. } => source.is_retryable(),
            _ => false,
        }
    }
}

/// The reason why an accepted record was not acknowledged.
///
/// The producer has already retried until the delivery timeout, if a retry could help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProduceError {
    /// The server refused the record.
    #[error("{topic}-{partition}: {source}; {outcome}")]
    Refused {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The server's error.
        source: ServerError,
        /// Tells whether the record may be stored; unknown if an earlier attempt broke before its answer.
        outcome: Outcome,
    },
    /// The record was not acknowledged within the delivery timeout.
    #[error("{topic}-{partition}: not acknowledged within {after:?}{}; {outcome}", last_failure_text(last.as_deref()))]
    TimedOut {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The delivery timeout.
        after: Duration,
        /// The last failure, as text; `None` if no attempt failed before the time was over.
        last: Option<Arc<str>>,
        /// Tells whether the record may be stored.
        outcome: Outcome,
    },
    /// The remote side is not a Highwater server or denies access; or, with [`Acks::None`](crate::Acks), the connection
    /// broke.
    #[error("{topic}-{partition}: {source}; {outcome}")]
    Connection {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The error of the transport.
        source: ConnectionError,
        /// Tells whether the record may be stored.
        outcome: Outcome,
    },
    /// The records could not be encoded as a batch: the codec failed, or the compressed batch exceeds the size limit.
    #[error("{topic}-{partition}: {source}")]
    Batch {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
        /// The error of the codec.
        source: BatchError,
    },
    /// The runtime stopped before the record was acknowledged.
    #[error("{topic}-{partition}: the runtime stopped before the record was acknowledged")]
    Abandoned {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionId,
    },
}

fn last_failure_text(last: Option<&str>) -> String {
    last.map_or_else(String::new, |last| format!("; the last failure was: {last}"))
}

impl ProduceError {
    /// Returns whether sending the record again may succeed. It may then be stored twice, unless
    /// [`outcome`](Self::outcome) returns [`Outcome::NotDone`].
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Refused { source, .. } => source.retryable,
            Self::TimedOut { .. } | Self::Abandoned { .. } => true,
            Self::Connection { outcome, .. } => *outcome == Outcome::Unknown,
            Self::Batch { .. } => false,
        }
    }

    /// Returns whether the record is certainly not stored, or may be stored.
    ///
    /// ```
    /// use highwater_client::{Outcome, ProduceError};
    /// fn advice(error: &ProduceError) -> &'static str {
    ///     match (error.is_retryable(), error.outcome()) {
    ///         (true, Outcome::NotDone) => "send it again",
    ///         (true, Outcome::Unknown) => "look first, or accept a duplicate",
    ///         (false, _) => "sending it again will not help",
    ///     }
    /// }
    /// # let _ = advice;
    /// ```
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Refused { outcome, .. } | Self::TimedOut { outcome, .. } | Self::Connection { outcome, .. } => {
                *outcome
            }
            Self::Batch { .. } => Outcome::NotDone,
            Self::Abandoned { .. } => Outcome::Unknown,
        }
    }

    /// Returns the server's error code if the server refused the record.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { source, .. } => Some(source.code),
            _ => None,
        }
    }

    /// Returns the error of records whose delivery timeout `after` is over.
    pub(super) fn timed_out(batch: &Promise, after: Duration, last: Option<&Failure>, outcome: Outcome) -> Self {
        let TopicPartitionName { topic, partition } = batch.name().clone();
        Self::TimedOut { topic, partition, after, last: last.map(|failure| failure.to_string().into()), outcome }
    }

    /// Converts the last failure of records that are no longer retried.
    pub(super) fn from_failure(batch: &Promise, failure: Failure, outcome: Outcome) -> Self {
        let TopicPartitionName { topic, partition } = batch.name().clone();
        match failure {
            Failure::Server(source) => Self::Refused { topic, partition, source, outcome },
            Failure::Unsent(source) | Failure::Broken(source) | Failure::Rejected(source) => {
                Self::Connection { topic, partition, source, outcome }
            }
        }
    }
}
