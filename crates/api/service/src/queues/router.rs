//! The one router: where the copies of a publication, a notification or a dead letter go.

use highwater_metadata::MetadataImage;
use highwater_routing::extensions::delay_ms;
use highwater_routing::message::Message;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{Envelope, Home, QueueKind, Routed, Target};
use highwater_types::{TopicPartition, partitioner};

use crate::messaging::protocol::Address;

/// Returns each address once. Queues with a name that `excludes` holds for get no copy.
pub(crate) fn route(
    image: &MetadataImage,
    envelope: &Envelope<'_>,
    excludes: impl Fn(&str) -> bool,
) -> Result<(Vec<Address>, Routed), Refusal> {
    let address_of = |target: &Target| {
        let topic = match target {
            Target::Queue(queue) if excludes(&queue.name) => return None,
            Target::Queue(queue) => match (queue.options.kind, &queue.home) {
                (QueueKind::Stream, Home::Topic(topic)) => image.topic_by_id(*topic)?,
                _ => return Some(Address::Queue { id: queue.id }),
            },
            Target::Topic(name) => image.topic(name)?,
        };
        let partition = partitioner::partition_of(envelope.key.as_bytes(), topic.partition_count());
        Some(Address::Partition { id: TopicPartition { topic: topic.id, partition } })
    };
    let routed = image.topology().route_by(envelope)?;
    let mut addresses: Vec<Address> = routed.targets.iter().filter_map(address_of).collect();
    // A topic may be bound both by itself and as a stream.
    addresses.sort_unstable();
    addresses.dedup();
    Ok((addresses, routed))
}

/// Does the same for a message that names its exchange, and also returns its delay in milliseconds.
pub(crate) fn route_message(
    image: &MetadataImage,
    vhost: &str,
    message: &Message,
    is_dead: bool,
) -> Result<(Vec<Address>, u64), Refusal> {
    let (exchange, key, headers) = (&message.exchange, &message.routing_key, message.properties.headers.as_ref());
    let envelope = Envelope { vhost, exchange, key, headers, properties: Some(&message.properties) };
    let (addresses, routed) = route(image, &envelope, |queue| is_dead && message.would_cycle(queue))?;
    Ok((addresses, delay_ms(&routed, message)))
}
