//! Finds the node of an address.

use std::time::Duration;

use highwater_routing::topology::Home;
use highwater_types::{NodeId, TopicPartition};
use tokio::time::timeout;

use crate::RelayService;
use crate::protocol::Address;

/// A node that hangs must not delay the search for the leader that succeeds it.
const STOPPED_TIMEOUT: Duration = Duration::from_millis(300);

pub(super) enum Location {
    At(NodeId),
    Unknown,
    Gone,
    /// This cluster is a standby, on which no queue has a host.
    OnStandby,
}

impl RelayService {
    /// Returns the node to try. A node that knows no leader of the partition tries the replicas in turn.
    pub(super) fn locate_host(&self, address: Address, attempts: u32) -> Location {
        let image = self.router.image();
        let id = match address {
            Address::Replies { node, .. } => return Location::At(node),
            Address::Partition { id } => id,
            Address::Queue { .. } if image.standby().is_some() => return Location::OnStandby,
            Address::Queue { id, partition } => match image.topology().queue_by_id(id).map(|queue| &queue.home) {
                Some(Home::Topic(topic)) => TopicPartition { topic: *topic, partition },
                Some(Home::Memory { node, .. }) => return Location::At(*node),
                None => return Location::Gone,
            },
        };
        let Some(assignment) = image.assignment(id) else {
            // The host of another partition may have learned before this node that the topic has grown.
            return if image.topic_by_id(id.topic).is_some() { Location::Unknown } else { Location::Gone };
        };
        if let Some(leader) = self.router.known_leader(id) {
            return Location::At(leader);
        }
        let in_turn = assignment.replicas.get(attempts as usize % assignment.replicas.len().max(1));
        in_turn.copied().map_or(Location::Unknown, Location::At)
    }

    /// Returns the node that is known to lead the partition of an address.
    pub(super) fn leader_at(&self, address: Address) -> Option<NodeId> {
        self.cluster_description.known_leader(self.partition_at(address)?)
    }

    /// Returns the partition that stores the messages of an address.
    pub fn partition_at(&self, address: Address) -> Option<TopicPartition> {
        match address {
            Address::Partition { id } => Some(id),
            Address::Queue { id, partition } => {
                let topic = self.router.image().topology().queue_by_id(id)?.topic()?;
                Some(TopicPartition { topic, partition })
            }
            Address::Replies { .. } => None,
        }
    }

    /// Returns whether an address is known to get no host, because its partition has stopped.
    pub(super) async fn has_stopped(&self, address: Address) -> bool {
        let Some(id) = self.partition_at(address) else { return false };
        let stopped = timeout(STOPPED_TIMEOUT, self.cluster_description.stopped_partitions(id.topic)).await;
        stopped.is_ok_and(|stopped| stopped.contains(&id))
    }

    /// Names an address in an error.
    pub(super) fn name_of(&self, address: Address) -> String {
        let image = self.router.image();
        let name = match address {
            Address::Queue { id, .. } => image.topology().queue_by_id(id).map(ToString::to_string),
            Address::Partition { id } => image.topic_by_id(id.topic).map(|topic| format!("topic '{}'", topic.name)),
            Address::Replies { .. } => None,
        };
        name.unwrap_or_else(|| "the queue".to_owned())
    }
}
