//! The tenants that are held back for the sake of those in other partitions, and the counts on which that is decided.

use std::collections::BTreeMap;

use super::{Tenants, UNNAMED};
use crate::queue::lease_table::slots::TenantIndex;
use crate::queue::usage::{STARTS_VALID_MS, Starts, TenantUsage, WAITING_MAX};
use crate::queue::{Moment, Tenant};

#[derive(Clone, Copy, Debug)]
struct Allowance {
    granted: u32,
    left: u32,
}

#[derive(Debug, Default)]
pub(super) struct Held {
    tenants: BTreeMap<Tenant, Allowance>,
    until: Moment,
    /// The leases of other tenants that have ended since the last report.
    ended: u32,
    /// Those among them whose messages have reached no worker.
    unsent: u32,
}

impl Held {
    pub(super) fn is_empty(&self) -> bool {
        self.tenants.is_empty()
    }

    pub(super) fn end(&self) -> Option<Moment> {
        (!self.is_empty()).then_some(self.until)
    }

    pub(super) fn room_of(&self, id: Tenant) -> usize {
        self.tenants.get(&id).map_or(usize::MAX, |allowance| allowance.left as usize)
    }

    pub(super) fn count_start(&mut self, id: Tenant) {
        if let Some(allowance) = self.tenants.get_mut(&id) {
            allowance.left = allowance.left.saturating_sub(1);
        }
    }

    pub(super) fn count_end(&mut self, id: Tenant) {
        match self.tenants.get_mut(&id) {
            // Short jobs between its slow ones can use a start several times in a round.
            Some(allowance) => allowance.left = allowance.left.saturating_add(1).min(allowance.granted),
            None => self.ended = self.ended.saturating_add(1),
        }
    }

    pub(super) fn count_unsent(&mut self, id: Tenant) {
        if !self.tenants.contains_key(&id) {
            self.unsent = self.unsent.saturating_add(1);
        }
    }
}

impl Tenants {
    pub(in crate::queue::lease_table) fn set_starts(&mut self, starts: &Starts) {
        let allowances = starts.iter().map(|(&id, &granted)| (id, Allowance { granted, left: granted }));
        let before = std::mem::replace(&mut self.held.tenants, allowances.collect());
        self.held.until = self.now.plus_ms(STARTS_VALID_MS);
        // The messages without a tenant may have had no place in the line, because there was none.
        for id in before.keys().chain(starts.keys()).chain([&Tenant::NONE]) {
            if let Some(index) = self.find(*id) {
                self.review(index);
            }
        }
    }

    /// Returns the tenants that are next, and those that are held back.
    pub(in crate::queue::lease_table) fn next_and_held(&self) -> impl Iterator<Item = TenantIndex> {
        let next = self.line.iter().take(WAITING_MAX).map(|(_, index)| *index);
        let held = self.held.tenants.keys().filter_map(|id| self.find(*id));
        next.chain(held).chain([UNNAMED])
    }

    /// Returns the usage of a tenant without its long leases; `None` if it has no lease and no deliverable message.
    pub(in crate::queue::lease_table) fn report(&mut self, index: TenantIndex) -> Option<TenantUsage> {
        let has_reached_limit = std::mem::take(&mut self.states.get_mut(index as usize)?.has_reached_limit);
        let state = self.state(index).filter(|state| state.leased > 0 || state.ready > 0)?;
        Some(TenantUsage {
            tenant: state.id,
            leased: state.leased,
            long: 0,
            priority: self.ready.next(index, state.left).map(|(priority, _)| priority.get()),
            is_limited: has_reached_limit || self.room_within_limits(state) == 0,
        })
    }

    pub(in crate::queue::lease_table) fn take_finished(&mut self) -> u32 {
        let unsent = std::mem::take(&mut self.held.unsent);
        std::mem::take(&mut self.held.ended).saturating_sub(unsent)
    }

    pub(in crate::queue::lease_table) fn waiting_count(&self) -> u32 {
        u32::try_from(self.line.len()).unwrap_or(u32::MAX)
    }
}
