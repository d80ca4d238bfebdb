//! Gives messages to consumers, to clients that fetch one, and back to the links that had them under an earlier leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use highwater_api_core::{Budget, Result};
use highwater_api_queues::Body;
use highwater_api_relay::protocol::{
    Answer, Attach, ConsumerId, Item, LinkId, Lost, NO_CONSUMER, Notice, Subscription,
};
use highwater_groups::queue::{Lease, Outcome};
use highwater_routing::extensions::{ACQUIRED_COUNT, DELIVERY_COUNT};
use highwater_routing::table::Value;
use highwater_routing::topology::QueueKind;
use highwater_runtime::admission::Holder;
use highwater_types::Offset;
use highwater_types::queue::headers::REPLAYED;
use tokio::time::Instant;

use super::QueueHost;
use super::limits::HANDOFF_MS;
use crate::messaging::hosts::consumers::Key;
use crate::messaging::hosts::writer::ttl_ms_of;
use crate::messaging::reservation::Reservation;

/// The most messages that are leased at once, so that publications do not wait long.
pub(super) const ROUND_MAX: usize = 1_024;
/// The longest wait of a fetched message for memory. Its channel takes no other messages meanwhile, and these may hold it all.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(10);

impl QueueHost<'_> {
    /// Returns how many messages are worth asking the store for.
    pub(super) fn room(&mut self) -> usize {
        let may_deliver = self.claims_until.is_none() && self.download.is_none();
        if self.store.news.may_have_ready && may_deliver { self.consumers.begin_round() } else { 0 }
    }

    /// Is ready when the wait for the bucket ends.
    pub(super) fn poll_download(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(download) = &mut self.download else { return Poll::Pending };
        self.is_read_late = !ready!(download.as_mut().poll(context));
        self.download = None;
        Poll::Ready(())
    }

    pub(super) async fn deliver(&mut self) -> Result<()> {
        let room = self.room().min(ROUND_MAX);
        if room == 0 {
            return Ok(());
        }
        let mut unsent = Vec::new();
        let mut deadlines = Vec::new();
        for (lease, body) in self.hold(room).await? {
            // Later messages must not overtake one that returns to the queue.
            let turn = unsent.is_empty().then(|| self.consumers.next_turn()).flatten();
            match turn.and_then(|key| Some((key.0, self.item(key, &lease, body)?))) {
                Some((link, item)) => {
                    let brief_ms = ttl_ms_of(&item.message, &self.queue.options).filter(|ms| *ms < HANDOFF_MS);
                    deadlines.extend(brief_ms.map(|ms| (item.offset, self.service.clock.now().plus_ms(ms))));
                    self.links.send(link, Notice::Delivered(item));
                }
                None => unsent.push((lease.token, Outcome::Unsent)),
            }
        }
        if !deadlines.is_empty() {
            self.store.queue.expire_sooner(deadlines).await?;
        }
        self.return_to_queue(unsent).await
    }

    async fn hold(&mut self, max: usize) -> Result<impl Iterator<Item = (Lease, Body)> + use<>> {
        let (taken, bodies) = self.store.hold(max).await?;
        self.download = taken.awaited.map(|offset| self.store.queue.download(offset));
        self.is_read_late &= bodies.is_empty();
        Ok(taken.leases.into_iter().zip(bodies))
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
            if let item @ Some(_) = self.item((link, NO_CONSUMER), &lease, body) {
                return Ok(Some(Answer { status, item, is_refused: false }));
            }
            self.return_to_queue(vec![(lease.token, Outcome::Unsent)]).await?;
        }
        Ok(self.is_read_late.then(Answer::default))
    }

    /// Notes that a consumer has a message, unless that finds no memory.
    fn item(&mut self, key: Key, lease: &Lease, body: Body) -> Option<Item> {
        let offset = lease.offset;
        let mut message = body.into_message(&self.queue.name);
        message.hide_keys();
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
        self.consumers.hold(key, lease.token, bytes, self.now);
        self.consumers.use_credit(key);
        self.sizes.hold(offset);
        self.delivered.add(1, self.now);
        let is_redelivered = returns > 0 || lease.is_replayed || lease.is_inherited && offset < self.inherited_end;
        if !is_redelivered {
            self.store.note_progress(self.now);
        }
        let timeout_ms = self.queue.options.consumer_timeout_ms;
        Some(Item { consumer: key.1, offset, is_redelivered, message, bytes, timeout_ms })
    }

    /// Adds a consumer that its client already counts on.
    pub(super) fn subscribe_again(&mut self, link: LinkId, subscription: Subscription) {
        if self.consumers.subscribe(link, subscription) {
            self.tell_partitions(link);
        } else {
            self.links.send(link, Notice::Cancelled { consumer: subscription.consumer });
        }
    }

    /// Gives a new link what its channel had before, here or at an earlier host, as far as nobody else has it by now.
    pub(super) async fn restore(&mut self, link: LinkId, attach: Attach) -> Result<()> {
        if let Some(replaced) = self.consumers.link_of(attach.owner) {
            self.leave_with(replaced, &Outcome::Requeue);
            self.calls.retain(|(caller, ..)| *caller != replaced);
            self.store_settlements().await?;
        }
        let share = attach.user.map(|user| self.service.budgets.share(Budget::QueueWindows, Some(&Holder::User(user))));
        self.consumers.attach(
            link,
            attach.owner,
            self.store.queue.lend_to(attach.client),
            attach.prefetch,
            Reservation::of(share),
        );
        for subscription in attach.subscriptions {
            self.subscribe_again(link, subscription);
        }
        let mut lost = Lost::default();
        let mut held: BTreeMap<Offset, ConsumerId> = attach.held.into_iter().collect();
        for offsets in held.keys().copied().collect::<Vec<_>>().chunks(ROUND_MAX) {
            for lease in self.store.queue.hold_again(offsets.to_vec(), &mut lost).await? {
                self.consumers.hold(
                    (link, held.remove(&lease.offset).unwrap_or(NO_CONSUMER)),
                    lease.token,
                    0,
                    self.now,
                );
                self.sizes.hold(lease.offset);
            }
        }
        if !held.is_empty() {
            self.links.send(link, Notice::Settled { offsets: Vec::new(), lost: Some(lost) });
        }
        Ok(())
    }
}
