//! The form of a message as a record: the body is the value, the group is the key, and each attribute is a header.
//!
//! Invariant: every record is a message, whichever protocol has written it.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_proto::v1;
use highwater_service::queues::{Delivery, FROM_SOURCE};
use highwater_service::sqs::record::{as_text, earlier_receives, header, id_of, text_of};
use highwater_service::sqs::{NewRecord, Position, SqsQueue};
use highwater_types::Timestamp;
use highwater_types::protocol_headers::{self, SQS_SENDER as SENDER, SQS_SOURCE as SOURCE};
use highwater_types::queue::headers::{DELAY, DELIVER_AT, GROUP_TTL, PRIORITY, PRIORITY_LEVEL, QUEUE, TENANT, TTL};
use ring::digest::{SHA256, digest};

use super::checks::check_attribute;
use super::{Attribute, Attributes, Message, NewMessage, ReceivedMessage, Sent, receipt};

/// The prefix of the headers that are no attributes.
const OWN: &str = "sqs.";
/// The prefix of an attribute whose name means something else among headers.
const ESCAPED: &str = protocol_headers::SQS_ESCAPE;
/// Precedes an attribute whose type is not `String`.
const TYPE: &str = "sqs.type";
const DEDUPLICATION_ID: &str = "sqs.deduplication-id";
const TRACE_HEADER: &str = "sqs.trace-header";
/// The attribute that marks a body in base64.
const ENCODING: &str = "highwater-encoding";

fn is_reserved(name: &str) -> bool {
    name.starts_with(OWN)
        || [DELAY, DELIVER_AT, TTL, GROUP_TTL, PRIORITY, PRIORITY_LEVEL, TENANT, QUEUE, FROM_SOURCE].contains(&name)
}

/// Returns what is stored for a checked message. With a scope, any queue deduplicates it, and does so within that scope.
pub(super) fn to_new(
    queue: &SqsQueue,
    NewMessage { mut message, delay_s }: NewMessage,
    scope: Option<String>,
) -> NewRecord {
    let of_queue = || message.group.clone().filter(|_| queue.deduplicates_by_group).unwrap_or_default();
    let scope = scope.or_else(|| queue.is_fifo.then(of_queue));
    let key =
        scope.map(|scope| (scope, message.deduplication_id.get_or_insert_with(|| content_id(&message.body)).clone()));
    // The ids with which a FIFO topic orders and deduplicates mean nothing to the receivers of a standard queue.
    if key.is_some() && !queue.is_fifo {
        (message.group, message.deduplication_id) = (None, None);
    }
    NewRecord {
        record: to_record(queue, message, delay_s.filter(|_| key.is_none()).unwrap_or(queue.delay_s.into())),
        key,
    }
}

/// Returns the id with which a body is deduplicated by its content.
pub(super) fn content_id(body: &str) -> String {
    crate::hex::encode(digest(&SHA256, body.as_bytes()).as_ref())
}

fn to_record(queue: &SqsQueue, message: Message, delay_s: i64) -> v1::Record {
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
    let position = Position { partition: delivery.partition, offset: record.offset.unsigned_abs() };
    ReceivedMessage {
        message: Message {
            body,
            attributes,
            group,
            deduplication_id: owned(DEDUPLICATION_ID),
            trace_header: owned(TRACE_HEADER),
        },
        sent: Sent { id: id_of(queue, delivery.partition, record), ..receipt::sent(queue, position) },
        receipt: receipt::receipt_of(queue, delivery.partition, delivery.token),
        sent_at: Timestamp::from_ms(record.timestamp_ms.unwrap_or(0)),
        sender: owned(SENDER),
        receives: earlier_receives(record).saturating_add(delivery.attempt),
        first_received_at: delivery.first_attempt_at.unwrap_or(Timestamp::from_ms(0)),
        source: owned(SOURCE),
    }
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
