//! The context of a request, and the names and numbers of Kafka's protocol for topics, partitions and nodes.

use std::collections::HashSet;
use std::sync::Arc;

use highwater_service::Client;
use highwater_service::topics::ClusterView;
use highwater_types::{NodeId, PartitionId, TopicPartition};

use super::front::Kafka;
use super::wire::ByTopic;

/// One request, with the state that all requests share.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) client: Client,
    pub(crate) front: Arc<Kafka>,
}

/// The address of a node for clients that speak Kafka's protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Broker {
    pub(super) node: NodeId,
    pub(super) host: String,
    pub(super) port: i32,
    pub(super) rack: Option<String>,
    pub(super) is_fenced: bool,
}

impl Context {
    /// Returns the nodes that speak Kafka's protocol, with their addresses for clients of this listener.
    pub(super) fn brokers(&self, listener: Option<&str>) -> Vec<Broker> {
        Broker::all_of(&self.client.cluster_view(), listener)
    }

    /// Returns the ids of those partitions that exist and that the client may see.
    pub(super) fn visible_partitions(&self, topics: &ByTopic<i32>) -> HashSet<TopicPartition> {
        let mut found = HashSet::new();
        for (name, numbers) in topics {
            if let Ok(topic) = self.client.topic_view(name) {
                found.extend(numbers.iter().filter_map(|number| topic.partition(*number).ok()));
            }
        }
        found
    }
}

impl Broker {
    /// Returns the nodes that speak Kafka's protocol, with their addresses for clients of this listener.
    pub(super) fn all_of(cluster: &ClusterView, listener: Option<&str>) -> Vec<Self> {
        let brokers = cluster.nodes(listener).into_iter().filter_map(|node| {
            let (host, port) = node.kafka_address?.rsplit_once(':')?;
            Some(Self {
                node: node.id,
                host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
                port: port.parse().ok()?,
                rack: Some(node.rack).filter(|rack| !rack.is_empty()).map(str::to_owned),
                is_fenced: node.is_fenced,
            })
        });
        brokers.collect()
    }
}

/// Returns the number of a node for the wire.
pub(super) fn node_number(node: NodeId) -> i32 {
    i32::try_from(node.get()).unwrap_or(i32::MAX)
}

/// Returns the number of a partition for the wire.
pub(super) fn partition_number(partition: PartitionId) -> i32 {
    i32::try_from(partition.get()).unwrap_or(i32::MAX)
}
