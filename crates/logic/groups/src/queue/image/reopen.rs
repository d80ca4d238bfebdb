//! The only change that makes a finished message unfinished again: a replay.

use std::sync::Arc;

use highwater_types::{Offset, OffsetRange, Timestamp};

use super::Queue;
use crate::queue::entry::EntryState;

impl Queue {
    /// Gives each finished message of a range an entry. Like a redriven message, it is then exempt from its delay and its
    /// time to live, and the index of delayed messages does not count it.
    pub(super) fn reopen(&mut self, range: OffsetRange, at: Timestamp) {
        if range.is_empty() {
            return;
        }
        if range.start < self.start {
            self.done.insert(OffsetRange::new(range.start, self.start));
            self.start = range.start;
        }
        for finished in self.done.take(range) {
            Arc::make_mut(&mut self.endings).forget(finished);
            for offset in (finished.start.get()..finished.end.get()).filter_map(Offset::new) {
                self.entries.set(offset, EntryState::Retry(at), |entry| {
                    (entry.is_redriven, entry.is_replayed) = (true, true);
                });
            }
        }
    }
}
