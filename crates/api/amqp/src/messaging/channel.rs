//! A channel: the unit in which a client publishes and consumes in order.
//!
//! Invariant: a call about a queue sees everything that the channel has published to it or settled before, apart from
//! publications that are held back: the call may be what makes room for them.

mod commit;
mod confirms;
mod consume;
mod credit;
mod deliveries;
mod destinations;
mod publish;
mod replies;
mod spread;
mod streams;
mod timeouts;
mod transaction;

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker, ready};

use futures_util::future::BoxFuture;
use highwater_api_core::Budget;
use highwater_api_relay::links::{Links, Report};
use highwater_api_relay::protocol::{Call, ConsumerId, NO_CONSUMER, QueueStatus};
use highwater_routing::message::Message;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{DeclareQueue, Queue};
use highwater_runtime::admission::BytePermit;

pub use self::confirms::Confirmed;
use self::confirms::Confirms;
use self::consume::Consumer;
pub use self::consume::{Consume, LinkTerms};
use self::deliveries::Deliveries;
pub use self::deliveries::{Delivery, Settlement};
pub use self::destinations::{Sharing, TOPICS, TopicSubscription};
pub use self::publish::Publish;
use self::spread::Spread;
use self::streams::StreamConsumer;
use self::timeouts::Timeouts;
pub use self::transaction::{Transaction, Uncommitted};
use super::reservation::Reservation;
use super::series::Series;
use super::{ChannelInfo, Connection, Result};
use crate::AmqpService;

/// Something that a channel has to tell its client.
#[derive(Debug)]
pub enum Event {
    /// A message for a consumer.
    Deliver {
        /// The tag of the consumer.
        consumer: Arc<str>,
        /// The message.
        delivery: Delivery,
    },
    /// The outcome of a publication.
    Confirm {
        /// Its number, from 1 since confirms were selected.
        sequence: u64,
        /// True if the outcome also applies to all earlier ones that had none.
        is_multiple: bool,
        outcome: Confirmed,
    },
    /// The consumer with this tag has used up its credit, or has got every message that is available for it.
    Drained(Arc<str>),
    /// A mandatory message without a route. It precedes its confirm.
    Return(Arc<Message>),
    /// The consumer with this tag has ended, because its queue is gone.
    Cancelled(Arc<str>),
    /// The consumer with this tag has ended, because it has kept a message for too long. A client that cannot be told so gets
    /// the refusal.
    TimedOut(Arc<str>, Refusal),
    /// The channel cannot go on.
    Failed(Refusal),
}

/// A channel. After an error it has to be closed. Dropping it requeues its unacked messages.
#[derive(Debug)]
pub struct Channel {
    connection: Connection,
    service: AmqpService,
    info: Arc<ChannelInfo>,
    links: Links,
    series: Series,
    events: VecDeque<Event>,
    confirms: Confirms,
    transaction: Option<Transaction>,
    consumers: BTreeMap<ConsumerId, Consumer>,
    last_consumer: ConsumerId,
    streams: VecDeque<StreamConsumer>,
    spread: Spread,
    /// Selects the partition of a queue for the next publication. It begins at random.
    publish_turn: u64,
    /// The same for the next message that is fetched.
    get_turn: u64,
    deliveries: Deliveries,
    timeouts: Timeouts,
    /// For the next message that is passed on.
    memory: Reservation,
    /// True if the next message is charged to the quota already.
    is_prepaid: bool,
    /// See [`Channel::owed_bytes`].
    owed_bytes: usize,
    _place: BytePermit,
}

impl Channel {
    pub(super) fn new(connection: Connection, info: Arc<ChannelInfo>, client: String, place: BytePermit) -> Self {
        let service = connection.virtual_host().service.clone();
        let mut links = Links::new(&service, client);
        links.blocking = Some(connection.blocking());
        let (events, confirms, transaction, consumers, streams, deliveries) = Default::default();
        Self {
            memory: Reservation::of(service.holder().map(|_| service.budget(Budget::UnsentMessages))),
            spread: Spread::default(),
            publish_turn: links.owner,
            get_turn: links.owner,
            connection,
            service,
            info,
            links,
            series: Series::default(),
            events,
            confirms,
            transaction,
            consumers,
            last_consumer: NO_CONSUMER,
            is_prepaid: false,
            owed_bytes: 0,
            streams,
            deliveries,
            timeouts: Timeouts::default(),
            _place: place,
        }
    }

    /// Declares a queue, and returns it with its counts.
    pub fn declare_queue(&mut self, request: DeclareQueue) -> BoxFuture<'_, Result<(Arc<Queue>, QueueStatus)>> {
        if replies::is_reply_queue(&request.name) {
            return Box::pin(self.declare_replies(request.name));
        }
        Box::pin(async move {
            self.await_dead_letters(None).await;
            self.connection.virtual_host().declare(&mut self.links, &mut self.series, request).await
        })
    }

    /// Removes the messages that wait in a queue, and returns their number.
    pub fn purge_queue<'a>(&'a mut self, name: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(self.connection.virtual_host().purge(&mut self.links, name))
    }

    /// Deletes a queue if it exists, and returns the number of messages that waited in it.
    pub fn delete_queue<'a>(
        &'a mut self,
        name: &'a str,
        if_unused: bool,
        if_empty: bool,
    ) -> BoxFuture<'a, Result<u64>> {
        Box::pin(self.connection.virtual_host().delete(&mut self.links, name, if_unused, if_empty))
    }

    /// Waits for the next event. Cancel-safe.
    pub async fn next_event(&mut self) -> Event {
        poll_fn(|context| {
            loop {
                if let Some(event) = self.event(context) {
                    return Poll::Ready(event);
                }
                ready!(self.poll_progress(context));
            }
        })
        .await
    }

    /// Returns the next event if there is one.
    pub fn try_event(&mut self) -> Option<Event> {
        self.event(&mut Context::from_waker(Waker::noop()))
    }

    /// Releases permits and follows leaders while the client takes no events. Cancel-safe.
    pub async fn keep_up(&mut self) -> Infallible {
        loop {
            self.take_reports();
            poll_fn(|context| self.poll_progress(context)).await;
        }
    }

    /// Closes the channel once its publications and acks are stored, and its unacked messages are requeued.
    pub fn close(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // Other consumers may need the unacked messages to make room.
            self.links.until_stored_or_held_back().await;
            self.stop_consuming().await;
            self.until_stored().await;
            self.series.until_at_most(0).await;
        })
    }

    /// Waits until the acks and rejections so far are stored.
    pub async fn until_settled(&mut self) -> Result<()> {
        self.links.until_settled().await
    }

    /// Takes the place of a link that is no consumer, which costs the node as much.
    pub fn take_place(&self) -> Result<BytePermit> {
        self.connection.take_place()
    }

    /// Returns whether a queue has no room for earlier publications. The caller passes no further ones meanwhile.
    pub fn is_held_back(&self) -> bool {
        self.links.is_held_back()
    }

    /// Ends all consumers, and requeues the unacked messages.
    pub fn stop_consuming(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            for id in self.consumers.keys().copied().collect::<Vec<_>>() {
                self.unsubscribe(id).await;
            }
            // Without a host these messages come again, and nobody is left to tell.
            let _unavailable = self.links.until_settled().await;
            for address in self.links.consuming() {
                let _unavailable = self.links.call(address, Call::Leave {}).await;
            }
        })
    }

    /// Waits until every publication has its outcome, and takes these.
    async fn until_stored(&mut self) {
        self.links.until_stored_or_held_back().await;
        self.take_reports();
        self.links.until_stored().await;
        self.take_reports();
    }

    fn poll_progress(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.poll_timeouts(context).is_ready() || self.poll_review(context).is_ready() {
            return Poll::Ready(());
        }
        self.links.poll_progress(context)
    }

    fn event(&mut self, context: &mut Context<'_>) -> Option<Event> {
        self.take_reports();
        let event = self.events.pop_front().or_else(|| self.next_delivery(context));
        if event.is_none() {
            self.grant_credit();
        }
        event
    }

    /// Fails if the client is about to be told that the channel cannot go on.
    fn check_events(&mut self) -> Result<()> {
        self.take_reports();
        self.events.iter().try_for_each(|event| match event {
            Event::Failed(refusal) => Err(refusal.clone()),
            _ => Ok(()),
        })
    }

    fn take_reports(&mut self) {
        while let Some(report) = self.links.next_report() {
            match report {
                Report::Stored(sequences, outcome) => self.confirms.note(&sequences, &outcome),
                Report::Delivered(address, item) => self.arrive(address, item),
                Report::Partitions(address, count) => self.spread_consumers(address, count),
                Report::Exhausted(address, id, number) => self.note_exhausted(address, id, number),
                Report::Failed(refusal) => self.events.push_back(Event::Failed(refusal)),
                Report::Cancelled(id) => {
                    let ended = self.remove_consumer(id);
                    self.events.extend(ended.map(Event::Cancelled));
                }
            }
        }
        self.confirms.report(&mut self.events);
        self.info.unconfirmed.store(self.confirms.unconfirmed(), Ordering::Relaxed);
        if self.links.is_held_back() {
            self.confirms.park(&self.service.budget(Budget::WaitingCommands));
        }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.connection.with_info(|info| {
            info.channels.retain(|channel| !Arc::ptr_eq(channel, &self.info));
            info.consumers.retain(|consumer| consumer.channel != self.info.number);
        });
    }
}
