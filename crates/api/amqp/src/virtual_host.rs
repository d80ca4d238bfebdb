//! A virtual host as the clients of AMQP and of its management use it: its declarations, and the queues that these make.

use std::ops::Deref;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_core::ApiError;
use highwater_api_topology::{Declarations, Result};
use highwater_broker::controller::ControllerError;
use highwater_metadata::Reply;
use highwater_routing::topology::{Binding, ConnectionId, DeclareQueue, Destination, Home, Queue, Request};
use highwater_types::{NodeId, Operation, PartitionId, TopicPartition};

use crate::AmqpService;

/// Each operation checks the permission, and the audit records each change. Cheap to clone.
#[derive(Clone, Debug)]
pub struct VirtualHost {
    pub(crate) service: AmqpService,
    declarations: Declarations,
}

impl Deref for VirtualHost {
    type Target = Declarations;

    fn deref(&self) -> &Declarations {
        &self.declarations
    }
}

impl AmqpService {
    /// Opens a virtual host.
    pub fn virtual_host(&self, name: &str) -> Result<VirtualHost> {
        Ok(VirtualHost { service: self.clone(), declarations: Declarations::open(self, name)? })
    }

    /// Creates a virtual host, unless it exists.
    pub fn create_virtual_host(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        self.change_virtual_host(name, Request::CreateVhost(name.to_owned()))
    }

    /// Deletes a virtual host with its exchanges, its queues and their messages, if it exists.
    pub fn delete_virtual_host(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        self.change_virtual_host(name, Request::DeleteVhost(name.to_owned()))
    }

    fn change_virtual_host(&self, name: &str, request: Request) -> BoxFuture<'static, Result<()>> {
        let declarations = Declarations::new(self, name);
        Box::pin(async move { declarations.change(request).await })
    }
}

impl VirtualHost {
    /// Checks neither that the virtual host exists, nor that the client may open it.
    pub fn new(service: AmqpService, name: &str) -> Self {
        Self { declarations: Declarations::new(&service, name), service }
    }

    /// Makes the client a new connection that can own exclusive queues, and returns its id.
    pub fn begin_connection(&mut self) -> ConnectionId {
        self.declarations.begin_connection()
    }

    /// Creates a queue, or checks the existing one. Returns the queue, and whether it is new.
    pub fn declare_queue(&self, declare: DeclareQueue) -> BoxFuture<'_, Result<(Arc<Queue>, bool)>> {
        Box::pin(async move {
            let (queue, is_new) = self.record_queue(declare).await?;
            if is_new {
                self.until_led(&queue).await;
            }
            Ok((queue, is_new))
        })
    }

    /// Does the same without waiting for the partition of a new queue.
    pub(crate) async fn record_queue(&self, declare: DeclareQueue) -> Result<(Arc<Queue>, bool)> {
        self.service.topology().drop_if_orphaned(self.name(), &declare.name).await?;
        if declare.is_passive {
            return Ok((self.queue_for("declare_queue", Operation::Describe, &declare.name)?, false));
        }
        let request = self.queue_request(self.service.router.image().topology(), declare)?;
        if let Request::DeclareQueue { queue, may_adopt: true } = &request
            && let Some(topic) = queue.attached_to()
        {
            Box::pin(self.service.check_takeover(topic, queue.group())).await?;
        }
        let Reply::Queue { queue, is_new } = self.submit(request).await? else {
            return Err(ApiError::from(ControllerError::WrongReply).into());
        };
        Ok((queue, is_new))
    }

    /// Returns the bindings with a key from an exchange to a destination, as far as the client may see them.
    pub fn bindings_between(&self, source: &str, destination: &Destination, key: &str) -> Vec<Binding> {
        let image = self.service.router.image();
        let is_wanted = |it: &&Binding| it.source == source && it.destination == *destination && it.key == key;
        self.bindings(&image).filter(is_wanted).cloned().collect()
    }

    /// Returns the node that serves the first partition of a queue if it is known, and all that have it.
    pub fn nodes_of(&self, queue: &Queue) -> (Option<NodeId>, Vec<NodeId>) {
        let topic = match queue.home {
            Home::Memory { node, .. } => return (Some(node), vec![node]),
            Home::Topic(topic) => topic,
        };
        let first = TopicPartition { topic, partition: PartitionId::new(0) };
        let replicas = self.service.router.image().assignment(first).map(|it| it.replicas.to_vec()).unwrap_or_default();
        (self.service.router.known_leader(first), replicas)
    }

    /// Returns the node to which the client is connected.
    pub fn node(&self) -> NodeId {
        self.service.router.node()
    }

    pub(crate) async fn until_led(&self, queue: &Queue) {
        if let Some(topic) = queue.topic() {
            self.service.until_led(self.service.partitions_of_topic(topic)).await;
        }
    }
}
