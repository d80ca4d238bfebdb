//! Lets the pages of the origins in `http.allowed_origins` use the API (CORS).

use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use highwater_web::problem::{Problem, Result};

/// The origin of a request, which is allowed.
pub(super) struct AllowedOrigin(HeaderValue);

impl AllowedOrigin {
    pub(super) fn of(headers: &HeaderMap, allowed: &[String]) -> Option<Self> {
        let origin = headers.get(header::ORIGIN)?;
        allowed.iter().any(|one| one.as_bytes().eq_ignore_ascii_case(origin.as_bytes())).then(|| Self(origin.clone()))
    }

    /// Lets the page read an answer, which may also be an error.
    pub(super) fn grant(self, headers: &mut HeaderMap) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, self.0);
        headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("Location, Retry-After"));
        headers.append(header::VARY, HeaderValue::from_static("Origin"));
    }
}

/// Answers the request by which a browser asks whether it may send another one; `None` if this is no such request.
pub(super) fn preflight(head: &Parts, is_allowed: bool) -> Option<Result<Response>> {
    let method = head.headers.get(header::ACCESS_CONTROL_REQUEST_METHOD).filter(|_| head.method == Method::OPTIONS)?;
    if !is_allowed {
        let text = "pages of this origin may not use the API; add it to http.allowed_origins";
        return Some(Err(Problem::new(StatusCode::FORBIDDEN, "other-origin", text)));
    }
    let mut headers = HeaderMap::new();
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, method.clone());
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    let wanted = head.headers.get(header::ACCESS_CONTROL_REQUEST_HEADERS);
    headers.extend(wanted.map(|wanted| (header::ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone())));
    Some(Ok((StatusCode::NO_CONTENT, headers).into_response()))
}
