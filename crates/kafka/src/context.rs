//! The state that all connections share, and the names and numbers of Kafka's protocol for topics, partitions and nodes.

use std::collections::HashSet;
use std::sync::Arc;

use highwater_service::topics::ClusterView;
use highwater_service::{Client, Service};
use highwater_types::{NodeId, PartitionId, TopicPartition};

use super::front::Kafka;
use super::wire::ByTopic;

/// One request, with the state that all requests share.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) client: Client,
    /// TRANSITIONAL: goes once all handlers use `client`.
    pub(crate) service: Service,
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
    pub(crate) fn new(client: Client, front: Arc<Kafka>) -> Self {
        Self { service: client.service().clone(), client, front }
    }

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

/// TRANSITIONAL: goes as a whole once the handlers of records, groups and transactions use `client`.
mod transitional {
    use std::sync::Arc;

    use highwater_service::error::ApiError;
    use highwater_service::local_replica::{EpochMismatch, LocalReplica};
    use highwater_service::permissions::Access;
    use highwater_service::topics::{self, Topic};
    use highwater_types::{ErrorCode, LeaderEpoch, Operation, PartitionId, TopicId, TopicPartition};

    use super::Context;
    use crate::error::{KafkaCode, Refusal};
    use crate::wire::ByTopic;

    impl Context {
        /// Checks that the client may do something to the cluster as a whole.
        pub(crate) fn check_cluster(&self, operation: Operation) -> Result<(), Refusal> {
            let refused = |error: ApiError| Refusal::new(KafkaCode::CLUSTER_AUTHORIZATION_FAILED, error.message);
            self.service.check("TRANSITIONAL", &Access::cluster(operation)).map_err(refused)
        }

        /// Returns a topic by its id, if the client may do this to it.
        pub(crate) fn topic_by_id(&self, operation: Operation, id: TopicId) -> Result<Arc<Topic>, Refusal> {
            topics::find_by_id(&self.service, operation, id).map_err(|error| match error.code {
                ErrorCode::UnknownTopic => Refusal::new(KafkaCode::UNKNOWN_TOPIC_ID, error.message),
                _ => error.into(),
            })
        }

        /// Returns the id of a partition, if the client may do this to its topic.
        pub(crate) fn partition_at(
            &self,
            operation: Operation,
            topic: &str,
            partition: i32,
        ) -> Result<TopicPartition, Refusal> {
            let found = topics::find(&self.service, operation, topic)?;
            let partition = partition_id(partition)?;
            match found.partition(partition) {
                Some(_) => Ok(TopicPartition { topic: found.id, partition }),
                None => {
                    let message = format!("topic '{topic}' has no partition {partition}");
                    Err(ApiError::new(ErrorCode::UnknownPartition, message).into())
                }
            }
        }

        /// Returns the ids of those partitions that exist and that the client may see.
        pub(crate) fn existing(&self, topics: &ByTopic<i32>) -> impl Iterator<Item = TopicPartition> {
            let each = topics.iter().flat_map(|(topic, partitions)| partitions.iter().map(move |one| (topic, *one)));
            each.filter_map(|(topic, partition)| self.partition_at(Operation::Describe, topic, partition).ok())
        }

        /// Returns the local replica of a partition, whether it leads or not, if the client may do this to its topic.
        pub(crate) fn replica(
            &self,
            operation: Operation,
            topic: &str,
            partition: i32,
        ) -> Result<LocalReplica, ApiError> {
            let topic = topics::check_name(topic)?;
            self.service.check("TRANSITIONAL", &Access::topic(operation, topic.as_str()))?;
            LocalReplica::find(&self.service, &topic, partition_id(partition)?)
        }

        /// Returns the local replica of a partition that this node leads.
        pub(crate) fn leader(
            &self,
            operation: Operation,
            topic: &str,
            partition: i32,
        ) -> Result<LocalReplica, ApiError> {
            let replica = self.replica(operation, topic, partition)?;
            replica.check_leader()?;
            Ok(replica)
        }

        /// Returns the same, and checks the leader epoch that the client knows; a negative one means none.
        pub(crate) fn leader_in_epoch(
            &self,
            operation: Operation,
            topic: &str,
            partition: i32,
            epoch: i32,
        ) -> Result<LocalReplica, Refusal> {
            let replica = self.leader(operation, topic, partition)?;
            if epoch >= 0
                && let Err(mismatch) = replica.check_epoch(LeaderEpoch::new(epoch))
            {
                let code = match mismatch {
                    EpochMismatch::ClientBehind { .. } => KafkaCode::FENCED_LEADER_EPOCH,
                    EpochMismatch::NodeBehind { .. } => KafkaCode::UNKNOWN_LEADER_EPOCH,
                };
                return Err(Refusal::new(code, mismatch.to_string()));
            }
            Ok(replica)
        }
    }

    /// Returns the number of a partition; rejects negative ones.
    fn partition_id(partition: i32) -> Result<PartitionId, ApiError> {
        let invalid =
            |_| ApiError::new(ErrorCode::UnknownPartition, format!("{partition} is not a valid partition number"));
        u32::try_from(partition).map(PartitionId::new).map_err(invalid)
    }
}
