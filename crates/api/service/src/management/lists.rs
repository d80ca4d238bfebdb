//! The lists of virtual hosts, exchanges, bindings and named queues, and the route of a message.

use highwater_proto::v1;
use highwater_routing::refusal::RefusalKind;
use highwater_routing::topology::{Home, Queue, Target};
use highwater_types::Operation;

use super::json::{table_of, text_of};
use crate::topology::VirtualHost;
use crate::{Client, Result, Service};

impl Service {
    /// Opens a virtual host. Unlike AMQP, the other protocols have a code of its own for a missing permission.
    pub(crate) fn managed_host(&self, name: &str) -> Result<VirtualHost> {
        self.check_contact("virtual_host")?;
        Client::new(self.clone()).virtual_host(name).map_err(|mut refusal| {
            if !VirtualHost::new(self.clone(), name).may_enter() {
                refusal.kind = RefusalKind::AccessRefused;
            }
            refusal.into()
        })
    }

    /// Opens one virtual host, or all that the client may.
    pub(super) fn managed_hosts(&self, name: Option<String>) -> Result<Vec<VirtualHost>> {
        let Some(name) = name else {
            let names = Client::new(self.clone()).virtual_hosts();
            return Ok(names.iter().map(|name| VirtualHost::new(self.clone(), name)).collect());
        };
        Ok(vec![self.managed_host(&name)?])
    }

    pub(crate) async fn list_virtual_hosts(
        &self,
        _: v1::ListVirtualHostsRequest,
    ) -> Result<v1::ListVirtualHostsResponse> {
        let hosts = self.managed_hosts(None)?.into_iter().map(|host| v1::VirtualHost {
            name: host.name().to_owned(),
            exchanges: host.exchanges().len() as u64,
            queues: host.queues().len() as u64,
            bindings: host.bindings().len() as u64,
        });
        Ok(v1::ListVirtualHostsResponse { virtual_hosts: hosts.collect() })
    }

    pub(crate) async fn list_exchanges(&self, request: v1::ListExchangesRequest) -> Result<v1::ListExchangesResponse> {
        let mut exchanges = Vec::new();
        for host in self.managed_hosts(request.vhost)? {
            exchanges.extend(host.exchanges().into_iter().map(|it| v1::Exchange {
                vhost: host.name().to_owned(),
                kind: it.type_name().to_owned(),
                name: it.name,
                durable: it.is_durable,
                auto_delete: it.is_auto_delete,
                internal: it.is_internal,
                arguments: text_of(&it.arguments),
            }));
        }
        Ok(v1::ListExchangesResponse { exchanges })
    }

    pub(crate) async fn list_bindings(&self, request: v1::ListBindingsRequest) -> Result<v1::ListBindingsResponse> {
        let mut bindings = Vec::new();
        for host in self.managed_hosts(request.vhost)? {
            bindings.extend(host.bindings().into_iter().map(|it| v1::Binding {
                vhost: host.name().to_owned(),
                source: it.source,
                destination_kind: it.destination.kind().to_owned(),
                destination: it.destination.name().to_owned(),
                routing_key: it.key,
                arguments: text_of(&it.arguments),
            }));
        }
        Ok(v1::ListBindingsResponse { bindings })
    }

    pub(crate) async fn list_named_queues(
        &self,
        request: v1::ListNamedQueuesRequest,
    ) -> Result<v1::ListNamedQueuesResponse> {
        let mut queues = Vec::new();
        for host in self.managed_hosts(request.vhost)? {
            let found = match &request.name {
                Some(name) => Vec::from_iter(host.queue_for("list_named_queues", Operation::Describe, name).ok()),
                None => host.queues(),
            };
            queues.extend(found.iter().map(|queue| listed(&host, queue)));
        }
        if request.with_counts {
            self.count_named_queues(&mut queues).await?;
        }
        Ok(v1::ListNamedQueuesResponse { queues })
    }

    pub(crate) async fn lookup_route(&self, request: v1::LookupRouteRequest) -> Result<v1::LookupRouteResponse> {
        let (host, headers) = (self.managed_host(&request.vhost)?, table_of("headers", &request.headers)?);
        let mut route = v1::LookupRouteResponse::default();
        for target in host.route(&request.exchange, &request.routing_key, Some(headers)).await?.targets {
            match target {
                Target::Queue(queue) => route.queues.push(listed(&host, &queue)),
                Target::Topic(topic) => route.topics.push(topic.to_string()),
            }
        }
        route.queues.sort_by(|one, other| one.name.cmp(&other.name));
        route.topics.sort();
        Ok(route)
    }
}

fn listed(host: &VirtualHost, queue: &Queue) -> v1::NamedQueue {
    let applied = host.applied(&queue.name, Some(queue.options.kind));
    v1::NamedQueue {
        policy_definition: text_of(&applied.definition()),
        policy: applied.policy.map(|policy| policy.name.clone()),
        operator_policy: applied.operator_policy.map(|policy| policy.name.clone()),
        vhost: queue.vhost.clone(),
        name: queue.name.clone(),
        kind: queue.options.kind.name().to_owned(),
        durable: queue.is_durable,
        auto_delete: queue.is_auto_delete,
        exclusive: queue.owner.is_some(),
        arguments: text_of(&queue.arguments),
        topic: host.topic_of(queue).map(|topic| topic.to_string()),
        node: if let Home::Memory { node, .. } = queue.home { Some(node.get()) } else { None },
        counts: None,
    }
}
