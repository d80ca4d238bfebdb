//! The nodes of the cluster: their registrations, the states that the operator wants for them, and whether they are
//! fenced.

use std::collections::BTreeMap;

use highwater_types::{FeatureLevel, NodeId, NodeUuid, codes, message, names};

use crate::command::Policy;

/// The longest address of a node, in bytes.
const ADDRESS_BYTES_MAX: usize = 300;

/// The most named listeners of a node for each protocol.
pub const LISTENERS_MAX: usize = 8;

/// The longest name of a listener, in bytes.
pub const LISTENER_NAME_BYTES_MAX: usize = 64;

/// The longest name of a rack, in bytes.
pub const RACK_BYTES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRegistration {
    /// Its number in the cluster.
    pub node: NodeId,
    /// Its data directory. A node with the same number and another data directory is another node.
    pub uuid: NodeUuid,
    /// The address for clients, as `HOST:PORT`.
    pub address: String,
    /// The address for other nodes, as `HOST:PORT`; empty when it does not listen for them.
    pub peer_address: String,
    /// Its failure domain, such as a rack or a zone; empty when it shares none with other nodes.
    pub rack: String,
    /// The address for Kafka clients, as `HOST:PORT`; empty when it does not serve them.
    pub kafka_address: String,
    /// The addresses for Kafka clients of named listeners: `HOST:PORT` by the name of the listener.
    pub kafka_listeners: BTreeMap<String, String>,
    /// The addresses for clients of named gRPC listeners: `HOST:PORT` by the name of the listener.
    pub grpc_listeners: BTreeMap<String, String>,
    /// The most replicas that it takes. From feature level 26 on.
    pub replicas_max: Option<usize>,
}

message! {
    NodeRegistration {
        node = 1, uuid = 2, address = 3, peer_address = 4, rack = 5, kafka_address = 6, kafka_listeners = 7,
        grpc_listeners = 8, replicas_max = 9,
    }
}

/// The state that the operator wants for a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    /// It takes part in everything.
    #[default]
    Active,
    /// It keeps its replicas, but leads no partition that another node can lead, and gets new replicas only when no
    /// other node can take them with as good a spread over racks.
    Draining,
    /// Its replicas move to other nodes. When none are left, it is removed from the cluster.
    Decommissioning,
}

codes! { NodeState { Active = 0, Draining = 1, Decommissioning = 2 } }

names! { NodeState { Active = "active", Draining = "draining", Decommissioning = "decommissioning" } }

/// What the autopilot has to do for a node. From feature level 26 on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    #[default]
    Settled,
    /// It has joined, or has returned after it was lost, and has not got its share of the replicas yet.
    New,
    /// It has been fenced for so long that its replicas and its vote are rebuilt on other nodes.
    Lost,
}

codes! { Standing { Settled = 0, New = 1, Lost = 2 } }

names! { Standing { Settled = "settled", New = "new", Lost = "lost" } }

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub registration: NodeRegistration,
    /// The state that the operator wants for it.
    pub state: NodeState,
    /// `true` if it is fenced because the controller gets no heartbeats from it.
    pub is_fenced: bool,
    /// The node that gets its replicas while it is decommissioned, if one replaces it.
    pub successor: Option<NodeId>,
    pub standing: Standing,
}

impl NodeRegistration {
    /// Returns the registration of a node without addresses and without a rack.
    pub const fn new(node: NodeId, uuid: NodeUuid) -> Self {
        Self {
            node,
            uuid,
            address: String::new(),
            peer_address: String::new(),
            rack: String::new(),
            kafka_address: String::new(),
            kafka_listeners: BTreeMap::new(),
            grpc_listeners: BTreeMap::new(),
            replicas_max: None,
        }
    }

    /// Returns the address for clients of a gRPC listener; `None` is the listener without a name. A node that does not
    /// have the named one is known by its address for all others.
    pub fn address_for(&self, listener: Option<&str>) -> &str {
        listener.and_then(|name| self.grpc_listeners.get(name)).unwrap_or(&self.address)
    }

    /// Returns the registration as a cluster of this feature level may store it: older nodes would lose the rest.
    #[must_use]
    pub fn at_level(&self, level: FeatureLevel) -> Self {
        let mut registration = self.clone();
        if level < FeatureLevel::TWO {
            registration.grpc_listeners.clear();
        }
        if level < FeatureLevel::AUTOPILOT {
            registration.replicas_max = None;
        }
        registration
    }

    /// Returns what is wrong with the registration, if anything.
    pub(crate) fn invalid_part(&self) -> Option<&'static str> {
        let Self { address, peer_address, rack, kafka_address, kafka_listeners, grpc_listeners, .. } = self;
        let lists = [kafka_listeners, grpc_listeners];
        let named = lists.iter().flat_map(|list| list.values());
        let mut addresses = [address, peer_address, kafka_address].into_iter().chain(named);
        if addresses.any(|address| address.len() > ADDRESS_BYTES_MAX) {
            return Some("address exceeds the limit of 300 bytes");
        }
        let mut names = lists.iter().flat_map(|list| list.keys());
        let are_many = lists.iter().any(|list| list.len() > LISTENERS_MAX);
        if are_many || names.any(|name| name.len() > LISTENER_NAME_BYTES_MAX) {
            return Some("a node can have at most 8 named listeners for each protocol, with names of at most 64 bytes");
        }
        let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '/' | ':');
        if rack.len() > RACK_BYTES_MAX || !rack.chars().all(is_plain) {
            return Some("rack must be at most 64 characters from a-z A-Z 0-9 . _ - / :");
        }
        None
    }
}

impl Member {
    /// Creates a node that was just registered.
    pub const fn new(registration: NodeRegistration) -> Self {
        Self { registration, state: NodeState::Active, is_fenced: false, successor: None, standing: Standing::Settled }
    }

    pub const fn node(&self) -> NodeId {
        self.registration.node
    }

    /// Returns the most replicas that it takes. A node that has not registered its limit gets that of the controller.
    pub fn replicas_max(&self, policy: &Policy) -> usize {
        self.registration.replicas_max.unwrap_or(policy.replicas_per_node_max)
    }

    /// Returns whether it may get replicas and leaders: it is active and not fenced.
    pub const fn is_ready(&self) -> bool {
        matches!(self.state, NodeState::Active) && !self.is_fenced
    }
}
