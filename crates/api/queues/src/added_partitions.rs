//! Queue groups and the partitions that their topic gains later.
//!
//! The node that adds partitions extends the groups to them. Where it fails to, the first worker there creates the group, so
//! a description has to do without it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use highwater_api_core::Result;
use highwater_api_core::convert::END;
use highwater_metadata::Topic;
use highwater_proto::v1;
use highwater_types::{Offset, OffsetRange, PartitionId, TopicName, TopicPartition};
use tokio::time::{sleep, timeout};

use crate::partitions::offset_of;
use crate::{CALLS_MAX, QueueService, Worker};

/// The longest time by which the answer to the change of a topic is delayed.
const EXTENSION_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that the node which has added partitions gets to extend the groups itself.
const EXTENSION_DELAY: Duration = Duration::from_millis(100);

impl Worker {
    /// Returns the topic when it has more partitions, and the group of this worker is in them.
    pub(crate) async fn until_grown(&self) -> Arc<Topic> {
        let router = &self.service.router;
        let id = self.topic.id;
        let known = self.topic.partition_count();
        router.until(|image| image.topic_by_id(id).is_some_and(|it| it.partition_count() > known)).await;
        sleep(EXTENSION_DELAY).await;
        let grown = Arc::clone(router.image().topic_by_id(id).unwrap_or(&self.topic));
        let queue =
            v1::QueueListing { topic: grown.name.to_string(), group: self.group.to_string(), ..Default::default() };
        let extension = Box::pin(self.service.extend_queue(queue, (known..grown.partition_count()).collect()));
        let _or_workers_meet_the_error = timeout(EXTENSION_TIMEOUT, extension).await;
        grown
    }
}

impl QueueService {
    /// Creates the queue groups of a topic in its new partitions, so that retention, purges and pauses cover their messages.
    pub async fn extend_queues(&self, added: &[TopicPartition]) {
        let node = self.as_node().into_entry_node();
        let image = self.router.image();
        let extend = async {
            for partitions in added.chunk_by(|one, next| one.topic == next.topic) {
                let Some(topic) = partitions.first().and_then(|at| image.topic_by_id(at.topic)) else { continue };
                let request = v1::ListQueuesRequest { topic: topic.name.to_string(), ..Default::default() };
                for queue in node.list_queues(request).await?.queues {
                    node.extend_queue(queue, partitions.iter().map(|at| at.partition.get()).collect()).await?;
                }
            }
            Result::<()>::Ok(())
        };
        if !matches!(timeout(EXTENSION_TIMEOUT, extend).await, Ok(Ok(()))) {
            tracing::warn!(
                "queue groups may be missing from added partitions until a worker or 'highwater queue set' creates them; repeat any pause then"
            );
        }
    }

    async fn extend_queue(
        &self,
        v1::QueueListing { topic, group, .. }: v1::QueueListing,
        partitions: Vec<u32>,
    ) -> Result<()> {
        let first = &self.describe_queue(v1::DescribeQueueRequest { topic, group, partition: Some(0) }).await?;
        // The first fetch creates the queue of a share group, with settings that no request can name.
        if first.share_first_partitions.is_some() {
            return Ok(());
        }
        let pause =
            first.partitions.first().and_then(|it| it.pause.as_ref()).filter(|it| it.by() == v1::PausedBy::Operator);
        let extend = |number: u32| async move {
            let topic = first.topic.clone();
            let group = first.group.clone();
            let partition = Some(number);
            let set = v1::SetQueueRequest {
                topic,
                group,
                partition,
                settings: first.settings.clone(),
                tenant_limits: first.tenant_limits.clone(),
                if_missing: true,
                ..Default::default()
            };
            self.set_queue(set.clone()).await?;
            let Some(reason) = pause.map(|pause| pause.reason.clone()) else { return Ok(()) };
            self.pause_queue(v1::PauseQueueRequest { topic: set.topic, group: set.group, partition, reason })
                .await
                .map(drop)
        };
        stream::iter(partitions).map(extend).buffer_unordered(CALLS_MAX).try_collect().await
    }

    /// Adds the partitions that lack the queue group to its description. It will begin at their start.
    pub(crate) async fn describe_unvisited(&self, queue: &mut v1::DescribeQueueResponse) -> Result<()> {
        let topic = self.router.topic(&TopicName::new(&queue.topic)?)?;
        let count = topic.partition_count();
        let known: BTreeSet<u32> = queue.partitions.iter().map(|it| it.partition).collect();
        let end_of = |partition| v1::PartitionPosition { partition, position: Some(END), shift: 0 };
        let positions: Vec<_> = (0..count).filter(|number| !known.contains(number)).map(end_of).collect();
        if positions.is_empty() {
            return Ok(());
        }
        let lookup = v1::LookupOffsetsRequest { topic: queue.topic.clone(), positions };
        let ends = self.clone().into_entry_node().lookup_offsets(lookup).await?.offsets;
        let id_of = |number| TopicPartition { topic: topic.id, partition: PartitionId::new(number) };
        let wanted = ends.iter().filter_map(|it| Some((id_of(it.partition), Offset::from_wire(it.offset)?))).collect();
        let mut holes = self.cluster_description.holes(wanted).await;
        for found in ends {
            let range = OffsetRange::new(offset_of(found.log_start)?, offset_of(found.offset)?);
            let records = holes.remove(&id_of(found.partition)).unwrap_or_default().records(range);
            // In its first partitions, a share group may also begin at the end.
            let is_added = queue.share_first_partitions.is_none_or(|first| found.partition >= first);
            let unseen = if is_added { records } else { 0 };
            let partition = found.partition;
            let log_end = found.offset;
            queue.partitions.push(v1::QueuePartition {
                partition,
                waiting: unseen,
                unseen,
                log_end,
                connected_workers: Some(0),
                ..Default::default()
            });
        }
        queue.partitions.sort_by_key(|it| it.partition);
        Ok(())
    }
}
