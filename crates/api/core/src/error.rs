//! Maps the node's errors to the failures that a client sees, in one table for every front.
//!
//! Owns: the [`ErrorCode`] and the details of each error of each operation. A front only encodes them.
//!
//! Never: decides whether something failed, or changes the text: the user reads the error's own message.

mod groups;
mod message;
mod queues;
mod records;
mod refusals;

use highwater_broker::controller::ControllerError;
use highwater_broker::partition::{AppendError, DeleteError, ReadError, RecordsError, SequenceError};
use highwater_broker::router::RouteError;
use highwater_broker::transactions::CallError;
use highwater_broker::usage::UsageError;
use highwater_runtime::admission::AdmissionError;
use highwater_types::batch::BatchError;
use highwater_types::{ErrorCode, NodeId, OffsetRange, Sequence, TopicNameError};

pub use self::records::BadRecords;
pub use self::refusals::unknown;

/// The result of a request.
pub type Result<T, E = ApiError> = std::result::Result<T, E>;

/// The reason why a request failed, in the terms that all fronts share.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The code, for programs.
    pub code: ErrorCode,
    /// The message, for people.
    pub message: String,
    /// The offsets that can be read, if an offset was out of range.
    pub valid: Option<OffsetRange>,
    /// The leader of the partition, if it is another node and known.
    pub leader: Option<NodeId>,
    /// The address of that node for clients, HOST:PORT.
    pub leader_address: Option<String>,
    /// The sequence that would have been accepted.
    pub expected_sequence: Option<Sequence>,
    pub records: Option<Box<BadRecords>>,
    pub cause: Option<Cause>,
}

/// A reason for the end of a request that the code of its error does not tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The client has cancelled the call, and kept its connection.
    Cancelled,
    /// The client's connection broke.
    ConnectionBroke,
    /// The token with which the request began has expired or was revoked. The client may have a newer one.
    TokenEnded,
    /// The records are damaged, or they are only in the bucket and were not read there.
    Unreadable,
}

/// The longest message. A longer one quotes a huge part of its request.
pub(crate) const MESSAGE_BYTES_MAX: usize = 12 << 10;

/// Leaves out the middle of a long text, and says so in it. The end stays, because that of an error says what to do.
pub fn shorten(text: &mut String, bytes_max: usize) {
    if text.len() > bytes_max {
        let start = text.floor_char_boundary(bytes_max / 2);
        let end = text.ceil_char_boundary(text.len() - bytes_max / 2);
        text.replace_range(start..end, &format!("… ({} bytes left out) …", end - start));
        text.shrink_to_fit();
    }
}

impl ApiError {
    /// Returns whether a write was refused for what is in its records, so that others may succeed.
    pub const fn is_of_records(&self) -> bool {
        use ErrorCode::{BatchTooLarge, InvalidBatch, InvalidRequest, InvalidTimestamp};
        matches!(self.code, BatchTooLarge | InvalidBatch | InvalidRequest | InvalidTimestamp)
    }

    /// Returns a failure without details.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let mut message = message.into();
        shorten(&mut message, MESSAGE_BYTES_MAX);
        Self {
            code,
            message,
            valid: None,
            leader: None,
            leader_address: None,
            expected_sequence: None,
            records: None,
            cause: None,
        }
    }

    pub(crate) fn because(self, cause: Cause) -> Self {
        Self { cause: Some(cause), ..self }
    }

    /// Returns whether a read of this node failed because of the bucket or of damage, so that it is worth waiting for.
    pub const fn is_unreadable(&self) -> bool {
        matches!(self.cause, Some(Cause::Unreadable))
    }

    /// Returns the failure of an invalid request.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidRequest, message)
    }

    /// Returns the failure for requests that had no effect because the node is stopping.
    pub fn shutting_down() -> Self {
        Self::new(ErrorCode::ShuttingDown, "the node is shutting down; retry later or use another node")
    }

    /// Adds the offsets that can be read.
    #[must_use]
    pub fn with_valid(self, range: OffsetRange) -> Self {
        Self { valid: Some(range), ..self }
    }
}

impl From<TopicNameError> for ApiError {
    fn from(error: TopicNameError) -> Self {
        Self::new(ErrorCode::InvalidTopicName, error.to_string())
    }
}

impl From<BatchError> for ApiError {
    fn from(error: BatchError) -> Self {
        Self::new(error.code(), error.to_string())
    }
}

impl From<AdmissionError> for ApiError {
    fn from(error: AdmissionError) -> Self {
        let code = match error {
            AdmissionError::LargerThanBudget { .. } => ErrorCode::BatchTooLarge,
            AdmissionError::Closed => ErrorCode::ShuttingDown,
        };
        Self::new(code, error.to_string())
    }
}

impl From<RouteError> for ApiError {
    fn from(error: RouteError) -> Self {
        let leader = match &error {
            RouteError::Elsewhere { instead, .. } => Some(*instead),
            RouteError::Stopped { instead, .. } => *instead,
            RouteError::UnknownTopic { .. }
            | RouteError::Internal { .. }
            | RouteError::UnknownPartition { .. }
            | RouteError::NotOpen { .. } => None,
        };
        Self { leader, ..Self::new(error.code(), error.to_string()) }
    }
}

impl From<AppendError> for ApiError {
    fn from(error: AppendError) -> Self {
        let api_error = Self::new(error.code(), error.to_string());
        match error {
            AppendError::NotLeader { leader } => Self { leader, ..api_error },
            AppendError::Sequence(SequenceError::OutOfOrder { expected, .. }) => {
                Self { expected_sequence: Some(expected), ..api_error }
            }
            _ => api_error,
        }
    }
}

impl From<RecordsError> for ApiError {
    fn from(error: RecordsError) -> Self {
        match error {
            RecordsError::Read(error) => error.into(),
            RecordsError::Batch(error) => error.into(),
            RecordsError::BrokenOff => Self::shutting_down(),
        }
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        let api_error = Self::new(error.code(), error.to_string());
        match error {
            ReadError::NotLeader { leader } => Self { leader, ..api_error },
            ReadError::OffsetOutOfRange { valid, .. } => api_error.with_valid(valid),
            _ if error.is_of_these_records() => api_error.because(Cause::Unreadable),
            _ => api_error,
        }
    }
}

impl From<DeleteError> for ApiError {
    fn from(error: DeleteError) -> Self {
        let api_error = Self::new(error.code(), error.to_string());
        match error {
            DeleteError::NotLeader { leader } => Self { leader, ..api_error },
            DeleteError::OffsetOutOfRange { valid, .. } => api_error.with_valid(valid),
            _ => api_error,
        }
    }
}

impl From<ControllerError> for ApiError {
    fn from(error: ControllerError) -> Self {
        let api_error = Self::new(error.code(), error.to_string());
        match error {
            ControllerError::NotController { leader } => Self { leader, ..api_error },
            _ => api_error,
        }
    }
}

impl From<CallError> for ApiError {
    fn from(error: CallError) -> Self {
        Self::new(error.code, error.message)
    }
}

impl From<UsageError> for ApiError {
    fn from(error: UsageError) -> Self {
        Self::new(ErrorCode::Internal, error.to_string())
    }
}

/// An argument as a front has decoded it, or what is wrong with it. The operation returns that error only after it has
/// checked the permission, so that a client without it is always refused as such, and the audit records the attempt.
pub type Decoded<T> = Result<T>;
