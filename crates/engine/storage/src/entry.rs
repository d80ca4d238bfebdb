//! Entries of a log, which have consecutive indexes.
//!
//! Owns: the kinds of entries, and the types for appending and reading them. Never: interprets a payload, except the
//! header of a record batch.

use bytes::Bytes;
use highwater_types::{EntryId, LogIndex, Offset};

use crate::joined::Joined;

/// Kind of an entry. The numbers are stored on disk and never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
#[non_exhaustive]
pub enum EntryKind {
    /// One record batch. The only kind that holds records.
    Data = 1,
    /// No contents: the first entry of a new leader.
    Blank = 2,
    /// The members of the Raft group from this entry on.
    Membership = 3,
    /// A change of the cluster's metadata.
    Metadata = 4,
    /// A change of a queue's state.
    GroupDelta = 5,
    /// Changes of consumer groups.
    Groups = 6,
    /// The new first offset of a partition, after records were deleted.
    RecordsDeleted = 7,
    /// The beginning of a transaction in a partition.
    TransactionBegun = 8,
    // 9 is reserved for compaction.
    /// A run of entries that compaction has joined, see [`Joined`]. It takes their indexes and their offsets.
    Joined = 10,
    /// A change of the list of a partition's objects in the bucket.
    Catalog = 11,
    /// The idempotency key of the next batch.
    IdempotencyKey = 12,
}

impl EntryKind {
    /// Returns the kind with this number, or `None` if there is none.
    pub const fn from_number(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::Data),
            2 => Some(Self::Blank),
            3 => Some(Self::Membership),
            4 => Some(Self::Metadata),
            5 => Some(Self::GroupDelta),
            6 => Some(Self::Groups),
            7 => Some(Self::RecordsDeleted),
            8 => Some(Self::TransactionBegun),
            10 => Some(Self::Joined),
            11 => Some(Self::Catalog),
            12 => Some(Self::IdempotencyKey),
            _ => None,
        }
    }

    /// Returns the frame version for this kind. The first release reads version 1 and kinds up to 7. It would mistake a
    /// newer kind in a version 1 frame for a torn write and drop it, but it refuses a newer version.
    pub const fn frame_version(self) -> u8 {
        if self.number() <= Self::RecordsDeleted.number() { 1 } else { 2 }
    }

    /// Returns the number of the kind on disk.
    pub const fn number(self) -> u8 {
        self as u8
    }
}

/// An entry to be appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEntry {
    /// Term and index. The index follows the log's last index; the term is not lower than the log's last term.
    pub id: EntryId,
    pub kind: EntryKind,
    /// Payload. For [`EntryKind::Data`] exactly one record batch. The log sets its base offset and leader epoch while
    /// writing, and does not change these bytes.
    pub payload: Bytes,
    /// Base offset that the leader assigned to this batch, if known. The log refuses the append if its own next offset
    /// differs.
    pub expected_base_offset: Option<Offset>,
}

/// An entry as stored in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Term and index of the entry. For a run of joined entries, of the first one that was asked for.
    pub id: EntryId,
    pub kind: EntryKind,
    /// Offset of the first record. For an entry without records, the offset of the next record after it. For joined
    /// entries, the first offset of their whole run.
    pub base_offset: Offset,
    /// Number of offsets that the entry takes.
    pub record_count: u32,
    /// The appended payload; a batch has its base offset and leader epoch set. A slice of the segment's map, which is
    /// not copied and keeps the map alive.
    pub payload: Bytes,
}

impl Entry {
    /// Returns the first offset after the entry.
    pub fn next_offset(&self) -> Offset {
        self.base_offset.saturating_add(u64::from(self.record_count))
    }

    /// Returns the end of the run, if this stands for joined entries.
    pub fn joined(&self) -> Option<Joined> {
        if self.kind == EntryKind::Joined { Joined::decode(self.id.index, &self.payload) } else { None }
    }

    /// Returns the index that follows the entry, or its run.
    pub fn next_index(&self) -> LogIndex {
        self.joined().map_or(self.id.index, |joined| joined.last).next()
    }
}

/// Membership of the Raft group as stored in the log: the id and the payload of the entry that set it.
pub type MembershipEntry = (EntryId, Bytes);

/// A position between two entries, with everything that is needed to continue the log from there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Boundary {
    /// Last entry before the boundary.
    pub id: EntryId,
    /// Offset of the first record after the boundary.
    pub next_offset: Offset,
    /// Latest membership entry at or before `id`.
    pub membership: Option<MembershipEntry>,
}
