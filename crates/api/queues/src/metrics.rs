//! Metrics of the queue groups in partitions that this node leads: messages that are open, dead or done, and workers.
//!
//! Never: shows more queue groups than a scrape can handle; a metric of its own counts the omitted ones. Never:
//! creates a lease table, so a queue group that has had no request in this term shows no delayed messages.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::metrics::{Family, Labels, Source, Value};
use highwater_broker::partition::PartitionHandle;
use highwater_broker::queues::QueueTotals;
use highwater_broker::router::Held;
use highwater_groups::queue::{GroupId, Queue};
use highwater_proto::v1::{self, QueueRole};

use crate::{QueueService, listing};

/// The most queue groups on one page; a group counts once for each partition.
const GROUPS_MAX: usize = 20_000;

/// The queue groups for which this node decides.
#[derive(Clone, Debug)]
pub struct QueueSource(QueueService);

impl QueueSource {
    pub const fn new(service: QueueService) -> Self {
        Self(service)
    }
}

impl Source for QueueSource {
    fn name(&self) -> &'static str {
        "queues"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        Box::pin(async {
            let image = self.0.router.image();
            let conditions = self.0.led_conditions().await.queues;
            let conditions: BTreeMap<_, _> =
                conditions.iter().map(|it| ((&*it.topic, &*it.group, it.partition), it)).collect();
            let mut named = Named::new();
            let no_condition = v1::QueueCondition::default();
            let mut metrics = METRICS;
            let mut count = 0;
            let mut deleted =
                Family::counter("queue_messages_deleted", "Messages that ended without an ack, by reason");
            for (at, held) in self.0.router.held_partitions() {
                let Some(topic) = image.topic_by_id(at.topic) else { continue };
                for reading in Reading::of_partition(&held) {
                    count += 1;
                    if count > GROUPS_MAX {
                        continue;
                    }
                    let group = reading.totals.group.as_str();
                    let condition = conditions.get(&(topic.name.as_str(), group, at.partition.get()));
                    let condition = condition.copied().unwrap_or(&no_condition);
                    named.add(listing(&image, topic, group), condition, at.partition.to_string());
                    let topic = topic.name.to_string();
                    let partition = at.partition.to_string();
                    let place = [("topic", topic), ("partition", partition), ("group", group.to_owned())];
                    for (reason, messages) in &reading.totals.deleted {
                        let [topic, partition, group] = place.clone();
                        deleted
                            .push(Labels::new([topic, partition, group, ("reason", (*reason).to_owned())]), *messages);
                    }
                    let labels = Labels::new(place);
                    let mut dead = reading.dead;
                    if condition.role() == QueueRole::DeadLetters {
                        dead += reading.open.saturating_sub(reading.leased);
                    }
                    named.dead.push(labels.clone(), dead);
                    for (family, value_of) in &mut metrics {
                        family.push(labels.clone(), value_of(&reading));
                    }
                }
                tokio::task::coop::consume_budget().await;
            }
            let omitted = Family::gauge("queues_omitted", "Queue groups whose metrics are not shown");
            let omitted = omitted.of(count.saturating_sub(GROUPS_MAX));
            metrics
                .into_iter()
                .map(|(family, _)| family)
                .chain([deleted, named.dead, named.info, named.age, named.silence, named.stuck, omitted])
                .collect()
        })
    }
}

/// The metrics that need the name of a queue, or its condition.
struct Named {
    dead: Family,
    info: Family,
    age: Family,
    silence: Family,
    stuck: Family,
}

impl Named {
    const fn new() -> Self {
        Self {
            dead: Family::gauge(
                "queue_messages_dead",
                "Messages that are not retried unless redriven, also in a dead-letter queue",
            ),
            info: Family::gauge(
                "queue_info",
                "Always 1; the labels have the name, the protocol and the role of the queue",
            ),
            age: Family::gauge("queue_oldest_message_age_seconds", "Time for which the first due message has been due"),
            silence: Family::gauge(
                "queue_worker_silence_seconds",
                "Longest time for which a worker with messages has settled none",
            ),
            stuck: Family::gauge("queue_stuck", "1 while that time exceeds two leases and ten seconds, else 0"),
        }
    }

    fn add(&mut self, names: v1::QueueListing, condition: &v1::QueueCondition, partition: String) {
        let v1::QueueListing { topic, group, name, kind, vhost, .. } = names;
        let role = match condition.role() {
            QueueRole::Unspecified => "work",
            QueueRole::DeadLetters => "dead-letters",
            QueueRole::Retry => "retry",
        };
        let place = [("topic", topic), ("partition", partition), ("group", group), ("queue", name)];
        let labels = Labels::new(place.clone());
        let [topic, partition, group, queue] = place;
        self.info.push(
            Labels::new([topic, partition, group, queue, ("kind", kind), ("vhost", vhost), ("role", role.to_owned())]),
            true,
        );
        let seconds = |ms: Option<u64>| Duration::from_millis(ms.unwrap_or(0)).as_secs_f64();
        let holder = condition.holders.first();
        self.age.push(labels.clone(), seconds(condition.oldest_age_ms));
        self.silence.push(labels.clone(), seconds(holder.map(|it| it.silent_ms)));
        self.stuck.push(labels, holder.is_some_and(|it| it.is_stuck));
    }
}

/// The numbers of a queue group in one partition.
struct Reading {
    totals: QueueTotals,
    open: u64,
    dead: u64,
    leased: u64,
    delayed: usize,
    workers: u64,
    is_limited: bool,
}

impl Reading {
    /// Returns nothing for a partition that this node does not lead.
    fn of_partition(held: &Held) -> Vec<Self> {
        match held {
            Held::Open(handle) if !handle.leadership().serves_writes => Vec::new(),
            Held::Open(handle) => {
                let image = handle.queues().image();
                let read = || image.queues().map(|(group, queue)| Self::of(handle, group, queue)).collect();
                handle.scope().call(read).unwrap_or_default()
            }
            Held::Dormant(summary) => {
                let of_empty =
                    |totals| Self { totals, open: 0, dead: 0, leased: 0, delayed: 0, workers: 0, is_limited: false };
                summary.queues.iter().cloned().map(of_empty).collect()
            }
        }
    }

    fn of(handle: &PartitionHandle, group: &GroupId, queue: &Queue) -> Self {
        let activity = handle.queues().activity();
        let load = activity.load(group);
        Self {
            totals: QueueTotals::of(group, queue),
            open: handle.own_open_messages(group, queue),
            dead: queue.dead_count() as u64,
            leased: load.map_or(0, |load| load.leased as u64),
            delayed: load.map_or(0, |load| load.delayed),
            workers: activity.workers(group).all.into(),
            is_limited: activity.is_limited(group),
        }
    }
}

type ValueOf = fn(&Reading) -> Value;

const METRICS: [(Family, ValueOf); 8] = [
    (Family::gauge("queue_messages_open", "Messages that are neither done nor dead, whether leased or not"), |it| {
        it.open.into()
    }),
    (Family::gauge("queue_paused", "1 while the group is paused and delivers nothing, else 0"), |it| {
        it.totals.is_paused.into()
    }),
    (Family::gauge("queue_limited", "1 while a limit on rate or concurrency holds messages back, else 0"), |it| {
        it.is_limited.into()
    }),
    (Family::counter("queue_messages_acked", "Messages acknowledged since the group was created"), |it| {
        it.totals.acked.into()
    }),
    (Family::counter("queue_messages_dropped", "Messages dropped since the group was created"), |it| {
        it.totals.dropped.into()
    }),
    (Family::counter("queue_messages_trimmed", "Messages that the log lost before they were done"), |it| {
        it.totals.trimmed.into()
    }),
    (Family::gauge("queue_messages_delayed", "Open messages that are known not to be due yet"), |it| it.delayed.into()),
    (Family::gauge("queue_workers", "Workers that are connected, or have polled within a minute"), |it| {
        it.workers.into()
    }),
];
