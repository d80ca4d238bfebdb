//! Converts a message of AMQP 1.0 to the form that queues keep. Its properties are those that RabbitMQ gives it.

use bytes::Bytes;
use highwater_types::Timestamp;

use super::address;
use super::original::{Original, take_beginning};
use super::sections::Sections;
use super::tables::{name_of, seconds_of, to_table_value, uuid_text};
use super::value::{Invalid, Items, Value};
use crate::extensions::EXPIRATION_MS_MAX;
use crate::message::{Message, Properties};
use crate::table::{self, NAME_BYTES_MAX, Table};

/// The most bytes of a message's annotations, properties and footer together.
pub const METADATA_BYTES_MAX: usize = 64 << 10;
/// The most memory of the headers that they become. These have to fit into a frame of AMQP 0-9-1.
const HEADERS_BYTES_MAX: usize = 120 << 10;

/// The property `type` of a message whose body consists of encoded sections.
pub(super) const ENCODED_BODY: &str = "amqp-1.0";
/// The annotation for the property `type`.
pub(super) const TYPE: &str = "x-basic-type";
/// The annotation for the header `CC`.
pub(super) const FURTHER_KEYS: &str = "x-cc";
pub(super) const EXCHANGE: &str = "x-exchange";
pub(super) const ROUTING_KEY: &str = "x-routing-key";
pub(super) const UUID_PREFIX: &str = "urn:uuid:";

const DELIVERY_TIME: &str = "x-opt-delivery-time";
const DELIVERY_DELAY: &str = "x-opt-delivery-delay";

/// A message from a client, which has no exchange and no routing key yet.
#[derive(Debug)]
pub struct Incoming {
    pub message: Message,
    pub deliver_at: Option<Timestamp>,
}

impl Incoming {
    /// Converts a message. `origin` names its container if a subscription may have to leave it out.
    ///
    /// # Errors
    /// When it is malformed, or exceeds a limit.
    pub fn of(sections: &Sections<'_>, origin: &str, now: Timestamp) -> Result<Self, Invalid> {
        let too_large = Invalid::Other("its annotations and properties exceed 64 KiB; move data into its body");
        let (body, framing) = body_of(sections.body);
        let parts = [sections.encoded_annotations, sections.encoded_properties, sections.footer, &framing];
        if parts.iter().map(|part| part.len()).sum::<usize>() > METADATA_BYTES_MAX {
            return Err(too_large);
        }
        sections.check()?;
        let mut properties = properties_of(sections, now)?;
        if properties.headers.as_ref().is_some_and(|headers| headers.size() > HEADERS_BYTES_MAX) {
            return Err(Invalid::Other("it has too many annotations and properties; move data into its body"));
        }
        if framing.is_empty() && !body.is_empty() {
            properties.kind = Some(ENCODED_BODY.into());
        }
        properties.original = Some(Original::new(sections, &framing, origin));
        let deliver_at = delivery_time(sections.annotations, now)?;
        Ok(Self { message: Message { properties, body, ..Message::default() }, deliver_at })
    }
}

/// Returns the time before which annotations ask that their message is not delivered.
///
/// # Errors
/// When that is not a number.
pub fn delivery_time(annotations: Items<'_>, now: Timestamp) -> Result<Option<Timestamp>, Invalid> {
    let number = |name| annotations.get(name).map(|value| value.as_i64().ok_or(Invalid::Field(name))).transpose();
    let after_delay = number(DELIVERY_DELAY)?.map(|ms| now.as_ms().saturating_add(ms));
    Ok(number(DELIVERY_TIME)?.or(after_delay).map(Timestamp::from_ms))
}

/// Returns the content of sections with data or a string, and their beginnings. Any other body stays encoded.
fn body_of(sections: &[u8]) -> (Bytes, Vec<u8>) {
    let mut content = Vec::new();
    let mut framing = Vec::new();
    let mut rest = sections;
    while !rest.is_empty() && framing.len() <= METADATA_BYTES_MAX {
        let Ok(beginning) = take_beginning(&mut rest) else { return (Bytes::copy_from_slice(sections), Vec::new()) };
        framing.extend_from_slice(beginning.encoded);
        content.reserve_exact(rest.len());
        content.extend_from_slice(rest.split_off(..beginning.length).unwrap_or_default());
    }
    (content.into(), framing)
}

fn properties_of(sections: &Sections<'_>, now: Timestamp) -> Result<Properties, Invalid> {
    let [message_id, user, _, _, reply_to, correlation_id, content_type, encoding, expiry, created, group, ..] =
        sections.properties();
    let mut header = sections.header;
    let [durable, priority, ttl] = std::array::from_fn(|_| header.field());
    // Clients write 0 for a message that never expires.
    let until_expiry = expiry.as_i64().filter(|at| *at > 0).map(|at| at.saturating_sub(now.as_ms()).max(0));
    // Others write a time that never comes, such as the year 9999.
    let until_expiry = until_expiry.filter(|ms| ms.unsigned_abs() <= EXPIRATION_MS_MAX);
    let mut headers = headers_of(sections);
    let message_id = id_of(message_id, "x-message-id", &mut headers);
    let correlation_id = id_of(correlation_id, "x-correlation-id", &mut headers);
    Ok(Properties {
        message_id,
        correlation_id,
        user_id: user_of(user)?,
        reply_to: reply_to.as_text().and_then(reply_queue_of),
        content_type: content_type.as_text().and_then(short),
        content_encoding: encoding.as_text().and_then(short),
        app_id: group.as_text().and_then(short),
        timestamp: created.as_i64().map(seconds_of),
        kind: sections.annotations.get(TYPE).and_then(Value::as_text).and_then(short),
        delivery_mode: (durable != Value::Null).then_some(if durable == Value::Bool(true) { 2 } else { 1 }),
        priority: priority.as_i64().and_then(|priority| priority.try_into().ok()),
        expiration: ttl.as_i64().or(until_expiry).map(|ms| ms.to_string().into()),
        headers: (!headers.is_empty()).then(|| headers.into_iter().collect::<Table>()),
        ..Properties::default()
    })
}

fn headers_of(sections: &Sections<'_>) -> Vec<(String, table::Value)> {
    let annotations = sections.annotations.entries().filter_map(|(key, value)| Some((header_for(key)?, value)));
    let application = sections.application.entries().filter_map(|(key, value)| Some((name_of(key)?, value)));
    annotations.chain(application).map(|(name, value)| (name.to_owned(), to_table_value(value))).collect()
}

/// Returns the name of the header that an annotation becomes.
pub(super) fn header_for(key: Value<'_>) -> Option<&str> {
    match name_of(key)? {
        FURTHER_KEYS => Some("CC"),
        EXCHANGE | ROUTING_KEY | TYPE => None,
        name => name.starts_with("x-").then_some(name),
    }
}

/// Returns an id as text. One that does not fit into a property becomes a header.
fn id_of(id: Value<'_>, header: &str, headers: &mut Vec<(String, table::Value)>) -> Option<Bytes> {
    let text = match id {
        Value::Null => return None,
        Value::Uuid(bytes) => Some(format!("{UUID_PREFIX}{}", uuid_text(bytes)).into()),
        Value::U64(number) => Some(number.to_string().into()),
        other => other.as_text().and_then(short),
    };
    if text.is_none() {
        headers.push((header.to_owned(), to_table_value(id)));
    }
    text
}

/// A name that could not be checked must not reach a consumer.
fn user_of(user: Value<'_>) -> Result<Option<Bytes>, Invalid> {
    match user {
        Value::Null | Value::Binary([]) => Ok(None),
        Value::Binary(name) if name.len() <= NAME_BYTES_MAX => Ok(Some(Bytes::copy_from_slice(name))),
        _ => Err(Invalid::Field("user-id")),
    }
}

fn reply_queue_of(address: &str) -> Option<Bytes> {
    match address.strip_prefix(address::QUEUES) {
        Some(queue) => short(&address::decoded(queue)?),
        None => short(address),
    }
}

fn short(text: &str) -> Option<Bytes> {
    (text.len() <= NAME_BYTES_MAX).then(|| Bytes::copy_from_slice(text.as_bytes()))
}
