//! Errors as RFC 9457 describes them, and the table from the service's codes to statuses.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use highwater_routing::refusal::Refusal;
use highwater_runtime::admission::AdmissionError;
use highwater_service::ApiError;
use highwater_types::ErrorCode;
use serde::Serialize;
use utoipa::ToSchema;

pub type Result<T, E = Problem> = std::result::Result<T, E>;

pub const MEDIA_TYPE: &str = "application/problem+json";

/// The reason why a request failed (RFC 9457).
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Problem {
    /// The kind of problem, for programs, such as `/problems/unknown-topic`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The kind of problem, for people.
    pub title: String,
    status: u16,
    /// What happened, and what to do.
    pub detail: String,
    /// True if the same request may succeed later.
    pub retryable: bool,
    pub outcome: Outcome,
}

/// `refused`: nothing was done. `unknown`: it may have been done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Refused,
    Unknown,
}

impl Problem {
    /// Returns a final refusal. `name` is in lower case, with hyphens.
    pub fn new(status: StatusCode, name: &str, detail: impl Into<String>) -> Self {
        let mut title = name.replace('-', " ");
        title.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
        let (kind, status, detail) = (format!("/problems/{name}"), status.as_u16(), detail.into());
        Self { kind, title, status, detail, retryable: false, outcome: Outcome::Refused }
    }

    pub fn invalid(detail: impl Into<String>) -> Self {
        ApiError::invalid(detail).into()
    }

    pub fn internal(error: impl std::fmt::Display) -> Self {
        ApiError::new(ErrorCode::Internal, format!("cannot encode the response: {error}")).into()
    }

    pub fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }

    /// Returns the status of a request with an outcome for each of its parts. Many clients take 207 for a success, so
    /// parts that all failed in the same way are an error of the whole.
    pub fn status_of_many<'a>(
        success: StatusCode,
        mut errors: impl Iterator<Item = Option<&'a Self>>,
    ) -> Result<StatusCode> {
        let first = errors.next().flatten();
        match errors.all(|error| error.map(|error| &error.kind) == first.map(|first| &first.kind)) {
            true => first.cloned().map_or(Ok(success), Err),
            false => Ok(StatusCode::MULTI_STATUS),
        }
    }

    /// Answers with one line of text.
    pub fn into_text(self) -> Response {
        self.with_body("text/plain; charset=utf-8", &self.detail)
    }

    /// Answers with the status and the headers of this problem.
    pub fn with_body(&self, content_type: &'static str, body: &str) -> Response {
        let mut response = (self.status(), [(header::CONTENT_TYPE, content_type)], format!("{body}\n")).into_response();
        if self.status() == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static("Basic realm=\"Highwater\", charset=\"UTF-8\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
        }
        if self.retryable && self.outcome == Outcome::Refused {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        self.with_body(MEDIA_TYPE, &serde_json::to_string(&self).unwrap_or_default())
    }
}

impl From<ApiError> for Problem {
    fn from(ApiError { code, message, .. }: ApiError) -> Self {
        let status = status_of(code);
        let outcome = if status == StatusCode::INTERNAL_SERVER_ERROR { Outcome::Unknown } else { Outcome::Refused };
        let name = code.name().to_ascii_lowercase().replace('_', "-");
        Self { retryable: code.is_retryable(), outcome, ..Self::new(status, &name, message) }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        ApiError::from(refusal).into()
    }
}

impl From<AdmissionError> for Problem {
    fn from(error: AdmissionError) -> Self {
        ApiError::from(error).into()
    }
}

/// Proxies and libraries repeat a request after 503 by themselves, so that status is only for what had no effect.
fn status_of(code: ErrorCode) -> StatusCode {
    use ErrorCode as Code;
    match code {
        Code::Internal | Code::OutcomeUnknown | Code::StorageFailed => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::UnknownTopic
        | Code::UnknownPartition
        | Code::UnknownGroup
        | Code::UnknownResource
        | Code::OffsetOutOfRange => StatusCode::NOT_FOUND,
        Code::TopicExists
        | Code::GroupNotEmpty
        | Code::GroupLimit
        | Code::UnknownMember
        | Code::LeaseLost
        | Code::MessageLeased
        | Code::MessageSettled => StatusCode::CONFLICT,
        Code::BatchTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::Unsupported => StatusCode::NOT_IMPLEMENTED,
        Code::DiskFull => StatusCode::INSUFFICIENT_STORAGE,
        code if code.is_retryable() => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_may_have_been_done_invites_no_blind_retry() {
        for (code, outcome, status) in [
            (ErrorCode::OutcomeUnknown, Outcome::Unknown, 500),
            (ErrorCode::StorageFailed, Outcome::Unknown, 500),
            (ErrorCode::LeaderUnavailable, Outcome::Refused, 503),
            (ErrorCode::DiskFull, Outcome::Refused, 507),
        ] {
            let problem = Problem::from(ApiError::new(code, ""));
            assert_eq!((problem.outcome, problem.status, problem.retryable), (outcome, status, true));
            let invites = problem.into_response().headers().contains_key(header::RETRY_AFTER);
            assert_eq!(invites, outcome == Outcome::Refused);
        }
    }
}
