//! Lists and closes the connections of all protocols.

use axum::http::StatusCode;
use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::message::time;
use highwater_web::problem::Result;
use serde::Serialize;
use utoipa::ToSchema;

use super::extract::{Json, NoOptions, Path, Query};

#[derive(Serialize, ToSchema)]
pub(super) struct Connections {
    connections: Vec<Connection>,
    /// The nodes that did not answer, and whose connections are missing.
    silent_nodes: Vec<u64>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Connection {
    id: String,
    node: u64,
    /// `kafka`, `amqp`, `grpc`, `http` or `sqs`.
    protocol: String,
    user: Option<String>,
    address: String,
    /// The name that the client gives itself.
    name: String,
    encrypted: bool,
    connected_at: String,
    /// The bytes that the node has received and sent.
    received_bytes: u64,
    sent_bytes: u64,
    /// The same per second. They are measured only for the list of all connections.
    receive_rate: u64,
    send_rate: u64,
}

impl Connection {
    pub(super) fn of(it: v1::ClientConnection) -> Self {
        let v1::ClientConnection { id, node, protocol, user, address, name, encrypted, .. } = it;
        let v1::ClientConnection { received_bytes, sent_bytes, receive_rate, send_rate, .. } = it;
        let connected_at = time(it.connected_at_ms);
        Self {
            id,
            node,
            protocol,
            user,
            address,
            name,
            encrypted,
            connected_at,
            received_bytes,
            sent_bytes,
            receive_rate,
            send_rate,
        }
    }
}

/// Lists the connections to all nodes. Measuring their rates takes half a second.
#[utoipa::path(
    get, path = "/v1/connections", tag = "connections",
    responses((status = 200, description = "By node and age.", body = Connections)),
)]
pub(super) async fn list_connections(client: Client) -> Result<Json<Connections>> {
    let listed = client.list_clients(v1::ListClientsRequest { with_rates: true, ..Default::default() }).await?;
    let connections = listed.connections.into_iter().map(Connection::of).collect();
    Ok(Json(Connections { connections, silent_nodes: listed.silent_nodes }))
}

/// Closes a connection. Its client may connect again.
#[utoipa::path(
    delete, path = "/v1/connections/{id}", tag = "connections", params(("id" = String, Path)),
    responses((status = 204, description = "It ends within a second.")),
)]
pub(super) async fn close_connection(
    client: Client,
    Path(id): Path<String>,
    _: Query<NoOptions>,
) -> Result<StatusCode> {
    client.close_client(v1::CloseClientRequest { id }).await?;
    Ok(StatusCode::NO_CONTENT)
}
