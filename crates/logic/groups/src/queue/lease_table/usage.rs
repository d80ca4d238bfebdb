//! Reports how the tenants of this partition use the workers, and holds back those that use too many in all partitions
//! together.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::holds::NEVER;
use super::slots::{State, TenantIndex};
use super::step::View;
use crate::queue::usage::{HOLDERS_MAX, LONG_LEASE_MS, Starts, Usage};
use crate::queue::{Context, Queue};

#[derive(Clone, Copy, Default)]
struct Leases {
    all: u32,
    long: u32,
    provisional: u32,
}

impl LeaseTable {
    /// Returns the usage, and begins the period that the next report covers.
    pub fn report_usage(&mut self, queue: &Queue, context: &Context) -> Usage {
        let view = View { queue, context };
        let leases = self.leases_by_tenant(view);
        let mut holders: Vec<TenantIndex> = leases.keys().copied().collect();
        holders.sort_by_key(|index| Reverse(leases.get(index).map(|own| own.all)));
        holders.truncate(HOLDERS_MAX);
        let reported: BTreeSet<TenantIndex> = holders.into_iter().chain(self.tenants.next_and_held()).collect();

        let is_queue_limited = std::mem::take(&mut self.has_reached_limit) || self.has_worker_without_room(view);
        let mut tenants = Vec::with_capacity(reported.len());
        for index in reported {
            let Some(mut usage) = self.tenants.report(index) else { continue };
            usage.long = leases.get(&index).map_or(0, |own| own.long);
            usage.is_limited |= is_queue_limited;
            tenants.push(usage);
        }
        Usage {
            leased: leases.values().map(|own| own.all).sum(),
            long: leases.values().map(|own| own.long).sum(),
            provisional: leases.values().map(|own| own.provisional).sum(),
            finished: self.tenants.take_finished(),
            waiting: self.tenants.waiting_count(),
            is_selective: self.is_selective(view),
            tenants,
        }
    }

    /// Replaces the tenants that are held back.
    pub fn hold_back(&mut self, starts: &Starts, queue: &Queue, context: &Context) {
        self.tenants.advance(View { queue, context });
        self.tenants.set_starts(starts);
    }

    /// Consumers of streams and of share groups choose their partitions, and those with selectors their messages.
    fn is_selective(&self, view: View<'_>) -> bool {
        let (assigned, _) = self.assigned_span();
        assigned > 0 || view.queue.config().is_share_group() || view.now() < self.selective_until
    }

    fn leases_by_tenant(&self, view: View<'_>) -> BTreeMap<TenantIndex, Leases> {
        let slots = self.slots.range(OffsetRange::new(Offset::ZERO, Offset::MAX));
        let leased = slots.filter_map(|slot| match slot.state {
            State::Leased { since, deadline, .. } => Some((slot.tenant, since, deadline)),
            _ => None,
        });
        let mut by_tenant: BTreeMap<TenantIndex, Leases> = BTreeMap::new();
        for (tenant, since, deadline) in leased.take(self.slots.leased()) {
            let leases = by_tenant.entry(tenant).or_default();
            leases.all += 1;
            if since.plus_ms(LONG_LEASE_MS) <= view.now() {
                leases.long += 1;
            } else if deadline == NEVER {
                leases.provisional += 1;
            }
        }
        by_tenant
    }

    fn has_worker_without_room(&self, view: View<'_>) -> bool {
        let in_flight = self.workers.iter().map(|worker| worker.messages).max().unwrap_or(0);
        !self.room(view, in_flight).is_ok_and(|((room, _), _)| room > 0)
    }
}
