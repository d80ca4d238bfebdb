//! The error causes that all operations of this crate share.
//!
//! Each operation has its own enum, built from these causes: [`ConnectError`](crate::ConnectError),
//! [`RequestError`](crate::RequestError), [`SendError`](crate::SendError), [`ProduceError`](crate::ProduceError),
//! [`ReadError`](crate::ReadError). All are cheap to clone, and no caller has to compare error texts.

use std::fmt;
use std::sync::Arc;

use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, OffsetRange};
use prost::Message;
use tonic::Status;

use crate::port_protocol::PortProtocol;

/// The effect of a failed operation, as far as it is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// It had no effect and will have none. A retry cannot do it twice.
    NotDone,
    /// It may have taken effect. A retry may do it a second time.
    Unknown,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotDone => "it was not done",
            Self::Unknown => "it may have been done",
        })
    }
}

/// An error that the server returned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message} ({code})")]
#[non_exhaustive]
pub struct ServerError {
    /// The reason, for programs.
    pub code: ErrorCode,
    /// The reason, for people: what happened, to which object, and what to do.
    pub message: Arc<str>,
    /// True if the same request may succeed later, unchanged.
    pub retryable: bool,
    /// The offsets that can be read; set with [`ErrorCode::OffsetOutOfRange`].
    pub valid_range: Option<OffsetRange>,
    /// The leader of the partition, as `HOST:PORT`; set with [`ErrorCode::NotLeader`] if the server knows it.
    pub leader_address: Option<Arc<str>>,
    /// The sequence number that the server expects; set with [`ErrorCode::OutOfOrderSequence`].
    pub expected_sequence: Option<i32>,
}

impl ServerError {
    /// Returns whether the refused request may have taken effect.
    ///
    /// ```
    /// use highwater_client::{Outcome, ServerError};
    /// fn may_send_again_blindly(error: &ServerError) -> bool {
    ///     error.retryable && error.outcome() == Outcome::NotDone
    /// }
    /// # let _ = may_send_again_blindly;
    /// ```
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self.code {
            // After an internal error of the server the request may have been carried out in part.
            ErrorCode::StorageFailed | ErrorCode::OutcomeUnknown | ErrorCode::Internal => Outcome::Unknown,
            _ => Outcome::NotDone,
        }
    }

    pub(crate) fn from_wire(error: v1::Error) -> Self {
        let offset = |wire: Option<i64>| wire.and_then(Offset::from_wire);
        let valid_range = match (offset(error.valid_start), offset(error.valid_end)) {
            (Some(start), Some(end)) => Some(OffsetRange::new(start, end)),
            _ => None,
        };
        Self {
            // A newer server may send an unknown code; its message and `retryable` flag are still valid.
            code: ErrorCode::from_number(error.code).unwrap_or(ErrorCode::Internal),
            message: error.message.into(),
            retryable: error.retryable,
            valid_range,
            leader_address: error.leader_address.map(Arc::from),
            expected_sequence: error.expected_sequence,
        }
    }

    /// Returns the error from the trailing metadata of a failed call, if the server put one there.
    pub(crate) fn from_status(status: &Status) -> Option<Self> {
        let value = status.metadata().get_bin(highwater_proto::ERROR_METADATA_KEY)?;
        let bytes = value.to_bytes().ok()?;
        v1::Error::decode(bytes).ok().map(Self::from_wire)
    }
}

/// A server could not be reached, or the connection to it broke.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no connection to {server}: {reason}")]
#[non_exhaustive]
pub struct ConnectionError {
    /// The server, as `HOST:PORT`.
    pub server: Arc<str>,
    /// The reason that the transport gave.
    pub reason: Arc<str>,
    /// The protocol in which the port answers instead, if [`Client::connect`](crate::Client::connect) found one.
    pub protocol: Option<PortProtocol>,
}

impl ConnectionError {
    pub(crate) fn new(server: &str, reason: &str) -> Self {
        Self { server: server.into(), reason: reason.into(), protocol: None }
    }
}

/// Returns whether a refusal names a missing method and no reason, as the port for peers would give.
fn is_bare_method(message: &str) -> bool {
    message.strip_prefix("no method /highwater.v1.").is_some_and(|method| !method.contains(';'))
}

/// One failure of one call or stream, classified for the retry logic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The server refused the request.
    Server(ServerError),
    /// The request was never sent, so it had no effect.
    Unsent(ConnectionError),
    /// The connection broke after the request was sent, so it may have taken effect.
    Broken(ConnectionError),
    /// A status without a [`ServerError`] that a retry would meet again, for example from a wrong server or for a
    /// missing permission.
    Rejected(ConnectionError),
}

impl Failure {
    /// Classifies a status from tonic by whether the request may have taken effect and whether a retry can help.
    pub(crate) fn from_status(server: &str, status: &Status) -> Self {
        if let Some(error) = ServerError::from_status(status) {
            return Self::Server(error);
        }
        let is_too_old = status.code() == tonic::Code::Unimplemented && is_bare_method(status.message());
        let advice = if is_too_old { "; the node is too old for this, so upgrade it" } else { "" };
        let error = ConnectionError::new(server, &(describe(status) + advice));
        if highwater_proto::untyped::is_unsent(status) {
            return Self::Unsent(error);
        }
        match status.code() {
            tonic::Code::Unimplemented
            | tonic::Code::Unauthenticated
            | tonic::Code::PermissionDenied
            | tonic::Code::InvalidArgument
            | tonic::Code::NotFound => Self::Rejected(error),
            _ => Self::Broken(error),
        }
    }

    /// Returns the failure of a request that was never sent.
    pub(crate) fn unsent(server: &str, reason: &str) -> Self {
        Self::Unsent(ConnectionError::new(server, reason))
    }

    /// Returns the failure of a request that was sent and not answered.
    pub(crate) fn broken(server: &str, reason: &str) -> Self {
        Self::Broken(ConnectionError::new(server, reason))
    }

    /// Returns the reason, without the server's address.
    pub(crate) fn reason(&self) -> String {
        match self {
            Self::Server(error) => error.to_string(),
            Self::Unsent(error) | Self::Broken(error) | Self::Rejected(error) => error.reason.to_string(),
        }
    }

    pub(crate) fn is_retryable(&self) -> bool {
        match self {
            Self::Server(error) => error.retryable,
            Self::Unsent(_) | Self::Broken(_) => true,
            Self::Rejected(_) => false,
        }
    }

    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            Self::Server(error) => error.outcome(),
            Self::Unsent(_) | Self::Rejected(_) => Outcome::NotDone,
            Self::Broken(_) => Outcome::Unknown,
        }
    }

    /// Returns whether a server said that it finds no leader, or is cut off from its cluster. That explains more than the
    /// failed connections to the other nodes, which follow it.
    pub(crate) fn is_leader_unavailable(&self) -> bool {
        matches!(self, Self::Server(error) if error.code == ErrorCode::LeaderUnavailable)
    }

    /// Returns the leader's address if the server sent it.
    pub(crate) fn leader_address(&self) -> Option<&Arc<str>> {
        match self {
            Self::Server(error) => error.leader_address.as_ref(),
            _ => None,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(error) => error.fmt(f),
            Self::Unsent(error) | Self::Broken(error) | Self::Rejected(error) => error.fmt(f),
        }
    }
}

/// Returns the text of a status with its innermost cause, because "transport error" alone explains nothing.
fn describe(status: &Status) -> String {
    let text = if status.message().is_empty() { status.code().description() } else { status.message() };
    match root_cause(status) {
        Some(root) if !text.contains(&root) => format!("{text}: {root}"),
        _ => text.to_owned(),
    }
}

/// Returns the innermost cause of a transport error, which is the one with useful information.
pub(crate) fn describe_transport(error: &tonic::transport::Error) -> String {
    root_cause(error).unwrap_or_else(|| error.to_string())
}

fn root_cause(error: &dyn std::error::Error) -> Option<String> {
    let mut cause = error.source()?;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    Some(cause.to_string())
}
