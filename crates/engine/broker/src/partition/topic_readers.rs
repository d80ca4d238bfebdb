//! What a partition has to know about its readers and cannot find in its own log: whether a declared queue owns its topic,
//! among how many partitions a queue's limits are divided, and how far consumer groups have read it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use highwater_groups::deletion::{Cause, Reader, waits_for};
use highwater_groups::queue::Share;
use highwater_metadata::MetadataImage;
use highwater_types::{FeatureLevel, Offset, OffsetRange, TopicPartition};
use tokio::sync::{Notify, mpsc, oneshot, watch};

use super::{PartitionHandle, partition_of};
use crate::coordinator;
use crate::planted::{Bug, is_planted};

/// The most queries that wait, and that one request to the other nodes carries.
const QUERIES_MAX: usize = 4_096;

/// The consumer group with the lowest committed offset in a partition.
#[derive(Clone, Debug)]
pub(crate) struct SlowestConsumer {
    pub(crate) offset: Offset,
    pub(crate) group: String,
}

/// Asks for the slowest consumer group of a partition. The sender is dropped if some coordinator does not answer.
pub(crate) type ConsumerQuery = (TopicPartition, oneshot::Sender<Option<SlowestConsumer>>);

/// Returns false before the first consumer group of the cluster, and while older nodes would not answer.
pub(crate) fn can_ask_coordinators(image: &MetadataImage) -> bool {
    image.feature_level() >= FeatureLevel::DELETION_RULE && coordinator::topic(image).is_some()
}

/// The way from a partition to the metadata and to the coordinators. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct TopicReaders {
    images: watch::Receiver<Arc<MetadataImage>>,
    queries: mpsc::Sender<ConsumerQuery>,
    overdue_seals: Arc<Notify>,
}

/// For a partition outside a cluster, which has neither declared queues nor consumer groups.
impl Default for TopicReaders {
    fn default() -> Self {
        Self::new(watch::channel(Arc::default()).1).0
    }
}

impl TopicReaders {
    /// Also returns the queries, which the node has to answer.
    pub(crate) fn new(images: watch::Receiver<Arc<MetadataImage>>) -> (Self, mpsc::Receiver<ConsumerQuery>) {
        let (queries, receiver) = mpsc::channel(QUERIES_MAX);
        (Self { images, queries, overdue_seals: Arc::default() }, receiver)
    }

    /// Returns what the partitions notify when a seal has lasted too long.
    pub(crate) fn overdue_seals(&self) -> Arc<Notify> {
        Arc::clone(&self.overdue_seals)
    }

    fn can_ask(&self) -> bool {
        can_ask_coordinators(&self.images.borrow())
    }

    async fn ask(&self, partition: TopicPartition) -> Result<Option<SlowestConsumer>, oneshot::error::RecvError> {
        let (reply, answer) = oneshot::channel();
        let _node_stops = self.queries.send((partition, reply)).await;
        answer.await
    }
}

impl super::Reader {
    /// Returns the place of this partition among those of its topic.
    pub(crate) fn share(&self) -> Share {
        let at = partition_of(self.log.key());
        let partitions = self.readers.images.borrow().topic_by_id(at.topic).map_or(1, |topic| topic.partition_count());
        Share { partition: at.partition.get(), partitions }
    }
}

impl PartitionHandle {
    /// Returns the queue group of the declared queue for which the topic was created.
    pub(crate) fn owning_group(&self) -> Option<&'static str> {
        self.reader.readers.images.borrow().owning_group(partition_of(self.reader.log.key()).topic)
    }

    /// Returns the first offset that has to stay for a consumer group: [`Offset::MAX`] if there is none, and zero if that is
    /// unknown. It includes every commit that was confirmed before the call. This may cost a request to each node, so call it
    /// only when there is something to delete.
    pub async fn held_for_consumers(&self, cause: Cause) -> Offset {
        if !waits_for(cause, Reader::ConsumerGroup)
            || !self.reader.readers.can_ask()
            || is_planted(Bug::CommitHoldsNothing)
        {
            return Offset::MAX;
        }
        let answer = self.reader.readers.ask(partition_of(self.reader.log.key())).await;
        self.has_consumers.store(!matches!(answer, Ok(None)), Ordering::Relaxed);
        let Ok(slowest) = answer else { return Offset::ZERO };
        let Some(SlowestConsumer { offset, .. }) = slowest else { return Offset::MAX };
        // A consumer that has read everything stands before the marker of the last transaction.
        let unread = OffsetRange::new(offset, self.last_stable().max(offset));
        if self.holes().records(unread) == 0 { unread.end } else { offset }
    }

    /// Returns whether the last such call has found a consumer group, or could not rule one out.
    pub fn has_consumers(&self) -> bool {
        self.has_consumers.load(Ordering::Relaxed)
    }

    /// Returns the slowest consumer group, if the last such call has found any.
    pub(crate) async fn holding_consumer(&self) -> Option<SlowestConsumer> {
        if !self.has_consumers() {
            return None;
        }
        self.reader.readers.ask(partition_of(self.reader.log.key())).await.ok()?
    }
}
