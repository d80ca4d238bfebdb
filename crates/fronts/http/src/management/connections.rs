//! The connections, channels and consumers of all nodes.

use std::net::SocketAddr;

use axum::response::Response;
use highwater_definitions::parsed;
use highwater_proto::v1;
use highwater_routing::extensions::CONSUMER_TIMEOUT;
use highwater_service::ApiError;
use highwater_service::management::unknown;
use highwater_types::ErrorCode;
use highwater_web::problem::Result;
use serde_json::{Value, json};

use super::listing::Listing;
use super::{Request, done, node_name};

fn name_of(connection: &v1::AmqpConnection) -> String {
    format!("{} -> {}", connection.address, node_name(connection.node))
}

fn channel_name(on: &v1::AmqpConnection, number: u32) -> String {
    format!("{} ({number})", name_of(on))
}

fn user_of(connection: &v1::AmqpConnection) -> &str {
    connection.user.as_deref().unwrap_or(connection.claimed_user())
}

fn host_and_port(address: &str) -> (Option<String>, Option<u16>) {
    address.parse::<SocketAddr>().ok().map(|it| (it.ip().to_string(), it.port())).unzip()
}

fn shown(it: &v1::AmqpConnection) -> Value {
    let ((peer_host, peer_port), (host, port)) = (host_and_port(&it.address), host_and_port(&it.local_address));
    let state = if it.blocked_by.is_some() { "blocked" } else { "running" };
    let protocol = if it.container.is_some() { "AMQP 1-0" } else { "AMQP 0-9-1" };
    json!({
        "name": name_of(it), "node": node_name(it.node), "vhost": it.vhost, "user": user_of(it), "state": state,
        "type": "network", "protocol": protocol, "ssl": it.encrypted, "peer_host": peer_host, "peer_port": peer_port,
        "host": host, "port": port,
        "channels": it.channels, "connected_at": it.connected_at_ms, "user_provided_name": it.name,
        "container_id": it.container,
        "client_properties": {"product": it.product, "connection_name": it.name},
    })
}

fn shown_channel(on: &v1::AmqpConnection, it: &v1::AmqpChannel) -> Value {
    let (host, port) = host_and_port(&on.address);
    json!({
        "name": channel_name(on, it.number), "number": it.number, "node": node_name(on.node), "vhost": on.vhost,
        "user": user_of(on), "state": if on.blocked_by.is_some() { "flow" } else { "running" },
        "connection_details": {"name": name_of(on), "peer_host": host, "peer_port": port},
        "consumer_count": on.consumers.iter().filter(|consumer| consumer.channel == it.number).count(),
        "confirm": it.confirms, "transactional": it.transactional, "prefetch_count": it.prefetch,
        "global_prefetch_count": it.shared_prefetch, "messages_unacknowledged": it.unacked,
        "messages_unconfirmed": it.unconfirmed,
    })
}

fn shown_consumer(on: &v1::AmqpConnection, it: &v1::AmqpConsumer) -> Value {
    let (host, port) = host_and_port(&on.address);
    let arguments = parsed(&it.arguments);
    json!({
        "consumer_tag": it.tag, "queue": {"name": it.queue, "vhost": on.vhost}, "ack_required": it.needs_ack,
        "exclusive": it.exclusive, "prefetch_count": it.prefetch, "active": true, "activity_status": "up",
        "consumer_timeout": arguments.get(CONSUMER_TIMEOUT).unwrap_or(&json!(0)), "arguments": arguments,
        "channel_details": {
            "name": channel_name(on, it.channel), "number": it.channel, "connection_name": name_of(on),
            "node": node_name(on.node), "user": user_of(on), "peer_host": host, "peer_port": port,
        },
    })
}

pub(super) async fn all(
    request: &Request,
    vhost: Option<String>,
    with_channels: bool,
) -> Result<Vec<v1::AmqpConnection>> {
    Ok(request.client.list_connections(v1::ListConnectionsRequest { vhost, with_channels }).await?.connections)
}

async fn find(request: &Request, name: &str) -> Result<v1::AmqpConnection> {
    let all = request.client.list_connections(v1::ListConnectionsRequest { vhost: None, with_channels: true }).await?;
    match all.connections.into_iter().find(|connection| name_of(connection) == name) {
        Some(found) => Ok(found),
        None => check_complete(&all.silent_nodes).and(Err(unknown(format!("no connection {name:?}")).into())),
    }
}

/// Fails if the connections of some node are not known.
fn check_complete(silent_nodes: &[u64]) -> Result<()> {
    let Some(node) = silent_nodes.first() else { return Ok(()) };
    let text = format!("node {node} does not answer, so its connections are neither known nor closed; try again");
    Err(ApiError::new(ErrorCode::LeaderUnavailable, text).into())
}

pub(super) async fn list(request: &Request, vhost: Option<String>, user: Option<&str>) -> Result<Response> {
    let all = all(request, vhost, false).await?;
    let wanted = all.iter().filter(|it| user.is_none_or(|user| user == user_of(it)));
    let mut named: Vec<_> = wanted.map(|it| (name_of(it), it)).collect();
    let listing = Listing::select(request, &mut named, |(name, _)| name)?;
    listing.answer(&named, &|(_, it)| shown(it)).await
}

pub(super) async fn get(request: &Request, name: &str) -> Result<Response> {
    request.one(shown(&find(request, name).await?))
}

pub(super) async fn close(request: &Request, name: &str) -> Result<Response> {
    close_all(request, &[find(request, name).await?]).await
}

pub(super) async fn close_of(request: &Request, user: &str) -> Result<Response> {
    if request.client.user() != Some(user) {
        request.client.check_close_clients()?;
    }
    let mut all = request.client.list_connections(v1::ListConnectionsRequest::default()).await?;
    all.connections.retain(|connection| user_of(connection) == user);
    let closed = close_all(request, &all.connections).await?;
    check_complete(&all.silent_nodes).map(|()| closed)
}

async fn close_all(request: &Request, connections: &[v1::AmqpConnection]) -> Result<Response> {
    let mut clients = request.client.list_clients(v1::ListClientsRequest::default()).await?;
    for client in clients.connections {
        if client.protocol == "amqp"
            && connections.iter().any(|it| (it.node, &it.address) == (client.node, &client.address))
        {
            match request.client.close_managed_client(v1::CloseClientRequest { id: client.id }).await {
                // It has ended meanwhile.
                Err(error) if error.code == ErrorCode::UnknownResource => {}
                closed => closed.map(drop)?,
            }
        }
    }
    clients.silent_nodes.retain(|node| connections.iter().any(|it| it.node == *node));
    check_complete(&clients.silent_nodes).map(|()| done(false))
}

pub(super) async fn channels(request: &Request, vhost: Option<String>) -> Result<Response> {
    list_channels(request, &all(request, vhost, true).await?).await
}

pub(super) async fn channels_of(request: &Request, connection: &str) -> Result<Response> {
    list_channels(request, &[find(request, connection).await?]).await
}

async fn list_channels(request: &Request, connections: &[v1::AmqpConnection]) -> Result<Response> {
    let mut named: Vec<(String, _, _)> = Vec::new();
    for on in connections {
        named.extend(on.open_channels.iter().map(|it| (channel_name(on, it.number), on, it)));
    }
    let listing = Listing::select(request, &mut named, |(name, ..)| name)?;
    listing.answer(&named, &|(_, on, it)| shown_channel(on, it)).await
}

pub(super) async fn channel(request: &Request, name: &str) -> Result<Response> {
    let connection = find(request, name.rsplit_once(" (").map_or(name, |(connection, _)| connection)).await?;
    let found = connection.open_channels.iter().find(|it| channel_name(&connection, it.number) == name);
    request.one(shown_channel(&connection, found.ok_or_else(|| unknown(format!("no channel {name:?}")))?))
}

pub(super) async fn consumers(request: &Request, vhost: Option<String>) -> Result<Response> {
    let connections = all(request, vhost, false).await?;
    let mut consumers = Vec::new();
    for on in &connections {
        consumers.extend(on.consumers.iter().map(|it| (on, it)));
    }
    let listing = Listing::select(request, &mut consumers, |_| "")?;
    listing.answer(&consumers, &|(on, it)| shown_consumer(on, it)).await
}
