//! The subscriptions of HTTP endpoints to SNS topics, and the key that signs what they get.
//!
//! Such a subscription leads to a queue of its own, whose worker is a webhook. An endpoint has no login. It proves with a
//! token that it has got the request for a confirmation, and with the id of its subscription that it has got a message.
//!
//! Invariant: an endpoint gets no published message until it has confirmed.

use std::sync::Arc;

use bytes::Bytes;
use highwater_api_core::login::random;
use highwater_api_core::{ApiError, Result};
use highwater_metadata::{Access, Command, Reply, SQS_GROUP, SigningKey, SqsCommand, Webhook};
use highwater_routing::refusal::Refusal;
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{
    Binding, Creator, DEAD_LETTER_QUEUE, Destination, Request, SUBSCRIPTION_ID, no_subscription,
};
use highwater_types::Operation::{Alter, Read, Write};
use highwater_types::{ErrorCode, FeatureLevel, Timestamp, TopicId, TopicName};
use ring::hmac;

use crate::topics::access;
use crate::{NewRecord, SnsTopic, SqsOperations, Subscription};

/// The argument of a subscription that is not confirmed.
const STANDING: &str = "x-standing";
/// The argument of a subscription that only a user can end.
const PROTECTED: &str = "x-protected";
const TOKEN_LIFETIME_MS: u64 = 2 * 86_400_000;
const PARALLEL: u32 = 32;
const TIMEOUT_MS: u64 = 15_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Pending,
    Confirmed,
    /// The endpoint has ended it, and can restore it.
    Left,
}

impl Subscription {
    pub fn standing(&self) -> Standing {
        match self.binding.text(STANDING) {
            None => Standing::Confirmed,
            Some("left") => Standing::Left,
            Some(_) => Standing::Pending,
        }
    }

    /// Returns whether it takes a login to end it.
    pub fn is_protected(&self) -> bool {
        !self.is_of_endpoint() || self.binding.text(PROTECTED).is_some()
    }
}

#[derive(Debug)]
pub struct NewEndpoint {
    /// The URL without a user or a password.
    pub url: String,
    /// The value of the header `Authorization`.
    pub authorization: Option<String>,
    /// The arguments of its binding.
    pub arguments: Table,
}

impl SqsOperations {
    /// Subscribes an endpoint, unless it is subscribed. That takes the same permission as any other webhook.
    pub async fn subscribe_endpoint(
        &self,
        topic: &SnsTopic,
        NewEndpoint { url, authorization, mut arguments }: NewEndpoint,
    ) -> Result<Result<Subscription, Refusal>> {
        let service = &self.0;
        let source = topic.exchange.name.clone();
        let name = format!("sns.{}", service.clock.unique_id().simple());
        let dead_letters = arguments.get(DEAD_LETTER_QUEUE).and_then(Value::as_str).map(str::to_owned);
        let mut needs = vec![access(Read, &source), Access::cluster(Alter)];
        needs.extend(dead_letters.iter().map(|queue| Access::topic(Write, queue)));
        let grant = service.authorize("bind", &needs, &|| format!("webhook:{name}"))?;
        arguments.insert(STANDING, "pending".into());
        arguments.insert(SUBSCRIPTION_ID, service.clock.unique_id().to_string().as_str().into());
        let creator = Creator(service.login().name().map(Into::into));
        let binding =
            Binding { source, destination: Destination::Topic(name.clone()), key: String::new(), arguments, creator };
        let webhook = Webhook {
            topic: TopicName::new(&name)?,
            name,
            group: SQS_GROUP.to_owned(),
            url,
            secret: Bytes::copy_from_slice(&random::<32>()),
            parallel: PARALLEL,
            timeout_ms: TIMEOUT_MS,
            headers: authorization.map(|value| ("authorization".to_owned(), value)).into_iter().collect(),
            earlier_secrets: Vec::new(),
        };
        if let Reply::Refused(refusal) = grant.end(self.add_endpoint(binding, &webhook).await)? {
            return Ok(Err(refusal));
        }
        let image = service.router.image();
        let found = image.subscription_like(&topic.exchange.name, &webhook).and_then(|it| Subscription::of(&image, it));
        let subscription = found.ok_or_else(no_subscription)?;
        if let Some(queue) = subscription.queue() {
            service.until_led(service.partitions_of_topic(queue.topic)).await;
        }
        Ok(Ok(subscription))
    }

    async fn add_endpoint(&self, binding: Binding, webhook: &Webhook) -> Result<Reply> {
        let service = &self.0;
        service.require(FeatureLevel::SEVENTEEN, "the subscription of an HTTP endpoint")?;
        service.webhook_caller()?.check_url(&webhook.url).map_err(ApiError::invalid)?;
        let command = Command::Sqs(SqsCommand::Subscribe { binding, webhook: Arc::new(webhook.clone()) });
        let reply = service.charged_controller().submit(command).await?;
        service.controller.until_applied_everywhere().await;
        Ok(reply)
    }

    /// Returns the operations that need only what an endpoint was sent.
    pub fn endpoints(&self) -> Endpoints {
        Endpoints(SqsOperations(self.0.as_node()))
    }

    /// Checks that the client may keep an endpoint from ending its subscription.
    pub fn check_protection(&self, subscription: &Subscription) -> Result<()> {
        self.0.check("bind", &access(Read, &subscription.binding.source))
    }
}

/// What the node does for HTTP endpoints.
#[derive(Clone, Debug)]
pub struct Endpoints(SqsOperations);

impl Endpoints {
    /// Returns the key of the cluster, if it has one.
    pub fn signing_key(&self) -> Option<Arc<SigningKey>> {
        self.0.0.router.image().signing_key().cloned()
    }

    /// Returns whether all nodes can store such a key.
    pub fn may_sign(&self) -> bool {
        self.0.0.is_at(FeatureLevel::SEVENTEEN)
    }

    /// Gives the cluster a key, unless it has one. Every node serves its certificate afterwards.
    pub async fn ensure_signing_key(&self, key: SigningKey) -> Result<()> {
        let key = Arc::new(key);
        self.0.0.commit_sqs(&|_| Ok(Some(SqsCommand::EnsureSigningKey(Arc::clone(&key))))).await?
    }

    pub fn topic_of(&self, subscription: &Subscription) -> Option<SnsTopic> {
        self.0.existing_topic(&subscription.binding.source)
    }

    /// Returns a token with which the endpoint of a subscription can confirm it for two days.
    pub fn new_token(&self, subscription: &Subscription) -> Option<Vec<u8>> {
        let queue = subscription.queue()?;
        let end = self.0.0.clock.now().plus_ms(TOKEN_LIFETIME_MS);
        let text = [&queue.topic.to_bytes()[..], &end.as_ms().to_be_bytes()].concat();
        Some([&text, hmac::sign(&self.key_of(queue.name.as_str())?, &text).as_ref()].concat())
    }

    /// Returns the subscription of a valid token.
    pub fn by_token(&self, token: &[u8]) -> Option<Subscription> {
        let (topic, rest) = token.split_first_chunk::<16>()?;
        let (end, signature) = rest.split_first_chunk::<8>()?;
        let image = self.0.0.router.image();
        let name = image.sqs_queue_of_topic(TopicId::from_bytes(*topic)).filter(|it| it.is_for_endpoint)?.name.as_str();
        hmac::verify(&self.key_of(name)?, &[&topic[..], end].concat(), signature).ok()?;
        let is_in_time = self.0.0.clock.now() < Timestamp::from_ms(i64::from_be_bytes(*end));
        Subscription::of(&image, image.topology().subscriptions_of(name).next().filter(|_| is_in_time)?)
    }

    /// Returns the subscription of an endpoint.
    pub fn by_id(&self, topic: &str, id: TopicId) -> Option<Subscription> {
        self.0.existing_topic(topic)?.subscription(id).filter(Subscription::is_of_endpoint)
    }

    pub async fn confirm<E: From<Refusal> + From<ApiError>>(
        &self,
        subscription: &Subscription,
        is_protected: bool,
    ) -> Result<(), E> {
        let mut values = Table::from([(STANDING, Value::Void)]);
        if is_protected {
            values.insert(PROTECTED, "true".into());
        }
        self.set(subscription, values).await
    }

    /// Stops the delivery of new messages, unless that takes a login.
    pub async fn leave<E: From<Refusal> + From<ApiError>>(&self, subscription: &Subscription) -> Result<(), E> {
        if subscription.is_protected() {
            let text = "this subscription was confirmed with AuthenticateOnUnsubscribe; end it with a signed request";
            return Err(ApiError::new(ErrorCode::PermissionDenied, text).into());
        }
        self.set(subscription, Table::from([(STANDING, "left".into())])).await
    }

    /// Has a message about its subscription sent to an endpoint, whatever its standing.
    pub async fn tell(&self, subscription: &Subscription, message: NewRecord) -> Result<()> {
        let Some(queue) = subscription.queue().filter(|queue| queue.is_for_endpoint) else { return Ok(()) };
        self.0.0.sqs_store(queue, vec![message], false).await.map(drop)
    }

    async fn set<E: From<Refusal> + From<ApiError>>(
        &self,
        subscription: &Subscription,
        values: Table,
    ) -> Result<(), E> {
        let Binding { source, destination, .. } = &*subscription.binding;
        let request =
            Request::SetArguments { exchange: source.clone(), destination: Some(destination.clone()), values };
        self.0.change_topic(source, request).await.map(drop)
    }

    fn key_of(&self, webhook: &str) -> Option<hmac::Key> {
        Some(hmac::Key::new(hmac::HMAC_SHA256, &self.0.0.router.image().webhook(webhook)?.secret))
    }
}
