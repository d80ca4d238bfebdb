//! Publishing: the queues that get each message, and the storing of their copies.
//!
//! Invariant: the messages of a FIFO topic are deduplicated at each queue. So a repeated publish reaches exactly the queues
//! that the first attempt has missed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use highwater_metadata::{MetadataImage, SqsQueue};
use highwater_runtime::blocking;
use highwater_types::{Operation, Timestamp};

use super::attributes::{Holder, RAW};
use super::notification::{Notification, Publication, Topic};
use crate::sqs::receipt::FIRST_SEQUENCE;
use crate::sqs::store::Scope;
use crate::sqs::{ErrorKind, Message, NewMessage, Result, Sent, Sqs, SqsError};

/// The most queues that store their copies at a time, and the size that these copies should not exceed together.
const QUEUES_AT_ONCE_MAX: usize = 64;
const BYTES_AT_ONCE_MAX: usize = 4 << 20;
/// The product of bytes and subscriptions above which filtering could hold up an async thread.
const INLINE_WORK_MAX: usize = 64 << 10;
const SEQUENCES_PER_MS: u64 = 1_000_000;

/// The sequence numbers of a node. They follow its clock, so they also rise across restarts.
#[derive(Debug, Default)]
pub(crate) struct Sequence(AtomicU64);

impl Sequence {
    fn next(&self, now: Timestamp) -> u64 {
        self.0.fetch_max(now.as_ms().unsigned_abs().saturating_mul(SEQUENCES_PER_MS), Ordering::Relaxed);
        FIRST_SEQUENCE.saturating_add(self.0.fetch_add(1, Ordering::Relaxed))
    }
}

/// The messages of a request that one queue gets, in their order.
struct Delivery {
    queue: Arc<SqsQueue>,
    is_raw: bool,
    notifications: Vec<Arc<Notification>>,
}

impl Sqs {
    /// Publishes messages, and returns a result for each. The caller holds the permit for their bytes. After an error of
    /// the whole request, some queues may have their copies.
    pub fn publish<'a>(
        &'a self,
        topic: &'a str,
        publications: Vec<Publication>,
    ) -> BoxFuture<'a, Result<Vec<Result<Sent>>>> {
        Box::pin(async move {
            let topic = Topic::of(&*self.permitted_topic("publish", Operation::Write, topic)?, &self.account);
            let bytes: usize = publications.iter().map(|it| it.message.size()).sum();
            if publications.len() > 1 && bytes > topic.bytes_max {
                let text = "The length of all the messages put together is more than the limit.";
                return Err(SqsError::new(ErrorKind::BatchRequestTooLong, text));
            }
            let (service, now, mut accepted) = (&self.service, self.service.clock.now(), Vec::new());
            let accept = |publication| {
                let sent = Sent {
                    id: service.clock.unique_id(),
                    sequence: topic.is_fifo.then(|| service.sns_sequence.next(now)),
                };
                accepted.push(Arc::new(topic.accept(publication, sent, now)?));
                Ok(sent)
            };
            let results = publications.into_iter().map(accept).collect();
            self.fan_out(&topic, accepted, bytes.max(1)).await?;
            Ok(results)
        })
    }

    async fn fan_out(&self, topic: &Topic, notifications: Vec<Arc<Notification>>, bytes: usize) -> Result<()> {
        let (image, name) = (self.service.router.image(), topic.name.clone());
        let is_slow = image.topology().subscriptions(&name).nth(INLINE_WORK_MAX / bytes).is_some();
        let route = move || deliveries(&image, &name, &notifications);
        let stopped =
            |_| SqsError::new(ErrorKind::ServiceUnavailable, "The node could not route the message. Try again.");
        let deliveries = if is_slow { blocking(route).await.map_err(stopped)? } else { route() };
        let stores = stream::iter(deliveries).map(|delivery| self.deliver(topic, delivery));
        // A queue that fails does not keep the message from the others.
        let results: Vec<_> =
            stores.buffer_unordered((BYTES_AT_ONCE_MAX / bytes).clamp(1, QUEUES_AT_ONCE_MAX)).collect().await;
        results.into_iter().collect()
    }

    async fn deliver(&self, topic: &Topic, Delivery { queue, is_raw, notifications }: Delivery) -> Result<()> {
        let copies =
            notifications.iter().map(|it| NewMessage { message: it.copy(topic, is_raw), delay_s: None }).collect();
        let of_topic: Scope<'_> = &|message: &Message| {
            format!(
                "{} {}",
                topic.name,
                message.group.as_deref().filter(|_| topic.deduplicates_by_group).unwrap_or_default()
            )
        };
        let is_covered_by_queue = queue.is_fifo && (topic.deduplicates_by_group || !queue.deduplicates_by_group);
        let scope = (topic.is_fifo && !is_covered_by_queue).then_some(of_topic);
        let Err(error) = self.service.sqs_store_within(&queue, copies, scope).await else { return Ok(()) };
        // The subscription has ended if its queue was deleted meanwhile.
        if self.service.router.image().sqs_queue_of_topic(queue.topic).is_none() {
            return Ok(());
        }
        let SqsError { kind, text } = error.into();
        let kind = if kind == ErrorKind::QueueDoesNotExist { ErrorKind::ServiceUnavailable } else { kind };
        Err(SqsError::new(kind, format!("The subscribed queue {} has not confirmed its copy: {text}", queue.name)))
    }
}

fn deliveries(image: &MetadataImage, topic: &str, notifications: &[Arc<Notification>]) -> Vec<Delivery> {
    let mut by_queue = BTreeMap::new();
    for notification in notifications {
        for binding in image.topology().route_notification(topic, &notification.content()) {
            let Some(queue) = image.sqs_queue(binding.destination.name()) else { continue };
            let is_raw = Holder::Subscription.get(&binding.arguments, RAW) == "true";
            let new = || Delivery { queue: Arc::clone(queue), is_raw, notifications: Vec::new() };
            by_queue.entry(queue.topic).or_insert_with(new).notifications.push(Arc::clone(notification));
        }
    }
    by_queue.into_values().collect()
}
