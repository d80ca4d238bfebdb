//! The counts of all topics, queue groups and stream groups, with one request to each node instead of one to each
//! partition. Each node reports what it leads.
//!
//! Never: reads a record, asks a quorum, or wakes a queue group. While a leader changes, its part may be missing.

use std::collections::{BTreeMap, HashMap};

use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_proto::internal::v1::{DescribeReplicas, LedGroup, LedPartition, LedQueue, ReplicasDescribed};
use highwater_types::{Offset, OffsetRange, TopicId, TopicPartition};

use super::{ClusterDescription, wire};
use crate::partition::PartitionHandle;

/// The counts of a partition, as its leader reports them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PartitionCounts {
    /// The committed offsets that it holds.
    pub held: OffsetRange,
    /// The gaps that it remembers, including those that retention has passed.
    pub gaps: Vec<OffsetRange>,
    /// The size of the leader's replica.
    pub size_bytes: u64,
    /// The counts of its queue groups.
    pub queues: Vec<LedQueue>,
}

impl PartitionCounts {
    fn of(handle: &PartitionHandle) -> Self {
        let (marks, image) = (handle.watermarks(), handle.queues().image());
        let queues = image.queues().map(|(group, queue)| LedQueue {
            group: group.to_string(),
            open: handle.open_messages(queue),
            dead: queue.dead_count() as u64,
            acked: queue.counts().0,
            pause: queue.pause().map(|pause| pause.reason.to_string()),
        });
        Self {
            held: OffsetRange::new(marks.log_start, marks.committed),
            gaps: handle.remembered_gaps(),
            size_bytes: handle.size_bytes(),
            queues: queues.collect(),
        }
    }

    fn from_wire(led: LedPartition) -> Option<(TopicPartition, Self)> {
        let held = OffsetRange::new(Offset::new(led.log_start)?, Offset::new(led.high_watermark)?);
        let counts = Self { held, gaps: wire::gaps(&led.gaps), size_bytes: led.size_bytes, queues: led.queues };
        Some((wire::partition(&led.key)?, counts))
    }

    fn into_wire(self, id: TopicPartition) -> LedPartition {
        LedPartition {
            key: wire::key(id),
            log_start: self.held.start.get(),
            high_watermark: self.held.end.get(),
            size_bytes: self.size_bytes,
            queues: self.queues,
            gaps: self.gaps.iter().flat_map(|gap| [gap.start.get(), gap.end.get()]).collect(),
        }
    }
}

impl ClusterDescription {
    /// Returns the number of nodes that answered, and the counts of the partitions that they lead.
    pub async fn count_partitions(&self) -> (usize, HashMap<TopicPartition, PartitionCounts>) {
        let reports = self.ask_all(DescribeReplicas { with_led_partitions: true, ..Default::default() }).await;
        let nodes = reports.len();
        // By partition, because an old leader and a new one may both report.
        (nodes, reports.into_iter().flat_map(|it| it.led_partitions).filter_map(PartitionCounts::from_wire).collect())
    }

    /// Returns the counts of all stream groups, with their lag in these partitions.
    pub async fn count_groups(&self, partitions: HashMap<TopicPartition, PartitionCounts>) -> Vec<LedGroup> {
        let ends = |(id, counts)| PartitionCounts { queues: Vec::new(), ..counts }.into_wire(id);
        let partitions = partitions.into_iter().map(ends).collect();
        let reports = self.ask_all(DescribeReplicas { with_led_groups: true, partitions, ..Default::default() }).await;
        reports.into_iter().flat_map(|report| report.led_groups).collect()
    }

    /// Returns the gaps of a partition from the first replica that has committed up to `end`, and so knows all gaps
    /// before it. Returns `None` if no such replica answers.
    pub async fn gaps(&self, id: TopicPartition, end: Offset) -> Option<Vec<OffsetRange>> {
        if let Some(local) = self.router.open_partition(id).filter(|local| local.watermarks().committed >= end) {
            return Some(local.gaps());
        }
        let holders = self.other_holders(&[id]);
        let request = DescribeReplicas { keys: vec![wire::key(id)], ..Default::default() };
        let mut answers: FuturesUnordered<_> =
            holders.into_iter().map(|node| self.ask([node].into(), &request)).collect();
        while let Some(answer) = answers.next().await {
            let mut replicas = answer.into_iter().flat_map(|(_, described)| described.replicas);
            if let Some(replica) = replicas.find(|replica| replica.high_watermark >= end.get()) {
                return Some(wire::gaps(&replica.gaps));
            }
        }
        None
    }

    async fn ask_all(&self, request: DescribeReplicas) -> Vec<ReplicasDescribed> {
        let request = DescribeReplicas { only_node: true, ..request };
        let others = self.ask(self.others(), &request).await;
        others.into_iter().map(|(_, report)| report).chain([self.answer(&request)]).collect()
    }

    pub(super) fn led_partitions(&self) -> Vec<LedPartition> {
        let partitions = self.router.open_partitions();
        let led = partitions.iter().filter(|(_, handle)| handle.leadership().serves_writes);
        led.map(|(id, handle)| PartitionCounts::of(handle).into_wire(*id)).collect()
    }

    pub(super) fn led_groups(&self, partitions: &[LedPartition]) -> Vec<LedGroup> {
        let ends: HashMap<_, _> = partitions.iter().cloned().filter_map(PartitionCounts::from_wire).collect();
        let (metadata, mut groups) = (self.router.image(), Vec::new());
        for image in self.router.led_group_images() {
            for (name, group) in image.groups() {
                let mut lags = BTreeMap::<TopicId, u64>::new();
                for (at, committed) in group.offsets.iter() {
                    let Some(led) = ends.get(&at) else { continue };
                    *lags.entry(at.topic).or_default() += led.held.records_from(committed.offset, &led.gaps);
                }
                let named = |(topic, lag)| Some((metadata.topic_by_id(topic)?.name.to_string(), lag));
                groups.push(LedGroup {
                    group: name.to_string(),
                    members: u32::try_from(group.members.len()).unwrap_or(u32::MAX),
                    lag_records: lags.into_iter().filter_map(named).collect(),
                });
            }
        }
        groups
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::PartitionId;
    use prost::Message as _;

    use super::*;

    /// `LedPartition` as nodes of 0.2.0 have it.
    #[derive(Clone, PartialEq, prost::Message)]
    struct WithoutGaps {
        #[prost(bytes, tag = "1")]
        key: Vec<u8>,
        #[prost(uint64, tag = "2")]
        log_start: u64,
        #[prost(uint64, tag = "3")]
        high_watermark: u64,
        #[prost(uint64, tag = "4")]
        size_bytes: u64,
        #[prost(message, repeated, tag = "5")]
        queues: Vec<LedQueue>,
    }

    #[test]
    fn a_node_that_does_not_know_the_gaps_exchanges_the_other_counts() {
        let range = |start, end| OffsetRange::new(Offset::new(start).unwrap(), Offset::new(end).unwrap());
        let id = TopicPartition { topic: TopicId::new(uuid::Uuid::from_u128(7)), partition: PartitionId::new(2) };
        let queues = vec![LedQueue { group: "billing".to_owned(), open: 3, ..Default::default() }];
        let counts = PartitionCounts { held: range(5, 900), gaps: vec![range(10, 800)], size_bytes: 64, queues };
        let decode = |bytes: &[u8]| PartitionCounts::from_wire(LedPartition::decode(bytes).unwrap());
        let sent = counts.clone().into_wire(id).encode_to_vec();
        assert_eq!(decode(&sent), Some((id, counts.clone())));
        let returned = WithoutGaps::decode(sent.as_slice()).unwrap().encode_to_vec();
        assert_eq!(decode(&returned), Some((id, PartitionCounts { gaps: Vec::new(), ..counts })));
    }
}
