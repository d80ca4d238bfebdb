//! Single changes. Unlike those of AMQP, they tell whether something is new, and fail to delete what does not exist.

use highwater_proto::v1;
use highwater_routing::topology::{Binding, DeclareExchange, Destination, Request, no_vhost};

use super::json::{table_of, text_of};
use super::{missing, unknown};
use crate::topology::VirtualHost;
use crate::{ApiError, Client, Result, Service};

type Changed = Result<v1::RoutingChange>;

impl Service {
    pub(crate) async fn declare_virtual_host(&self, request: v1::DeclareVirtualHostRequest) -> Changed {
        let changed = !self.router.image().topology().has_vhost(&request.name);
        Client::new(self.clone()).create_virtual_host(&request.name).await?;
        Ok(v1::RoutingChange { changed })
    }

    pub(crate) async fn remove_virtual_host(&self, request: v1::RemoveVirtualHostRequest) -> Changed {
        let changed = self.router.image().topology().has_vhost(&request.name);
        Client::new(self.clone()).delete_virtual_host(&request.name).await?;
        if changed { Ok(v1::RoutingChange { changed }) } else { Err(no_vhost(&request.name).into()) }
    }

    pub(crate) async fn declare_exchange(&self, exchange: v1::Exchange) -> Changed {
        change(&self.managed_host(&exchange.vhost)?, exchange_request(exchange)?).await
    }

    pub(crate) async fn remove_exchange(&self, request: v1::RemoveExchangeRequest) -> Changed {
        let v1::RemoveExchangeRequest { vhost, name, if_unused } = request;
        let (host, absent) = (self.managed_host(&vhost)?, missing("exchange", &name, &vhost));
        let done = change(&host, Request::DeleteExchange { vhost, name, if_unused }).await?;
        if done.changed { Ok(done) } else { Err(absent) }
    }

    pub(crate) async fn declare_binding(&self, binding: v1::Binding) -> Changed {
        change(&self.managed_host(&binding.vhost)?, binding_request(binding)?).await
    }

    pub(crate) async fn remove_binding(&self, request: v1::RemoveBindingRequest) -> Changed {
        let named = request.binding.unwrap_or_default();
        let (host, vhost, named) = (self.managed_host(&named.vhost)?, named.vhost.clone(), binding_of(named)?);
        // JSON has fewer types than AMQP, so the binding is the one that is listed like this.
        let is_alike = |it: &&Binding| {
            (&it.source, &it.destination, &it.key) == (&named.source, &named.destination, &named.key)
                && text_of(&it.arguments) == text_of(&named.arguments)
        };
        let binding = self.router.image().topology().bindings(&vhost).find(is_alike).unwrap_or(&named).clone();
        let done = change(&host, Request::SetBinding { vhost, binding, is_bound: false }).await?;
        let absent =
            format!("no binding with {named} and the arguments {} in vhost '{}'", named.arguments, host.name());
        if done.changed { Ok(done) } else { Err(unknown(absent)) }
    }
}

async fn change(host: &VirtualHost, request: Request) -> Changed {
    let changed = !host.service.router.image().topology().decide(&request).is_ok_and(|changes| changes.is_empty());
    host.change(request).await?;
    Ok(v1::RoutingChange { changed })
}

pub(super) fn exchange_request(exchange: v1::Exchange) -> Result<Request> {
    let declare = DeclareExchange {
        name: exchange.name,
        kind: exchange.kind,
        is_passive: false,
        is_durable: exchange.durable,
        is_auto_delete: exchange.auto_delete,
        is_internal: exchange.internal,
        arguments: table_of("arguments", &exchange.arguments)?,
    };
    Ok(Request::DeclareExchange { exchange: declare.into_exchange(&exchange.vhost)?, vhost: exchange.vhost })
}

pub(super) fn binding_request(binding: v1::Binding) -> Result<Request> {
    Ok(Request::SetBinding { vhost: binding.vhost.clone(), binding: binding_of(binding)?, is_bound: true })
}

fn binding_of(binding: v1::Binding) -> Result<Binding> {
    let destination = match binding.destination_kind.as_str() {
        "queue" => Destination::Queue(binding.destination),
        "exchange" => Destination::Exchange(binding.destination),
        "topic" => Destination::Topic(binding.destination),
        other => {
            return Err(ApiError::invalid(format!("a destination is a queue, an exchange or a topic, not {other:?}")));
        }
    };
    let arguments = table_of("arguments", &binding.arguments)?;
    Ok(Binding {
        source: binding.source,
        destination,
        key: binding.routing_key,
        arguments,
        creator: Default::default(),
    })
}
