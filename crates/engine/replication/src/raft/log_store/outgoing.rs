//! Reads the entries that a leader sends to another replica. A purged entry is an error here, not a gap.

use std::io;

use highwater_storage::{EntryKind, ReadError};
use highwater_types::LogIndex;

use super::{LogStore, REPLICATE_ENTRIES_MAX, push_expanded};
use crate::raft::damage::{await_id, placeholder};
use crate::raft::types::RaftEntry;
use crate::runtime::blocking;

/// The maximum size of the entries that one read returns. One larger entry is returned whole. Other requests wait while such a
/// piece is sent and written, so it is small.
const READ_BYTES_MAX: usize = 256 * 1024;

impl LogStore {
    /// Returns the first entries of a range, as many as one request carries. They end before damage in a sealed segment,
    /// so there may be none.
    pub(in crate::raft) fn for_replication(&self, mut next: u64, below: u64) -> io::Result<Vec<RaftEntry>> {
        let (mut entries, mut count, mut bytes) = (Vec::new(), 0, 0);
        let mut step_max = REPLICATE_ENTRIES_MAX;
        loop {
            let end = below.min(next + step_max.min(REPLICATE_ENTRIES_MAX - count));
            let read = match self.log.read_entries(LogIndex::new(next), LogIndex::new(end), READ_BYTES_MAX) {
                Err(ReadError::Corrupt(_)) if step_max > 1 => {
                    step_max = 1;
                    continue;
                }
                // The probes of a leader carry old entries, which the other replica may not need.
                Err(ReadError::Corrupt(damage)) if self.log.note_damage(&damage).is_some() || !entries.is_empty() => {
                    return Ok(entries);
                }
                read => read.map_err(|error| self.unreadable(error))?,
            };
            // A run uses up many indexes of a read, so there may be room for another read.
            let has_room = read.iter().any(|entry| step_max == 1 || entry.kind == EntryKind::Joined);
            entries.reserve(read.len());
            for entry in read {
                (next, count, bytes) = (entry.next_index().get(), count + 1, bytes + entry.payload.len());
                // A run that ends after the range would be sent twice.
                if !entries.is_empty() && (next > below || bytes > READ_BYTES_MAX) {
                    return Ok(entries);
                }
                push_expanded(&mut entries, entry, below)?;
            }
            if !has_room || next >= below || count == REPLICATE_ENTRIES_MAX {
                return Ok(entries);
            }
        }
    }

    /// Does the same for openraft, which needs at least one entry: a damaged first one is returned as its placeholder.
    pub(super) async fn for_core(&self, first: u64, below: u64) -> io::Result<Vec<RaftEntry>> {
        let index = LogIndex::new(first);
        // No commit waits for an entry that is applied already, and the page cache may have dropped it.
        let mut entries = if self.unapplied.is_applied(first) || self.log.is_old(index) {
            // The read verifies each entry, which also brings it into memory for the thread that sends it.
            let store = self.clone();
            blocking(move || store.for_replication(first, below)).await.map_err(io::Error::other)??
        } else {
            self.for_replication(first, below)?
        };
        if entries.is_empty() && first < below {
            await_id(&self.log, index).await;
            // A deposed leader may have truncated the entry.
            entries.extend(self.id_at(index)?.map(placeholder));
        }
        Ok(entries)
    }
}
