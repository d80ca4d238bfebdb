//! Records as the API and the console take and return them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_notation::json::{TextOrBase64, serialize_headers};
use highwater_notation::text;
use highwater_proto::v1;
use highwater_service::check_header;
use highwater_types::Timestamp;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::problem::{Problem, Result};
use crate::value::{self, CONTENT_TYPE, Value};

/// A stored message.
#[derive(Serialize, ToSchema)]
pub struct Message<'a> {
    partition: u32,
    offset: i64,
    #[schema(format = DateTime)]
    time: String,
    /// Text, null, or `{"base64": "…"}`.
    #[schema(value_type = serde_json::Value)]
    key: Option<TextOrBase64<'a>>,
    /// JSON as it was sent, or text as a string. Missing for other bytes, and for a message without a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>)]
    value: Option<Readable<'a>>,
    /// A value that is neither JSON nor text. Text that is declared as JSON has both fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    /// Each in the form of `key`, or a list of these if its name occurs several times.
    #[schema(value_type = Object)]
    headers: Headers<'a>,
}

/// A message that is in no topic yet, and so has no place and no time.
#[derive(Debug)]
pub struct Unstored(pub v1::Record);

impl Serialize for Unstored {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Message { key, value, value_base64, headers, .. } = Message::new(0, &self.0);
        let mut fields = serializer.serialize_map(None)?;
        fields.serialize_entry("key", &key)?;
        match value_base64 {
            Some(base64) => fields.serialize_entry("value_base64", &base64)?,
            None => fields.serialize_entry("value", &value)?,
        }
        fields.serialize_entry("headers", &headers)?;
        fields.end()
    }
}

#[derive(Serialize)]
#[serde(untagged)]
pub enum Readable<'a> {
    Json(&'a RawValue),
    Text(&'a str),
}

pub struct Headers<'a>(pub &'a [v1::Header]);

impl Serialize for Headers<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize_headers(self.0.iter().map(|header| (header.name.as_str(), header.value.as_deref())), serializer)
    }
}

impl<'a> Message<'a> {
    pub fn new(partition: u32, record: &'a v1::Record) -> Self {
        Self::with_value(partition, record, Value::of_record(record))
    }

    /// Returns a message for a line of an export. JSON with line breaks, or with white space around it, counts as text, so
    /// that an import gives the same bytes.
    pub fn exact(partition: u32, record: &'a v1::Record) -> Self {
        let text = record.value.as_deref().and_then(|bytes| std::str::from_utf8(bytes).ok());
        let value = match (Value::of_record(record), text) {
            (Some(Value::Json(json)), Some(text)) if json.get() != text || text.contains(['\n', '\r']) => {
                Some(Value::Text(text))
            }
            (value, _) => value,
        };
        Self::with_value(partition, record, value)
    }

    fn with_value(partition: u32, record: &'a v1::Record, value: Option<Value<'a>>) -> Self {
        let (value, mut value_base64) = fields_of(value);
        // Otherwise it could not be told from a string of JSON, whose bytes include the quotes.
        if let Some(Readable::Text(text)) = value
            && value::header(record, CONTENT_TYPE).is_some_and(value::is_json)
        {
            value_base64 = Some(BASE64_STANDARD.encode(text));
        }
        let (key, headers) = (record.key.as_deref().map(TextOrBase64), Headers(&record.headers));
        Self { partition, offset: record.offset, time: time(record.timestamp_ms()), key, value, value_base64, headers }
    }

    /// Returns a message with the exact bytes of its value, whatever they are.
    pub fn in_base64(partition: u32, record: &'a v1::Record) -> Self {
        let value_base64 = record.value.as_ref().map(|value| BASE64_STANDARD.encode(value));
        Self { value: None, value_base64, ..Self::new(partition, record) }
    }

    /// Returns the message without line breaks. In JSON they only occur where a space means the same.
    pub fn to_line(&self) -> String {
        serde_json::to_string(self).unwrap_or_default().replace(['\n', '\r'], " ")
    }
}

/// Returns a value as it is, or else in base64.
pub fn fields_of(value: Option<Value<'_>>) -> (Option<Readable<'_>>, Option<String>) {
    match value {
        None => (None, None),
        Some(Value::Json(json)) => (Some(Readable::Json(json)), None),
        Some(Value::Text(text)) => (Some(Readable::Text(text)), None),
        Some(Value::Binary(bytes)) => (None, Some(BASE64_STANDARD.encode(bytes))),
    }
}

pub fn time(ms: i64) -> String {
    text::time(Timestamp::from_ms(ms))
}

/// Returns a header for a record. Refuses a value that queues would pass over, such as a delay of "soon".
pub fn new_header(name: &str, value: &str) -> Result<v1::Header> {
    let known = check_header(name, value)
        .map_err(|forms| Problem::invalid(format!("{value:?} is not a valid {name}: {forms}")))?;
    Ok(v1::Header { name: known.unwrap_or(name).to_owned(), value: Some(Bytes::copy_from_slice(value.as_bytes())) })
}

/// Reads a header that is written as `NAME=VALUE`.
pub fn parse_header(text: &str) -> Result<v1::Header> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or_else(|| Problem::invalid(format!("header must be NAME=VALUE, not {text:?}")))?;
    new_header(name, value)
}
