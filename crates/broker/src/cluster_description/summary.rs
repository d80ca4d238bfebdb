//! The counts of all topics, queue groups and stream groups, with one request to each node instead of one to each
//! partition. Each node reports what it leads.
//!
//! Never: reads a record, asks a quorum, or wakes a queue group. While a leader changes, its part may be missing.

use std::collections::{BTreeMap, HashMap};

use highwater_proto::internal::v1::{DescribeReplicas, LedGroup, LedPartition, LedQueue, ReplicasDescribed};
use highwater_types::{TopicId, TopicName, TopicPartition};

use super::{ClusterDescription, wire};
use crate::partition::PartitionHandle;

/// The counts of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of nodes that have reported.
    pub nodes_answering: usize,
    /// The topics.
    pub topics: BTreeMap<TopicName, TopicSummary>,
    /// The queue groups, by topic and name.
    pub queues: BTreeMap<(TopicName, String), QueueSummary>,
    /// The stream groups, if they were requested.
    pub groups: BTreeMap<String, GroupSummary>,
}

/// The counts of a topic, over the partitions that have a leader.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicSummary {
    /// The number of partitions.
    pub partitions: u32,
    /// The number of partitions for which no leader has reported.
    pub leaderless: u32,
    /// The number of replicas of each partition.
    pub replicas: u32,
    /// The records that it holds.
    pub records: u64,
    /// The records that were ever written to it.
    pub written: u64,
    /// The size of one replica of each partition.
    pub size_bytes: u64,
}

/// The counts of a queue group.
#[derive(Clone, Debug, Default)]
pub struct QueueSummary {
    /// The messages that are neither done nor dead.
    pub open: u64,
    /// The dead messages.
    pub dead: u64,
    /// The messages that were ever acked.
    pub acked: u64,
    /// The reason of a pause in one of its partitions.
    pub pause: Option<String>,
}

/// The counts of a stream group.
#[derive(Clone, Debug, Default)]
pub struct GroupSummary {
    /// The number of members.
    pub members: u32,
    /// The records behind its committed offsets, by topic.
    pub lag_records: BTreeMap<String, u64>,
}

impl GroupSummary {
    /// Returns the lag in all topics together, in records.
    #[must_use]
    pub fn lag(&self) -> u64 {
        self.lag_records.values().sum()
    }
}

impl ClusterDescription {
    /// Collects the counts. Stream groups take a second request, which tells their coordinators where partitions end.
    pub async fn summary(&self, with_groups: bool) -> Summary {
        let image = self.router.image();
        let reports = self.ask_all(DescribeReplicas { with_led_partitions: true, ..Default::default() }).await;
        let mut summary =
            Summary { nodes: image.nodes().count(), nodes_answering: reports.len(), ..Summary::default() };
        // By partition, because an old leader and a new one may both report.
        let led = reports.into_iter().flat_map(|report| report.led_partitions);
        let mut led: HashMap<_, _> = led.filter_map(|led| Some((wire::partition(&led.key)?, led))).collect();
        for topic in image.topics().filter(|topic| !topic.is_internal()) {
            let counts = summary.topics.entry(topic.name.clone()).or_default();
            (counts.partitions, counts.replicas) = (topic.partition_count(), topic.replicas);
            for (partition, _) in topic.numbered_partitions() {
                let Some(led) = led.get_mut(&TopicPartition { topic: topic.id, partition }) else {
                    counts.leaderless += 1;
                    continue;
                };
                counts.records += led.high_watermark.saturating_sub(led.log_start);
                counts.written += led.high_watermark;
                counts.size_bytes += led.size_bytes;
                for LedQueue { group, open, dead, acked, pause } in std::mem::take(&mut led.queues) {
                    let sum = summary.queues.entry((topic.name.clone(), group)).or_default();
                    (sum.open, sum.dead, sum.acked) = (sum.open + open, sum.dead + dead, sum.acked + acked);
                    sum.pause = sum.pause.take().or(pause);
                }
            }
        }
        if with_groups {
            let partitions = led.into_values().collect();
            let reports = self.ask_all(DescribeReplicas { with_led_groups: true, partitions, ..Default::default() });
            for LedGroup { group, members, lag_records } in reports.await.into_iter().flat_map(|it| it.led_groups) {
                summary.groups.insert(group, GroupSummary { members, lag_records: lag_records.into_iter().collect() });
            }
        }
        summary
    }

    async fn ask_all(&self, request: DescribeReplicas) -> Vec<ReplicasDescribed> {
        let request = DescribeReplicas { only_node: true, ..request };
        let others = self.ask(self.others(), &request).await;
        others.into_iter().map(|(_, report)| report).chain([self.answer(&request)]).collect()
    }

    pub(super) fn led_partitions(&self) -> Vec<LedPartition> {
        let partitions = self.router.open_partitions();
        let led = partitions.iter().filter(|(_, handle)| handle.leadership().serves_writes);
        led.map(|(id, handle)| led_partition(*id, handle)).collect()
    }

    pub(super) fn led_groups(&self, partitions: &[LedPartition]) -> Vec<LedGroup> {
        let ends: HashMap<_, _> = partitions.iter().filter_map(|led| Some((wire::partition(&led.key)?, led))).collect();
        let (metadata, mut groups) = (self.router.image(), Vec::new());
        for image in self.router.led_group_images() {
            for (name, group) in image.groups() {
                let mut lags = BTreeMap::<TopicId, u64>::new();
                for (at, committed) in group.offsets.iter() {
                    let Some(led) = ends.get(&at) else { continue };
                    let next = committed.offset.get().max(led.log_start);
                    *lags.entry(at.topic).or_default() += led.high_watermark.saturating_sub(next);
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

fn led_partition(id: TopicPartition, handle: &PartitionHandle) -> LedPartition {
    let (marks, image) = (handle.watermarks(), handle.queues().image());
    let queues = image.queues().map(|(group, queue)| LedQueue {
        group: group.to_string(),
        open: queue.open_count(marks.committed),
        dead: queue.dead_count() as u64,
        acked: queue.counts().0,
        pause: queue.pause().map(|pause| pause.reason.to_string()),
    });
    LedPartition {
        key: wire::key(id),
        log_start: marks.log_start.get(),
        high_watermark: marks.committed.get(),
        size_bytes: handle.size_bytes(),
        queues: queues.collect(),
    }
}
