//! The connections and the consumers of all nodes.

use std::net::SocketAddr;

use axum::response::Response;
use highwater_proto::v1;
use highwater_service::management::unknown;
use serde_json::{Value, json};

use super::{Request, node_name};
use crate::problem::Result;

fn name_of(connection: &v1::AmqpConnection) -> String {
    format!("{} -> {}", connection.address, node_name(connection.node))
}

fn peer_of(connection: &v1::AmqpConnection) -> (Option<String>, Option<u16>) {
    connection.address.parse().ok().map(|peer: SocketAddr| (peer.ip().to_string(), peer.port())).unzip()
}

fn shown(it: &v1::AmqpConnection) -> Value {
    let (host, port) = peer_of(it);
    let state = if it.blocked_by.is_some() { "blocked" } else { "running" };
    json!({
        "name": name_of(it), "node": node_name(it.node), "vhost": it.vhost, "user": it.user(), "state": state,
        "type": "network", "protocol": "AMQP 0-9-1", "ssl": it.encrypted, "peer_host": host, "peer_port": port,
        "channels": it.channels, "connected_at": it.connected_at_ms, "user_provided_name": it.name,
        "client_properties": {"product": it.product, "connection_name": it.name},
    })
}

fn shown_consumer(it: &v1::AmqpConsumer, on: &v1::AmqpConnection) -> Value {
    let ((host, port), name) = (peer_of(on), name_of(on));
    json!({
        "consumer_tag": it.tag, "queue": {"name": it.queue, "vhost": on.vhost}, "ack_required": it.needs_ack,
        "exclusive": it.exclusive, "prefetch_count": it.prefetch,
        "channel_details": {
            "name": format!("{name} ({})", it.channel), "number": it.channel, "connection_name": name,
            "node": node_name(on.node), "user": on.user(), "peer_host": host, "peer_port": port,
        },
    })
}

pub(super) async fn all(request: &Request, vhost: Option<String>) -> Result<Vec<v1::AmqpConnection>> {
    Ok(request.client.list_connections(v1::ListConnectionsRequest { vhost }).await?.connections)
}

pub(super) async fn list(request: &Request, vhost: Option<String>) -> Result<Response> {
    request.many(all(request, vhost).await?.iter().map(shown).collect())
}

pub(super) async fn get(request: &Request, name: &str) -> Result<Response> {
    let found = all(request, None).await?.iter().find(|connection| name_of(connection) == name).map(shown);
    request.one(found.ok_or_else(|| unknown(format!("no connection {name:?}")))?)
}

pub(super) async fn consumers(request: &Request, vhost: Option<String>) -> Result<Response> {
    let all = all(request, vhost).await?;
    request.many(all.iter().flat_map(|on| on.consumers.iter().map(move |it| shown_consumer(it, on))).collect())
}
