//! Gives messages to consumers, and to clients that fetch one.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use highwater_api_core::Result;
use highwater_api_queues::{Body, Taken};
use highwater_api_relay::protocol::{Answer, Item, LinkId, NO_CONSUMER, Notice};
use highwater_groups::queue::{Lease, Outcome};
use highwater_routing::extensions::{ACQUIRED_COUNT, DELIVERY_COUNT};
use highwater_routing::message::Message;
use highwater_routing::table::Value;
use highwater_routing::topology::QueueKind;
use highwater_types::Offset;
use highwater_types::queue::headers::REPLAYED;
use tokio::time::Instant;

use super::QueueHost;
use super::limits::HANDOFF_MS;
use crate::messaging::hosts::consumers::{ALL_MESSAGES, Class, Key};
use crate::messaging::hosts::groups::group_of;
use crate::messaging::hosts::writer::ttl_ms_of;

/// The most messages that are leased at once, so that publications do not wait long.
pub(super) const ROUND_MAX: usize = 1_024;
/// The longest wait of a fetched message for memory. Its channel takes no other messages meanwhile, and these may hold it all.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(10);

impl QueueHost<'_> {
    /// Returns how many messages are worth asking the store for.
    pub(super) fn room(&mut self) -> usize {
        if self.store.news.may_have_ready && self.may_deliver() { self.consumers.begin_round(ALL_MESSAGES) } else { 0 }
    }

    pub(super) fn may_deliver(&self) -> bool {
        self.claims_until.is_none() && self.download.is_none() && !self.groups.is_full()
    }

    /// Is ready when the wait for the bucket ends.
    pub(super) fn poll_download(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(download) = &mut self.download else { return Poll::Pending };
        self.is_read_late = !ready!(download.as_mut().poll(context));
        self.download = None;
        Poll::Ready(())
    }

    pub(super) async fn deliver(&mut self) -> Result<()> {
        self.deliver_parked();
        let room = self.room().min(ROUND_MAX);
        if room == 0 {
            return Ok(());
        }
        let held = self.hold(room).await?;
        self.hand_out(ALL_MESSAGES, held).await
    }

    /// Gives leased messages to the consumers of the current round, and the others back to the queue.
    pub(super) async fn hand_out(&mut self, class: Class, held: impl Iterator<Item = (Lease, Body)>) -> Result<()> {
        let mut unsent = Vec::new();
        let mut deadlines = Vec::new();
        for (lease, body) in held {
            let message = body.into_message(&self.queue.name);
            let brief_ms = ttl_ms_of(&message, &self.queue.options).filter(|ms| *ms < HANDOFF_MS);
            // Later messages must not overtake one that returns to the queue.
            if unsent.is_empty() && self.assign(class, &lease, message) {
                deadlines.extend(brief_ms.map(|ms| (lease.offset, self.service.clock.now().plus_ms(ms))));
            } else {
                unsent.push((lease.token, Outcome::Unsent));
            }
        }
        if !deadlines.is_empty() {
            self.store.queue.expire_sooner(deadlines).await?;
        }
        self.return_to_queue(unsent).await
    }

    /// Returns false if no consumer can take the message.
    fn assign(&mut self, class: Class, lease: &Lease, message: Arc<Message>) -> bool {
        let group = group_of(&message, class);
        let selects = |other: Class| self.selecting.selections.selects(other, &message, self.service.clock.now());
        if let Some(owner) = group.and_then(|group| self.groups.owner(group, selects)) {
            let must_wait = self.groups.has_parked(owner) || self.consumers.room(owner) == 0;
            if must_wait || !self.send(owner, lease, Arc::clone(&message)) {
                self.groups.park(owner, *lease, message);
            }
            return true;
        }
        let Some(key) = self.consumers.next_turn() else { return false };
        if let Some(group) = group
            && self.consumers.get(key).is_some_and(|(subscription, _)| subscription.keeps_groups)
        {
            self.groups.assign(group, key);
        }
        self.send(key, lease, message)
    }

    fn deliver_parked(&mut self) {
        for owner in self.groups.waiting_owners().collect::<Vec<_>>() {
            while self.consumers.room(owner) > 0
                && let Some((lease, message)) = self.groups.first_parked(owner)
                && self.send(owner, &lease, message)
            {
                self.groups.unpark_first(owner);
            }
        }
    }

    /// Returns false if there is no memory for the message.
    fn send(&mut self, key: Key, lease: &Lease, message: Arc<Message>) -> bool {
        let Some(item) = self.item(key, lease, message) else { return false };
        self.links.send(key.0, Notice::Delivered(item));
        true
    }

    /// Does the same for the browser of the current round.
    pub(super) fn send_copy(&mut self, offset: Offset, mut message: Arc<Message>) -> bool {
        message.hide_keys();
        let bytes = message.size();
        let Some(key) = self.consumers.next_turn() else { return false };
        if !self.consumers.reserve(key.0, bytes) {
            return false;
        }
        self.consumers.count_delivery(key, bytes);
        let consumer = key.1;
        let item = Item {
            consumer,
            offset,
            is_redelivered: false,
            message,
            bytes,
            timeout_ms: None,
            failures: 0,
            is_copy: true,
        };
        self.links.send(key.0, Notice::Delivered(item));
        true
    }

    async fn hold(&mut self, max: usize) -> Result<impl Iterator<Item = (Lease, Body)> + use<>> {
        let (taken, bodies) = self.store.hold(max).await?;
        Ok(self.note_taken(taken, bodies))
    }

    pub(super) fn note_taken(
        &mut self,
        taken: Taken,
        bodies: Vec<Body>,
    ) -> impl Iterator<Item = (Lease, Body)> + use<> {
        self.download = taken.awaited.map(|offset| self.store.queue.download(offset));
        self.is_read_late &= bodies.is_empty();
        taken.leases.into_iter().zip(bodies)
    }

    /// Returns `None` if the call has to wait for the bucket or for memory. It does not wait for a bucket that is late,
    /// because its client may also want to publish.
    pub(super) async fn get(&mut self, link: LinkId, since: Instant) -> Result<Option<Answer>> {
        while self.download.is_none() {
            if self.consumers.waits_for_memory(link) {
                return Ok(
                    (self.now >= since + MEMORY_TIMEOUT).then(|| Answer { is_refused: true, ..Answer::default() })
                );
            }
            let mut status = self.store.status().await?;
            let Some((lease, body)) = self.hold(1).await?.next() else {
                if self.download.is_some() {
                    break;
                }
                // An ack that is not stored yet may be what keeps the next message back.
                if status.ready == 0 || self.settlements.is_empty() {
                    return Ok(Some(Answer::default()));
                }
                self.store_settlements().await?;
                continue;
            };
            status.ready = status.ready.saturating_sub(1);
            if let item @ Some(_) = self.item((link, NO_CONSUMER), &lease, body.into_message(&self.queue.name)) {
                return Ok(Some(Answer { status, item, ..Answer::default() }));
            }
            self.return_to_queue(vec![(lease.token, Outcome::Unsent)]).await?;
        }
        Ok(self.is_read_late.then(Answer::default))
    }

    /// Notes that a consumer has a message, unless that finds no memory.
    fn item(&mut self, key: Key, lease: &Lease, mut message: Arc<Message>) -> Option<Item> {
        let offset = lease.offset;
        message.hide_keys();
        if lease.is_annotated
            && let Some(annotations) = self.store.queue.annotations(offset)
        {
            Arc::make_mut(&mut message).annotate(&annotations);
        }
        let failures = i64::from(lease.attempt.saturating_sub(1));
        let returns = failures + i64::from(lease.releases);
        if returns > 0 && self.queue.options.kind == QueueKind::Quorum {
            let headers = Arc::make_mut(&mut message).properties.headers.get_or_insert_default();
            headers.insert(ACQUIRED_COUNT, Value::I64(returns));
            if failures > 0 {
                headers.insert(DELIVERY_COUNT, Value::I64(failures));
            }
        }
        if lease.is_replayed {
            Arc::make_mut(&mut message).properties.headers.get_or_insert_default().insert(REPLAYED, Value::Bool(true));
        }
        let bytes = message.size();
        if !self.consumers.reserve(key.0, bytes) {
            return None;
        }
        self.consumers.hold(key, lease.token, self.now);
        self.consumers.count_delivery(key, bytes);
        self.sizes.hold(offset);
        self.delivered.add(1, self.now);
        let is_inherited = lease.is_inherited && offset < self.inherited_end;
        let is_redelivered = returns > 0 || lease.is_replayed || is_inherited;
        if !is_redelivered {
            self.store.note_progress(self.now);
        }
        let timeout_ms = self.queue.options.consumer_timeout_ms;
        // Where failures are not recorded, each return stands for one.
        let failures = if returns > 0 && self.counts_failures() { failures } else { returns };
        let failures = u32::try_from(failures).unwrap_or(u32::MAX).max((is_inherited || lease.is_replayed).into());
        Some(Item { consumer: key.1, offset, is_redelivered, message, bytes, timeout_ms, failures, is_copy: false })
    }
}
