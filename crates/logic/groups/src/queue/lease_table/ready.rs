//! The deliverable messages and their order.
//!
//! Owns: for each priority and tenant lane the deliverable messages by offset, and the lane that is next.
//!
//! Invariants:
//! - A higher priority goes first. Within a priority, tenant lanes take turns, each with its oldest message.
//! - [`ReadyMessages::take_oldest`] returns the oldest message of all lanes, so that no priority and no tenant starves.

use std::collections::BTreeMap;

use highwater_types::Offset;

use super::pages::OffsetSet;
use super::slots::Slot;
use crate::queue::ids::Priority;

#[derive(Debug, Default)]
struct Tenants {
    lanes: BTreeMap<u16, OffsetSet<()>>,
    /// The lane that was served last.
    served: u16,
    count: usize,
}

impl Tenants {
    /// Returns the lane that is next, with its oldest message.
    fn next(&self) -> Option<(Offset, u16)> {
        let from = self.served.checked_add(1).filter(|_| self.lanes.len() > 1);
        from.and_then(|from| self.lanes.range(from..).next()).or_else(|| self.lanes.first_key_value()).and_then(head)
    }

    /// Removes a message from a lane, and the lane with its last one.
    fn remove(&mut self, lane: u16, offset: Offset) {
        let Some(offsets) = self.lanes.get_mut(&lane) else { return };
        self.count -= usize::from(offsets.remove((), offset));
        if offsets.is_empty() {
            self.lanes.remove(&lane);
        }
    }
}

fn head((lane, offsets): (&u16, &OffsetSet<()>)) -> Option<(Offset, u16)> {
    Some((offsets.first()?.1, *lane))
}

#[derive(Debug, Default)]
pub(super) struct ReadyMessages {
    /// Grows up to the highest priority that was seen.
    by_priority: Vec<Tenants>,
}

impl ReadyMessages {
    pub(super) fn insert(&mut self, slot: &Slot) {
        let levels = self.by_priority.len().max(usize::from(slot.priority.get()) + 1);
        self.by_priority.resize_with(levels, Tenants::default);
        if let Some(tenants) = self.by_priority.get_mut(usize::from(slot.priority.get())) {
            tenants.count += usize::from(tenants.lanes.entry(slot.lane).or_default().insert((), slot.offset));
        }
    }

    pub(super) fn remove(&mut self, slot: &Slot) {
        if let Some(tenants) = self.by_priority.get_mut(usize::from(slot.priority.get())) {
            tenants.remove(slot.lane, slot.offset);
        }
    }

    pub(super) fn count(&self, priority: Priority) -> usize {
        self.by_priority.get(usize::from(priority.get())).map_or(0, |tenants| tenants.count)
    }

    /// Takes the message that is next in order.
    pub(super) fn take_next(&mut self) -> Option<Offset> {
        let tenants = self.by_priority.iter_mut().rev().find(|tenants| !tenants.lanes.is_empty())?;
        let (offset, lane) = tenants.next()?;
        tenants.served = lane;
        tenants.remove(lane, offset);
        Some(offset)
    }

    /// Takes the oldest message. It compares the heads of all lanes that have messages.
    pub(super) fn take_oldest(&mut self) -> Option<Offset> {
        let heads = self.by_priority.iter_mut().filter_map(|tenants| {
            let (offset, lane) = tenants.lanes.iter().filter_map(head).min()?;
            Some((offset, lane, tenants))
        });
        let (offset, lane, tenants) = heads.min_by_key(|(offset, _, _)| *offset)?;
        tenants.remove(lane, offset);
        Some(offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::ids::Tenant;
    use crate::queue::message::Message;

    fn slot(offset: u64, priority: u8, tenant: u64) -> Slot {
        let plain = Message::plain(Offset::new(offset).unwrap());
        Slot::new(&Message { priority: Priority::new(priority), tenant: Tenant::new(tenant), ..plain })
    }

    #[test]
    fn tenants_take_turns_within_a_priority() {
        let mut ready = ReadyMessages::default();
        for (offset, priority, tenant) in [(1, 4, 0), (2, 4, 0), (3, 4, 7), (4, 9, 7), (5, 4, 1_023), (6, 0, 0)] {
            ready.insert(&slot(offset, priority, tenant));
        }
        ready.remove(&slot(6, 0, 0));
        let order: Vec<_> = std::iter::from_fn(|| ready.take_next()).map(Offset::get).collect();
        assert_eq!(order, [4, 3, 5, 1, 2]);
    }

    #[test]
    fn the_oldest_is_the_oldest_of_all_lanes() {
        let mut ready = ReadyMessages::default();
        for (offset, priority, tenant) in [(3, 9, 0), (2, 9, 5), (1, 0, 3), (4, 0, 3)] {
            ready.insert(&slot(offset, priority, tenant));
        }
        let order: Vec<_> = std::iter::from_fn(|| ready.take_oldest()).map(Offset::get).collect();
        assert_eq!(order, [1, 2, 3, 4]);
    }
}
