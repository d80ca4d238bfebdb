//! Tables as JSON and back, and the objects that stand for exchanges, queues and bindings in RabbitMQ's JSON.

use highwater_proto::v1;
use highwater_routing::table::{DEPTH_MAX, NAME_BYTES_MAX, Table, Value};
use serde_json::{Map, Value as Json, json};

use crate::{ApiError, Result};

/// Returns the definition of an exchange.
#[must_use]
pub fn exchange_json(it: &v1::Exchange) -> Json {
    json!({
        "name": it.name, "vhost": it.vhost, "type": it.kind, "durable": it.durable, "auto_delete": it.auto_delete,
        "internal": it.internal, "arguments": parsed(&it.arguments),
    })
}

/// Returns the definition of a queue.
#[must_use]
pub fn queue_json(it: &v1::NamedQueue) -> Json {
    json!({
        "name": it.name, "vhost": it.vhost, "type": it.kind, "durable": it.durable, "auto_delete": it.auto_delete,
        "arguments": parsed(&it.arguments),
    })
}

/// Returns the definition of a binding.
#[must_use]
pub fn binding_json(it: &v1::Binding) -> Json {
    json!({
        "source": it.source, "vhost": it.vhost, "destination": it.destination, "destination_type": it.destination_kind,
        "routing_key": it.routing_key, "arguments": parsed(&it.arguments),
    })
}

fn parsed(arguments: &str) -> Map<String, Json> {
    serde_json::from_str(arguments).unwrap_or_default()
}

/// Returns a table as a JSON object. Tables that differ only in their order or in the width of numbers have one text.
pub(super) fn text_of(table: &Table) -> String {
    object_of(table).to_string()
}

fn object_of(table: &Table) -> Json {
    let mut object: Map<_, _> = table.iter().map(|(name, value)| (name.to_owned(), json_of(value))).collect();
    object.sort_keys();
    object.into()
}

fn json_of(value: &Value) -> Json {
    match value {
        Value::Text(_) | Value::Bytes(_) => value.to_string().into(),
        Value::Array(values) => values.iter().map(json_of).collect(),
        Value::Table(table) => object_of(table),
        Value::F32(bits) => f64::from(f32::from_bits(*bits)).into(),
        Value::F64(bits) => f64::from_bits(*bits).into(),
        _ => value.to_string().parse().unwrap_or_default(),
    }
}

/// Reads the arguments or the headers of a request, which `what` names.
pub(super) fn table_of(what: &str, text: &str) -> Result<Table> {
    let object = serde_json::from_str(if text.is_empty() { "{}" } else { text });
    let object = object.map_err(|error| ApiError::invalid(format!("the {what} are not a JSON object: {error}")))?;
    entries_of(object).filter(Table::is_encodable).ok_or_else(|| {
        ApiError::invalid(format!(
            "the {what} may have {DEPTH_MAX} levels, names of {NAME_BYTES_MAX} bytes and signed integers of 64 bits"
        ))
    })
}

fn entries_of(object: Map<String, Json>) -> Option<Table> {
    object.into_iter().map(|(name, json)| Some((name, value_of(json)?))).collect()
}

fn value_of(json: Json) -> Option<Value> {
    Some(match json {
        Json::Null => Value::Void,
        Json::Bool(value) => Value::Bool(value),
        Json::Number(number) if number.is_f64() => Value::F64(number.as_f64()?.to_bits()),
        Json::Number(number) => Value::I64(number.as_i64()?),
        Json::String(text) => Value::Text(text.into()),
        Json::Array(values) => Value::Array(values.into_iter().map(value_of).collect::<Option<_>>()?),
        Json::Object(object) => Value::Table(entries_of(object)?),
    })
}
