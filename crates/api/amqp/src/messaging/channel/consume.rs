//! Starts and ends the consumers of a channel.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use futures_util::future::BoxFuture;
use highwater_api_core::connections::Work;
use highwater_api_relay::protocol::{Address, Call, ConsumerId, Subscription};
use highwater_routing::extensions::{
    CONSUMER_PRIORITY, CONSUMER_TIMEOUT, REPLY_TO, TAG_PREFIX, priority_of, timeout_ms_of,
};
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::selector::{Dialect, Selector};
use highwater_routing::table::Table;
use highwater_routing::topology::{QueueKind, no_queue};
use highwater_runtime::admission::BytePermit;
use highwater_types::{FeatureLevel, Operation};

use super::Channel;
use super::streams::{StreamConsumer, check_acks_of_stream};
use crate::messaging::{ConsumerInfo, Result};

/// The request of [`Channel::consume`].
#[derive(Clone, Debug, Default)]
pub struct Consume {
    pub queue: String,
    /// The name of the consumer; empty to have one generated.
    pub tag: String,
    /// False if a message counts as acked when it is sent.
    pub needs_ack: bool,
    /// True if the queue may have no other consumer.
    pub is_exclusive: bool,
    /// `x-priority` and `x-consumer-timeout`, or `x-stream-offset` for a stream.
    pub arguments: Table,
    /// Set for a consumer that gets messages by [credit](Channel::set_credit), in place of a prefetch.
    pub link: Option<LinkTerms>,
}

/// What a link of AMQP 1.0 can ask for.
#[derive(Clone, Debug, Default)]
pub struct LinkTerms {
    pub selector: Option<(String, Dialect)>,
    /// True if it gets copies of the messages, which stay in the queue.
    pub is_browser: bool,
    /// True if it keeps the message groups that it has got a message of.
    pub keeps_groups: bool,
}

#[derive(Debug)]
pub(super) struct Consumer {
    pub(super) tag: Arc<str>,
    pub(super) needs_ack: bool,
    /// What the first partition of its queue was asked for.
    pub(super) subscription: Subscription,
    /// The host of that partition; `None` for a stream.
    pub(super) address: Option<Address>,
    pub(super) unacked: Arc<AtomicU64>,
    /// The timeout that applies in place of that of its queue.
    pub(super) timeout_ms: Option<u64>,
    /// How many more messages it may get, if it has credit in place of a prefetch.
    pub(super) credit: Option<usize>,
    _place: BytePermit,
    _work: Option<Arc<Work>>,
}

impl Consumer {
    /// Returns its tag, and whether the message needs an ack.
    pub(super) fn count_delivery(&mut self) -> (Arc<str>, bool) {
        self.credit = self.credit.map(|credit| credit.saturating_sub(1));
        (Arc::clone(&self.tag), self.needs_ack)
    }
}

/// The outcome of a subscription, with the fields of its [`Consumer`].
#[derive(Default)]
struct Subscribed {
    address: Option<Address>,
    subscription: Subscription,
    timeout_ms: Option<u64>,
}

impl Channel {
    /// Starts a consumer, and returns its tag.
    pub fn consume(&mut self, request: Consume) -> BoxFuture<'_, Result<Arc<str>>> {
        Box::pin(async move {
            let tag = self.new_tag(&request.tag)?;
            let _place = self.connection.take_place()?;
            let Consume { needs_ack, is_exclusive, .. } = request;
            let channel = self.info.number;
            let queue = request.queue.clone();
            let prefetch = self.deliveries.prefetch;
            let unacked = Arc::<AtomicU64>::default();
            // Listed before the check, so that no withdrawal of the permission falls between the two.
            self.connection.add_consumer(ConsumerInfo {
                channel,
                tag: Arc::clone(&tag),
                queue,
                prefetch,
                needs_ack,
                is_exclusive,
                unacked: Arc::clone(&unacked),
                arguments: shown(&request.arguments),
            })?;
            self.last_consumer += 1;
            let subscribed = self.subscribe(self.last_consumer, &request).await;
            let Subscribed { address, subscription, timeout_ms } = subscribed.inspect_err(|_| self.unlist(&tag))?;
            let image = self.service.router.image();
            let queue = image.topology().queue(self.connection.virtual_host().name(), &request.queue);
            let _work = queue
                .filter(|queue| queue.topic().is_some())
                .map(|queue| self.service.note_worker(queue.topic(), queue.group(), self.connection.client()));
            let consumer = Consumer {
                tag: Arc::clone(&tag),
                needs_ack,
                subscription,
                address,
                unacked,
                timeout_ms,
                credit: request.link.as_ref().map(|_| 0),
                _place,
                _work,
            };
            self.consumers.insert(self.last_consumer, consumer);
            if let Some(first) = address
                && request.link.is_some()
            {
                self.spread_consumers(first, queue.map_or(1, |queue| image.partition_count_of(queue)));
            }
            Ok(tag)
        })
    }

    /// Ends a consumer, if there is one with this tag. The channel keeps its unacked messages.
    pub fn cancel<'a>(&'a mut self, tag: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(id) = self.find(tag) {
                self.unsubscribe(id).await;
            }
        })
    }

    /// Returns the id of the consumer with a tag.
    pub fn find(&self, tag: &str) -> Option<ConsumerId> {
        self.consumers.iter().find(|(_, consumer)| *consumer.tag == *tag).map(|(id, _)| *id)
    }

    fn new_tag(&self, given: &str) -> Result<Arc<str>> {
        match given {
            "" => Ok(format!("{TAG_PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(self.service.clock.unique_id())).into()),
            _ if self.find(given).is_none() => Ok(given.into()),
            _ => Err(Misuse::ReusedTag(given).into()),
        }
    }

    /// Subscribes to the first partition of a queue. Its host reports the others.
    async fn subscribe(&mut self, consumer: ConsumerId, request: &Consume) -> Result<Subscribed> {
        let (queue, address) = if request.queue == REPLY_TO {
            self.open_replies(request)?
        } else {
            let queue = self.connection.virtual_host().queue_for("consume", Operation::Read, &request.queue)?;
            (Arc::clone(&queue), Address::of(queue.id, 0))
        };
        let terms = request.link.clone().unwrap_or_default();
        let selector = terms.selector.as_ref().map(|(text, dialect)| Selector::parse(text, *dialect)).transpose();
        let selector = selector.map_err(|reason| Refusal::new(RefusalKind::PreconditionFailed, reason))?;
        if queue.options.kind == QueueKind::Stream {
            self.links.until_stored().await;
            if request.link.is_none() {
                check_acks_of_stream(&queue, request, self.deliveries.prefetch)?;
            }
            let stream = StreamConsumer::start(&self.service, &queue, consumer, request, selector).await?;
            self.streams.push_back(stream);
            return Ok(Subscribed::default());
        }
        if matches!(terms.selector, Some((_, Dialect::Streams))) {
            let text = format!("{queue} is no stream, so it takes no filter; use a selector of JMS instead");
            return Err(Refusal::new(RefusalKind::NotImplemented, text));
        }
        let Consume { needs_ack, is_exclusive, .. } = *request;
        let priority = priority_of(&queue, &request.arguments)?;
        let since = self.service.clock.now().as_ms();
        // The host of an earlier release cannot take messages back.
        let timeout_ms =
            timeout_ms_of(&queue, &request.arguments)?.filter(|_| self.service.is_at(FeatureLevel::SEVENTEEN));
        let subscription = Subscription {
            consumer,
            needs_ack,
            is_exclusive,
            priority,
            since,
            credit: request.link.as_ref().map(|_| 0),
            selector: terms.selector.map(|(text, _)| text),
            is_browser: terms.is_browser,
            keeps_groups: terms.keeps_groups,
            ..Subscription::default()
        };
        let answer = self.links.call(address, Call::Subscribe(subscription.clone())).await?;
        if answer.ok_or_else(|| no_queue(&queue.vhost, &queue.name))?.is_refused {
            let mut refusal = Refusal::from(Misuse::InExclusiveUse(&queue));
            // AMQP 0-9-1 calls this a refused access, which a client of JMS would report as a missing permission.
            if request.link.is_some() {
                refusal.kind = RefusalKind::Locked;
            }
            return Err(refusal);
        }
        Ok(Subscribed { address: Some(address), subscription, timeout_ms })
    }

    pub(super) async fn unsubscribe(&mut self, consumer: ConsumerId) {
        if let Some(address) = self.consumers.get(&consumer).and_then(|found| found.address) {
            // The link forgets the subscription also if it has no host.
            let _unavailable = self.links.call(address, Call::Cancel { consumer }).await;
        }
        self.remove_consumer(consumer);
        self.take_reports();
    }

    /// Forgets a consumer that gets nothing more, and returns its tag.
    pub(super) fn remove_consumer(&mut self, id: ConsumerId) -> Option<Arc<str>> {
        let tag = self.consumers.remove(&id)?.tag;
        self.streams.retain(|stream| stream.id != id);
        self.end_spread(id);
        self.return_unsent();
        self.deliveries.draining.remove(&id);
        self.unlist(&tag);
        Some(tag)
    }

    fn unlist(&self, tag: &str) {
        self.connection
            .with_info(|info| info.consumers.retain(|one| one.channel != self.info.number || *one.tag != *tag));
    }
}

/// Returns the arguments that operators see. The others have no effect, and may be large.
fn shown(arguments: &Table) -> Vec<(&'static str, i64)> {
    let number = |name| Some((name, arguments.get(name)?.as_i64()?));
    [CONSUMER_PRIORITY, CONSUMER_TIMEOUT].into_iter().filter_map(number).collect()
}
