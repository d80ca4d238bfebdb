//! The topics into which the cluster itself stores messages: those of queues, and those to which a binding or a rule for
//! dead letters leads.

use std::collections::BTreeMap;

use highwater_routing::topology::{Destination, Queue, SNS_VHOST};
use highwater_types::{TopicId, TopicName};

use super::MetadataImage;

impl MetadataImage {
    /// Returns the number of partitions of a named queue. A queue in memory counts as one.
    pub fn partition_count_of(&self, queue: &Queue) -> u32 {
        queue.topic().and_then(|topic| self.topic_by_id(topic)).map_or(1, |topic| topic.partition_count())
    }

    /// Returns these topics, each with the description of one route to it.
    pub fn routes_to_topics(&self) -> BTreeMap<TopicId, String> {
        let (topology, mut routes) = (&self.topology, BTreeMap::new());
        let mut add = |topic: Option<TopicId>, kind: &str, name: &str| {
            if let Some(topic) = topic {
                routes.entry(topic).or_insert_with(|| format!("{kind} '{name}'"));
            }
        };
        for queue in topology.queues() {
            for target in topology.dead_letter_queues(&topology.governed(queue)) {
                add(target.topic(), "the dead-letter exchange of queue", &queue.name);
            }
        }
        for queue in self.sqs_queues() {
            add(self.redrive_target(queue).map(|target| target.topic), "the redrive policy of", queue.name.as_str());
        }
        for binding in topology.bindings(SNS_VHOST) {
            let queue = self.sqs_queue(binding.destination.name());
            add(queue.map(|queue| queue.topic), "a subscription to", &binding.source);
        }
        for vhost in topology.vhosts().filter(|vhost| *vhost != SNS_VHOST) {
            for binding in topology.bindings(vhost) {
                let topic = match &binding.destination {
                    Destination::Queue(name) => topology.queue(vhost, name).and_then(|queue| queue.topic()),
                    Destination::Topic(name) => TopicName::new(name).ok().and_then(|it| Some(self.topic(&it)?.id)),
                    Destination::Exchange(_) => None,
                };
                add(topic, "exchange", &binding.source);
            }
        }
        routes
    }
}
