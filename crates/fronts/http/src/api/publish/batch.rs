//! Reads the messages of a batch: a list in one object, or one message per line, as `consume -o json` writes them.

use std::fmt;

use axum::http::request::Parts;
use bytes::Bytes;
use highwater_notation::json::essence;
use highwater_notation::message::JsonMessage;
use highwater_proto::v1;
use highwater_types::Timestamp;
use highwater_types::text_file::without_mark;
use highwater_web::body::MESSAGES_BYTES_MAX;
use highwater_web::message::new_header;
use highwater_web::problem::{Problem, Result};
use highwater_web::value::{self, CONTENT_TYPE};
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use utoipa::ToSchema;

use crate::api::extract::{header_text, invalid_body, json_of, refuse_query};

/// The most messages and headers of a batch together. Each takes far more memory than its few bytes in the body.
const PARTS_MAX: usize = 20_000;
/// The media types of JSON Lines.
const LINES: [&str; 2] = ["application/jsonl", "application/x-ndjson"];
/// How `consume -o json` begins, which `curl --json @FILE` declares as plain JSON.
const EXPORT_START: &[u8] = b"{\"topic\":";

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Batch<'a> {
    /// At most 20,000 messages and headers together.
    #[serde(borrow, deserialize_with = "bounded")]
    #[schema(value_type = Vec<NewMessage>)]
    messages: Vec<JsonMessage<'a>>,
}

/// A message to publish. A message that a read has returned can be given as it is.
#[derive(ToSchema)]
#[expect(dead_code, reason = "only the specification uses it: `JsonMessage` is shared with the command line")]
pub(in crate::api) struct NewMessage {
    /// Text, or `{"base64": "…"}`.
    key: Option<serde_json::Value>,
    partition: Option<u32>,
    /// The timestamp of the message; by default the node's time.
    #[schema(format = DateTime)]
    time: Option<String>,
    /// A string is stored as text, anything else as JSON; null means no value.
    value: Option<serde_json::Value>,
    /// Any bytes, instead of `value`.
    value_base64: Option<String>,
    /// Each in the form of `key`, null, or a list of these for a name that occurs several times.
    #[schema(value_type = Option<Object>)]
    headers: (),
}

/// Returns the records in a body, each with its partition. New messages get the headers `trace`.
pub(super) fn records(head: &Parts, body: &Bytes, trace: &[v1::Header]) -> Result<Vec<(Option<u32>, v1::Record)>> {
    let (content_type, text) = (header_text(&head.headers, CONTENT_TYPE)?.unwrap_or_default(), without_mark(body));
    let is_export = value::is_json(content_type) && text.starts_with(EXPORT_START);
    let has_lines = is_export || LINES.contains(&essence(content_type).as_str());
    let messages = match has_lines {
        true => refuse_query(head).and_then(|()| lines(text))?,
        false => list(json_of(head, body)?)?,
    };
    let records = messages.into_iter().enumerate().map(|(index, message)| {
        record(message, body, trace).map_err(|problem| {
            let which = if has_lines { format!("message {}", index + 1) } else { format!("messages[{index}]") };
            Problem::invalid(format!("{which}: {}", problem.detail))
        })
    });
    records.collect()
}

fn list(text: &[u8]) -> Result<Vec<JsonMessage<'_>>> {
    let batch: Batch<'_> = serde_json::from_slice(text).map_err(|error| invalid_body(text, &error))?;
    Ok(batch.messages)
}

fn lines(text: &[u8]) -> Result<Vec<JsonMessage<'_>>> {
    let mut list = BoundedList::default();
    for message in serde_json::Deserializer::from_slice(text).into_iter() {
        let message = message.map_err(|error| invalid_body(text, &error))?;
        list.push(message).map_err(Problem::invalid)?;
    }
    Ok(list.messages)
}

pub(in crate::api) fn record(
    message: JsonMessage<'_>,
    body: &Bytes,
    trace: &[v1::Header],
) -> Result<(Option<u32>, v1::Record)> {
    let content = message.value().map_err(Problem::invalid)?;
    let (value, content_type) = content.map(|content| value::from_content(body, content)).unzip();
    let (is_copy, mut headers) = (message.is_copy(), Vec::new());
    if !is_copy {
        headers.extend_from_slice(trace);
        let has_own_type = message.headers.0.iter().any(|(name, _)| name.eq_ignore_ascii_case(CONTENT_TYPE));
        if let Some(content_type) = content_type.filter(|content_type| !content_type.is_empty() && !has_own_type) {
            headers.push(new_header(CONTENT_TYPE, content_type)?);
        }
    }
    for (name, value) in message.headers.0 {
        headers.push(match value.as_deref().map(std::str::from_utf8) {
            Some(Ok(text)) if !is_copy => new_header(&name, text)?,
            _ => v1::Header { name, value: value.map(Bytes::from) },
        });
    }
    let (key, timestamp_ms) = (message.key.map(|key| key.0.into()), message.time.map(Timestamp::as_ms));
    Ok((message.partition, v1::Record { key, value, headers, timestamp_ms, offset: 0 }))
}

/// Messages within the limits of a batch.
#[derive(Default)]
struct BoundedList<'a> {
    messages: Vec<JsonMessage<'a>>,
    parts: usize,
    /// A name with a list of values stands in the body only once.
    name_bytes: usize,
}

impl<'a> BoundedList<'a> {
    fn push(&mut self, message: JsonMessage<'a>) -> Result<(), String> {
        self.parts += 1 + message.headers.0.len();
        self.name_bytes += message.headers.0.iter().map(|(name, _)| name.len()).sum::<usize>();
        let number = self.messages.len() + 1;
        if self.parts > PARTS_MAX {
            return Err(format!(
                "batch exceeds the limit of {PARTS_MAX} messages and headers at message {number}; split it"
            ));
        }
        if self.name_bytes > MESSAGES_BYTES_MAX {
            return Err(format!("header names exceed the limit of {MESSAGES_BYTES_MAX} bytes at message {number}"));
        }
        self.messages.push(message);
        Ok(())
    }
}

impl<'de> Visitor<'de> for BoundedList<'de> {
    type Value = Vec<JsonMessage<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of messages")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self::Value, A::Error> {
        while let Some(message) = list.next_element()? {
            self.push(message).map_err(A::Error::custom)?;
        }
        Ok(self.messages)
    }
}

fn bounded<'de: 'a, 'a, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<JsonMessage<'a>>, D::Error> {
    deserializer.deserialize_seq(BoundedList::default())
}
