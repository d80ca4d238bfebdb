//! Where the backlog of each tenant lies, and which part of it is scanned next.
//!
//! Invariants:
//! - A run may cover messages of other tenants too. That costs a read of the log, but changes no result.
//! - A tenant takes messages from a scan only if that began at the start of its backlog or before, so they keep their order.

use std::collections::HashMap;

use highwater_types::{Offset, OffsetRange};

use super::runs::{RunStore, Runs};
use super::{CACHED_TENANTS, State, Tenants, UNNAMED};
use crate::queue::lease_table::slots::TenantIndex;
use crate::queue::tenant_runs::Run;
use crate::queue::{Tenant, limits};

/// All tenants together get this many times the look-ahead. With less, long runs are read many times, each for a few
/// messages.
const LOOK_AHEADS: usize = 20;
/// The least share of the look-ahead for one tenant.
const SHARE_MIN: usize = 4;

impl Tenants {
    /// Notes that ranges behind all that are known may hold messages of their tenants.
    pub(in crate::queue::lease_table) fn add_runs(&mut self, runs: &[(Tenant, Run)]) {
        for runs in runs.chunks(CACHED_TENANTS) {
            let indexes: Vec<TenantIndex> = runs.iter().map(|(id, _)| self.find_or_add(*id)).collect();
            self.preload(&indexes);
            for (index, (_, run)) in indexes.into_iter().zip(runs) {
                self.add_run(index, *run);
            }
        }
    }

    fn add_run(&mut self, index: TenantIndex, run: Run) {
        let Some(state) = self.states.get_mut(index as usize) else { return };
        let first = state.runs.first();
        self.runs.add(&mut state.runs, run);
        if state.runs.first() != first {
            self.review(index);
        }
    }

    /// Forgets all runs, except for a range in which no message has a tenant.
    pub(in crate::queue::lease_table) fn reset_runs(&mut self, without_tenants: OffsetRange) {
        for state in self.states.iter_mut() {
            state.runs = Runs::default();
            state.is_coming = false;
        }
        self.coming.clear();
        self.runs = RunStore::default();
        if !without_tenants.is_empty() {
            self.add_runs(&[(Tenant::NONE, Run::Range(without_tenants))]);
        }
        self.reindex_all();
    }

    /// Returns whether the runs and their tenants take as much memory as the window allows.
    pub(in crate::queue::lease_table) fn is_index_full(&self) -> bool {
        self.count() > self.entries_max / 4 || self.count() > 0 && self.runs.len() > self.entries_max * 4
    }

    /// Returns whether one of several tenants is short of deliverable messages, and has more in the backlog.
    pub(in crate::queue::lease_table) fn is_any_wanting(&self) -> bool {
        self.count() > 0 && !(self.wanting.is_empty() && self.coming.is_empty())
    }

    /// Returns the part of the log to scan for such tenants. Scans go through the log in one direction, on from the end of
    /// the `last`, so that each serves many tenants and none is passed over for good.
    pub(in crate::queue::lease_table) fn next_scan(&self, last: Offset, floor: Offset) -> Option<OffsetRange> {
        let first = match self.wanting.range((last, UNNAMED)..).next() {
            Some(further) => *further,
            None if self.is_pass_due() => *self.wanting.first()?,
            None => return None,
        };
        let start = first.0.max(floor);
        let limit = start.saturating_add(limits::SCAN_OFFSETS_MAX);
        let near = self.wanting.range(first..).take_while(|(from, _)| *from < limit);
        let end = near.filter_map(|(_, index)| Some(self.state(*index)?.runs.first()?.range().end)).max()?;
        Some(OffsetRange::new(start, end.min(limit).max(start.saturating_add(1))))
    }

    /// Returns whether the scans may go back in the log for another pass. A tenant uses up one message in a round, so one
    /// pass in a round keeps up. More of them would read the same records again, each time for fewer tenants.
    fn is_pass_due(&self) -> bool {
        self.run_out > 0 || self.round_of_pass != Some(self.round)
    }

    /// Notes that the scans have gone back in the log.
    pub(in crate::queue::lease_table) const fn begin_pass(&mut self) {
        self.round_of_pass = Some(self.round);
    }

    /// Returns the tenants that want messages, and whose backlog begins in a range. Most messages of a scan belong to
    /// others, and this small table tells that without the cache misses of a lookup among all tenants.
    pub(in crate::queue::lease_table) fn wanting_in(&self, range: OffsetRange) -> HashMap<Tenant, TenantIndex> {
        let wanting = self.wanting.range((range.start, UNNAMED)..).take_while(|(from, _)| *from < range.end);
        wanting.map(|(_, index)| (self.id(*index), *index)).collect()
    }

    /// Returns whether a tenant still wants messages, and its backlog begins at an offset or before it.
    pub(in crate::queue::lease_table) fn wants(&self, index: TenantIndex, offset: Offset) -> bool {
        self.state(index).and_then(|state| state.wants_from).is_some_and(|from| from <= offset)
    }

    /// Notes that all messages of a tenant before an offset are scanned.
    pub(in crate::queue::lease_table) fn scanned_to(&mut self, index: TenantIndex, end: Offset) {
        let Some(state) = self.states.get_mut(index as usize) else { return };
        self.runs.remove_before(&mut state.runs, end);
        self.reindex(index);
    }

    /// Notes that the tenants whose backlog begins in a range have got all their messages in it, if they want more.
    pub(in crate::queue::lease_table) fn scanned(&mut self, range: OffsetRange) {
        while let Some(&(from, index)) = self.wanting.range((range.start, UNNAMED)..).next()
            && from < range.end
        {
            self.scanned_to(index, range.end);
        }
    }

    /// Notes that the cursor has passed all messages before an offset. The runs of a tenant that has enough deliverable
    /// messages stay until it wants more.
    pub(in crate::queue::lease_table) fn passed(&mut self, cursor: Offset) {
        self.scanned_to(UNNAMED, cursor);
        self.scanned(OffsetRange::new(Offset::ZERO, cursor));
    }

    pub(super) fn is_short(&self, state: &State) -> bool {
        let of_all = self.look_ahead.saturating_mul(LOOK_AHEADS) / self.count().max(1);
        let share = of_all.max(SHARE_MIN).min(self.look_ahead);
        let ready = state.ready as usize;
        if state.is_short { ready < share } else { ready * 2 < share }
    }
}
