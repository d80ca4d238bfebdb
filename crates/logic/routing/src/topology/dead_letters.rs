//! The queues that the dead letters of a queue can reach.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Destination, Effort, Envelope, Queue, Target, Topology};

impl Topology {
    /// Returns the queues to which a dead letter may be routed, sorted by name. Where that depends on the key or the headers
    /// of the message, or takes long to find out, these are all that are bound to the dead-letter exchange.
    pub fn dead_letter_queues(&self, queue: &Queue) -> Vec<Arc<Queue>> {
        let (Some(first), Some(vhost)) = (queue.options.dead_letter_exchange.as_deref(), self.vhosts.get(&queue.vhost))
        else {
            return Vec::new();
        };
        let (key, mut names) = (queue.options.dead_letter_routing_key.as_deref(), BTreeSet::new());
        let envelope =
            key.map(|key| Envelope { vhost: &queue.vhost, exchange: first, key, headers: None, properties: None });
        let routed = envelope.and_then(|envelope| self.route_by(&envelope, &mut Effort::brief()).ok()?);
        let is_unknown = routed.is_none();
        let routed = routed.unwrap_or_default();
        names.extend(
            routed.targets.iter().filter_map(|it| if let Target::Queue(it) = it { Some(&*it.name) } else { None }),
        );
        let goes_by_headers = vhost.source(first).is_some_and(|it| it.exchange.kind.reads_message());
        let mut seen = BTreeSet::new();
        let mut waiting = Vec::from_iter((is_unknown || goes_by_headers).then_some(first));
        while let Some(name) = waiting.pop() {
            let Some(source) = vhost.source(name).filter(|_| seen.insert(name)) else { continue };
            waiting.extend(source.alternate.as_deref());
            for binding in &source.bindings {
                match &binding.destination {
                    Destination::Queue(name) => _ = names.insert(name),
                    Destination::Exchange(name) => waiting.push(name),
                    Destination::Topic(_) => {}
                }
            }
        }
        names.into_iter().filter_map(|name| vhost.queue(name).cloned()).collect()
    }
}
