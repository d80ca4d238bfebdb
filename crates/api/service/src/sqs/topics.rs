//! The exchanges that are SNS topics, and the copies of their messages.
//!
//! Invariant: a topic stores nothing. A publish is answered when every queue that it is routed to has synced its copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use highwater_metadata::{Access, MetadataImage, SqsQueue, queue_names};
use highwater_routing::filter::Content;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{Binding, Envelope, Exchange, Request, SNS_VHOST};
use highwater_runtime::blocking;
use highwater_types::{ErrorCode, Operation, TopicId};

use super::{NewRecord, SqsService};
use crate::messaging::protocol::Address;
use crate::queues::route;
use crate::topology::VirtualHost;
use crate::{ApiError, Result};

/// The most queues that store their copies at a time, and the size that these copies should not exceed together.
const QUEUES_AT_ONCE_MAX: usize = 64;
const BYTES_AT_ONCE_MAX: usize = 4 << 20;
/// The product of bytes and subscriptions above which filtering could hold up an async thread.
const INLINE_WORK_MAX: usize = 64 << 10;

/// A topic with its subscriptions.
#[derive(Clone, Debug)]
pub struct SnsTopic {
    pub exchange: Arc<Exchange>,
    image: Arc<MetadataImage>,
}

impl SnsTopic {
    /// Returns the subscriptions with their queues, sorted by these.
    pub fn subscriptions(&self) -> impl Iterator<Item = (&Arc<Binding>, &Arc<SqsQueue>)> {
        let bindings = self.image.topology().subscriptions(&self.exchange.name);
        bindings.filter_map(|binding| Some((binding, self.image.sqs_queue(binding.destination.name())?)))
    }

    pub fn subscription(&self, queue: TopicId) -> Option<(&Arc<Binding>, &Arc<SqsQueue>)> {
        let queue = self.image.sqs_queue_of_topic(queue)?;
        Some((self.image.topology().subscription(&self.exchange.name, queue.name.as_str())?, queue))
    }

    /// Returns the messages that each queue gets, in their order.
    fn route<M>(&self, messages: Vec<Arc<M>>, content: fn(&M) -> Content<'_>) -> BTreeMap<TopicId, Vec<Arc<M>>> {
        let mut by_queue = BTreeMap::<_, Vec<_>>::new();
        for message in messages {
            let envelope = Envelope {
                properties: None,
                vhost: SNS_VHOST,
                exchange: &self.exchange.name,
                key: "",
                headers: None,
                content: Some(&content(&message)),
            };
            for address in route(&self.image, &envelope, |_| false).unwrap_or_default().0 {
                if let Address::Partition { id } = address {
                    by_queue.entry(id.topic).or_default().push(Arc::clone(&message));
                }
            }
        }
        by_queue
    }
}

impl SqsService {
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

    pub fn sees(&self, queue: &SqsQueue) -> bool {
        self.0.may(&Access::topic(Operation::Describe, queue.name.as_str()))
    }

    /// Checks, makes and audits a change to a topic, and returns what has become of it.
    pub async fn change_topic<E: From<Refusal> + From<ApiError>>(
        &self,
        name: &str,
        request: Request,
    ) -> Result<Option<SnsTopic>, E> {
        VirtualHost::new(self.0.clone(), SNS_VHOST).submit_as(request).await.map(|_| self.existing_topic(name))
    }

    /// Stores a copy of each message in the queues that select it. The caller holds the permit for their `bytes`. After an
    /// error, some queues may have their copies.
    pub async fn publish<M: Send + Sync + 'static>(
        &self,
        topic: &SnsTopic,
        (messages, bytes): (Vec<Arc<M>>, usize),
        content: fn(&M) -> Content<'_>,
        copy: &(dyn Fn(&M, &Binding, &SqsQueue) -> NewRecord + Sync),
    ) -> Result<()> {
        self.0.check("publish", &access(Operation::Write, &topic.exchange.name))?;
        let (is_slow, own) = (topic.subscriptions().nth(INLINE_WORK_MAX / bytes.max(1)).is_some(), topic.clone());
        let route = move || own.route(messages, content);
        let by_queue = if is_slow { blocking(route).await.map_err(|_| ApiError::shutting_down())? } else { route() };
        let stores = stream::iter(by_queue).map(|(queue, messages)| async move {
            let Some((binding, queue)) = topic.subscription(queue) else { return Ok(()) };
            self.store_subscribed(queue, messages.iter().map(|message| copy(message, binding, queue)).collect()).await
        });
        // A queue that fails does not keep the message from the others.
        let results: Vec<_> =
            stores.buffer_unordered((BYTES_AT_ONCE_MAX / bytes.max(1)).clamp(1, QUEUES_AT_ONCE_MAX)).collect().await;
        results.into_iter().collect()
    }

    async fn store_subscribed(&self, queue: &SqsQueue, copies: Vec<NewRecord>) -> Result<()> {
        match self.0.sqs_store(queue, copies).await {
            // The subscription has ended if its queue was deleted meanwhile.
            Err(error) if self.0.router.image().sqs_queue_of_topic(queue.topic).is_some() => {
                let code =
                    if error.code == ErrorCode::UnknownTopic { ErrorCode::LeaderUnavailable } else { error.code };
                Err(ApiError::new(
                    code,
                    format!("the subscribed queue {} has not confirmed its copy: {error}", queue.name),
                ))
            }
            _ => Ok(()),
        }
    }

    fn existing_topic(&self, name: &str) -> Option<SnsTopic> {
        let image = self.0.router.image();
        Some(SnsTopic { exchange: Arc::clone(image.topology().sns_topic(name)?), image })
    }
}

fn access(operation: Operation, topic: &str) -> Access<'static> {
    Access::topic(operation, &queue_names::of_exchange(SNS_VHOST, topic)).into_owned()
}
