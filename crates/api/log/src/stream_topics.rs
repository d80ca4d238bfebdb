//! What the log has to know about the topics that store streams: their names, the ids of their records, and the writer through
//! which every change goes, so that the ids ascend.

use std::fmt::Debug;

use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Result};
use highwater_broker::partition::{Acks, AppendTicket, Conditions, PartitionHandle};
use highwater_metadata::queue_names::{OF_PARTITION, OF_VALUES};
use highwater_metadata::{Setting, Topic, known_names, queue_names};
use highwater_proto::v1;
use highwater_routing::topology::DEFAULT_VHOST;
use highwater_runtime::admission::BytePermit;
use highwater_types::batch::{Record, ValidBatch};
use highwater_types::record_id::ID_HEADER;
use highwater_types::{ErrorCode, Offset, RecordId, Timestamp, TopicName, codes};

use crate::LogService;
use crate::local_replica::LocalReplica;

/// The changes that other protocols make to the topic of a stream. The crate of streams carries them out.
pub trait StreamOrder: Debug + Sync {
    /// Queues a batch, and returns the time that its records have got.
    fn append<'a>(
        &self,
        service: &'a LogService,
        replica: &'a LocalReplica,
        batch: Foreign,
    ) -> BoxFuture<'a, Result<(AppendTicket, Timestamp)>>;

    /// Records the last id, before records are deleted by their offsets.
    fn keep_last_id<'a>(&self, partition: &'a PartitionHandle) -> BoxFuture<'a, Result<()>>;
}

/// A batch of another protocol.
#[derive(Debug)]
pub struct Foreign {
    pub batch: ValidBatch,
    pub conditions: Conditions,
    pub acks: Acks,
    pub permit: BytePermit,
}

/// The longest name, in bytes.
pub const NAME_BYTES_MAX: usize = 4_000;

pub fn topic_of(name: &str) -> String {
    queue_names::of_queue(DEFAULT_VHOST, name)
}

/// Refuses a new topic for a stream whose clients would look for another topic.
pub(crate) fn check_topic_name(topic: &str, settings: &[(String, String)]) -> Result<()> {
    let named = settings.iter().find(|(setting, name)| *setting == Setting::StreamName.to_string() && !name.is_empty());
    match named.map(|(_, name)| (name, topic_of(name))) {
        Some((name, _)) if partition_named(name).is_some() => Err(ApiError::new(
            ErrorCode::InvalidConfig,
            format!("'{name}' names a partition, and cannot name a stream"),
        )),
        Some((name, wanted)) if wanted != topic => Err(ApiError::new(
            ErrorCode::InvalidConfig,
            format!("the topic of the stream '{name}' has the name '{wanted}'; create that one instead of '{topic}'"),
        )),
        _ => Ok(()),
    }
}

/// Returns the name under which clients find the stream of a topic. One that was restored under another name has that.
pub fn name_of(topic: &Topic) -> Option<&str> {
    let name = topic.settings.stream_name()?;
    Some(if topic_of(name) == topic.name.as_str() { name } else { topic.name.as_str() })
}

/// Returns the key of the stream that a topic stores. A lock or a sorted set does not count.
pub fn key_of(topic: &Topic) -> Option<&str> {
    name_of(topic).filter(|name| !name.ends_with(OF_VALUES))
}

/// Returns the topic that a stream would have whose key a person has written, as it is shown or as in a rule.
pub fn topic_of_key(key: &str) -> String {
    topic_of(&known_names::stream_of_key(key))
}

/// How the records of a topic get their ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ids {
    /// See [`RecordId::of`].
    #[default]
    OfStream,
    /// `1-OFFSET`, because the timestamps of other topics need not ascend, and no record may have the id `0-0`.
    OfOffsets,
}

codes! { Ids { OfStream = 0, OfOffsets = 1 } }

impl Ids {
    pub fn of_topic(topic: &Topic) -> Self {
        if topic.settings.stream_name().is_some() { Self::OfStream } else { Self::OfOffsets }
    }

    pub fn of(self, record: &v1::Record) -> RecordId {
        let offset = Offset::from_wire(record.offset).unwrap_or_default();
        if self == Self::OfOffsets {
            return id_at(offset);
        }
        let header = record.headers.iter().find(|header| header.name == ID_HEADER);
        let at = Timestamp::from_ms(record.timestamp_ms.unwrap_or(0));
        RecordId::of(offset, at, header.and_then(|header| header.value.as_deref()))
    }

    pub fn of_stored(self, record: &Record) -> RecordId {
        match self {
            Self::OfStream => RecordId::of_record(record),
            Self::OfOffsets => id_at(record.offset),
        }
    }
}

pub const fn id_at(offset: Offset) -> RecordId {
    id_of_number(offset.get())
}

pub const fn id_of_number(offset: u64) -> RecordId {
    RecordId { ms: 1, sequence: offset }
}

/// Returns the topic and the partition that a name stands for, if it has that form.
pub fn partition_named(name: &str) -> Option<(TopicName, u32)> {
    let (topic, digits) = name.strip_prefix(OF_PARTITION)?.split_once(':')?;
    let number = digits.parse::<u32>().ok().filter(|number| number.to_string() == digits)?;
    Some((TopicName::new(topic).ok()?, number))
}
