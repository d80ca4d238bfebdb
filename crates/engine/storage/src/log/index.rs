//! Sparse index of a segment: maps an entry, an offset or a time to a nearby position.
//!
//! Owns: the points, in memory while the segment is active and in the file `.index` once it is sealed. Never: is
//! authoritative. The index is rebuilt from the frames if its file is missing or does not match.
//!
//! The first frame gets a point, and then each frame that begins at least an interval after the last point. Points are
//! sorted by every field, so each lookup is one binary search.
//!
//! File format, little endian:
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | magic `HWINDEX_` |
//! | 8 | 2 | version = 1 |
//! | 10 | 2 | zero |
//! | 12 | 4 | CRC-32 of bytes 0 to 11 and of byte 16 to the end |
//! | 16 | 8 | segment number |
//! | 24 | 4 | checksum of the segment's header |
//! | 28 | 4 | end position of the segment when the index was written |
//! | 32 | 8 | index of the segment's first entry |
//! | 40 | 24 each | points: offset, max timestamp of the frames before it, index relative to the first, position |

use std::ops::Range;
use std::path::Path;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use highwater_types::{LogIndex, Offset, Timestamp};

use super::file_name::SegmentNumber;
use crate::codec::{put_checksum, verified_checksum};
use crate::disk::Disk;

/// Version that is written and read. A file with another version is rebuilt.
pub const INDEX_VERSION: u16 = 1;

const MAGIC: [u8; 8] = *b"HWINDEX_";
const CHECKSUM_AT: usize = 12;
const HEADER_BYTES: usize = 40;
const POINT_BYTES: usize = 24;
/// Stands for "no earlier record". No record has this timestamp.
const NO_TIMESTAMP: i64 = i64::MIN;

/// A frame whose position is known without scanning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// Offset of the first record at or after the frame.
    pub offset: Offset,
    /// Largest timestamp of the records before the frame, in the same segment.
    pub max_timestamp_before: Option<Timestamp>,
    /// Index of the frame's entry.
    pub index: LogIndex,
    /// Position of the frame.
    pub position: u64,
}

/// Identity of the segment that an index file belongs to. The file is ignored unless all fields match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexOwner {
    pub number: SegmentNumber,
    /// Checksum of its header.
    pub salt: u32,
    /// Index of its first entry.
    pub base_index: LogIndex,
}

/// Points in order of position, in memory or in a verified file.
#[derive(Debug)]
pub enum Index {
    /// Index of the active segment, or one that was rebuilt.
    Memory(Vec<Point>),
    /// Index of a sealed segment. The points stay in the map of the file, so they need no memory of the process.
    Mapped {
        points: Bytes,
        /// Index to which the stored indexes are relative.
        base_index: LogIndex,
    },
}

impl Default for Index {
    fn default() -> Self {
        Self::Memory(Vec::new())
    }
}

impl Index {
    fn len(&self) -> usize {
        match self {
            Self::Memory(points) => points.len(),
            Self::Mapped { points, .. } => points.len() / POINT_BYTES,
        }
    }

    fn get(&self, at: usize) -> Option<Point> {
        match self {
            Self::Memory(points) => points.get(at).copied(),
            Self::Mapped { points, base_index } => {
                let start = at.checked_mul(POINT_BYTES)?;
                decode_point(points.get(start..start + POINT_BYTES)?, *base_index)
            }
        }
    }

    /// Returns the number of points before the first one for which `before` is false.
    fn partition_point(&self, before: impl Fn(&Point) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low + (high - low) / 2;
            match self.get(middle) {
                Some(point) if before(&point) => low = middle + 1,
                _ => high = middle,
            }
        }
        low
    }

    /// Returns the last point for which `at_or_before` is true; it must be true for a prefix of the points.
    pub fn last_where(&self, at_or_before: impl Fn(&Point) -> bool) -> Option<Point> {
        self.get(self.partition_point(at_or_before).checked_sub(1)?)
    }

    /// Returns the first point after a position in the segment.
    pub fn first_after(&self, position: u64) -> Option<Point> {
        self.get(self.partition_point(|point| point.position <= position))
    }

    /// Copies the points to memory, so that more can be added.
    #[must_use]
    pub fn into_memory(self) -> Self {
        Self::Memory((0..self.len()).filter_map(|at| self.get(at)).collect())
    }

    /// Adds a point if the last one lies at least `interval_bytes` before it. Does nothing to a mapped index, nor
    /// for a point whose index the file could not hold: joined entries can put billions of them into a segment.
    pub fn offer(&mut self, point: Point, interval_bytes: u32) {
        if let Self::Memory(points) = self {
            let due = points.last().is_none_or(|last| point.position - last.position >= u64::from(interval_bytes));
            let fits = |first: &Point| u32::try_from(point.index.get() - first.index.get()).is_ok();
            if due && points.first().is_none_or(fits) {
                points.push(point);
            }
        }
    }

    /// Removes the points at and after `position`.
    pub fn cut(&mut self, position: u64) {
        let kept = self.partition_point(|point| point.position < position);
        match self {
            Self::Memory(points) => points.truncate(kept),
            Self::Mapped { points, .. } => points.truncate(kept * POINT_BYTES),
        }
    }

    /// Encodes the index file of a segment that ends at `end_position`.
    pub fn encode(&self, owner: IndexOwner, end_position: u64) -> Bytes {
        let mut file = header(owner, end_position);
        file.reserve(self.len() * POINT_BYTES);
        for point in (0..self.len()).filter_map(|at| self.get(at)) {
            file.put_u64_le(point.offset.get());
            file.put_i64_le(point.max_timestamp_before.map_or(NO_TIMESTAMP, Timestamp::as_ms));
            file.put_u32_le(small(point.index.get() - owner.base_index.get()));
            file.put_u32_le(small(point.position));
        }
        put_checksum(&mut file, CHECKSUM_AT);
        file.freeze()
    }

    /// Decodes an index file if it is valid and belongs to `owner` with the end `end_position`. Otherwise returns
    /// `None`, and the caller rebuilds the index.
    pub fn decode(file: &Bytes, owner: IndexOwner, end_position: u64) -> Option<Self> {
        verified_checksum(file, CHECKSUM_AT)?;
        let wanted = header(owner, end_position);
        let is_same = |part: Range<usize>| file.get(part.clone()) == wanted.get(part);
        let points_bytes = file.len().checked_sub(HEADER_BYTES).filter(|bytes| *bytes > 0)?;
        let is_valid = is_same(0..CHECKSUM_AT) && is_same(CHECKSUM_AT + 4..HEADER_BYTES);
        (is_valid && points_bytes.is_multiple_of(POINT_BYTES))
            .then(|| Self::Mapped { points: file.slice(HEADER_BYTES..), base_index: owner.base_index })
    }
}

/// Encodes the bytes before the points, with a checksum of zero.
fn header(owner: IndexOwner, end_position: u64) -> BytesMut {
    let mut header = BytesMut::with_capacity(HEADER_BYTES);
    header.put_slice(&MAGIC);
    header.put_u16_le(INDEX_VERSION);
    header.put_bytes(0, 6);
    header.put_u64_le(owner.number.get());
    header.put_u32_le(owner.salt);
    header.put_u32_le(small(end_position));
    header.put_u64_le(owner.base_index.get());
    header
}

/// Reads the index file at `path` if it belongs to `owner` with the end `end_position`. Returns `None` for a missing or
/// unreadable file, and the caller rebuilds the index.
pub(super) fn read_file(disk: &dyn Disk, path: &Path, owner: IndexOwner, end_position: u64) -> Option<Index> {
    let file = disk.open_read_only(path).ok()?;
    let size = file.size().ok().filter(|size| *size > 0)?;
    let view = file.map(size).ok()?;
    Index::decode(&view.slice(0..size), owner, end_position)
}

/// Converts a position or a relative index. A segment is smaller than 4 GiB, and [`Index::offer`] checks the index.
fn small(value: u64) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

fn decode_point(mut from: &[u8], base_index: LogIndex) -> Option<Point> {
    let offset = Offset::new(from.try_get_u64_le().ok()?)?;
    let max_timestamp = from.try_get_i64_le().ok()?;
    let relative = from.try_get_u32_le().ok()?;
    let position = u64::from(from.try_get_u32_le().ok()?);
    Some(Point {
        offset,
        max_timestamp_before: (max_timestamp != NO_TIMESTAMP).then(|| Timestamp::from_ms(max_timestamp)),
        index: LogIndex::new(base_index.get().checked_add(u64::from(relative))?),
        position,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: IndexOwner = IndexOwner { number: SegmentNumber::new(3), salt: 77, base_index: LogIndex::new(50) };

    fn point(at: u32) -> Point {
        let ms = i64::from(at) * 100 - 250;
        let at = u64::from(at);
        Point {
            offset: Offset::new(500 + at * 7).unwrap(),
            max_timestamp_before: (at > 0).then(|| Timestamp::from_ms(ms)),
            index: LogIndex::new(50 + at),
            position: 112 + at * 64,
        }
    }

    fn sample() -> Index {
        let mut index = Index::default();
        (0..100).for_each(|at| index.offer(point(at), 128));
        index
    }

    #[test]
    fn points_keep_their_distance_and_are_found() {
        let index = sample();
        assert_eq!(index.len(), 50);
        let find =
            |wanted| index.last_where(|point| point.index <= LogIndex::new(wanted)).map(|point| point.index.get());
        assert_eq!(
            (find(49), find(50), find(51), find(52), find(900)),
            (None, Some(50), Some(50), Some(52), Some(148))
        );
    }

    #[test]
    fn the_file_finds_the_same_and_takes_no_copy() {
        let memory = sample();
        let file = memory.encode(OWNER, 9000);
        let mapped = Index::decode(&file, OWNER, 9000).unwrap();
        assert!((0..51).all(|at| memory.get(at) == mapped.get(at)));
        assert!(matches!(&mapped, Index::Mapped { points, .. } if points.as_ptr() == file[HEADER_BYTES..].as_ptr()));
    }

    #[test]
    fn an_index_beyond_32_bits_is_found_from_an_earlier_point() {
        let (mut memory, far) = (sample(), LogIndex::new(51 + u64::from(u32::MAX)));
        memory.offer(Point { index: far, ..point(200) }, 128);
        let mapped = Index::decode(&memory.encode(OWNER, 90_000), OWNER, 90_000).unwrap();
        assert_eq!(mapped.last_where(|point| point.index <= far), Some(point(98)));
    }

    #[test]
    fn a_cut_forgets_what_lies_after_it() {
        let mut memory = sample();
        let mut mapped = Index::decode(&memory.encode(OWNER, 9000), OWNER, 9000).unwrap();
        memory.cut(112 + 10 * 64);
        mapped.cut(112 + 10 * 64);
        assert_eq!((memory.len(), mapped.len()), (5, 5));
    }

    #[test]
    fn a_file_that_does_not_match_in_every_way_is_of_no_use() {
        let file = sample().encode(OWNER, 9000);
        for (owner, end_position) in [
            (OWNER, 8999),
            (IndexOwner { number: SegmentNumber::new(4), ..OWNER }, 9000),
            (IndexOwner { salt: 78, ..OWNER }, 9000),
            (IndexOwner { base_index: LogIndex::new(51), ..OWNER }, 9000),
        ] {
            assert!(Index::decode(&file, owner, end_position).is_none(), "{owner:?} {end_position}");
        }
        assert!(Index::decode(&file.slice(..file.len() - 1), OWNER, 9000).is_none());
        assert!(Index::decode(&Bytes::new(), OWNER, 9000).is_none());
        for bit in 0..file.len() * 8 {
            let mut flipped = file.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(Index::decode(&flipped.into(), OWNER, 9000).is_none(), "bit {bit}");
        }
    }
}
