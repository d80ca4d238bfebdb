//! The turns of the tenants whose next message is known from the index.
//!
//! Such a message gets its slot only when its turn has come. So it costs no scan, and the slots are made in the order of the
//! log, which misses the CPU's cache less often.

use std::cmp::Reverse;
use std::hint::black_box;

use highwater_types::Offset;

use super::{Place, Tenants};
use crate::queue::lease_table::slots::TenantIndex;
use crate::queue::tenant_runs::Run;
use crate::queue::{Message, Priority};

/// The length of a part of the log whose messages get their slots together.
const PART_OFFSETS: u64 = 1_024;

impl Tenants {
    /// Returns whether a tenant with a known message may go before all that are in the line.
    pub(in crate::queue::lease_table) fn is_known_next(&self) -> bool {
        let Some((&(round, next), _)) = self.coming.first_key_value() else { return false };
        let best = Place { priority: Reverse(Priority::DEFAULT), leased: 0, round, next };
        self.line.first().is_none_or(|(first, _)| best < *first)
    }

    /// Takes the first of these tenants, and returns those that still have no deliverable message with their known ones.
    pub(in crate::queue::lease_table) fn take_known(&mut self, count_max: usize) -> Vec<(TenantIndex, Message)> {
        let Some(mut first) = self.coming.first_entry() else { return Vec::new() };
        let left = first.get().len().saturating_sub(count_max);
        let indexes = if left == 0 { first.remove() } else { first.get_mut().split_off(left) };
        self.preload_turns(&indexes);
        let mut known = Vec::with_capacity(indexes.len());
        for index in indexes {
            let Some(state) = self.states.get_mut(index as usize) else { continue };
            let was_coming = std::mem::take(&mut state.is_coming);
            if !was_coming || state.ready > 0 {
                continue;
            }
            if let Some(message) = state.runs.first().and_then(|run| run.message(state.id)) {
                known.push((index, message));
            }
        }
        known.sort_unstable_by_key(|(_, message)| message.offset);
        known
    }

    /// Preloads all that it takes to make the known messages of tenants deliverable.
    fn preload_turns(&self, indexes: &[TenantIndex]) {
        self.preload(indexes);
        for index in indexes {
            self.ready.preload(*index);
            black_box(self.state(*index).and_then(|state| self.runs.second(&state.runs)));
        }
    }

    /// Notes that a tenant is looked up next.
    pub(in crate::queue::lease_table) const fn expect(&mut self, index: TenantIndex) {
        self.recent = index;
    }

    pub(super) fn note_coming(&mut self, index: TenantIndex) {
        let Some(state) = self.states.get_mut(index as usize).filter(|it| it.ready == 0 && !it.is_coming) else {
            return;
        };
        if let Some(Run::Known { offset, .. }) = state.runs.first() {
            state.is_coming = true;
            let part = Offset::ZERO.saturating_add(offset.get() - offset.get() % PART_OFFSETS);
            self.coming.entry((state.round, part)).or_default().push(index);
        }
    }
}
