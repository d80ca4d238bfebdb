//! Formation: gives a node with an empty data directory its place in a cluster, once.
//!
//! Owns: the decision which node forms a cluster and which ones wait for it, the order in which the steps become
//! durable, and the text of every refusal.
//! Never: changes an identity. Decisions about messages are made in `decide`, without a disk or a network.
//!
//! ```text
//!   no names       alone: identity ─► metadata group of one
//!   first_voters   node 1: no other one has a place? ─► identity ─► offer places ─► all accepted ─► metadata group
//!                  others: wait for the offer of node 1 ─► identity ─► "accepted"
//!   join           uuid ─► request a place from any node ─► identity
//! ```
//!
//! Invariants:
//! - Only node 1, the first of the list, forms the cluster, so one list cannot lead to two clusters. It begins the
//!   metadata group only after all nodes of the list have their places on disk.
//! - Every step is durable before the next one begins, and may be repeated, so an interrupted start is simply made
//!   again.
//! - A data directory accepts a place only while it has none. A node that comes back with an empty directory to a
//!   cluster that was formed finds its place taken, and the error says how to join under a new ID.

mod decide;
mod error;
mod run;
pub(super) mod wire;

#[cfg(test)]
mod tests;

pub(super) use decide::{FormationStatus, accept_offer, role};
pub use error::FormationError;
pub(super) use run::{establish_identity, offer_places};

use std::collections::BTreeMap;

use highwater_types::NodeId;

/// The settings of this node about its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterOptions {
    /// The address for other nodes, as `HOST:PORT`.
    pub peer_address: String,
    /// The nodes that form a new cluster, each by its `peer_address`; empty: none, or this node alone.
    pub first_voters: Vec<String>,
    /// The nodes from which a new node requests a place, each by its `peer_address`.
    pub join: Vec<String>,
    /// The `peer_address` of nodes that have moved, which replaces the one in the metadata.
    pub addresses: BTreeMap<NodeId, String>,
    /// The failure domain of this node; empty: the node itself.
    pub rack: String,
    /// The address for Kafka clients, as `HOST:PORT`; empty if Kafka's protocol is disabled.
    pub kafka_address: String,
    /// The addresses of the additional Kafka listeners, by name.
    pub kafka_listeners: BTreeMap<String, String>,
    /// The addresses for clients of the additional gRPC listeners, by name.
    pub grpc_listeners: BTreeMap<String, String>,
}

/// The role of a node with an empty data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It forms a cluster of one.
    Alone,
    /// It forms a cluster with other nodes.
    Founder {
        /// The other nodes, with their places.
        others: Vec<(NodeId, String)>,
    },
    /// It waits for the offer of its place.
    Member { place: NodeId },
    /// It requests a place.
    Joiner,
}

/// The node that forms the cluster.
pub(super) const FOUNDER: NodeId = NodeId::new(1);
