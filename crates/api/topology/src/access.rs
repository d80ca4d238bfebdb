//! The permissions for exchanges, named queues and virtual hosts. They are rules about topics, under the names of
//! [`queue_names`].
//!
//! Invariant: whoever creates a way for messages may read its beginning and write to its end. That holds for a binding, a
//! dead-letter exchange and an alternate exchange, so a publisher needs only the permission for its exchange.

use std::sync::Arc;

use highwater_metadata::{Access, MetadataImage, Thing, queue_names};
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::table::Table;
use highwater_routing::topology::{
    Binding, DEAD_LETTER_QUEUE, DEFAULT_VHOST, Destination, ExchangeKind, Policy, Queue, QueueKind, RESERVED_PREFIX,
    Request, SNS_VHOST, routing_keys,
};
use highwater_types::Operation::{self, Alter, AlterConfigs, Create, Delete, Describe, Read, Write};
use highwater_types::{ErrorCode, TopicName};

use crate::{Declarations, Result};

/// A permission, with the thing that the client has named.
pub(crate) struct Need<'a> {
    pub(crate) access: Access<'static>,
    kind: &'static str,
    name: &'a str,
}

impl<'a> Need<'a> {
    fn of_topic(operation: Operation, name: &'a str) -> Self {
        Self { access: Access::topic(operation, name).into_owned(), kind: "topic", name }
    }
}

impl Declarations {
    /// Checks that the client may open the virtual host.
    pub fn check_entry(&self) -> Result<()> {
        self.check("virtual_host", self.of_entry()).map_err(|refusal| match refusal.kind {
            RefusalKind::AccessRefused => Refusal { kind: RefusalKind::NotAllowed, ..refusal },
            _ => refusal,
        })
    }

    pub fn may_enter(&self) -> bool {
        self.may(self.of_entry())
    }

    /// Checks that the client may publish a message. With the default exchange, each queue that it names is checked.
    pub fn check_publish(&self, exchange: &str, routing_key: &str, headers: Option<&Table>) -> Result<()> {
        match exchange {
            _ if self.service.login().name().is_none() => self.service.check("publish", &Access::topic(Write, ""))?,
            "" => routing_keys(routing_key, headers)?
                .try_for_each(|key| self.check("publish", self.of_default_route(key)))?,
            _ => self.check("publish", self.of_exchange(Write, exchange))?,
        }
        let image = self.service.router.image();
        if image.topology().exchange(&self.name, exchange).is_some_and(|found| found.is_internal) {
            return Err(Misuse::InternalExchange { vhost: &self.name, name: exchange }.into());
        }
        self.check_keys(&image, "publish", Write, (exchange, routing_key), headers)
    }

    /// Checks the routing keys of a message or a binding, if the user has a topic permission for its exchange.
    pub(crate) fn check_keys(
        &self,
        image: &MetadataImage,
        action: &'static str,
        operation: Operation,
        (exchange, key): (&str, &str),
        headers: Option<&Table>,
    ) -> Result<()> {
        let Some(user) = self.service.login().name().filter(|user| image.permissions().has_user(user)) else {
            return Ok(());
        };
        if image.topology().exchange(&self.name, exchange).is_some_and(|found| found.kind != ExchangeKind::Topic) {
            return Ok(());
        }
        let access = Access::within(operation, Thing::Exchange, &self.name, exchange);
        let Some(is_allowed) = image.permissions().key_check(user, &access.name, operation) else { return Ok(()) };
        let Some(key) = routing_keys(key, headers)?.find(|key| !is_allowed(key)) else { return Ok(()) };
        self.service.audit_refusal(action, &access, &|| format!("key:{key}"));
        Err(Misuse::DeniedKey { operation, key, vhost: &self.name, exchange, user }.into())
    }

    /// Checks what a request needs whatever its body says. The operation itself checks the rest.
    pub fn check_intent(&self, intent: &Intent<'_>) -> Result<()> {
        let image = self.service.router.image();
        let has_use = |user| image.has_use_for_topics(user, self.service.address());
        match intent {
            Intent::SetPolicy(name) => self.check("set_policy", Some(self.of_policies(name))),
            Intent::DeclareQueue(name) => {
                let exists = image.topology().queue(&self.name, name).is_some();
                self.check("declare_queue", self.of_declaration(exists, |it| self.of_queue(it, name)))
            }
            Intent::DeclareExchange(name) => {
                let exists = image.topology().exchange(&self.name, name).is_some();
                self.check("declare_exchange", self.of_declaration(exists, |it| self.of_exchange(it, name)))
            }
            Intent::Bind(source, destination) => {
                let arguments = Table::default();
                let needs = self.of_binding(&image, (source, destination), Some(&arguments));
                needs.into_iter().try_for_each(|need| self.check("bind", need))
            }
            // Only the body names the queue, and whoever has some right may reply to a generated name.
            Intent::Publish("") if self.service.login().name().is_none_or(has_use) => Ok(()),
            Intent::Publish(exchange) => self.check("publish", self.of_forwarding(exchange, None)),
            Intent::Get(queue) => self.check("get", self.of_queue(Read, queue)),
        }
    }

    /// Checks that the client may consume its direct replies, which have this name.
    pub fn check_replies(&self, name: &str) -> Result<()> {
        self.check("consume", self.of_queue(Read, name))
    }

    /// Returns the permission that it takes to do something to a queue, if it takes one.
    pub fn queue_access(&self, operation: Operation, name: &str) -> Option<Access<'static>> {
        self.of_queue(operation, name).map(|need| need.access)
    }

    pub(crate) fn may(&self, need: Option<Need<'_>>) -> bool {
        need.is_none_or(|need| self.service.may(&need.access))
    }

    pub(crate) fn check(&self, action: &'static str, need: Option<Need<'_>>) -> Result<()> {
        need.map_or_else(|| Ok(self.service.check_contact(action)?), |need| self.check_need(action, &need))
    }

    pub(crate) fn check_need(&self, action: &'static str, Need { access, kind, name }: &Need<'_>) -> Result<()> {
        self.service.check(action, access).map_err(|error| {
            if error.code != ErrorCode::PermissionDenied {
                return error.into();
            }
            let user = self.service.login().name().unwrap_or_default();
            let reason = &match access.thing {
                Thing::Policies => format!("it needs the tag 'policymaker' or a rule of its own, and {error}"),
                _ => error.to_string(),
            };
            Misuse::Denied { operation: access.operation, kind, vhost: &self.name, name, user, reason }.into()
        })
    }

    /// A declaration of something that exists changes nothing, so seeing that is enough.
    fn of_declaration<'a>(&self, exists: bool, need: impl Fn(Operation) -> Option<Need<'a>>) -> Option<Need<'a>> {
        need(if exists && self.may(need(Describe)) { Describe } else { Create })
    }

    /// Returns what it takes to change the policy with this name, as any other.
    fn of_policies<'a>(&self, name: &'a str) -> Need<'a> {
        Need { name, kind: "policy", ..self.of_whole(AlterConfigs, Thing::Policies) }
    }

    /// Returns what a change needs.
    pub(crate) fn needs<'a>(&self, image: &'a MetadataImage, request: &'a Request) -> Vec<Need<'a>> {
        let topology = image.topology();
        let needs = match request {
            Request::CreateVhost(name)
            | Request::DeleteVhost(name)
            | Request::ConfigureVhost { name, .. }
            | Request::SetPolicy { vhost: name, policy: Policy { is_operator: true, .. } }
            | Request::DeletePolicy { vhost: name, is_operator: true, .. } => {
                vec![Some(Need { access: Access::cluster(Alter), kind: "vhost", name })]
            }
            Request::SetPolicy { policy, .. } => self.of_policy(policy),
            Request::DeletePolicy { name, .. } => {
                vec![Some(self.of_policies(name))]
            }
            Request::DeclareExchange { exchange, .. } => {
                let need = |operation| self.of_exchange(operation, &exchange.name);
                match exchange.alternate() {
                    _ if topology.exchange(&self.name, &exchange.name).is_some() => {
                        vec![self.of_declaration(true, need)]
                    }
                    Some(alternate) => vec![need(Create), need(Read), self.of_forwarding(alternate, None)],
                    None => vec![need(Create)],
                }
            }
            Request::DeleteExchange { name, .. } => vec![self.of_exchange(Delete, name)],
            Request::DeclareQueue { queue, .. } if topology.queue(&self.name, &queue.name).is_some() => {
                vec![self.of_declaration(true, |operation| self.of_queue(operation, &queue.name))]
            }
            Request::DeclareQueue { queue, .. } => return self.of_new_queue(image, queue),
            Request::DeleteQueues { ids } => {
                let queues = ids.iter().filter_map(|id| topology.queue_by_id(*id));
                queues.map(|queue| self.of_known_queue(Delete, &queue.name, Some(queue))).collect()
            }
            Request::SetBinding { binding: Binding { source, destination, arguments, .. }, is_bound, .. } => {
                self.of_binding(image, (source, destination), is_bound.then_some(arguments))
            }
            Request::SetArguments { exchange, destination: Some(destination), values } => {
                self.of_binding(image, (exchange, destination), Some(values))
            }
            Request::SetArguments { exchange, destination: None, .. } => vec![self.of_exchange(AlterConfigs, exchange)],
        };
        needs.into_iter().flatten().collect()
    }

    /// The subscription of an HTTP endpoint is a webhook. `arguments` are those that are set, and `None` unbinds.
    fn of_binding<'a>(
        &self,
        image: &MetadataImage,
        (exchange, destination): (&'a str, &'a Destination),
        arguments: Option<&'a Table>,
    ) -> Vec<Option<Need<'a>>> {
        let is_subscription = *self.name == *SNS_VHOST && image.topology().sns_topic(exchange).is_some();
        let mut end = match destination.name() {
            name if is_subscription && image.is_for_endpoint(name) => {
                Some(Need { access: Access::cluster(Alter), kind: "webhook", name })
            }
            _ => self.of_destination(Write, destination),
        };
        if let Some(need) = &mut end
            && arguments.is_none()
            && need.access.thing != Thing::Exchange
        {
            need.access.thing = Thing::Unbound;
        }
        let dead_letters = arguments.filter(|_| is_subscription).and_then(|it| it.get(DEAD_LETTER_QUEUE)?.as_str());
        vec![end, self.of_exchange(Read, exchange), dead_letters.map(|it| Need::of_topic(Write, it))]
    }

    /// A pattern may match any name, also of queues that are declared later.
    fn of_policy<'a>(&self, policy: &'a Policy) -> Vec<Option<Need<'a>>> {
        let need =
            |operation, thing| Some(Need { name: &policy.name, kind: "policy", ..self.of_whole(operation, thing) });
        let ways = policy
            .forwardings()
            .flat_map(|(exchange, key)| [need(Read, Thing::Queue), self.of_forwarding(exchange, key)]);
        [need(AlterConfigs, Thing::Policies)].into_iter().chain(ways).collect()
    }

    /// Returns what it takes to do something to all queues and exchanges of the virtual host.
    pub(crate) fn of_whole(&self, operation: Operation, thing: Thing) -> Need<'static> {
        Need { access: Access::whole_vhost(operation, thing, &self.name), kind: "exchange", name: "" }
    }

    /// Returns what it takes to reach a queue through the default exchange.
    fn of_default_route<'a>(&self, queue: &'a str) -> Option<Need<'a>> {
        let mut need = self.of_queue(Write, queue)?;
        need.access.thing = Thing::QueueByDefaultExchange;
        Some(need)
    }

    fn of_new_queue<'a>(&self, image: &MetadataImage, queue: &'a Arc<Queue>) -> Vec<Need<'a>> {
        let need = |operation| self.of_known_queue(operation, &queue.name, Some(queue));
        let mut needs = Vec::from_iter(need(Create));
        if let Some(exchange) = &queue.options.dead_letter_exchange {
            needs.extend(need(Read));
            needs.extend(self.of_forwarding(exchange, queue.options.dead_letter_routing_key.as_deref()));
        }
        // The controller refuses the adoption of a topic that this node does not know yet, but cannot name the rule.
        let topic = TopicName::new(&queue_names::of_queue(&self.name, &queue.name));
        if queue.is_attached() || (queue.is_durable && topic.is_ok_and(|name| image.topic(&name).is_some())) {
            needs.extend(self.of_adoption(queue));
        }
        needs
    }

    /// Returns what it takes to make a queue of an existing topic. An ordinary queue may keep that topic from growing, and
    /// its acks and limits may release records for deletion.
    pub(crate) fn of_adoption<'a>(&self, queue: &'a Queue) -> Vec<Need<'a>> {
        let Some(topic) = queue.attached_to() else {
            let operations = [Read].into_iter().chain((queue.options.kind != QueueKind::Stream).then_some(Alter));
            return operations.map(|operation| self.of_name(operation, &queue.name)).collect();
        };
        // Dead letters that were sent to its name before it existed now reach the topic, so this needs `Write`.
        let mut needs = Vec::from([Read, Write, Alter].map(|operation| Need::of_topic(operation, topic)));
        // The queue takes over the queue group with its name, and deletes that in the end.
        for operation in [Read, AlterConfigs, Delete] {
            let access = Access::group(operation, &queue.name).into_owned();
            needs.push(Need { access, kind: "queue", name: &queue.name });
        }
        needs
    }

    /// Returns what it takes to have messages passed on to an exchange, with this routing key or with any.
    fn of_forwarding<'a>(&self, exchange: &'a str, key: Option<&'a str>) -> Option<Need<'a>> {
        match (exchange, key) {
            ("", Some(queue)) => self.of_default_route(queue),
            ("", None) => Some(self.of_whole(Write, Thing::QueueByDefaultExchange)),
            _ => self.of_exchange(Write, exchange),
        }
    }

    fn of_entry(&self) -> Option<Need<'_>> {
        (*self.name != *DEFAULT_VHOST).then(|| Need {
            access: Access::within(Describe, Thing::Vhost, &self.name, ""),
            kind: "vhost",
            name: &self.name,
        })
    }

    pub(crate) fn of_destination<'a>(&self, operation: Operation, destination: &'a Destination) -> Option<Need<'a>> {
        match destination {
            Destination::Queue(name) => self.of_queue(operation, name),
            Destination::Exchange(name) => self.of_exchange(operation, name),
            Destination::Topic(name) => Some(Need::of_topic(operation, name)),
        }
    }

    /// Everybody may see the default exchange, and nobody can change or bind it.
    pub(crate) fn of_exchange<'a>(&self, operation: Operation, name: &'a str) -> Option<Need<'a>> {
        (!name.is_empty()).then(|| Need {
            access: Access::within(operation, Thing::Exchange, &self.name, name),
            kind: "exchange",
            name,
        })
    }

    fn of_queue<'a>(&self, operation: Operation, name: &'a str) -> Option<Need<'a>> {
        self.of_known_queue(operation, name, self.service.router.image().topology().queue(&self.name, name))
    }

    /// An exclusive queue with a generated name needs no rule, unless one denies it: its connection may do everything, and
    /// whoever was told its name may reply to it, even after it is gone. Such a queue never has a topic. A user whom no rule
    /// allows anything has no use for one, and could only hold memory with it.
    pub(crate) fn of_known_queue<'a>(
        &self,
        operation: Operation,
        name: &'a str,
        queue: Option<&Arc<Queue>>,
    ) -> Option<Need<'a>> {
        let need = self.of_name(operation, name);
        let service = &self.service;
        let is_open =
            |queue: &Arc<Queue>| queue.owner.is_some() && (operation == Write || queue.owner == self.connection);
        let is_denied = |user| {
            let image = service.router.image();
            let from = service.address();
            image.denies(user, from, &need.access) || !image.has_use_for_topics(user, from)
        };
        let is_free = name.starts_with(RESERVED_PREFIX) && queue.is_none_or(is_open);
        (!is_free || service.login().name().is_some_and(is_denied)).then_some(need)
    }

    fn of_name<'a>(&self, operation: Operation, queue: &'a str) -> Need<'a> {
        Need { access: Access::within(operation, Thing::Queue, &self.name, queue), kind: "queue", name: queue }
    }
}

/// What a request with a body is going to do in its virtual host.
#[derive(Debug)]
pub enum Intent<'a> {
    SetPolicy(&'a str),
    DeclareQueue(&'a str),
    DeclareExchange(&'a str),
    Bind(&'a str, Destination),
    Publish(&'a str),
    Get(&'a str),
}
