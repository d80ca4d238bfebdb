//! Finds the address for a target of routing, and the node of an address.

use highwater_metadata::MetadataImage;
use highwater_routing::message::Message;
use highwater_routing::topology::{Home, QueueKind, Target};
use highwater_types::{NodeId, PartitionId, TopicPartition, partitioner};

use crate::messaging::protocol::Address;
use crate::service::Service;

pub(super) enum Location {
    At(NodeId),
    Unknown,
    Gone,
}

impl Address {
    /// Returns where a message for a target goes. In a topic, the routing key selects the partition.
    pub(in crate::messaging) fn of(image: &MetadataImage, target: &Target, message: &Message) -> Option<Self> {
        let topic = match target {
            Target::Queue(queue) => match (queue.options.kind, &queue.home) {
                (QueueKind::Stream, Home::Topic(topic)) => image.topic_by_id(*topic)?,
                _ => return Some(Self::Queue { id: queue.id }),
            },
            Target::Topic(name) => image.topic(name)?,
        };
        let partition = partitioner::partition_of(message.routing_key.as_bytes(), topic.partition_count());
        Some(Self::Partition { id: TopicPartition { topic: topic.id, partition } })
    }
}

impl Service {
    /// Returns the node to try. A node without a replica of the partition tries the replicas in turn.
    pub(super) fn locate_host(&self, address: Address, attempts: u32) -> Location {
        let image = self.router.image();
        let id = match address {
            Address::Replies { node, .. } => return Location::At(node),
            Address::Partition { id } => id,
            Address::Queue { id } => match image.topology().queue_by_id(id).map(|queue| &queue.home) {
                Some(Home::Topic(topic)) => TopicPartition { topic: *topic, partition: PartitionId::new(0) },
                Some(Home::Memory { node, .. }) => return Location::At(*node),
                None => return Location::Gone,
            },
        };
        let Some(assignment) = image.assignment(id) else { return Location::Gone };
        let in_turn = || assignment.replicas.get(attempts as usize % assignment.replicas.len().max(1)).copied();
        self.router.known_leader(id).or_else(in_turn).map_or(Location::Unknown, Location::At)
    }

    /// Names an address in an error.
    pub(super) fn name_of(&self, address: Address) -> String {
        let image = self.router.image();
        let name = match address {
            Address::Queue { id } => image.topology().queue_by_id(id).map(ToString::to_string),
            Address::Partition { id } => image.topic_by_id(id.topic).map(|topic| format!("topic '{}'", topic.name)),
            Address::Replies { .. } => None,
        };
        name.unwrap_or_else(|| "the queue".to_owned())
    }
}
