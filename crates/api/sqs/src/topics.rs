//! The exchanges that are SNS topics, and the copies of their messages.
//!
//! Invariant: a topic stores nothing. A publish is answered when every queue that it is routed to has synced its copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use highwater_api_core::{ApiError, Budget, Result};
use highwater_api_log::produce::plain::bytes_at_most;
use highwater_api_topology::Declarations;
use highwater_metadata::{Access, MetadataImage, SqsQueue, Thing};
use highwater_proto::v1;
use highwater_routing::filter::{Content, POLICY};
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{Binding, Exchange, Request, SNS_VHOST, SUBSCRIPTION_ID};
use highwater_runtime::admission::{ByteBudget, Holder};
use highwater_types::{ErrorCode, Operation, TopicId, TopicName};
use uuid::Uuid;

use crate::{NewRecord, SqsOperations, SqsService, Standing};

/// The most queues that store their copies at a time, and the size that these copies should not exceed together.
const QUEUES_AT_ONCE_MAX: usize = 64;
const BYTES_AT_ONCE_MAX: usize = 4 << 20;
/// The most bytes that JSON makes of one, and about what an envelope and its headers add.
const ESCAPED_BYTES_MAX: usize = 6;
const ENVELOPE_BYTES: usize = 4 << 10;
/// A copy exists as a record and in a batch.
const FORMS_OF_COPY: usize = 2;
/// The work above which filtering could hold up an async thread: the bytes of the messages, for each subscription and each
/// [`CONDITION_BYTES`] of its policy.
const INLINE_WORK_MAX: usize = 64 << 10;
const CONDITION_BYTES: usize = 32;

/// A topic with its subscriptions.
#[derive(Clone, Debug)]
pub struct SnsTopic {
    pub exchange: Arc<Exchange>,
    image: Arc<MetadataImage>,
    service: SqsService,
}

/// A queue or an HTTP endpoint that gets the messages of a topic.
#[derive(Clone, Debug)]
pub struct Subscription {
    pub binding: Arc<Binding>,
    /// Tells it from the other subscriptions of its topic.
    pub id: TopicId,
    /// `None` while the queue does not exist.
    queue: Option<Arc<SqsQueue>>,
}

/// The subscriptions that select messages, each with these in their order.
pub type Routed<M> = Vec<(Subscription, Vec<Arc<M>>)>;
type Copier<'a, M> = &'a (dyn Fn(&M, &Subscription, &SqsQueue) -> NewRecord + Sync);

impl Subscription {
    pub(crate) fn of(image: &MetadataImage, binding: &Arc<Binding>) -> Option<Self> {
        let name = binding.destination.name();
        let stored = binding.text(SUBSCRIPTION_ID).and_then(|id| Uuid::try_parse(id).ok()).map(TopicId::new);
        let id = stored.or_else(|| Some(image.topic(&TopicName::new(name).ok()?)?.id))?;
        Some(Self { binding: Arc::clone(binding), id, queue: image.sqs_queue(name).cloned() })
    }

    pub fn is_of_endpoint(&self) -> bool {
        self.queue.as_ref().is_some_and(|queue| queue.is_for_endpoint)
    }

    pub(crate) const fn queue(&self) -> Option<&Arc<SqsQueue>> {
        self.queue.as_ref()
    }
}

impl SnsTopic {
    /// Returns the subscriptions, sorted by queue.
    pub fn subscriptions(&self) -> impl Iterator<Item = Subscription> {
        let bindings = self.image.topology().subscriptions(&self.exchange.name);
        bindings.filter_map(|binding| Subscription::of(&self.image, binding))
    }

    pub fn subscription(&self, id: TopicId) -> Option<Subscription> {
        let of_topic = self.image.topic_by_id(id).and_then(|topic| self.subscription_of(topic.name.as_str()));
        of_topic.into_iter().chain(self.subscriptions()).find(|subscription| subscription.id == id)
    }

    pub fn subscription_of(&self, queue: &str) -> Option<Subscription> {
        Subscription::of(&self.image, self.image.topology().subscription(&self.exchange.name, queue)?)
    }

    /// Finds the confirmed subscriptions that select each of these messages, which have so many bytes together.
    pub async fn route<M: Send + Sync + 'static>(
        &self,
        (messages, bytes): (&[Arc<M>], usize),
        content: impl Fn(&M) -> Content<'_> + Send + 'static,
    ) -> Result<Routed<M>> {
        let name = &self.exchange.name;
        let mut work = 0;
        let is_brief = self.image.topology().subscriptions(name).all(|binding| {
            work += bytes.max(CONDITION_BYTES) * (1 + binding.text(POLICY).map_or(0, str::len) / CONDITION_BYTES);
            work <= INLINE_WORK_MAX
        });
        if is_brief {
            return Ok(self.select(messages, content));
        }
        let topic = self.clone();
        let messages = messages.to_vec();
        self.service.matching().aside(move || topic.select(&messages, content)).await
    }

    fn select<M>(&self, messages: &[Arc<M>], content: impl Fn(&M) -> Content<'_>) -> Routed<M> {
        let mut by_queue = BTreeMap::new();
        for message in messages {
            for binding in self.image.topology().selected(&self.exchange.name, &content(message)) {
                by_queue.entry(&binding.destination).or_insert((binding, Vec::new())).1.push(Arc::clone(message));
            }
        }
        let found = by_queue.into_values().filter_map(|(it, all)| Some((Subscription::of(&self.image, it)?, all)));
        found.filter(|(subscription, _)| subscription.standing() == Standing::Confirmed).collect()
    }
}

impl SqsOperations {
    /// Returns a topic to which the client may do something, if it exists.
    pub fn topic(&self, action: &'static str, operation: Operation, name: &str) -> Result<Option<SnsTopic>> {
        self.0.check(action, &access(operation, name)).map(|()| self.existing_topic(name))
    }

    /// Returns the topics that the client may see, sorted by name.
    pub fn topics(&self, action: &'static str) -> Result<Vec<SnsTopic>> {
        self.0.check_contact(action)?;
        let image = self.0.router.image();
        let seen =
            image.topology().exchanges(SNS_VHOST).filter(|it| self.0.may(&access(Operation::Describe, &it.name)));
        Ok(seen.filter_map(|it| self.existing_topic(&it.name)).collect())
    }

    /// The URL of an endpoint may contain a secret, so seeing it takes the same as seeing webhooks.
    pub fn sees(&self, subscription: &Subscription) -> bool {
        self.0.may(&seeing(subscription))
    }

    pub fn check_sight(&self, action: &'static str, subscription: &Subscription) -> Result<()> {
        self.0.check(action, &seeing(subscription))
    }

    /// Checks, makes and audits a change to a topic, and returns what has become of it.
    pub async fn change_topic<E: From<Refusal> + From<ApiError>>(
        &self,
        name: &str,
        request: Request,
    ) -> Result<Option<SnsTopic>, E> {
        Declarations::new(&self.0, SNS_VHOST).submit_as(request).await.map(|_| self.existing_topic(name))
    }

    /// Stores the copies of messages. The caller holds the permit for their `bytes`. After an error, some queues may have
    /// their copies. If the messages have keys, returns for each duplicate its original's record without the value.
    pub async fn publish<M: Send + Sync>(
        &self,
        topic: &SnsTopic,
        (routed, bytes): (Routed<M>, usize),
        copy: Copier<'_, M>,
    ) -> Result<Vec<(Arc<M>, v1::Record)>> {
        self.0.check("publish", &access(Operation::Write, &topic.exchange.name))?;
        // These copies may wait for another node, so the hosts of AMQP's queues must not wait for the same share.
        let holder = Holder::User(self.0.login().name().unwrap_or_default().into()).part("notifications");
        let memory = self.0.budgets.share(Budget::MessageCopies, Some(&holder));
        let stores = stream::iter(routed)
            .map(|(subscription, messages)| self.deliver(subscription, messages, bytes, &memory, copy));
        // A queue that fails does not keep the message from the others.
        let results: Vec<_> =
            stores.buffer_unordered((BYTES_AT_ONCE_MAX / bytes.max(1)).clamp(1, QUEUES_AT_ONCE_MAX)).collect().await;
        Ok(results.into_iter().collect::<Result<Vec<_>>>()?.into_iter().flatten().collect())
    }

    /// Stores copies in the subscribed queue or, if that does not exist, in the dead-letter queue.
    async fn deliver<M>(
        &self,
        subscription: Subscription,
        messages: Vec<Arc<M>>,
        bytes: usize,
        memory: &ByteBudget,
        copy: Copier<'_, M>,
    ) -> Result<Vec<(Arc<M>, v1::Record)>> {
        let dead_letter_queue = self.0.router.image().dead_letter_queue_of(&subscription.binding).cloned();
        let fallback = dead_letter_queue.filter(|_| !subscription.is_of_endpoint());
        for queue in [subscription.queue.clone(), fallback].into_iter().flatten() {
            let bytes_max = FORMS_OF_COPY * (ESCAPED_BYTES_MAX * bytes + ENVELOPE_BYTES * messages.len());
            let mut permit = memory.acquire(bytes_max.min(memory.total())).await?;
            let copies: Vec<NewRecord> = messages.iter().map(|message| copy(message, &subscription, &queue)).collect();
            permit.shrink_to(copies.iter().map(|it| FORMS_OF_COPY * bytes_at_most(&it.record)).sum());
            match self.0.sqs_store(&queue, copies, true).await {
                Ok(outcomes) => {
                    let pairs = messages.into_iter().zip(outcomes);
                    return Ok(pairs.filter_map(|(message, (_, original))| Some((message, original?))).collect());
                }
                Err(_) if !self.0.sqs_queue(queue.name.as_str()).is_ok_and(|now| now.topic == queue.topic) => {}
                Err(error) => {
                    let code =
                        if error.code == ErrorCode::UnknownTopic { ErrorCode::LeaderUnavailable } else { error.code };
                    let text = format!("the subscribed queue {} has not confirmed its copy: {error}", queue.name);
                    return Err(ApiError::new(code, text));
                }
            }
        }
        Ok(Vec::new())
    }

    pub(crate) fn existing_topic(&self, name: &str) -> Option<SnsTopic> {
        let image = self.0.router.image();
        Some(SnsTopic { exchange: Arc::clone(image.topology().sns_topic(name)?), image, service: self.0.clone() })
    }
}

fn seeing(subscription: &Subscription) -> Access<'_> {
    match subscription.is_of_endpoint() {
        true => Access::cluster(Operation::Alter),
        false => Access::topic(Operation::Describe, subscription.binding.destination.name()),
    }
}

pub(crate) fn access(operation: Operation, topic: &str) -> Access<'static> {
    Access::within(operation, Thing::Exchange, SNS_VHOST, topic)
}
