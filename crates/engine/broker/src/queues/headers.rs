//! The record headers that queues act on.
//!
//! Owns: the parsing of their values. An unreadable value counts as absent, because
//! stream readers may use the same name for something else, and such a message must not block a queue.

use std::sync::Arc;

use highwater_groups::queue::{FROM_SOURCE, GroupId, KeyHash, Message, Priority, QueueConfig, Tenant};
use highwater_notation::text::{ms, parse_duration, parse_time};
use highwater_types::batch::{Record, RecordView};
use highwater_types::protocol_headers::{SQS_FIRST_ID, SQS_MESSAGE_ID};
use highwater_types::queue::TenantHeader;
use highwater_types::queue::headers::{
    DELAY, DELIVER_AT, GROUP_TTL, MESSAGE_ID, PRIORITY, PRIORITY_LEVEL, QUEUE, TENANT, TTL,
};
use highwater_types::{Offset, Timestamp, TopicName};

/// Extracts what a queue needs to know about a record.
pub fn message_of(record: &Record) -> Message {
    message_of_view(&record.view())
}

fn message_of_view(record: &RecordView<'_>) -> Message {
    let key = record.key.map(KeyHash::of);
    let mut message =
        Message { key, timestamp: record.timestamp, priority: priority_of(record), ..Message::plain(record.offset) };
    message.is_version = record.key.is_none_or(|key| !key.is_empty());
    for (name, value) in &record.headers {
        let Some(value) = *value else { continue };
        let text = || std::str::from_utf8(value).map(str::trim).unwrap_or_default();
        let later = |by: u64| record.timestamp.plus_ms(by);
        match *name {
            DELIVER_AT => message.deliver_at = date_of(text()).or(message.deliver_at),
            DELAY => message.deliver_at = span_ms(text()).map(later).or(message.deliver_at),
            TTL => message.expires_at = span_ms(text()).map(later).or(message.expires_at),
            TENANT => {
                message.tenant = Tenant::named(value);
                // A standard queue of SQS stores the message group as both, and all jobs of a tenant have to run.
                message.is_version &= record.key != Some(value);
            }
            // A dead letter is stored anew when it moves, but is no newer than it was.
            SQS_FIRST_ID | SQS_MESSAGE_ID => message.is_version = false,
            FROM_SOURCE => message.is_from_source = true,
            _ => {}
        }
    }
    message
}

/// Returns the priority of a record: the last one that can be read.
pub(super) fn priority_of(record: &RecordView<'_>) -> Priority {
    let last = |name| texts(record, name).filter_map(|text| text.trim().parse().ok()).next_back();
    last(PRIORITY_LEVEL).map(Priority::of_level).or_else(|| last(PRIORITY).map(Priority::new)).unwrap_or_default()
}

/// Returns the tenant of a record: that of its last header with the name.
pub(super) fn tenant_of(record: &RecordView<'_>, name: &TenantHeader) -> Tenant {
    let named = record.headers.iter().filter(|(header, _)| name.matches(header));
    named.filter_map(|(_, value)| *value).next_back().map_or(Tenant::NONE, Tenant::named)
}

/// What a scan needs to know about its queue group.
#[derive(Clone, Debug)]
pub struct ScannedGroup {
    pub(super) topic: Arc<str>,
    pub(super) group: GroupId,
    /// The time to live of messages without one, in milliseconds.
    pub(super) ttl_ms: Option<u64>,
    pub(super) ttl_from: Offset,
    pub(super) reads_uncommitted: bool,
    pub(super) tenant_header: TenantHeader,
}

impl ScannedGroup {
    pub fn new(topic: Arc<str>, group: GroupId, config: &QueueConfig) -> Self {
        let QueueConfig { ttl_ms, ttl_from, tenant_header, .. } = *config;
        Self { topic, group, ttl_ms, ttl_from, reads_uncommitted: config.reads_uncommitted(), tenant_header }
    }

    /// Returns a record as a message of this queue group; `None` if it is a job for another one of the topic.
    pub fn message_of(&self, record: &RecordView<'_>) -> Option<Message> {
        let mut message = is_view_for(record, &self.topic, &self.group).then(|| message_of_view(record))?;
        if !self.tenant_header.is_default() {
            message.tenant = tenant_of(record, &self.tenant_header);
        }
        let due = message.deliver_at.unwrap_or(record.timestamp);
        let ttl_ms = self.ttl_ms.filter(|_| record.offset >= self.ttl_from);
        let own_ttl_ms = texts(record, GROUP_TTL)
            .filter_map(|text| after_name(text, &self.topic))
            .find_map(|text| span_ms(after_name(text, self.group.as_str())?));
        let of_record = own_ttl_ms.map(|ttl_ms| record.timestamp.plus_ms(ttl_ms)).or(message.expires_at);
        message.expires_at = of_record.or_else(|| ttl_ms.map(|ttl_ms| due.plus_ms(ttl_ms)));
        Some(message)
    }
}

/// Returns false for a job that is for another queue group of its topic.
pub fn is_for(record: &Record, topic: &str, group: &GroupId) -> bool {
    is_view_for(&record.view(), topic, group)
}

pub(super) fn is_view_for(record: &RecordView<'_>, topic: &str, group: &GroupId) -> bool {
    let named = texts(record, QUEUE).filter_map(|text| after_name(text, topic)).next_back();
    named.is_none_or(|named| named == group.as_str())
}

/// Returns the rest of a text that begins with a name and a slash.
fn after_name<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.strip_prefix(name)?.strip_prefix('/')
}

/// Returns the values of the headers with a name, as far as they are text.
fn texts<'a>(record: &'a RecordView<'_>, name: &'static str) -> impl DoubleEndedIterator<Item = &'a str> {
    let named = record.headers.iter().filter(move |(header, _)| *header == name);
    named.filter_map(|(_, value)| std::str::from_utf8((*value)?).ok())
}

/// Returns the name of the header that queues act on and that equals `name` apart from letter case; `None` for all
/// other names.
///
/// # Errors
/// When queues cannot read the value; the error describes the accepted forms. In a stored record such a value counts as
/// absent.
pub fn check_header(name: &str, value: &str) -> Result<Option<&'static str>, &'static str> {
    const SPAN: &str = "it must be a duration such as 90s or 5m, or a number of milliseconds";
    const DATE: &str = "it must be a time such as 2026-01-31T08:00:00Z, or milliseconds since 1970";
    const LEVEL: &str = "it must be between 0 and 9; 9 is delivered first";
    const ADDRESS: &str = "it must have the form TOPIC/GROUP";
    let names = [DELIVER_AT, DELAY, TTL, PRIORITY, TENANT, MESSAGE_ID, QUEUE];
    let Some(known) = names.into_iter().find(|known| known.eq_ignore_ascii_case(name)) else { return Ok(None) };
    let text = value.trim();
    let (is_read, forms) = match known {
        DELIVER_AT => (date_of(text).is_some(), DATE),
        DELAY | TTL => (span_ms(text).is_some(), SPAN),
        PRIORITY => (text.parse().map(Priority::new).is_ok(), LEVEL),
        QUEUE => (value.split_once('/').is_some_and(is_address), ADDRESS),
        _ => (true, ""),
    };
    if is_read { Ok(Some(known)) } else { Err(forms) }
}

fn is_address((topic, group): (&str, &str)) -> bool {
    TopicName::new(topic).is_ok() && GroupId::new(group).is_ok()
}

/// Parses milliseconds, or a time span with its unit.
fn span_ms(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| parse_duration(text).ok().map(ms))
}

/// Parses milliseconds since the epoch, or an RFC 3339 date.
fn date_of(text: &str) -> Option<Timestamp> {
    text.parse().ok().map(Timestamp::from_ms).or_else(|| parse_time(text))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use highwater_types::Offset;
    use highwater_types::batch::{BatchBuilder, Compression, records};

    use super::*;

    #[test]
    fn a_value_that_cannot_be_read_is_told_before_it_is_sent() {
        let good = [("delay", "5m"), ("TTL", "500"), ("Deliver-At", "2026-01-31T08:00:00Z"), ("priority", " 7 ")];
        for (name, value) in good {
            assert_eq!(check_header(name, value), Ok(Some(name.to_lowercase().as_str())), "{name}={value}");
        }
        for (name, value) in
            [("delay", "soon"), ("Ttl", "-1"), ("deliver-at", "noon"), ("Priority", "high"), ("ttl", "")]
        {
            assert!(check_header(name, value).is_err(), "{name}={value}");
        }
        assert_eq!(
            (check_header("trace", "soon"), check_header("Message-ID", "m")),
            (Ok(None), Ok(Some("message-id")))
        );
    }

    fn read(headers: &[(&str, &str)]) -> Message {
        let mut builder = BatchBuilder::new(Compression::None);
        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, Some(value.as_bytes()))).collect();
        builder.append(Timestamp::from_ms(1_000), Some(b"k"), None, &headers).unwrap();
        let record = records(Bytes::from(builder.finish().unwrap().to_vec())).unwrap().next().unwrap().unwrap();
        message_of(&record)
    }

    #[test]
    fn dates_spans_and_priorities() {
        let at = |ms| Some(Timestamp::from_ms(ms));
        assert_eq!(read(&[("delay", "500")]).deliver_at, at(1_500));
        assert_eq!(read(&[("delay", "2m")]).deliver_at, at(121_000));
        assert_eq!(read(&[("deliver-at", "1970-01-01T00:01:00Z")]).deliver_at, at(60_000));
        assert_eq!(read(&[("deliver-at", "1970-01-01T02:01:00+02:00")]).deliver_at, at(60_000));
        assert_eq!(read(&[("deliver-at", "9999-12-31T23:59:59Z")]).deliver_at, at(253_402_300_799_000));
        assert_eq!(read(&[("delay", "9223372036854775807")]).deliver_at, at(i64::MAX));
        assert_eq!(read(&[("deliver-at", "77")]).deliver_at, at(77));
        assert_eq!(read(&[("ttl", "1s")]).expires_at, at(2_000));
        assert_eq!(read(&[("priority", "9")]).priority, Priority::MAX);
        assert_ne!(read(&[("tenant", "a")]).tenant, read(&[("tenant", "b")]).tenant);
        assert_eq!(read(&[]).key, Some(KeyHash::of(b"k")));
    }

    #[test]
    fn a_moved_dead_letter_and_a_message_whose_key_is_its_tenant_replace_nothing() {
        assert!(read(&[]).is_version && read(&[("tenant", "other")]).is_version);
        for header in [("tenant", "k"), (SQS_FIRST_ID, "id"), (SQS_MESSAGE_ID, "id")] {
            assert!(!read(&[header]).is_version, "{header:?}");
        }
    }

    #[test]
    fn what_cannot_be_read_counts_as_absent() {
        let plain = read(&[]);
        for (name, value) in [
            ("delay", "soon"),
            ("deliver-at", "tomorrow"),
            ("ttl", "-1"),
            ("priority", "high"),
            ("Delay", "5"),
            ("ttl", "18446744073709551615s 1000ms"),
        ] {
            assert_eq!(read(&[(name, value)]), plain, "{name}: {value}");
        }
        assert_eq!(plain.offset, Offset::ZERO);
    }
}
