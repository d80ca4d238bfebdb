//! The headers with which a record keeps its id and its history when it moves to another queue.

use bytes::Bytes;
use highwater_metadata::SqsQueue;
use highwater_proto::v1;
use highwater_types::protocol_headers::{
    self, SQS_DIED_AT as DIED_AT, SQS_FIRST_ID as FIRST_ID, SQS_MESSAGE_ID as ID, SQS_RECEIVES as RECEIVES,
    SQS_SENDER as SENDER, SQS_SOURCE as SOURCE,
};
use highwater_types::queue::headers::{DELAY, DELIVER_AT, TTL};
use highwater_types::xml::forbidden_in;
use highwater_types::{PartitionId, Timestamp};
use uuid::Uuid;

/// An odd factor keeps the ids of a queue distinct, and makes those of neighbours look unlike.
const FACTOR: u128 = 0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835;

/// Returns the id of a new message. It follows from the topic, the partition and the offset, so it is not stored.
pub fn id_at(queue: &SqsQueue, partition: PartitionId, offset: u64) -> Uuid {
    let mixed = u128::from(offset.wrapping_add(1)).wrapping_mul(FACTOR);
    uuid::Builder::from_random_bytes((salt(queue, partition) ^ mixed).to_be_bytes()).into_uuid()
}

/// The partition changes only bits from which no offset is read, and none that hold the version of the UUID.
fn salt(queue: &SqsQueue, partition: PartitionId) -> u128 {
    u128::from_be_bytes(queue.topic_of_ids().to_bytes()) ^ (u128::from(partition.get()) << 96)
}

/// Reverses [`id_at`]; `None` for an id of another topic or partition.
pub(crate) fn offset_of_id(queue: &SqsQueue, partition: PartitionId, id: Uuid) -> Option<u64> {
    // The bits above these hold the variant of the UUID.
    const KEPT: u128 = (1 << 62) - 1;
    // Each step of Newton's method doubles the number of bits in which this is the inverse of the factor.
    let inverse = (0..5).fold(FACTOR, |guess, _| guess.wrapping_mul(2_u128.wrapping_sub(FACTOR.wrapping_mul(guess))));
    let mixed = id.as_u128() ^ salt(queue, partition);
    let offset = u64::try_from(mixed.wrapping_mul(inverse) & KEPT).ok()?.checked_sub(1)?;
    (id_at(queue, partition, offset) == id).then_some(offset)
}

pub fn id_of(queue: &SqsQueue, partition: PartitionId, record: &v1::Record) -> Uuid {
    text_of(record, ID)
        .and_then(|id| Uuid::try_parse(id).ok())
        .unwrap_or_else(|| id_at(queue, partition, record.offset.unsigned_abs()))
}

/// Returns the copy of a record for another queue, in which it is a new message.
fn renewed(mut record: v1::Record) -> v1::Record {
    record
        .headers
        .retain(|header| ![DELAY, DELIVER_AT, TTL, ID, SOURCE, RECEIVES, DIED_AT].contains(&header.name.as_str()));
    v1::Record { timestamp_ms: None, ..record }
}

/// Returns the copy of a message that leaves a dead-letter queue. It gets a new id, as at Amazon, and a search finds it under
/// its first one too.
pub fn redriven(mut record: v1::Record) -> v1::Record {
    if text_of(&record, FIRST_ID).is_none() {
        record.headers.iter_mut().filter(|it| it.name == ID).for_each(|it| it.name = FIRST_ID.to_owned());
    }
    renewed(record)
}

/// Returns the copy for a dead-letter queue. It keeps its id and its count, and in a standard queue also its age.
pub(crate) fn dead_lettered(
    source: &SqsQueue,
    partition: PartitionId,
    record: v1::Record,
    attempts: u32,
    at: Timestamp,
) -> v1::Record {
    // The first queue that a receiver knows is the one that gets this copy.
    if source.is_for_endpoint {
        return renewed(super::calls::without_terms(record));
    }
    let receives = earlier_receives(&record).saturating_add(attempts);
    let kept = [
        (ID, id_of(source, partition, &record).to_string()),
        (SOURCE, source.name.to_string()),
        (RECEIVES, receives.to_string()),
        (DIED_AT, at.as_ms().to_string()),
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

pub fn earlier_receives(record: &v1::Record) -> u32 {
    text_of(record, RECEIVES).and_then(|count| count.parse().ok()).unwrap_or(0)
}

pub fn header(name: impl Into<String>, value: impl Into<Bytes>) -> v1::Header {
    v1::Header { name: name.into(), value: Some(value.into()) }
}

pub fn text_of<'a>(record: &'a v1::Record, name: &str) -> Option<&'a str> {
    as_text(record.headers.iter().rfind(|header| header.name == name)?.value.as_deref()?)
}

pub fn as_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| forbidden_in(text).is_none())
}
