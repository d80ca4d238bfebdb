//! The connection limits of a server: clients share what the limit on open files leaves, and no front takes all of it.
//!
//! Connections between nodes have a limit of their own, and HTTP has a reserve, so that the cluster keeps working and
//! can be monitored while clients have used up theirs.

use std::sync::Arc;

use highwater_replication::connections::Pool;
pub use highwater_replication::connections::{Place, Places};

use crate::config::LimitsConfig;

/// The connection limits of all fronts of a server.
#[derive(Clone, Debug)]
pub struct Connections {
    /// For clients of the gRPC API.
    pub grpc: Places,
    /// For clients of the Kafka protocol.
    pub kafka: Places,
    /// For clients of HTTP, with a reserve for metrics and health.
    pub http: Places,
    /// For the other nodes of the cluster.
    pub nodes: Places,
}

impl Connections {
    /// Creates the limits from the configuration.
    pub fn new(limits: &LimitsConfig) -> Self {
        let files = "all that the limit on open files leaves for clients (LimitNOFILE, ulimit -n)";
        let together = Arc::new(Pool::new(limits.connections_together, files));
        let client = |name, reserve| {
            let own = Pool::new(limits.connections, "limits.connections");
            Places::sharing(name, own, Arc::clone(&together), reserve)
        };
        Self {
            grpc: client("grpc", 0),
            kafka: client("kafka", 0),
            http: client("http", limits.http_connections),
            nodes: Places::new("nodes", limits.node_connections),
        }
    }

    /// Returns the limits of each front.
    pub(crate) fn fronts(&self) -> [&Places; 4] {
        [&self.grpc, &self.kafka, &self.http, &self.nodes]
    }
}
