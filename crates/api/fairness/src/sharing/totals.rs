//! The usage of a queue in one round, summed over its partitions.

use std::collections::BTreeMap;

use highwater_groups::queue::Tenant;
use highwater_types::PartitionId;

use super::Report;

#[derive(Debug, Default)]
pub(super) struct Totals {
    pub(super) leased: u32,
    pub(super) long: u32,
    provisional: u32,
    pub(super) finished: u32,
    /// A stream is known to every partition.
    streams: u32,
    pub(super) is_selective: bool,
    /// The tenants that have a deliverable message.
    pub(super) waiting: BTreeMap<Tenant, TenantTotal>,
    /// Their number, including those that no partition has named.
    pub(super) waiting_count: u32,
}

#[derive(Debug, Default)]
pub(super) struct TenantTotal {
    pub(super) leased: u32,
    pub(super) long: u32,
    /// The highest priority of its deliverable messages.
    pub(super) priority: u8,
    pub(super) waits_in: Vec<PartitionId>,
    /// True if no limit keeps it from using a free worker.
    pub(super) can_use_workers: bool,
}

impl TenantTotal {
    /// Returns whether its long jobs have less than half of its share of the workers.
    pub(super) const fn starves(&self, share: u32) -> bool {
        self.long * 2 < share
    }
}

impl Totals {
    pub(super) fn of(reports: &[&Report]) -> Self {
        let mut totals = Self::default();
        for Report { partition, usage, streams } in reports {
            totals.leased += usage.leased;
            totals.long += usage.long;
            totals.provisional += usage.provisional;
            totals.finished = totals.finished.saturating_add(usage.finished);
            totals.streams = totals.streams.max(*streams);
            totals.is_selective |= usage.is_selective;
            totals.waiting_count = totals.waiting_count.max(usage.waiting);
            for own in &usage.tenants {
                let total = totals.waiting.entry(own.tenant).or_default();
                total.leased += own.leased;
                total.long += own.long;
                if let Some(priority) = own.priority {
                    total.priority = total.priority.max(priority);
                    total.waits_in.push(*partition);
                    total.can_use_workers |= !own.is_limited;
                }
            }
        }
        totals.waiting.retain(|_, total| !total.waits_in.is_empty());
        totals.waiting_count = totals.waiting_count.max(u32::try_from(totals.waiting.len()).unwrap_or(u32::MAX));
        totals
    }

    /// Returns whether long jobs take nearly all of the workers' time. One worker with short jobs would finish more.
    pub(super) const fn is_clogged(&self) -> bool {
        self.long > 0 && self.finished <= self.long
    }

    /// Returns the number of leases for which the workers have room for certain. Each stream has room for one.
    pub(super) fn certain_leases(&self) -> u32 {
        self.leased.saturating_sub(self.provisional).max(self.leased.min(self.streams))
    }

    /// Returns the number of leases that is due to each waiting tenant, if the workers can have `capacity` in all.
    pub(super) fn share_of(&self, capacity: u32) -> u32 {
        let of_waiting: u32 = self.waiting.values().map(|total| total.long).sum();
        let spare = capacity.saturating_sub(self.long.saturating_sub(of_waiting));
        // One more, because the estimate of the capacity is rather too low.
        ((spare + 1) / self.waiting_count.max(1)).max(1)
    }
}
