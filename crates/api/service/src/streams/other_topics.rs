//! The partitions of other topics, which clients of streams can read and cannot change.
//!
//! The name `TOPIC#N` stands for a partition, and `TOPIC` for the only one. A stream that has such a name comes first.

use std::sync::Arc;

use highwater_metadata::{MetadataImage, Topic};
use highwater_proto::v1;
use highwater_types::record_id::ID_HEADER;
use highwater_types::{ErrorCode, FeatureLevel, Offset, RecordId, Timestamp, TopicName, codes};

use super::{Kind, Stream};
use crate::{ApiError, Result};

/// How the records of a topic get their ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Ids {
    /// See [`RecordId::of`].
    #[default]
    OfStream,
    /// `1-OFFSET`, because the timestamps of other topics need not ascend, and no record may have the id `0-0`.
    OfOffsets,
}

codes! { Ids { OfStream = 0, OfOffsets = 1 } }

impl Ids {
    pub(super) fn of_topic(topic: &Topic) -> Self {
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
}

pub(super) const fn id_at(offset: Offset) -> RecordId {
    RecordId { ms: 1, sequence: offset.get() }
}

fn other_topic<'a>(image: &'a MetadataImage, name: &TopicName) -> Option<&'a Arc<Topic>> {
    // An older leader would take the ids from the timestamps.
    let is_known = image.feature_level() >= FeatureLevel::NINETEEN;
    image.topic(name).filter(|topic| is_known && Ids::of_topic(topic) == Ids::OfOffsets && !topic.is_internal())
}

/// Returns the topic and the partition that a name of the form `TOPIC#N` stands for, if there is such a topic.
pub(super) fn partition_named(image: &MetadataImage, name: &str) -> Option<(TopicName, u32)> {
    let (topic, digits) = name.rsplit_once('#')?;
    let number = digits.parse::<u32>().ok().filter(|number| number.to_string() == digits)?;
    Some((other_topic(image, &TopicName::new(topic).ok()?)?.name.clone(), number))
}

impl Stream {
    /// Returns the topic and the partition from which the entries of the name are read.
    pub(super) fn find_entries(&self) -> Result<Option<(Arc<Topic>, u32)>> {
        let image = self.service.router.image();
        let Some(topic) = other_topic(&image, &self.topic) else {
            let found = self.find(Kind::Entries)?;
            // The permissions were checked for another topic.
            if found.is_none() && partition_named(&image, &self.name).is_some() {
                let text = format!("the topic of '{}' has just been created; try again", self.name);
                return Err(ApiError::new(ErrorCode::Overloaded, text));
            }
            return Ok(found.map(|topic| (topic, 0)));
        };
        let (name, last) = (&topic.name, topic.partition_count().saturating_sub(1));
        match self.partition.or((last == 0).then_some(0)).filter(|number| *number <= last) {
            Some(number) => Ok(Some((Arc::clone(topic), number))),
            None => Err(ApiError::new(
                ErrorCode::TopicExists,
                format!("topic '{name}' is no stream; read its partitions as '{name}#0' to '{name}#{last}'"),
            )),
        }
    }
}
