//! The deliverable messages and their order.
//!
//! Owns: for each priority and tenant lane the deliverable messages by offset, and the lane that is next.
//!
//! Invariants:
//! - A higher priority goes first. Within a priority, tenant lanes take turns, each with its oldest message.
//! - [`ReadyMessages::take_oldest`] returns the oldest message of all lanes, so that no priority and no tenant starves.
//! - A message that is inserted as the last of its priority lets as many others pass as were ready then.

use std::collections::{BTreeMap, BTreeSet};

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
    /// The number of messages that have left so far.
    removed: usize,
    /// The messages outside of the lanes, by the value of `removed` at which their turn comes, and by offset.
    by_turn: BTreeSet<(usize, Offset)>,
    turns: BTreeMap<Offset, usize>,
}

impl Tenants {
    /// Returns the lane that is next, with its oldest message.
    fn next(&self) -> Option<(Offset, u16)> {
        if let Some(due) = self.due() {
            return Some(due);
        }
        let from = self.served.checked_add(1).filter(|_| self.lanes.len() > 1);
        from.and_then(|from| self.lanes.range(from..).next()).or_else(|| self.lanes.first_key_value()).and_then(head)
    }

    /// Returns a message whose turn has come. It does not change which lane is next.
    fn due(&self) -> Option<(Offset, u16)> {
        let (turn, offset) = *self.by_turn.first()?;
        (turn <= self.removed || self.lanes.is_empty()).then_some((offset, self.served))
    }

    /// Removes a message, and its lane with the last one.
    fn remove(&mut self, lane: u16, offset: Offset) {
        let was_ready = match self.turns.remove(&offset) {
            Some(turn) => self.by_turn.remove(&(turn, offset)),
            None => {
                let Some(offsets) = self.lanes.get_mut(&lane) else { return };
                let was_ready = offsets.remove((), offset);
                if offsets.is_empty() {
                    self.lanes.remove(&lane);
                }
                was_ready
            }
        };
        self.count -= usize::from(was_ready);
        self.removed += usize::from(was_ready);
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
        if let Some(tenants) = self.tenants_of(slot) {
            tenants.count += usize::from(tenants.lanes.entry(slot.lane).or_default().insert((), slot.offset));
        }
    }

    /// Inserts a message behind those that are ready now, whatever its offset.
    pub(super) fn insert_last(&mut self, slot: &Slot) {
        if let Some(tenants) = self.tenants_of(slot) {
            let turn = *tenants.turns.entry(slot.offset).or_insert(tenants.removed + tenants.count);
            tenants.count += usize::from(tenants.by_turn.insert((turn, slot.offset)));
        }
    }

    fn tenants_of(&mut self, slot: &Slot) -> Option<&mut Tenants> {
        let level = usize::from(slot.priority.get());
        self.by_priority.resize_with(self.by_priority.len().max(level + 1), Tenants::default);
        self.by_priority.get_mut(level)
    }

    pub(super) fn remove(&mut self, slot: &Slot) {
        if let Some(tenants) = self.by_priority.get_mut(usize::from(slot.priority.get())) {
            tenants.remove(slot.lane, slot.offset);
        }
    }

    /// Returns the highest priority that was seen.
    pub(super) fn highest(&self) -> Priority {
        Priority::of_level(u8::try_from(self.by_priority.len().saturating_sub(1)).unwrap_or(u8::MAX))
    }

    pub(super) fn count(&self, priority: Priority) -> usize {
        self.by_priority.get(usize::from(priority.get())).map_or(0, |tenants| tenants.count)
    }

    /// Takes the message that is next in order.
    pub(super) fn take_next(&mut self) -> Option<Offset> {
        let tenants = self.by_priority.iter_mut().rev().find(|tenants| tenants.count > 0)?;
        let (offset, lane) = tenants.next()?;
        tenants.served = lane;
        tenants.remove(lane, offset);
        Some(offset)
    }

    /// Takes the oldest message. It compares the heads of all lanes that have messages.
    pub(super) fn take_oldest(&mut self) -> Option<Offset> {
        let heads = self.by_priority.iter_mut().filter_map(|tenants| {
            let (offset, lane) = tenants.lanes.iter().filter_map(head).chain(tenants.due()).min()?;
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
    fn the_last_waits_for_those_that_were_ready_and_not_for_later_ones() {
        for take in [ReadyMessages::take_next, ReadyMessages::take_oldest] {
            let mut ready = ReadyMessages::default();
            [5, 6].into_iter().for_each(|offset| ready.insert(&slot(offset, 4, 0)));
            [2, 1, 3].into_iter().for_each(|offset| ready.insert_last(&slot(offset, 4, 0)));
            ready.insert(&slot(7, 4, 0));
            let order: Vec<_> = std::iter::from_fn(|| take(&mut ready)).map(Offset::get).collect();
            assert_eq!((order, ready.count(Priority::new(4))), (vec![5, 6, 2, 1, 3, 7], 0));
        }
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
