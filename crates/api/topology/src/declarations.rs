//! The operations on the declarations of one virtual host.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_core::Service;
use highwater_metadata::{Access, MetadataImage, Thing};
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::table::Table;
use highwater_routing::topology::{
    Applied, Binding, ConnectionId, DeclareExchange, DeclareQueue, Destination, Exchange, Policy, Queue, QueueId,
    QueueKind, Request, Routed, Target, Topology, VhostSettings, no_exchange, no_queue, no_vhost,
};
use highwater_types::{FeatureLevel, Operation, TopicName};

use crate::TopologyService;
use crate::endpoints::is_of_endpoint;

/// The result of an operation on exchanges and named queues.
pub type Result<T> = std::result::Result<T, Refusal>;

/// The declarations of a virtual host, as one client sees and changes them. Each operation checks the permission, and the audit records each change. Cheap to
/// clone.
#[derive(Clone, Debug)]
pub struct Declarations {
    pub(crate) service: TopologyService,
    pub(crate) name: Arc<str>,
    /// `None` for a client that only manages, and so cannot own an exclusive queue.
    pub(crate) connection: Option<ConnectionId>,
}

impl Declarations {
    /// Checks neither that the virtual host exists, nor that the client may open it.
    pub fn new(service: &Service, name: &str) -> Self {
        Self { service: TopologyService::of(service), name: name.into(), connection: None }
    }

    /// Opens a virtual host.
    pub fn open(service: &Service, name: &str) -> Result<Self> {
        let declarations = Self::new(service, name);
        declarations.check_entry()?;
        service.require(FeatureLevel::NINE, "a virtual host")?;
        if service.router.image().topology().has_vhost(name) { Ok(declarations) } else { Err(no_vhost(name)) }
    }

    /// Returns the names of the virtual hosts that the client may open, sorted.
    pub fn vhost_names(service: &Service) -> Vec<String> {
        let may_enter = |name: &&str| Self::new(service, name).may_enter();
        service.router.image().topology().vhosts().filter(may_enter).map(str::to_owned).collect()
    }

    /// Makes the client a new connection, which can own exclusive queues.
    pub fn begin_connection(&mut self) -> ConnectionId {
        *self.connection.insert(self.service.new_connection_id())
    }

    pub const fn connection(&self) -> Option<ConnectionId> {
        self.connection
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Creates an exchange, or checks the existing one.
    pub fn declare_exchange(&self, declare: DeclareExchange) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if !declare.is_passive {
                let exchange = declare.into_exchange(&self.name)?;
                return self.change(Request::DeclareExchange { vhost: self.name.to_string(), exchange }).await;
            }
            Exchange::check_not_default(&declare.name)?;
            self.check("declare_exchange", self.of_exchange(Operation::Describe, &declare.name))?;
            let image = self.service.router.image();
            let found = image.topology().exchange(&self.name, &declare.name);
            found.map(drop).ok_or_else(|| no_exchange(&self.name, &declare.name))
        })
    }

    /// Deletes an exchange with its bindings, if it exists.
    pub fn delete_exchange(&self, name: &str, if_unused: bool) -> BoxFuture<'_, Result<()>> {
        self.change(Request::DeleteExchange { vhost: self.name.to_string(), name: name.to_owned(), if_unused })
    }

    /// Checks a declaration, and returns the request that carries it out.
    pub fn queue_request(&self, topology: &Topology, declare: DeclareQueue) -> Result<Request> {
        if declare.is_exclusive && self.connection.is_none() {
            let text = "an exclusive queue belongs to a connection; declare it over AMQP";
            return Err(Refusal::new(RefusalKind::PreconditionFailed, text));
        }
        let id = QueueId::from_bytes(self.service.clock.unique_id().into_bytes());
        let by = self.connection.unwrap_or_else(|| self.service.new_connection_id());
        let queue = Arc::new(topology.with_default_kind(&self.name, declare).into_queue(&self.name, id, by)?);
        let may_adopt = self.of_adoption(&queue).into_iter().all(|need| self.may(Some(need)));
        Ok(Request::DeclareQueue { queue, may_adopt })
    }

    /// Creates a binding, unless it exists.
    pub fn bind(&self, binding: Binding) -> BoxFuture<'_, Result<()>> {
        self.change(Request::SetBinding { vhost: self.name.to_string(), binding, is_bound: true })
    }

    /// Deletes a binding, if it exists.
    pub fn unbind(&self, binding: Binding) -> BoxFuture<'_, Result<()>> {
        self.change(Request::SetBinding { vhost: self.name.to_string(), binding, is_bound: false })
    }

    /// Returns a queue to which the client may do something. Only a client without a connection can describe the exclusive
    /// queue of another one.
    pub fn queue_for(&self, action: &'static str, operation: Operation, name: &str) -> Result<Arc<Queue>> {
        let image = self.service.router.image();
        let queue = image.topology().queue(&self.name, name);
        self.check(action, self.of_known_queue(operation, name, queue))?;
        let queue = queue.ok_or_else(|| no_queue(&self.name, name))?;
        if self.connection.is_some() || operation != Operation::Describe {
            queue.check_owner(self.connection)?;
        }
        Ok(Arc::clone(queue))
    }

    /// Returns the name of a durable queue's topic.
    pub fn topic_of(&self, queue: &Queue) -> Option<TopicName> {
        Some(self.service.router.image().topic_by_id(queue.topic()?)?.name.clone())
    }

    /// Returns the exchanges that the client may see, sorted by name.
    pub fn exchanges<'a>(&'a self, image: &'a MetadataImage) -> impl Iterator<Item = &'a Exchange> {
        image.topology().exchanges(&self.name).filter(move |exchange| self.sees_exchange(&exchange.name))
    }

    pub fn sees_exchange(&self, name: &str) -> bool {
        self.may(self.of_exchange(Operation::Describe, name))
    }

    /// Returns the queues that the client may see, sorted by name.
    pub fn queues(&self) -> Vec<Arc<Queue>> {
        let is_visible =
            |queue: &&Arc<Queue>| self.may(self.of_known_queue(Operation::Describe, &queue.name, Some(queue)));
        self.service.router.image().topology().queues_in(&self.name).filter(is_visible).cloned().collect()
    }

    /// Returns the bindings of which the client may see both ends, sorted by source.
    pub fn bindings<'a>(&'a self, image: &'a MetadataImage) -> impl Iterator<Item = &'a Binding> {
        // The id of such a subscription is enough to end it.
        let sees_endpoints = self.service.may(&Access::cluster(Operation::Alter));
        image.topology().bindings(&self.name).filter(move |binding| {
            self.sees_exchange(&binding.source)
                && self.may_see(&binding.destination)
                && (sees_endpoints || !is_of_endpoint(image, binding))
        })
    }

    /// Returns the policies, if the client may see the settings of the whole virtual host.
    pub fn policies(&self) -> Vec<Arc<Policy>> {
        let is_visible = self.service.may(&Access::cluster(Operation::Describe))
            || self.may(Some(self.of_whole(Operation::DescribeConfigs, Thing::Policies)));
        self.service.router.image().topology().policies(&self.name).filter(|_| is_visible).cloned().collect()
    }

    /// Returns the policies of a queue of this kind that the client has listed; without a kind, those of an exchange.
    pub fn applied(&self, name: &str, kind: Option<QueueKind>) -> Applied {
        self.service.router.image().topology().applied(&self.name, name, kind)
    }

    pub fn settings(&self) -> VhostSettings {
        self.service.router.image().topology().vhost_settings(&self.name)
    }

    /// Replaces the description, the tags and the default type of queues.
    pub fn configure(&self, settings: VhostSettings) -> BoxFuture<'_, Result<()>> {
        self.change(Request::ConfigureVhost { name: self.name.to_string(), settings })
    }

    /// Returns where a message would go, as far as the client may see.
    pub async fn route(&self, exchange: &str, key: &str, headers: Option<Table>) -> Result<Routed> {
        self.check("route", self.of_exchange(Operation::Describe, exchange))?;
        let image = self.service.router.image();
        let [vhost, exchange, key] = [&*self.name, exchange, key].map(str::to_owned);
        let route = move || image.topology().route(&vhost, &exchange, &key, headers.as_ref());
        let mut routed = self.service.matching().aside(route).await??;
        routed.targets.retain(|target| match target {
            Target::Queue(queue) => self.may_see(&Destination::Queue(queue.name.clone())),
            Target::Topic(name) => self.may_see(&Destination::Topic(name.to_string())),
        });
        Ok(routed)
    }

    fn may_see(&self, destination: &Destination) -> bool {
        self.may(self.of_destination(Operation::Describe, destination))
    }
}
