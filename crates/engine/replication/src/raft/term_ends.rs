//! The last entry of each term in a log, which a core asks for whenever it is started.
//!
//! Finding one is a binary search that may read old segments from the disk. The results are kept, so that resuming a
//! core does not take longer with the length of the log.

use std::io;
use std::sync::{Arc, Mutex};

use highwater_types::{EntryId, LogIndex};

use crate::sync::lock;

/// The entries that are known to be followed by one of a later term. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct TermEnds(Arc<Mutex<Vec<EntryId>>>);

impl TermEnds {
    pub(super) fn note(&self, end: EntryId) {
        lock(&self.0).push(end);
    }

    /// Forgets the ends whose next entry is truncated: their terms may be continued.
    pub(super) fn truncate_from(&self, from: LogIndex) {
        lock(&self.0).retain(|end| end.index.next() < from);
    }

    /// Returns the last entry of each term from `first` through `last`.
    pub(super) fn find(
        &self,
        mut first: EntryId,
        last: EntryId,
        id_at: impl Fn(u64) -> io::Result<EntryId>,
    ) -> io::Result<Vec<EntryId>> {
        let (known, mut ends) = (lock(&self.0).clone(), Vec::new());
        while first.term < last.term {
            let end = match known.iter().rfind(|end| end.term == first.term && **end >= first) {
                Some(end) => *end,
                None => search(first, last, &id_at)?,
            };
            ends.push(end);
            first = id_at(end.index.next().get())?;
        }
        lock(&self.0).clone_from(&ends);
        ends.push(last);
        Ok(ends)
    }
}

/// Returns the last entry with the term of `inside`.
fn search(mut inside: EntryId, mut after: EntryId, id_at: impl Fn(u64) -> io::Result<EntryId>) -> io::Result<EntryId> {
    while inside.index.next() < after.index {
        let middle = id_at(inside.index.get().midpoint(after.index.get()))?;
        if middle.term == inside.term { inside = middle } else { after = middle }
    }
    Ok(inside)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Returns the ends in a log whose terms have these lengths, and the number of entries that were read.
    fn find(known: &TermEnds, lengths: &[usize]) -> (Vec<u64>, u32) {
        let terms = (1..).zip(lengths).flat_map(|(term, length)| vec![term; *length]);
        let log: Vec<_> = terms.zip(0..).map(|(term, index)| EntryId::new(term, index)).collect();
        let reads = Cell::new(0);
        let id_at = |index| {
            reads.set(reads.get() + 1);
            Ok(log[usize::try_from(index).unwrap()])
        };
        let ends = known.find(log[0], *log.last().unwrap(), id_at).unwrap();
        (ends.iter().map(|end| end.index.get()).collect(), reads.get())
    }

    #[test]
    fn an_end_is_searched_once_unless_a_truncation_may_have_moved_it() {
        let known = TermEnds::default();
        assert_eq!(find(&known, &[1, 1000, 0, 500]).0, [0, 1000, 1500]);
        assert_eq!(find(&known, &[1, 1000, 0, 900]), (vec![0, 1000, 1900], 2));
        known.truncate_from(LogIndex::new(1001));
        assert_eq!(find(&known, &[1, 1200, 0, 0, 5]).0, [0, 1200, 1205]);
    }
}
