//! The nodes that a client chooses for partitions, when it creates or moves them.

use highwater_types::NodeId;

use crate::error::{KafkaCode, Refusal};

/// Converts the nodes of one partition.
pub(super) fn node_ids(nodes: &[i32]) -> Result<Vec<NodeId>, Refusal> {
    let id = |node: &i32| u64::try_from(*node).map_err(|_| invalid(format!("the cluster has no node {node}")));
    nodes.iter().map(|node| id(node).map(NodeId::new)).collect()
}

/// Converts the nodes of a new topic's partitions, which may be listed in any order.
pub(super) fn in_order(mut partitions: Vec<(i32, Vec<i32>)>) -> Result<Vec<Vec<NodeId>>, Refusal> {
    partitions.sort_unstable();
    let convert = |(expected, (number, nodes)): (i32, (i32, Vec<i32>))| match number == expected {
        true => node_ids(&nodes),
        false => Err(invalid(format!("partition {number} is out of sequence; list each partition once, from 0 on"))),
    };
    (0..).zip(partitions).map(convert).collect()
}

/// Kafka has one code for replicas that the server cannot place, and another if the client has chosen their nodes.
pub(super) fn of_placement(refusal: Refusal, is_manual: bool) -> Refusal {
    if is_manual && refusal.code == KafkaCode::INVALID_REPLICATION_FACTOR { invalid(refusal.message) } else { refusal }
}

fn invalid(message: String) -> Refusal {
    Refusal::new(KafkaCode::INVALID_REPLICA_ASSIGNMENT, message)
}
