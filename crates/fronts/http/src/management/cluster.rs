//! The overview, the nodes and the feature flags.
//!
//! RabbitMQ's tools need some fields about Erlang and about things that are not measured here. These are empty or zero.

use axum::response::Response;
use highwater_proto::v1;
use highwater_routing::extensions::RABBITMQ_VERSION;
use highwater_routing::topology::ExchangeKind;
use highwater_service::front::Listener;
use highwater_service::management::unknown;
use highwater_types::NodeId;
use highwater_web::problem::Result;
use serde_json::{Value, json};

use super::{Request, connections, done, merged, node_name, queues};

/// The feature flags of RabbitMQ that stand for something that clients find here. They cannot be switched off.
const FEATURE_FLAGS: [(&str, &str); 6] = [
    ("detailed_queues_endpoint", "The route /api/queues/detailed"),
    ("implicit_default_bindings", "Every queue is bound to the default exchange"),
    ("quorum_queue", "Queues of the type quorum"),
    ("quorum_queue_non_voters", "A new replica votes once it has caught up"),
    ("stream_queue", "Queues of the type stream"),
    ("virtual_host_metadata", "Descriptions, tags and default queue types of virtual hosts"),
];

pub(super) fn listeners(request: &Request) -> &[Listener] {
    request.client.context.resources.listeners.get().map_or(&[], Vec::as_slice)
}

/// Returns RabbitMQ's name for the protocol of a listener.
pub(super) fn protocol_of(listener: &Listener) -> &'static str {
    match (listener.protocol, listener.is_encrypted) {
        ("amqp", true) => "amqp/ssl",
        ("http", true) => "https",
        (name, _) => name,
    }
}

/// Returns the fields of the overview that do not depend on what clients do.
fn of_product(request: &Request) -> Value {
    let cluster = request.client.cluster_view();
    let node = node_name(cluster.own.get());
    let listener = |it: &Listener| {
        json!({
            "node": node, "protocol": protocol_of(it), "ip_address": it.address.ip().to_string(),
            "port": it.address.port(), "tls": it.is_encrypted,
        })
    };
    let kinds = ExchangeKind::type_names().map(|name| json!({"name": name, "description": name, "enabled": true}));
    let churn = ["connection_created", "connection_closed", "queue_declared", "queue_created", "queue_deleted"];
    let churn = churn.into_iter().chain(["channel_created", "channel_closed"]).map(|name| (name, 0));
    json!({
        "product_name": "Highwater", "product_version": env!("CARGO_PKG_VERSION"),
        "rabbitmq_version": RABBITMQ_VERSION, "management_version": RABBITMQ_VERSION,
        "cluster_name": cluster.id(), "node": node, "disable_stats": false, "rates_mode": "basic",
        "listeners": listeners(request).iter().map(listener).collect::<Value>(),
        "exchange_types": kinds.collect::<Value>(),
        "erlang_version": "", "erlang_full_version": "", "statistics_db_event_queue": 0,
        "churn_rates": churn.collect::<Value>(),
    })
}

pub(super) async fn overview(request: &Request) -> Result<Response> {
    let client = &request.client;
    let mut queues = client.queue_outlines().await?;
    queues.retain(|it| request.reach.has(&it.vhost));
    client.count_named_queues(&mut queues).await?;
    let hosts = client.list_virtual_hosts(v1::ListVirtualHostsRequest {}).await?.virtual_hosts;
    let exchanges: u64 = hosts.iter().filter(|it| request.reach.has(&it.name)).map(|it| it.exchanges).sum();
    let connections = connections::all(request, None, false).await?;
    let counts = || queues.iter().filter_map(|queue| queue.counts);
    let (ready, unacked): (u64, u64) = (counts().map(|it| it.ready).sum(), counts().map(|it| it.unacked).sum());
    // A sum over some of the queues would mislead.
    let traffic: Option<Vec<_>> = counts().map(|it| it.traffic).collect();
    let objects = json!({
        "message_stats": traffic.as_deref().map_or(json!({}), queues::message_stats),
        "queue_totals": queues::totals(ready, unacked),
        "object_totals": {
            "queues": queues.len(), "exchanges": exchanges, "connections": connections.len(),
            "channels": connections.iter().map(|it| it.channels).sum::<u64>(),
            "consumers": connections.iter().map(|it| it.consumers.len()).sum::<usize>(),
        },
    });
    request.one(merged([of_product(request), objects]))
}

pub(super) async fn name(request: &Request) -> Result<Response> {
    request.one(json!({"name": request.client.cluster_view().id()}))
}

/// Lists all nodes, or shows the one with a name.
pub(super) async fn nodes(request: &Request, name: Option<String>) -> Result<Response> {
    let cluster = request.client.describe_cluster(v1::DescribeClusterRequest::default()).await?;
    let full = request.client.nodes_with_full_disk().await?;
    let shown = |it: &v1::Node| {
        json!({
            "name": node_name(it.id), "type": "disc", "running": !it.is_fenced && it.version.is_some(),
            "being_drained": it.state() != v1::NodeState::Active, "product_version": it.version,
            "rabbitmq_version": RABBITMQ_VERSION, "disk_free": it.data_free_bytes,
            "disk_free_alarm": full.contains(&NodeId::new(it.id)), "mem_alarm": false, "partitions": [],
            "rates_mode": "basic", "enabled_plugins": [], "applications": [], "os_pid": "0", "uptime": 0,
            "run_queue": 0, "processors": 0, "fd_total": 0, "proc_total": 0, "mem_limit": 0, "disk_free_limit": 0,
        })
    };
    let Some(name) = name else { return request.many(cluster.nodes.iter().map(shown).collect()).await };
    let found = cluster.nodes.iter().find(|it| node_name(it.id) == name);
    request.one(shown(found.ok_or_else(|| unknown(format!("no node '{name}'")))?))
}

pub(super) async fn feature_flags(request: &Request) -> Result<Response> {
    let shown = |(name, text)| json!({"name": name, "desc": text, "doc_url": "", "state": "enabled", "stability": "required", "provided_by": "rabbit"});
    request.many(FEATURE_FLAGS.map(shown).into()).await
}

pub(super) async fn enable(name: &str) -> Result<Response> {
    let found = FEATURE_FLAGS.iter().find(|(known, _)| *known == name);
    Ok(found.map(|_| done(false)).ok_or_else(|| unknown(format!("no feature flag '{name}'")))?)
}
