//! Shows the key, the value and the headers of a record.

use highwater_notation::text::size;
use highwater_proto::v1;
use maud::{Markup, html};

use crate::value::Value;

/// The most bytes of a value on a page; an export has all.
const SHOWN_BYTES_MAX: usize = 16 << 10;
const LINE_BYTES_MAX: usize = 160;
const HEADERS_MAX: usize = 50;
/// Deeper JSON is not indented any further, so that brackets alone do not fill megabytes.
const DEPTH_MAX: usize = 12;

/// Returns the beginning of bytes as text, or else in hexadecimal digits.
fn beginning(bytes: &[u8], is_binary: bool, bytes_max: usize) -> String {
    let (shown, used) = match std::str::from_utf8(bytes) {
        Ok(text) if !is_binary => (text.split_at(text.floor_char_boundary(bytes_max)).0.to_owned(), bytes_max),
        _ => (bytes.iter().take(bytes_max / 3).map(|byte| format!("{byte:02x} ")).collect(), bytes_max / 3),
    };
    if bytes.len() > used { shown + "…" } else { shown }
}

pub(super) fn key(record: &v1::Record) -> Markup {
    html! { @if let Some(key) = &record.key { code { (beginning(key, false, LINE_BYTES_MAX)) } } @else { "–" } }
}

/// Shows one line of the value, which opens to the whole record.
pub(super) fn content(record: &v1::Record) -> Markup {
    let (value, bytes) = (Value::of_record(record), record.value.as_deref().unwrap_or_default());
    let text = |bytes_max| beginning(bytes, matches!(value, Some(Value::Binary(_))), bytes_max);
    let (kind, whole) = match value {
        None => ("No value", html! {}),
        Some(Value::Json(_)) => ("JSON", json(&text(SHOWN_BYTES_MAX))),
        Some(Value::Text(_)) => ("Text", html! { (text(SHOWN_BYTES_MAX)) }),
        Some(Value::Binary(_)) => ("Bytes", html! { (text(SHOWN_BYTES_MAX)) }),
    };
    html! {
        details.record {
            summary { @if bytes.trim_ascii().is_empty() { span.muted { "(empty)" } } @else { code { (text(LINE_BYTES_MAX)) } } }
            p.muted { (kind) ", " (size(bytes.len() as u64)) @if bytes.len() > SHOWN_BYTES_MAX { ". An export has all of it." } }
            @if !bytes.is_empty() { pre { (whole) } }
            @for header in record.headers.iter().take(HEADERS_MAX) {
                div { code {
                    b { (beginning(header.name.as_bytes(), false, LINE_BYTES_MAX)) } ": "
                    (beginning(header.value.as_deref().unwrap_or_default(), false, 4 * LINE_BYTES_MAX))
                } }
            }
            @if record.headers.len() > HEADERS_MAX { p.muted { "An export has all " (record.headers.len()) " headers." } }
        }
    }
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
