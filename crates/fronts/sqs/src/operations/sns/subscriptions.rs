//! The operations on subscriptions. The id in the ARN of one follows from its topic and the id that the service gives it.

use highwater_routing::filter::{POLICY, SCOPE};
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{
    Binding, DEAD_LETTER_QUEUE, Destination, FIFO_SUFFIX, Request, SNS_VHOST, SUBSCRIPTION_ID, no_subscription,
};
use highwater_service::sqs::{ENDPOINT, SnsTopic, Standing, Subscription};
use highwater_types::Operation::{self, Describe, Read, Write};
use highwater_types::{ErrorCode, TopicId, TopicName};
use ring::digest::{SHA256, digest};
use uuid::Uuid;

use super::attributes::{Holder, RAW};
use super::delivery::{self, DELIVERY_POLICY};
use super::{Page, Texts, if_found, invalid};
use crate::operations::redrive::REDRIVE_POLICY;
use crate::operations::{Account, ErrorKind, Result, Sqs};

const OTHER_PROTOCOLS: [&str; 6] = ["email", "email-json", "sms", "application", "lambda", "firehose"];
const DIFFERENT: &str = "Attributes Reason: Subscription already exists with different attributes";

/// The fields that describe a subscription, under Amazon's names.
pub(crate) type Description = [(&'static str, String); 5];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Sqs,
    Http,
    Https,
}

impl Protocol {
    pub(super) const ALL: [Self; 3] = [Self::Sqs, Self::Http, Self::Https];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Sqs => "sqs",
            Self::Http => "http",
            Self::Https => "https",
        }
    }

    pub(super) fn of(subscription: &Subscription) -> Self {
        match subscription.binding.text(ENDPOINT) {
            _ if !subscription.is_of_endpoint() => Self::Sqs,
            Some(url) if url.starts_with("https:") => Self::Https,
            _ => Self::Http,
        }
    }

    fn parse(name: &str) -> Result<Self> {
        Self::ALL.into_iter().find(|protocol| protocol.name() == name).ok_or_else(|| {
            match OTHER_PROTOCOLS.contains(&name) {
                true => {
                    invalid(&format!("Protocol Reason: Highwater does not deliver to {name}; use sqs, http or https"))
                }
                false => invalid(&format!("Amazon SNS does not support this protocol string: {name}")),
            }
        })
    }
}

impl Sqs {
    /// Subscribes a queue or an endpoint, or checks that its subscription has these attributes. Returns the ARN of the
    /// subscription, and whether it waits for a confirmation.
    pub(crate) async fn subscribe(
        &self,
        topic: &str,
        protocol: &str,
        endpoint: &str,
        attributes: &Texts,
    ) -> Result<(String, bool)> {
        let topic = self.permitted_topic("bind", Read, topic)?;
        let subscription = match Protocol::parse(protocol)? {
            Protocol::Sqs => self.subscribe_queue(&topic, endpoint, attributes).await?,
            protocol => self.subscribe_endpoint(&topic, (protocol, endpoint), self.arguments("", attributes)?).await?,
        };
        if !Holder::Subscription.agrees(&subscription.binding.arguments, attributes)? {
            return Err(invalid(DIFFERENT));
        }
        let is_pending = subscription.standing() != Standing::Confirmed;
        if is_pending {
            self.confirmations().ask(&subscription).await?;
        }
        Ok((subscription_arn(&self.account, &subscription), is_pending))
    }

    async fn subscribe_queue(&self, topic: &SnsTopic, endpoint: &str, attributes: &Texts) -> Result<Subscription> {
        let queue = self.account.name_in("sqs", endpoint).filter(|name| TopicName::new(name).is_ok());
        let queue = queue.ok_or_else(|| match endpoint.starts_with("arn:") {
            true => self.invalid_arn("SQS endpoint ARN", endpoint, "a queue"),
            false => invalid("SQS endpoint ARN"),
        })?;
        let mut arguments = self.arguments(queue, attributes)?;
        // A subscription that can be without its queue stores its id.
        let id = match self.service.queue("bind", Write, queue) {
            Ok(queue) => arguments.get(DEAD_LETTER_QUEUE).map(|_| queue.topic),
            Err(error) if error.code == ErrorCode::UnknownTopic => Some(TopicId::new(self.clock.unique_id())),
            Err(error) => return Err(error.into()),
        };
        id.into_iter().for_each(|id| arguments.insert(SUBSCRIPTION_ID, stored_id(id)));
        let (source, destination) = (topic.exchange.name.clone(), Destination::Topic(queue.to_owned()));
        let new = Binding { source, destination, key: String::new(), arguments, creator: Default::default() };
        // The same binding changes nothing, but the client that has made it may still wait for the other nodes.
        let binding = topic.subscription_of(queue).map_or(new, |current| Binding::clone(&current.binding));
        let changed = self.set_binding(binding, true).await;
        // Another client may have subscribed the queue at the same time, with another id.
        let now = self.service.topic("bind", Read, &topic.exchange.name)?.and_then(|it| it.subscription_of(queue));
        // The caller compares its attributes, which are all that such a refusal can be about.
        let is_decided = changed.as_ref().err().is_none_or(|error| error.kind == ErrorKind::InvalidParameterValue);
        match now.filter(|it| !it.is_of_endpoint()) {
            Some(subscription) if is_decided => Ok(subscription),
            _ => changed.and(Err(no_subscription().into())),
        }
    }

    /// Returns the arguments of a new subscription of a queue, or with an empty name of an endpoint.
    fn arguments(&self, queue: &str, attributes: &Texts) -> Result<Table> {
        let mut arguments = Holder::Subscription.arguments(attributes)?;
        let target = attributes.get(REDRIVE_POLICY).map(|text| self.dead_letter_queue(queue, text)).transpose()?;
        target.filter(|it| *it != Value::Void).into_iter().for_each(|it| arguments.insert(DEAD_LETTER_QUEUE, it));
        Ok(arguments)
    }

    /// Returns the name of the target in the redrive policy of a queue's subscription. An empty text is no policy.
    fn dead_letter_queue(&self, queue: &str, text: &str) -> Result<Value> {
        let Ok(policy) = highwater_json::read::<serde_json::Value>(text) else { return Ok(Value::Void) };
        let arn = policy.get("deadLetterTargetArn").and_then(|arn| arn.as_str()).unwrap_or_default();
        let fault = match self.account.name_in("sqs", arn).filter(|name| TopicName::new(name).is_ok()) {
            Some(target) if target.ends_with(FIFO_SUFFIX) || !queue.ends_with(FIFO_SUFFIX) => return Ok(target.into()),
            Some(_) => "must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.",
            None => "deadLetterTargetArn is an invalid arn",
        };
        Err(invalid(&format!("{REDRIVE_POLICY}: {fault}")))
    }

    /// Deletes a subscription, if it exists.
    pub(crate) async fn unsubscribe(&self, arn: &str) -> Result<()> {
        let Some((_, found)) = if_found(self.permitted_subscription("unbind", Read, arn))? else { return Ok(()) };
        self.set_binding(Binding::clone(&found.binding), false).await
    }

    /// Lists the subscriptions of one topic or of all, as far as the client may see both the topic and the receiver.
    pub(crate) fn list_subscriptions(&self, topic: Option<&str>, token: Option<&str>) -> Result<Page<Description>> {
        let action = "list_subscriptions";
        let topics = match topic {
            Some(arn) => vec![self.permitted_topic(action, Describe, arn)?],
            None => self.service.topics(action)?,
        };
        // A space sorts before every character of a name.
        let placed = |it: Subscription| (format!("{} {}", it.binding.source, it.binding.destination.name()), it);
        Page::of(topics.iter().flat_map(SnsTopic::subscriptions).map(placed), token, |subscription| {
            let arn = match subscription.standing() {
                Standing::Confirmed => subscription_arn(&self.account, &subscription),
                Standing::Pending => "PendingConfirmation".to_owned(),
                Standing::Left => "Deleted".to_owned(),
            };
            self.service.sees(&subscription).then(|| self.described(&subscription, arn))
        })
    }

    pub(crate) fn subscription_attributes(&self, arn: &str) -> Result<Texts> {
        let action = "get_subscription_attributes";
        let (topic, subscription) = self.permitted_subscription(action, Describe, arn)?;
        self.service.check_sight(action, &subscription)?;
        let Binding { arguments, creator, .. } = &*subscription.binding;
        let confirmed = [
            ("PendingConfirmation", (subscription.standing() == Standing::Pending).to_string()),
            ("ConfirmationWasAuthenticated", subscription.is_protected().to_string()),
            ("SubscriptionPrincipal", self.account.principal(Some(creator.0.as_deref().unwrap_or("anonymous")))),
        ];
        let computed = self.described(&subscription, subscription_arn(&self.account, &subscription));
        let mut stored = Holder::Subscription.shown(arguments, &[RAW, SCOPE]);
        stored.retain(|name, _| name != SCOPE || arguments.get(POLICY).is_some());
        if subscription.is_of_endpoint() {
            let effective = delivery::effective(&topic.exchange.arguments, arguments).to_string();
            stored.insert("EffectiveDeliveryPolicy".to_owned(), effective);
            stored
                .entry(DELIVERY_POLICY.to_owned())
                .and_modify(|it| *it = delivery::of_subscription(arguments).to_string());
        }
        Ok(computed.into_iter().chain(confirmed).map(|(name, text)| (name.to_owned(), text)).chain(stored).collect())
    }

    /// Sets an attribute of a subscription. An empty text removes it.
    pub(crate) async fn set_subscription_attribute(&self, arn: &str, name: &str, text: &str) -> Result<()> {
        let (_, Subscription { binding, id, .. }) = self.permitted_subscription("bind", Read, arn)?;
        let (exchange, destination) = (binding.source.clone(), Some(binding.destination.clone()));
        let mut values = Table::from([(name, Holder::Subscription.checked(name, text)?)]);
        if name == REDRIVE_POLICY {
            values.insert(DEAD_LETTER_QUEUE, self.dead_letter_queue(binding.destination.name(), text)?);
            values.insert(SUBSCRIPTION_ID, stored_id(id));
        }
        self.change_topic(&binding.source, Request::SetArguments { exchange, destination, values }).await.map(drop)
    }

    /// Returns the subscription with an ARN, if the client may do something to its topic.
    fn permitted_subscription(
        &self,
        action: &'static str,
        operation: Operation,
        arn: &str,
    ) -> Result<(SnsTopic, Subscription)> {
        let (topic, id) = parse_arn(&self.account, arn).ok_or_else(|| match arn.split(':').count() {
            6 => invalid("SubscriptionId"),
            _ => self.invalid_arn("SubscriptionArn", arn, "a subscription"),
        })?;
        let topic = self.service.topic(action, operation, topic)?.ok_or_else(no_subscription)?;
        let subscription = topic.subscription(id).ok_or_else(no_subscription)?;
        Ok((topic, subscription))
    }

    async fn set_binding(&self, binding: Binding, is_bound: bool) -> Result<()> {
        let topic = binding.source.clone();
        self.change_topic(&topic, Request::SetBinding { vhost: SNS_VHOST.to_owned(), binding, is_bound })
            .await
            .map(drop)
    }

    fn described(&self, subscription: &Subscription, arn: String) -> Description {
        let (binding, protocol) = (&subscription.binding, Protocol::of(subscription));
        let endpoint = match protocol {
            Protocol::Sqs => self.account.arn("sqs", binding.destination.name()),
            Protocol::Http | Protocol::Https => binding.text(ENDPOINT).unwrap_or_default().to_owned(),
        };
        [
            ("SubscriptionArn", arn),
            ("TopicArn", self.account.arn("sns", &binding.source)),
            ("Endpoint", endpoint),
            ("Protocol", protocol.name().to_owned()),
            ("Owner", self.account.id.to_string()),
        ]
    }
}

pub(super) fn subscription_arn(account: &Account, Subscription { binding, id, .. }: &Subscription) -> String {
    account.arn("sns", &format!("{}:{}", binding.source, mixed(&binding.source, id.to_bytes())))
}

/// Returns the topic and the id of a subscription.
pub(super) fn parse_arn<'a>(account: &Account, arn: &'a str) -> Option<(&'a str, TopicId)> {
    let (topic, id) = account.name_in("sns", arn)?.split_once(':')?;
    Some((topic, TopicId::new(mixed(topic, Uuid::try_parse(id).ok()?.into_bytes()))))
}

fn stored_id(id: TopicId) -> Value {
    Uuid::from_bytes(id.to_bytes()).to_string().as_str().into()
}

/// Turns the id of a subscription into that in its ARN, and back. So a queue has another one with each topic.
fn mixed(topic: &str, mut id: [u8; 16]) -> Uuid {
    id.iter_mut().zip(digest(&SHA256, topic.as_bytes()).as_ref()).for_each(|(byte, mask)| *byte ^= mask);
    Uuid::from_bytes(id)
}
