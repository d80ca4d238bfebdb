//! Metrics of the queue groups in partitions that this node leads: messages that are open, dead or done, and workers.
//!
//! Never: shows more queue groups than a scrape can handle; a metric of its own counts the omitted ones. Never:
//! creates a lease table, so a queue group that has had no request in this term shows no delayed messages.

use futures_util::future::BoxFuture;
use highwater_broker::partition::PartitionHandle;
use highwater_broker::queues::Activity;
use highwater_broker::router::Router;
use highwater_groups::queue::{GroupId, Queue};

use crate::metrics::{Family, Labels, Source, Value};

/// The most queue groups on one page; a group counts once for each partition.
const GROUPS_MAX: usize = 5_000;

/// The queue groups for which this node decides.
#[derive(Clone, Debug)]
pub(crate) struct QueueSource(Router);

impl QueueSource {
    pub(crate) const fn new(router: Router) -> Self {
        Self(router)
    }
}

impl Source for QueueSource {
    fn name(&self) -> &'static str {
        "queues"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        Box::pin(async {
            let image = self.0.image();
            let (mut metrics, mut activities, mut count) = (METRICS, ACTIVITY_METRICS, 0);
            for (at, handle) in self.0.open_partitions() {
                let Some(topic) = image.topic_by_id(at.topic).filter(|_| handle.leadership().serves_writes) else {
                    continue;
                };
                let queues = handle.queues().image();
                for (group, queue) in queues.queues() {
                    count += 1;
                    if count > GROUPS_MAX {
                        continue;
                    }
                    let (topic, partition) = (topic.name.to_string(), at.partition.to_string());
                    let labels =
                        Labels::new([("topic", topic), ("partition", partition), ("group", group.to_string())]);
                    for (family, reading) in &mut metrics {
                        family.push(labels.clone(), reading(queue, &handle));
                    }
                    for (family, reading) in &mut activities {
                        family.push(labels.clone(), reading(handle.queues().activity(), group));
                    }
                }
            }
            let omitted = Family::gauge("queues_omitted", "Queue groups whose metrics are not shown");
            let omitted = omitted.of(count.saturating_sub(GROUPS_MAX));
            metrics
                .into_iter()
                .map(|(family, _)| family)
                .chain(activities.map(|(family, _)| family))
                .chain([omitted])
                .collect()
        })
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
type Reading = fn(&Queue, &PartitionHandle) -> Value;

const METRICS: [(Family, Reading); 6] = [
    (
        Family::gauge("queue_messages_open", "Messages that are neither done nor dead, whether leased or not"),
        |queue, partition| partition.open_messages(queue).into(),
    ),
    (Family::gauge("queue_messages_dead", "Messages that are not retried unless redriven"), |queue, _| {
        queue.dead_count().into()
    }),
    (Family::gauge("queue_paused", "1 while the group is paused and delivers nothing, else 0"), |queue, _| {
        queue.pause().is_some().into()
    }),
    (Family::counter("queue_messages_acked", "Messages acknowledged since the group was created"), |queue, _| {
        queue.counts().0.into()
    }),
    (Family::counter("queue_messages_dropped", "Messages dropped since the group was created"), |queue, _| {
        queue.counts().1.into()
    }),
    (Family::counter("queue_messages_trimmed", "Messages that retention removed before they were done"), |queue, _| {
        queue.counts().2.into()
    }),
];
