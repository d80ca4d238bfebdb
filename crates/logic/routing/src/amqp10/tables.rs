//! Converts values between AMQP 1.0 and the tables of AMQP 0-9-1, as RabbitMQ does.

use bytes::Bytes;

use super::value::{Items, Value};
use super::write::{put_list, put_map};
use crate::table::{self, NAME_BYTES_MAX, Table};

/// Returns the entries of a checked map whose keys a table can have.
pub fn table_of(map: Items<'_>) -> Table {
    map.entries().filter_map(|(key, value)| Some((name_of(key)?.to_owned(), to_table_value(value)))).collect()
}

pub(super) fn name_of(key: Value<'_>) -> Option<&str> {
    key.as_text().filter(|name| name.len() <= NAME_BYTES_MAX)
}

pub(super) fn to_table_value(value: Value<'_>) -> table::Value {
    match value {
        Value::Null => table::Value::Void,
        Value::Bool(is_true) => table::Value::Bool(is_true),
        Value::U8(number) => table::Value::U8(number),
        Value::U16(number) => table::Value::U16(number),
        Value::U32(number) => table::Value::U32(number),
        Value::U64(number) => table::Value::I64(number.cast_signed()),
        Value::I8(number) => table::Value::I8(number),
        Value::I16(number) => table::Value::I16(number),
        Value::I32(number) => table::Value::I32(number),
        Value::I64(number) => table::Value::I64(number),
        Value::F32(bits) => table::Value::F32(bits),
        Value::F64(bits) => table::Value::F64(bits),
        Value::Char(number) => char::from_u32(number).unwrap_or('\u{fffd}').to_string().as_str().into(),
        Value::Timestamp(ms) => table::Value::Timestamp(seconds_of(ms)),
        Value::Uuid(bytes) => uuid_text(bytes).as_str().into(),
        Value::Decimal(bytes) | Value::Binary(bytes) => table::Value::Bytes(Bytes::copy_from_slice(bytes)),
        Value::String(text) | Value::Symbol(text) => text.into(),
        Value::List(items) | Value::Array(items) => table::Value::Array(items.map(to_table_value).collect()),
        Value::Map(items) => table::Value::Table(table_of(items)),
        Value::Described(..) => to_table_value(value.plain()),
    }
}

/// Appends a table as a map, whose keys are symbols or else strings.
pub fn put_table(out: &mut Vec<u8>, has_symbols: bool, table: &Table) {
    put_map(out, |map| {
        for (name, value) in table.iter() {
            map.add(if has_symbols { Value::Symbol(name) } else { Value::String(name) });
            map.add_with(|out| put_table_value(value, out));
        }
    });
}

pub(super) fn put_table_value(value: &table::Value, out: &mut Vec<u8>) {
    let scalar = match value {
        table::Value::Void => Value::Null,
        table::Value::Bool(is_true) => Value::Bool(*is_true),
        table::Value::I8(number) => Value::I8(*number),
        table::Value::U8(number) => Value::U8(*number),
        table::Value::I16(number) => Value::I16(*number),
        table::Value::U16(number) => Value::U16(*number),
        table::Value::I32(number) => Value::I32(*number),
        table::Value::U32(number) => Value::U32(*number),
        table::Value::I64(number) => Value::I64(*number),
        table::Value::F32(bits) => Value::F32(*bits),
        table::Value::F64(bits) => Value::F64(*bits),
        table::Value::Timestamp(seconds) => Value::Timestamp(ms_of(*seconds)),
        table::Value::Text(bytes) => std::str::from_utf8(bytes).map_or(Value::Binary(bytes), Value::String),
        table::Value::Bytes(bytes) => Value::Binary(bytes),
        table::Value::Decimal { .. } => return Value::String(&value.to_string()).put(out),
        table::Value::Table(table) => return put_table(out, true, table),
        table::Value::Array(values) => {
            return put_list(out, |list| {
                for value in values {
                    list.add_with(|out| put_table_value(value, out));
                }
            });
        }
    };
    scalar.put(out);
}

pub(super) fn seconds_of(ms: i64) -> u64 {
    u64::try_from(ms / 1_000).unwrap_or(0)
}

pub(crate) fn ms_of(seconds: u64) -> i64 {
    i64::try_from(seconds).unwrap_or(i64::MAX).saturating_mul(1_000)
}

pub(crate) fn uuid_text(bytes: [u8; 16]) -> String {
    let mut text = format!("{:032x}", u128::from_be_bytes(bytes));
    for position in [20, 16, 12, 8] {
        text.insert(position, '-');
    }
    text
}
