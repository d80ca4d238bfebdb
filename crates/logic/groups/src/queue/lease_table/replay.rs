//! Replay: makes finished messages deliverable again, at their offsets, so that no other reader of the topic notices.

use highwater_types::Offset;

use super::LeaseTable;
use super::step::Step;
use crate::queue::ranges::from_sorted;
use crate::queue::record::Change;
use crate::queue::{Answer, Ticket, limits};

impl LeaseTable {
    /// Takes at most half of the window, in which a replayed message has both a slot and an entry.
    pub(super) fn replay(&mut self, step: &mut Step<'_>, ticket: Ticket, offsets: &[Offset]) {
        let queue = step.view.queue;
        let open_max = limits::REPLAYED_OPEN_MAX.min(step.view.entries_max().div_ceil(4));
        let open = queue.entries_count() - queue.dead_count() + self.locked.len() + self.replaying.len();
        // The record would otherwise apply to the queue that begins with a restart.
        let room = if self.is_deleted { 0 } else { open_max.saturating_sub(open).min(limits::REQUEST_DEAD_MAX) };
        let mut finished = offsets.iter().copied().filter(|at| queue.is_done(*at) && !self.replaying.contains(at));
        let (taken, rest): (Vec<Offset>, _) = (finished.by_ref().take(room).collect(), finished.next());
        if !taken.is_empty() {
            step.record(Change::Replayed { ranges: from_sorted(taken.iter().copied()), at: step.view.wall() });
        }
        step.answer(ticket, Answer::Replay { messages: taken.len(), rest });
        self.replaying.extend(taken);
    }
}
