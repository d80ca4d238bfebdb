//! Finds the slowest consumer groups of the partitions that are about to free records. One request to each node serves all
//! partitions that have asked meanwhile.
//!
//! Invariant: an answer rests on every coordinator, each of which has confirmed its leadership after the question.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use highwater_groups::consumer::GroupsImage;
use highwater_metadata::Topic;
use highwater_proto::internal::v1::{CoordinatorOffsets, DescribeReplicas, LowestOffset};
use highwater_types::{Offset, TopicPartition};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::{ClusterDescription, wire};
use crate::coordinator::{self, CoordinatorHandle};
use crate::partition::{ConsumerQuery, SlowestConsumer, can_ask_coordinators};

/// The pause between two rounds, in each of which the coordinators visit all their groups.
const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// A deposed coordinator must not keep its node from answering for the others.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a question about a topic waits for elections.
const READERS_TIMEOUT: Duration = Duration::from_secs(10);

/// The readers of a topic beside its ordinary queue groups.
#[derive(Clone, Copy, Debug)]
pub struct OtherReaders {
    /// True if it has consumer groups or share groups.
    pub exist: bool,
    /// True if a consumer group has not read all records.
    pub have_unread_records: bool,
}

impl ClusterDescription {
    /// Returns `None` unless all leaders of the topic and all coordinators answer, because any of them may have a reader.
    pub async fn other_readers(&self, topic: &Topic) -> Option<OtherReaders> {
        let rounds = async {
            loop {
                match self.ask_for_readers(topic).await {
                    Some(readers) => break readers,
                    None => sleep(ROUND_PAUSE).await,
                }
            }
        };
        timeout(READERS_TIMEOUT, rounds).await.ok()
    }

    async fn ask_for_readers(&self, topic: &Topic) -> Option<OtherReaders> {
        let (_, mut partitions) = self.count_partitions(true, false).await;
        partitions.retain(|id, _| id.topic == topic.id);
        if partitions.len() < topic.partition_count() as usize {
            return None;
        }
        let mut slowest = BTreeMap::new();
        if can_ask_coordinators(&self.router.image()) {
            slowest = self.slowest_consumers(partitions.keys().copied().map(wire::key).collect()).await?;
        }
        let has_share_group = partitions.values().flat_map(|led| &led.queues).any(|queue| queue.is_share_group);
        let have_unread_records = partitions.iter().any(|(id, led)| {
            slowest.get(id).is_some_and(|consumer| led.holes.records_from(led.held, consumer.offset) > 0)
        });
        Some(OtherReaders { exist: has_share_group || !slowest.is_empty(), have_unread_records })
    }

    /// Answers the partitions of this node.
    pub(crate) async fn answer_consumer_queries(self, mut queries: mpsc::Receiver<ConsumerQuery>) {
        let round_max = queries.max_capacity();
        let mut round = Vec::new();
        while queries.recv_many(&mut round, round_max).await > 0 {
            let keys = round.iter().map(|(partition, _)| wire::key(*partition)).collect();
            if let Some(slowest) = self.slowest_consumers(keys).await {
                for (partition, reply) in round.drain(..) {
                    let _closed = reply.send(slowest.get(&partition).cloned());
                }
            } else {
                tracing::debug!("a coordinator does not answer, so finished messages are not freed yet");
                round.clear();
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Returns `None` unless all coordinators answer.
    async fn slowest_consumers(&self, keys: Vec<Bytes>) -> Option<BTreeMap<TopicPartition, SlowestConsumer>> {
        let count = coordinator::topic(&self.router.image())?.partition_count();
        let mut missing: BTreeSet<u32> = (0..count).collect();
        let mut slowest = BTreeMap::new();
        let reports = self.ask_all(DescribeReplicas { keys, with_lowest_offsets: true, ..Default::default() }).await;
        for report in reports.into_iter().flat_map(|node| node.coordinator_offsets) {
            missing.remove(&report.coordinator);
            for LowestOffset { key, group, offset } in report.offsets {
                keep_slower(&mut slowest, wire::partition(&key)?, &group, Offset::new(offset)?);
            }
        }
        missing.is_empty().then_some(slowest)
    }

    /// Returns the lowest committed offsets in some partitions, from each coordinator that this node leads.
    pub(super) async fn coordinator_offsets(&self, keys: &[Bytes]) -> Vec<CoordinatorOffsets> {
        let partitions = keys.iter().filter_map(|key| wire::partition(key)).collect();
        let coordinators = self.router.open_coordinators();
        let reports = coordinators.into_iter().map(|(id, handle)| report_of(id, handle, &partitions));
        join_all(reports).await.into_iter().flatten().collect()
    }
}

async fn report_of(
    id: TopicPartition,
    handle: CoordinatorHandle,
    partitions: &BTreeSet<TopicPartition>,
) -> Option<CoordinatorOffsets> {
    if !handle.leadership().borrow().serves_writes {
        return None;
    }
    timeout(CONFIRM_TIMEOUT, handle.confirm()).await.ok()?.ok()?;
    let offsets = slowest_in(&handle.image(), partitions).into_iter().map(|(partition, slowest)| LowestOffset {
        key: wire::key(partition),
        group: slowest.group,
        offset: slowest.offset.get(),
    });
    Some(CoordinatorOffsets { coordinator: id.partition.get(), offsets: offsets.collect() })
}

fn slowest_in(image: &GroupsImage, partitions: &BTreeSet<TopicPartition>) -> BTreeMap<TopicPartition, SlowestConsumer> {
    let mut slowest = BTreeMap::new();
    for (name, group) in image.groups() {
        // Either side can have thousands of partitions, so the smaller one is visited.
        let offsets: Vec<_> = if partitions.len() < group.offsets.len() {
            partitions.iter().filter_map(|at| Some((*at, group.offsets.get(*at)?))).collect()
        } else {
            group.offsets.iter().filter(|(at, _)| partitions.contains(at)).collect()
        };
        for (partition, committed) in offsets {
            keep_slower(&mut slowest, partition, name.as_str(), committed.offset);
        }
    }
    slowest
}

fn keep_slower(
    slowest: &mut BTreeMap<TopicPartition, SlowestConsumer>,
    partition: TopicPartition,
    group: &str,
    offset: Offset,
) {
    if slowest.get(&partition).is_none_or(|known| offset < known.offset) {
        slowest.insert(partition, SlowestConsumer { offset, group: group.to_owned() });
    }
}
