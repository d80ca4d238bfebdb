//! The health checks.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use serde_json::{Value, json};

use super::cluster::{listeners, protocol_of};
use super::{Request, merged, node_name, reply};
use crate::monitoring::readiness;

/// Fails if a disk is full, on any node or on this one.
pub(super) async fn alarms(request: &Request, is_local: bool) -> Result<Response> {
    let own = request.client.cluster_view().own;
    let mut full = request.client.nodes_with_full_disk().await?;
    full.retain(|node| !is_local || *node == own);
    let alarms: Value = full.iter().map(|node| json!({"node": node_name(node.get()), "resource": "disk"})).collect();
    Ok(verdict(full.first().map(|node| (format!("the disk of node {node} is full"), json!({"alarms": alarms})))))
}

/// Fails unless the node serves clients, and has the virtual host if one is named.
pub(super) async fn ready(request: &Request, vhost: Option<&str>) -> Result<Response> {
    vhost.map(|name| request.client.managed_host(name)).transpose()?;
    let (status, text) = readiness(request.stage);
    Ok(verdict((!status.is_success()).then(|| (text.trim_end().to_owned(), Value::Null))))
}

/// Fails if a partition would lose its majority without this node. As in RabbitMQ, a single node passes.
pub(super) async fn quorum_critical(request: &Request) -> Result<Response> {
    let cluster = request.client.cluster_view();
    if cluster.nodes(None).len() <= 1 {
        return Ok(reply(json!({"status": "ok", "reason": "single node cluster"})));
    }
    let without_node = Some(cluster.own.get());
    let problems = request.client.cluster_health(v1::ClusterHealthRequest { without_node }).await?.problems;
    let shown =
        |it: &v1::Problem| json!({"name": it.text, "readable_name": it.text, "virtual_host": "/", "type": "quorum"});
    let queues: Value = problems.iter().map(shown).collect();
    Ok(verdict(problems.first().map(|first| (first.text.clone(), json!({"queues": queues})))))
}

/// Fails unless the node listens on a port.
pub(super) async fn port(request: &Request, port: &str) -> Result<Response> {
    let port = port.parse::<u16>().map_err(|_| Problem::invalid("the port must be a number up to 65535"))?;
    let ports: Vec<u16> = listeners(request).iter().map(|listener| listener.address.port()).collect();
    Ok(match ports.contains(&port) {
        true => reply(json!({"status": "ok", "port": port})),
        false => verdict(Some(("No active listener".to_owned(), json!({"missing": port, "ports": ports})))),
    })
}

/// Fails unless the node listens for each of some protocols, which are separated by commas.
pub(super) async fn protocols(request: &Request, names: &str) -> Result<Response> {
    let served: Vec<&str> = listeners(request).iter().map(protocol_of).collect();
    let usual = |name: &str| match name.to_ascii_lowercase().as_str() {
        "amqp091" | "amqp0.9.1" | "amqp0-9-1" | "amqp0_9_1" | "amqp10" | "amqp1.0" | "amqp1_0" => "amqp".to_owned(),
        "amqps" => "amqp/ssl".to_owned(),
        other => other.to_owned(),
    };
    let missing: Vec<String> = names.split(',').map(usual).filter(|name| !served.contains(&name.as_str())).collect();
    let details = json!({"missing": missing, "protocols": served});
    Ok(verdict((!missing.is_empty()).then(|| ("No active listener".to_owned(), details))))
}

/// Answers a check. A failure has a reason, and further fields.
fn verdict(failure: Option<(String, Value)>) -> Response {
    let Some((reason, details)) = failure else { return reply(json!({"status": "ok"})) };
    let failed = merged([json!({"status": "failed", "reason": reason}), details]);
    (StatusCode::SERVICE_UNAVAILABLE, reply(failed)).into_response()
}
