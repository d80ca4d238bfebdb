//! The operations on subscriptions. The id of one follows from its topic and its queue, and leads back to that queue.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_metadata::Access;
use highwater_routing::filter::{POLICY, SCOPE};
use highwater_routing::table::Table;
use highwater_routing::topology::{Binding, Destination, Request, SNS_VHOST, no_subscription};
use highwater_types::Operation::{self, Describe, Read, Write};
use highwater_types::{TopicId, TopicName};
use ring::digest::{SHA256, digest};
use uuid::Uuid;

use super::attributes::{Holder, RAW};
use super::{Page, Texts, access, if_found, invalid};
use crate::sqs::{Result, Sqs};

/// The protocol of every subscription.
pub(super) const PROTOCOL: &str = "sqs";

/// The fields that describe a subscription, under Amazon's names.
pub type Subscription = [(&'static str, String); 5];

impl Sqs {
    /// Subscribes a queue, or checks that its subscription has these attributes. Returns the ARN of the subscription.
    pub fn subscribe<'a>(
        &'a self,
        topic: &'a str,
        protocol: &'a str,
        endpoint: &'a str,
        attributes: &'a Texts,
    ) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            let topic = self.permitted_topic("bind", Read, topic)?;
            if protocol != PROTOCOL {
                return Err(invalid(&format!(
                    "Protocol Reason: Highwater does not deliver to {protocol}; use {PROTOCOL}"
                )));
            }
            let queue = self.account.name_in("sqs", endpoint).filter(|name| TopicName::new(name).is_ok());
            let queue = queue.ok_or_else(|| self.invalid_arn("SQS endpoint ARN", "a queue"))?;
            let (destination, arguments) =
                (Destination::Topic(queue.to_owned()), Holder::Subscription.arguments(attributes)?);
            self.service.check("bind", &Access::topic(Write, queue))?;
            let current = self.service.router.image().topology().subscription(&topic.name, queue).cloned();
            let binding = Binding {
                source: topic.name.clone(),
                destination,
                key: String::new(),
                arguments,
                creator: Default::default(),
            };
            match current {
                // The client that has made the subscription may still wait for the other nodes.
                Some(current) if Holder::Subscription.agrees(&current.arguments, attributes)? => {
                    self.service.controller.until_applied_everywhere().await;
                }
                _ => self.set_binding(&binding, true).await?,
            }
            Ok(self.subscription_arn(&binding).ok_or_else(no_subscription)?)
        })
    }

    /// Deletes a subscription, if it exists.
    pub fn unsubscribe<'a>(&'a self, arn: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let Some(binding) = if_found(self.permitted_subscription("unbind", Read, arn))? else { return Ok(()) };
            self.set_binding(&binding, false).await
        })
    }

    /// Lists the subscriptions of one topic or of all, as far as the client may see both the topic and the queue.
    pub fn list_subscriptions(&self, topic: Option<&str>, token: Option<&str>) -> Result<Page<Subscription>> {
        let (action, image) = ("list_subscriptions", self.service.router.image());
        self.service.check_contact(action)?;
        let topic = topic.map(|arn| self.permitted_topic(action, Describe, arn)).transpose()?;
        let topics = topic.as_deref().map_or_else(|| image.topology().exchanges(SNS_VHOST).collect(), |one| vec![one]);
        let bindings = topics.into_iter().flat_map(|topic| image.topology().subscriptions(&topic.name));
        // A space sorts before every character of a name.
        Page::of(bindings.map(|it| (format!("{} {}", it.source, it.destination.name()), it)), token, |binding| {
            let needs = [access(Describe, &binding.source), Access::topic(Describe, binding.destination.name())];
            needs.iter().all(|need| self.service.may(need)).then(|| self.described(binding))?
        })
    }

    pub fn subscription_attributes(&self, arn: &str) -> Result<Texts> {
        let action = "get_subscription_attributes";
        let binding = self.permitted_subscription(action, Describe, arn)?;
        self.service.check(action, &Access::topic(Describe, binding.destination.name()))?;
        let always: &[_] = if binding.arguments.get(POLICY).is_some() { &[RAW, SCOPE] } else { &[RAW] };
        let confirmed =
            [("PendingConfirmation", "false".to_owned()), ("ConfirmationWasAuthenticated", "true".to_owned())];
        let computed = self.described(&binding).ok_or_else(no_subscription)?.into_iter().chain(confirmed);
        let stored = Holder::Subscription.shown(&binding.arguments, always);
        Ok(computed.map(|(name, text)| (name.to_owned(), text)).chain(stored).collect())
    }

    /// Sets an attribute of a subscription. An empty text removes it.
    pub fn set_subscription_attribute<'a>(
        &'a self,
        arn: &'a str,
        name: &'a str,
        text: &'a str,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let binding = self.permitted_subscription("bind", Read, arn)?;
            let (exchange, destination) = (binding.source.clone(), Some(binding.destination.clone()));
            let values = Table::from([(name, Holder::Subscription.checked(name, text)?)]);
            self.change_topology(Request::SetArguments { exchange, destination, values }).await
        })
    }

    /// Returns the subscription with an ARN, if the client may do something to its topic.
    fn permitted_subscription(&self, action: &'static str, operation: Operation, arn: &str) -> Result<Arc<Binding>> {
        let parts = self.account.name_in("sns", arn).and_then(|name| name.split_once(':'));
        let parts = parts.and_then(|(topic, id)| Some((topic, Uuid::try_parse(id).ok()?)));
        let (topic, id) = parts.ok_or_else(|| self.invalid_arn("SubscriptionArn", "a subscription"))?;
        self.service.check(action, &access(operation, topic))?;
        let image = self.service.router.image();
        let queue = image.sqs_queue_of_topic(TopicId::new(mixed(topic, id.into_bytes())));
        let binding = queue.and_then(|queue| image.topology().subscription(topic, queue.name.as_str()));
        Ok(binding.cloned().ok_or_else(no_subscription)?)
    }

    fn set_binding(&self, binding: &Binding, is_bound: bool) -> BoxFuture<'_, Result<()>> {
        self.change_topology(Request::SetBinding { vhost: SNS_VHOST.to_owned(), binding: binding.clone(), is_bound })
    }

    /// Returns `None` if the queue is deleted.
    fn subscription_arn(&self, Binding { source, destination, .. }: &Binding) -> Option<String> {
        let id = mixed(source, self.service.sqs_queue(destination.name()).ok()?.topic.to_bytes());
        Some(self.account.arn("sns", &format!("{source}:{id}")))
    }

    fn described(&self, binding: &Binding) -> Option<Subscription> {
        Some([
            ("SubscriptionArn", self.subscription_arn(binding)?),
            ("TopicArn", self.account.arn("sns", &binding.source)),
            ("Endpoint", self.account.arn("sqs", binding.destination.name())),
            ("Protocol", PROTOCOL.to_owned()),
            ("Owner", self.account.id.to_string()),
        ])
    }
}

/// Turns the id of a queue's topic into that of its subscription to an SNS topic, and back.
fn mixed(topic: &str, mut id: [u8; 16]) -> Uuid {
    id.iter_mut().zip(digest(&SHA256, topic.as_bytes()).as_ref()).for_each(|(byte, mask)| *byte ^= mask);
    Uuid::from_bytes(id)
}
