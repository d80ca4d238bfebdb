//! Counts the messages of a queue without reading the log. No count is too low.

use highwater_types::{Holes, Offset, OffsetRange};

use super::Queue;

/// The most ranges of done messages between which the holes of the log are counted one by one.
const VISITED_RANGES_MAX: usize = 100_000;

impl Queue {
    /// Returns how many offsets of a range are not done. Dead messages are among them.
    pub fn unfinished_count(&self, range: OffsetRange) -> u64 {
        let range = OffsetRange::new(range.start.max(self.start), range.end);
        range.len() - self.done.offsets_within(range)
    }

    /// Returns how many messages before the end of the log are neither done nor dead. The `holes` of the partition are not
    /// messages.
    pub fn open_count(&self, log_end: Offset, holes: &Holes) -> u64 {
        self.open_between(self.start, log_end, holes)
    }

    /// Returns how many messages between two offsets are neither done nor dead.
    pub fn open_between(&self, from: Offset, end: Offset, holes: &Holes) -> u64 {
        let range = OffsetRange::new(from.max(self.start), end);
        if holes.is_empty() {
            let is_all = range.start == self.start && self.entries(OffsetRange::new(end, Offset::MAX)).next().is_none();
            let dead = if is_all { self.dead_count() } else { self.dead(range).count() };
            return self.unfinished_count(range).saturating_sub(u64::try_from(dead).unwrap_or(u64::MAX));
        }
        // The holes before the last message that is done were scanned, so nearly all of them are done too.
        if let Some(last) =
            self.done.last().filter(|last| self.done.len() > VISITED_RANGES_MAX && range.start < last.end)
        {
            let before = OffsetRange::new(range.start, last.end.min(end));
            let open = self.open_between(before.start, before.end, &Holes::default()).min(holes.records(before));
            return open + self.open_between(last.end, end, holes);
        }
        // The open parts are added up. Subtracting the others could hide messages: counts of records are upper bounds, and
        // compaction may have removed the record of a dead message.
        let (mut open, mut next) = (0, range.start);
        for done in self.done.within(range).chain([OffsetRange::new(range.end, range.end)]) {
            let part = OffsetRange::new(next, done.start);
            for (dead, _) in self.dead(part) {
                open += holes.records(OffsetRange::new(next, dead));
                next = dead.saturating_add(1);
            }
            open += holes.records(OffsetRange::new(next, part.end));
            next = done.end;
        }
        open
    }
}
