//! The operations on subscriptions. The id of one follows from its topic and its queue, and leads back to that queue.

use std::sync::Arc;

use highwater_routing::filter::{POLICY, SCOPE};
use highwater_routing::table::Table;
use highwater_routing::topology::{Binding, Destination, FIFO_SUFFIX, Request, SNS_VHOST, no_subscription};
use highwater_service::sqs::{SnsTopic, SqsQueue};
use highwater_types::Operation::{self, Describe, Read, Write};
use highwater_types::{ErrorCode, TopicId, TopicName};
use ring::digest::{SHA256, digest};
use uuid::Uuid;

use super::attributes::{Holder, RAW};
use super::{Page, Texts, if_found, invalid};
use crate::operations::redrive::REDRIVE_POLICY;
use crate::operations::{Result, Sqs};

/// The protocol of every subscription.
pub(super) const PROTOCOL: &str = "sqs";
const OTHER_PROTOCOLS: [&str; 8] = ["http", "https", "email", "email-json", "sms", "application", "lambda", "firehose"];

/// The fields that describe a subscription, under Amazon's names.
pub(crate) type Subscription = [(&'static str, String); 5];

impl Sqs {
    /// Subscribes a queue, or checks that its subscription has these attributes. Returns the ARN of the subscription.
    pub(crate) async fn subscribe(
        &self,
        topic: &str,
        protocol: &str,
        endpoint: &str,
        attributes: &Texts,
    ) -> Result<String> {
        let topic = self.permitted_topic("bind", Read, topic)?;
        if protocol != PROTOCOL && !OTHER_PROTOCOLS.contains(&protocol) {
            return Err(invalid(&format!("Amazon SNS does not support this protocol string: {protocol}")));
        } else if protocol != PROTOCOL {
            return Err(invalid(&format!("Protocol Reason: Highwater does not deliver to {protocol}; use {PROTOCOL}")));
        }
        let queue = self.account.name_in("sqs", endpoint).filter(|name| TopicName::new(name).is_ok());
        let queue = queue.ok_or_else(|| match endpoint.starts_with("arn:") {
            true => self.invalid_arn("SQS endpoint ARN", endpoint, "a queue"),
            false => invalid("SQS endpoint ARN"),
        })?;
        let (destination, arguments) =
            (Destination::Topic(queue.to_owned()), Holder::Subscription.arguments(attributes)?);
        attributes.get(REDRIVE_POLICY).into_iter().try_for_each(|text| check_redrive(queue, text))?;
        let id = self.service.queue("bind", Write, queue).map(|queue| queue.topic);
        let id =
            id.map(Some).or_else(|error| if error.code == ErrorCode::UnknownTopic { Ok(None) } else { Err(error) })?;
        let binding = Binding {
            source: topic.exchange.name.clone(),
            destination,
            key: String::new(),
            arguments,
            creator: Default::default(),
        };
        match id.and_then(|id| topic.subscription(id)) {
            // This changes nothing, but the client that has made the subscription may still wait for the other nodes.
            Some((current, _)) if Holder::Subscription.agrees(&current.arguments, attributes)? => {
                self.set_binding(current, true).await?
            }
            _ => self.set_binding(&binding, true).await?,
        }
        Ok(self.subscription_arn(&binding, id.ok_or_else(no_subscription)?))
    }

    /// Deletes a subscription, if it exists.
    pub(crate) async fn unsubscribe(&self, arn: &str) -> Result<()> {
        let Some(binding) = if_found(self.permitted_subscription("unbind", Read, arn))? else { return Ok(()) };
        self.set_binding(&binding, false).await
    }

    /// Lists the subscriptions of one topic or of all, as far as the client may see both the topic and the queue.
    pub(crate) fn list_subscriptions(&self, topic: Option<&str>, token: Option<&str>) -> Result<Page<Subscription>> {
        let action = "list_subscriptions";
        let topics = match topic {
            Some(arn) => vec![self.permitted_topic(action, Describe, arn)?],
            None => self.service.topics(action)?,
        };
        let bindings = topics.iter().flat_map(SnsTopic::subscriptions);
        // A space sorts before every character of a name.
        Page::of(bindings.map(|it| (format!("{} {}", it.0.source, it.1.name), it)), token, |(binding, queue)| {
            self.service.sees(queue).then(|| self.described(binding, queue))
        })
    }

    pub(crate) fn subscription_attributes(&self, arn: &str) -> Result<Texts> {
        let action = "get_subscription_attributes";
        let binding = self.permitted_subscription(action, Describe, arn)?;
        let queue = self.service.queue(action, Describe, binding.destination.name())?;
        let confirmed = [
            ("PendingConfirmation", "false".to_owned()),
            ("ConfirmationWasAuthenticated", "true".to_owned()),
            ("SubscriptionPrincipal", self.account.principal(binding.creator.0.as_deref())),
        ];
        let computed = self.described(&binding, &queue).into_iter().chain(confirmed);
        let mut stored = Holder::Subscription.shown(&binding.arguments, &[RAW, SCOPE]);
        stored.retain(|name, _| name != SCOPE || binding.arguments.get(POLICY).is_some());
        Ok(computed.map(|(name, text)| (name.to_owned(), text)).chain(stored).collect())
    }

    /// Sets an attribute of a subscription. An empty text removes it.
    pub(crate) async fn set_subscription_attribute(&self, arn: &str, name: &str, text: &str) -> Result<()> {
        let binding = self.permitted_subscription("bind", Read, arn)?;
        let (exchange, destination) = (binding.source.clone(), Some(binding.destination.clone()));
        let values = Table::from([(name, Holder::Subscription.checked(name, text)?)]);
        if name == REDRIVE_POLICY {
            check_redrive(binding.destination.name(), text)?;
        }
        self.change_topic(&binding.source, Request::SetArguments { exchange, destination, values }).await.map(drop)
    }

    /// Returns the subscription with an ARN, if the client may do something to its topic.
    fn permitted_subscription(&self, action: &'static str, operation: Operation, arn: &str) -> Result<Arc<Binding>> {
        let parts = self.account.name_in("sns", arn).and_then(|name| name.split_once(':'));
        let parts = parts.and_then(|(topic, id)| Some((topic, Uuid::try_parse(id).ok()?)));
        let (topic, id) = parts.ok_or_else(|| match arn.split(':').count() {
            6 => invalid("SubscriptionId"),
            _ => self.invalid_arn("SubscriptionArn", arn, "a subscription"),
        })?;
        let found = self.service.topic(action, operation, topic)?.ok_or_else(no_subscription)?;
        Ok(Arc::clone(found.subscription(TopicId::new(mixed(topic, id.into_bytes()))).ok_or_else(no_subscription)?.0))
    }

    async fn set_binding(&self, binding: &Binding, is_bound: bool) -> Result<()> {
        let request = Request::SetBinding { vhost: SNS_VHOST.to_owned(), binding: binding.clone(), is_bound };
        self.change_topic(&binding.source, request).await.map(drop)
    }

    fn subscription_arn(&self, Binding { source, .. }: &Binding, queue: TopicId) -> String {
        self.account.arn("sns", &format!("{source}:{}", mixed(source, queue.to_bytes())))
    }

    fn described(&self, binding: &Binding, queue: &SqsQueue) -> Subscription {
        [
            ("SubscriptionArn", self.subscription_arn(binding, queue.topic)),
            ("TopicArn", self.account.arn("sns", &binding.source)),
            ("Endpoint", self.account.arn("sqs", binding.destination.name())),
            ("Protocol", PROTOCOL.to_owned()),
            ("Owner", self.account.id.to_string()),
        ]
    }
}

/// Checks the target in the redrive policy of a queue's subscription. An empty text is no policy.
fn check_redrive(queue: &str, text: &str) -> Result<()> {
    let Ok(policy) = text.parse::<serde_json::Value>() else { return Ok(()) };
    let arn = policy.get("deadLetterTargetArn").and_then(|arn| arn.as_str()).unwrap_or_default();
    let fault = match arn.split(':').collect::<Vec<_>>()[..] {
        ["arn", _, "sqs", _, _, target] if target.ends_with(FIFO_SUFFIX) || !queue.ends_with(FIFO_SUFFIX) => {
            return Ok(());
        }
        ["arn", _, "sqs", _, _, _] => "must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.",
        _ => "deadLetterTargetArn is an invalid arn",
    };
    Err(invalid(&format!("{REDRIVE_POLICY}: {fault}")))
}

/// Turns the id of a queue's topic into that of its subscription to an SNS topic, and back.
fn mixed(topic: &str, mut id: [u8; 16]) -> Uuid {
    id.iter_mut().zip(digest(&SHA256, topic.as_bytes()).as_ref()).for_each(|(byte, mask)| *byte ^= mask);
    Uuid::from_bytes(id)
}
