//! The limit of dead messages. A queue group stops delivering there; a share group drops the oldest ones instead.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::step::{Step, View};
use crate::queue::entry::DropCause;
use crate::queue::{Supply, limits};

impl View<'_> {
    /// Returns whether the queue delivers nothing until dead messages are redriven or dropped.
    pub(super) fn is_dead_full(&self) -> bool {
        (self.is_at_dead_limit() && !self.config().is_share_group()) || self.lacks_memory_for_dead()
    }

    /// While most entries are retries, delivery goes on, because only that frees their memory.
    fn lacks_memory_for_dead(&self) -> bool {
        let dead = self.queue.dead_count();
        self.lacks_memory() && dead >= Supply::ALLOWANCE + (self.queue.entries_count() - dead)
    }

    fn is_at_dead_limit(&self) -> bool {
        self.queue.dead_count() >= self.config().dead_max
    }
}

impl LeaseTable {
    /// Returns whether dead messages have to be dropped now. Their number is known only while none is locked.
    pub(super) fn has_surplus_dead(&self, view: View<'_>) -> bool {
        view.config().is_share_group() && view.is_at_dead_limit() && self.locked.is_empty()
    }

    pub(super) fn drop_surplus_dead(&mut self, step: &mut Step<'_>) {
        let view = step.view;
        if !self.has_surplus_dead(view) {
            return;
        }
        let surplus = (view.queue.dead_count() + 1 - view.config().dead_max).min(limits::TICK_EVENTS_MAX);
        for (offset, _) in view.queue.dead(OffsetRange::new(Offset::ZERO, Offset::MAX)).take(surplus) {
            self.locked.insert(offset);
            step.drop_message(DropCause::Discarded, offset);
        }
    }
}
