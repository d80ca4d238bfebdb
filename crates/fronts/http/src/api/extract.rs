//! Reads the parts of a request, and writes JSON. Unlike those of axum, these refusals are problems that name the field.

use std::time::Duration;

use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use highwater_notation::text;
use highwater_types::queue::RECEIVE_WAIT_MS_MAX;
use highwater_types::text_file::{Encoding, without_mark};
use highwater_web::client::Client;
use highwater_web::form::parse_form;
use highwater_web::problem::{Problem, Result};
use highwater_web::{body, value};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

pub(super) struct Path<T>(pub(super) T);
pub(super) struct Query<T>(pub(super) T);
pub(super) struct Json<T>(pub(super) T);

/// The query of a deletion, which refuses `?dry_run=true` instead of passing over it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoOptions {}

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, state: &S) -> Result<Self> {
        let path = axum::extract::Path::from_request_parts(head, state).await;
        path.map(|path| Self(path.0)).map_err(|error| Problem::invalid(error.body_text()))
    }
}

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for Query<T> {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self> {
        parse_form(head.uri.query().unwrap_or_default().as_bytes()).map(Self)
    }
}

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> Result<Self> {
        let (head, body) = request.into_parts();
        let bytes = body::small(&Client::of(&head)?, body).await?;
        parse_json(&head, &bytes).map(Self)
    }
}

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        let line = serde_json::to_string(&self.0).map(|json| json + "\n").map_err(Problem::internal);
        line.map(|line| ([(header::CONTENT_TYPE, value::JSON)], line)).into_response()
    }
}

/// Reads a body of JSON.
pub(super) fn parse_json<'a, T: Deserialize<'a>>(head: &Parts, bytes: &'a [u8]) -> Result<T> {
    let json = json_of(head, bytes)?;
    highwater_json::read(json).map_err(|error| invalid_body(json, &error))
}

/// Returns the text of a body that has to be JSON. No body means an empty object.
pub(super) fn json_of<'a>(head: &Parts, bytes: &'a [u8]) -> Result<&'a [u8]> {
    refuse_query(head)?;
    if !bytes.is_empty() && !value::is_json(header_text(&head.headers, value::CONTENT_TYPE)?.unwrap_or_default()) {
        let text = "request body must be JSON: send it with 'Content-Type: application/json', as 'curl --json' does";
        return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "not-json", text));
    }
    Ok(if bytes.is_empty() { b"{}" } else { without_mark(bytes) })
}

pub(super) fn invalid_body(json: &[u8], error: &serde_json::Error) -> Problem {
    Problem::invalid(format!("invalid body: {}", invalid_json(json, error)))
}

/// Refuses a query. Otherwise `?dry_run=true` would be passed over, and the change made.
pub(super) fn refuse_query(head: &Parts) -> Result<()> {
    match head.uri.query().is_some_and(|query| !query.is_empty()) {
        true => Err(Problem::invalid("this request takes its options in its JSON body, not in the query string")),
        false => Ok(()),
    }
}

/// Returns why a body is not the expected JSON. The parser does not know the encodings of Windows, or gzip.
pub(super) fn invalid_json(body: &[u8], error: &serde_json::Error) -> String {
    match Encoding::of(body) {
        Encoding::Utf8 if body.starts_with(b"\x1f\x8b") => "it is compressed; add 'Content-Encoding: gzip'".to_owned(),
        Encoding::Utf8 if std::str::from_utf8(body).is_err() => format!("it is not UTF-8: {error}"),
        Encoding::Utf8 => error.to_string(),
        other => format!("it is in {}; send it as UTF-8", other.name()),
    }
}

pub(super) fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>> {
    let text = headers.get(name).map(|value| std::str::from_utf8(value.as_bytes())).transpose();
    text.map_err(|_| Problem::invalid(format!("the header {name} is not UTF-8")))
}

/// A duration with its unit, such as `500ms`, `20s` or `2h`.
#[derive(Clone, Copy, Debug, ToSchema)]
#[schema(value_type = String, examples("20s"))]
pub(super) struct Period(Duration);

impl Period {
    pub(super) fn ms(self) -> u64 {
        text::ms(self.0)
    }
}

impl<'de> Deserialize<'de> for Period {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)
            .map_err(|_| D::Error::custom("duration must be a string such as \"20s\""))?;
        text::parse_duration(&text).map(Self).map_err(D::Error::custom)
    }
}

/// Returns how long a request may wait.
pub(super) fn wait_ms(wait: Option<Period>) -> Result<u32> {
    let ms = u32::try_from(wait.map_or(0, Period::ms)).ok().filter(|ms| u64::from(*ms) <= RECEIVE_WAIT_MS_MAX);
    ms.ok_or_else(|| Problem::invalid("wait must be at most 30s; repeat the request to wait longer"))
}

/// Returns the parameter `topic_id` as the service takes it: empty if it is not given.
pub(super) fn topic_id(given: Option<String>) -> Result<String> {
    if given.as_deref() == Some("") {
        return Err(Problem::invalid("topic_id is empty; give the id of the topic, or leave the parameter out"));
    }
    Ok(given.unwrap_or_default())
}

/// Returns how many messages a request asks for.
pub(super) fn count(max: Option<u32>, default: u32, limit: u32) -> Result<u32> {
    let max = Some(max.unwrap_or(default)).filter(|max| (1..=limit).contains(max));
    max.ok_or_else(|| Problem::invalid(format!("max must be between 1 and {limit}")))
}
