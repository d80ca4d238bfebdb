//! The errors of a queue worker.

use std::time::Duration;

use highwater_types::{ErrorCode, TopicNameError};

use crate::error::{ConnectionError, Failure, ServerError};
use crate::request::RequestError;

/// The reason why a worker could not start or continue. The server has given its messages to other workers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WorkError {
    /// The settings are invalid. Nothing was sent.
    #[error("a worker of group {group:?} cannot start: {reason}")]
    Settings {
        /// The queue group.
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
    /// The server refuses this worker: the topic or queue group does not exist, or a name is invalid.
    #[error("queue {topic} of group {group:?}: {source}")]
    Refused {
        /// The topic.
        topic: String,
        /// The queue group.
        group: String,
        /// The server's error.
        source: ServerError,
    },
    /// The remote side is not a Highwater server, or denies access.
    #[error("queue {topic} of group {group:?}: {source}")]
    Rejected {
        /// The topic.
        topic: String,
        /// The queue group.
        group: String,
        /// The error of the transport.
        source: ConnectionError,
    },
    /// No server could be reached for as long as the retry timeout.
    #[error("queue {topic} of group {group:?} could not be reached for {after:?}; the last failure was: {last}")]
    Unavailable {
        /// The topic.
        topic: String,
        /// The queue group.
        group: String,
        /// The time that the worker has retried.
        after: Duration,
        /// The last failure.
        last: String,
    },
    /// The operating system refused the signal handler of `stop_on_signal`. Nothing was sent.
    #[error("the worker cannot listen for signals: {reason}")]
    Signals {
        /// The error of the operating system.
        reason: String,
    },
    /// The check whether the queue is empty failed.
    #[error("queue {topic} of group {group:?}: could not check whether it is empty: {source}")]
    Counts {
        /// The topic.
        topic: String,
        /// The queue group.
        group: String,
        /// The reason.
        source: RequestError,
    },
}

impl WorkError {
    /// Returns whether a new worker may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unavailable { .. } => true,
            Self::Refused { source, .. } => source.retryable,
            Self::Counts { source, .. } => source.is_retryable(),
            Self::Settings { .. } | Self::InvalidTopicName { .. } | Self::Rejected { .. } | Self::Signals { .. } => {
                false
            }
        }
    }

    /// Returns the server's error code if the server refused the worker.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { source, .. } => Some(source.code),
            Self::Counts { source, .. } => source.code(),
            _ => None,
        }
    }

    /// Converts a permanent failure.
    pub(super) fn from_failure(topic: String, group: String, failure: Failure) -> Self {
        match failure {
            Failure::Server(source) => Self::Refused { topic, group, source },
            Failure::Rejected(source) | Failure::Unsent(source) | Failure::Broken(source) => {
                Self::Rejected { topic, group, source }
            }
        }
    }
}
