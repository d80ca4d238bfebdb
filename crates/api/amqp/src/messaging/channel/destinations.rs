//! The destinations of JMS, which nobody declares. A queue is made at its first use. A topic is a routing key of one exchange,
//! and each subscription is a queue that is bound with that key.

use highwater_api_topology::Intent;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::selector::{Dialect, JMS_SELECTOR, NO_LOCAL, Selector};
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{
    Binding, Creator, DeclareQueue, Destination, QueueKind, RESERVED_PREFIX, no_exchange, no_queue,
};
use highwater_types::Operation;

use super::{Channel, replies};
use crate::messaging::Result;

/// The exchange of all topics.
pub const TOPICS: &str = "amq.topic";
/// The queue that gets a message after [`DELIVERIES_MAX`] failed deliveries, as in Artemis.
const DEAD_LETTERS: &str = "DLQ";
const DELIVERIES_MAX: i64 = 10;
/// The argument of a subscription's queue that names its topic.
const TOPIC: &str = "x-jms-topic";
/// The same for whether it is shared.
const SHARED: &str = "x-jms-shared";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicSubscription {
    pub topic: String,
    pub selector: Option<String>,
    /// The container whose messages it leaves out.
    pub no_local: Option<String>,
    /// `None` for the subscription of one consumer, which ends with it.
    pub sharing: Option<Sharing>,
}

/// How consumers find a subscription that has a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sharing {
    /// The client id within which the name is unique; empty if it is global.
    pub client: String,
    pub name: String,
    /// False if it ends with its last consumer.
    pub is_durable: bool,
    /// False if it may have only one consumer.
    pub is_shared: bool,
}

impl Sharing {
    pub fn queue(&self) -> String {
        let kind = if self.is_durable { "durable" } else { "shared" };
        format!("jms.{kind}.{}:{}", self.client.replace('%', "%25").replace(':', "%3A"), self.name)
    }
}

impl TopicSubscription {
    fn binding_arguments(&self) -> Table {
        let given = [(JMS_SELECTOR, &self.selector), (NO_LOCAL, &self.no_local)];
        given.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text.as_deref()?.into()))).collect()
    }
}

impl Channel {
    /// Checks that the client may publish to an exchange, and that this exists, as well as the queue of the default exchange.
    /// Without a key, each message brings its own.
    pub fn check_target(&self, exchange: &str, key: Option<&str>) -> Result<()> {
        let vhost = self.connection.virtual_host();
        match key {
            Some(key) => vhost.check_publish(exchange, key, None)?,
            None => vhost.check_intent(&Intent::Publish(exchange))?,
        }
        if self.service.router.image().topology().exchange(vhost.name(), exchange).is_none() {
            return Err(no_exchange(vhost.name(), exchange));
        }
        match key {
            Some(queue) if exchange.is_empty() && !self.has_queue(queue) && !replies::is_reply_queue(queue) => {
                Err(no_queue(vhost.name(), queue))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether using a queue with this name would make it.
    pub fn would_make_queue(&self, name: &str) -> bool {
        !name.starts_with(RESERVED_PREFIX) && !self.has_queue(name)
    }

    /// Makes a durable queue for a client that is going to use it so, unless it exists.
    pub async fn make_queue(&mut self, name: &str, purpose: Operation) -> Result<()> {
        if !self.would_make_queue(name) {
            return Ok(());
        }
        let vhost = self.connection.virtual_host();
        if purpose == Operation::Write {
            vhost.check_publish("", name, None)?;
        } else if let Err(refusal) = vhost.queue_for("consume", purpose, name)
            && refusal.kind != RefusalKind::NotFound
        {
            return Err(refusal);
        }
        self.make_durable(name, Table::default()).await
    }

    /// Makes a queue in memory that only this connection consumes, and returns its name.
    pub async fn make_temporary_queue(&mut self, ends_with_consumer: bool) -> Result<String> {
        let arguments = with_priorities(Table::default());
        let declare =
            DeclareQueue { is_exclusive: true, is_auto_delete: ends_with_consumer, arguments, ..Default::default() };
        Ok(self.declare_queue(declare).await?.0.name.clone())
    }

    /// Returns a name that no other topic has. A topic has no state, so nothing has to be deleted later.
    pub fn name_temporary_topic(&self) -> String {
        format!("{RESERVED_PREFIX}gen-{}", self.service.clock.unique_id().simple())
    }

    /// Makes or finds the queue of a subscription, and returns its name. One with other terms is replaced by an empty one.
    pub async fn subscribe_to_topic(&mut self, subscription: &TopicSubscription) -> Result<String> {
        if let Some(Err(reason)) = subscription.selector.as_ref().map(|text| Selector::parse(text, Dialect::Jms)) {
            return Err(Refusal::new(RefusalKind::PreconditionFailed, reason));
        }
        let (queue, is_new) = match &subscription.sharing {
            Some(sharing) => (sharing.queue(), self.make_named(subscription, sharing).await?),
            None => (self.make_temporary_queue(true).await?, true),
        };
        // Also for an existing queue, because the node that made it may have failed before this step.
        let binding = Binding {
            source: TOPICS.to_owned(),
            destination: Destination::Queue(queue.clone()),
            key: subscription.topic.clone(),
            arguments: subscription.binding_arguments(),
            creator: Creator::default(),
        };
        let bound = self.connection.virtual_host().bind(binding).await;
        if is_new && bound.as_ref().is_err_and(|refusal| refusal.kind != RefusalKind::Unavailable) {
            let _may_lack_the_permission = self.delete_queue(&queue, true, true).await;
        }
        bound.map(|()| queue)
    }

    /// Returns the subscription with a name.
    pub fn find_subscription(&self, sharing: &Sharing) -> Result<TopicSubscription> {
        let queue = self.connection.virtual_host().queue_for("consume", Operation::Read, &sharing.queue())?;
        let text = |name| queue.arguments.get(name).and_then(Value::as_str).map(str::to_owned);
        Ok(TopicSubscription {
            topic: text(TOPIC)
                .ok_or_else(|| Refusal::new(RefusalKind::Locked, format!("{queue} is no subscription")))?,
            selector: text(JMS_SELECTOR),
            no_local: text(NO_LOCAL),
            sharing: Some(Sharing { is_shared: queue.arguments.get(SHARED).is_some(), ..sharing.clone() }),
        })
    }

    /// Returns whether the queue is new.
    async fn make_named(&mut self, subscription: &TopicSubscription, sharing: &Sharing) -> Result<bool> {
        let name = sharing.queue();
        self.connection.virtual_host().check_intent(&Intent::Bind(TOPICS, Destination::Queue(name.clone())))?;
        match self.find_subscription(sharing) {
            Ok(stored) if stored == *subscription && sharing.is_durable => return Ok(false),
            Ok(stored) if stored.sharing != subscription.sharing => {
                let text = format!(
                    "the subscription '{}' cannot change whether it is shared; unsubscribe first",
                    sharing.name
                );
                return Err(Refusal::new(RefusalKind::Locked, text));
            }
            Ok(stored) if stored != *subscription => _ = self.delete_queue(&name, true, false).await?,
            Err(refusal) if refusal.kind != RefusalKind::NotFound => return Err(refusal),
            _ => {}
        }
        let is_new = !self.has_queue(&name);
        let mut arguments = subscription.binding_arguments();
        arguments.insert(TOPIC, subscription.topic.as_str().into());
        if sharing.is_shared {
            arguments.insert(SHARED, Value::Bool(true));
        }
        if sharing.is_durable {
            self.make_durable(&name, arguments).await?;
        } else {
            // For an existing one, this waits if it is just ending with its last consumer.
            let declare = DeclareQueue {
                name,
                is_auto_delete: true,
                arguments: with_priorities(arguments),
                ..Default::default()
            };
            self.declare_queue(declare).await?;
        }
        if self.find_subscription(sharing)? != *subscription {
            let text = format!("another consumer has just made the subscription '{}' with other terms", sharing.name);
            return Err(Refusal::new(RefusalKind::Locked, text));
        }
        Ok(is_new)
    }

    async fn make_durable(&mut self, name: &str, mut arguments: Table) -> Result<()> {
        // Failures are counted only where they have a limit.
        let unlimited = Table::from([("x-queue-type", "quorum".into()), ("x-delivery-limit", Value::U32(u32::MAX))]);
        unlimited.iter().for_each(|(name, value)| arguments.insert(name, value.clone()));
        if name != DEAD_LETTERS && self.may_dead_letter(name) {
            self.connection.virtual_host().check_intent(&Intent::DeclareQueue(name))?;
            self.declare_if_missing(DEAD_LETTERS, unlimited).await?;
            self.add_dead_lettering(name, &mut arguments);
        }
        self.declare_if_missing(name, arguments).await
    }

    /// Leaves out what a policy sets, because arguments would win over it.
    fn add_dead_lettering(&self, name: &str, arguments: &mut Table) {
        let image = self.service.router.image();
        let applied = image.topology().applied(self.connection.virtual_host().name(), name, Some(QueueKind::Quorum));
        let is_set = |key| applied.policy.as_ref().is_some_and(|policy| policy.definition.get(key).is_some());
        for (key, value) in [
            ("delivery-limit", Value::I64(DELIVERIES_MAX - 1)),
            ("dead-letter-exchange", "".into()),
            ("dead-letter-routing-key", DEAD_LETTERS.into()),
            ("dead-letter-strategy", "at-least-once".into()),
            ("overflow", "reject-publish".into()),
        ] {
            let has_other_target = key == "dead-letter-routing-key" && is_set("dead-letter-exchange");
            if !is_set(key) && !has_other_target {
                arguments.insert(&format!("x-{key}"), value);
            }
        }
    }

    async fn declare_if_missing(&mut self, name: &str, arguments: Table) -> Result<()> {
        if self.has_queue(name) {
            return Ok(());
        }
        let declare = DeclareQueue { name: name.to_owned(), is_durable: true, arguments, ..DeclareQueue::default() };
        match self.declare_queue(declare).await {
            // Another client has made it meanwhile, with other arguments.
            Err(refusal) if refusal.kind == RefusalKind::PreconditionFailed && self.has_queue(name) => Ok(()),
            declared => declared.map(drop),
        }
    }

    fn may_dead_letter(&self, from: &str) -> bool {
        let vhost = self.connection.virtual_host();
        let may =
            |operation, queue| vhost.queue_access(operation, queue).is_none_or(|access| self.service.may(&access));
        let can_exist = self.has_queue(DEAD_LETTERS) || may(Operation::Create, DEAD_LETTERS);
        can_exist && may(Operation::Write, DEAD_LETTERS) && may(Operation::Read, from)
    }

    fn has_queue(&self, name: &str) -> bool {
        self.service.router.image().topology().queue(self.connection.virtual_host().name(), name).is_some()
    }
}

/// The default type of a virtual host must not apply to a queue in memory.
fn with_priorities(mut arguments: Table) -> Table {
    arguments.insert("x-queue-type", "classic".into());
    arguments.insert("x-max-priority", Value::U8(9));
    arguments
}
