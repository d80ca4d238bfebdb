//! The lists of virtual hosts, exchanges, bindings and named queues, and the route of a message.

use highwater_api_core::Result;
use highwater_api_topology::{Declarations, listed_arguments};
use highwater_proto::v1;
use highwater_routing::refusal::RefusalKind;
use highwater_routing::topology::{Exchange, Home, Queue, Target};
use highwater_types::Operation;

use super::json::{table_of, text_of};
use super::{ListRoom, missing};
use crate::AmqpService;
use crate::virtual_host::VirtualHost;

/// Decides about a binding that does not have its arguments yet.
pub type BindingFilter<'a> = &'a (dyn Fn(&v1::Binding) -> bool + Sync);

impl AmqpService {
    /// Opens a virtual host. Unlike AMQP, the other protocols have a code of its own for a missing permission.
    pub fn managed_host(&self, name: &str) -> Result<VirtualHost> {
        self.check_contact("virtual_host")?;
        self.virtual_host(name).map_err(|mut refusal| {
            if !VirtualHost::new(self.clone(), name).may_enter() {
                refusal.kind = RefusalKind::AccessRefused;
            }
            refusal.into()
        })
    }

    /// Opens one virtual host, or all that the client may.
    pub(super) fn managed_hosts(&self, name: Option<String>) -> Result<Vec<VirtualHost>> {
        let Some(name) = name else {
            let names = Declarations::vhost_names(self);
            return Ok(names.iter().map(|name| VirtualHost::new(self.clone(), name)).collect());
        };
        Ok(vec![self.managed_host(&name)?])
    }

    pub async fn list_virtual_hosts(&self, _: v1::ListVirtualHostsRequest) -> Result<v1::ListVirtualHostsResponse> {
        let hosts = self.managed_hosts(None)?;
        let virtual_hosts = self.build_list(&|room| room.collect(hosts.iter().map(counted))).await?;
        Ok(v1::ListVirtualHostsResponse { virtual_hosts })
    }

    pub async fn list_exchanges(&self, request: v1::ListExchangesRequest) -> Result<v1::ListExchangesResponse> {
        let hosts = self.managed_hosts(request.vhost)?;
        Ok(v1::ListExchangesResponse { exchanges: self.build_list(&|room| exchanges_of(&hosts, room)).await? })
    }

    pub async fn list_bindings(&self, request: v1::ListBindingsRequest) -> Result<v1::ListBindingsResponse> {
        let hosts = self.managed_hosts(request.vhost)?;
        Ok(v1::ListBindingsResponse { bindings: self.build_list(&|room| bindings_of(&hosts, &|_| true, room)).await? })
    }

    pub async fn select_bindings(
        &self,
        vhost: Option<String>,
        is_wanted: BindingFilter<'_>,
    ) -> Result<Vec<v1::Binding>> {
        self.check_contact("list_bindings")?;
        let hosts = self.managed_hosts(vhost)?;
        let build = |room: &mut ListRoom| -> Result<Vec<v1::Binding>> {
            let implicit = hosts.iter().flat_map(|host| host.queues()).map(|queue| implicit_binding(&queue));
            let mut bindings = room.collect(implicit.filter(is_wanted))?;
            bindings.extend(bindings_of(&hosts, is_wanted, room)?);
            Ok(bindings)
        };
        self.build_list(&build).await
    }

    pub async fn queue_outlines(&self) -> Result<Vec<v1::NamedQueue>> {
        self.check_contact("list_named_queues")?;
        let hosts = self.managed_hosts(None)?;
        self.build_list(&|room| queues_of(&hosts, outline, room)).await
    }

    pub async fn list_named_queues(&self, request: v1::ListNamedQueuesRequest) -> Result<v1::ListNamedQueuesResponse> {
        let hosts = self.managed_hosts(request.vhost)?;
        let mut queues = Vec::new();
        if let Some(name) = &request.name {
            for host in &hosts {
                if let Ok(queue) = host.queue_for("list_named_queues", Operation::Describe, name) {
                    queues.push(listed(host, &queue));
                }
            }
        } else {
            queues = self.build_list(&|room| queues_of(&hosts, listed, room)).await?;
        }
        if request.with_counts {
            self.count_named_queues(&mut queues).await?;
        }
        Ok(v1::ListNamedQueuesResponse { queues })
    }

    pub async fn lookup_route(&self, request: v1::LookupRouteRequest) -> Result<v1::LookupRouteResponse> {
        let host = self.managed_host(&request.vhost)?;
        let headers = table_of("headers", &request.headers)?;
        let mut route = v1::LookupRouteResponse::default();
        let mut queues = Vec::new();
        for target in host.route(&request.exchange, &request.routing_key, Some(headers)).await?.targets {
            match target {
                Target::Queue(queue) => queues.push(queue),
                Target::Topic(topic) => route.topics.push(topic.to_string()),
            }
        }
        route.queues = self.build_list(&|room| room.collect(queues.iter().map(|queue| listed(&host, queue)))).await?;
        route.queues.sort_by(|one, other| one.name.cmp(&other.name));
        route.topics.sort();
        Ok(route)
    }
}

impl VirtualHost {
    /// Returns one exchange as a list has it. One that the client may not see counts as missing.
    pub fn find_exchange(&self, name: &str) -> Result<v1::Exchange> {
        let image = self.service.router.image();
        match image.topology().exchange(self.name(), name) {
            Some(exchange) if self.sees_exchange(name) => Ok(listed_exchange(self, exchange)),
            _ => Err(missing("exchange", name, self.name())),
        }
    }
}

fn counted(host: &VirtualHost) -> v1::VirtualHost {
    let image = host.service.router.image();
    v1::VirtualHost {
        name: host.name().to_owned(),
        exchanges: host.exchanges(&image).count() as u64,
        queues: host.queues().len() as u64,
        bindings: host.bindings(&image).count() as u64,
    }
}

pub(super) fn exchanges_of(hosts: &[VirtualHost], room: &mut ListRoom) -> Result<Vec<v1::Exchange>> {
    let mut exchanges = Vec::new();
    for host in hosts {
        let image = host.service.router.image();
        exchanges.extend(room.collect(host.exchanges(&image).map(|it| listed_exchange(host, it)))?);
    }
    Ok(exchanges)
}

fn listed_exchange(host: &VirtualHost, exchange: &Exchange) -> v1::Exchange {
    v1::Exchange {
        vhost: host.name().to_owned(),
        kind: exchange.type_name().to_owned(),
        name: exchange.name.clone(),
        durable: exchange.is_durable,
        auto_delete: exchange.is_auto_delete,
        internal: exchange.is_internal,
        arguments: text_of(&exchange.arguments),
    }
}

pub(super) fn bindings_of(
    hosts: &[VirtualHost],
    is_wanted: BindingFilter<'_>,
    room: &mut ListRoom,
) -> Result<Vec<v1::Binding>> {
    let mut bindings = Vec::new();
    for host in hosts {
        let image = host.service.router.image();
        let wanted = host.bindings(&image).filter_map(|it| {
            let binding = v1::Binding {
                vhost: host.name().to_owned(),
                source: it.source.clone(),
                destination_kind: it.destination.kind().to_owned(),
                destination: it.destination.name().to_owned(),
                routing_key: it.key.clone(),
                arguments: String::new(),
            };
            if !is_wanted(&binding) {
                return None;
            }
            Some(v1::Binding { arguments: text_of(&listed_arguments(&image, it)), ..binding })
        });
        bindings.extend(room.collect(wanted)?);
    }
    Ok(bindings)
}

/// Returns the way from the default exchange to a queue.
fn implicit_binding(queue: &Queue) -> v1::Binding {
    v1::Binding {
        vhost: queue.vhost.clone(),
        source: String::new(),
        destination_kind: "queue".to_owned(),
        destination: queue.name.clone(),
        routing_key: queue.name.clone(),
        arguments: "{}".to_owned(),
    }
}

pub(super) fn queues_of(
    hosts: &[VirtualHost],
    shown: fn(&VirtualHost, &Queue) -> v1::NamedQueue,
    room: &mut ListRoom,
) -> Result<Vec<v1::NamedQueue>> {
    room.collect(hosts.iter().flat_map(|host| host.queues().into_iter().map(move |queue| shown(host, &queue))))
}

pub(super) fn listed(host: &VirtualHost, queue: &Queue) -> v1::NamedQueue {
    let applied = host.applied(&queue.name, Some(queue.options.kind));
    v1::NamedQueue {
        policy_definition: text_of(&applied.definition()),
        policy: applied.policy.map(|policy| policy.name.clone()),
        operator_policy: applied.operator_policy.map(|policy| policy.name.clone()),
        arguments: text_of(&queue.arguments),
        ..outline(host, queue)
    }
}

/// Returns a queue without its arguments and its policies.
fn outline(host: &VirtualHost, queue: &Queue) -> v1::NamedQueue {
    v1::NamedQueue {
        vhost: queue.vhost.clone(),
        name: queue.name.clone(),
        kind: queue.options.kind.name().to_owned(),
        durable: queue.is_durable,
        auto_delete: queue.is_auto_delete,
        exclusive: queue.owner.is_some(),
        topic: host.topic_of(queue).map(|topic| topic.to_string()),
        node: if let Home::Memory { node, .. } = queue.home { Some(node.get()) } else { None },
        ..Default::default()
    }
}
