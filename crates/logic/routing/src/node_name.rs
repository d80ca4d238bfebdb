//! The name by which RabbitMQ's clients and tools know a node.

use highwater_types::NodeId;

pub fn node_name(node: NodeId) -> String {
    format!("highwater@{node}")
}
