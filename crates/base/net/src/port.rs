//! The ports of a node, as far as encryption tells them apart.

/// A port of a node. Each front defines its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// The section of the settings with the port's address.
    pub name: &'static str,
    /// The protocol that the port names in the handshake (ALPN). Clients of gRPC insist on one.
    pub alpn: Option<&'static str>,
    /// Whose certificates the port accepts.
    pub trust: Trust,
}

/// Whose certificates a port accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Those of nodes, and every connection needs one.
    Nodes,
    /// Those of nodes and clients. Every connection needs one if there is a CA for clients.
    Clients,
    /// The same, but a connection may do without, because health checks have none.
    ClientsOrNobody,
}

impl Port {
    /// The port for replication.
    pub const NODES: Self = Self { name: "cluster", alpn: Some("h2"), trust: Trust::Nodes };
    /// The port of the gRPC API, to which nodes also forward requests.
    pub const GRPC: Self = Self { name: "grpc", alpn: Some("h2"), trust: Trust::Clients };

    pub(crate) fn protocols(self) -> Vec<Vec<u8>> {
        self.alpn.into_iter().map(Into::into).collect()
    }

    pub(crate) fn speaks_http1(self) -> bool {
        self.alpn == Some("http/1.1")
    }
}
