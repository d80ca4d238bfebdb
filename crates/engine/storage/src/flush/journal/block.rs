//! A block of the journal: the copies of one round. `docs/internals/format.md` has the layout.
//!
//! A block repeats the table of the block before it. So if one is damaged, the next one says which logs that concerns.

use bytes::{Buf, BufMut};

use super::PendingCopy;
use crate::codec::{checksum, length_on_disk, put_checksum, take, verified_checksum};
use crate::log::SegmentNumber;
use crate::log_key::LogKey;

/// Blocks begin at multiples of this, so that writing one never touches a page of an earlier one.
pub(super) const BLOCK_ALIGN: usize = 4096;
const HEADER_BYTES: usize = 36;
const ROW_BYTES: usize = 44;

/// The place of a copy in its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) key: LogKey,
    pub(super) segment: SegmentNumber,
    pub(super) position: u64,
    pub(super) bytes: u32,
    checksum: u32,
}

impl Row {
    pub(super) fn of(copy: &PendingCopy) -> Self {
        let (bytes, checksum) = (length_on_disk(copy.bytes.len()), checksum(0, &[&copy.bytes]));
        Self { key: copy.key, segment: copy.segment, position: copy.position, bytes, checksum }
    }

    pub(super) fn matches(&self, bytes: &[u8]) -> bool {
        bytes.len() == self.bytes as usize && checksum(0, &[bytes]) == self.checksum
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        Some(Self {
            key: LogKey::from_bytes(take(input)?),
            segment: SegmentNumber::new(input.try_get_u64_le().ok()?),
            position: input.try_get_u64_le().ok()?,
            bytes: input.try_get_u32_le().ok()?,
            checksum: input.try_get_u32_le().ok()?,
        })
    }
}

/// The position of a block in its file, and what it holds.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub(super) position: u64,
    pub(super) rows: Vec<Row>,
}

/// An intact block.
pub(super) struct Block<'file> {
    pub(super) copies: Vec<(Row, &'file [u8])>,
    pub(super) previous: Table,
    /// The position of the next block.
    pub(super) end: usize,
}

/// Returns the length of a block before its padding.
pub(super) fn unpadded_bytes(copies: &[PendingCopy], previous: &Table) -> usize {
    HEADER_BYTES
        + ROW_BYTES * (copies.len() + previous.rows.len())
        + copies.iter().map(|copy| copy.bytes.len()).sum::<usize>()
}

/// Encodes the part of a block before its copies.
pub(super) fn encode_head(generation: u64, table: &Table, previous: &Table) -> Vec<u8> {
    let mut head = Vec::with_capacity(HEADER_BYTES + ROW_BYTES * (table.rows.len() + previous.rows.len()));
    head.put_u32_le(0);
    head.put_u64_le(generation);
    for table in [table, previous] {
        head.put_u64_le(table.position);
        head.put_u32_le(length_on_disk(table.rows.len()));
    }
    for row in table.rows.iter().chain(&previous.rows) {
        head.put_slice(&row.key.to_bytes());
        head.put_u64_le(row.segment.get());
        head.put_u64_le(row.position);
        head.put_u32_le(row.bytes);
        head.put_u32_le(row.checksum);
    }
    put_checksum(&mut head, 0);
    head
}

/// Returns the block at a position of a file, if there is an intact one of this generation.
pub(super) fn decode(file: &[u8], position: usize, generation: u64) -> Option<Block<'_>> {
    let block = file.get(position..)?;
    let mut header = block.get(size_of::<u32>()..HEADER_BYTES)?;
    if (header.get_u64_le(), header.get_u64_le()) != (generation, position as u64) {
        return None;
    }
    let (own, previous_position, earlier) = (header.get_u32_le(), header.get_u64_le(), header.get_u32_le());
    let rows_bytes = (own.checked_add(earlier)? as usize).checked_mul(ROW_BYTES)?;
    let (head, mut rest) = block.split_at_checked(rows_bytes.checked_add(HEADER_BYTES)?)?;
    verified_checksum(head, 0)?;
    let mut rows = head.get(HEADER_BYTES..)?;
    let mut copies = Vec::new();
    for _ in 0..own {
        let row = Row::read(&mut rows)?;
        copies.push((row, rest.split_off(..row.bytes as usize).filter(|copy| row.matches(copy))?));
    }
    let previous = Table { position: previous_position, rows: std::iter::from_fn(|| Row::read(&mut rows)).collect() };
    Some(Block { copies, previous, end: (file.len() - rest.len()).next_multiple_of(BLOCK_ALIGN) })
}
