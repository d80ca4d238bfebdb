//! The message of an occurrence, and what keeps it from being stored.

use bytes::Bytes;
use highwater_api_log::produce::plain::bytes_at_most;
use highwater_metadata::schedule::{Owner, Schedule, ScheduledMessage};
use highwater_metadata::{Access, MetadataImage, Topic};
use highwater_notation::text;
use highwater_proto::v1;
use highwater_types::batch::HEADER_BYTES;
use highwater_types::queue::headers::{PLANNED_AT, SCHEDULE};
use highwater_types::{Operation, Timestamp};

pub(crate) fn as_record(message: &ScheduledMessage) -> v1::Record {
    let headers = message.headers.iter().cloned().map(|(name, value)| v1::Header { name, value }).collect();
    v1::Record { key: message.key.clone(), value: message.value.clone(), headers, ..v1::Record::default() }
}

pub(crate) fn of_occurrence(schedule: &Schedule, planned: Timestamp) -> v1::Record {
    let header = |name: &str, value: String| v1::Header { name: name.to_owned(), value: Some(Bytes::from(value)) };
    let mut record = as_record(&schedule.message);
    record.headers.push(header(SCHEDULE, schedule.name.clone()));
    record.headers.push(header(PLANNED_AT, text::time(planned)));
    record
}

/// Returns a size that the record of an occurrence does not exceed.
pub(crate) fn bytes_of(schedule: &Schedule) -> usize {
    bytes_at_most(&of_occurrence(schedule, Timestamp::default()))
}

/// Returns why a topic would refuse the message, and with it those of other schedules in the same batch.
pub(crate) fn refusal(schedule: &Schedule, topic: &Topic, image: &MetadataImage) -> Option<String> {
    let name = &topic.name;
    if let Some(owner) = schedule.owner.as_ref().filter(|owner| !may_write(owner, topic, image)) {
        let user = &owner.user;
        return Some(format!(
            "its owner '{user}' may not write to topic '{name}'; allow that, or set the schedule again as another user"
        ));
    }
    if topic.settings.is_compacted() && schedule.message.key.is_none() {
        return Some(format!("its message has no key, and topic '{name}' is compacted; give it one"));
    }
    let bytes_max = topic.settings.message_bytes_max();
    if HEADER_BYTES + bytes_of(schedule) > bytes_max {
        return Some(format!(
            "its message exceeds the limit of topic '{name}', which is {bytes_max} bytes; shorten it"
        ));
    }
    None
}

fn may_write(owner: &Owner, topic: &Topic, image: &MetadataImage) -> bool {
    let access = Access::topic(Operation::Write, topic.name.as_str());
    image.permits(&owner.user, owner.is_external, owner.address.parse().ok(), &access)
}
