//! Carries over to a message what a client of another protocol has changed or added among the headers of its record.
//!
//! A header that is missing changes nothing, because a record needs only the exact ones.

use std::collections::BTreeSet;

use bytes::Bytes;
use highwater_types::batch::{Record, RecordHeader};

use super::{
    APP_ID, CONTENT_ENCODING, CONTENT_TYPE, COPIED_BYTES_MAX, CORRELATION_ID, ESCAPE, MESSAGE_ID, OMITTED, REPLY_TO,
    TYPE, is_reserved, take_room, text_copies, value_of,
};
use crate::amqp10::Original;
use crate::message::Properties;
use crate::table::{NAME_BYTES_MAX, Value};

pub(super) fn apply(properties: &mut Properties, record: &Record) {
    let corrections = corrections(properties, record);
    if corrections.is_empty() {
        return;
    }
    properties.original = properties.original.as_ref().map(Original::without_sections);
    let mut stored = Vec::new();
    properties.put_stored(&mut stored);
    let (mut room, mut omitted) = (COPIED_BYTES_MAX.saturating_sub(stored.len()), 0);
    for RecordHeader { name, value } in corrections {
        let name = name.as_str().strip_prefix(ESCAPE).unwrap_or(name.as_str());
        let replaced = match properties.headers.as_ref().and_then(|headers| headers.get(name)) {
            Some(Value::Text(bytes) | Value::Bytes(bytes)) => name.len() + bytes.len(),
            _ => 0,
        };
        let growth = (name.len() + value.as_ref().map_or(0, Bytes::len)).saturating_sub(replaced);
        match name.len() <= NAME_BYTES_MAX && take_room(&mut room, growth) {
            true => set(properties, name, value.as_ref()),
            false => omitted += 1,
        }
    }
    if omitted > 0 {
        properties.headers.get_or_insert_default().insert(OMITTED, Value::I32(omitted));
    }
}

/// Returns the headers that are neither copies of the properties nor meant for the node.
fn corrections<'a>(properties: &Properties, record: &'a Record) -> Vec<&'a RecordHeader> {
    let mut copies = text_copies(properties).peekable();
    let mut is_next_copy = |header: &RecordHeader| {
        copies.next_if(|(name, text)| name == header.name.as_str() && header.value.as_ref() == Some(text)).is_some()
    };
    let is_for_clients =
        |name: &str| name.starts_with(ESCAPE) || [TYPE, APP_ID, CONTENT_ENCODING].contains(&name) || !is_reserved(name);
    let mut others: Vec<_> =
        record.headers.iter().filter(|it| !is_next_copy(it) && is_for_clients(it.name.as_str())).collect();
    // Nearly all records have their copies in the original order, and never get here.
    if !others.is_empty() {
        let copies: BTreeSet<_> = copies.map(|(name, text)| (name, Some(text))).collect();
        others.retain(|header| !copies.contains(&(header.name.as_str().into(), header.value.clone())));
    }
    others
}

fn set(properties: &mut Properties, name: &str, text: Option<&Bytes>) {
    let earlier = properties.headers.as_ref().and_then(|headers| headers.get(name));
    let property = match name {
        CONTENT_TYPE => Some(&mut properties.content_type),
        MESSAGE_ID => Some(&mut properties.message_id),
        CORRELATION_ID => Some(&mut properties.correlation_id),
        REPLY_TO => Some(&mut properties.reply_to),
        TYPE => Some(&mut properties.kind),
        APP_ID => Some(&mut properties.app_id),
        CONTENT_ENCODING => Some(&mut properties.content_encoding),
        _ => None,
    };
    if let Some(property) =
        property.filter(|_| earlier.is_none() && text.is_none_or(|text| text.len() <= NAME_BYTES_MAX))
    {
        *property = text.cloned();
        return;
    }
    let value =
        earlier.zip(text).and_then(|(earlier, text)| of_same_type(earlier, text)).unwrap_or_else(|| value_of(text));
    properties.headers.get_or_insert_default().insert(name, value);
}

/// Consumers expect a corrected number to be a number.
fn of_same_type(earlier: &Value, bytes: &Bytes) -> Option<Value> {
    let text = std::str::from_utf8(bytes).ok()?;
    match earlier {
        Value::Bytes(_) => Some(Value::Bytes(bytes.clone())),
        Value::Bool(_) => text.parse().map(Value::Bool).ok(),
        Value::F32(_) => text.parse().map(f32::to_bits).map(Value::F32).ok(),
        Value::F64(_) => text.parse().map(f64::to_bits).map(Value::F64).ok(),
        Value::Decimal { .. } => {
            let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
            Some(Value::Decimal {
                scale: fraction.len().try_into().ok()?,
                value: format!("{whole}{fraction}").parse().ok()?,
            })
        }
        Value::Timestamp(_) => text.parse().map(Value::Timestamp).ok(),
        Value::I64(_) => text.parse().map(Value::I64).ok(),
        _ => earlier.as_i64().and(text.parse().map(Value::I32).or_else(|_| text.parse().map(Value::I64)).ok()),
    }
}
