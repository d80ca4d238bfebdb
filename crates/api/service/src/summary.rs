//! The counts of all topics and groups that a client may see. They count committed records, not offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use highwater_broker::cluster_description::PartitionCounts;
use highwater_broker::queues::WorkerCount;
use highwater_metadata::Access;
use highwater_proto::internal::v1::{LedGroup, LedQueue};
use highwater_proto::v1;
use highwater_types::{Operation, PartitionId, TopicName, TopicPartition};

use super::Service;

/// The time that queue groups get to read their messages for a summary, and the partitions that do so at once.
const WAKE_TIMEOUT: Duration = Duration::from_secs(2);
const WAKES_MAX: usize = 16;

/// The counts of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of nodes that have reported.
    pub nodes_answering: usize,
    pub topics: BTreeMap<TopicName, TopicSummary>,
    /// The queue groups, by topic and name.
    pub queues: BTreeMap<(TopicName, String), QueueSummary>,
    /// The consumer groups, if they were requested.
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
    /// The space that these replicas take on their disks. One that was not measured counts with its size.
    pub disk_bytes: u64,
}

/// The counts of a queue group.
#[derive(Clone, Debug, Default)]
pub struct QueueSummary {
    /// The messages that are neither done nor dead.
    pub open: u64,
    /// Those of the open messages that are known not to be due yet.
    pub delayed: u64,
    /// Those of the open messages that workers have.
    pub leased: u64,
    /// The due messages in partitions that have no worker.
    pub unattended: u64,
    /// The dead messages.
    pub dead: u64,
    /// The messages that were ever acked.
    pub acked: u64,
    /// The reason of a pause in one of its partitions.
    pub pause: Option<String>,
    /// The workers of each partition; `None` where the leader is too old to count them.
    workers: Vec<Option<WorkerCount>>,
    /// The partitions that have open messages and have not read them, so that their delays are unknown.
    unread: Vec<PartitionId>,
}

/// The counts of a consumer group.
#[derive(Clone, Debug, Default)]
pub struct GroupSummary {
    /// The number of members.
    pub members: u32,
    /// The records behind its committed offsets, by topic.
    pub lag_records: BTreeMap<String, u64>,
}

impl GroupSummary {
    /// Returns the lag in all topics together, in records.
    pub fn lag(&self) -> u64 {
        self.lag_records.values().sum()
    }
}

impl TopicSummary {
    fn add(&mut self, partition: &PartitionCounts) {
        self.records += partition.records;
        self.written += partition.written;
        self.size_bytes += partition.size_bytes;
        self.disk_bytes += partition.disk_bytes.unwrap_or(partition.size_bytes);
    }
}

impl QueueSummary {
    /// Returns the number of messages that are due and that no worker has.
    pub const fn due(&self) -> u64 {
        self.backlog().saturating_sub(self.leased)
    }

    /// Returns the number of messages that are due, whether a worker has them or not.
    pub const fn backlog(&self) -> u64 {
        self.open.saturating_sub(self.delayed)
    }

    /// Returns the number of connected workers; `None` if a node is too old to count them.
    pub fn workers(&self) -> Option<u32> {
        self.workers.iter().copied().collect::<Option<Vec<_>>>().map(WorkerCount::total)
    }

    fn add(&mut self, partition: PartitionId, queue: &LedQueue) {
        let delayed = queue.delayed.unwrap_or(0);
        self.open += queue.open;
        self.delayed += delayed;
        self.leased += queue.leased;
        if queue.workers == Some(0) {
            self.unattended += queue.open.saturating_sub(delayed + queue.leased);
        }
        self.workers.push(queue.workers.map(|all| WorkerCount { all, pinned: queue.pinned_workers }));
        if queue.workers.is_some() && queue.delayed.is_none() && queue.open > 0 {
            self.unread.push(partition);
        }
        self.dead += queue.dead;
        self.acked += queue.acked;
        self.pause = self.pause.take().or_else(|| queue.pause.clone());
    }
}

impl Service {
    /// Returns the same as [`Service::summary`], after every queue group with open messages has read them. Only then are
    /// delayed messages known. That takes memory at the leaders, so it is not for periodic callers.
    pub(crate) async fn summary_with_delays(&self, with_groups: bool) -> Summary {
        let summary = self.summary(with_groups).await;
        let mut requests = Vec::new();
        for ((topic, group), counts) in &summary.queues {
            requests.extend(counts.unread.iter().map(|partition| v1::DescribeQueueRequest {
                topic: topic.to_string(),
                group: group.clone(),
                partition: Some(partition.get()),
            }));
        }
        if requests.is_empty() {
            return summary;
        }
        // A partition that fails or is late keeps its counts without delays.
        let wake = |request| async move { drop(self.describe_queue(request).await) };
        let _late =
            tokio::time::timeout(WAKE_TIMEOUT, stream::iter(requests).for_each_concurrent(WAKES_MAX, wake)).await;
        self.summary(with_groups).await
    }

    /// Returns the counts of topics and queue groups, and on request those of consumer groups, which take a second
    /// request to each node.
    pub(crate) async fn summary(&self, with_groups: bool) -> Summary {
        self.summarize(with_groups, true).await
    }

    /// Returns the same without measuring the use of the disks, for periodic callers.
    pub(crate) async fn summary_of_counts(&self, with_groups: bool) -> Summary {
        self.summarize(with_groups, false).await
    }

    async fn summarize(&self, with_groups: bool, with_disk_use: bool) -> Summary {
        let image = self.router.image();
        let (nodes_answering, partitions) = self.cluster_description.count_partitions(with_groups, with_disk_use).await;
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
                    summary.queues.entry((topic.name.clone(), queue.group.clone())).or_default().add(partition, queue);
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
