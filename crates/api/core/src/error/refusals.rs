//! Translates between the errors of the service and the refusals of exchanges and named queues.

use highwater_notation::shown::printable;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_types::ErrorCode;

use super::ApiError;

/// Returns the error about a virtual host, exchange, queue, binding or connection that does not exist.
pub fn unknown(text: impl AsRef<str>) -> ApiError {
    ApiError::new(ErrorCode::UnknownResource, printable(text.as_ref()))
}

impl From<Refusal> for ApiError {
    fn from(Refusal { kind, text }: Refusal) -> Self {
        let code = match kind {
            RefusalKind::AccessRefused => ErrorCode::PermissionDenied,
            // Without a connection, only a missing virtual host is "not allowed".
            RefusalKind::NotFound | RefusalKind::NotAllowed => ErrorCode::UnknownResource,
            RefusalKind::Locked | RefusalKind::PreconditionFailed | RefusalKind::ResourceLimit => {
                ErrorCode::InvalidRequest
            }
            RefusalKind::NotImplemented => ErrorCode::Unsupported,
            // A refusal does not tell whether the change had reached the controller.
            RefusalKind::Unavailable => ErrorCode::OutcomeUnknown,
            RefusalKind::Internal => ErrorCode::Internal,
        };
        Self::new(code, printable(&text))
    }
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        let kind = match error.code {
            ErrorCode::PermissionDenied | ErrorCode::Unauthenticated => RefusalKind::AccessRefused,
            ErrorCode::UnknownTopic | ErrorCode::UnknownPartition | ErrorCode::UnknownGroup => RefusalKind::NotFound,
            ErrorCode::Unsupported => RefusalKind::NotImplemented,
            ErrorCode::DiskFull | ErrorCode::Overloaded => RefusalKind::ResourceLimit,
            ErrorCode::Internal => RefusalKind::Internal,
            code if code.is_retryable() => RefusalKind::Unavailable,
            _ => RefusalKind::PreconditionFailed,
        };
        Self::new(kind, error.message)
    }
}
