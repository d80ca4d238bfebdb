//! A record to be produced.

use std::time::Duration;

use bytes::Bytes;
use highwater_types::queue::PRIORITY_MAX;
use highwater_types::queue::headers::{DELAY, DELIVER_AT, MESSAGE_ID, PRIORITY, TENANT, TTL};
use highwater_types::{PartitionId, Timestamp};

/// A record to be produced: a value with an optional key, headers, timestamp and partition.
///
/// Keys and values are [`Bytes`]; every type that converts into them without a copy is accepted.
///
/// ```
/// use highwater_client::{Record, Timestamp};
///
/// let record = Record::new("placed")
///     .key("order-17")
///     .header("trace", "4bf92f35")
///     .timestamp(Timestamp::from_ms(1_700_000_000_000));
/// # let _ = record;
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "a record is not sent until it is passed to a producer"]
pub struct Record {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<(String, Option<Bytes>)>,
    pub(crate) timestamp: Option<Timestamp>,
    pub(crate) partition: Option<PartitionId>,
}

impl Record {
    /// Creates a record with this value, no key and no headers. Its timestamp is the time when it is sent.
    pub fn new(value: impl Into<Bytes>) -> Self {
        Self { value: Some(value.into()), ..Self::default() }
    }

    /// Creates a record without a value, which is not the same as an empty value: compaction deletes the key.
    pub fn tombstone(key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..Self::default() }
    }

    /// Sets the key. Records with the same key go to the same partition, the one that Kafka's clients choose.
    pub fn key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Adds a header. A name may occur more than once; the order is kept.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.headers.push((name.into(), Some(value.into())));
        self
    }

    /// Adds a header without a value, which is not the same as an empty value.
    pub fn header_without_value(mut self, name: impl Into<String>) -> Self {
        self.headers.push((name.into(), None));
        self
    }

    /// Sets the timestamp, instead of the time when the record is sent.
    pub fn timestamp(self, timestamp: Timestamp) -> Self {
        Self { timestamp: Some(timestamp), ..self }
    }

    /// Sets the partition, instead of the one that the key or the producer selects.
    pub fn partition(self, partition: PartitionId) -> Self {
        Self { partition: Some(partition), ..self }
    }

    /// Sets how long after the record's timestamp queues begin to deliver it. Streams see it immediately. Sent as the
    /// header `delay`.
    ///
    /// ```
    /// use std::time::Duration;
    /// use highwater_client::Record;
    /// let reminder = Record::new("how was it?").delay(Duration::from_secs(3 * 86_400)).ttl(Duration::from_secs(7 * 86_400));
    /// # let _ = reminder;
    /// ```
    pub fn delay(self, delay: Duration) -> Self {
        self.set_header(DELAY, delay.as_millis().to_string())
    }

    /// Sets the time from which queues deliver the record: a [`Timestamp`] or a [`SystemTime`](std::time::SystemTime).
    /// Streams see it immediately. Sent as the header `deliver-at`.
    pub fn deliver_at(self, at: impl Into<Timestamp>) -> Self {
        self.set_header(DELIVER_AT, at.into().as_ms().to_string())
    }

    /// Sets how long after the record's timestamp queues stop delivering it. It is then dead or dropped, depending on
    /// the settings of the queue group. Streams see it until retention deletes it. Sent as the header `ttl`.
    pub fn ttl(self, ttl: Duration) -> Self {
        self.set_header(TTL, ttl.as_millis().to_string())
    }

    /// Sets the priority from 0 to 9, where queues deliver higher ones first. Larger values count as 9; a record
    /// without a priority counts as 4. Sent as the header `priority`.
    pub fn priority(self, priority: u8) -> Self {
        self.set_header(PRIORITY, priority.min(PRIORITY_MAX).to_string())
    }

    /// Sets the tenant. Queues serve the tenant with the fewest leases first, so that one with many messages does not delay the others.
    /// Sent as the header `tenant`.
    pub fn tenant(self, tenant: impl Into<Bytes>) -> Self {
        self.set_header(TENANT, tenant)
    }

    /// Sets an id by which [`Admin::locate`](crate::Admin::locate) and `highwater message where --id` find the message.
    /// Sent as the header `message-id`.
    pub fn message_id(self, id: impl Into<Bytes>) -> Self {
        self.set_header(MESSAGE_ID, id)
    }

    /// Sets a header, replacing an earlier value.
    pub(crate) fn set_header(mut self, name: &str, value: impl Into<Bytes>) -> Self {
        self.headers.retain(|(known, _)| known != name);
        self.header(name, value)
    }

    /// Returns an upper bound of the record's encoded size in a batch, in bytes; it is seldom 30 bytes too high.
    pub(crate) fn encoded_bytes_max(&self) -> usize {
        // Length, attributes, two deltas, two lengths, header count: varints, most of them of one or two bytes.
        const FRAMING_BYTES_MAX: usize = 5 + 1 + 10 + 5 + 5 + 5 + 3;
        const HEADER_FRAMING_BYTES_MAX: usize = 5 + 5;
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter().map(|(name, value)| HEADER_FRAMING_BYTES_MAX + name.len() + length(value));
        FRAMING_BYTES_MAX + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use std::time::{SystemTime, UNIX_EPOCH};

    use super::*;

    #[test]
    fn queue_attributes_are_headers_that_occur_once() {
        let at = UNIX_EPOCH + Duration::from_millis(1_700_000_000_123);
        let record = Record::new("x")
            .delay(Duration::from_secs(1))
            .delay(Duration::from_millis(90_500))
            .deliver_at(at)
            .ttl(Duration::from_secs(60))
            .priority(12)
            .tenant("acme")
            .message_id("m-1");
        let headers: Vec<_> = record.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        let expected: [(&str, &[u8]); 6] = [
            ("delay", b"90500"),
            ("deliver-at", b"1700000000123"),
            ("ttl", b"60000"),
            ("priority", b"9"),
            ("tenant", b"acme"),
            ("message-id", b"m-1"),
        ];
        assert_eq!(headers, expected.map(|(name, value)| (name, Some(value))));
        assert_eq!(Record::new("x").deliver_at(Timestamp::from_ms(7)), Record::new("x").header("deliver-at", "7"));
        assert_eq!(Timestamp::from(SystemTime::UNIX_EPOCH - Duration::from_millis(5)), Timestamp::from_ms(-5));
    }
}
