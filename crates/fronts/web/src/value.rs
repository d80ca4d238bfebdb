//! Tells JSON, text and other bytes apart, so that a value comes back as what it was sent as.
//!
//! The record's header `content-type` decides. Without one, as from most of Kafka's clients, only objects and arrays
//! count as JSON: `42` may just as well be text. JSON that is nested too deeply for a response counts as text.

use std::borrow::Cow;

use bytes::Bytes;
use highwater_notation::json::{check_depth, essence};
use highwater_notation::message::Content;
use highwater_proto::v1;
use serde_json::value::RawValue;

use crate::problem::{Problem, Result};

pub use highwater_notation::json::is_json;

pub const CONTENT_TYPE: &str = "content-type";
pub const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
const BINARY: &str = "application/octet-stream";

/// The value of a record, or the result of a job.
#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    Json(&'a RawValue),
    Text(&'a str),
    Binary(&'a [u8]),
}

impl<'a> Value<'a> {
    pub fn of_record(record: &'a v1::Record) -> Option<Self> {
        Some(Self::new(record.value.as_deref()?, header(record, CONTENT_TYPE).unwrap_or_default()))
    }

    pub fn new(bytes: &'a [u8], content_type: &str) -> Self {
        let Ok(text) = std::str::from_utf8(bytes) else { return Self::Binary(bytes) };
        let may_be_json =
            is_json(content_type) || (content_type.is_empty() && text.trim_start().starts_with(['{', '[']));
        if may_be_json
            && let Ok(json) = highwater_json::raw(text)
            && check_depth(bytes).is_ok()
        {
            return Self::Json(json);
        }
        // Not `any`, whose early end keeps the compiler from looking at many bytes at once.
        let is_control = |byte: &u8| (*byte < b' ') & !matches!(byte, b'\t' | b'\n' | b'\r');
        match essence(content_type).as_str() {
            BINARY => Self::Binary(bytes),
            declared if declared.starts_with("text/") => Self::Text(text),
            _ if bytes.iter().fold(false, |found, byte| found | is_control(byte)) => Self::Binary(bytes),
            _ => Self::Text(text),
        }
    }

    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Json(_) => JSON,
            Self::Text(_) => TEXT,
            Self::Binary(_) => BINARY,
        }
    }
}

/// Returns the bytes for a value inside of the JSON in `body`, and their type: a string is text, all else is JSON. The
/// type is empty where readers find it by themselves.
pub fn from_fields(
    body: &Bytes,
    json: Option<&RawValue>,
    base64: Option<&str>,
) -> Result<Option<(Bytes, &'static str)>> {
    Ok(Content::of_fields(json, base64).map_err(Problem::invalid)?.map(|content| from_content(body, content)))
}

/// Does the same for a value that has been read from `body`.
pub fn from_content(body: &Bytes, content: Content<'_>) -> (Bytes, &'static str) {
    let content_type = match &content {
        Content::Json(json) if json.starts_with(['{', '[']) => "",
        Content::Json(_) => JSON,
        Content::Text(text) if matches!(Value::new(text.as_bytes(), ""), Value::Text(_)) => "",
        Content::Text(_) => TEXT,
        Content::Binary(_) => BINARY,
    };
    match content.into_bytes() {
        Cow::Borrowed(bytes) => (body.slice_ref(bytes), content_type),
        Cow::Owned(bytes) => (bytes.into(), content_type),
    }
}

/// Returns the last header of a record with this name, if it is text.
pub fn header<'a>(record: &'a v1::Record, name: &str) -> Option<&'a str> {
    let header = record.headers.iter().rfind(|header| header.name.eq_ignore_ascii_case(name))?;
    std::str::from_utf8(header.value.as_deref()?).ok()
}
