//! The limits of a whole queue group on its rate and its concurrency, of which each partition enforces its share.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::bucket::{Bucket, Pace};
use super::slots::{Slot, State};
use super::step::View;
use crate::queue::{Context, Moment, Queue};

/// The limit that holds back the deliverable messages of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    Rate,
    Concurrency,
    /// Each tenant with a deliverable message is at one of its limits, or is held back for those in other partitions.
    Tenants,
}

impl View<'_> {
    fn pace(&self) -> Option<Pace> {
        Pace::of(self.config().rate, self.context.share)
    }
}

impl LeaseTable {
    /// Notes that another leader may have delivered messages until a time, and so used up all tokens.
    pub fn lead_since(&mut self, since: Moment, queue: &Queue, context: &Context) {
        if let Some(pace) = (View { queue, context }).pace() {
            self.bucket = Bucket::emptied(since, pace);
        }
        self.tenants.empty_buckets(since);
    }

    /// Returns how many messages the limits of the whole queue group let through now.
    pub(super) fn room_within_limits(&self, view: View<'_>) -> usize {
        self.tokens(view).min(self.free_places(view))
    }

    pub(super) fn tokens(&self, view: View<'_>) -> usize {
        view.pace().map_or(usize::MAX, |pace| self.bucket.tokens(pace, view.now()))
    }

    fn free_places(&self, view: View<'_>) -> usize {
        match view.config().concurrency {
            0 => usize::MAX,
            total => (view.context.share.of(total) as usize).saturating_sub(self.slots.leased()),
        }
    }

    /// Returns the limit that holds back deliverable messages now, if there is one.
    pub(super) fn reached_limit(&self, view: View<'_>) -> Option<Limit> {
        if self.ready_count() == 0 {
            None
        } else if self.free_places(view) == 0 {
            Some(Limit::Concurrency)
        } else if self.tokens(view) == 0 {
            Some(Limit::Rate)
        } else {
            (self.tenants.are_all_limited() && !self.window_holds_up_tenants(view)).then_some(Limit::Tenants)
        }
    }

    /// Returns when a rate lets the next message through, if it holds some back.
    pub(super) fn next_token_at(&self, view: View<'_>) -> Option<Moment> {
        let pace = if self.ready_count() > 0 { view.pace() } else { None };
        let of_queue = pace.and_then(|pace| self.bucket.next_token_at(pace, view.now()));
        of_queue.into_iter().chain(self.tenants.next_timer()).min()
    }

    pub(super) fn take_token(&mut self, view: View<'_>) {
        if let Some(pace) = view.pace() {
            self.bucket.take(pace, view.now());
        }
    }

    /// Returns the tokens of a message that has not reached its worker.
    pub(super) fn give_tokens_back(&mut self, view: View<'_>, slot: &Slot) {
        if self.evicted.contains(&slot.offset) {
            return;
        }
        if let Some(pace) = view.pace() {
            self.bucket.give_back(pace);
        }
        self.tenants.give_token_back(slot.tenant);
    }

    /// Returns whether limits or tenants decide which message is delivered next.
    pub(super) fn is_regulated(&self, view: View<'_>) -> bool {
        view.config().is_limited() || !self.tenants.is_plain()
    }

    /// Selects the messages that would be next without limits and tenants, in order to evict them.
    pub(super) fn select_heads(&mut self, max: usize) -> Vec<Offset> {
        let ready = self.tenants.ready();
        let with_priority = |priority| {
            let slots = self.slots.range(OffsetRange::new(Offset::ZERO, Offset::MAX));
            let found = slots.filter(move |slot| slot.state == State::Ready && slot.priority == priority);
            found.take(ready.count(priority)).map(|slot| slot.offset)
        };
        let heads: Vec<Offset> = ready.highest().descending().flat_map(with_priority).take(max).collect();
        for offset in &heads {
            self.unindex(*offset, State::LOCKED);
            self.count_lease(*offset);
            self.evicted.insert(*offset);
        }
        heads
    }

    /// Applies the limits of the committed queue.
    pub(super) fn apply_limits(&mut self, view: View<'_>) {
        let old_rate = std::mem::replace(&mut self.rate, view.config().rate);
        self.bucket.change_pace(Pace::of(old_rate, view.context.share), view.pace(), view.now());
        self.tenants.apply_limits(view);
    }
}
