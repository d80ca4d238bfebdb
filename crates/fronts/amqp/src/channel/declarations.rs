//! The methods of the classes `exchange` and `queue`.

use highwater_amqp_wire::{Code, Exception, Method};
use highwater_routing::table::Table;
use highwater_routing::topology::{Binding, Creator, Destination};
use highwater_service::topology::{DeclareExchange, DeclareQueue};

use super::methods::{Reply, reply};
use super::{Task, count};

impl Task {
    /// Carries out a method of these classes, and refuses any other.
    pub(super) async fn declaration(&mut self, method: Method) -> Reply {
        self.charge_request().await?;
        let host = self.connection.virtual_host();
        match method {
            Method::ExchangeDeclare {
                name,
                kind,
                is_passive,
                is_durable,
                is_auto_delete,
                is_internal,
                no_wait,
                arguments,
            } => {
                let name = host.meant_exchange(name);
                let declare =
                    DeclareExchange { name, kind, is_passive, is_durable, is_auto_delete, is_internal, arguments };
                host.declare_exchange(declare).await?;
                reply(no_wait, Method::ExchangeDeclareOk)
            }
            Method::ExchangeDelete { name, if_unused, no_wait } => {
                host.delete_exchange(&host.meant_exchange(name), if_unused).await?;
                reply(no_wait, Method::ExchangeDeleteOk)
            }
            Method::ExchangeBind { destination, source, key, no_wait, arguments } => {
                host.bind(self.binding(
                    source,
                    Destination::Exchange(host.meant_exchange(destination)),
                    key,
                    arguments,
                ))
                .await?;
                reply(no_wait, Method::ExchangeBindOk)
            }
            Method::ExchangeUnbind { destination, source, key, no_wait, arguments } => {
                host.unbind(self.binding(
                    source,
                    Destination::Exchange(host.meant_exchange(destination)),
                    key,
                    arguments,
                ))
                .await?;
                reply(no_wait, Method::ExchangeUnbindOk)
            }
            Method::QueueBind { queue, source, key, no_wait, arguments } => {
                let binding = self.queue_binding(queue, source, key, arguments)?;
                host.bind(binding).await?;
                reply(no_wait, Method::QueueBindOk)
            }
            Method::QueueUnbind { queue, source, key, arguments } => {
                let binding = self.queue_binding(queue, source, key, arguments)?;
                host.unbind(binding).await?;
                Ok(Some(Method::QueueUnbindOk))
            }
            other => self.queue_method(other).await,
        }
    }

    async fn queue_method(&mut self, method: Method) -> Reply {
        match method {
            Method::QueueDeclare { name, is_passive, is_durable, is_exclusive, is_auto_delete, no_wait, arguments } => {
                let name = self.connection.virtual_host().meant_queue(name);
                let declare = DeclareQueue { name, is_passive, is_durable, is_exclusive, is_auto_delete, arguments };
                let (queue, status) = self.channel.declare_queue(declare).await?;
                let name = self.last_queue.insert(queue.name.clone()).clone();
                reply(
                    no_wait,
                    Method::QueueDeclareOk { name, messages: count(status.ready), consumers: status.consumers },
                )
            }
            Method::QueuePurge { queue, no_wait } => {
                let queue = self.queue_or_last(queue)?;
                reply(no_wait, Method::QueuePurgeOk { messages: count(self.channel.purge_queue(&queue).await?) })
            }
            Method::QueueDelete { queue, if_unused, if_empty, no_wait } => {
                let queue = self.queue_or_last(queue)?;
                let messages = count(self.channel.delete_queue(&queue, if_unused, if_empty).await?);
                reply(no_wait, Method::QueueDeleteOk { messages })
            }
            _ => Err(Exception::new(Code::CommandInvalid, "unimplemented method")),
        }
    }

    /// Returns `name`, or for an empty one the queue that the channel has declared last.
    pub(super) fn queue_or_last(&self, name: String) -> Result<String, Exception> {
        let name = if name.is_empty() {
            self.last_queue.clone()
        } else {
            Some(self.connection.virtual_host().meant_queue(name))
        };
        name.ok_or_else(|| Exception::new(Code::NotFound, "no previously declared queue"))
    }

    /// If the queue's name is empty, an empty key stands for the last queue too.
    fn queue_binding(
        &self,
        queue: String,
        source: String,
        key: String,
        arguments: Table,
    ) -> Result<Binding, Exception> {
        let key = if queue.is_empty() && key.is_empty() { self.queue_or_last(key)? } else { key };
        Ok(self.binding(source, Destination::Queue(self.queue_or_last(queue)?), key, arguments))
    }

    /// The service fills in the creator.
    fn binding(&self, source: String, destination: Destination, key: String, arguments: Table) -> Binding {
        let source = self.connection.virtual_host().meant_exchange(source);
        Binding { source, destination, key, arguments, creator: Creator::default() }
    }
}
