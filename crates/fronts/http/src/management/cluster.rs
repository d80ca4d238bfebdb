//! The overview and the health checks.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use highwater_definitions::RABBITMQ_VERSION;
use highwater_proto::v1;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use serde_json::json;

use super::{Request, connections, node_name, queues, reply};
use crate::monitoring::readiness;
use crate::problem::Result;

pub(super) async fn overview(request: &Request) -> Result<Response> {
    let (client, mut queues) = (&request.client, queues::all(request, None).await?);
    client.count_named_queues(&mut queues).await?;
    let exchanges = client.list_exchanges(v1::ListExchangesRequest::default()).await?.exchanges;
    let (connections, cluster) = (connections::all(request, None).await?, client.cluster_view());
    let counts = || queues.iter().filter_map(|queue| queue.counts);
    let (ready, unacked): (u64, u64) = (counts().map(|it| it.ready).sum(), counts().map(|it| it.unacked).sum());
    // A sum over some of the queues would mislead.
    let traffic: Option<Vec<_>> = counts().map(|it| it.traffic).collect();
    request.one(json!({
        "product_name": "Highwater", "product_version": env!("CARGO_PKG_VERSION"),
        "rabbitmq_version": RABBITMQ_VERSION, "management_version": RABBITMQ_VERSION,
        "cluster_name": cluster.id(), "node": node_name(cluster.own.get()),
        "message_stats": traffic.map_or(json!({}), |traffic| queues::message_stats(&traffic)),
        "queue_totals": {"messages": ready + unacked, "messages_ready": ready, "messages_unacknowledged": unacked},
        "object_totals": {
            "queues": queues.len(), "exchanges": exchanges.len(), "connections": connections.len(),
            "channels": connections.iter().map(|it| it.channels).sum::<u64>(),
            "consumers": connections.iter().map(|it| it.consumers.len()).sum::<usize>(),
        },
    }))
}

pub(super) async fn whoami(request: &Request) -> Result<Response> {
    let allowed = request.client.allowed_operations(ResourceKind::Cluster, CLUSTER_NAME);
    let tag = if allowed.contains(&Operation::Alter) { "administrator" } else { "management" };
    request.one(json!({"name": request.client.user().unwrap_or("guest"), "tags": [tag]}))
}

/// Fails if a disk is full, on any node or on this one.
pub(super) async fn alarms(request: &Request, is_local: bool) -> Result<Response> {
    let own = request.client.cluster_view().own;
    let mut full = request.client.nodes_with_full_disk().await?;
    full.retain(|node| !is_local || *node == own);
    Ok(verdict(full.first().map(|node| format!("the disk of node {node} is full")).as_deref()))
}

/// Fails unless the node serves clients, and has the virtual host if one is named.
pub(super) async fn ready(request: &Request, vhost: Option<&str>) -> Result<Response> {
    vhost.map(|name| request.client.managed_host(name)).transpose()?;
    let (status, text) = readiness(request.stage);
    Ok(verdict((!status.is_success()).then_some(text.trim_end())))
}

fn verdict(failure: Option<&str>) -> Response {
    match failure {
        None => reply(json!({"status": "ok"})),
        Some(reason) => {
            (StatusCode::SERVICE_UNAVAILABLE, reply(json!({"status": "failed", "reason": reason}))).into_response()
        }
    }
}
