//! The errors of jobs and requests.

use std::time::Duration;

use super::job::JobId;
use crate::admin::{DeathCause, MessageState};
use crate::error::Outcome;
use crate::producer::SendAndWaitError;
use crate::request::RequestError;

/// The reason why a job could not be submitted, or has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The queue group could not be found or created, or the user may not read its results. The job was not sent.
    #[error("the job was not submitted: {0}")]
    Queue(RequestError),
    /// The job's record was not accepted, or not acknowledged.
    #[error(transparent)]
    Submit(SendAndWaitError),
    /// The job was resent so late that the server only remembers that it is stored.
    #[error(
        "the job is stored and will run, but its result cannot be read because the server has forgotten its offset"
    )]
    OffsetUnknown,
    /// The server refused to describe the job.
    #[error("job {job} may be done or may still run, but its state cannot be read: {source}")]
    Status {
        /// The job.
        job: JobId,
        /// The reason.
        source: Box<RequestError>,
    },
    /// The job became a dead letter.
    #[error("job {job} is a dead letter: {reason}")]
    Dead {
        /// The job.
        job: JobId,
        /// Tells whether the job was rejected, ran out of attempts or expired.
        cause: Option<DeathCause>,
        /// The reason that the worker gave for the last attempt, or a note that the job expired.
        reason: String,
    },
    /// The job ended without a result, for example because an operator cancelled it.
    #[error("job {job} has ended without a result; its state is {state:?}")]
    Ended {
        /// The job.
        job: JobId,
        /// The way in which it ended.
        state: MessageState,
    },
    /// No result came within the timeout. A worker may still process the job.
    #[error("{}", timeout_text(job.as_ref(), *after, last.as_deref()))]
    TimedOut {
        /// The job; `None` if the timeout of a request was over before its record was acknowledged.
        job: Option<JobId>,
        /// The timeout.
        after: Duration,
        /// The error of the last request for the job's state, if that failed.
        last: Option<Box<RequestError>>,
    },
}

fn timeout_text(job: Option<&JobId>, after: Duration, last: Option<&RequestError>) -> String {
    let Some(job) = job else {
        return format!("the cluster did not acknowledge the request within {after:?}; it may have been stored");
    };
    match last {
        Some(last) => format!("job {job} has no result after {after:?}; the last failure was: {last}"),
        None => format!("job {job} has no result after {after:?}; check that the cluster and a worker are running"),
    }
}

impl JobError {
    /// Returns whether the same call may succeed later. A repeated `submit` or `request` creates another job.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Queue(error) => error.is_retryable(),
            Self::Submit(error) => error.is_retryable(),
            Self::TimedOut { .. } => true,
            Self::OffsetUnknown | Self::Status { .. } | Self::Dead { .. } | Self::Ended { .. } => false,
        }
    }

    /// Returns whether the job certainly reached no worker, or may have reached one.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Queue(_) => Outcome::NotDone,
            Self::Submit(error) => error.outcome(),
            _ => Outcome::Unknown,
        }
    }

    pub(super) fn is_expiry(&self) -> bool {
        matches!(
            self,
            Self::Dead { cause: Some(DeathCause::Expired), .. } | Self::Ended { state: MessageState::Expired, .. }
        )
    }
}
