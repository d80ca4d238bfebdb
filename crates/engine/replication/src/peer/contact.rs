//! Whether this node is in contact with its cluster. The node decides that; the links and the service act on it.

/// The contact of a node with its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Contact {
    /// The node and a majority reach each other, directly or through other nodes.
    #[default]
    Majority,
    /// They have not done so for a moment. The node sends no heartbeats and fences no other node.
    Lost,
    /// They have not done so for longer than it takes to find a relay. The node refuses clients, and sends no requests of
    /// Raft, so that it loses what it leads even if its own connections still work.
    Isolated,
    /// They reach each other, but the node lacks metadata, as after an isolation or with a full disk. It refuses clients.
    Returning,
}

impl Contact {
    /// Returns whether the node refuses clients, because what it knows of the cluster may be out of date.
    pub const fn refuses_clients(self) -> bool {
        matches!(self, Self::Isolated | Self::Returning)
    }
}
