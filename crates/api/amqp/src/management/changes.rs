//! Single changes. Unlike those of AMQP, they tell whether something is new, and fail to delete what does not exist.

use bytes::Bytes;
use highwater_api_core::error::unknown;
use highwater_api_core::{ApiError, Result};
use highwater_api_topology::listed_arguments;
use highwater_proto::v1;
use highwater_routing::message::{BODY_BYTES_MAX, Message, Properties};
use highwater_routing::refusal::Refusal;
use highwater_routing::table::NAME_BYTES_MAX;
use highwater_routing::topology::{Binding, DeclareExchange, DeclareQueue, Destination, Request, no_vhost};
use highwater_types::{ErrorCode, Operation};

use super::json::{table_of, text_of};
use super::missing;
use crate::AmqpService;
use crate::virtual_host::VirtualHost;

/// The properties of a message have to fit into one frame of its consumers.
const HEADERS_BYTES_MAX: usize = 16 << 10;
const PERSISTENT: u8 = 2;

pub(super) type Changed = Result<v1::RoutingChange>;

impl AmqpService {
    pub async fn declare_virtual_host(&self, request: v1::DeclareVirtualHostRequest) -> Changed {
        let changed = !self.router.image().topology().has_vhost(&request.name);
        self.create_virtual_host(&request.name).await?;
        Ok(v1::RoutingChange { changed })
    }

    pub async fn remove_virtual_host(&self, request: v1::RemoveVirtualHostRequest) -> Changed {
        let changed = self.router.image().topology().has_vhost(&request.name);
        self.delete_virtual_host(&request.name).await?;
        if changed { Ok(v1::RoutingChange { changed }) } else { Err(no_vhost(&request.name).into()) }
    }

    pub async fn declare_exchange(&self, exchange: v1::Exchange) -> Changed {
        change(&self.managed_host(&exchange.vhost)?, exchange_request(exchange)?).await
    }

    pub async fn remove_exchange(&self, request: v1::RemoveExchangeRequest) -> Changed {
        let v1::RemoveExchangeRequest { vhost, name, if_unused } = request;
        let host = self.managed_host(&vhost)?;
        let absent = missing("exchange", &name, &vhost);
        let done = change(&host, Request::DeleteExchange { vhost, name, if_unused }).await?;
        if done.changed { Ok(done) } else { Err(absent) }
    }

    pub async fn declare_named_queue(&self, request: v1::DeclareNamedQueueRequest) -> Changed {
        let host = self.managed_host(&request.vhost)?;
        let arguments = table_of("arguments", &request.arguments)?;
        if request.name.is_empty() {
            return Err(ApiError::invalid("a queue needs a name"));
        }
        let declare = DeclareQueue { name: request.name, is_durable: true, arguments, ..DeclareQueue::default() };
        let (queue, changed) = host.declare_queue(declare).await?;
        // This creates its queue group, so that it is listed at once.
        host.queue_status(&queue.name).await?;
        Ok(v1::RoutingChange { changed })
    }

    pub async fn remove_named_queue(&self, request: v1::RemoveNamedQueueRequest) -> Changed {
        let host = self.managed_host(&request.vhost)?;
        host.service
            .remove_declared_queue(&host, &*host.queue_for("delete_queue", Operation::Delete, &request.name)?)
            .await?;
        Ok(v1::RoutingChange { changed: true })
    }

    pub async fn publish_to_exchange(
        &self,
        request: v1::PublishToExchangeRequest,
    ) -> Result<v1::PublishToExchangeResponse> {
        let v1::PublishToExchangeRequest { vhost, exchange, routing_key, body, headers, content_type } = request;
        let host = self.managed_host(&vhost)?;
        let headers = table_of("headers", &headers)?;
        let properties = Properties {
            content_type: (!content_type.is_empty()).then(|| content_type.into()),
            headers: Some(headers).filter(|headers| headers.iter().next().is_some()),
            delivery_mode: Some(PERSISTENT),
            ..Properties::default()
        };
        let exchange = exchange.into();
        let key = routing_key.as_str().into();
        let body = Bytes::copy_from_slice(&body);
        let message = Message { exchange, routing_key: key, properties, body };
        check_message(&message)?;
        let outcomes = host.publish(message).await?;
        let copies = outcomes.iter().filter(|outcome| outcome.refusal().is_none()).count();
        match outcomes.iter().find_map(|outcome| outcome.refusal()) {
            Some(why) => {
                let text = format!("{copies} of {} queues have confirmed the message: {why}", outcomes.len());
                Err(ApiError::new(ErrorCode::OutcomeUnknown, text))
            }
            None if copies == 0 => Err(ApiError::invalid(format!(
                "the message was not sent, because the routing key {routing_key:?} leads to no queue"
            ))),
            None => Ok(v1::PublishToExchangeResponse { copies: u32::try_from(copies).unwrap_or(u32::MAX) }),
        }
    }

    pub async fn declare_binding(&self, binding: v1::Binding) -> Changed {
        change(&self.managed_host(&binding.vhost)?, binding_request(binding)?).await
    }

    pub async fn remove_binding(&self, request: v1::RemoveBindingRequest) -> Changed {
        let named = request.binding.unwrap_or_default();
        let host = self.managed_host(&named.vhost)?;
        let vhost = named.vhost.clone();
        let named = binding_of(named)?;
        let image = self.router.image();
        // JSON has fewer types than AMQP, so the binding is the one that is listed like this.
        let is_alike = |it: &&Binding| {
            (&it.source, &it.destination, &it.key) == (&named.source, &named.destination, &named.key)
                && text_of(&listed_arguments(&image, it)) == text_of(&named.arguments)
        };
        let binding = image.topology().bindings(&vhost).find(is_alike).unwrap_or(&named).clone();
        let done = change(&host, Request::SetBinding { vhost, binding, is_bound: false }).await?;
        let absent =
            format!("no binding with {named} and the arguments {} in vhost '{}'", named.arguments, host.name());
        if done.changed { Ok(done) } else { Err(unknown(absent)) }
    }
}

pub(super) async fn change(host: &VirtualHost, request: Request) -> Changed {
    let (_, changed) = Box::pin(host.carry_out::<Refusal>(request)).await?;
    Ok(v1::RoutingChange { changed })
}

/// Checks that AMQP can carry a message that has come by another way.
pub fn check_message(Message { routing_key, properties, body, .. }: &Message) -> Result<()> {
    let headers = properties.headers.as_ref().map_or(0, |headers| headers.to_string().len());
    if routing_key.len().max(properties.content_type.as_ref().map_or(0, Bytes::len)) > NAME_BYTES_MAX
        || headers > HEADERS_BYTES_MAX
    {
        let limits = format!("{NAME_BYTES_MAX} bytes, and the headers {HEADERS_BYTES_MAX}");
        return Err(ApiError::invalid(format!("the routing key and the content type may have {limits}")));
    }
    if body.len() > BODY_BYTES_MAX {
        return Err(ApiError::invalid(format!("the body of a message may have {BODY_BYTES_MAX} bytes")));
    }
    Ok(())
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
