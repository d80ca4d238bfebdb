//! Whether a call changes something, which decides what its failure means for the client.
//!
//! Invariant: a refusal means that nothing was done.

use highwater_types::ErrorCode;

use crate::error::ApiError;

/// The effect of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing, so it may be repeated when it broke.
    None,
    /// It changes something, so its outcome is unknown when it broke.
    Change,
}

impl Effect {
    /// Returns the effect of the method with this path.
    pub fn of(path: &str) -> Self {
        if highwater_proto::is_read_only(path) { Self::None } else { Self::Change }
    }
}

/// Returns the error of a change that failed after a part of it was done. `done` describes that part.
pub fn done_in_part(done: &str, cause: &ApiError) -> ApiError {
    ApiError::new(ErrorCode::OutcomeUnknown, format!("{done}, and the rest may not be: {cause}"))
}
