//! The model: what a log must contain.

use bytes::Bytes;
use highwater_types::{EntryId, LogIndex};

use crate::{Entry, EntryKind, Log};

/// An entry in the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) id: EntryId,
    pub(super) kind: EntryKind,
    pub(super) base_offset: u64,
    pub(super) count: u32,
    pub(super) payload: Bytes,
}

impl Known {
    pub(super) fn next_offset(&self) -> u64 {
        self.base_offset + u64::from(self.count)
    }

    /// Returns what the log shows of the entry: of a joined one, only its id.
    pub(super) fn shown(&self) -> Self {
        if self.kind == EntryKind::Joined { Self::joined(self.id) } else { self.clone() }
    }

    const fn joined(id: EntryId) -> Self {
        Self { id, kind: EntryKind::Joined, base_offset: 0, count: 0, payload: Bytes::new() }
    }
}

/// Expected contents of the log.
#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) purged: Option<EntryId>,
    pub(super) log_start: u64,
    pub(super) entries: Vec<Known>,
    /// One more than the last index that must survive a cut.
    pub(super) safe_below: u64,
}

impl Model {
    pub(super) fn last(&self) -> Option<EntryId> {
        self.entries.last().map(|entry| entry.id).or(self.purged)
    }

    pub(super) fn next_index(&self) -> u64 {
        self.last().map_or(0, |last| last.index.get() + 1)
    }

    pub(super) fn next_offset(&self) -> u64 {
        self.entries.last().map_or(self.log_start, Known::next_offset)
    }

    pub(super) fn truncate(&mut self, from: u64) {
        self.entries.retain(|entry| entry.id.index.get() < from);
        self.safe_below = self.next_index();
    }

    pub(super) fn purge(&mut self, id: EntryId) {
        if let Some(at) = self.entries.iter().position(|entry| entry.id == id) {
            self.log_start = self.entries[at].next_offset();
            self.entries.drain(..=at);
            self.purged = Some(id);
            // A purge also makes all remaining entries durable.
            self.safe_below = self.next_index();
        }
    }

    /// Returns whether the place before the `nth` entry may lie inside a run of joined entries.
    pub(super) fn is_inside_run(&self, nth: usize) -> bool {
        let is_joined = |nth: usize| self.entries.get(nth).is_some_and(|entry| entry.kind == EntryKind::Joined);
        is_joined(nth) && nth.checked_sub(1).is_none_or(is_joined)
    }

    /// Returns the entries as [`read_all`] has to find them.
    pub(super) fn shown(&self) -> Vec<Known> {
        self.entries.iter().map(Known::shown).collect()
    }

    /// Compares the log with the model.
    pub(super) fn check(&self, log: &Log) {
        let state = log.state();
        assert_eq!((state.purged, state.last), (self.purged, self.last()));
        assert_eq!((state.log_start.get(), state.log_end.get()), (self.log_start, self.next_offset()));
        assert_eq!(read_all(log), self.shown());
    }
}

/// Returns all entries of a log, and each one of a run.
pub(super) fn read_all(log: &Log) -> Vec<Known> {
    let from = log.state().purged.map_or(LogIndex::new(0), |purged| purged.index.next());
    let entries = log.read_entries(from, LogIndex::new(u64::MAX), usize::MAX).expect("reading a recovered log");
    let mut known = Vec::new();
    for entry in entries {
        let Entry { id, kind, base_offset, record_count: count, .. } = entry;
        if kind == EntryKind::Joined {
            let indexes = id.index.get()..entry.next_index().get();
            known.extend(indexes.map(|index| Known::joined(EntryId::new(id.term.get(), index))));
        } else {
            known.push(Known { id, kind, base_offset: base_offset.get(), count, payload: entry.payload });
        }
    }
    known
}
