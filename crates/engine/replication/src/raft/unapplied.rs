//! The headers of the batches that were appended to a log and are not applied yet.
//!
//! A state needs only the header of a batch. Reading it back from the segment's map costs a page fault, which is a large
//! part of the work for a small batch.
//!
//! Never: keeps a batch's records, or answers for a part of a range. What is not here is read from the log.
//!
//! Invariant: an entry here is the one that the log holds at its index, if the log holds one. The log gets its entries
//! only by appends, and each append replaces everything here from its first index on.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use highwater_storage::{Entry, EntryKind, NewEntry};
use highwater_types::Offset;
use highwater_types::batch::{self, BatchHeader};
use smallvec::SmallVec;

use crate::sync::lock;

/// The most headers of one log. With more in flight, many of them share a page fault.
const ENTRIES_MAX: usize = 64;

/// The number of headers for which an idle log keeps memory.
const KEPT_ENTRIES: usize = 8;

/// The headers, ordered by index. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct Unapplied(Arc<Mutex<Headers>>);

#[derive(Debug, Default)]
struct Headers {
    entries: VecDeque<Entry>,
    /// The end of the last range that was taken.
    applied_below: u64,
}

impl Unapplied {
    /// Notes the entries of an append, whose first record got `base_offset`.
    pub(super) fn appended(&self, entries: &[NewEntry], base_offset: Offset) {
        let Some(first) = entries.first() else { return };
        let held = &mut lock(&self.0).entries;
        while held.pop_back_if(|entry| entry.id.index >= first.id.index).is_some() {}
        let room = ENTRIES_MAX.saturating_sub(held.len());
        held.extend(placed(entries, base_offset).take(room).filter_map(Placed::header_only));
    }

    /// Returns the entries from index `from` up to but not including `below`, if all of them are here. In any case, forgets
    /// the entries before `below`.
    pub(super) fn take(&self, from: u64, below: u64) -> Option<SmallVec<[Entry; 1]>> {
        let mut headers = lock(&self.0);
        headers.applied_below = below;
        let held = &mut headers.entries;
        let applied = held.partition_point(|entry| entry.id.index.get() < below);
        let taken: SmallVec<_> = held.drain(..applied).filter(|entry| entry.id.index.get() >= from).collect();
        if held.is_empty() {
            held.shrink_to(KEPT_ENTRIES);
        }
        (taken.len() as u64 == below.saturating_sub(from)).then_some(taken)
    }

    pub(super) fn is_applied(&self, index: u64) -> bool {
        index < lock(&self.0).applied_below
    }
}

/// An entry of an append, and its position.
pub(super) struct Placed<'a> {
    pub(super) entry: &'a NewEntry,
    pub(super) base_offset: Offset,
    /// `None` unless the entry is a batch.
    header: Option<BatchHeader>,
}

/// Returns the entries of an append with the offsets that the log gave them, up to the first run of joined entries.
pub(super) fn placed(entries: &[NewEntry], mut next_offset: Offset) -> impl Iterator<Item = Placed<'_>> {
    entries.iter().take_while(|entry| entry.kind != EntryKind::Joined).map(move |entry| {
        // The log has already read this header, so it is valid.
        let header = (entry.kind == EntryKind::Data).then(|| BatchHeader::read(&entry.payload).ok()).flatten();
        let placed = Placed { entry, base_offset: next_offset, header };
        next_offset = next_offset.saturating_add(u64::from(placed.record_count()));
        placed
    })
}

impl Placed<'_> {
    pub(super) fn record_count(&self) -> u32 {
        self.header.map_or(0, |header| header.last_offset_delta.saturating_add(1))
    }

    /// Returns a batch as the log holds it, without its records. A state reads the record of a marker, so markers and
    /// entries of other kinds are left to the log.
    fn header_only(self) -> Option<Entry> {
        self.header.filter(|header| !header.is_control)?;
        let NewEntry { id, kind, ref payload, .. } = *self.entry;
        let mut header = BytesMut::from(payload.get(..batch::HEADER_BYTES)?);
        let first = header.first_chunk_mut()?;
        *first = batch::stamp(self.base_offset, id.term.into(), *first);
        let (record_count, payload) = (self.record_count(), Bytes::from(header));
        Some(Entry { id, kind, base_offset: self.base_offset, record_count, payload })
    }
}

/// Returns the size of an entry's payload in the log, also if `entry` has only the header of its batch.
pub(super) fn stored_bytes(entry: &Entry) -> u64 {
    let header = (entry.kind == EntryKind::Data).then(|| BatchHeader::read(&entry.payload).ok()).flatten();
    header.map_or(entry.payload.len(), |header| header.total_bytes) as u64
}

#[cfg(test)]
mod tests {
    use highwater_storage::testing::{batch, entry};
    use highwater_types::batch::Marker;
    use highwater_types::{EntryId, ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    fn data(term: u64, index: u64, records: usize) -> NewEntry {
        entry(term, index, EntryKind::Data, batch((0..records).map(|_| (1, vec![b'v'; 100]))))
    }

    fn offset(number: u64) -> Offset {
        Offset::new(number).unwrap()
    }

    #[test]
    fn headers_have_the_positions_and_sizes_of_the_stored_batches() {
        let (unapplied, entries) = (Unapplied::default(), [data(2, 5, 3), data(2, 6, 1)]);
        unapplied.appended(&entries, offset(10));
        let taken = unapplied.take(5, 7).unwrap();
        let positions: Vec<_> = taken.iter().map(|entry| (entry.base_offset.get(), entry.record_count)).collect();
        assert_eq!(positions, [(10, 3), (13, 1)]);
        let header = BatchHeader::read(&taken[1].payload).unwrap();
        assert_eq!((header.base_offset.get(), header.leader_epoch.get()), (13, 2));
        assert_eq!(stored_bytes(&taken[0]), entries[0].payload.len() as u64);
        assert_eq!(unapplied.take(5, 7), None, "applied entries are forgotten");
    }

    #[test]
    fn an_append_after_a_truncation_replaces_the_old_entries() {
        let unapplied = Unapplied::default();
        unapplied.appended(&[data(1, 0, 1), data(1, 1, 1), data(1, 2, 1), data(1, 3, 1)], offset(0));
        unapplied.appended(&[entry(2, 1, EntryKind::Blank, Bytes::new()), data(2, 2, 4)], offset(1));
        assert_eq!(unapplied.take(0, 1).unwrap()[0].id, EntryId::new(1, 0));
        assert_eq!(unapplied.take(1, 2), None);
        assert_eq!(unapplied.take(2, 3).unwrap()[0].id, EntryId::new(2, 2));
        assert_eq!(unapplied.take(3, 4), None);
    }

    #[test]
    fn a_range_with_a_marker_or_beyond_the_limit_is_left_to_the_log() {
        let unapplied = Unapplied::default();
        let marker = Marker { producer: ProducerId::new(1), epoch: ProducerEpoch::new(0), number: 1, is_commit: true };
        let marker = entry(1, 1, EntryKind::Data, marker.to_batch(Timestamp::from_ms(1)).unwrap().into_bytes());
        unapplied.appended(&[data(1, 0, 1), marker, data(1, 2, 1)], offset(0));
        assert_eq!(unapplied.take(0, 2), None);
        assert_eq!(unapplied.take(2, 3).unwrap()[0].base_offset, offset(2));

        let many: Vec<_> = (3..4 + ENTRIES_MAX as u64).map(|index| data(1, index, 1)).collect();
        unapplied.appended(&many, offset(3));
        assert_eq!(unapplied.take(3, 4 + ENTRIES_MAX as u64), None);
    }
}
