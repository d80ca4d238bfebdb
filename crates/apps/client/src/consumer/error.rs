//! The errors of a consumer.

use std::time::Duration;

use highwater_types::{ErrorCode, TopicNameError};

use crate::error::{ConnectionError, Failure, ServerError};
use crate::reader::ReadError;
use crate::topic_partition::TopicPartitionName;

/// The reason why a consumer could not be opened, cannot continue, or could not commit or seek.
///
/// Returned by the stream of [`Consumer`](crate::Consumer), it has these effects: after [`Self::Partition`] and
/// [`Self::Unreadable`] the other partitions continue, and the failed one continues after a seek; after
/// [`Self::PassedOver`] all partitions continue; after [`Self::Unavailable`] the next call waits until the group can be
/// reached again; after [`Self::UnknownTopic`] the other topics continue, and this one does once it is created; after any
/// other error the stream ends.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConsumeError {
    /// The settings are invalid. Nothing was sent.
    #[error("group {group:?} cannot be joined: {reason}")]
    Settings {
        /// The consumer group.
        group: String,
        /// The problem.
        reason: &'static str,
    },
    /// The name is not a valid topic name. Nothing was sent.
    #[error("{name:?} is not a valid topic name: {reason}")]
    InvalidTopicName {
        /// The name as it was given.
        name: String,
        /// The rule that the name breaks.
        reason: TopicNameError,
    },
    /// The consumer names a topic that does not exist.
    #[error("group {group:?} cannot read topic {topic}: {source}")]
    UnknownTopic {
        /// The consumer group.
        group: String,
        /// The topic.
        topic: String,
        /// The server's error. Its text names the most similar topic, if there is one.
        source: ServerError,
    },
    /// The group does not accept this member, or no longer does, and will not accept it again.
    #[error("group {group:?}: {source}")]
    Refused {
        /// The consumer group.
        group: String,
        /// The server's error.
        source: ServerError,
    },
    /// The remote side is not a Highwater server, or denies access.
    #[error("group {group:?}: {source}")]
    Rejected {
        /// The consumer group.
        group: String,
        /// The error of the transport.
        source: ConnectionError,
    },
    /// The group could not be reached for as long as the consumer's retry timeout.
    #[error("group {group:?} could not be reached for {after:?}; the last failure was: {last}")]
    Unavailable {
        /// The consumer group.
        group: String,
        /// The time that the consumer has retried.
        after: Duration,
        /// The last failure.
        last: String,
    },
    /// A partition cannot be read. It stays assigned to this consumer, and continues after a seek.
    #[error("{partition}: {source}; seek to continue with this partition")]
    Partition {
        /// The partition.
        partition: TopicPartitionName,
        /// The server's error.
        source: ServerError,
    },
    /// A batch arrived damaged, or in a format that this version cannot read. None of its records was returned; the
    /// partition continues after a seek.
    #[error("{source}; seek to continue with {partition}")]
    Unreadable {
        /// The partition.
        partition: TopicPartitionName,
        /// The problem with the batch, and its offset.
        source: Box<ReadError>,
    },
    /// A stored record, or the rest of its batch, cannot be decoded. The consumer skips it and returns the next record
    /// when it is polled again.
    #[error("{source}")]
    PassedOver {
        /// The partition.
        partition: TopicPartitionName,
        /// The problem with the record, and its offset.
        source: Box<ReadError>,
    },
    /// The partition is not assigned to this consumer.
    #[error("{partition} is not assigned to this consumer of group {group:?}")]
    NotAssigned {
        /// The consumer group.
        group: String,
        /// The partition.
        partition: TopicPartitionName,
    },
    /// Some offsets were refused; the other offsets of the same commit are committed.
    #[error("group {group:?}: {} offsets were not committed{}", refused.len(), first_refusal(refused))]
    CommitRefused {
        /// The consumer group.
        group: String,
        /// The refused partitions, and the reasons.
        refused: Vec<(TopicPartitionName, ServerError)>,
    },
    /// The commit failed as a whole.
    #[error("group {group:?}: the commit failed: {source}")]
    CommitFailed {
        /// The consumer group.
        group: String,
        /// The server's error; its outcome tells whether the commit may have taken effect.
        source: ServerError,
    },
    /// The position was not found; the partition continues where it was.
    #[error("{partition}: seeking failed: {source}")]
    SeekFailed {
        /// The partition.
        partition: TopicPartitionName,
        /// The server's error.
        source: ServerError,
    },
    /// The group considered this member dead while a call was waiting. Other members may read its partitions by now;
    /// this consumer has joined again as a new member.
    #[error("group {group:?} has reassigned this member's partitions; the operation was not carried out")]
    MembershipLost {
        /// The consumer group.
        group: String,
    },
    /// The consumer could not leave the group in time. The group considers it dead after the session timeout.
    #[error(
        "group {group:?} could not be left within {after:?}: the last records may not be committed, and the \
        partitions go to other members only after the session timeout"
    )]
    NotLeft {
        /// The consumer group.
        group: String,
        /// The time that the consumer waited.
        after: Duration,
    },
    /// The consumer has ended; an error that it returned before contains the reason.
    #[error("the consumer of group {group:?} has ended")]
    Ended {
        /// The consumer group.
        group: String,
    },
}

fn first_refusal(refused: &[(TopicPartitionName, ServerError)]) -> String {
    refused.first().map_or_else(String::new, |(partition, error)| format!("; the first is {partition}: {error}"))
}

impl ConsumeError {
    /// Returns whether the same call may succeed later: reading on, committing or seeking.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unavailable { .. } | Self::MembershipLost { .. } | Self::PassedOver { .. } => true,
            Self::CommitRefused { refused, .. } => refused.iter().all(|(_, error)| error.retryable),
            Self::CommitFailed { source, .. } | Self::SeekFailed { source, .. } => source.retryable,
            _ => false,
        }
    }

    /// Returns the server's error code if the server refused the operation.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::UnknownTopic { source, .. }
            | Self::Refused { source, .. }
            | Self::Partition { source, .. }
            | Self::CommitFailed { source, .. }
            | Self::SeekFailed { source, .. } => Some(source.code),
            Self::CommitRefused { refused, .. } => refused.first().map(|(_, error)| error.code),
            _ => None,
        }
    }

    /// Converts a permanent failure of the session.
    pub(super) fn from_failure(group: &str, failure: Failure) -> Self {
        let group = group.to_owned();
        match failure {
            Failure::Server(source) => Self::Refused { group, source },
            Failure::Rejected(source) | Failure::Unsent(source) | Failure::Broken(source) => {
                Self::Rejected { group, source }
            }
        }
    }
}
