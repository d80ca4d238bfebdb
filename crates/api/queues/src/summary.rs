//! The counts of all topics and groups that a client may see. They count committed records, not offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use highwater_broker::cluster_description::{GroupCounts, PartitionCounts};
use highwater_broker::queues::WorkerCount;
use highwater_metadata::Access;
use highwater_notation::text::count;
use highwater_proto::internal::v1::{LedGroup, LedQueue};
use highwater_proto::v1;
use highwater_types::{Operation, PartitionId, Timestamp, TopicName, TopicPartition};

use crate::{AMQP_KIND, Conditions, QueueService, listing, stuck_text};

/// The time that queue groups get to read their messages for a summary, and the partitions that do so at once.
const WAKE_TIMEOUT: Duration = Duration::from_secs(2);
const WAKES_MAX: usize = 16;
/// With more partitions to wake than this, a list does not wait for all of them, and says so.
const WAKES_AWAITED_MAX: usize = 100;
const MANY_WAKES_TIMEOUT: Duration = Duration::from_millis(250);
/// The most stuck workers whose addresses a summary looks up.
const STUCK_LOOKUPS_MAX: usize = 10;

/// The counts of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of nodes that have reported.
    pub nodes_answering: usize,
    pub topics: BTreeMap<TopicName, TopicSummary>,
    /// The keys of the streams among them, by topic.
    pub streams: BTreeMap<TopicName, String>,
    /// The queue groups, by topic and name.
    pub queues: BTreeMap<(TopicName, String), QueueSummary>,
    /// The consumer groups, if they were requested.
    pub groups: BTreeMap<String, GroupSummary>,
    /// True if the consumer groups of some coordinators are missing.
    pub lacks_groups: bool,
    /// True if the ages, roles and stuck workers of some queues are missing.
    pub lacks_conditions: bool,
    /// True if the cluster is a standby, whose queues do not read their messages.
    pub is_standby: bool,
}

/// The counts of a topic, over the partitions that have a leader.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicSummary {
    /// Tells it from an earlier topic with its name.
    pub created_at: Timestamp,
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
    /// Its names.
    pub listing: v1::QueueListing,
    pub role: v1::QueueRole,
    /// For how long its first due message has been due.
    pub oldest_age_ms: Option<u64>,
    /// A worker that has messages and settles none.
    pub stuck: Option<v1::QueueConsumer>,
    /// True if a limit on rate or concurrency holds back the messages of a partition.
    pub is_limited: bool,
    /// The messages that are neither done nor dead.
    pub open: u64,
    /// Those of the open messages that are known not to be due yet.
    pub delayed: u64,
    /// Those of the open messages that workers have.
    pub leased: u64,
    /// The due messages in partitions that have no worker, unless the queue is not for workers.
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
    /// The records that it has yet to read, by topic.
    pub lag_records: BTreeMap<String, u64>,
}

impl Summary {
    /// Returns what the counts of the queues lack, as sentences.
    pub fn omissions(&self) -> Vec<String> {
        let leaderless = self.topics_lacking_a_leader();
        let unread = self.queues.values().filter(|queue| !queue.unread.is_empty()).count();
        let why = if self.is_standby { "until this standby fails over" } else { "that could not be read in time" };
        let all = [
            (
                leaderless > 0,
                format!(
                    "queues or counts are missing for {} with a partition that has no leader",
                    count(leaderless, "topic")
                ),
            ),
            (unread > 0, format!("delayed messages count as waiting in {} {why}", count(unread, "queue"))),
            (
                self.lacks_conditions,
                "ages, dead letters and stuck consumers are missing for queues whose node is busy, down or not upgraded"
                    .to_owned(),
            ),
        ];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }

    /// Returns what the counts of the consumer groups lack, as sentences.
    pub fn group_omissions(&self) -> Vec<String> {
        let mut omissions = Vec::new();
        if self.lacks_groups {
            omissions.push("groups may be missing, because a coordinator has no leader that answers".to_owned());
        }
        let leaderless = self.topics_lacking_a_leader();
        if leaderless > 0 {
            let topics = count(leaderless, "topic");
            omissions.push(format!("the lag may be too low in {topics} with a partition that has no leader"));
        }
        omissions
    }

    fn topics_lacking_a_leader(&self) -> usize {
        self.topics.values().filter(|topic| topic.leaderless > 0).count()
    }

    fn add_conditions(&mut self, conditions: Conditions) {
        self.lacks_conditions = conditions.is_incomplete;
        for condition in conditions.queues {
            let Ok(topic) = TopicName::new(&condition.topic) else { continue };
            self.queues.entry((topic, condition.group.clone())).and_modify(|queue| queue.add_condition(&condition));
        }
    }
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

    /// Returns the number of dead letters: those of the queue, and those of other queues that wait in it.
    pub fn dead_letters(&self) -> u64 {
        self.dead + if self.role == v1::QueueRole::DeadLetters { self.due() } else { 0 }
    }

    /// Returns the counts and the state, as every list shows them.
    pub fn overview(&self) -> v1::QueueOverview {
        let state = match self.role {
            _ if self.pause.is_some() => "paused",
            _ if self.stuck.is_some() => "stuck",
            v1::QueueRole::DeadLetters => "dead-letters",
            v1::QueueRole::Retry => "retry",
            _ if self.unattended > 0 => "no-workers",
            _ if self.is_limited => "limited",
            _ if self.backlog() == 0 => "idle",
            _ => "working",
        };
        v1::QueueOverview {
            due: self.due(),
            delayed: self.delayed,
            leased: self.leased,
            dead: self.dead_letters(),
            workers: self.workers(),
            state: state.to_owned(),
            oldest_age_ms: self.oldest_age_ms,
            attention: self.stuck.as_ref().map(stuck_text).unwrap_or_default(),
        }
    }

    pub fn of_description(listing: v1::QueueListing, described: &v1::DescribeQueueResponse) -> Self {
        let mut sum = Self { listing, ..Self::default() };
        for it in &described.partitions {
            sum.is_limited |= it.limit() != v1::QueueLimit::Unspecified;
            let open = it.waiting + it.leased;
            let delayed = Some(it.delayed);
            let workers = it.connected_workers;
            let v1::QueuePartition { dead, acked, leased, pinned_workers, .. } = *it;
            let group = String::new();
            let pause = it.pause.as_ref().map(|pause| pause.reason.clone());
            sum.add(
                PartitionId::new(it.partition),
                &LedQueue {
                    group,
                    open,
                    dead,
                    acked,
                    pause,
                    workers,
                    pinned_workers,
                    delayed,
                    leased,
                    ..Default::default()
                },
            );
        }
        sum
    }

    pub fn add_condition(&mut self, condition: &v1::QueueCondition) {
        self.oldest_age_ms = self.oldest_age_ms.max(condition.oldest_age_ms);
        self.is_limited |= condition.is_limited;
        let stuck = condition.holders.iter().filter(|holder| holder.is_stuck).cloned();
        self.stuck = stuck.chain(self.stuck.take()).max_by_key(|holder| holder.silent_ms);
        if condition.role() != v1::QueueRole::Unspecified {
            (self.role, self.unattended) = (condition.role(), 0);
        }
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

impl QueueService {
    /// Returns the same as [`QueueService::summary`], after every queue group with open messages has read them. Only then are
    /// delayed messages known. That takes memory at the leaders, so it is not for periodic callers.
    pub async fn summary_for_lists(&self, with_groups: bool, with_disk_use: bool) -> Summary {
        let (mut summary, conditions) =
            tokio::join!(self.count_with_delays(with_groups, with_disk_use), self.all_conditions());
        summary.add_conditions(conditions);
        // The name of an AMQP consumer has its address.
        let stuck = summary.queues.values_mut().filter(|it| it.stuck.is_some() && it.listing.kind != AMQP_KIND);
        let lookups: Vec<_> = stuck.take(STUCK_LOOKUPS_MAX).map(|queue| self.add_addresses(queue)).collect();
        futures_util::future::join_all(lookups).await;
        summary
    }

    async fn add_addresses(&self, queue: &mut QueueSummary) {
        let known = queue.stuck.iter().map(|worker| (worker.name.clone(), worker.clone())).collect();
        if let Ok((workers, _)) = self.with_connections(&queue.listing.topic, &queue.listing.group, known).await {
            queue.stuck = workers.into_iter().next();
        }
    }

    async fn count_with_delays(&self, with_groups: bool, with_disk_use: bool) -> Summary {
        let summary = self.summarize(with_groups, with_disk_use).await;
        let mut requests = Vec::new();
        for ((topic, group), counts) in &summary.queues {
            requests.extend(counts.unread.iter().map(|partition| v1::DescribeQueueRequest {
                topic: topic.to_string(),
                group: group.clone(),
                partition: Some(partition.get()),
            }));
        }
        if requests.is_empty() || summary.is_standby {
            return summary;
        }
        // A partition that fails or is late keeps its counts without delays.
        let wake = |request| async move { drop(self.describe_queue(request).await) };
        let limit = if requests.len() > WAKES_AWAITED_MAX { MANY_WAKES_TIMEOUT } else { WAKE_TIMEOUT };
        let _late = tokio::time::timeout(limit, stream::iter(requests).for_each_concurrent(WAKES_MAX, wake)).await;
        self.summarize(with_groups, with_disk_use).await
    }

    /// Returns the counts of topics and queue groups, and on request those of consumer groups, which take a second
    /// request to each node.
    pub async fn summary(&self, with_groups: bool) -> Summary {
        let (mut summary, conditions) = tokio::join!(self.summarize(with_groups, true), self.all_conditions());
        summary.add_conditions(conditions);
        summary
    }

    /// Returns the same without the use of the disks and the conditions of queues, for periodic callers.
    pub async fn summary_of_counts(&self, with_groups: bool) -> Summary {
        self.summarize(with_groups, false).await
    }

    async fn summarize(&self, with_groups: bool, with_disk_use: bool) -> Summary {
        let image = self.router.image();
        let (nodes_answering, partitions) = self.cluster_description.count_partitions(with_groups, with_disk_use).await;
        let nodes = image.nodes().count();
        let is_standby = image.standby().is_some();
        let mut summary = Summary { nodes, nodes_answering, is_standby, ..Summary::default() };
        let topics = image.topics().filter(|topic| !topic.is_internal());
        for topic in topics.filter(|topic| self.may(&Access::topic(Operation::Describe, topic.name.as_str()))) {
            if let Some(key) = highwater_api_log::stream_topics::key_of(topic) {
                summary.streams.insert(topic.name.clone(), key.to_owned());
            }
            let counts = summary.topics.entry(topic.name.clone()).or_default();
            counts.created_at = topic.created_at;
            counts.partitions = topic.partition_count();
            counts.replicas = topic.replicas;
            for (partition, _) in topic.numbered_partitions() {
                let Some(led) = partitions.get(&TopicPartition { topic: topic.id, partition }) else {
                    counts.leaderless += 1;
                    continue;
                };
                counts.add(led);
                for queue in &led.queues {
                    let new =
                        || QueueSummary { listing: listing(&image, topic, &queue.group), ..QueueSummary::default() };
                    summary
                        .queues
                        .entry((topic.name.clone(), queue.group.clone()))
                        .or_insert_with(new)
                        .add(partition, queue);
                }
            }
        }
        summary.queues.retain(|(_, group), _| self.sees_group(group));
        if with_groups {
            let GroupCounts { groups, is_complete } = self.cluster_description.count_groups(partitions).await;
            summary.lacks_groups = !is_complete;
            for LedGroup { group, members, lag_records } in groups.into_iter().filter(|it| self.sees_group(&it.group)) {
                let seen = lag_records.into_iter().filter(|(topic, _)| summary.topics.contains_key(topic.as_str()));
                summary.groups.insert(group, GroupSummary { members, lag_records: seen.collect() });
            }
        }
        summary
    }
}
