//! The mapping between messages and the records of a topic.
//!
//! The value of the record is the body. Three headers hold everything else exactly. The other headers repeat parts of it
//! as text for the clients of other protocols. Where such a client has changed or added one, that text wins.

mod corrections;

use std::borrow::Cow;

use bytes::Bytes;
use highwater_types::batch::Record;
use highwater_types::limits::RECORD_HEADERS_MAX;
use highwater_types::protocol_headers::{self, AMQP_EXCHANGE, AMQP_PROPERTIES, AMQP_ROUTING_KEY};
use highwater_types::queue::headers::{DELAY, DELIVER_AT, MESSAGE_ID, PRIORITY, TENANT, TTL};

use super::{Message, Properties, is_hidden, shared_name};
use crate::table::{NAME_BYTES_MAX, Table, Value};

/// The prefix for a header of a message whose name has a meaning in a record.
const ESCAPE: &str = protocol_headers::AMQP_ESCAPE;

const CONTENT_TYPE: &str = "content-type";
const CORRELATION_ID: &str = "correlation-id";
const REPLY_TO: &str = "reply-to";
// These have a prefix, because applications and HTTP give the plain names other meanings.
const TYPE: &str = "amqp.type";
const APP_ID: &str = "amqp.app-id";
const CONTENT_ENCODING: &str = "amqp.content-encoding";

/// The header of a message that holds the key of its record.
const KEY: &str = "x-record-key";
/// The header of a message that counts the headers of its record that AMQP cannot carry.
const OMITTED: &str = "x-omitted-headers";

/// The headers with the exchange, the routing key and the properties.
const EXACT_HEADERS: usize = 3;
/// Leaves room for the headers that a queue adds.
const HEADERS_MAX: usize = RECORD_HEADERS_MAX - 8;
/// The most bytes of headers that are copied in either direction. The properties of a message have to fit into one frame,
/// which most clients limit to 128 KiB.
const COPIED_BYTES_MAX: usize = 120 << 10;
/// The bytes for the type and the two lengths of a header.
const HEADER_OVERHEAD_BYTES: usize = 6;
/// Properties arrive in a frame of 128 KiB. Far larger ones were written over another protocol, and their table could take
/// forty times their size.
const STORED_PROPERTIES_BYTES_MAX: usize = 512 << 10;
const PERSISTENT: u8 = 2;

impl Message {
    /// Appends the headers of the record that stores this message.
    pub fn record_headers(&self, out: &mut Vec<(Cow<'static, str>, Bytes)>) {
        let properties = &self.properties;
        // The three values share one buffer.
        let mut exact = Vec::with_capacity(self.exchange.len() + self.routing_key.len() + properties.heap_size() + 32);
        exact.extend_from_slice(self.exchange.as_bytes());
        exact.extend_from_slice(self.routing_key.as_bytes());
        properties.put_stored(&mut exact);
        let mut exact = Bytes::from(exact);
        out.push((AMQP_EXCHANGE.into(), exact.split_to(self.exchange.len())));
        out.push((AMQP_ROUTING_KEY.into(), exact.split_to(self.routing_key.len())));
        out.push((AMQP_PROPERTIES.into(), exact));
        out.extend(text_copies(properties).map(|(name, text)| (name.into_owned().into(), text)));
    }

    /// Returns the message that a record of `queue` stores.
    ///
    /// A record of another protocol becomes a persistent message that was sent to the queue through the default exchange.
    pub fn from_record(record: &Record, queue: &str) -> Self {
        let foreign = || Self { routing_key: queue.into(), properties: foreign_properties(record), ..Self::default() };
        let mut message = Self::from_record_headers(|name| header(record, name));
        message.iter_mut().for_each(|message| corrections::apply(&mut message.properties, record));
        let message = message.unwrap_or_else(foreign);
        Self { body: record.value.clone().unwrap_or_default(), ..message }
    }

    /// Returns the message that the headers of a record describe, without its body; `None` for a record of another
    /// protocol. `header` returns the value of the first header with a name, in any letter case.
    pub fn from_record_headers<'a>(header: impl Fn(&str) -> Option<&'a Bytes>) -> Option<Self> {
        let name = |name| std::str::from_utf8(header(name).filter(|value| value.len() <= NAME_BYTES_MAX)?).ok();
        let properties = header(AMQP_PROPERTIES).filter(|value| value.len() <= STORED_PROPERTIES_BYTES_MAX)?;
        Some(Self {
            properties: Properties::from_stored(properties).ok()?,
            exchange: shared_name(name(AMQP_EXCHANGE)?),
            routing_key: shared_name(name(AMQP_ROUTING_KEY)?),
            body: Bytes::new(),
        })
    }
}

/// Returns the headers of a record that repeat properties as text.
fn text_copies(properties: &Properties) -> impl Iterator<Item = (Cow<'_, str>, Bytes)> {
    let (mut room, count_max) = (COPIED_BYTES_MAX, HEADERS_MAX - EXACT_HEADERS - shown(properties).count());
    let visible = properties.headers.iter().flat_map(Table::iter).filter(|header| !is_hidden(*header));
    let headers = visible.take(count_max).map(|(name, value)| {
        let name: Cow<'_, str> = if is_reserved(name) { format!("{ESCAPE}{name}").into() } else { name.into() };
        match value {
            Value::Text(bytes) | Value::Bytes(bytes) => (name, bytes.clone()),
            other => (name, other.to_string().into()),
        }
    });
    let shown = shown(properties).map(|(name, value)| (name.into(), value.clone()));
    shown.chain(headers.filter(move |(name, text): &(_, Bytes)| take_room(&mut room, name.len() + text.len())))
}

fn shown(properties: &Properties) -> impl Iterator<Item = (&'static str, &Bytes)> {
    let Properties { content_type, message_id, correlation_id, reply_to, kind, app_id, content_encoding, .. } =
        properties;
    let all = [
        (CONTENT_TYPE, content_type),
        (MESSAGE_ID, message_id),
        (CORRELATION_ID, correlation_id),
        (REPLY_TO, reply_to),
        (TYPE, kind),
        (APP_ID, app_id),
        (CONTENT_ENCODING, content_encoding),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name, value.as_ref()?)))
}

fn value_of(header: Option<&Bytes>) -> Value {
    match header {
        None => Value::Void,
        Some(text) if std::str::from_utf8(text).is_ok() => Value::Text(text.clone()),
        Some(bytes) => Value::Bytes(bytes.clone()),
    }
}

/// Letter case is ignored, as it is when a header for a queue is published over HTTP.
fn is_reserved(name: &str) -> bool {
    let starts_with = |prefix: &str| name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix));
    [DELAY, DELIVER_AT, TTL, PRIORITY, TENANT].iter().any(|reserved| name.eq_ignore_ascii_case(reserved))
        || starts_with("highwater-")
        || starts_with("amqp.")
        || protocol_headers::is_trusted(name.as_bytes())
}

fn take_room(room: &mut usize, header_bytes: usize) -> bool {
    room.checked_sub(header_bytes + HEADER_OVERHEAD_BYTES).inspect(|left| *room = *left).is_some()
}

fn header<'a>(record: &'a Record, name: &str) -> Option<&'a Bytes> {
    record.headers.iter().find(|header| header.name.as_bytes().eq_ignore_ascii_case(name.as_bytes()))?.value.as_ref()
}

fn short_header<'a>(record: &'a Record, name: &str) -> Option<&'a Bytes> {
    header(record, name).filter(|value| value.len() <= NAME_BYTES_MAX)
}

fn foreign_properties(record: &Record) -> Properties {
    let key = record.key.as_ref().map(|key| (KEY, Some(key)));
    let all = key.into_iter().chain(record.headers.iter().map(|header| (header.name.as_str(), header.value.as_ref())));
    let (mut room, mut omitted, mut headers) = (COPIED_BYTES_MAX, 0, Vec::new());
    for (name, value) in all {
        if name.len() > NAME_BYTES_MAX || !take_room(&mut room, name.len() + value.map_or(0, Bytes::len)) {
            omitted += 1;
            continue;
        }
        headers.push((name.to_owned(), value_of(value)));
    }
    if omitted > 0 {
        headers.push((OMITTED.to_owned(), Value::I32(omitted)));
    }
    Properties {
        content_type: short_header(record, CONTENT_TYPE).cloned(),
        message_id: short_header(record, MESSAGE_ID).cloned(),
        correlation_id: short_header(record, CORRELATION_ID).cloned(),
        reply_to: short_header(record, REPLY_TO).cloned(),
        kind: short_header(record, TYPE).cloned(),
        app_id: short_header(record, APP_ID).cloned(),
        content_encoding: short_header(record, CONTENT_ENCODING).cloned(),
        headers: (!headers.is_empty()).then(|| headers.into_iter().collect()),
        delivery_mode: Some(PERSISTENT),
        ..Properties::default()
    }
}
