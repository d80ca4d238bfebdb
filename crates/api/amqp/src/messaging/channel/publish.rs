//! Checks and routes what a channel publishes.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use highwater_api_core::Budget;
use highwater_api_queues::Delay;
use highwater_api_relay::protocol::{Address, Publication, Stamp, WhenFull};
use highwater_routing::extensions::expiration_ms;
use highwater_routing::message::Message;
use highwater_routing::misuse::Misuse;
use highwater_runtime::admission::BytePermit;
use highwater_types::QuotaKind;

use super::{Channel, Event, replies};
use crate::management::IMPERSONATOR;
use crate::messaging::Result;

/// What a link and a host need to keep track of one copy of a message.
const COPY_BYTES: usize = 512;

/// The request of [`Channel::publish`].
#[derive(Debug)]
pub struct Publish {
    /// The message. Its bytes may be kept for long, so they must not be slices of a larger buffer.
    pub message: Message,
    /// True if the client wants the message back when it has no route.
    pub is_mandatory: bool,
    /// Held until the message is stored.
    pub permits: Vec<BytePermit>,
}

/// A message that is checked and routed.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) publish: Publish,
    addresses: Vec<Address>,
    delay: Delay,
}

impl Outgoing {
    /// Returns roughly how many bytes it takes in memory. With many queues, their addresses outweigh the message.
    pub(super) fn size(&self) -> usize {
        self.publish.message.size() + self.addresses.capacity() * size_of::<Address>() + self.delay.size()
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
    pub async fn publish(&mut self, mut publish: Publish) -> Result<()> {
        self.publish_turn = self.publish_turn.wrapping_add(1);
        let (addresses, delay) = match self.prepare(&mut publish.message)? {
            Some(reply) => (vec![reply], Delay::default()),
            None => self.connection.virtual_host().route_publication(&mut publish.message, self.publish_turn).await?,
        };
        let outgoing = Outgoing { publish, addresses, delay };
        if !std::mem::take(&mut self.is_prepaid) {
            self.service.pay(QuotaKind::ProducerByteRate, || outgoing.publish.message.size()).await;
        }
        match &mut self.transaction {
            Some(transaction) => {
                let memory = self.service.budget(Budget::MessagesInMemory);
                transaction.add(outgoing, &memory, self.service.router.shortage().state())?;
            }
            None => self.send(outgoing),
        }
        Ok(())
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

    pub(super) fn send(&mut self, Outgoing { publish, addresses, delay }: Outgoing) {
        self.owed_bytes = addresses.len().saturating_sub(1) * COPY_BYTES;
        let sequence = self.confirms.add(addresses.len(), publish.permits);
        let mut message = Arc::new(publish.message);
        if addresses.is_empty() && publish.is_mandatory {
            message.hide_keys();
            return self.events.push_back(Event::Return(message));
        }
        if publish.is_mandatory && !matches!(addresses.as_slice(), [Address::Replies { .. }]) {
            self.confirms.return_if_gone(&message);
        }
        let stamp = Stamp { id: (self.links.owner, sequence), since: self.service.clock.now(), is_repeated: false };
        let when_full = if self.confirms.is_selected() { WhenFull::Refuse } else { WhenFull::Wait };
        for address in addresses {
            self.links.publish(
                address,
                Publication {
                    sequence,
                    message: Arc::clone(&message),
                    delay_ms: delay.ms_at(address),
                    is_dead_letter: false,
                    stamp,
                    when_full,
                },
            );
        }
    }
}
