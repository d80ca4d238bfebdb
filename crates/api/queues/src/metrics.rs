//! Metrics of the queue groups in partitions that this node leads: messages that are open, dead or done, and workers.
//!
//! Never: shows more queue groups than a scrape can handle; a metric of its own counts the omitted ones. Never:
//! creates a lease table, so a queue group that has had no request in this term shows no delayed messages.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::metrics::{Family, Labels, Source, Value};
use highwater_broker::partition::PartitionHandle;
use highwater_broker::queues::Activity;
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
            let mut activities = ACTIVITY_METRICS;
            let mut count = 0;
            let mut deleted =
                Family::counter("queue_messages_deleted", "Messages that ended without an ack, by reason");
            for (at, handle) in self.0.router.open_partitions() {
                let Some(topic) = image.topic_by_id(at.topic).filter(|_| handle.leadership().serves_writes) else {
                    continue;
                };
                let queues = handle.queues().image();
                for (group, queue) in queues.queues() {
                    count += 1;
                    if count > GROUPS_MAX {
                        continue;
                    }
                    let condition = conditions.get(&(topic.name.as_str(), group.as_str(), at.partition.get()));
                    let condition = condition.copied().unwrap_or(&no_condition);
                    let names = listing(&image, topic, group.as_str());
                    let topic = topic.name.to_string();
                    let partition = at.partition.to_string();
                    let place = [("topic", topic), ("partition", partition), ("group", group.to_string())];
                    for (reason, messages) in queue.deleted_counts().into_iter().filter(|(_, messages)| *messages > 0) {
                        let [topic, partition, group] = place.clone();
                        deleted.push(Labels::new([topic, partition, group, ("reason", reason.to_owned())]), messages);
                    }
                    let labels = Labels::new(place);
                    let leased = handle.queues().activity().load(group).map_or(0, |load| load.leased as u64);
                    let mut dead = queue.dead_count() as u64;
                    if condition.role() == QueueRole::DeadLetters {
                        let open = handle.scope().call(|| handle.own_open_messages(group, queue));
                        dead += open.unwrap_or(0).saturating_sub(leased);
                    }
                    named.dead.push(labels.clone(), dead);
                    named.add(names, condition, at.partition.to_string());
                    for (family, reading) in &mut metrics {
                        handle.scope().call(|| family.push(labels.clone(), reading(group, queue, &handle)));
                    }
                    for (family, reading) in &mut activities {
                        family.push(labels.clone(), reading(handle.queues().activity(), group));
                    }
                }
                tokio::task::coop::consume_budget().await;
            }
            let omitted = Family::gauge("queues_omitted", "Queue groups whose metrics are not shown");
            let omitted = omitted.of(count.saturating_sub(GROUPS_MAX));
            metrics
                .into_iter()
                .map(|(family, _)| family)
                .chain(activities.map(|(family, _)| family))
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

/// Returns a value that only the leader knows about a queue group.
type ActivityReading = fn(&Activity, &GroupId) -> Value;

const ACTIVITY_METRICS: [(Family, ActivityReading); 2] = [
    (Family::gauge("queue_messages_delayed", "Open messages that are known not to be due yet"), |activity, group| {
        activity.load(group).map_or(0, |load| load.delayed).into()
    }),
    (
        Family::gauge("queue_workers", "Workers that are connected, or have polled within a minute"),
        |activity, group| u64::from(activity.workers(group).all).into(),
    ),
];

/// Returns a value of a queue, given its partition.
type Reading = fn(&GroupId, &Queue, &PartitionHandle) -> Value;

const METRICS: [(Family, Reading); 5] = [
    (
        Family::gauge("queue_messages_open", "Messages that are neither done nor dead, whether leased or not"),
        |group, queue, partition| partition.own_open_messages(group, queue).into(),
    ),
    (Family::gauge("queue_paused", "1 while the group is paused and delivers nothing, else 0"), |_, queue, _| {
        queue.pause().is_some().into()
    }),
    (Family::counter("queue_messages_acked", "Messages acknowledged since the group was created"), |_, queue, _| {
        queue.counts().0.into()
    }),
    (Family::counter("queue_messages_dropped", "Messages dropped since the group was created"), |_, queue, _| {
        queue.counts().1.into()
    }),
    (Family::counter("queue_messages_trimmed", "Messages that the log lost before they were done"), |_, queue, _| {
        queue.counts().2.into()
    }),
];
