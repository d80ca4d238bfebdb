//! Writes definitions as RabbitMQ does, so that either system can import them.

use std::collections::BTreeSet;

use highwater_proto::v1;
use highwater_routing::topology::RESERVED_PREFIX;
use serde_json::{Value, json};

use super::{RABBITMQ_VERSION, binding_json, exchange_json, queue_json};
use crate::{Result, Service};

/// The section for the bindings to topics. RabbitMQ passes over it, and would refuse them among its own.
pub(super) const TOPIC_BINDINGS: &str = "topic_bindings";

impl Service {
    /// Returns the definitions that the client may see, without the built-in exchanges and the exclusive queues.
    pub(crate) async fn export_definitions(
        &self,
        request: v1::ExportDefinitionsRequest,
    ) -> Result<v1::ExportDefinitionsResponse> {
        let (vhost, is_whole) = (|| request.vhost.clone(), request.vhost.is_none());
        let mut exchanges = self.list_exchanges(v1::ListExchangesRequest { vhost: vhost() }).await?.exchanges;
        exchanges.retain(|it| !it.name.is_empty() && !it.name.starts_with(RESERVED_PREFIX));
        let mut queues =
            self.list_named_queues(v1::ListNamedQueuesRequest { vhost: vhost(), ..Default::default() }).await?.queues;
        queues.retain(|it| !it.exclusive);
        let mut bindings = self.list_bindings(v1::ListBindingsRequest { vhost: vhost() }).await?.bindings;
        let exported: BTreeSet<_> = queues.iter().map(|it| (&it.vhost, &it.name)).collect();
        bindings.retain(|it| it.destination_kind != "queue" || exported.contains(&(&it.vhost, &it.destination)));
        let (to_topics, bindings): (Vec<_>, Vec<_>) = bindings.iter().partition(|it| it.destination_kind == "topic");
        let hosts = if is_whole { self.managed_hosts(None)? } else { Vec::new() };

        let section = |mut items: Vec<Value>| {
            for item in items.iter_mut().filter_map(Value::as_object_mut).filter(|_| !is_whole) {
                item.remove("vhost");
            }
            items
        };
        let file = json!({
            "product_name": "Highwater", "product_version": env!("CARGO_PKG_VERSION"),
            "rabbit_version": RABBITMQ_VERSION, "rabbitmq_version": RABBITMQ_VERSION,
            "users": [], "permissions": [], "policies": [], "parameters": [],
            "vhosts": hosts.iter().map(|host| json!({"name": host.name()})).collect::<Value>(),
            "exchanges": section(exchanges.iter().map(exchange_json).collect()),
            "queues": section(queues.iter().map(queue_json).collect()),
            "bindings": section(bindings.into_iter().map(binding_json).collect()),
            TOPIC_BINDINGS: section(to_topics.into_iter().map(binding_json).collect()),
        });
        Ok(v1::ExportDefinitionsResponse { json: file.to_string() })
    }
}
