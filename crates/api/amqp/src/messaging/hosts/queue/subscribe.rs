//! Adds consumers, and gives links back what they had under an earlier leader.

use std::collections::BTreeMap;

use highwater_api_core::{Budget, Result};
use highwater_api_relay::protocol::{Attach, ConsumerId, LinkId, Lost, NO_CONSUMER, Notice, Subscription};
use highwater_groups::queue::Outcome;
use highwater_runtime::admission::Holder;
use highwater_types::Offset;

use super::QueueHost;
use super::deliver::ROUND_MAX;
use crate::messaging::hosts::consumers::Key;
use crate::messaging::hosts::groups::group_of;
use crate::messaging::reservation::Reservation;

impl QueueHost<'_> {
    /// Adds a consumer, unless it conflicts with another one.
    pub(super) fn subscribe(&mut self, link: LinkId, subscription: Subscription) -> bool {
        let key = (link, subscription.consumer);
        let exhausts = subscription.exhausts;
        let Some(class) = self.selecting.selections.class_for(&subscription) else { return false };
        if !self.consumers.subscribe(link, subscription, class) {
            return false;
        }
        if let Some(number) = exhausts {
            self.begin_exhausting(key, number);
        }
        true
    }

    /// Adds a consumer that its client already counts on.
    pub(super) fn subscribe_again(&mut self, link: LinkId, subscription: Subscription) {
        let consumer = subscription.consumer;
        if self.subscribe(link, subscription) {
            self.tell_partitions(link);
        } else {
            self.links.send(link, Notice::Cancelled { consumer });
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
                let key = (link, held.remove(&lease.offset).unwrap_or(NO_CONSUMER));
                self.consumers.hold(key, lease.token, self.now);
                self.restore_group(key, lease.offset).await;
                self.sizes.hold(lease.offset);
            }
        }
        if !held.is_empty() {
            self.links.send(link, Notice::Settled { offsets: Vec::new(), lost: Some(lost) });
        }
        Ok(())
    }

    /// Lets a consumer keep the group of a message that it has got from an earlier leader.
    async fn restore_group(&mut self, key: Key, offset: Offset) {
        let Some((Subscription { keeps_groups: true, .. }, class)) = self.consumers.get(key) else { return };
        let message = self.store.message(offset, "").await.unwrap_or_default();
        if let Some(group) = message.and_then(|message| group_of(&message, class)) {
            self.groups.assign(group, key);
        }
    }
}
