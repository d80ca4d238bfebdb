//! The errors of queues in the table of failures.

use highwater_broker::queues::QueueError;
use highwater_groups::queue::command::{MoveError, SettleError, TooLarge};
use highwater_groups::queue::config::ConfigError;
use highwater_types::ErrorCode;

use super::ApiError;

impl From<QueueError> for ApiError {
    fn from(error: QueueError) -> Self {
        let api_error = Self::new(error.code(), error.to_string());
        match error {
            QueueError::NotLeader { leader } => Self { leader, ..api_error },
            _ => api_error,
        }
    }
}

impl From<SettleError> for ApiError {
    fn from(error: SettleError) -> Self {
        let code = match error {
            SettleError::Stale | SettleError::Foreign => ErrorCode::LeaseLost,
            SettleError::Done | SettleError::Cancelled | SettleError::Dead => ErrorCode::MessageSettled,
            SettleError::TooLong { .. } => ErrorCode::InvalidRequest,
        };
        Self::new(code, error.to_string())
    }
}

impl From<MoveError> for ApiError {
    fn from(error: MoveError) -> Self {
        let code = match error {
            MoveError::Leased => ErrorCode::MessageLeased,
            MoveError::Busy => ErrorCode::MessageBusy,
            MoveError::Done | MoveError::Acked | MoveError::Cancelled | MoveError::Dead => ErrorCode::MessageSettled,
            MoveError::Ahead => ErrorCode::OffsetOutOfRange,
            MoveError::Full => ErrorCode::Overloaded,
        };
        Self::new(code, error.to_string())
    }
}

impl From<TooLarge> for ApiError {
    fn from(error: TooLarge) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<ConfigError> for ApiError {
    fn from(error: ConfigError) -> Self {
        Self::new(ErrorCode::InvalidConfig, error.to_string())
    }
}
