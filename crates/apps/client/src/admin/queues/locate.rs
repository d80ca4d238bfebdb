//! Locates a message: finds the record, and its state in each queue group.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_proto::v1;
use highwater_types::{Offset, PartitionId, TopicName};

use super::status::MessageStatus;
use super::{Admin, with_topic};
use crate::reader::ReadRecord;
use crate::request::{RequestError, RetryPolicy, topic_name};
use crate::wire::{FromWire, Missing, wire_structs};

/// The attribute by which a message is located.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocateBy {
    /// The partition and offset.
    Offset(PartitionId, Offset),
    /// The key; finds the newest records with it.
    Key(Bytes),
    /// The id from SQS, SNS, AMQP or Celery, or that of [`Record::message_id`](crate::Record::message_id).
    MessageId(String),
}

/// A message, and its state in each queue group of its topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LocatedMessage {
    /// The record.
    pub record: ReadRecord,
    /// The state of the message, by queue group.
    pub groups: BTreeMap<String, MessageStatus>,
    /// The names by which the clients of these queue groups know them.
    pub names: BTreeMap<String, String>,
    /// True if the topic no longer has the record, so that only its place is known.
    pub is_freed: bool,
}

/// The result of a search in all topics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MessageSearch {
    /// The messages.
    pub messages: Vec<LocatedMessage>,
    /// The number of topics that were searched.
    pub topics: u32,
    /// The number of records that were searched.
    pub records: u64,
    /// The topics that have older records than those searched.
    pub longer_topics: Vec<String>,
    /// The topics that could not be searched, each with the reason.
    pub failures: Vec<String>,
    /// The topic with which to continue, if any is left.
    pub next_topic: Option<String>,
}

wire_structs! {
    LocateAnywhereResponse => MessageSearch { messages, topics, records, longer_topics, failures, next_topic }
}

impl Admin {
    /// Locates a message, and returns its state in each queue group of the topic. A search by key or id covers only the
    /// newest records of each partition, `look_back` of them (0: 100,000), and returns up to `messages_max` messages
    /// (0: 10).
    ///
    /// # Errors
    /// Fails if the topic, partition or offset does not exist, or if the request fails. If no record has the key or id,
    /// the result is empty.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::LocateBy;
    /// for found in admin.locate("orders", LocateBy::Key("order-17".into()), 0, 0).await? {
    ///     println!("{}-{}: {:?}", found.record.partition, found.record.offset, found.groups);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn locate(
        &self,
        topic: &str,
        by: LocateBy,
        messages_max: u32,
        look_back: u64,
    ) -> Result<Vec<LocatedMessage>, RequestError> {
        let name = topic_name(topic)?;
        let mut message =
            v1::LocateRequest { topic: topic.to_owned(), messages_max, look_back, ..v1::LocateRequest::default() };
        match by {
            LocateBy::Offset(partition, offset) => {
                (message.partition, message.offset) = (Some(partition.get()), Some(offset.to_wire()));
            }
            LocateBy::Key(key) => message.key = Some(key),
            LocateBy::MessageId(id) => message.message_id = id,
        }
        let part = |answer: v1::LocateResponse| with_topic(&name, answer.messages);
        self.call(RetryPolicy::Idempotent, message, part).await
    }

    /// Searches all topics from `from_topic` on for an id, for up to ten seconds. The other parameters are those of
    /// [`Admin::locate`].
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn locate_anywhere(
        &self,
        id: &str,
        from_topic: &str,
        messages_max: u32,
        look_back: u64,
    ) -> Result<MessageSearch, RequestError> {
        let message = v1::LocateAnywhereRequest {
            message_id: id.to_owned(),
            messages_max,
            look_back,
            from_topic: from_topic.to_owned(),
        };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }
}

impl FromWire<v1::LocatedMessage> for LocatedMessage {
    fn from_wire(wire: v1::LocatedMessage) -> Result<Self, Missing> {
        Self::from_wire((TopicName::new(&wire.topic).map_err(|_| "the topic of a message")?, wire))
    }
}

impl FromWire<(TopicName, v1::LocatedMessage)> for LocatedMessage {
    fn from_wire((topic, wire): (TopicName, v1::LocatedMessage)) -> Result<Self, Missing> {
        let record = wire.record.and_then(|it| ReadRecord::from_wire(&topic, PartitionId::new(wire.partition), it));
        let named = wire.groups.iter().filter(|it| !it.name.is_empty());
        let names = named.map(|it| (it.group.clone(), it.name.clone())).collect();
        let groups = wire.groups.into_iter().map(|known| (known.group, known.status.unwrap_or_default()));
        let groups: Vec<(String, MessageStatus)> = FromWire::from_wire(groups.collect::<Vec<_>>())?;
        Ok(Self {
            record: record.ok_or("a record")?,
            groups: groups.into_iter().collect(),
            names,
            is_freed: wire.is_freed,
        })
    }
}
