//! Writes definitions as RabbitMQ does, so that either system can import them.

use std::collections::BTreeSet;

use highwater_proto::v1;
use highwater_routing::extensions::RABBITMQ_VERSION;
use highwater_routing::limit::Limits;
use highwater_routing::topology::{RESERVED_PREFIX, VhostSettings};
use highwater_service::management::{Definitions, ListRoom};
use highwater_service::{Client, Result};
use serde_json::{Map, Value, json};

/// The section for the bindings to topics. RabbitMQ passes over it, and would refuse them among its own.
pub(super) const TOPIC_BINDINGS: &str = "topic_bindings";

/// The component of those parameters that are operator policies.
pub(super) const OPERATOR_POLICY: &str = "operator_policy";
/// The component of those that are the limits of a virtual host.
pub(super) const VHOST_LIMITS: &str = "vhost-limits";

/// Returns the definitions that the client may see, without the built-in exchanges and the exclusive queues.
pub(crate) async fn export(
    client: &Client,
    request: v1::ExportDefinitionsRequest,
) -> Result<v1::ExportDefinitionsResponse> {
    let is_whole = request.vhost.is_none();
    let definitions = client.export_definitions(request).await?;
    let json = client.build_list(&|room| file_of(&definitions, is_whole, room)).await?;
    Ok(v1::ExportDefinitionsResponse { json })
}

fn file_of(definitions: &Definitions, is_whole: bool, room: &mut ListRoom) -> Result<String> {
    let Definitions { vhosts, policies, exchanges, queues, bindings } = definitions;
    let exchanges = exchanges.iter().filter(|it| !it.name.is_empty() && !it.name.starts_with(RESERVED_PREFIX));
    let queues = queues.iter().filter(|it| !it.exclusive);
    let exported: BTreeSet<_> = queues.clone().map(|it| (&it.vhost, &it.name)).collect();
    let bindings =
        bindings.iter().filter(|it| it.destination_kind != "queue" || exported.contains(&(&it.vhost, &it.destination)));
    let (to_topics, bindings): (Vec<_>, Vec<_>) = bindings.partition(|it| it.destination_kind == "topic");
    let scoped = |mut item: Value| {
        if !is_whole && let Some(fields) = item.as_object_mut() {
            fields.remove("vhost");
        }
        item
    };
    let limits = vhosts.iter().filter(|(_, settings)| !settings.limits.is_empty()).map(|(vhost, settings)| {
        json!({"vhost": vhost, "component": VHOST_LIMITS, "name": "limits", "value": limits_json(&settings.limits)})
    });
    let head = json!({
        "product_name": "Highwater", "product_version": env!("CARGO_PKG_VERSION"),
        "rabbit_version": RABBITMQ_VERSION, "rabbitmq_version": RABBITMQ_VERSION,
        "users": [], "permissions": [],
    });
    let mut file = head.to_string();
    // The sections go before the closing brace.
    file.pop();
    let mut section = |name: &str, items: &mut dyn Iterator<Item = Value>| {
        file.extend([",\"", name, "\":"]);
        room.write(&mut file, items.map(scoped))
    };
    section("vhosts", &mut vhosts.iter().map(exported_vhost))?;
    section("policies", &mut policies.iter().filter(|it| !it.operator).map(policy_json))?;
    section("parameters", &mut policies.iter().filter(|it| it.operator).map(as_parameter).chain(limits))?;
    section("exchanges", &mut exchanges.map(exchange_json))?;
    section("queues", &mut queues.map(queue_json))?;
    section("bindings", &mut bindings.into_iter().map(binding_json))?;
    section(TOPIC_BINDINGS, &mut to_topics.into_iter().map(binding_json))?;
    file.push('}');
    Ok(file)
}

fn exported_vhost((name, settings): &(String, VhostSettings)) -> Value {
    if *settings == VhostSettings::default() { json!({"name": name}) } else { vhost_json(name, settings) }
}

/// Returns the definition of a virtual host. RabbitMQ has its settings in two places.
pub fn vhost_json(name: &str, VhostSettings { description, tags, default_kind, .. }: &VhostSettings) -> Value {
    let kind = default_kind.name();
    json!({
        "name": name, "description": description, "tags": tags, "default_queue_type": kind, "tracing": false,
        "metadata": {"description": description, "tags": tags, "default_queue_type": kind},
    })
}

/// Returns the limits of a user or of a virtual host.
pub fn limits_json(limits: &Limits) -> Value {
    limits.iter().map(|(limit, value)| (limit.name(), *value)).collect()
}

/// Returns the definition of a policy.
pub fn policy_json(it: &v1::Policy) -> Value {
    json!({
        "vhost": it.vhost, "name": it.name, "pattern": it.pattern, "apply-to": it.apply_to,
        "definition": parsed(&it.definition), "priority": it.priority,
    })
}

fn as_parameter(it: &v1::Policy) -> Value {
    let value = json!({
        "pattern": it.pattern, "apply-to": it.apply_to, "definition": parsed(&it.definition), "priority": it.priority,
    });
    json!({"vhost": it.vhost, "component": OPERATOR_POLICY, "name": it.name, "value": value})
}

/// Returns the definition of an exchange.
pub fn exchange_json(it: &v1::Exchange) -> Value {
    json!({
        "name": it.name, "vhost": it.vhost, "type": it.kind, "durable": it.durable, "auto_delete": it.auto_delete,
        "internal": it.internal, "arguments": parsed(&it.arguments),
    })
}

/// Returns the definition of a queue.
pub fn queue_json(it: &v1::NamedQueue) -> Value {
    json!({
        "name": it.name, "vhost": it.vhost, "type": it.kind, "durable": it.durable, "auto_delete": it.auto_delete,
        "arguments": parsed(&it.arguments),
    })
}

/// Returns the definition of a binding.
pub fn binding_json(it: &v1::Binding) -> Value {
    json!({
        "source": it.source, "vhost": it.vhost, "destination": it.destination, "destination_type": it.destination_kind,
        "routing_key": it.routing_key, "arguments": parsed(&it.arguments),
    })
}

/// Reads arguments or settings as `highwater.v1` has them.
pub fn parsed(arguments: &str) -> Map<String, Value> {
    highwater_json::read_large(arguments).unwrap_or_default()
}
