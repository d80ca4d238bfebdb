//! Encodes a message for a client of AMQP 1.0. One that came over another protocol is converted as RabbitMQ does it.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::address;
use super::incoming::{ENCODED_BODY, EXCHANGE, FURTHER_KEYS, ROUTING_KEY, TYPE, UUID_PREFIX, header_for};
use super::original::{Original, take_beginning};
use super::sections::{Property, Sections, section};
use super::tables::{ms_of, put_table_value, to_table_value};
use super::value::Value;
use super::write::{Compound, put_composite, put_descriptor, put_length, put_map, put_maps, put_texts};
use crate::extensions::{DELIVERY_COUNT, expiration_ms};
use crate::message::{Message, Properties};
use crate::table::{self, Table};

/// The annotation for the header `x-death`.
const DEATHS: &str = "x-opt-deaths";

/// The earlier deliveries of a message.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attempts {
    /// The number of those that have failed.
    pub failed: u32,
    pub is_first: bool,
}

/// An encoded message in three parts, so that a large body is not copied.
#[derive(Debug, Default)]
pub struct Payload {
    pub head: Vec<u8>,
    pub body: Bytes,
    pub footer: Vec<u8>,
}

impl Message {
    pub fn to_amqp10(&self, attempts: Attempts) -> Payload {
        let Properties { original, user_id, delivery_mode, priority, .. } = &self.properties;
        let sections = original.as_ref().and_then(|original| original.checked_sections(user_id.as_deref()));
        let mut head = Vec::with_capacity(256 + original.as_ref().map_or(0, Original::size));
        let ttl_ms = expiration_ms(self).ok().flatten().map(|ms| u32::try_from(ms).unwrap_or(u32::MAX));
        put_composite(&mut head, section::HEADER, |fields| {
            fields.add(*delivery_mode == Some(2)).add(*priority).add(ttl_ms);
            fields.add(attempts.is_first).add(attempts.failed);
        });
        put_descriptor(&mut head, section::MESSAGE_ANNOTATIONS);
        put_map(&mut head, |map| self.put_annotations(sections.as_ref(), map));
        match &sections {
            Some(sections) if self.properties.is_dead_lettered => put_without_expiry(sections, &mut head),
            Some(sections) => head.extend_from_slice(sections.encoded_properties),
            None => self.put_properties(&mut head),
        }
        let body = self.put_body(&mut head);
        Payload { head, body, footer: sections.map(|sections| sections.footer.to_vec()).unwrap_or_default() }
    }

    /// Returns the message as clients of AMQP 0-9-1 get it, if that differs: as in RabbitMQ, an `amqp-value` stays encoded.
    pub fn to_amqp091(&self) -> Option<Self> {
        self.properties.original.as_ref().filter(|original| original.has_value())?;
        let mut encoded = Vec::new();
        let rest = self.put_body(&mut encoded);
        encoded.extend_from_slice(&rest);
        let properties = Properties { kind: Some(ENCODED_BODY.into()), ..self.properties.clone() };
        Some(Self { properties, body: encoded.into(), ..self.clone() })
    }

    fn headers(&self) -> impl Iterator<Item = (&str, &table::Value)> {
        self.properties.headers.iter().flat_map(Table::iter)
    }

    fn application_properties(&self) -> impl Iterator<Item = (&str, &table::Value)> {
        let is_simple = |value: &table::Value| !matches!(value, table::Value::Array(_) | table::Value::Table(_));
        self.headers().filter(move |(name, value)| !name.starts_with("x-") && is_simple(value))
    }

    /// Adds the publisher's annotations, and the headers that queues and consumers have added or changed since.
    fn put_annotations(&self, original: Option<&Sections<'_>>, map: &mut Compound<'_>) {
        let mut headers = BTreeMap::new();
        for (name, value) in self.headers().filter(|(name, _)| name.starts_with("x-") || *name == "CC") {
            headers.entry(name).or_insert(value);
        }
        for name in [EXCHANGE, ROUTING_KEY, DELIVERY_COUNT, TYPE, FURTHER_KEYS] {
            headers.remove(name);
        }
        let mut deaths = None;
        if self.properties.is_dead_lettered {
            deaths = headers.remove("x-death");
            headers.remove(DEATHS);
        }
        if let Some(sections) = original {
            put_unchanged(sections, deaths.is_some(), &mut headers, map);
        } else if let Some(kind) = text_of(&self.properties.kind).filter(|kind| *kind != ENCODED_BODY) {
            map.add(Value::Symbol(TYPE)).add(kind);
        }
        for (name, value) in headers {
            map.add(Value::Symbol(if name == "CC" { FURTHER_KEYS } else { name }));
            map.add_with(|out| put_table_value(value, out));
        }
        if let Some(table::Value::Array(deaths)) = deaths {
            map.add(Value::Symbol(DEATHS)).add_with(|out| put_maps(out, deaths.iter(), put_death));
        }
        map.add(Value::Symbol(EXCHANGE)).add(&*self.exchange);
        map.add(Value::Symbol(ROUTING_KEY)).add(&*self.routing_key);
    }

    fn put_properties(&self, out: &mut Vec<u8>) {
        let properties = &self.properties;
        let reply_to = text_of(&properties.reply_to).map(address::of_queue);
        put_composite(out, section::PROPERTIES, |fields| {
            fields.add(id_of(&properties.message_id)).add(properties.user_id.as_deref());
            fields.add(Value::Null).add(Value::Null).add(reply_to.as_deref()).add(id_of(&properties.correlation_id));
            fields.add(text_of(&properties.content_type).map(Value::Symbol));
            fields.add(text_of(&properties.content_encoding).map(Value::Symbol));
            fields.add(Value::Null).add(properties.timestamp.map(ms_of).map(Value::Timestamp));
            fields.add(text_of(&properties.app_id));
        });
        // A map must not have a key twice.
        let mut application = BTreeMap::new();
        for (name, value) in self.application_properties() {
            application.entry(name).or_insert(value);
        }
        if application.is_empty() {
            return;
        }
        put_descriptor(out, section::APPLICATION_PROPERTIES);
        put_map(out, |map| {
            for (name, value) in application {
                map.add(name).add_with(|out| put_table_value(value, out));
            }
        });
    }

    /// Appends the sections of the body, apart from the bytes at their end that it returns.
    fn put_body(&self, out: &mut Vec<u8>) -> Bytes {
        let framing = self.properties.original.as_ref().map(Original::framing);
        let start = out.len();
        if let Some(rest) = framing.and_then(|framing| put_framed(framing, &self.body, out)) {
            return rest;
        }
        out.truncate(start);
        let is_encoded = self.properties.kind.as_ref().is_some_and(|kind| kind == ENCODED_BODY)
            && Sections::of(&self.body).is_ok_and(|sections| sections.body.len() == self.body.len());
        if !is_encoded {
            put_descriptor(out, section::DATA);
            put_length(0xa0, self.body.len(), out);
        }
        self.body.clone()
    }
}

/// Appends the properties of a dead letter, which a client of JMS would discard unseen if it kept its expiry time.
fn put_without_expiry(sections: &Sections<'_>, out: &mut Vec<u8>) {
    let mut rest = sections.encoded_properties;
    if sections.property(Property::AbsoluteExpiryTime) != Value::Null && Value::take(&mut rest).is_ok() {
        put_composite(out, section::PROPERTIES, |fields| {
            for (index, value) in sections.properties().into_iter().enumerate() {
                fields.add(if index == Property::AbsoluteExpiryTime as usize { Value::Null } else { value });
            }
        });
    }
    out.extend_from_slice(rest);
}

/// Adds the original annotations that still hold, and removes from `headers` what comes from the original sections.
fn put_unchanged(
    sections: &Sections<'_>,
    has_died: bool,
    headers: &mut BTreeMap<&str, &table::Value>,
    map: &mut Compound<'_>,
) {
    for (key, value) in sections.annotations.entries() {
        let name = key.as_text();
        if matches!(name, Some(EXCHANGE | ROUTING_KEY)) || has_died && matches!(name, Some(DEATHS | "x-death")) {
            continue;
        }
        if let Some(name) = header_for(key) {
            if headers.get(name).is_some_and(|header| **header != to_table_value(value)) {
                continue;
            }
            headers.remove(name);
        }
        map.add(key).add(value);
    }
    for (key, value) in sections.application.entries() {
        let is_same = |name: &&str| headers.get(name).is_some_and(|header| **header == to_table_value(value));
        if let Some(name) = key.as_text().filter(is_same) {
            headers.remove(name);
        }
    }
    headers.remove("x-message-id");
    headers.remove("x-correlation-id");
}

/// Appends the original sections of a body, apart from the content of the last one. Returns `None` if the body has another
/// size, because another protocol has replaced it.
fn put_framed(mut framing: &[u8], body: &Bytes, out: &mut Vec<u8>) -> Option<Bytes> {
    let mut start = 0;
    let mut length = 0;
    while !framing.is_empty() {
        out.extend_from_slice(body.get(start..start + length)?);
        start += length;
        let beginning = take_beginning(&mut framing).ok()?;
        out.extend_from_slice(beginning.encoded);
        length = beginning.length;
    }
    (start + length == body.len()).then(|| body.slice(start..))
}

fn put_death(death: &table::Value, map: &mut Compound<'_>) {
    let table::Value::Table(death) = death else { return };
    let text = |name| death.get(name).and_then(table::Value::as_str).unwrap_or_default();
    if let Ok(ttl_ms) = text("original-expiration").parse::<u32>() {
        map.add(Value::Symbol("ttl")).add(ttl_ms);
    }
    map.add(Value::Symbol("queue")).add(text("queue"));
    map.add(Value::Symbol("reason")).add(Value::Symbol(text("reason")));
    let count = death.get("count").and_then(table::Value::as_i64).unwrap_or(1);
    map.add(Value::Symbol("count")).add(count.cast_unsigned());
    let seconds = if let Some(table::Value::Timestamp(seconds)) = death.get("time") { *seconds } else { 0 };
    for name in ["first-time", "last-time"] {
        map.add(Value::Symbol(name)).add(Value::Timestamp(ms_of(seconds)));
    }
    map.add(Value::Symbol("exchange")).add(text("exchange"));
    let keys = if let Some(table::Value::Array(keys)) = death.get("routing-keys") { keys.as_slice() } else { &[] };
    map.add(Value::Symbol("routing-keys"));
    map.add_with(|out| put_texts(out, false, keys.iter().filter_map(table::Value::as_str)));
}

fn text_of(property: &Option<Bytes>) -> Option<&str> {
    std::str::from_utf8(property.as_ref()?).ok()
}

fn id_of(id: &Option<Bytes>) -> Value<'_> {
    let Some(text) = text_of(id) else { return id.as_deref().into() };
    let uuid = text.strip_prefix(UUID_PREFIX).filter(|digits| digits.len() == 36);
    let number = uuid.and_then(|digits| u128::from_str_radix(&digits.replace('-', ""), 16).ok());
    number.map_or(Value::String(text), |number| Value::Uuid(number.to_be_bytes()))
}
