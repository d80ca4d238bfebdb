//! The fields of an entry in a record. They keep their order, may repeat, and may be any bytes.
//!
//! | fields | value of the record | header `redis.fields` |
//! |---|---|---|
//! | only `value` | the value of that field | none |
//! | text | a JSON object of strings | `json` |
//! | others | a RESP array of names and values | `resp` |
//!
//! Any other record has the field `value` unless it is a tombstone with a key, the field `key` if it has one, and a field for
//! each header. A header with one of these two names gets the prefix `header.`. In a topic that is not a stream, an entry with
//! the field `value` becomes such a record.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use bytes::{Bytes, BytesMut};
use highwater_proto::v1;
use highwater_service::streams::{Entries, Entry};
use highwater_types::limits::RECORD_HEADERS_MAX;
use highwater_types::protocol_headers::AMQP_PROPERTIES;
use highwater_types::queue::headers::REPLAYED;
use highwater_types::record_id::ID_HEADER;
use serde::Deserialize;
use serde::de::{Deserializer, Error as _, MapAccess, Visitor};

use crate::args::Args;
use crate::codec::{Bounds, Decoder};
use crate::error::{Error, quoted};
use crate::limits::COMMAND;
use crate::reply::Reply;

const HEADER: &str = "redis.fields";
const JSON: &[u8] = b"json";
const RESP: &[u8] = b"resp";
const VALUE: &[u8] = b"value";
const KEY: &[u8] = b"key";
/// The headers that are no fields. AMQP's properties are binary, and a client that decodes text would fail on the whole reply.
/// The other headers of its message repeat them as text.
const HIDDEN: [&str; 3] = [ID_HEADER, REPLAYED, AMQP_PROPERTIES];
/// Escapes can double the size of a text, which must still fit into a record.
const JSON_BYTES_MAX: usize = 8 << 20;

/// Returns the value and the header of the record for names and values.
pub(crate) fn encode(mut words: Args<'_>) -> (Bytes, Option<(Arc<str>, Bytes)>) {
    static NAME: LazyLock<Arc<str>> = LazyLock::new(|| HEADER.into());
    if words.len() == 2 && words.peek() == Some(VALUE) {
        let value = words.nth(1).unwrap_or_default();
        return (words.shared(value), None);
    }
    let (value, format) = match json_of(words.clone()) {
        Some(json) => (json, JSON),
        None => {
            let mut array = Reply::default();
            array.list(&words.collect::<Vec<_>>(), |array, word| array.bulk(word));
            (array.bytes, RESP)
        }
    };
    (value.into(), Some((Arc::clone(&NAME), Bytes::from_static(format))))
}

/// Returns the record for names and values in a topic that is not a stream. Its readers expect keys and headers.
pub(crate) fn record_of(mut words: Args<'_>) -> Result<v1::Record, Error> {
    if !words.clone().step_by(2).any(|name| name == VALUE) {
        let (value, header) = encode(words);
        let header = header.map(|(name, format)| v1::Header { name: name.to_string(), value: Some(format) });
        return Ok(v1::Record { value: Some(value), headers: Vec::from_iter(header), ..v1::Record::default() });
    }
    let mut record = v1::Record::default();
    while let Some(name) = words.next() {
        let content = words.word()?;
        let content = words.shared(content);
        if name == VALUE || name == KEY {
            let part = if name == VALUE { &mut record.value } else { &mut record.key };
            if part.replace(content).is_some() {
                return Err(Error::new(format!(
                    "ERR the field '{}' is repeated, and a record has only one",
                    quoted(name)
                )));
            }
        } else if record.headers.len() < RECORD_HEADERS_MAX {
            record.headers.push(v1::Header { name: header_of(name)?.to_owned(), value: Some(content) });
        } else {
            return Err(Error::new(format!(
                "ERR a record has at most {RECORD_HEADERS_MAX} fields beside its value and key"
            )));
        }
    }
    Ok(record)
}

/// Reverses [`field_of`].
fn header_of(field: &[u8]) -> Result<&str, Error> {
    match std::str::from_utf8(field) {
        Ok("header.value") => Ok("value"),
        Ok("header.key") => Ok("key"),
        Ok(name) if name == HEADER || HIDDEN.contains(&name) => Err(Error::new(format!(
            "ERR the field '{name}' would become a header that Highwater uses itself; rename it"
        ))),
        Ok(name) => Ok(name),
        Err(_) => {
            Err(Error::new(format!("ERR the field '{}' becomes a header, so its name must be UTF-8", quoted(field))))
        }
    }
}

fn json_of(words: Args<'_>) -> Option<Vec<u8>> {
    let size = Some(words.clone().map(|word| word.len() + 3).sum::<usize>()).filter(|size| *size <= JSON_BYTES_MAX)?;
    let mut json = Vec::with_capacity(size + 1);
    for (word, before) in words.zip(b"{".iter().chain(b":,".iter().cycle())) {
        let text = std::str::from_utf8(word).ok()?;
        json.push(*before);
        // Without an early exit, the compiler looks at many bytes at once.
        if !word.iter().fold(false, |found, byte| found | (*byte < b' ') | (*byte == b'"') | (*byte == b'\\')) {
            [b"\"", word, b"\""].iter().for_each(|part| json.extend_from_slice(part));
        } else if word.iter().any(|byte| *byte < b' ' && !b"\n\r\t".contains(byte)) {
            return None;
        } else {
            serde_json::to_writer(&mut json, text).ok()?;
        }
    }
    json.push(b'}');
    Some(json)
}

#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Reads the names and values of an object in their order.
struct Words;

impl<'de> Visitor<'de> for Words {
    type Value = Vec<Text<'de>>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut words = Vec::new();
        while let Some((name, value)) = map.next_entry()? {
            if words.len() >= COMMAND.words {
                return Err(A::Error::custom("no command can have written so many fields"));
            }
            words.extend([name, value]);
        }
        Ok(words)
    }
}

/// Writes the fields of a record that has one of the two forms.
fn write_encoded(reply: &mut Reply, record: &v1::Record) -> Option<()> {
    let value = record.value.as_deref()?;
    match record.headers.iter().find(|header| header.name == HEADER)?.value.as_deref()? {
        JSON => {
            let mut json = serde_json::Deserializer::from_slice(value);
            let words = json.deserialize_map(Words).ok().filter(|words| !words.is_empty() && json.end().is_ok())?;
            reply.list(&words, |reply, Text(word)| reply.bulk(word.as_bytes()));
        }
        RESP if value.starts_with(b"*") => {
            // Another protocol may have written it, so it is checked before a client gets it.
            let bounds = Bounds { words: COMMAND.words, bytes: value.len() };
            let array = Decoder::default().next(&mut BytesMut::from(value), bounds).ok()??;
            (array.frame.len() == value.len() && array.word_count().is_multiple_of(2))
                .then(|| reply.bytes.extend_from_slice(value))?;
        }
        _ => return None,
    }
    Some(())
}

/// Most clients put the fields into a map, where a header would replace the value or the key.
fn field_of(header: &str) -> &[u8] {
    match header {
        "value" => b"header.value",
        "key" => b"header.key",
        other => other.as_bytes(),
    }
}

impl Reply {
    pub(crate) fn fields(&mut self, record: &v1::Record) -> &mut Self {
        if write_encoded(self, record).is_some() {
            return self;
        }
        let headers = record.headers.iter().filter(|header| !HIDDEN.contains(&header.name.as_str()));
        let key = record.key.is_some().then_some((KEY, &record.key));
        let value = (record.value.is_some() || key.is_none()).then_some((VALUE, &record.value));
        let fields = value.into_iter().chain(key).chain(headers.map(|it| (field_of(&it.name), &it.value)));
        let reply = self.array(2 * fields.clone().count());
        fields.fold(reply, |reply, (name, value)| reply.bulk(name).bulk(value.as_deref().unwrap_or_default()))
    }

    pub(crate) fn entry(&mut self, entry: &Entry) -> &mut Self {
        self.array(2).id(entry.id).fields(&entry.record)
    }

    pub(crate) fn entries(&mut self, Entries { entries, permit }: Entries) -> &mut Self {
        self.permits.extend(permit);
        self.list(&entries, Self::entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn array(words: &[&[u8]]) -> Vec<u8> {
        std::mem::take(&mut Reply::default().list(words, |array, word| array.bulk(word)).bytes)
    }

    fn shown(value: &[u8], format: Option<Bytes>) -> Vec<u8> {
        let headers = Vec::from_iter(format.map(|format| v1::Header { name: HEADER.to_owned(), value: Some(format) }));
        let record = v1::Record { value: Some(Bytes::copy_from_slice(value)), headers, ..v1::Record::default() };
        std::mem::take(&mut Reply::default().fields(&record).bytes)
    }

    #[test]
    fn fields_are_stored_in_a_fixed_form_and_come_back() {
        let cases: [(&[&[u8]], &[u8]); 4] = [
            (&[b"value", b"\xff"], b"\xff"),
            (&[b"a", b"1", b"a", b"\"\n"], br#"{"a":"1","a":"\"\n"}"#),
            (&[b"", b"\0"], b"*2\r\n$0\r\n\r\n$1\r\n\0\r\n"),
            (&[b"\xfe", b""], b"*2\r\n$1\r\n\xfe\r\n$0\r\n\r\n"),
        ];
        for (words, stored) in cases {
            let mut input = BytesMut::from(&array(&[&[&b"XADD"[..]], words].concat())[..]);
            let command = Decoder::default().next(&mut input, COMMAND).unwrap().unwrap();
            let (value, header) = encode(Args::of(&command));
            assert_eq!(value, stored);
            assert_eq!(shown(&value, header.map(|(_, format)| format)), array(words));
        }
    }

    fn record(words: &[&[u8]]) -> Result<v1::Record, Error> {
        let mut input = BytesMut::from(&array(&[&[&b"XADD"[..]], words].concat())[..]);
        record_of(Args::of(&Decoder::default().next(&mut input, COMMAND).unwrap().unwrap()))
    }

    #[test]
    fn the_fields_for_another_topic_come_back() {
        let cases: [&[&[u8]]; 4] = [
            &[b"value", b"\xff"],
            &[b"value", b"", b"key", b"anna", b"a", b"1", b"header.key", b"2", b"a", b"value"],
            &[b"key", b"value"],
            &[b"\xfe", b""],
        ];
        for words in cases {
            assert_eq!(Reply::default().fields(&record(words).unwrap()).bytes, array(words));
        }
    }

    #[test]
    fn fields_that_no_record_can_hold_are_refused() {
        let too_many = [&[VALUE, b""][..], &[&b"a"[..]; 2 * RECORD_HEADERS_MAX + 2]].concat();
        let cases: [&[&[u8]]; 5] = [
            &[VALUE, b"{}", HEADER.as_bytes(), JSON],
            &[VALUE, b"", ID_HEADER.as_bytes(), b"7-7"],
            &[VALUE, b"1", VALUE, b"2"],
            &[VALUE, b"1", b"\xfe", b""],
            &too_many,
        ];
        for words in cases {
            assert!(record(words).is_err());
        }
    }

    #[test]
    fn a_record_that_only_claims_a_form_is_shown_as_it_is() {
        let cases: [(&[u8], &[u8]); 4] = [
            (br#"{"a":1}"#, JSON),
            (b"{}", JSON),
            (b"*1\r\n$1\r\na\r\n", RESP),
            (b"*2\r\n$0\r\n\r\n$0\r\n\r\n+OK\r\n", RESP),
        ];
        for (value, format) in cases {
            assert_eq!(
                shown(value, Some(Bytes::from_static(format))),
                array(&[VALUE, value, HEADER.as_bytes(), format])
            );
        }
    }
}
