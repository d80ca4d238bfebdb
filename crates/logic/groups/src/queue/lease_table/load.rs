//! The load of a queue, for overviews: counts that cost nothing to read, and the delayed messages apart from the others.

use highwater_types::{Offset, OffsetRange};

use super::slots::{Slot, State};
use super::{LeaseTable, MessageState};
use crate::queue::command::Context;
use crate::queue::ids::Priority;
use crate::queue::image::Queue;

/// The counts of a queue that only its lease table knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Scanned messages whose delivery time has not come.
    pub delayed: usize,
    /// Messages that workers have, or whose outcome is being written.
    pub leased: usize,
    /// Workers that have messages.
    pub holders: usize,
    /// Unfinished records that are addressed to other queue groups.
    pub foreign: u64,
    /// True if some messages have a tenant, and some are deliverable.
    pub has_waiting_tenants: bool,
}

/// A worker that has messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    pub name: String,
    pub messages: usize,
    /// For how long it has had messages without settling one, in milliseconds.
    pub silent_ms: u64,
}

impl LeaseTable {
    /// Returns the workers that have messages.
    pub fn holders(&self, context: &Context) -> Vec<Holder> {
        let holders = self.workers.iter().map(|worker| Holder {
            name: worker.name.to_string(),
            messages: worker.messages,
            silent_ms: context.now.get().saturating_sub(worker.settled_at.get()),
        });
        holders.collect()
    }

    /// Returns the load, in constant time.
    pub fn load(&self, queue: &Queue) -> Load {
        let [.., leased, settling] = self.slots.counts;
        let foreign = self.backlog.foreign.count(queue, OffsetRange::new(Offset::ZERO, Offset::MAX));
        Load {
            delayed: self.delayed_count(),
            leased: leased + settling,
            holders: self.workers.indexes.len(),
            foreign,
            has_waiting_tenants: self.has_tenants() && self.ready_count() > 0,
        }
    }

    /// Returns up to `max` messages with slots from an offset on, ordered by offset: either the delayed ones that are due
    /// next, or the first ones that are not delayed.
    pub fn peek_by_delay(
        &self,
        queue: &Queue,
        is_delayed: bool,
        from: Offset,
        max: usize,
        context: &Context,
    ) -> Vec<(Offset, Priority, MessageState)> {
        let mut slots: Vec<&Slot> = if is_delayed {
            let offsets = self.delivery_times.iter().map(|(_, offset)| *offset).filter(|offset| *offset >= from);
            offsets.filter_map(|offset| self.slots.get(offset)).take(max).collect()
        } else {
            let slots = self.slots.range(OffsetRange::new(from, Offset::MAX));
            slots.filter(|slot| !matches!(slot.state, State::Delayed { .. })).take(max).collect()
        };
        slots.sort_unstable_by_key(|slot| slot.offset);
        slots.into_iter().map(|slot| (slot.offset, slot.priority, self.state_of(queue, slot.offset, context))).collect()
    }
}
