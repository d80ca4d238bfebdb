//! Shows the key, the value and the headers of a record.

use axum::http::StatusCode;
use highwater_notation::text::size;
use highwater_proto::v1;
use highwater_types::protocol_headers::AMQP_PROPERTIES;
use highwater_web::problem::{Problem, Result};
use highwater_web::value::Value;
use maud::{Markup, html};

use super::decoding::value_of;
use super::escapes::readable;
use super::export::VALUE_PATH;
use super::widgets::address;
use crate::client::Client;

/// The most bytes of a value on a page; a download has all.
const SHOWN_BYTES_MAX: usize = 16 << 10;
const BINARY_BYTES_MAX: usize = 1 << 10;
const LINE_BYTES_MAX: usize = 160;
const HEADERS_MAX: usize = 50;
/// Deeper JSON is not indented any further, so that brackets alone do not fill megabytes.
const DEPTH_MAX: usize = 12;

/// The place of a message.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: u32,
    pub(super) offset: i64,
}

impl Place<'_> {
    pub(super) fn address(self, path: &str) -> String {
        let (partition, offset) = (self.partition.to_string(), self.offset.to_string());
        address(path, &[("topic", self.topic), ("partition", &partition), ("offset", &offset)])
    }

    /// Returns the message with its state in each queue.
    pub(super) async fn locate(self, client: &Client) -> Result<v1::LocatedMessage> {
        let Self { topic, partition, offset } = self;
        let request = v1::LocateRequest {
            topic: topic.to_owned(),
            partition: Some(partition),
            offset: Some(offset),
            ..Default::default()
        };
        client.locate_messages(request).await?.messages.pop().ok_or_else(|| {
            let text =
                format!("partition {partition} of {topic} has no message at offset {offset}, or no longer has it");
            Problem::new(StatusCode::NOT_FOUND, "unknown-message", text)
        })
    }
}

/// Returns whether a text is an object, an array or a string of JSON, whatever type it was sent as.
fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[', '"']) && highwater_json::check(text.as_bytes()).is_ok()
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x} ")).collect()
}

/// Returns the beginning of bytes as text, or else in hexadecimal digits.
fn beginning(bytes: &[u8], is_binary: bool, bytes_max: usize) -> String {
    let (shown, used) = match std::str::from_utf8(bytes) {
        Ok(text) if !is_binary => {
            let (start, _) = text.split_at(text.floor_char_boundary(bytes_max));
            (
                if start.contains('\\') && is_json(text) { readable(start).into_owned() } else { start.to_owned() },
                bytes_max,
            )
        }
        _ => (hexadecimal(bytes.get(..bytes_max / 3).unwrap_or(bytes)), bytes_max / 3),
    };
    if bytes.len() > used { shown + "…" } else { shown }
}

pub(super) fn key(record: &v1::Record) -> Markup {
    html! { @if let Some(key) = &record.key { code { (beginning(key, false, LINE_BYTES_MAX)) } } @else { "–" } }
}

/// Shows one line of the value, which opens to the whole record.
pub(super) fn content(place: Place<'_>, record: &v1::Record) -> Markup {
    let bytes = record.value.as_deref().unwrap_or_default();
    let line = beginning(bytes, matches!(value_of(record), Some(Value::Binary(_))), LINE_BYTES_MAX);
    html! {
        details.record {
            summary { @if bytes.trim_ascii().is_empty() { span.muted { "(empty)" } } @else { code { (line) } } }
            (details(place, record))
        }
    }
}

/// Shows the value and the headers.
pub(super) fn whole(place: Place<'_>, record: &v1::Record) -> Markup {
    html! { .record.card { (details(place, record)) } }
}

fn details(place: Place<'_>, record: &v1::Record) -> Markup {
    let bytes = record.value.as_deref().unwrap_or_default();
    let text = || beginning(bytes, false, SHOWN_BYTES_MAX);
    let (kind, shown, shown_max) = match value_of(record) {
        None => ("No value", html! {}, 0),
        Some(Value::Json(_)) => ("JSON", html! { pre { (json(&text())) } }, SHOWN_BYTES_MAX),
        Some(Value::Text(_)) => ("Text", html! { pre { (text()) } }, SHOWN_BYTES_MAX),
        Some(Value::Binary(_)) => ("Bytes", dump(bytes.get(..BINARY_BYTES_MAX).unwrap_or(bytes)), BINARY_BYTES_MAX),
    };
    // The properties of AMQP are binary, and would push the readable headers out of sight.
    let (folded, headers): (Vec<_>, Vec<_>) =
        record.headers.iter().take(HEADERS_MAX).partition(|header| header.name == AMQP_PROPERTIES);
    html! {
        p.muted {
            (kind) ", " (size(bytes.len() as u64))
            @if bytes.len() > shown_max { ", of which the first " (size(shown_max as u64)) " are shown" } ". "
            @if !bytes.is_empty() { a href=(place.address(VALUE_PATH)) { "Download" } }
        }
        @if !bytes.is_empty() { (shown) }
        @for header in &headers {
            div { code {
                b { (beginning(header.name.as_bytes(), false, LINE_BYTES_MAX)) } ": "
                (beginning(header.value.as_deref().unwrap_or_default(), false, 4 * LINE_BYTES_MAX))
            } }
        }
        @for header in &folded {
            details {
                summary { code { b { (AMQP_PROPERTIES) } } }
                code { (beginning(header.value.as_deref().unwrap_or_default(), true, 4 * LINE_BYTES_MAX)) }
            }
        }
        @if record.headers.len() > HEADERS_MAX { p.muted { "An export has all " (record.headers.len()) " headers." } }
    }
}

/// Shows bytes in hexadecimal digits, and beside them as text. The style sheet breaks both columns after the same byte.
fn dump(bytes: &[u8]) -> Markup {
    let letter = |byte: &u8| if byte.is_ascii_graphic() || *byte == b' ' { char::from(*byte) } else { '.' };
    html! { pre.dump { span { (hexadecimal(bytes)) } span.string { (bytes.iter().map(letter).collect::<String>()) } } }
}

/// Indents JSON and marks its parts. It works on the text, so that long numbers and the order of keys stay as they are,
/// and so that the text may end early.
fn json(mut rest: &str) -> Markup {
    let (mut parts, mut depth) = (Vec::new(), 0_usize);
    let line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(DEPTH_MAX)));
    loop {
        rest = rest.trim_start();
        let token;
        (token, rest) = rest.split_at(token_bytes(rest));
        parts.push(match token {
            "" => return html! { @for part in parts { (part) } },
            "{" | "[" => {
                depth += 1;
                html! { (token) (line(depth)) }
            }
            "}" | "]" => {
                depth = depth.saturating_sub(1);
                html! { (line(depth)) (token) }
            }
            "," => html! { "," (line(depth)) },
            ":" => html! { ": " },
            _ if rest.trim_start().starts_with(':') => html! { span.name { (token) } },
            _ if token.starts_with('"') => html! { span.string { (token) } },
            _ => html! { (token) },
        });
    }
}

fn token_bytes(json: &str) -> usize {
    match json.as_bytes() {
        [b'{', b'}', ..] | [b'[', b']', ..] => 2,
        [b'{' | b'}' | b'[' | b']' | b',' | b':', ..] => 1,
        [b'"', text @ ..] => {
            let mut is_escaped = false;
            let is_end = |byte: &u8| {
                let is_end = *byte == b'"' && !is_escaped;
                is_escaped = *byte == b'\\' && !is_escaped;
                is_end
            };
            text.iter().position(is_end).map_or(json.len(), |end| end + 2)
        }
        _ => json.find(|letter: char| letter.is_whitespace() || ",]}".contains(letter)).unwrap_or(json.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_numbers_and_its_order_wherever_it_ends() {
        let text = r#"{"z":[12345678901234567890.10,{}] , "ä":"\\\",<"}"#;
        let shown = json(text).into_string();
        let plain: String = shown.split(['<', '>']).step_by(2).collect();
        let wanted = "{\n  'z': [\n    12345678901234567890.10,\n    {}\n  ],\n  'ä': '\\\\\\',&lt;'\n}";
        assert_eq!(plain.replace("&quot;", "'"), wanted);
        for end in 0..text.len() {
            assert!(json(&beginning(text.as_bytes(), false, end)).into_string().contains('…'));
        }
    }
}
