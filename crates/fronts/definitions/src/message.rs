//! Messages in RabbitMQ's JSON, as its management API publishes and gets them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_routing::message::{Message, Properties};
use highwater_routing::table::NAME_BYTES_MAX;
use highwater_service::management::{check_message, table_of, text_of};
use highwater_service::messaging::{Delivery, Settlement};
use highwater_service::{ApiError, Result};
use serde_json::{Map, Value, json};

use super::Fields;
use super::fields::is_blank;

/// The properties that are not text.
const OTHERS: [&str; 4] = ["headers", "delivery_mode", "priority", "timestamp"];

fn texts(it: &mut Properties) -> [(&'static str, &mut Option<Bytes>); 10] {
    [
        ("content_type", &mut it.content_type),
        ("content_encoding", &mut it.content_encoding),
        ("correlation_id", &mut it.correlation_id),
        ("reply_to", &mut it.reply_to),
        ("expiration", &mut it.expiration),
        ("message_id", &mut it.message_id),
        ("type", &mut it.kind),
        ("user_id", &mut it.user_id),
        ("app_id", &mut it.app_id),
        ("cluster_id", &mut it.cluster_id),
    ]
}

/// A request for some messages of a queue.
#[derive(Clone, Copy, Debug)]
pub struct Get {
    pub count: u32,
    /// What becomes of them.
    pub settlement: Settlement,
    is_base64: bool,
    /// The most bytes of a body that are shown.
    truncate: Option<usize>,
}

impl Fields {
    /// Returns the message that the fields describe.
    pub fn message(&self, exchange: &str) -> Result<Message> {
        let payload = self.required("payload")?;
        let body = match self.required("payload_encoding")? {
            "string" => Bytes::copy_from_slice(payload.as_bytes()),
            "base64" => {
                BASE64_STANDARD.decode(payload).map_err(|_| ApiError::invalid("'payload' is not base64"))?.into()
            }
            _ => return Err(ApiError::invalid("'payload_encoding' must be string or base64")),
        };
        let properties = match self.0.get("properties").filter(|value| !is_blank(value)) {
            Some(Value::Object(fields)) => Self(fields.clone()).properties()?,
            Some(_) => return Err(ApiError::invalid("'properties' must be an object")),
            None => Properties::default(),
        };
        let routing_key = self.required("routing_key")?.into();
        let message = Message { exchange: exchange.into(), routing_key, properties, body };
        check_message(&message).map(|()| message)
    }

    fn properties(&self) -> Result<Properties> {
        let mut properties = Properties {
            headers: Some(table_of("headers", &self.object("headers"))?).filter(|headers| !headers.is_empty()),
            delivery_mode: self.integer("delivery_mode")?,
            priority: self.integer("priority")?,
            timestamp: self.integer("timestamp")?,
            ..Properties::default()
        };
        let mut texts = texts(&mut properties);
        for name in self.0.keys().filter(|name| !OTHERS.contains(&name.as_str())) {
            let place = texts.iter_mut().find(|(known, _)| known == name);
            let (_, place) = place.ok_or_else(|| ApiError::invalid(format!("{name:?} is no property of a message")))?;
            **place = match self.text(name)? {
                Some(text) if text.len() > NAME_BYTES_MAX => {
                    return Err(ApiError::invalid(format!("'{name}' may have {NAME_BYTES_MAX} bytes")));
                }
                text => text.map(|text| Bytes::copy_from_slice(text.as_bytes())),
            };
        }
        Ok(properties)
    }

    /// Returns the request for messages that the fields describe.
    pub fn get(&self) -> Result<Get> {
        let settlement = match self.required("ackmode")? {
            "ack_requeue_true" => Settlement::Return,
            "ack_requeue_false" => Settlement::Ack,
            "reject_requeue_true" => Settlement::Requeue,
            "reject_requeue_false" => Settlement::Reject,
            _ => {
                let modes = "ack_requeue_true, ack_requeue_false, reject_requeue_true or reject_requeue_false";
                return Err(ApiError::invalid(format!("'ackmode' must be {modes}")));
            }
        };
        let is_base64 = match self.required("encoding")? {
            "auto" => false,
            "base64" => true,
            _ => return Err(ApiError::invalid("'encoding' must be auto or base64")),
        };
        let count = self.integer("count")?.ok_or_else(|| ApiError::invalid("'count' is missing"))?;
        Ok(Get { count, settlement, is_base64, truncate: self.integer("truncate")? })
    }
}

/// Returns a message that was got from a queue, in which `left` others wait.
pub fn message_json(Delivery { message, is_redelivered, .. }: &Delivery, left: u64, get: Get) -> Value {
    let body = get.truncate.and_then(|bytes| message.body.get(..bytes)).unwrap_or(&message.body);
    let (payload, encoding) = match std::str::from_utf8(body) {
        Ok(text) if !get.is_base64 => (text.to_owned(), "string"),
        _ => (BASE64_STANDARD.encode(body), "base64"),
    };
    json!({
        "payload_bytes": message.body.len(), "redelivered": is_redelivered, "exchange": *message.exchange,
        "routing_key": *message.routing_key, "message_count": left, "payload": payload, "payload_encoding": encoding,
        "properties": properties_json(message.properties.clone()),
    })
}

fn properties_json(mut it: Properties) -> Map<String, Value> {
    let headers = it.headers.as_ref().and_then(|headers| highwater_json::read(&text_of(headers)).ok());
    let others =
        [headers, it.delivery_mode.map(Value::from), it.priority.map(Value::from), it.timestamp.map(Value::from)];
    let texts = texts(&mut it).map(|(name, text)| (name, text.as_deref().map(|it| String::from_utf8_lossy(it).into())));
    OTHERS.into_iter().zip(others).chain(texts).filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}
