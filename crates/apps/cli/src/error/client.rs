//! Errors of the client library, and the topic or group that the failed request was about.

use std::fmt;

use highwater_client::{ConnectError, ConsumeError, HealthError, ReadError, RequestError, SendAndWaitError, WorkError};
use highwater_types::{ErrorCode, TopicName};

use super::CliError;
use crate::queue::QueueName;

/// An error of the client library.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub(crate) enum ClientError {
    Connect(#[from] ConnectError),
    Health(#[from] HealthError),
    Request(#[from] RequestError),
    Read(#[from] ReadError),
    Consume(#[from] ConsumeError),
    Work(#[from] WorkError),
    Send(#[from] SendAndWaitError),
}

impl ClientError {
    /// Returns the server's error code, if the server refused the request.
    pub(super) fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Request(error) => error.code(),
            Self::Read(error) => error.code(),
            Self::Consume(error) => error.code(),
            Self::Work(error) => error.code(),
            Self::Connect(_) | Self::Health(_) | Self::Send(_) => None,
        }
    }

    /// Returns the start of the message. Only the error of a single request may not name its topic or group itself.
    pub(super) fn prefix(&self, subject: &Subject) -> String {
        let is_named = match subject {
            Subject::Topic(topic) => self.to_string().contains(&format!("'{topic}'")),
            Subject::Group(group, _) => self.to_string().contains(&format!("'{group}'")),
            Subject::Cluster | Subject::Queue(_) => false,
        };
        if matches!(self, Self::Request(_)) && !is_named { subject.to_string() } else { String::new() }
    }
}

/// The subject of a request.
#[derive(Clone, Debug)]
pub(crate) enum Subject {
    /// No particular topic or group.
    Cluster,
    Topic(TopicName),
    /// A consumer group, and the advice for the case that it has members although the request requires that it has
    /// none.
    Group(String, Option<&'static str>),
    Queue(QueueName),
}

impl Subject {
    /// Returns a consumer group as the subject.
    pub(crate) fn group(group: &str) -> Self {
        Self::Group(group.to_owned(), None)
    }
}

impl From<&TopicName> for Subject {
    fn from(topic: &TopicName) -> Self {
        Self::Topic(topic.clone())
    }
}

impl From<&QueueName> for Subject {
    fn from(queue: &QueueName) -> Self {
        Self::Queue(queue.clone())
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => Ok(()),
            Self::Topic(topic) => write!(f, "topic {topic}: "),
            Self::Group(group, _) => write!(f, "group {group}: "),
            Self::Queue(queue) => write!(f, "{queue}: "),
        }
    }
}

/// Adds to an error of the client library what the request was about.
pub(crate) trait About<T> {
    fn about(self, subject: impl Into<Subject>) -> Result<T, CliError>;
}

impl<T, E: Into<ClientError>> About<T> for Result<T, E> {
    fn about(self, subject: impl Into<Subject>) -> Result<T, CliError> {
        self.map_err(|error| CliError::Client { subject: subject.into(), source: Box::new(error.into()) })
    }
}

/// Errors of requests about no particular topic or group.
impl<E> From<E> for CliError
where
    ClientError: From<E>,
{
    fn from(error: E) -> Self {
        Self::Client { subject: Subject::Cluster, source: Box::new(error.into()) }
    }
}
