//! The virtual hosts of a cluster, with their exchanges, queues and bindings.
//!
//! ```text
//!   Request ──► Topology::decide ──► Change ──► Topology::apply        Topology::route
//! ```
//!
//! Invariants:
//! - Clones share their maps, and a change copies only the path to what it changes.
//! - The source and the destination of every binding exist.
//! - The virtual host `/` always exists, and every virtual host has the built-in exchanges.

mod arguments;
mod binding;
mod change;
mod dead_letters;
mod effort;
mod equivalence;
mod exchange;
mod hashing;
pub mod limits;
mod policy;
mod queue;
mod request;
mod route;
mod sharing;
mod subscription;
#[cfg(test)]
mod tests;
mod trie;
mod usage;
mod vhost;
mod vhost_settings;

use std::sync::Arc;

use highwater_types::{NodeId, TopicId};
use rpds::RedBlackTreeMapSync as Map;

pub use self::arguments::{DelayedRetry, Overflow, QueueKind, QueueOptions, TopicOptions, age_ms};
pub use self::binding::{Binding, Destination};
pub use self::change::Change;
pub use self::effort::Effort;
pub use self::exchange::{DeclareExchange, Exchange, ExchangeKind};
pub use self::policy::{Applied, ApplyTo, Policy, is_policy_key};
pub use self::queue::{ConnectionId, DeclareQueue, Home, Queue, QueueId};
pub use self::request::Request;
pub use self::route::{Envelope, Routed, Target, routing_keys};
pub use self::subscription::{
    BY_GROUP, DEAD_LETTER_QUEUE, FIFO_SCOPE, FIFO_SUFFIX, SNS_NAME_BYTES_MAX, SNS_VHOST, SUBSCRIPTION_ID,
    deduplicates_by_group, no_subscription,
};
pub use self::usage::Creator;
use self::vhost::Vhost;
pub use self::vhost_settings::VhostSettings;
use crate::refusal::{Refusal, RefusalKind};

/// The virtual host that every cluster has.
pub const DEFAULT_VHOST: &str = "/";

/// The queue group that holds the state of a durable queue in its topic.
pub const QUEUE_GROUP: &str = "amqp";

/// The same for a queue that SQS has defined.
pub const SQS_GROUP: &str = "sqs";

/// The prefix of the names that only the server gives.
pub const RESERVED_PREFIX: &str = "amq.";

/// All virtual hosts. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topology {
    vhosts: Map<String, Vhost>,
    queues: Map<QueueId, Arc<Queue>>,
    /// The durable queues of each topic, by their queue groups.
    by_topic: Map<TopicId, Map<String, Arc<Queue>>>,
    in_memory: Map<(NodeId, Option<ConnectionId>, QueueId), Arc<Queue>>,
}

impl Default for Topology {
    fn default() -> Self {
        Self {
            vhosts: Map::from_iter([(DEFAULT_VHOST.to_owned(), Vhost::new())]),
            queues: Map::default(),
            by_topic: Map::default(),
            in_memory: Map::default(),
        }
    }
}

impl Topology {
    /// Returns whether a virtual host exists.
    pub fn has_vhost(&self, vhost: &str) -> bool {
        self.vhosts.contains_key(vhost)
    }

    /// Returns the names of the virtual hosts, sorted.
    pub fn vhosts(&self) -> impl Iterator<Item = &str> {
        self.vhosts.keys().map(String::as_str)
    }

    pub fn queue(&self, vhost: &str, name: &str) -> Option<&Arc<Queue>> {
        self.vhosts.get(vhost)?.queue(name)
    }

    pub fn queue_by_id(&self, id: QueueId) -> Option<&Arc<Queue>> {
        self.queues.get(&id)
    }

    /// Returns the queue or stream that has created or adopted a topic.
    pub fn queue_of_topic(&self, topic: TopicId) -> Option<&Arc<Queue>> {
        self.queue_at(topic, QUEUE_GROUP)
    }

    /// Returns the queue whose state is in a queue group of a topic.
    pub fn queue_at(&self, topic: TopicId, group: &str) -> Option<&Arc<Queue>> {
        self.by_topic.get(&topic)?.get(group)
    }

    /// Returns all queues whose messages are those of a topic, sorted by queue group.
    pub fn queues_on(&self, topic: TopicId) -> impl Iterator<Item = &Arc<Queue>> {
        self.by_topic.get(&topic).into_iter().flat_map(Map::values)
    }

    /// Returns all queues, sorted by virtual host and name.
    pub fn queues(&self) -> impl Iterator<Item = &Arc<Queue>> {
        self.vhosts.values().flat_map(Vhost::queues)
    }

    /// Returns the queues of a virtual host, sorted by name.
    pub fn queues_in(&self, vhost: &str) -> impl Iterator<Item = &Arc<Queue>> + use<'_> {
        self.vhosts.get(vhost).into_iter().flat_map(Vhost::queues)
    }

    /// Returns the queues in the memory of a node, including those of its earlier starts.
    pub fn memory_queues(&self, node: NodeId) -> impl Iterator<Item = &Arc<Queue>> {
        let rest = self.in_memory.range((node, None, QueueId::default())..);
        rest.take_while(move |((at, ..), _)| *at == node).map(|(_, queue)| queue)
    }

    pub fn exclusive_queues(&self, owner: ConnectionId) -> impl Iterator<Item = &Arc<Queue>> {
        let rest = self.in_memory.range((owner.node, Some(owner), QueueId::default())..);
        rest.map(|(_, queue)| queue).take_while(move |queue| queue.owner == Some(owner))
    }

    /// Returns the exchange with a name. That of the default exchange is empty.
    pub fn exchange(&self, vhost: &str, name: &str) -> Option<&Exchange> {
        Some(&self.vhosts.get(vhost)?.source(name)?.exchange)
    }

    /// Returns the exchanges of a virtual host, including the built-in ones, sorted by name.
    pub fn exchanges(&self, vhost: &str) -> impl Iterator<Item = &Exchange> + use<'_> {
        self.vhosts.get(vhost).into_iter().flat_map(Vhost::sources).map(|source| &*source.exchange)
    }

    /// Returns the bindings of a virtual host, sorted by source. The default exchange has none.
    pub fn bindings(&self, vhost: &str) -> impl Iterator<Item = &Binding> + use<'_> {
        let sources = self.vhosts.get(vhost).into_iter().flat_map(Vhost::sources);
        sources.flat_map(|source| &source.bindings).map(|binding| &**binding)
    }
}

/// Returns the refusal for a queue that does not exist.
pub fn no_queue(vhost: &str, name: &str) -> Refusal {
    Refusal::new(RefusalKind::NotFound, format!("no {}", named("queue", vhost, name)))
}

/// Returns the refusal for an exchange that does not exist.
pub fn no_exchange(vhost: &str, name: &str) -> Refusal {
    Refusal::new(RefusalKind::NotFound, format!("no {}", named("exchange", vhost, name)))
}

/// Returns the refusal for a virtual host that does not exist.
pub fn no_vhost(vhost: &str) -> Refusal {
    Refusal::new(RefusalKind::NotAllowed, format!("vhost {vhost} not found"))
}

/// Returns a queue or an exchange as the texts of refusals name it.
pub fn named(kind: &str, vhost: &str, name: &str) -> String {
    format!("{kind} '{name}' in vhost '{vhost}'")
}

fn failed(text: impl Into<String>) -> Refusal {
    Refusal::new(RefusalKind::PreconditionFailed, text)
}

fn check_unreserved(kind: &str, name: &str) -> Result<(), Refusal> {
    if name.starts_with(RESERVED_PREFIX) {
        let text = format!("{kind} name '{name}' contains reserved prefix '{RESERVED_PREFIX}*'");
        return Err(Refusal::new(RefusalKind::AccessRefused, text));
    }
    Ok(())
}
