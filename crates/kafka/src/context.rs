//! The state that all connections share, and the names and numbers of Kafka's protocol for topics, partitions and nodes.

use std::sync::Arc;

use highwater_service::error::ApiError;
use highwater_service::local_replica::{EpochMismatch, LocalReplica};
use highwater_service::permissions::Access;
use highwater_service::topics::{self, Topic, cluster};
use highwater_service::{Client, Service};
use highwater_types::{ErrorCode, LeaderEpoch, NodeId, Operation, PartitionId, TopicId, TopicPartition};

use super::error::{KafkaCode, Refusal};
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

    /// Checks that the client may do something to the cluster as a whole.
    pub(super) fn check_cluster(&self, operation: Operation) -> Result<(), Refusal> {
        self.check_cluster_about(operation, String::new)
    }

    /// Does the same. `about` returns what is to change, for the audit.
    pub(super) fn check_cluster_about(&self, operation: Operation, about: impl Fn() -> String) -> Result<(), Refusal> {
        let refused = |error: ApiError| Refusal::new(KafkaCode::CLUSTER_AUTHORIZATION_FAILED, error.message);
        self.service.check_about("TRANSITIONAL", &Access::cluster(operation), &about).map_err(refused)
    }

    /// Returns a topic by its id, if the client may do this to it.
    pub(super) fn topic_by_id(&self, operation: Operation, id: TopicId) -> Result<Arc<Topic>, Refusal> {
        topics::find_by_id(&self.service, operation, id).map_err(|error| match error.code {
            ErrorCode::UnknownTopic => Refusal::new(KafkaCode::UNKNOWN_TOPIC_ID, error.message),
            _ => error.into(),
        })
    }

    /// Returns the id of a partition, if the client may do this to its topic.
    pub(super) fn partition_at(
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
    pub(super) fn existing(&self, topics: &ByTopic<i32>) -> impl Iterator<Item = TopicPartition> {
        let each = topics.iter().flat_map(|(topic, partitions)| partitions.iter().map(move |one| (topic, *one)));
        each.filter_map(|(topic, partition)| self.partition_at(Operation::Describe, topic, partition).ok())
    }

    /// Returns the local replica of a partition, whether it leads or not, if the client may do this to its topic.
    pub(super) fn replica(&self, operation: Operation, topic: &str, partition: i32) -> Result<LocalReplica, ApiError> {
        let topic = topics::check_name(topic)?;
        self.service.check("TRANSITIONAL", &Access::topic(operation, topic.as_str()))?;
        LocalReplica::find(&self.service, &topic, partition_id(partition)?)
    }

    /// Returns the local replica of a partition that this node leads.
    pub(super) fn leader(&self, operation: Operation, topic: &str, partition: i32) -> Result<LocalReplica, ApiError> {
        let replica = self.replica(operation, topic, partition)?;
        replica.check_leader()?;
        Ok(replica)
    }

    /// Returns the same, and checks the leader epoch that the client knows; a negative one means none.
    pub(super) fn leader_in_epoch(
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

    /// Returns the nodes that speak Kafka's protocol, with their addresses for clients of this listener.
    pub(super) fn brokers(&self, listener: Option<&str>) -> Vec<Broker> {
        let metadata = cluster::metadata(&self.service);
        let brokers = metadata.members().filter_map(|member| {
            let node = &member.registration;
            let address = match listener {
                Some(name) => node.kafka_listeners.get(name)?,
                None => &node.kafka_address,
            };
            let (host, port) = address.rsplit_once(':')?;
            Some(Broker {
                node: node.node,
                host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
                port: port.parse().ok()?,
                rack: Some(node.rack.clone()).filter(|rack| !rack.is_empty()),
                is_fenced: member.is_fenced,
            })
        });
        brokers.collect()
    }
}

/// Returns the number of a partition; rejects negative ones.
fn partition_id(partition: i32) -> Result<PartitionId, ApiError> {
    let invalid =
        |_| ApiError::new(ErrorCode::UnknownPartition, format!("{partition} is not a valid partition number"));
    u32::try_from(partition).map(PartitionId::new).map_err(invalid)
}

/// Returns the number of a node for the wire.
pub(super) fn node_number(node: NodeId) -> i32 {
    i32::try_from(node.get()).unwrap_or(i32::MAX)
}

/// Returns the number of a partition for the wire.
pub(super) fn partition_number(partition: PartitionId) -> i32 {
    i32::try_from(partition.get()).unwrap_or(i32::MAX)
}
