//! Where the backlog of each tenant lies, and which part of it is scanned next.
//!
//! Invariants:
//! - A run may cover messages of other tenants too. That costs a read of the log, but changes no result.
//! - A tenant takes messages from a scan only if that began at the start of its backlog or before, so they keep their order.

use highwater_types::{Offset, OffsetRange};

use super::{State, Tenants, UNNAMED};
use crate::queue::lease_table::slots::TenantIndex;
use crate::queue::{Tenant, limits};

/// Messages of a tenant that are closer than this share a run.
const GAP_MIN: u64 = 256;
/// All tenants together get this many times the look-ahead. With less, long runs are read many times, each for a few
/// messages.
const LOOK_AHEADS: usize = 20;
/// The least share of the look-ahead for one tenant.
const SHARE_MIN: usize = 4;

impl Tenants {
    /// Notes that a range behind all that are known may hold messages of a tenant.
    pub(in crate::queue::lease_table) fn add_run(&mut self, id: Tenant, run: OffsetRange) {
        if run.is_empty() {
            return;
        }
        let index = self.find_or_add(id);
        let Some(state) = self.states.get_mut(index as usize) else { return };
        match state.runs.back_mut() {
            Some(last) if run.start.records_since(last.end) < GAP_MIN => last.end = last.end.max(run.end),
            Some(_) => {
                state.runs.push_back(run);
                self.runs += 1;
            }
            None => {
                // Most tenants never have a second run.
                state.runs.reserve_exact(1);
                state.runs.push_back(run);
                self.runs += 1;
                self.review(index);
            }
        }
    }

    /// Forgets all runs, except for a range in which no message has a tenant.
    pub(in crate::queue::lease_table) fn reset_runs(&mut self, without_tenants: OffsetRange) {
        self.states.iter_mut().for_each(|state| state.runs.clear());
        self.runs = 0;
        self.add_run(Tenant::NONE, without_tenants);
        self.reindex_all();
    }

    /// Returns whether the runs and their tenants take as much memory as the window allows.
    pub(in crate::queue::lease_table) fn is_index_full(&self) -> bool {
        self.count() > self.entries_max / 4 || self.count() > 0 && self.runs > self.entries_max * 4
    }

    /// Returns whether one of several tenants is short of deliverable messages, and has more in the backlog.
    pub(in crate::queue::lease_table) fn is_any_wanting(&self) -> bool {
        self.count() > 0 && !self.wanting.is_empty()
    }

    /// Returns the part of the log to scan for such tenants. Scans go through the log in one direction, on from the end of
    /// the `last`, so that each serves many tenants and none is passed over for good.
    pub(in crate::queue::lease_table) fn next_scan(&self, last: Offset, floor: Offset) -> Option<OffsetRange> {
        let first = *self.wanting.range((last, UNNAMED)..).next().or_else(|| self.wanting.first())?;
        let start = first.0.max(floor);
        let limit = start.saturating_add(limits::SCAN_OFFSETS_MAX);
        let near = self.wanting.range(first..).take_while(|(from, _)| *from < limit);
        let end = near.filter_map(|(_, index)| Some(self.state(*index)?.runs.front()?.end)).max()?;
        Some(OffsetRange::new(start, end.min(limit).max(start.saturating_add(1))))
    }

    /// Returns the index of a tenant if it wants a message from a scan that began at `start`.
    pub(in crate::queue::lease_table) fn wants(
        &self,
        id: Tenant,
        offset: Offset,
        start: Offset,
    ) -> Option<TenantIndex> {
        let index = self.find(id)?;
        let from = self.state(index)?.wants_from?;
        (start <= from && from <= offset).then_some(index)
    }

    /// Notes that all messages of a tenant before an offset are scanned.
    pub(in crate::queue::lease_table) fn scanned_to(&mut self, index: TenantIndex, end: Offset) {
        let Some(state) = self.states.get_mut(index as usize) else { return };
        while state.runs.pop_front_if(|run| run.end <= end).is_some() {
            self.runs -= 1;
        }
        if let Some(run) = state.runs.front_mut() {
            run.start = run.start.max(end);
        }
        if state.runs.len() * 4 < state.runs.capacity() {
            state.runs.shrink_to(state.runs.len() * 2);
        }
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
