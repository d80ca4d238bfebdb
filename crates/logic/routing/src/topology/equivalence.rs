//! Compares a declaration with an earlier one, and values with each other.

use std::fmt::Display;

use super::failed;
use crate::refusal::Refusal;
use crate::table::{Table, Value};

/// Compares two declarations of the queue or exchange that it names.
pub(super) struct Comparison(pub(super) String);

impl Comparison {
    pub(super) fn property<T: PartialEq + Display>(&self, name: &str, received: T, current: T) -> Result<(), Refusal> {
        match received == current {
            true => Ok(()),
            false => Err(self.inequivalent(name, &format!("'{received}'"), &format!("'{current}'"))),
        }
    }

    pub(super) fn argument(&self, name: &str, received: &Table, current: &Table) -> Result<(), Refusal> {
        let typed = |value: Option<&Value>| match value {
            Some(value) => format!("the value '{value}' of type '{}'", type_name(value)),
            None => "none".to_owned(),
        };
        match (received.get(name), current.get(name)) {
            (None, None) => Ok(()),
            // Both have passed the checks of their type, so only the width of a number can differ unnoticed.
            (Some(received), Some(current)) => self.property(name, received.to_string(), current.to_string()),
            (received, current) => Err(self.inequivalent(name, &typed(received), &typed(current))),
        }
    }

    fn inequivalent(&self, name: &str, received: &str, current: &str) -> Refusal {
        failed(format!("inequivalent arg '{name}' for {}: received {received} but current is {current}", self.0))
    }
}

/// Returns whether two values are equal apart from their encoding, which each client library chooses for itself.
pub(super) fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Text(one) | Value::Bytes(one), Value::Text(other) | Value::Bytes(other)) => one == other,
        (Value::F32(short), Value::F64(long)) | (Value::F64(long), Value::F32(short)) => {
            f64::from(f32::from_bits(*short)).to_bits() == *long
        }
        _ => one == other || one.as_i64().is_some_and(|number| other.as_i64() == Some(number)),
    }
}

/// Returns the name of a value's type in RabbitMQ's texts.
pub(super) const fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Bool(_) => "bool",
        Value::I8(_) => "byte",
        Value::U8(_) => "unsignedbyte",
        Value::I16(_) => "short",
        Value::U16(_) => "unsignedshort",
        Value::I32(_) => "signedint",
        Value::U32(_) => "unsignedint",
        Value::I64(_) => "long",
        Value::F32(_) => "float",
        Value::F64(_) => "double",
        Value::Decimal { .. } => "decimal",
        Value::Text(_) => "longstr",
        Value::Bytes(_) => "binary",
        Value::Timestamp(_) => "timestamp",
        Value::Array(_) => "array",
        Value::Table(_) => "table",
        Value::Void => "void",
    }
}
