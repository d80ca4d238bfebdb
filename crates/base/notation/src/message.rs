//! Reads a message from JSON: as a person writes it, and as `consume -o json` and the HTTP API return it.
//!
//! The three forms differ in `value`. `consume -o json` writes the bytes as a string or as `{"base64":"…"}`, and its
//! objects have a `topic`. The HTTP API embeds JSON as it is, and its objects have an `offset`.
//!
//! Invariant: a message that was read from a topic gives its key, value, headers and time again.

use std::borrow::Cow;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use highwater_types::{Timestamp, limits};
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::json::{check_depth, is_json};

/// A message to publish.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a message, such as {\"key\":\"anna\",\"value\":\"tea\"}")]
pub struct JsonMessage<'a> {
    /// The key.
    pub key: Option<Data>,
    /// The partition.
    pub partition: Option<u32>,
    /// The time: RFC 3339, or milliseconds since 1970.
    #[serde(default, deserialize_with = "time", alias = "timestamp")]
    pub time: Option<Timestamp>,
    /// The headers, in their order.
    #[serde(default)]
    pub headers: Headers,
    #[serde(borrow, default, deserialize_with = "even_null")]
    value: Option<&'a RawValue>,
    value_base64: Option<String>,
    // Where the message was read. A topic assigns these itself.
    topic: Option<IgnoredAny>,
    offset: Option<IgnoredAny>,
    #[serde(rename = "lease")]
    _lease: Option<IgnoredAny>,
    #[serde(rename = "lease_ms")]
    _lease_ms: Option<IgnoredAny>,
    #[serde(rename = "attempt")]
    _attempt: Option<IgnoredAny>,
    // The history of a dead letter, as the command line writes it.
    dead_at: Option<IgnoredAny>,
    #[serde(rename = "died_in")]
    _died_in: Option<IgnoredAny>,
    #[serde(rename = "cause")]
    _cause: Option<IgnoredAny>,
    #[serde(rename = "attempts")]
    _attempts: Option<IgnoredAny>,
    // What a schema made of the bytes.
    #[serde(rename = "decoded")]
    _decoded: Option<IgnoredAny>,
    #[serde(rename = "decoded_key")]
    _decoded_key: Option<IgnoredAny>,
}

/// The bytes of a value, by the way they were written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content<'a> {
    /// Any JSON but a string.
    Json(&'a str),
    Text(Cow<'a, str>),
    /// Base64.
    Binary(Vec<u8>),
}

impl<'a> Content<'a> {
    /// Reads a value that is given as JSON or in base64.
    pub fn of_fields(json: Option<&'a RawValue>, base64: Option<&str>) -> Result<Option<Self>, String> {
        let json = match (json, base64) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => return Err("specify either the value or its base64 form, not both".to_owned()),
            (None, Some(base64)) => return Ok(Some(Self::Binary(from_base64(base64)?))),
            (Some(json), None) => json.get(),
        };
        Ok(Some(match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            None => check_depth(json.as_bytes()).map(|()| Self::Json(json))?,
            Some(plain) if !plain.contains('\\') => Self::Text(plain.into()),
            Some(_) => {
                let text: String = serde_json::from_str(json).map_err(|error| format!("invalid text: {error}"))?;
                Self::Text(text.into())
            }
        }))
    }

    /// Returns the bytes, which are borrowed from the JSON where that is possible.
    pub fn into_bytes(self) -> Cow<'a, [u8]> {
        match self {
            Self::Json(text) | Self::Text(Cow::Borrowed(text)) => text.as_bytes().into(),
            Self::Text(Cow::Owned(text)) => text.into_bytes().into(),
            Self::Binary(bytes) => bytes.into(),
        }
    }
}

/// A dead letter, as the HTTP API and the console write it.
#[derive(Deserialize)]
struct DeadLetter<'a> {
    #[serde(borrow)]
    message: &'a RawValue,
    #[serde(rename = "died_at")]
    _died_at: IgnoredAny,
}

impl<'a> JsonMessage<'a> {
    /// Reads a line of any export: a message, or a dead letter.
    pub fn of_line(line: &'a [u8]) -> Result<Self, String> {
        let read = serde_json::from_slice(line).or_else(|error| match serde_json::from_slice::<DeadLetter<'_>>(line) {
            Ok(dead) if dead.message.get() == "null" => Err(serde_json::Error::custom("the dead letter has no record")),
            Ok(dead) => serde_json::from_str(dead.message.get()),
            Err(_) => Err(error),
        });
        read.map_err(|error| format!("{} at column {}", cause(&error), error.column()))
    }

    /// Returns whether the message was read from a topic, so that its headers are complete and stay as they are.
    pub fn is_copy(&self) -> bool {
        self.topic.is_some() || self.offset.is_some()
    }

    /// Returns the value; `None` for a tombstone.
    pub fn value(&self) -> Result<Option<Content<'a>>, String> {
        let (value, base64) = (self.value.filter(|value| value.get() != "null"), self.value_base64.as_deref());
        if self.dead_at.is_some() && self.value.is_none() {
            return Err("it is from 'dlq list', which has no values; export with 'dlq show -o json'".to_owned());
        }
        if self.topic.is_some() || self.dead_at.is_some() {
            let binary = value.filter(|_| base64.is_none()).and_then(|value| serde_json::from_str(value.get()).ok());
            return match binary {
                Some(Base64 { base64 }) => Content::of_fields(None, Some(&base64)),
                None => Content::of_fields(value, base64),
            };
        }
        match (self.value, base64) {
            // Strings and null are JSON too.
            (Some(json), None) if self.is_copy() && self.is_declared_json() => {
                check_depth(json.get().as_bytes()).map(|()| Some(Content::Json(json.get())))
            }
            // Text that is declared as JSON is returned in both forms, which tells it from a string of JSON.
            (Some(_), Some(_)) if self.is_copy() => {
                let (text, binary) = (Content::of_fields(value, None)?, Content::of_fields(None, base64)?);
                let is_same = text.map(Content::into_bytes) == binary.clone().map(Content::into_bytes);
                if is_same { Ok(binary) } else { Err("value and value_base64 differ; remove one of them".to_owned()) }
            }
            _ => Content::of_fields(value, base64),
        }
    }

    fn is_declared_json(&self) -> bool {
        let header = self.headers.0.iter().rfind(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        header.and_then(|(_, value)| std::str::from_utf8(value.as_deref()?).ok()).is_some_and(is_json)
    }
}

fn even_null<'de: 'a, 'a, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

fn time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
    let Some(json) = Option::<&RawValue>::deserialize(deserializer)? else { return Ok(None) };
    let text = json.get().trim_matches('"');
    let ms = text.parse().ok().or_else(|| Some(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()));
    let invalid = || D::Error::custom("time must be such as \"2026-01-31T08:00:00Z\", or milliseconds since 1970");
    ms.map(|ms| Some(Timestamp::from_ms(ms))).ok_or_else(invalid)
}

fn from_base64(text: &str) -> Result<Vec<u8>, String> {
    STANDARD.decode(text).map_err(|error| format!("invalid base64: {error}"))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Base64 {
    base64: String,
}

/// The bytes of a key or of a header's value, from a string or from `{"base64":"…"}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Data(pub Vec<u8>);

impl<'de> Deserialize<'de> for Data {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TextOrObject;

        impl<'de> Visitor<'de> for TextOrObject {
            type Value = Data;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string, or {\"base64\":\"…\"}")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Data, E> {
                Ok(Data(text.into()))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Data, A::Error> {
                let Base64 { base64 } = Base64::deserialize(serde::de::value::MapAccessDeserializer::new(map))?;
                from_base64(&base64).map(Data).map_err(A::Error::custom)
            }
        }

        deserializer.deserialize_any(TextOrObject)
    }
}

/// Names and values of headers, from an object in which a name that occurs several times has a list of its values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers(pub Vec<(String, Option<Vec<u8>>)>);

impl<'de> Deserialize<'de> for Headers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(HeaderList::default())
    }
}

/// Collects headers within the limits of a record. Without them, a list could multiply a long name.
#[derive(Default)]
struct HeaderList {
    headers: Headers,
    name_bytes: usize,
}

impl HeaderList {
    fn push<E: Error>(&mut self, name: &str, value: Option<Data>) -> Result<(), E> {
        let (count_max, bytes_max) = (limits::RECORD_HEADERS_MAX, limits::RECORD_BYTES_MAX);
        self.name_bytes += name.len();
        if self.headers.0.len() >= count_max || self.name_bytes > bytes_max {
            return Err(E::custom(format!("headers exceed the limit of {count_max} headers or {bytes_max} bytes")));
        }
        self.headers.0.push((name.to_owned(), value.map(|value| value.0)));
        Ok(())
    }
}

impl<'de> Visitor<'de> for HeaderList {
    type Value = Headers;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with headers")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Headers, A::Error> {
        while let Some((name, json)) = map.next_entry::<String, &RawValue>()? {
            let read = match json.get().starts_with('[') {
                true => serde_json::Deserializer::from_str(json.get()).deserialize_seq(Values(&name, &mut self)),
                false => serde_json::from_str(json.get()).and_then(|value| self.push(&name, value)),
            };
            read.map_err(|error| A::Error::custom(format!("header {name:?}: {}", cause(&error))))?;
        }
        Ok(self.headers)
    }
}

/// Adds the values of a name that occurs several times.
struct Values<'a>(&'a str, &'a mut HeaderList);

impl<'de> Visitor<'de> for Values<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of values")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while let Some(value) = list.next_element()? {
            self.1.push::<A::Error>(self.0, value)?;
        }
        Ok(())
    }
}

/// Returns the text of an error without its position, for JSON that is only a part of the input.
pub fn cause(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(text.as_str(), |(cause, _)| cause).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(json: &str) -> Result<Option<Vec<u8>>, String> {
        let message: JsonMessage<'_> = serde_json::from_str(json).map_err(|error| cause(&error))?;
        Ok(message.value()?.map(|content| content.into_bytes().into_owned()))
    }

    #[test]
    fn a_value_is_read_in_the_form_of_its_writer() {
        let cases: [(&str, Option<&[u8]>); 8] = [
            (r#"{"value":{"base64":"/w=="}}"#, Some(br#"{"base64":"/w=="}"#)),
            (r#"{"topic":"t","value":{"base64":"/w=="}}"#, Some(b"\xff")),
            (r#"{"topic":"t","value":"1\n","headers":{"content-type":"application/json"}}"#, Some(b"1\n")),
            (r#"{"topic":"t","value":null,"headers":{"content-type":"application/json"}}"#, None),
            (r#"{"offset":0,"value":null,"headers":{"content-type":"application/json"}}"#, Some(b"null")),
            (r#"{"offset":0,"value":"a","headers":{"content-type":"application/json"}}"#, Some(br#""a""#)),
            (r#"{"offset":0,"value":"a","value_base64":"YQ=="}"#, Some(b"a")),
            (r#"{"offset":0,"headers":{"content-type":"application/json"}}"#, None),
        ];
        for (json, bytes) in cases {
            assert_eq!(value(json).unwrap().as_deref(), bytes, "{json}");
        }
    }

    #[test]
    fn what_is_unclear_is_refused() {
        let many = format!(r#"{{"headers":{{"a":[{}null]}}}}"#, "null,".repeat(limits::RECORD_HEADERS_MAX));
        for (json, words) in [
            (r#"{"offset":0,"value":"b","value_base64":"YQ=="}"#, "differ"),
            (r#"{"value":"a","value_base64":"YQ=="}"#, "not both"),
            (r#"{"time":"yesterday"}"#, "time must be"),
            (r#"{"key":5}"#, "expected a string"),
            (r#"{"headers":{"a":5}}"#, "header \"a\""),
            (r#"{"vaule":5}"#, "vaule"),
            (many.as_str(), "limit of 1024 headers"),
        ] {
            assert!(value(json).unwrap_err().contains(words), "{json}");
        }
    }
}
