//! The one router: where the copies of a publication, a notification or a dead letter go.

use std::sync::Arc;

use highwater_api_core::matching::Matching;
use highwater_metadata::MetadataImage;
use highwater_routing::extensions::delay_ms;
use highwater_routing::message::Message;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{Effort, Envelope, Home, QueueKind, Target};
use highwater_types::{TopicPartition, partitioner};

use crate::protocol::Address;

type Route = (Vec<Address>, Delay);

/// How long the copies of a message wait in their queues.
#[derive(Clone, Debug, Default)]
pub struct Delay {
    ms: u64,
    /// The addresses that the message reaches without passing a delayed exchange, sorted.
    exempt: Vec<Address>,
}

impl Delay {
    pub fn ms_at(&self, address: Address) -> u64 {
        if self.exempt.binary_search(&address).is_ok() { 0 } else { self.ms }
    }

    /// Returns how many bytes it takes on the heap.
    pub fn size(&self) -> usize {
        self.exempt.capacity() * size_of::<Address>()
    }
}

/// Returns where a message goes, and its delay. A dead letter skips the queues to which it would return in a cycle.
/// `turn` selects the partition of a queue that has several, so a repetition has to give the same one.
/// The outer error says that routing was interrupted, so that the message may well have a route.
pub async fn route_message(
    image: Arc<MetadataImage>,
    mut matching: Matching<'_>,
    vhost: &str,
    message: &Message,
    is_dead: bool,
    turn: u64,
) -> highwater_api_core::Result<Result<Route, Refusal>> {
    let mut effort = Effort::brief();
    if let Some(route) = route_within(&image, vhost, message, is_dead, turn, &mut effort).transpose() {
        matching.spend(effort.steps()).await;
        return Ok(route);
    }
    let vhost = vhost.to_owned();
    let message = Box::new(message.clone());
    let route = move || route_within(&image, &vhost, &message, is_dead, turn, &mut Effort::unlimited());
    Ok(Box::pin(matching.aside(route)).await?.map(Option::unwrap_or_default))
}

fn route_within(
    image: &MetadataImage,
    vhost: &str,
    message: &Message,
    is_dead: bool,
    turn: u64,
    effort: &mut Effort,
) -> Result<Option<Route>, Refusal> {
    let exchange = &message.exchange;
    let key = &message.routing_key;
    let headers = message.properties.headers.as_ref();
    let envelope = Envelope { vhost, exchange, key, headers, properties: Some(&message.properties) };
    let Some(routed) = image.topology().route_by(&envelope, effort)? else { return Ok(None) };
    let of = |targets: &[Target]| {
        addresses(image, envelope.key, turn, targets, |queue| is_dead && message.would_cycle(queue))
    };
    Ok(Some((of(&routed.targets), Delay { ms: delay_ms(&routed, message), exempt: of(&routed.undelayed) })))
}

/// Returns each address once, sorted. Queues with a name that `excludes` holds for get no copy.
fn addresses(
    image: &MetadataImage,
    key: &str,
    turn: u64,
    targets: &[Target],
    excludes: impl Fn(&str) -> bool,
) -> Vec<Address> {
    let address_of = |target: &Target| {
        let topic = match target {
            Target::Queue(queue) if excludes(&queue.name) => return None,
            Target::Queue(queue) => match (queue.options.kind, &queue.home) {
                (QueueKind::Stream, Home::Topic(topic)) => image.topic_by_id(*topic)?,
                _ => return Some(Address::in_turn(image, queue, turn)),
            },
            Target::Topic(name) => image.topic(name)?,
        };
        let partition = partitioner::partition_of(key.as_bytes(), topic.partition_count());
        Some(Address::Partition { id: TopicPartition { topic: topic.id, partition } })
    };
    let mut addresses: Vec<Address> = targets.iter().filter_map(address_of).collect();
    // A topic may be bound both by itself and as a stream.
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}
