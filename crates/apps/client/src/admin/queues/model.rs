//! The parameters and results of the queue group calls, and their conversion from and to the wire format.
//!
//! Never: guesses. Values that the server did not report are `None`.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::{Offset, PartitionId, Timestamp, TopicName};

use super::names::QueueCounts;
use super::settings::QueueSettings;
use super::status::MessageStatus;
use super::tenants::{QueueLimit, TenantLimits};
use crate::reader::ReadRecord;
use crate::wire::{FromWire, Missing, Required, wire_enums, wire_structs};

/// The first message of a new queue group. An existing group keeps its position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum QueueStart {
    /// The oldest message that is still stored. The default.
    #[default]
    Kept,
    /// The end, so that the group gets only new messages.
    End,
}

/// An entry in a list of queue groups.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct QueueListing {
    /// The topic.
    pub topic: String,
    /// The queue group.
    pub group: String,
    /// The name by which its clients know it; `None` if the node is too old to tell.
    pub name: Option<String>,
    /// `amqp`, `sqs`, `attached`, `redis` or `highwater`.
    pub kind: Option<String>,
    /// The virtual host of an AMQP queue.
    pub vhost: Option<String>,
    /// The time after which its messages expire, if its declaration has one.
    pub ttl: Option<Duration>,
    /// Its counts, if they were requested and a leader has answered.
    pub counts: Option<QueueCounts>,
    /// The key of the Redis stream that its topic stores, if any.
    pub stream: Option<String>,
}

/// A queue group with its settings and counts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueDescription {
    /// The topic.
    pub topic: String,
    /// The queue group.
    pub group: String,
    /// All settings of the queue group.
    pub settings: QueueSettings,
    /// The counts for each partition.
    pub partitions: Vec<QueuePartition>,
    /// The connected workers of all partitions together; `None` if a node is too old to count them.
    pub workers: Option<u32>,
    /// The tenants that have limits of their own, sorted by name.
    pub tenant_limits: Vec<TenantLimits>,
}

/// The origin of a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum PausedBy {
    /// An operator, with [`Admin::pause_queue`](crate::Admin::pause_queue).
    Operator,
    /// The breaker of the queue group: nearly all attempts failed, which indicates an outage.
    Breaker,
}

/// A pause, during which a queue group delivers no messages.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuePause {
    /// The origin of the pause.
    pub by: Option<PausedBy>,
    /// The start of the pause.
    pub at: Timestamp,
    /// The reason.
    pub reason: String,
}

/// The state of a queue group in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuePartition {
    /// The partition.
    pub partition: PartitionId,
    /// Messages that are neither done nor dead nor leased: the sum of the next five counts.
    pub waiting: u64,
    /// Messages that can be delivered now.
    pub ready: u64,
    /// Messages that wait for another message with the same key, or in the same partition.
    pub blocked: u64,
    /// Messages that are not due yet.
    pub delayed: u64,
    /// Messages that failed and wait for their next attempt.
    pub resting: u64,
    /// Messages that the queue group has not processed yet.
    pub unseen: u64,
    /// Messages that are leased to workers.
    pub leased: u64,
    /// Dead messages.
    pub dead: u64,
    /// Messages that were acked since the queue group was created.
    pub acked: u64,
    /// Messages that were dropped: cancelled, expired, or dropped after they died.
    pub dropped: u64,
    /// Messages that retention deleted before they were done.
    pub trimmed: u64,
    /// Workers that hold messages.
    pub workers: u32,
    /// Workers that have a stream open, have polled within the last minute, or hold messages; `None` if the leader is
    /// too old to count them.
    pub connected_workers: Option<u32>,
    /// True if the window is full: no more messages are read until some are done.
    pub is_full: bool,
    /// The pause; `None` if the queue group is not paused.
    pub pause: Option<QueuePause>,
    /// The offset of the oldest message that is neither done nor dead.
    pub oldest: Option<Offset>,
    /// The age of that message.
    pub oldest_age: Option<Duration>,
    /// The number of remembered ranges of done messages.
    pub done_ranges: u32,
    /// The high watermark, which is the first offset that is not committed.
    pub log_end: Option<Offset>,
    /// The limit that holds back its deliverable messages, if one is reached.
    pub limit: Option<QueueLimit>,
}

/// The messages to peek at.
///
/// ```
/// use highwater_client::{Offset, PartitionId, PeekQueue};
/// let peek = PeekQueue::new().partition(PartitionId::new(2)).from(Offset::ZERO).max(10).records(true);
/// # let _ = peek;
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[must_use = "selects messages; `Admin::peek_queue` returns them"]
pub struct PeekQueue {
    pub(super) partition: Option<PartitionId>,
    pub(super) from: Option<Offset>,
    pub(super) messages_max: u32,
    pub(super) with_records: bool,
}

/// A message that is not done.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeekedMessage {
    /// The partition.
    pub partition: PartitionId,
    /// The offset.
    pub offset: Offset,
    /// The priority from 0 to 9; 9 is delivered first.
    pub priority: u32,
    /// The state of the message.
    pub status: MessageStatus,
    /// The record; `None` if it was not requested, or is no longer stored.
    pub record: Option<ReadRecord>,
}

impl PeekQueue {
    /// Selects the first 100 unfinished messages of all partitions, without their records.
    pub fn new() -> Self {
        Self::default()
    }

    /// Selects only messages of this partition.
    pub fn partition(self, partition: PartitionId) -> Self {
        Self { partition: Some(partition), ..self }
    }

    /// Selects messages from this offset on; requires a partition.
    pub fn from(self, offset: Offset) -> Self {
        Self { from: Some(offset), ..self }
    }

    /// Sets the maximum number of messages. Default: 100.
    pub fn max(self, messages: u32) -> Self {
        Self { messages_max: messages, ..self }
    }

    /// Sets whether the records are returned too. Default: false.
    pub fn records(self, records: bool) -> Self {
        Self { with_records: records, ..self }
    }

    pub(super) fn into_wire(self, topic: &str, group: &str) -> v1::PeekQueueRequest {
        v1::PeekQueueRequest {
            topic: topic.to_owned(),
            group: group.to_owned(),
            partition: self.partition.map(PartitionId::get),
            from: self.from.map(Offset::to_wire),
            messages_max: self.messages_max,
            with_records: self.with_records,
            delayed: None,
        }
    }
}

impl FromWire<(TopicName, v1::PeekedMessage)> for PeekedMessage {
    fn from_wire((topic, wire): (TopicName, v1::PeekedMessage)) -> Result<Self, Missing> {
        let partition = PartitionId::new(wire.partition);
        Ok(Self {
            partition,
            offset: FromWire::from_wire(wire.offset)?,
            priority: wire.priority,
            status: FromWire::from_wire(Required(wire.status, "the status of a message"))?,
            record: wire.record.and_then(|record| ReadRecord::from_wire(&topic, partition, record)),
        })
    }
}

impl QueuePartition {
    /// Returns the number of waiting messages that are not delayed.
    #[must_use]
    pub const fn due(&self) -> u64 {
        self.waiting.saturating_sub(self.delayed)
    }

    /// Returns whether messages are due and no worker is connected.
    #[must_use]
    pub fn lacks_workers(&self) -> bool {
        self.due() > 0 && self.connected_workers == Some(0)
    }
}

impl QueueDescription {
    /// Returns whether no work is left, except for messages that are not due yet or dead.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.partitions.iter().all(|partition| {
            [partition.ready, partition.blocked, partition.resting, partition.unseen, partition.leased] == [0; 5]
        })
    }
}

wire_structs! {
    QueueListing => QueueListing { topic, group, name, kind, vhost, ttl = ttl_ms, counts, stream }
    DescribeQueueResponse => QueueDescription { topic, group, settings, partitions, workers, tenant_limits }
    QueuePartition => QueuePartition {
        partition, waiting, ready, blocked, delayed, resting, unseen, leased, dead, acked, dropped, trimmed, workers,
        connected_workers, is_full, pause, oldest = oldest_offset, oldest_age = oldest_age_ms, done_ranges, log_end,
        limit,
    }
    QueuePause => QueuePause { by, at = at_ms, reason }
}

wire_enums! {
    PausedBy { Operator, Breaker }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_is_idle_when_only_delayed_and_dead_messages_are_left() {
        let none = v1::QueuePartition::default;
        for (is_idle, partition) in [
            (true, none()),
            (true, v1::QueuePartition { waiting: 3, delayed: 3, dead: 2, acked: 9, ..none() }),
            (false, v1::QueuePartition { waiting: 1, resting: 1, ..none() }),
            (false, v1::QueuePartition { leased: 1, ..none() }),
            (false, v1::QueuePartition { waiting: 1, unseen: 1, ..none() }),
        ] {
            let partitions = vec![none(), partition];
            let answer = v1::DescribeQueueResponse { partitions, ..Default::default() };
            let described: QueueDescription = FromWire::from_wire(answer).unwrap();
            assert_eq!(described.is_idle(), is_idle, "{described:?}");
        }
    }
}
