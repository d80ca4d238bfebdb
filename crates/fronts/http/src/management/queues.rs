//! Named queues, with the counts by which autoscalers and monitors decide.

use axum::response::Response;
use highwater_definitions::{parsed, queue_json};
use highwater_proto::v1;
use highwater_service::ApiError;
use highwater_service::management::missing;
use highwater_types::ErrorCode;
use highwater_web::problem::Result;
use serde_json::{Value, json};

use super::listing::Listing;
use super::{Request, done, merged, node_name};

fn shown(queue: &v1::NamedQueue) -> Value {
    let own = json!({
        "exclusive": queue.exclusive, "topic": queue.topic, "policy": queue.policy,
        "operator_policy": queue.operator_policy, "effective_policy_definition": parsed(&queue.policy_definition),
    });
    let node = queue.node.map(|node| json!({"node": node_name(node)}));
    let counts = queue.counts.map(|v1::NamedQueueCounts { ready, unacked, consumers, .. }| {
        merged([json!({"state": "running", "consumers": consumers}), totals(ready, unacked)])
    });
    let traffic =
        queue.counts.and_then(|counts| counts.traffic).map(|it| json!({"message_stats": message_stats(&[it])}));
    merged([queue_json(queue), own].into_iter().chain(node).chain(counts).chain(traffic))
}

/// Returns the numbers of messages. They are not sampled, so nothing is known of their rates of change.
pub(super) fn totals(ready: u64, unacked: u64) -> Value {
    let unknown = json!({"rate": 0.0});
    json!({
        "messages": ready + unacked, "messages_ready": ready, "messages_unacknowledged": unacked,
        "messages_details": unknown, "messages_ready_details": unknown, "messages_unacknowledged_details": unknown,
    })
}

/// Returns the traffic of some queues together.
pub(super) fn message_stats(queues: &[v1::NamedQueueTraffic]) -> Value {
    let sum = |count: fn(&v1::NamedQueueTraffic) -> u64| queues.iter().map(count).sum::<u64>();
    json!({
        "publish": sum(|it| it.published), "publish_details": {"rate": sum(|it| it.publish_rate) as f64},
        "deliver_get": sum(|it| it.delivered), "deliver_get_details": {"rate": sum(|it| it.deliver_rate) as f64},
        "ack": sum(|it| it.acked),
    })
}

/// Adds the counts, unless the query does without them. Fails if a queue has none, because an autoscaler would take it
/// for empty.
async fn count(request: &Request, queues: &mut [v1::NamedQueue]) -> Result<()> {
    if request.flag("disable_stats")? && !request.flag("enable_queue_totals")? {
        return Ok(());
    }
    request.client.count_named_queues(queues).await?;
    // The messages of a queue in memory are gone with its node.
    let Some(silent) = queues.iter().find(|queue| queue.counts.is_none() && queue.topic.is_some()) else {
        return Ok(());
    };
    let text = format!("the node that serves queue {:?} did not answer; retry, or add disable_stats=true", silent.name);
    Err(ApiError::new(ErrorCode::LeaderUnavailable, text).into())
}

async fn all(request: &Request, vhost: Option<String>) -> Result<Vec<v1::NamedQueue>> {
    let mut listed =
        request.client.list_named_queues(v1::ListNamedQueuesRequest { vhost, ..Default::default() }).await?;
    listed.queues.retain(|it| request.reach.has(&it.vhost));
    Ok(listed.queues)
}

pub(super) async fn list(request: &Request, vhost: Option<String>) -> Result<Response> {
    let mut queues = all(request, vhost).await?;
    let listing = Listing::select(request, &mut queues, |queue| &queue.name)?;
    count(request, &mut queues).await?;
    listing.answer(&queues, &shown).await
}

pub(super) async fn find(request: &Request, vhost: &str, name: &str) -> Result<v1::NamedQueue> {
    let wanted = v1::ListNamedQueuesRequest { vhost: Some(vhost.into()), name: Some(name.into()), with_counts: false };
    Ok(request.client.list_named_queues(wanted).await?.queues.pop().ok_or_else(|| missing("queue", name, vhost))?)
}

pub(super) async fn get(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    let mut queue = find(request, vhost, name).await?;
    count(request, std::slice::from_mut(&mut queue)).await?;
    request.one(shown(&queue))
}

pub(super) async fn put(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    let (host, queue) = (request.client.managed_host(vhost)?, request.fields()?.queue(name)?);
    Ok(done(host.declare_queue(queue).await?.1))
}

pub(super) async fn delete(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    let (if_unused, if_empty) = (request.flag("if-unused")?, request.flag("if-empty")?);
    // In AMQP it is no error to delete a queue that does not exist. A missing permission is reported first.
    let found = find(request, vhost, name).await;
    request.client.managed_host(vhost)?.delete_queue(name, if_unused, if_empty).await?;
    found.map(|_| done(false))
}

pub(super) async fn purge(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    request.client.managed_host(vhost)?.purge_queue(name).await?;
    Ok(done(false))
}
