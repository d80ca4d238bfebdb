//! Explicit commits, and the answers to them.

use std::pin::Pin;
use std::task::{Context, Poll};

use highwater_proto::v1;
use highwater_types::{LeaderEpoch, Offset, PartitionId, TopicName};
use tokio::sync::oneshot;

use super::error::ConsumeError;
use crate::reader::ReadRecord;
use crate::topic_partition::TopicPartitionName;

/// An offset to be committed: the *next* record to read, which is the one after the last that is done.
///
/// ```
/// use highwater_client::{CommitOffset, ReadRecord};
/// fn done(record: &ReadRecord) -> CommitOffset {
///     CommitOffset::after(record).metadata("by the night shift")
/// }
/// # let _ = done;
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "nothing is committed until it is passed to a consumer or to `Admin::commit_group_offsets`"]
pub struct CommitOffset {
    pub(crate) partition: TopicPartitionName,
    pub(crate) offset: Offset,
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) metadata: String,
}

impl CommitOffset {
    /// Creates a commit of the next record to read of a partition.
    pub fn new(topic: TopicName, partition: PartitionId, offset: Offset) -> Self {
        let partition = TopicPartitionName::new(topic, partition);
        Self { partition, offset, leader_epoch: None, metadata: String::new() }
    }

    /// Creates a commit that marks this record as done, and all records before it in its partition.
    pub fn after(record: &ReadRecord) -> Self {
        Self::new(record.topic.clone(), record.partition, record.offset.saturating_add(1))
    }

    /// Sets the leader epoch of the last record that was read.
    pub fn leader_epoch(self, epoch: LeaderEpoch) -> Self {
        Self { leader_epoch: Some(epoch), ..self }
    }

    /// Sets a text of at most 4 KiB that is stored with the offset.
    pub fn metadata(self, text: impl Into<String>) -> Self {
        Self { metadata: text.into(), ..self }
    }

    pub(crate) fn to_wire(&self) -> v1::OffsetCommit {
        v1::OffsetCommit {
            topic: self.partition.topic.as_str().to_owned(),
            partition: self.partition.partition.get(),
            offset: self.offset.to_wire(),
            leader_epoch: self.leader_epoch.map(LeaderEpoch::get),
            metadata: self.metadata.clone(),
        }
    }
}

impl From<(TopicName, PartitionId, Offset)> for CommitOffset {
    fn from((topic, partition, offset): (TopicName, PartitionId, Offset)) -> Self {
        Self::new(topic, partition, offset)
    }
}

impl From<(TopicName, PartitionId, Offset, String)> for CommitOffset {
    fn from((topic, partition, offset, metadata): (TopicName, PartitionId, Offset, String)) -> Self {
        Self::new(topic, partition, offset).metadata(metadata)
    }
}

impl From<&ReadRecord> for CommitOffset {
    fn from(record: &ReadRecord) -> Self {
        Self::after(record)
    }
}

/// The answer to a commit, to be awaited. Dropping it does not cancel the commit.
#[derive(Debug)]
pub struct PendingCommit {
    group: String,
    answer: oneshot::Receiver<Result<(), ConsumeError>>,
}

impl PendingCommit {
    pub(super) fn new(group: String, answer: oneshot::Receiver<Result<(), ConsumeError>>) -> Self {
        Self { group, answer }
    }
}

impl Future for PendingCommit {
    type Output = Result<(), ConsumeError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = std::task::ready!(Pin::new(&mut self.answer).poll(context));
        Poll::Ready(answer.unwrap_or_else(|_| Err(ConsumeError::Ended { group: std::mem::take(&mut self.group) })))
    }
}
