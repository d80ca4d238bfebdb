//! Purging: cancels every message that waits, scanned or not. Dead messages and those that a worker has stay.

use highwater_types::{Holes, Offset, OffsetRange};

use super::LeaseTable;
use super::slots::State;
use super::step::Step;
use crate::consumer::ids::Ticket;
use crate::queue::command::{Answer, Moved};
use crate::queue::entry::DropCause;
use crate::queue::image::Queue;
use crate::queue::limits;
use crate::queue::ranges::RangeSet;
use crate::queue::record::Change;

impl LeaseTable {
    /// Returns how many messages before `end` a purge would cancel.
    pub fn waiting_count(&self, queue: &Queue, end: Offset, holes: &Holes) -> u64 {
        self.count_messages(queue, &self.waiting(queue, end), holes)
    }

    fn count_messages(&self, queue: &Queue, offsets: &RangeSet, holes: &Holes) -> u64 {
        let messages = |range| holes.records(range).saturating_sub(self.backlog.foreign.count(queue, range));
        offsets.iter().map(messages).sum()
    }

    pub(super) fn purge(&mut self, step: &mut Step<'_>, ticket: Ticket, end: Offset, holes: &Holes) {
        let end = end.min(step.view.context.log_end);
        // Delayed messages may have left millions of ranges. Each message that stays can hide one of them.
        let (queue, all) = (step.view.queue, OffsetRange::new(Offset::ZERO, end));
        let enough = limits::PURGE_RANGES_MAX + queue.dead_count() + self.slots.len() + self.locked.len();
        let mut waiting = self.waiting(queue, queue.unfinished(all).nth(enough).map_or(end, |range| range.end));
        let rest = waiting.iter().nth(limits::PURGE_RANGES_MAX).map(|range| range.start);
        let end = rest.unwrap_or(end);
        waiting.remove(OffsetRange::new(end, Offset::MAX));
        for range in waiting.iter() {
            for offset in self.slots.range(range).map(|slot| slot.offset).collect::<Vec<_>>() {
                self.unindex(offset, State::LOCKED);
            }
            self.rescans.remove(range);
            self.delays.remove(range);
        }
        // Keeps the messages that are not scanned from being delivered while the record is in flight.
        let passed = OffsetRange::new(self.cursor.min(end), end);
        self.pass_tenants(passed);
        // A reserved message stays, and needs its slot if its transaction is aborted.
        for offset in self.locked.range(passed.start..passed.end).filter(|offset| queue.is_reserved(**offset)) {
            self.rescans.insert(OffsetRange::new(*offset, offset.saturating_add(1)));
        }
        self.cursor = self.cursor.max(end);
        let messages = usize::try_from(self.count_messages(queue, &waiting, holes));
        let absent: Vec<OffsetRange> = holes.empty_ranges().flat_map(|empty| waiting.take(empty)).collect();
        for (cause, ranges) in [(DropCause::Absent, absent), (DropCause::Cancelled, waiting.iter().collect())] {
            if !ranges.is_empty() {
                step.record(Change::Dropped { cause, ranges });
            }
        }
        let purged = Moved { messages: messages.unwrap_or(usize::MAX), has_more: rest.is_some() };
        step.answer(ticket, Answer::Purge(purged));
    }

    pub(super) fn purge_leased(&mut self, step: &mut Step<'_>, ticket: Ticket) {
        let slots = self.slots.range(OffsetRange::new(Offset::ZERO, Offset::MAX));
        let leased = slots.filter(|slot| matches!(slot.state, State::Leased { .. })).map(|slot| slot.offset);
        let offsets: Vec<Offset> = leased.take(limits::PURGE_RANGES_MAX).collect();
        for offset in &offsets {
            self.unindex(*offset, State::LOCKED);
            step.drop_message(DropCause::Cancelled, *offset);
        }
        step.answer(ticket, Answer::Purge(Moved { messages: offsets.len(), has_more: self.slots.leased() > 0 }));
    }

    /// Returns the offsets before `end` that are not finished, dead, leased, or locked by a record in flight.
    fn waiting(&self, queue: &Queue, end: Offset) -> RangeSet {
        let all = OffsetRange::new(queue.start(), end);
        let mut waiting: RangeSet = queue.unfinished(all).collect();
        let busy =
            self.slots.range(all).filter(|slot| matches!(slot.state, State::Leased { .. } | State::Settling { .. }));
        let dead = queue.dead(all).map(|(offset, _)| offset);
        for offset in busy.map(|slot| slot.offset).chain(dead).chain(self.locked.iter().copied()) {
            waiting.remove(OffsetRange::new(offset, offset.saturating_add(1)));
        }
        waiting
    }
}
