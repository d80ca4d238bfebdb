//! The connection limits of a server: clients share what the limit on open files leaves, and no front takes all of it.
//!
//! Connections between nodes have a limit of their own, and HTTP has a reserve, so that the cluster keeps working and
//! can be monitored while clients have used up theirs.

use std::sync::Arc;

use highwater_net::{Places, Pool};
use highwater_service::front::Protocol;

use crate::config::LimitsConfig;

/// The connection limits of all fronts of a server.
#[derive(Clone, Debug)]
pub(crate) struct Connections {
    per_front: usize,
    reserve: usize,
    together: Arc<Pool>,
    fronts: Vec<Places>,
    /// For the other nodes of the cluster.
    pub(crate) nodes: Places,
}

impl Connections {
    /// Creates the limits from the configuration, without fronts.
    pub(crate) fn new(limits: &LimitsConfig) -> Self {
        let files = "all that the open file limit leaves for clients (LimitNOFILE, ulimit -n)";
        Self {
            per_front: limits.connections,
            reserve: limits.http_connections,
            together: Arc::new(Pool::new(limits.connections_together, files)),
            fronts: Vec::new(),
            nodes: Places::new("nodes", limits.node_connections),
        }
    }

    /// Adds a front, and returns its limit.
    pub(crate) fn add(&mut self, protocol: &Protocol) -> Places {
        let own = Pool::new(self.per_front, "limits.connections");
        let reserve = if protocol.is_monitored { self.reserve } else { 0 };
        let places = Places::sharing(protocol.port.name, own, Arc::clone(&self.together), reserve);
        self.fronts.push(places.clone());
        places
    }

    /// Returns the limits of each front, and those of the nodes.
    pub(crate) fn fronts(&self) -> impl Iterator<Item = &Places> {
        self.fronts.iter().chain([&self.nodes])
    }
}
