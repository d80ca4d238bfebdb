//! Tables as JSON and back, as `highwater.v1` has them.

use highwater_api_core::{ApiError, Result};
use highwater_routing::table::{DEPTH_MAX, NAME_BYTES_MAX, Table, Value};
use serde_json::{Map, Value as Json};

/// Returns a table as a JSON object. Tables that differ only in their order or in the width of numbers have one text.
pub fn text_of(table: &Table) -> String {
    let mut text = object_of(table).to_string();
    // A list counts the lengths of its texts.
    text.shrink_to_fit();
    text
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
        _ => highwater_json::read(&value.to_string()).unwrap_or_default(),
    }
}

/// Reads the arguments or the headers of a request, which `what` names.
pub fn table_of(what: &str, text: &str) -> Result<Table> {
    let object = highwater_json::read(if text.is_empty() { "{}" } else { text });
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
