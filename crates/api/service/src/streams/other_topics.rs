//! The partitions of other topics, which clients of streams can read and cannot change.
//!
//! The name `highwater:TOPIC:N` stands for a partition. No stream can have it, so a client that starts before the topic exists
//! cannot create one in its place.

use std::sync::Arc;

use highwater_metadata::Topic;
use highwater_metadata::queue_names::OF_PARTITION;
use highwater_proto::v1;
use highwater_types::batch::Record;
use highwater_types::record_id::ID_HEADER;
use highwater_types::{ErrorCode, FeatureLevel, Offset, RecordId, Timestamp, TopicName, codes};

use super::{Kind, Stream};
use crate::{ApiError, Result};

/// How the records of a topic get their ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ids {
    /// See [`RecordId::of`].
    #[default]
    OfStream,
    /// `1-OFFSET`, because the timestamps of other topics need not ascend, and no record may have the id `0-0`.
    OfOffsets,
}

codes! { Ids { OfStream = 0, OfOffsets = 1 } }

impl Ids {
    pub(crate) fn of_topic(topic: &Topic) -> Self {
        if topic.settings.stream_name().is_some() { Self::OfStream } else { Self::OfOffsets }
    }

    pub(super) fn of(self, record: &v1::Record) -> RecordId {
        let offset = Offset::from_wire(record.offset).unwrap_or_default();
        if self == Self::OfOffsets {
            return id_at(offset);
        }
        let header = record.headers.iter().find(|header| header.name == ID_HEADER);
        let at = Timestamp::from_ms(record.timestamp_ms.unwrap_or(0));
        RecordId::of(offset, at, header.and_then(|header| header.value.as_deref()))
    }

    pub(crate) fn of_stored(self, record: &Record) -> RecordId {
        match self {
            Self::OfStream => RecordId::of_record(record),
            Self::OfOffsets => id_at(record.offset),
        }
    }
}

pub(super) const fn id_at(offset: Offset) -> RecordId {
    RecordId { ms: 1, sequence: offset.get() }
}

/// Returns the topic and the partition that a name stands for, if it has that form.
pub(super) fn partition_named(name: &str) -> Option<(TopicName, u32)> {
    let (topic, digits) = name.strip_prefix(OF_PARTITION)?.split_once(':')?;
    let number = digits.parse::<u32>().ok().filter(|number| number.to_string() == digits)?;
    Some((TopicName::new(topic).ok()?, number))
}

/// Returns the error for a topic that is not the stream which a client wants to change, or to read under its own name.
pub(super) fn no_stream(name: &TopicName, topic: Option<&Topic>) -> ApiError {
    let advice = format!("its partitions can only be read, as '{OF_PARTITION}{name}:0' and so on");
    let text = match topic {
        Some(topic) if topic.as_copy().is_some() => format!("topic '{name}' is a read-only copy; {advice}"),
        Some(_) => format!("topic '{name}' is not this stream; {advice}"),
        None => format!("there is no topic '{name}' yet, and no stream can have the name of its partition"),
    };
    ApiError::new(ErrorCode::TopicExists, text)
}

impl Stream {
    /// Returns the topic and the partition from which the entries of the name are read.
    pub(super) fn find_entries(&self) -> Result<Option<(Arc<Topic>, u32)>> {
        let Some(number) = self.partition else { return Ok(self.find(Kind::Entries)?.map(|topic| (topic, 0))) };
        // An older leader would take the ids from the timestamps.
        self.service.require(FeatureLevel::NINETEEN, "reading a topic as a stream")?;
        let image = self.service.router.image();
        let topic = image.topic(&self.topic).filter(|topic| !topic.is_internal() && number < topic.partition_count());
        Ok(topic.map(|topic| (Arc::clone(topic), number)))
    }
}
