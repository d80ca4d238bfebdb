//! The limits of each tenant on its rate and its concurrency.

use std::collections::BTreeMap;

use super::{State, Tenants, UNNAMED};
use crate::queue::lease_table::bucket::{Bucket, Pace};
use crate::queue::lease_table::slots::TenantIndex;
use crate::queue::lease_table::step::View;
use crate::queue::{Moment, Queue, Share, Tenant, TenantLimits};

/// The limits that apply to one tenant.
#[derive(Clone, Copy, Debug)]
struct Rule {
    pace: Option<Pace>,
    /// 0 is no limit.
    concurrency: u32,
}

/// The limits of the committed queue.
#[derive(Debug)]
pub(super) struct Rules {
    of_all: Rule,
    exceptions: BTreeMap<Tenant, Rule>,
}

impl Rules {
    pub(super) fn of(queue: &Queue) -> Self {
        let config = queue.config();
        let rule = |own: &TenantLimits| Rule {
            pace: Pace::of(own.rate.unwrap_or(config.tenant_rate), Share::WHOLE),
            concurrency: own.concurrency.unwrap_or(config.tenant_concurrency),
        };
        let exceptions = queue.tenant_limits().iter().map(|(name, own)| (Tenant::named(name.as_bytes()), rule(own)));
        Self { of_all: rule(&TenantLimits::default()), exceptions: exceptions.collect() }
    }

    /// Returns whether tenants without an exception have a limit.
    pub(super) const fn limits_all(&self) -> bool {
        self.of_all.pace.is_some() || self.of_all.concurrency > 0
    }

    pub(super) fn has_limits(&self) -> bool {
        self.limits_all() || !self.exceptions.is_empty()
    }

    fn for_tenant(&self, id: Tenant) -> &Rule {
        self.exceptions.get(&id).unwrap_or(&self.of_all)
    }
}

impl Tenants {
    /// Returns whether some tenant has a limit, or is held back.
    pub(in crate::queue::lease_table) fn has_limits(&self) -> bool {
        self.rules.has_limits() || !self.held.is_empty()
    }

    /// Returns whether the limits of a tenant let another message through.
    pub(in crate::queue::lease_table) fn has_room(&self, index: TenantIndex) -> bool {
        self.state(index).is_some_and(|state| self.room_of(state) > 0)
    }

    /// Applies the limits of the committed queue.
    pub(in crate::queue::lease_table) fn apply_limits(&mut self, view: View<'_>) {
        self.advance(view);
        let old = std::mem::replace(&mut self.rules, Rules::of(view.queue));
        for state in self.states.iter_mut() {
            state.bucket.change_pace(old.for_tenant(state.id).pace, self.rules.for_tenant(state.id).pace, self.now);
        }
        self.reindex_all();
    }

    /// Notes that the buckets of all tenants may have been empty at a time.
    pub(in crate::queue::lease_table) fn empty_buckets(&mut self, at: Moment) {
        self.emptied_at = Some(at);
        for state in self.states.iter_mut() {
            if let Some(pace) = self.rules.for_tenant(state.id).pace {
                state.bucket = Bucket::emptied(at, pace);
            }
        }
        self.reindex_all();
    }

    /// Returns the token of a message that has not reached its worker.
    pub(in crate::queue::lease_table) fn give_token_back(&mut self, index: TenantIndex) {
        self.held.count_unsent(self.id(index));
        if let Some(pace) = self.rules.for_tenant(self.id(index)).pace {
            self.change(index, |state| state.bucket.give_back(pace));
        }
    }

    pub(super) fn note_reached_limit(&mut self, index: TenantIndex) {
        if self.rules.has_limits()
            && let Some(state) = self.states.get_mut(index as usize)
        {
            state.has_reached_limit |= self.rules.for_tenant(state.id).concurrency == state.leased;
        }
    }

    /// The caller reviews the tenant.
    pub(super) fn take_token(&mut self, index: TenantIndex) {
        if let Some(state) = self.states.get_mut(index as usize)
            && let Some(pace) = self.rules.for_tenant(state.id).pace
        {
            state.bucket.take(pace, self.now);
        }
    }

    pub(super) fn reindex_all(&mut self) {
        let mut all: Vec<TenantIndex> = self.named.values().copied().chain([UNNAMED]).collect();
        // The simulation needs the same result in every run.
        all.sort_unstable();
        all.into_iter().for_each(|index| self.reindex(index));
    }

    /// Returns how many messages of a tenant may be leased now.
    pub(super) fn room_of(&self, state: &State) -> usize {
        self.room_within_limits(state).min(self.held.room_of(state.id))
    }

    /// Returns how many messages the limits of a tenant let through now.
    pub(super) fn room_within_limits(&self, state: &State) -> usize {
        let Rule { pace, concurrency } = *self.rules.for_tenant(state.id);
        let tokens = pace.map_or(usize::MAX, |pace| state.bucket.tokens(pace, self.now));
        if concurrency == 0 { tokens } else { tokens.min(concurrency.saturating_sub(state.leased) as usize) }
    }

    /// Returns when a tenant gets the token that its deliverable messages wait for.
    pub(super) fn next_token_at(&self, state: &State) -> Option<Moment> {
        if state.ready == 0 {
            return None;
        }
        let pace = self.rules.for_tenant(state.id).pace?;
        state.bucket.next_token_at(pace, self.now)
    }

    /// Returns until when a tenant without messages is remembered; `None` if it is forgotten now.
    pub(super) fn end_of_memory(&self, state: &State) -> Option<Moment> {
        let has_room = state.timer.is_some() || self.timers.len() < self.entries_max / 8;
        if has_room { state.bucket.full_at(self.now) } else { None }
    }

    pub(super) fn bucket_of_unknown(&self, id: Tenant) -> Bucket {
        match (self.emptied_at, self.rules.for_tenant(id).pace) {
            (Some(at), Some(pace)) => Bucket::emptied(at, pace),
            _ => Bucket::default(),
        }
    }
}
