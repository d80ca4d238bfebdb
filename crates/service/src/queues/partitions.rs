//! Lets the leaders of a topic's partitions answer a request about its queue groups, and joins their answers.

use futures_util::stream::{self, StreamExt, TryStreamExt};
use highwater_broker::partition::PartitionHandle;
use highwater_proto::{Method, v1};
use highwater_types::{Offset, PartitionId, TopicName};
use prost::Message;

use crate::Service;
use crate::error::{ApiError, Result};

/// The maximum number of partitions that are called concurrently.
const CALLS_MAX: usize = 16;

/// A partition that this node leads.
pub(super) struct LedPartition {
    pub(super) number: PartitionId,
    pub(super) handle: PartitionHandle,
}

/// A request about the queue groups of a topic that each partition answers for itself.
pub(super) trait PartitionRequest: Message + Clone + 'static {
    /// The topic.
    fn topic(&self) -> &str;

    /// The partition that the request is about; `None` means all.
    fn partition(&self) -> Option<u32>;

    /// Restricts the request to one partition.
    fn set_partition(&mut self, partition: u32);
}

/// Implements [`PartitionRequest`] for requests with the fields `topic` and `partition`.
macro_rules! partition_requests {
    ($($Request:ident)+) => {
        $(impl PartitionRequest for v1::$Request {
            fn topic(&self) -> &str {
                &self.topic
            }

            fn partition(&self) -> Option<u32> {
                self.partition.into()
            }

            fn set_partition(&mut self, partition: u32) {
                self.partition = partition.into();
            }
        })+
    };
}

partition_requests! {
    CancelRequest DeleteQueueRequest DescribeQueueRequest ListQueuesRequest LocateRequest PauseQueueRequest
    PeekQueueRequest RescheduleRequest ResumeQueueRequest SetQueueRequest
}

impl Service {
    /// Lets every partition that a request concerns answer it, and joins their answers, which are in order, with
    /// `merge`.
    pub(super) async fn at_partitions<Q: PartitionRequest, A, F>(
        &self,
        method: Method<Q, A>,
        request: &Q,
        answer: impl Fn(LedPartition) -> F,
        merge: impl FnOnce(Vec<A>) -> A,
    ) -> Result<A>
    where
        A: Message + Default + 'static,
        F: Future<Output = Result<A>>,
    {
        let topic = self.router.topic(&TopicName::new(request.topic())?)?;
        if let Some(partition) = request.partition() {
            return self.at_partition(request.topic(), partition, method, request, answer).await;
        }
        let answer = &answer;
        let calls = (0..topic.partition_count()).map(|partition| {
            let mut part = request.clone();
            part.set_partition(partition);
            async move { self.at_partition(request.topic(), partition, method, &part, answer).await }
        });
        Ok(merge(stream::iter(calls).buffered(CALLS_MAX).try_collect().await?))
    }

    /// Lets one partition answer a request: with `answer` if this node leads it, else on the node that does.
    pub(super) async fn at_partition<Q, A, F>(
        &self,
        topic: &str,
        partition: u32,
        method: Method<Q, A>,
        request: &Q,
        answer: impl Fn(LedPartition) -> F,
    ) -> Result<A>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
        F: Future<Output = Result<A>>,
    {
        let answer = &answer;
        let local = || async move {
            let handle = self.led_partition(topic, partition)?;
            answer(LedPartition { number: PartitionId::new(partition), handle }).await
        };
        let id = self.partition_id(topic, partition)?;
        self.at_leader(id, self.may_ask_others(), method, request, local).await
    }
}

/// Reads an offset of a request.
pub(super) fn offset_of(offset: i64) -> Result<Offset> {
    Offset::from_wire(offset).ok_or_else(|| ApiError::invalid(format!("offset {offset} is negative")))
}
