//! Metrics of connections: those open at each front, and those refused because of a limit.

use futures_util::future::BoxFuture;
use highwater_service::metrics::{Family, Labels, Source};

use crate::connections::Connections;

/// The connections of a server.
#[derive(Debug)]
pub(crate) struct ConnectionSource {
    connections: Connections,
}

impl ConnectionSource {
    /// Creates the source for these connection limits.
    pub(crate) const fn new(connections: Connections) -> Self {
        Self { connections }
    }

    fn families(&self) -> Vec<Family> {
        let mut open = Family::gauge("connections", "Open connections, by protocol");
        let help = "Connections closed at once because a connection limit was reached";
        let mut refused = Family::counter("connections_refused", help);
        for places in self.connections.fronts() {
            let labels = Labels::new([("front", places.name().to_owned())]);
            open.push(labels.clone(), places.open());
            refused.push(labels, places.closed());
        }
        vec![open, refused]
    }
}

impl Source for ConnectionSource {
    fn name(&self) -> &'static str {
        "connections"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        Box::pin(std::future::ready(self.families()))
    }
}
