//! The connections of all protocols to the nodes of a cluster.

use highwater_proto::v1;
use highwater_types::{NodeId, Timestamp};

use super::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::wire_structs;

/// The connections to the nodes that answered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientConnections {
    /// The connections, by node and age.
    pub connections: Vec<ClientConnection>,
    /// The nodes that did not answer.
    pub silent_nodes: Vec<NodeId>,
}

/// The connection of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientConnection {
    /// The id for [`Admin::close_client`].
    pub id: String,
    /// The node that serves it.
    pub node: NodeId,
    /// `kafka`, `amqp`, `grpc`, `http` or `sqs`.
    pub protocol: String,
    /// The user of its last login.
    pub user: Option<String>,
    /// The client's HOST:PORT.
    pub address: String,
    /// The name that the client gives itself.
    pub name: Option<String>,
    /// True if it uses TLS.
    pub encrypted: bool,
    /// The time at which it was opened.
    pub connected_at: Timestamp,
    /// The bytes that the node has received on it.
    pub received_bytes: u64,
    /// The bytes that the node has sent.
    pub sent_bytes: u64,
    /// The bytes that the node receives per second.
    pub receive_rate: u64,
    /// The bytes that the node sends per second.
    pub send_rate: u64,
}

wire_structs! {
    ListClientsResponse => ClientConnections { connections, silent_nodes }
    ClientConnection => ClientConnection {
        id, node, protocol, user, address, name, encrypted, connected_at = connected_at_ms, received_bytes, sent_bytes,
        receive_rate, send_rate,
    }
}

impl Admin {
    /// Returns the connections to all nodes. Measuring their rates takes half a second. Users who may not describe the
    /// cluster get their own.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_clients(&self) -> Result<ClientConnections, RequestError> {
        let message = v1::ListClientsRequest { with_rates: true, ..Default::default() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Closes a connection within a second. Its client may connect again.
    ///
    /// # Errors
    /// Fails if there is no such connection, or if the request fails.
    pub async fn close_client(&self, id: &str) -> Result<(), RequestError> {
        self.call(RetryPolicy::OnlyIfNotDone, v1::CloseClientRequest { id: id.to_owned() }, drop).await
    }
}
