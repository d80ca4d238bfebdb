//! Reads a declaration in RabbitMQ's JSON, which is the same in a request and in a file of definitions.

use highwater_proto::v1;
use highwater_routing::topology::{DeclareQueue, QueueKind, VhostSettings};
use highwater_service::management::{table_of, text_of};
use highwater_service::{ApiError, Result};
use highwater_types::text_file;
use serde_json::{Map, Value};

/// What RabbitMQ writes for the virtual host `/`, although nobody has set it.
pub(super) const DEFAULT_DESCRIPTION: &str = "Default virtual host";

/// A JSON object. Missing fields have RabbitMQ's defaults.
#[derive(Clone, Debug, Default)]
pub struct Fields(pub(super) Map<String, Value>);

impl Fields {
    /// Reads an object in UTF-8 or UTF-16.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        Self::parse_with(bytes, |text| highwater_json::read(text))
    }

    /// Does the same for a file of definitions, which only an administrator can send.
    pub(super) fn parse_file(bytes: &[u8]) -> Result<Self> {
        Self::parse_with(bytes, |text| highwater_json::read_large(text))
    }

    fn parse_with(bytes: &[u8], read: fn(&str) -> serde_json::Result<Map<String, Value>>) -> Result<Self> {
        let invalid =
            |why: &dyn std::fmt::Display| ApiError::invalid(format!("not_json: expected a JSON object: {why}"));
        let text = text_file::decode(bytes).map_err(|error| invalid(&error))?;
        read(&text).map(Self).map_err(|error| invalid(&error))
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

    /// Returns the policy that the fields describe.
    pub fn policy(&self, vhost: &str, name: &str, operator: bool) -> Result<v1::Policy> {
        Ok(v1::Policy {
            vhost: vhost.to_owned(),
            name: name.to_owned(),
            operator,
            pattern: self.required("pattern")?.to_owned(),
            apply_to: self.text("apply-to")?.unwrap_or_default().to_owned(),
            priority: self.integer("priority")?.unwrap_or(0),
            definition: self.object("definition"),
        })
    }

    /// Returns the settings of a virtual host with those that the fields name.
    pub fn vhost_settings(&self, mut settings: VhostSettings) -> Result<VhostSettings> {
        let nested = Self(self.0.get("metadata").and_then(Value::as_object).cloned().unwrap_or_default());
        for fields in [&nested, self] {
            let description = fields.text("description")?.filter(|text| *text != DEFAULT_DESCRIPTION);
            settings.description = description.map_or(settings.description, str::to_owned);
            settings.tags = fields.tags()?.unwrap_or(settings.tags);
            settings.default_kind = match fields.text("default_queue_type")? {
                None | Some("" | "undefined") => settings.default_kind,
                Some(kind) => QueueKind::from_name(kind).ok_or_else(|| {
                    ApiError::invalid(format!("default_queue_type must be classic, quorum or stream, not {kind:?}"))
                })?,
            };
        }
        Ok(settings)
    }

    /// Reads tags, which are a list, or a text with commas.
    pub(super) fn tags(&self) -> Result<Option<Vec<String>>> {
        let tags: Option<Vec<&str>> = match self.0.get("tags") {
            None | Some(Value::Null) => return Ok(None),
            Some(Value::Array(tags)) => tags.iter().map(Value::as_str).collect(),
            Some(text) => text.as_str().map(|text| text.split(',').collect()),
        };
        let tags = tags.ok_or_else(|| ApiError::invalid("'tags' must be a string or a list of strings"))?;
        Ok(Some(tags.into_iter().map(str::trim).filter(|tag| !tag.is_empty()).map(str::to_owned).collect()))
    }

    /// Reads a number, which `rabbitmqadmin` sends as a string.
    pub(super) fn integer<T: std::str::FromStr>(&self, name: &str) -> Result<Option<T>> {
        let read = |value: &Value| value.as_str().map_or_else(|| value.to_string().parse::<T>(), str::parse).ok();
        let invalid = || ApiError::invalid(format!("'{name}' must be an integer within its range"));
        self.0.get(name).filter(|value| !value.is_null()).map(|value| read(value).ok_or_else(invalid)).transpose()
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
        let flag = value.as_bool().or_else(|| value.as_str()?.parse::<bool>().ok());
        flag.ok_or_else(|| ApiError::invalid(format!("'{name}' must be true or false")))
    }

    fn arguments(&self) -> String {
        self.object("arguments")
    }

    /// Returns an object as text, which is empty if there is none.
    pub(super) fn object(&self, name: &str) -> String {
        self.0.get(name).filter(|value| !is_blank(value)).map(Value::to_string).unwrap_or_default()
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
