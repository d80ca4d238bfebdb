//! Stores publications within the limits of the queue's declaration. A message that a consumer takes at once neither counts
//! towards the length nor expires.

use highwater_api_core::Result;
use highwater_api_queues::OVER_LENGTH;
use highwater_api_relay::protocol::Stored;
use highwater_groups::queue::{Outcome, Reason, Terms};
use highwater_routing::topology::Overflow;

use super::QueueHost;
use super::deliver::ROUND_MAX;
use crate::messaging::hosts::consumers::ALL_MESSAGES;
use crate::messaging::hosts::length::{Length, is_limited};
use crate::messaging::hosts::writer::Incoming;

/// The least time to live of a message for which a consumer waits, because it is synced before it is delivered. Once the
/// consumer has it, its own applies again.
pub(super) const HANDOFF_MS: u64 = 1_000;

impl QueueHost<'_> {
    pub(super) async fn store_publications(&mut self, mut incoming: Vec<Incoming>) -> Result<()> {
        self.store.select(&mut incoming, self.links).await?;
        if incoming.is_empty() {
            return Ok(());
        }
        // The first messages of a burst may fill the queue before a waiting consumer has got any of them.
        if self.consumers.len() > 0 && !self.store.has_only_copies() {
            self.store.note_progress(self.now);
        }
        let is_limited = is_limited(&self.queue.options);
        let refuses = is_limited && self.queue.options.overflow != Overflow::DropHead;
        let is_brief = |one: &Incoming| one.ttl_ms.is_some_and(|ttl_ms| ttl_ms < HANDOFF_MS);
        if refuses || self.consumers.len() > 0 && incoming.iter().any(is_brief) {
            let length = Box::pin(self.length()).await?;
            let awaited = if length.messages == 0 { self.consumers.begin_round(ALL_MESSAGES) } else { 0 };
            let rest = incoming.split_off(awaited.min(incoming.len()));
            incoming.iter_mut().for_each(|one| one.ttl_ms = one.ttl_ms.map(|ttl_ms| ttl_ms.max(HANDOFF_MS)));
            incoming.extend(if refuses { Box::pin(self.admit(rest, length)).await? } else { rest });
        }
        self.published.add(incoming.len(), self.now);
        self.store.append(incoming, self.links).await
    }

    /// Returns the length of the queue after consumers have taken what they can of everything that was published.
    async fn length(&mut self) -> Result<Length> {
        self.store.until_confirmed(self.links).await?;
        self.flush_settlements(true).await?;
        let mut length = self.sizes.measure(&mut self.store, self.service.clock.now()).await?;
        self.store.news.may_have_ready |= length.messages > 0;
        while self.room() > 0 {
            self.deliver().await?;
            length = self.sizes.measure(&mut self.store, self.service.clock.now()).await?;
        }
        Ok(length)
    }

    /// Refuses the messages for which the queue has no room, and returns the others.
    async fn admit(&mut self, mut incoming: Vec<Incoming>, mut length: Length) -> Result<Vec<Incoming>> {
        length.messages += self.store.admitted() + self.dead_letters.unrouted_count();
        let mut dead = Vec::new();
        incoming.retain(|one| {
            let message = &one.publication.message;
            let longer = Length { messages: length.messages + 1, bytes: length.bytes + message.body.len() as u64 };
            if !longer.exceeds(&self.queue.options) {
                length = longer;
                return true;
            }
            // A dead letter stays in its own queue, and comes again. A transaction that fails leaves nothing.
            let is_final = !one.publication.is_dead_letter && one.publication.staging.is_none();
            if self.queue.options.overflow == Overflow::RejectPublishDlx && is_final {
                dead.push(message.clone());
            }
            self.links.confirm(&[one.receipt()], &Stored::Full {});
            false
        });
        for message in dead {
            let memory = self.service.memory_of(&self.queue);
            self.dead_letters.add_refused(&message, &memory).await?;
        }
        Ok(incoming)
    }

    pub(super) fn drops_head(&self) -> bool {
        is_limited(&self.queue.options) && self.queue.options.overflow == Overflow::DropHead
    }

    /// Drops or dead-letters the first messages of a queue that is too long.
    pub(super) async fn drop_excess(&mut self) -> Result<()> {
        while self.drops_head() && self.claims_until.is_none() && Box::pin(self.drop_some()).await? {}
        Ok(())
    }

    /// Returns whether it has dropped any.
    async fn drop_some(&mut self) -> Result<bool> {
        let mut length = self.length().await?;
        let options = &self.queue.options;
        if !length.exceeds(options) {
            return Ok(false);
        }
        let by_count = length.messages.saturating_sub(options.max_length.unwrap_or(u64::MAX));
        let mean_bytes = (length.bytes / length.messages.max(1)).max(1);
        let by_size = length.bytes.saturating_sub(options.max_length_bytes.unwrap_or(u64::MAX)).div_ceil(mean_bytes);
        let count = usize::try_from(by_count.max(by_size)).unwrap_or(usize::MAX).min(ROUND_MAX);
        let dropped = match options.dead_letter_exchange {
            Some(_) => Outcome::Reject { reason: Reason::new(OVER_LENGTH) },
            None => Outcome::Cancel,
        };
        let leases = self.store.queue.take(count, &Terms { evicts: true, ..Terms::held() }, &mut ()).await?.leases;
        let mut unsent = Vec::new();
        for lease in &leases {
            if length.exceeds(options) {
                length.messages = length.messages.saturating_sub(1);
                length.bytes = length.bytes.saturating_sub(self.sizes.remove(lease.offset));
                self.settlements.add(lease.token, dropped.clone(), self.now);
            } else {
                unsent.push((lease.token, Outcome::Unsent));
            }
        }
        self.return_to_queue(unsent).await?;
        Ok(!leases.is_empty())
    }
}
