//! The deliverable messages of each tenant, and their order.
//!
//! Invariants:
//! - Among the messages of a tenant, a higher priority goes first, and within a priority the lowest offset.
//! - A message that is inserted with a turn waits until that many messages of its tenant have left, or no other is left.

mod by_offset;

use std::collections::BTreeMap;

use highwater_types::Offset;

use super::slots::{Slot, TenantIndex};
use crate::queue::ids::Priority;
use by_offset::ByOffset;

/// The first message of a priority.
pub(super) type Head = (Priority, Offset);

#[derive(Debug, Default)]
pub(super) struct ReadyMessages {
    by_offset: ByOffset,
    by_turn: BTreeMap<(TenantIndex, u64, Offset), Priority>,
    turns: BTreeMap<Offset, u64>,
    /// By priority, up to the highest that was seen.
    counts: Vec<usize>,
}

impl ReadyMessages {
    /// Inserts a message that is not among the deliverable ones.
    pub(super) fn insert(&mut self, slot: &Slot, turn: Option<u64>) {
        if let Some(turn) = turn {
            self.turns.insert(slot.offset, turn);
            self.by_turn.insert((slot.tenant, turn, slot.offset), slot.priority);
        } else {
            self.by_offset.insert(slot.tenant, slot.priority, slot.offset);
        }
        let level = usize::from(slot.priority.get());
        self.counts.resize(self.counts.len().max(level + 1), 0);
        if let Some(count) = self.counts.get_mut(level) {
            *count += 1;
        }
    }

    /// Returns whether the message was deliverable.
    pub(super) fn remove(&mut self, slot: &Slot) -> bool {
        let was_ready = match self.turns.remove(&slot.offset) {
            Some(turn) => self.by_turn.remove(&(slot.tenant, turn, slot.offset)).is_some(),
            None => self.by_offset.remove(slot.tenant, slot.priority, slot.offset),
        };
        if let Some(count) = self.counts.get_mut(usize::from(slot.priority.get())) {
            *count -= usize::from(was_ready);
        }
        was_ready
    }

    /// Loads the places of a tenant into the CPU's cache.
    pub(super) fn preload(&self, tenant: TenantIndex) {
        self.by_offset.preload(tenant);
    }

    /// Frees the memory of all tenants but the first `count`. They have no messages.
    pub(super) fn truncate(&mut self, count: usize) {
        self.by_offset.truncate(count);
    }

    /// Returns the highest priority that was seen.
    pub(super) fn highest(&self) -> Priority {
        Priority::of_level(u8::try_from(self.counts.len().saturating_sub(1)).unwrap_or(u8::MAX))
    }

    pub(super) fn count(&self, priority: Priority) -> usize {
        self.counts.get(usize::from(priority.get())).copied().unwrap_or(0)
    }

    /// Returns the next message of a tenant of which so many have `left`.
    pub(super) fn next(&self, tenant: TenantIndex, left: u64) -> Option<Head> {
        let head = self.head_from(tenant, u8::MAX);
        match (head, self.due(tenant, left, head.is_none())) {
            (Some(head), Some(due)) if head.0 > due.0 => Some(head),
            (head, due) => due.or(head),
        }
    }

    /// Returns its oldest message, whatever the priority.
    pub(super) fn oldest(&self, tenant: TenantIndex, left: u64) -> Option<Offset> {
        let first = self.head_from(tenant, u8::MAX);
        let below = |(priority, _): &Head| self.head_from(tenant, priority.get().checked_sub(1)?);
        let heads = std::iter::successors(first, below).chain(self.due(tenant, left, first.is_none()));
        heads.map(|(_, offset)| offset).min()
    }

    /// Returns the first message of a tenant with this priority or a lower one.
    #[inline]
    fn head_from(&self, tenant: TenantIndex, level: u8) -> Option<Head> {
        self.by_offset.first_from(tenant, Priority::of_level(level))
    }

    /// Returns a message whose turn has come.
    fn due(&self, tenant: TenantIndex, left: u64, is_last: bool) -> Option<Head> {
        if self.by_turn.is_empty() {
            return None;
        }
        let (&(found, turn, offset), priority) = self.by_turn.range((tenant, 0, Offset::ZERO)..).next()?;
        (found == tenant && (turn <= left || is_last)).then_some((*priority, offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::message::Message;

    fn slot(offset: u64, priority: u8, tenant: TenantIndex) -> Slot {
        let plain = Message::plain(Offset::new(offset).unwrap());
        Slot::new(&Message { priority: Priority::new(priority), ..plain }, tenant)
    }

    /// Returns the order in which the messages of tenant 1 leave.
    fn order(messages: &[(Slot, Option<u64>)], pick: impl Fn(&ReadyMessages, u64) -> Option<Offset>) -> Vec<u64> {
        let mut ready = ReadyMessages::default();
        messages.iter().for_each(|(slot, turn)| ready.insert(slot, *turn));
        let mut order = Vec::new();
        while let Some(offset) = pick(&ready, order.len() as u64) {
            let (slot, _) = messages.iter().find(|(slot, _)| slot.offset == offset).unwrap();
            assert!(ready.remove(slot));
            order.push(offset.get());
        }
        order
    }

    fn next(ready: &ReadyMessages, left: u64) -> Option<Offset> {
        ready.next(1, left).map(|(_, offset)| offset)
    }

    fn oldest(ready: &ReadyMessages, left: u64) -> Option<Offset> {
        ready.oldest(1, left)
    }

    #[test]
    fn the_messages_of_a_tenant_leave_by_priority_or_by_age() {
        let slots = [(1, 4, 0), (2, 0, 1), (3, 4, 1), (4, 9, 1), (5, 9, 2), (6, 4, 1)];
        let messages = slots.map(|(offset, priority, tenant)| (slot(offset, priority, tenant), None));
        assert_eq!(order(&messages, next), [4, 3, 6, 2]);
        assert_eq!(order(&messages, oldest), [2, 3, 4, 6]);
    }

    #[test]
    fn the_last_waits_for_those_that_were_ready_and_not_for_later_ones() {
        let turns = [(5, None), (6, None), (2, Some(2)), (1, Some(3)), (3, Some(4)), (7, None)];
        let messages = turns.map(|(offset, turn)| (slot(offset, 4, 1), turn));
        assert_eq!(order(&messages, next), [5, 6, 2, 1, 3, 7]);
        assert_eq!(order(&messages, oldest), [5, 6, 2, 1, 3, 7]);
    }
}
