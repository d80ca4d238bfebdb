//! Tells JSON, text and other bytes apart, so that a value comes back as what it was sent as.
//!
//! The record's header `content-type` decides. Without one, as from most of Kafka's clients, only objects and arrays
//! count as JSON: `42` may just as well be text.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_proto::v1;
use serde_json::value::RawValue;

use crate::problem::{Problem, Result};

pub(crate) const CONTENT_TYPE: &str = "content-type";
pub(crate) const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
const BINARY: &str = "application/octet-stream";

/// The value of a record, or the result of a job.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Value<'a> {
    Json(&'a RawValue),
    Text(&'a str),
    Binary(&'a [u8]),
}

impl<'a> Value<'a> {
    pub(crate) fn of_record(record: &'a v1::Record) -> Option<Self> {
        Some(Self::new(record.value.as_deref()?, header(record, CONTENT_TYPE).unwrap_or_default()))
    }

    pub(crate) fn new(bytes: &'a [u8], content_type: &str) -> Self {
        let Ok(text) = std::str::from_utf8(bytes) else { return Self::Binary(bytes) };
        let may_be_json =
            is_json(content_type) || (content_type.is_empty() && text.trim_start().starts_with(['{', '[']));
        if may_be_json && let Ok(json) = serde_json::from_str(text) {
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

    pub(crate) const fn content_type(self) -> &'static str {
        match self {
            Self::Json(_) => JSON,
            Self::Text(_) => TEXT,
            Self::Binary(_) => BINARY,
        }
    }
}

/// Returns the bytes for a value inside of the JSON in `body`, and their type: a string is text, all else is JSON. The
/// type is empty where readers find it by themselves.
pub(crate) fn from_fields(
    body: &Bytes,
    json: Option<&RawValue>,
    base64: Option<&str>,
) -> Result<Option<(Bytes, &'static str)>> {
    let json = match (json, base64) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err(Problem::invalid("specify either the value or its base64 form, not both")),
        (None, Some(base64)) => return Ok(Some((from_base64(base64)?, BINARY))),
        (Some(json), None) => json.get(),
    };
    let text = match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        None => {
            return Ok(Some((body.slice_ref(json.as_bytes()), if json.starts_with(['{', '[']) { "" } else { JSON })));
        }
        Some(plain) if memchr::memchr(b'\\', plain.as_bytes()).is_none() => body.slice_ref(plain.as_bytes()),
        Some(_) => serde_json::from_str::<String>(json)
            .map_err(|error| Problem::invalid(format!("invalid text: {error}")))?
            .into(),
    };
    let content_type = if matches!(Value::new(&text, ""), Value::Text(_)) { "" } else { TEXT };
    Ok(Some((text, content_type)))
}

pub(crate) fn from_base64(text: &str) -> Result<Bytes> {
    BASE64_STANDARD.decode(text).map(Bytes::from).map_err(|error| Problem::invalid(format!("invalid base64: {error}")))
}

/// Returns the last header of a record with this name, if it is text.
pub(crate) fn header<'a>(record: &'a v1::Record, name: &str) -> Option<&'a str> {
    let header = record.headers.iter().rfind(|header| header.name.eq_ignore_ascii_case(name))?;
    std::str::from_utf8(header.value.as_deref()?).ok()
}

pub(crate) fn is_json(content_type: &str) -> bool {
    let essence = essence(content_type);
    essence == JSON || essence.ends_with("+json")
}

/// Returns a media type without its parameters.
fn essence(content_type: &str) -> String {
    content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}
