//! The format of an object with records: chunks of whole batches, and then the list of these chunks.
//!
//! Eight bytes precede each batch, little endian: the first offset of its transaction if that was aborted, and otherwise
//! all ones. So records and the knowledge of their outcome always come from the same place.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use highwater_types::batch::BatchHeader;
use highwater_types::{Offset, Timestamp, message, wire};

use crate::{FORMAT, Name, Span};

/// The size from which a chunk is complete. A chunk is the unit of checksums and of the cache.
const CHUNK_BYTES: usize = 1 << 20;
/// Smaller batches are copied together, because each part of an upload costs a write to the socket.
const COPIED_BYTES_MAX: usize = 64 << 10;

/// A part of an object, with its CRC-32.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) position: u64,
    pub(crate) bytes: usize,
    pub(crate) checksum: u32,
}

message! { Extent { position = 1, bytes = 2, checksum = 3 } }

impl Extent {
    pub(crate) fn of(position: u64, content: &[u8]) -> Self {
        Self { position, bytes: content.len(), checksum: crc32fast::hash(content) }
    }

    pub(crate) const fn range(&self) -> Range<u64> {
        self.position..self.position + self.bytes as u64
    }
}

/// An entry in the list of chunks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Chunk {
    pub(crate) extent: Extent,
    /// The offset after its last batch.
    pub(crate) end: Offset,
    pub(crate) newest: Timestamp,
}

message! { Chunk { extent = 1, end = 2, newest = 3 } }

/// A batch, and the outcome of its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub header: BatchHeader,
    /// The whole batch.
    pub batch: Bytes,
    /// The first offset of its transaction, if that was aborted.
    pub aborted_from: Option<Offset>,
}

/// Returns the batches of a chunk whose checksum is correct, beginning with the one that holds an offset.
pub(crate) fn batches(mut chunk: Bytes, from: Offset) -> impl Iterator<Item = Stored> {
    std::iter::from_fn(move || {
        loop {
            let aborted_from = Offset::new(chunk.try_get_u64_le().ok()?);
            let header = BatchHeader::read(&chunk).ok().filter(|header| header.total_bytes <= chunk.len())?;
            if header.next_offset() > from {
                return Some(Stored { header, batch: chunk.split_to(header.total_bytes), aborted_from });
            }
            chunk.advance(header.total_bytes);
        }
    })
}

/// An object while batches are added to it.
#[derive(Debug, Default)]
pub struct ObjectBuilder {
    start: Offset,
    parts: Vec<Bytes>,
    copied: BytesMut,
    chunks: Vec<Chunk>,
    open: Chunk,
    checksum: crc32fast::Hasher,
}

impl ObjectBuilder {
    /// Begins an object with the records from an offset on.
    pub fn new(start: Offset) -> Self {
        Self { start, open: Chunk { end: start, ..Chunk::default() }, ..Self::default() }
    }

    /// Returns the offset of the next batch.
    pub const fn end(&self) -> Offset {
        self.open.end
    }

    /// Returns the size so far.
    pub const fn bytes(&self) -> u64 {
        self.open.extent.range().end
    }

    /// Adds the next batch.
    pub fn push(&mut self, Stored { header, batch, aborted_from }: Stored) {
        let outcome = aborted_from.map_or(u64::MAX, Offset::get).to_le_bytes();
        self.checksum.update(&outcome);
        self.checksum.update(&batch);
        self.open.extent.bytes += outcome.len() + batch.len();
        (self.open.end, self.open.newest) = (header.next_offset(), self.open.newest.max(header.max_timestamp));
        self.copied.put_slice(&outcome);
        if batch.len() <= COPIED_BYTES_MAX {
            self.copied.put_slice(&batch);
        } else {
            self.end_part();
            self.parts.push(batch);
        }
        if self.open.extent.bytes >= CHUNK_BYTES {
            self.end_chunk();
        }
    }

    fn end_part(&mut self) {
        // The buffer may be twice as large as its content, so it is used again instead of being handed on.
        self.parts.extend(Some(Bytes::copy_from_slice(&self.copied)).filter(|part| !part.is_empty()));
        self.copied.clear();
    }

    fn end_chunk(&mut self) {
        self.end_part();
        self.open.extent.checksum = std::mem::take(&mut self.checksum).finalize();
        self.chunks.push(self.open);
        let extent = Extent { position: self.bytes(), ..Extent::default() };
        self.open = Chunk { extent, newest: Timestamp::default(), ..self.open };
    }

    /// Returns the span, the parts of the object, and all its extents.
    pub(crate) fn finish(mut self, name: Name, uploaded: Timestamp) -> (Span, Vec<Bytes>, Vec<Extent>) {
        if self.open.extent.bytes > 0 {
            self.end_chunk();
        }
        let (index, bytes) = (wire::encode_entry(FORMAT, &self.chunks), self.bytes());
        let list = Extent::of(bytes, &index);
        self.parts.push(index);
        let newest = self.chunks.iter().map(|chunk| chunk.newest).max().unwrap_or_default();
        let span = Span { name, start: self.start, end: self.end(), bytes, newest, uploaded, level: 0, list };
        (span, self.parts, self.chunks.iter().map(|chunk| chunk.extent).chain([list]).collect())
    }
}
