//! Manifest of a log: its segments, the end of each, and how far the last one is known to be durable.
//!
//! Owns: the payload of the sealed file `manifest`. Never: lists a segment whose header or listed end is not durable.
//!
//! Numbers are little endian. An id consists of its term and its index, 8 bytes each.
//!
//! | bytes | field |
//! |---|---|
//! | 20 | log key |
//! | 8 | number of the next new segment |
//! | 1 | tail: 0 sealed, 1 open, 2 closed cleanly |
//! | 1 | bit 0: entries were purged; bit 1: the membership is present |
//! | 2 | zero |
//! | 4 | number of segments |
//! | 16 | id of the last purged entry |
//! | 8 | first offset that is still kept |
//! | 16 | id of the membership entry; only if no segment is left |
//! | 4 | length of its payload |
//! | n | its payload |
//! | 80 each | segments: number, first index, first offset, end position, id of the last entry, next offset, max timestamp, position of the last membership entry or 0, zero |
//!
//! Invariants, checked when the manifest is read: segment numbers are unique and below the next number; each segment
//! begins where the previous one ends, in index and in offset; terms do not decrease; the purged entry lies before the
//! end of the first segment.
//!
//! Versions 1 and 2 have the same layout. In version 1, numbers increase from segment to segment. A log in which a
//! segment was rewritten, and therefore has a higher number than its successors, uses version 2, which the first
//! release refuses.

use std::collections::BTreeSet;
use std::path::Path;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use highwater_types::{EntryId, LogIndex, Offset, Timestamp};

use super::file_name::SegmentNumber;
use super::segment_header::{MEMBERSHIP_BYTES_MAX, SEGMENT_HEADER_BYTES_MIN};
use crate::codec::{get_id, length_on_disk, put_id, take};
use crate::disk::Disk;
use crate::entry::MembershipEntry;
use crate::error::{Damage, FileError};
use crate::flush::DirtyFile;
use crate::log_key::{LOG_KEY_BYTES, LogKey};
use crate::sealed_file::{self, FileKind};

const HAS_PURGED: u8 = 1;
const HAS_MEMBERSHIP: u8 = 2;
const FIXED_BYTES: usize = LOG_KEY_BYTES + 8 + 4 + 4 + 16 + 8 + 16 + 4;
const SEGMENT_BYTES: usize = 80;

/// End of a segment, and facts about the entries before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentEnd {
    /// Position after the last frame.
    pub position: u64,
    pub last: EntryId,
    /// First offset after the last record.
    pub next_offset: Offset,
    /// Largest timestamp of all records; `None` if there are no records.
    pub max_timestamp: Option<Timestamp>,
    /// Position of the last membership entry, if there is one.
    pub membership_position: Option<u64>,
}

/// A segment as listed in the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentFacts {
    pub number: SegmentNumber,
    /// Index of its first entry.
    pub base_index: LogIndex,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// End of the segment. For an open segment, the end of the part that is known to be durable.
    pub end: SegmentEnd,
}

/// Entries that may follow the listed end of the last segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// None that are valid: the next entry goes to a new segment.
    Sealed = 0,
    /// Possibly some, which a scan must find.
    Open = 1,
    /// None: the log was closed cleanly. The segment can be appended to.
    Clean = 2,
}

/// Contents of the manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    pub key: LogKey,
    /// One more than the largest number of any segment that was ever listed.
    pub next_segment: SegmentNumber,
    /// Last entry that was purged.
    pub purged: Option<EntryId>,
    /// First offset that is still kept.
    pub log_start: Offset,
    /// Latest membership, if no segment is left that contains it.
    pub membership: Option<MembershipEntry>,
    /// The segments, oldest first.
    pub segments: Vec<SegmentFacts>,
    /// Entries that may follow the end of the last segment.
    pub tail: Tail,
}

/// Error for a payload that is not a valid manifest, although its checksum matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadManifest(pub &'static str);

impl Manifest {
    /// Returns the manifest of a log without entries.
    pub const fn empty(key: LogKey) -> Self {
        Self {
            key,
            next_segment: SegmentNumber::FIRST,
            purged: None,
            log_start: Offset::ZERO,
            membership: None,
            segments: Vec::new(),
            tail: Tail::Sealed,
        }
    }

    /// Encodes the payload of the sealed file.
    pub fn encode(&self) -> Bytes {
        let (membership_id, membership) = self.membership.clone().unwrap_or_default();
        let mut out = BytesMut::with_capacity(FIXED_BYTES + membership.len() + self.segments.len() * SEGMENT_BYTES);
        let mut flags = if self.purged.is_some() { HAS_PURGED } else { 0 };
        flags |= if self.membership.is_some() { HAS_MEMBERSHIP } else { 0 };
        out.put_slice(&self.key.to_bytes());
        out.put_u64_le(self.next_segment.get());
        out.put_u8(self.tail as u8);
        out.put_slice(&[flags, 0, 0]);
        out.put_u32_le(length_on_disk(self.segments.len()));
        put_id(&mut out, self.purged.unwrap_or_default());
        out.put_u64_le(self.log_start.get());
        put_id(&mut out, membership_id);
        out.put_u32_le(length_on_disk(membership.len()));
        out.put_slice(&membership);
        for segment in &self.segments {
            segment.encode(&mut out);
        }
        out.freeze()
    }

    /// Returns the version of the payload: the oldest one that can represent this manifest.
    pub fn version(&self) -> u16 {
        if self.segments.is_sorted_by_key(|segment| segment.number) { 1 } else { 2 }
    }

    /// Reads the file at `path`; returns `None` if it does not exist.
    pub(crate) fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Self>, FileError> {
        let Some(sealed) = sealed_file::read(disk, path, FileKind::Manifest)? else { return Ok(None) };
        let damaged = |error: BadManifest| FileError::damaged(path, Damage::BadContents(error.0));
        Self::decode(&sealed.payload).map(Some).map_err(damaged)
    }

    /// Replaces the file at `path`, durably.
    pub(crate) fn write(&self, disk: &dyn Disk, path: &Path) -> Result<(), FileError> {
        sealed_file::write_version(disk, path, FileKind::Manifest, self.version(), &self.encode())
    }

    /// Writes the file that is to replace the one at `path`, without a sync.
    pub(super) fn stage(&self, disk: &dyn Disk, path: &Path) -> Result<DirtyFile, FileError> {
        sealed_file::stage(disk, path, FileKind::Manifest, self.version(), &self.encode())
    }

    /// Decodes the result of [`Self::encode`].
    ///
    /// # Errors
    /// When a field is invalid or an invariant does not hold.
    pub fn decode(payload: &[u8]) -> Result<Self, BadManifest> {
        let manifest = Self::decode_fields(payload).ok_or(BadManifest("a field of the manifest is invalid"))?;
        manifest.check()?;
        Ok(manifest)
    }

    fn decode_fields(mut payload: &[u8]) -> Option<Self> {
        let key = LogKey::from_bytes(take(&mut payload)?);
        let mut rest = payload;
        let next_segment = SegmentNumber::new(rest.try_get_u64_le().ok()?);
        let tail = match rest.try_get_u8().ok()? {
            0 => Tail::Sealed,
            1 => Tail::Open,
            2 => Tail::Clean,
            _ => return None,
        };
        let flags = rest.try_get_u8().ok()?;
        let zero = rest.try_get_u16_le().ok()?;
        let count = rest.try_get_u32_le().ok()? as usize;
        let purged = get_id(&mut rest)?;
        let log_start = Offset::new(rest.try_get_u64_le().ok()?)?;
        let membership_id = get_id(&mut rest)?;
        let membership_bytes = rest.try_get_u32_le().ok()? as usize;
        let (membership, mut rest) = rest.split_at_checked(membership_bytes)?;
        let is_whole = count.checked_mul(SEGMENT_BYTES) == Some(rest.len());
        if zero != 0 || flags > HAS_PURGED | HAS_MEMBERSHIP || membership_bytes > MEMBERSHIP_BYTES_MAX || !is_whole {
            return None;
        }
        let segments = std::iter::from_fn(|| rest.has_remaining().then(|| SegmentFacts::decode(&mut rest)))
            .collect::<Option<Vec<_>>>()?;
        Some(Self {
            key,
            next_segment,
            purged: (flags & HAS_PURGED != 0).then_some(purged),
            log_start,
            membership: (flags & HAS_MEMBERSHIP != 0).then(|| (membership_id, Bytes::copy_from_slice(membership))),
            segments,
            tail,
        })
    }

    /// Checks the invariants that the module's documentation lists.
    fn check(&self) -> Result<(), BadManifest> {
        for segment in &self.segments {
            segment.check()?;
        }
        for (one, next) in self.segments.iter().zip(self.segments.iter().skip(1)) {
            if next.base_index != one.end.last.index.next() || next.base_offset != one.end.next_offset {
                return Err(BadManifest("it has a gap between two segments"));
            }
            if next.end.last.term < one.end.last.term {
                return Err(BadManifest("a later segment has an earlier term"));
            }
        }
        if self.segments.iter().any(|segment| segment.number >= self.next_segment) {
            return Err(BadManifest("the number of a segment is not below the next number"));
        }
        let numbers: BTreeSet<_> = self.segments.iter().map(|segment| segment.number).collect();
        if numbers.len() != self.segments.len() {
            return Err(BadManifest("it lists a segment twice"));
        }
        match self.segments.first() {
            None if self.tail != Tail::Sealed => Err(BadManifest("its tail is open but it lists no segments")),
            Some(first) if self.log_start > first.end.next_offset || self.log_start < first.base_offset => {
                Err(BadManifest("its first offset is not in its first segment"))
            }
            Some(first) if self.purged.is_some_and(|purged| !first.continues(purged)) => {
                Err(BadManifest("its last purged entry does not fit its first segment"))
            }
            _ => Ok(()),
        }
    }
}

impl SegmentFacts {
    fn encode(&self, out: &mut BytesMut) {
        out.put_u64_le(self.number.get());
        out.put_u64_le(self.base_index.get());
        out.put_u64_le(self.base_offset.get());
        out.put_u64_le(self.end.position);
        put_id(out, self.end.last);
        out.put_u64_le(self.end.next_offset.get());
        // No record can have the smallest timestamp, so it stands for "no records".
        out.put_i64_le(self.end.max_timestamp.map_or(i64::MIN, Timestamp::as_ms));
        out.put_u64_le(self.end.membership_position.unwrap_or(0));
        out.put_u64_le(0);
    }

    fn decode(from: &mut &[u8]) -> Option<Self> {
        let number = SegmentNumber::new(from.try_get_u64_le().ok()?);
        let base_index = LogIndex::new(from.try_get_u64_le().ok()?);
        let base_offset = Offset::new(from.try_get_u64_le().ok()?)?;
        let position = from.try_get_u64_le().ok()?;
        let last = get_id(from)?;
        let next_offset = Offset::new(from.try_get_u64_le().ok()?)?;
        let max_timestamp = from.try_get_i64_le().ok()?;
        let membership_position = from.try_get_u64_le().ok()?;
        let zero = from.try_get_u64_le().ok()?;
        let end = SegmentEnd {
            position,
            last,
            next_offset,
            max_timestamp: (max_timestamp != i64::MIN).then(|| Timestamp::from_ms(max_timestamp)),
            membership_position: (membership_position != 0).then_some(membership_position),
        };
        (zero == 0).then_some(Self { number, base_index, base_offset, end })
    }

    fn check(&self) -> Result<(), BadManifest> {
        let end = &self.end;
        let smallest = SEGMENT_HEADER_BYTES_MIN as u64;
        if end.position < smallest || end.position > u64::from(u32::MAX) {
            return Err(BadManifest("the end position of a segment is invalid"));
        }
        if end.last.index < self.base_index || end.next_offset < self.base_offset {
            return Err(BadManifest("a segment ends before it begins"));
        }
        if end.membership_position.is_some_and(|at| at < smallest || at >= end.position) {
            return Err(BadManifest("a membership entry lies outside its segment"));
        }
        Ok(())
    }

    /// Returns whether this can be the first segment of a log whose last purged entry is `purged`.
    fn continues(&self, purged: EntryId) -> bool {
        purged.index.next() >= self.base_index
            && purged.index < self.end.last.index
            && purged.term <= self.end.last.term
    }
}

#[cfg(test)]
#[path = "manifest/tests.rs"]
mod tests;
