//! The form of a message as a record: the body is the value, the group is the key, and each attribute is a header.
//!
//! Invariant: every record is a message, whichever protocol has written it.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_metadata::SqsQueue;
use highwater_proto::v1;
use highwater_types::Timestamp;
use highwater_types::protocol_headers::{
    self, SQS_MESSAGE_ID as ID, SQS_RECEIVES as RECEIVES, SQS_SENDER as SENDER, SQS_SOURCE as SOURCE,
};
use highwater_types::queue::headers::{DELAY, DELIVER_AT, PRIORITY, PRIORITY_LEVEL, QUEUE, TENANT, TTL};
use highwater_types::xml::forbidden_in;
use uuid::Uuid;

use super::calls::Delivery;
use super::checks::check_attribute;
use super::{Attribute, Attributes, Message, ReceivedMessage, Sent, receipt};

/// The prefix of the headers that are no attributes.
const OWN: &str = "sqs.";
/// The prefix of an attribute whose name means something else among headers.
const ESCAPED: &str = "sqs.attribute.";
/// Precedes an attribute whose type is not `String`.
const TYPE: &str = "sqs.type";
const DEDUPLICATION_ID: &str = "sqs.deduplication-id";
const TRACE_HEADER: &str = "sqs.trace-header";
/// The attribute that marks a body in base64.
const ENCODING: &str = "highwater-encoding";

fn is_reserved(name: &str) -> bool {
    name.starts_with(OWN) || [DELAY, DELIVER_AT, TTL, PRIORITY, PRIORITY_LEVEL, TENANT, QUEUE].contains(&name)
}

fn header(name: impl Into<String>, value: impl Into<Bytes>) -> v1::Header {
    v1::Header { name: name.into(), value: Some(value.into()) }
}

pub(super) fn to_record(queue: &SqsQueue, message: Message, delay_s: i64, sender: Option<&str>) -> v1::Record {
    let Message { body, attributes, group, deduplication_id, trace_header } = message;
    let mut headers = Vec::new();
    for (name, Attribute { data_type, value }) in attributes {
        headers.extend((data_type != "String").then(|| header(TYPE, data_type)));
        let needs_escape = is_reserved(&name) || protocol_headers::is_trusted(name.as_bytes());
        headers.push(header(if needs_escape { format!("{ESCAPED}{name}") } else { name }, value));
    }
    let own = [
        (DELAY, (delay_s > 0).then(|| format!("{delay_s}s"))),
        (TENANT, group.as_ref().filter(|_| !queue.is_fifo).cloned()),
        (DEDUPLICATION_ID, deduplication_id),
        (TRACE_HEADER, trace_header),
        (SENDER, sender.map(str::to_owned)),
    ];
    headers.extend(own.into_iter().filter_map(|(name, value)| Some(header(name, value?))));
    v1::Record { key: group.map(Bytes::from), value: Some(body.into()), headers, ..Default::default() }
}

pub(super) fn to_message(queue: &SqsQueue, delivery: Delivery) -> ReceivedMessage {
    let record = &delivery.record.0;
    let owned = |name| text_of(record, name).map(str::to_owned);
    let (mut attributes, value) = (attributes_of(record), record.value.as_deref().unwrap_or_default());
    let body = as_text(value).map(str::to_owned).unwrap_or_else(|| {
        attributes.insert(ENCODING.to_owned(), Attribute { data_type: "String".to_owned(), value: "base64".into() });
        BASE64_STANDARD.encode(value)
    });
    let group =
        record.key.as_deref().map(|key| as_text(key).map_or_else(|| BASE64_STANDARD.encode(key), str::to_owned));
    ReceivedMessage {
        message: Message {
            body,
            attributes,
            group,
            deduplication_id: owned(DEDUPLICATION_ID),
            trace_header: owned(TRACE_HEADER),
        },
        sent: sent_of(queue, record),
        receipt: receipt::receipt_of(queue.topic, delivery.token),
        sent_at: Timestamp::from_ms(record.timestamp_ms.unwrap_or(0)),
        sender: owned(SENDER),
        receives: earlier_receives(record).saturating_add(delivery.attempt),
        first_received_at: delivery.first_received_at,
        source: owned(SOURCE),
    }
}

/// Returns the copy of a record for another queue, in which it is a new message.
pub(super) fn renewed(mut record: v1::Record) -> v1::Record {
    record.headers.retain(|header| ![DELAY, DELIVER_AT, TTL, ID, SOURCE, RECEIVES].contains(&header.name.as_str()));
    v1::Record { timestamp_ms: None, ..record }
}

/// Returns the copy for a dead-letter queue. It keeps its id and its count, and in a standard queue also its age.
pub(super) fn dead_lettered(source: &SqsQueue, record: v1::Record, attempts: u32) -> v1::Record {
    let receives = earlier_receives(&record).saturating_add(attempts);
    let kept = [
        (ID, sent_of(source, &record).id.to_string()),
        (SOURCE, source.name.to_string()),
        (RECEIVES, receives.to_string()),
    ];
    let mut copy = v1::Record { timestamp_ms: record.timestamp_ms.filter(|_| !source.is_fifo), ..renewed(record) };
    copy.headers.extend(kept.map(|(name, value)| header(name, value)));
    copy
}

/// Removes the headers that name a sender. The topic of an adopted queue may have records that were never checked.
pub(super) fn without_sender(mut record: v1::Record) -> v1::Record {
    let names_sender = |name: &str| name == SENDER || name.eq_ignore_ascii_case(protocol_headers::AMQP_PROPERTIES);
    record.headers.retain(|header| !names_sender(&header.name));
    record
}

fn sent_of(queue: &SqsQueue, record: &v1::Record) -> Sent {
    let sent = receipt::sent(queue, record.offset.unsigned_abs());
    Sent { id: text_of(record, ID).and_then(|id| Uuid::try_parse(id).ok()).unwrap_or(sent.id), ..sent }
}

fn earlier_receives(record: &v1::Record) -> u32 {
    text_of(record, RECEIVES).and_then(|count| count.parse().ok()).unwrap_or(0)
}

/// Leaves out the headers of other protocols that SQS does not allow as attributes.
fn attributes_of(record: &v1::Record) -> Attributes {
    let (mut attributes, mut next_type) = (Attributes::new(), None);
    for v1::Header { name, value } in &record.headers {
        let Some(value) = value else { continue };
        let given = std::mem::replace(&mut next_type, (name == TYPE).then(|| as_text(value)).flatten());
        let Some(name) = name.strip_prefix(ESCAPED).or((!is_reserved(name)).then_some(name)) else { continue };
        let mut attribute = Attribute { data_type: given.unwrap_or("String").to_owned(), value: value.clone() };
        if !attribute.is_binary() && as_text(value).is_none() {
            "Binary".clone_into(&mut attribute.data_type);
        }
        if check_attribute(name, &attribute).is_ok() {
            attributes.insert(name.to_owned(), attribute);
        }
    }
    attributes
}

pub(super) fn text_of<'a>(record: &'a v1::Record, name: &str) -> Option<&'a str> {
    as_text(record.headers.iter().rfind(|header| header.name == name)?.value.as_deref()?)
}

fn as_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| forbidden_in(text).is_none())
}
