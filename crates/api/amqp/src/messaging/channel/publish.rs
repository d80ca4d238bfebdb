//! Checks and routes what a channel publishes.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use highwater_api_relay::protocol::{Address, Publication, Staging, Stamp, WhenFull};
use highwater_api_relay::router::Delay;
use highwater_metadata::MetadataImage;
use highwater_routing::extensions::expiration_ms;
use highwater_routing::message::Message;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::RESERVED_PREFIX;
use highwater_runtime::admission::BytePermit;
use highwater_types::{QuotaKind, Timestamp};

use super::{Channel, Event, Transaction, replies};
use crate::management::IMPERSONATOR;
use crate::messaging::Result;

/// What a link and a host need to keep track of one copy of a message.
pub(super) const COPY_BYTES: usize = 512;

/// The request of [`Channel::publish`].
#[derive(Debug, Default)]
pub struct Publish {
    /// The message. Its bytes may be kept for long, so they must not be slices of a larger buffer.
    pub message: Message,
    /// True if the client wants the message back when it has no route.
    pub is_mandatory: bool,
    /// Held until the message is stored.
    pub permits: Vec<BytePermit>,
    /// No consumer gets it before this time.
    pub deliver_at: Option<Timestamp>,
}

/// A message that is checked and routed.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) message: Arc<Message>,
    pub(super) is_mandatory: bool,
    pub(super) permits: Vec<BytePermit>,
    pub(super) addresses: Vec<Address>,
    /// True if its transaction must not commit unless it reaches a queue.
    pub(super) needs_queue: bool,
    delay: Delay,
    deliver_at: Option<Timestamp>,
}

impl Outgoing {
    /// Returns roughly how many bytes it takes in memory. With many queues, their addresses outweigh the message.
    pub(super) fn size(&self) -> usize {
        self.message.size() + self.addresses.capacity() * size_of::<Address>() + self.delay.size()
    }
}

pub(super) fn exists(image: &MetadataImage, address: Address) -> bool {
    match address {
        Address::Queue { id, .. } => image.topology().queue_by_id(id).is_some(),
        Address::Partition { id } => image.topic_by_id(id.topic).is_some(),
        Address::Replies { .. } => true,
    }
}

impl Channel {
    /// Has the outcome of each later publication reported.
    pub fn select_confirms(&mut self) -> Result<()> {
        if self.transaction.is_some() {
            return Err(Misuse::ConfirmsInTransaction.into());
        }
        self.confirms.select();
        self.info.has_confirms.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Charges the next message to the client's quota, and returns the wait before it is published, if there is one. So
    /// the caller can go on using the channel meanwhile.
    pub fn prepay(&mut self, message: &Message) -> Option<BoxFuture<'static, ()>> {
        self.is_prepaid = true;
        self.service.payment(QuotaKind::ProducerByteRate, &|| message.size())
    }

    /// Returns what the permits of the next message have to cover beside it: the tracking of the last one's copies, whose
    /// number was not known at its admission. Permits are returned in order, so they last until these copies are stored.
    pub const fn owed_bytes(&self) -> usize {
        self.owed_bytes
    }

    /// Sends a message to its queues. Waits only for the client's quota, and for routing that takes long.
    pub async fn publish(&mut self, publish: Publish) -> Result<()> {
        let outgoing = self.route(publish).await?;
        match &mut self.transaction {
            Some(transaction) => transaction.add(outgoing, &self.service)?,
            None => self.send(outgoing),
        }
        Ok(())
    }

    /// Does the same when a transaction is committed. With `needs_queue`, a message without a route is refused.
    pub async fn publish_in(
        &mut self,
        transaction: &mut Transaction,
        publish: Publish,
        needs_queue: bool,
    ) -> Result<()> {
        let mut outgoing = self.route(publish).await?;
        // A reply whose temporary queue is gone is dropped, or else its request would be repeated until it is dead.
        let is_reply =
            outgoing.message.exchange.is_empty() && outgoing.message.routing_key.starts_with(RESERVED_PREFIX);
        outgoing.needs_queue = needs_queue && !is_reply;
        self.check_route(&outgoing)?;
        transaction.add(outgoing, &self.service)
    }

    /// Fails if a message needs a queue, and none of its queues exists.
    pub(super) fn check_route(&self, outgoing: &Outgoing) -> Result<()> {
        let image = self.service.router.image();
        if !outgoing.needs_queue || outgoing.addresses.iter().any(|address| exists(&image, *address)) {
            return Ok(());
        }
        let Message { exchange, routing_key, .. } = &*outgoing.message;
        let text = if exchange.is_empty() {
            format!("the queue '{routing_key}' does not exist, or was deleted")
        } else {
            format!("the exchange '{exchange}' has no route for the key '{routing_key}'")
        };
        Err(Refusal::new(RefusalKind::NotFound, text))
    }

    /// Returns the sequence in the [`Event::Confirm`] of the last message that was published.
    pub fn last_sequence(&self) -> u64 {
        self.confirms.newest()
    }

    async fn route(&mut self, publish: Publish) -> Result<Outgoing> {
        let Publish { mut message, is_mandatory, permits, deliver_at } = publish;
        let is_prepaid = std::mem::take(&mut self.is_prepaid);
        self.publish_turn = self.publish_turn.wrapping_add(1);
        // The messages of a group have to meet in one partition.
        let turn = message.group_hash().map_or(self.publish_turn, u64::from);
        let (addresses, delay) = match self.prepare(&mut message)? {
            Some(reply) => (vec![reply], Delay::default()),
            None => self.connection.virtual_host().route_publication(&mut message, turn).await?,
        };
        if !is_prepaid {
            self.service.pay(QuotaKind::ProducerByteRate, || message.size()).await;
        }
        Ok(Outgoing {
            message: Arc::new(message),
            is_mandatory,
            permits,
            addresses,
            needs_queue: false,
            delay,
            deliver_at,
        })
    }

    /// Checks and completes a message. Returns its address if it is a direct reply.
    fn prepare(&self, message: &mut Message) -> Result<Option<Address>> {
        let vhost = self.connection.virtual_host();
        expiration_ms(message)?;
        vhost.correct_address(message);
        self.check_user_id(message)?;
        self.set_reply_address(message)?;
        if message.exchange.is_empty()
            && let Some(address) = replies::address_of(&message.routing_key)
        {
            vhost.check_publish("", &message.routing_key, None)?;
            return Ok(Some(address));
        }
        Ok(None)
    }

    fn check_user_id(&self, message: &Message) -> Result<()> {
        let Some(claimed) = &message.properties.user_id else { return Ok(()) };
        match self.service.login().name().or(self.connection.claimed_user()) {
            Some(user) if claimed != user && !self.service.has_tag(IMPERSONATOR) => {
                let claimed = String::from_utf8_lossy(claimed);
                Err(Misuse::OtherUser { claimed: &claimed, user }.into())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn send(&mut self, mut outgoing: Outgoing) {
        self.owed_bytes = outgoing.addresses.len().saturating_sub(1) * COPY_BYTES;
        let sequence = self.confirms.add(outgoing.addresses.len(), std::mem::take(&mut outgoing.permits));
        if outgoing.addresses.is_empty() {
            return self.return_unrouted(outgoing);
        }
        if outgoing.is_mandatory && !matches!(outgoing.addresses.as_slice(), [Address::Replies { .. }]) {
            self.confirms.return_if_gone(&outgoing.message);
        }
        for address in &outgoing.addresses {
            self.send_copy(&outgoing, *address, sequence, None);
        }
    }

    pub(super) fn return_unrouted(&mut self, mut outgoing: Outgoing) {
        if outgoing.is_mandatory {
            outgoing.message.hide_keys();
            self.events.push_back(Event::Return(outgoing.message));
        }
    }

    pub(super) fn send_copy(&mut self, outgoing: &Outgoing, address: Address, sequence: u64, staging: Option<Staging>) {
        let now = self.service.clock.now();
        let can_be_told = self.confirms.is_selected() || staging.is_some();
        let publication = Publication {
            sequence,
            message: Arc::clone(&outgoing.message),
            delay_ms: outgoing.delay.ms_at(address).max(outgoing.deliver_at.map_or(0, |at| at.ms_since(now))),
            is_dead_letter: false,
            stamp: Stamp { id: (self.links.owner, sequence), since: now, is_repeated: false },
            when_full: if can_be_told { WhenFull::Refuse } else { WhenFull::Wait },
            staging: staging.map(Box::new),
        };
        self.links.publish(address, publication);
    }
}
