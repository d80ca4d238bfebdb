//! The counts of all topics and groups that a client may see. They count committed records, not offsets.

use std::collections::BTreeMap;

use highwater_broker::cluster_description::PartitionCounts;
use highwater_metadata::Access;
use highwater_proto::internal::v1::{LedGroup, LedQueue};
use highwater_types::{Operation, TopicName, TopicPartition};

use super::Service;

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
    /// The records that were ever written to it; the difference of two values is a rate.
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

impl TopicSummary {
    fn add(&mut self, partition: &PartitionCounts) {
        self.records += partition.records;
        self.written += partition.written;
        self.size_bytes += partition.size_bytes;
    }
}

impl QueueSummary {
    fn add(&mut self, queue: &LedQueue) {
        self.open += queue.open;
        self.dead += queue.dead;
        self.acked += queue.acked;
        self.pause = self.pause.take().or_else(|| queue.pause.clone());
    }
}

impl Service {
    /// Returns the counts of topics and queue groups, and on request those of stream groups, which take a second
    /// request to each node.
    pub(crate) async fn summary(&self, with_groups: bool) -> Summary {
        let image = self.router.image();
        let (nodes_answering, partitions) = self.cluster_description.count_partitions(with_groups).await;
        let mut summary = Summary { nodes: image.nodes().count(), nodes_answering, ..Summary::default() };
        let topics = image.topics().filter(|topic| !topic.is_internal());
        for topic in topics.filter(|topic| self.may(&Access::topic(Operation::Describe, topic.name.as_str()))) {
            let counts = summary.topics.entry(topic.name.clone()).or_default();
            (counts.partitions, counts.replicas) = (topic.partition_count(), topic.replicas);
            for (partition, _) in topic.numbered_partitions() {
                let Some(led) = partitions.get(&TopicPartition { topic: topic.id, partition }) else {
                    counts.leaderless += 1;
                    continue;
                };
                counts.add(led);
                for queue in &led.queues {
                    summary.queues.entry((topic.name.clone(), queue.group.clone())).or_default().add(queue);
                }
            }
        }
        summary.queues.retain(|(_, group), _| self.sees_group(group));
        if with_groups {
            let groups = self.cluster_description.count_groups(partitions).await;
            for LedGroup { group, members, lag_records } in groups.into_iter().filter(|it| self.sees_group(&it.group)) {
                let seen = lag_records.into_iter().filter(|(topic, _)| summary.topics.contains_key(topic.as_str()));
                summary.groups.insert(group, GroupSummary { members, lag_records: seen.collect() });
            }
        }
        summary
    }
}
