//! Single requests with one answer: timeouts, the choice of the next server, and safe retries.
//!
//! Invariant: a request that is not idempotent is retried only while it is certain that it had no effect.

mod methods;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_proto::untyped::{self, AnyRequest, UntypedCodec};
use highwater_types::{ErrorCode, TopicName, TopicNameError, limits};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Status};

use crate::channel::Channel;
use crate::client::{ConnectError, Shared};
use crate::clock;
use crate::error::{ConnectionError, Failure, Outcome, ServerError};
use crate::event::Subject;
use crate::leader_locator::LeaderLocator;

pub(crate) use self::methods::{DropDead, UnaryRequest};

/// Tells when a request may be sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    /// The request is idempotent: retry after any temporary failure.
    Idempotent,
    /// The request changes something: retry only if it certainly had no effect.
    OnlyIfNotDone,
}

impl RetryPolicy {
    pub(crate) fn idempotent_if(is_idempotent: bool) -> Self {
        if is_idempotent { Self::Idempotent } else { Self::OnlyIfNotDone }
    }
}

/// Sends one request, and retries it where that is safe, possibly at another server, until the request timeout is over.
pub(crate) async fn request<R: UnaryRequest>(
    shared: &Shared,
    retry: RetryPolicy,
    message: R,
) -> Result<R::Answer, RequestError> {
    request_within(shared, shared.request_timeout, Duration::ZERO, retry, message).await
}

/// Does the same as [`request`] within another timeout, for a request whose answer the server may delay by `wait`.
pub(crate) async fn request_within<R: UnaryRequest>(
    shared: &Shared,
    timeout: Duration,
    wait: Duration,
    retry: RetryPolicy,
    message: R,
) -> Result<R::Answer, RequestError> {
    let (server, answer) = exchange(shared, [timeout, wait], retry, R::PATH, message.erased()).await?;
    untyped::decode(answer).map_err(|status| Failure::from_status(&server, &status).into())
}

/// The server that answered, and the bytes of its answer.
type Answer = (Arc<str>, Bytes);

/// Not generic, and boxed, so that it is compiled once and not for each method in each program.
fn exchange<'a>(
    shared: &'a Shared,
    [timeout, wait]: [Duration; 2],
    retry: RetryPolicy,
    path: &'static str,
    message: AnyRequest,
) -> BoxFuture<'a, Result<Answer, RequestError>> {
    Box::pin(with_retries(shared, [timeout, wait], retry, path, message))
}

async fn with_retries(
    shared: &Shared,
    [timeout, wait]: [Duration; 2],
    retry: RetryPolicy,
    path: &'static str,
    message: AnyRequest,
) -> Result<Answer, RequestError> {
    let deadline = clock::now() + timeout;
    let mut locator = LeaderLocator::new(&shared.connections, Subject::whole("the cluster"));
    locator.is_silent = !shared.reports_delays;
    // The latest attempt that may have changed something. A later refusal does not undo it.
    let mut undecided: Option<Failure> = None;
    loop {
        let server = locator.route().server;
        let reporter = locator.start_attempt(&server).later_by(wait);
        let channel = shared.connections.channel(&server)?;
        let sending = async {
            shared.connections.ensure_reachable(&server).await.map_err(Failure::Unsent)?;
            send(channel, path, Arc::clone(&message)).await.map_err(|status| Failure::from_status(&server, &status))
        };
        let failure = match reporter.observe(tokio::time::timeout_at(deadline, sending)).await {
            Ok(Ok(answer)) => return Ok((server, answer)),
            Ok(Err(failure)) => failure,
            Err(_) => return Err(RequestError::TimedOut { after: timeout, server, outcome: Outcome::Unknown }),
        };
        if failure.outcome() == Outcome::Unknown && !highwater_proto::is_read_only(path) {
            undecided = Some(failure.clone());
        }
        let may_retry = retry == RetryPolicy::Idempotent || failure.outcome() == Outcome::NotDone;
        if !failure.is_retryable() || !may_retry {
            return Err(undecided.unwrap_or(failure).into());
        }
        tracing::debug!(%server, %failure, "a request failed and will be retried");
        let pause = locator.on_failure(&server, &failure);
        if clock::now() + pause >= deadline {
            return Err(undecided.unwrap_or_else(|| locator.cause(failure)).into());
        }
        tokio::time::sleep(pause).await;
    }
}

async fn send(channel: Channel, path: &'static str, message: AnyRequest) -> Result<Bytes, Status> {
    let mut client = Grpc::new(channel)
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
    client.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
    Ok(client.unary(Request::new(message), PathAndQuery::from_static(path), UntypedCodec).await?.into_inner())
}

/// Checks a topic name without sending a request.
pub(crate) fn topic_name(name: &str) -> Result<TopicName, RequestError> {
    TopicName::new(name).map_err(|reason| RequestError::InvalidTopicName { name: name.to_owned(), reason })
}

/// The reason why a single request failed: one of [`Admin`](crate::Admin), or one that a producer or reader makes
/// internally.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The server refused the request.
    #[error(transparent)]
    Server(ServerError),
    /// No server could be reached within the request timeout. The request had no effect.
    #[error("{0}; is the server running there?")]
    Unreachable(ConnectionError),
    /// The connection broke before the answer came. The request may have taken effect.
    #[error("{0}; the connection broke before the answer, so the request may have been carried out")]
    Broken(ConnectionError),
    /// The remote side is not a Highwater server, or denies access. The request had no effect.
    #[error("{0}")]
    Rejected(ConnectionError),
    /// No answer came within the request timeout.
    #[error("{server} did not answer within {after:?}; {outcome}")]
    TimedOut {
        /// The request timeout.
        after: Duration,
        /// The server that received the last attempt.
        server: Arc<str>,
        /// Tells whether the request may have taken effect.
        outcome: Outcome,
    },
    /// The name is not a valid topic name. Nothing was sent.
    #[error("{name:?} is not a valid topic name: {reason}")]
    InvalidTopicName {
        /// The name as it was given.
        name: String,
        /// The rule that the name breaks.
        reason: TopicNameError,
    },
    /// The server named an address that is not `HOST:PORT`.
    #[error("the server named a leader with an invalid address: {0}")]
    InvalidLeader(ConnectError),
    /// The answer lacks a part that the protocol requires. The server has another version, or a bug.
    #[error("the server's answer to {request} lacks {missing}")]
    Incomplete {
        /// The request.
        request: &'static str,
        /// The missing part.
        missing: &'static str,
    },
}

impl RequestError {
    /// Returns whether the same request may succeed later, unchanged.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Server(error) => error.retryable,
            Self::Unreachable(_) | Self::Broken(_) | Self::TimedOut { .. } => true,
            Self::Rejected(_) | Self::InvalidTopicName { .. } | Self::InvalidLeader(_) | Self::Incomplete { .. } => {
                false
            }
        }
    }

    /// Returns whether the request may have taken effect.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Server(error) => error.outcome(),
            Self::Broken(_) | Self::Incomplete { .. } => Outcome::Unknown,
            Self::TimedOut { outcome, .. } => *outcome,
            Self::Unreachable(_) | Self::Rejected(_) | Self::InvalidTopicName { .. } | Self::InvalidLeader(_) => {
                Outcome::NotDone
            }
        }
    }

    /// Returns the server's error code if the server refused the request.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Server(error) => Some(error.code),
            _ => None,
        }
    }
}

impl From<Failure> for RequestError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Server(error) => Self::Server(error),
            Failure::Unsent(error) => Self::Unreachable(error),
            Failure::Broken(error) => Self::Broken(error),
            Failure::Rejected(error) => Self::Rejected(error),
        }
    }
}

impl From<ConnectError> for RequestError {
    fn from(error: ConnectError) -> Self {
        match error {
            ConnectError::Unreachable(error) => Self::Unreachable(error),
            invalid => Self::InvalidLeader(invalid),
        }
    }
}
