//! The errors of SQS and SNS, which are finer than those of the other operations.

use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_service::ApiError;
use highwater_types::ErrorCode;

/// The result of an operation of SQS or SNS.
pub(crate) type Result<T> = std::result::Result<T, SqsError>;

/// A refusal or a failure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct SqsError {
    /// What a program acts on.
    pub(crate) kind: ErrorKind,
    /// The text for people, which is Amazon's where Amazon has this error.
    pub(crate) text: String,
}

/// The kinds of errors, with their names in Amazon's service models.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    /// A rule forbids the request.
    AccessDenied,
    /// Two entries of a batch have the same id.
    BatchEntryIdsNotDistinct,
    /// The messages of a batch are too large together.
    BatchRequestTooLong,
    /// A batch has no entries.
    EmptyBatchRequest,
    /// The signature of the request is malformed.
    IncompleteSignature,
    /// The node has failed.
    InternalError,
    /// There is no such action.
    InvalidAction,
    /// There is no such attribute.
    InvalidAttributeName,
    InvalidAttributeValue,
    InvalidBatchEntryId,
    /// The access key is unknown or withdrawn.
    InvalidClientTokenId,
    /// A message has a character that XML does not allow.
    InvalidMessageContents,
    InvalidParameterValue,
    /// The parameters of the Query protocol cannot be parsed.
    MalformedQueryString,
    /// The visibility timeout of the message has ended.
    MessageNotInflight,
    /// The request names no action.
    MissingAction,
    /// The cluster needs a login, and the request is not signed.
    MissingAuthenticationToken,
    /// A required parameter is missing.
    MissingParameter,
    /// There is no such topic or subscription.
    NotFound,
    /// The request exceeds a limit of the queue.
    OverLimit,
    /// An attribute of a published message is invalid.
    ParameterValueInvalid,
    /// There is no such queue.
    QueueDoesNotExist,
    /// A queue with other attributes has the name.
    QueueNameExists,
    /// The receipt handle is not from this queue.
    ReceiptHandleIsInvalid,
    /// The client has to slow down.
    RequestThrottled,
    /// There is no such move task, or no such queue for one.
    ResourceNotFoundException,
    /// The body is not a JSON object.
    SerializationException,
    /// The request may succeed if it is repeated.
    ServiceUnavailable,
    /// The signature is wrong, or not valid at this time.
    SignatureDoesNotMatch,
    /// A topic would have too many tags.
    TagLimitExceeded,
    /// A batch has more than ten entries.
    TooManyEntriesInBatchRequest,
    /// The URL of a queue was opened without an action.
    UnknownOperation,
    /// The cluster cannot do this.
    UnsupportedOperation,
    /// A required member of a parameter of SNS is missing.
    ValidationError,
}

impl SqsError {
    pub(crate) fn new(kind: ErrorKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into() }
    }

    /// Returns the error for an invalid parameter.
    pub(crate) fn invalid(text: impl Into<String>) -> Self {
        Self::new(ErrorKind::InvalidParameterValue, text)
    }

    /// Returns the same in the form that names the parameter and its value.
    pub(crate) fn invalid_value(parameter: &str, value: impl std::fmt::Display, reason: &str) -> Self {
        Self::invalid(format!("Value {value} for parameter {parameter} is invalid. Reason: {reason}."))
    }

    pub(crate) fn missing(parameter: &str) -> Self {
        Self::new(ErrorKind::MissingParameter, format!("The request must contain the parameter {parameter}."))
    }

    /// Returns the error for an unknown queue.
    pub(crate) fn no_queue() -> Self {
        Self::new(ErrorKind::QueueDoesNotExist, "The specified queue does not exist.")
    }
}

impl From<ApiError> for SqsError {
    fn from(error: ApiError) -> Self {
        let kind = match error.code {
            ErrorCode::UnknownTopic => return Self::no_queue(),
            ErrorCode::PermissionDenied => ErrorKind::AccessDenied,
            ErrorCode::Unauthenticated => ErrorKind::InvalidClientTokenId,
            ErrorCode::Unsupported => ErrorKind::UnsupportedOperation,
            ErrorCode::Overloaded => ErrorKind::RequestThrottled,
            ErrorCode::Internal | ErrorCode::StorageFailed => ErrorKind::InternalError,
            // The next request creates a queue group that an operator has deleted.
            ErrorCode::OutcomeUnknown | ErrorCode::DiskFull | ErrorCode::UnknownGroup => ErrorKind::ServiceUnavailable,
            code if code.is_retryable() => ErrorKind::ServiceUnavailable,
            _ => ErrorKind::InvalidParameterValue,
        };
        Self::new(kind, error.message)
    }
}

impl From<Refusal> for SqsError {
    fn from(Refusal { kind, text }: Refusal) -> Self {
        let kind = match kind {
            RefusalKind::PreconditionFailed | RefusalKind::Locked => return super::sns::invalid(&text),
            RefusalKind::AccessRefused => ErrorKind::AccessDenied,
            // The second is that of a virtual host which an operator has just deleted.
            RefusalKind::NotFound | RefusalKind::NotAllowed => ErrorKind::NotFound,
            RefusalKind::NotImplemented => ErrorKind::UnsupportedOperation,
            RefusalKind::ResourceLimit | RefusalKind::Unavailable => ErrorKind::ServiceUnavailable,
            RefusalKind::Internal => ErrorKind::InternalError,
        };
        Self::new(kind, text)
    }
}
