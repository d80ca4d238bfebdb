//! Reads a declaration in RabbitMQ's JSON, which is the same in a request and in a file of definitions.

use highwater_proto::v1;
use highwater_routing::topology::DeclareQueue;
use highwater_service::management::{table_of, text_of};
use highwater_service::{ApiError, Result};
use highwater_types::text_file;
use serde_json::{Map, Value};

/// A JSON object. Missing fields have RabbitMQ's defaults.
#[derive(Clone, Debug, Default)]
pub struct Fields(pub(super) Map<String, Value>);

impl Fields {
    /// Reads an object in UTF-8 or UTF-16.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let invalid =
            |why: &dyn std::fmt::Display| ApiError::invalid(format!("not_json: expected a JSON object: {why}"));
        let text = text_file::decode(bytes).map_err(|error| invalid(&error))?;
        serde_json::from_str(&text).map(Self).map_err(|error| invalid(&error))
    }

    /// Returns the exchange that the fields describe.
    pub fn exchange(&self, vhost: &str, name: &str) -> Result<v1::Exchange> {
        Ok(v1::Exchange {
            vhost: vhost.to_owned(),
            name: name.to_owned(),
            kind: self.text("type")?.unwrap_or("direct").to_owned(),
            durable: self.flag("durable")?,
            auto_delete: self.flag("auto_delete")?,
            internal: self.flag("internal")?,
            arguments: self.arguments(),
        })
    }

    /// Returns the queue that the fields describe.
    pub fn queue(&self, name: &str) -> Result<DeclareQueue> {
        if name.is_empty() || self.flag("exclusive")? {
            return Err(ApiError::invalid(
                "only a client of AMQP can declare a queue that is exclusive or has no name",
            ));
        }
        Ok(DeclareQueue {
            name: name.to_owned(),
            is_durable: self.flag("durable")?,
            is_auto_delete: self.flag("auto_delete")?,
            arguments: table_of("arguments", &self.arguments())?,
            ..DeclareQueue::default()
        })
    }

    /// Adds the routing key and the arguments to the ends of a binding. The result is the one that lists show.
    pub fn binding(&self, ends: v1::Binding) -> Result<v1::Binding> {
        let routing_key = self.text("routing_key")?.unwrap_or_default().to_owned();
        Ok(v1::Binding { routing_key, arguments: text_of(&table_of("arguments", &self.arguments())?), ..ends })
    }

    pub(super) fn text(&self, name: &str) -> Result<Option<&str>> {
        let value = self.0.get(name).filter(|value| !value.is_null());
        value
            .map(|value| value.as_str().ok_or_else(|| ApiError::invalid(format!("'{name}' must be a string"))))
            .transpose()
    }

    pub(super) fn required(&self, name: &str) -> Result<&str> {
        self.text(name)?.ok_or_else(|| ApiError::invalid(format!("'{name}' is missing")))
    }

    /// Reads a switch, which `rabbitmqadmin` sends as a string.
    fn flag(&self, name: &str) -> Result<bool> {
        let Some(value) = self.0.get(name).filter(|value| !value.is_null()) else { return Ok(false) };
        let flag = value.as_bool().or_else(|| value.as_str()?.parse().ok());
        flag.ok_or_else(|| ApiError::invalid(format!("'{name}' must be true or false")))
    }

    fn arguments(&self) -> String {
        self.0.get("arguments").filter(|value| !is_blank(value)).map(Value::to_string).unwrap_or_default()
    }
}

/// Returns whether a value says nothing. RabbitMQ writes an empty object also as an empty list.
pub(super) fn is_blank(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(true) | Value::Number(_) => false,
    }
}
