//! Joined entries as openraft sees them.
//!
//! openraft needs an entry for each index. So a run is one frame in the log and one entry on the wire, and is
//! expanded in memory between the two. Each of these entries names the end of its run.
//!
//! Invariant: a follower gets a run up to its end, even if openraft has asked the leader for only a part of it, because
//! the offset at which a part ends is unknown. The follower then has more committed entries than it has acknowledged.

use highwater_storage::Joined;
use highwater_types::{EntryId, LogIndex};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;

use super::types::{Command, RaftEntry, log_id};

/// The memory that one entry of an expanded run takes.
pub(super) const EXPANDED_ENTRY_BYTES: usize = size_of::<RaftEntry>();

pub(super) fn entry(id: EntryId, run: Joined) -> RaftEntry {
    RaftEntry::new(log_id(id), EntryPayload::Normal(Command::Joined(run)))
}

/// Returns the entries of a run from `first` on, as far as their indexes are below `below`.
pub(super) fn expand(first: EntryId, run: Joined, below: u64) -> impl Iterator<Item = RaftEntry> {
    let indexes = first.index.get()..run.last.next().get().min(below);
    indexes.map(move |index| entry(EntryId { index: LogIndex::new(index), ..first }, run))
}

/// Returns the run to which an entry belongs.
pub(super) const fn run_of(entry: &RaftEntry) -> Option<Joined> {
    match &entry.payload {
        EntryPayload::Normal(Command::Joined(run)) => Some(*run),
        _ => None,
    }
}

/// Returns a filter for consecutive entries that accepts only the first one of each run, and all that are not joined.
pub(super) fn once_per_run() -> impl FnMut(&RaftEntry) -> bool {
    let mut previous: Option<LogIndex> = None;
    move |entry| {
        let last = run_of(entry).map(|run| run.last);
        std::mem::replace(&mut previous, last) != last || last.is_none()
    }
}
