//! Checks the records of a compressed batch, which it decompresses piece by piece and then discards.
//!
//! Invariant: memory use is limited to one record and about 64 KiB more, whatever the size of the decompressed batch. A
//! record that is too large for readers is refused because of its length, before it is decompressed.

use std::io::Read;

use super::compression::{self, Compression, decompress_error};
use super::cursor::Cursor;
use super::error::{BatchError, RecordProblem};
use super::header::{BatchHeader, HEADER_BYTES};
use super::valid::{Seen, check_record};

/// Number of bytes that are decompressed per step.
const PIECE_BYTES: usize = 64 * 1024;
/// Maximum number of bytes in the encoding of a record's length.
const LENGTH_BYTES_MAX: usize = 5;

/// Checks the records of a compressed batch, which may decompress to `bytes_max` bytes.
pub(super) fn check_compressed(
    header: &BatchHeader,
    batch: &[u8],
    bytes_max: usize,
    record_bytes_max: usize,
) -> Result<Seen, BatchError> {
    let mut seen = Seen::default();
    let compressed = batch.get(HEADER_BYTES..).unwrap_or_default();
    let mut window = Window::new(header.compression, compressed, bytes_max)?;
    for index in 0..header.record_count {
        let told = |problem| BatchError::Record { index, problem };
        window.hold_record(record_bytes_max, told)?;
        let mut cursor = Cursor::new(window.held());
        check_record(header, index, &mut seen, &mut cursor).map_err(told)?;
        let unread = cursor.remaining();
        window.start = window.end - unread;
    }
    match window.rest()? {
        0 => Ok(seen),
        bytes => Err(BatchError::TrailingRecordBytes { bytes }),
    }
}

/// Part of the decompressed data, starting at the next record.
struct Window<'a> {
    source: Box<dyn Read + 'a>,
    compression: Compression,
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// Number of bytes that may still be decompressed.
    bytes_left: usize,
    bytes_max: usize,
}

impl<'a> Window<'a> {
    fn new(compression: Compression, compressed: &'a [u8], bytes_max: usize) -> Result<Self, BatchError> {
        let source = compression::decoder(compression, compressed);
        let source = source.map_err(|error| decompress_error(&error, compression, bytes_max))?;
        // A small batch then needs only a small buffer.
        let buffer = vec![0; compressed.len().saturating_mul(8).clamp(1024, PIECE_BYTES)];
        Ok(Self { source, compression, buffer, start: 0, end: 0, bytes_left: bytes_max, bytes_max })
    }

    fn held(&self) -> &[u8] {
        self.buffer.get(self.start..self.end).unwrap_or_default()
    }

    /// Loads the next record into the window, or all remaining data if the record claims to be longer.
    #[inline]
    fn hold_record(&mut self, bytes_max: usize, told: impl Fn(RecordProblem) -> BatchError) -> Result<(), BatchError> {
        self.hold(LENGTH_BYTES_MAX)?;
        let mut cursor = Cursor::new(self.held());
        // `check_record` reports an invalid length.
        let Ok(length) = cursor.varint().map(|length| usize::try_from(length).unwrap_or(0)) else { return Ok(()) };
        if length > bytes_max {
            return Err(told(RecordProblem::TooLarge { bytes: length, bytes_max }));
        }
        self.hold(self.end - self.start - cursor.remaining() + length)
    }

    /// Loads data until the window holds `bytes` bytes or the data ends.
    #[inline]
    fn hold(&mut self, bytes: usize) -> Result<(), BatchError> {
        while self.end - self.start < bytes {
            if self.read_on()? == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Decompresses another piece; returns 0 at the end.
    fn read_on(&mut self) -> Result<usize, BatchError> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        if self.buffer.len() == self.end {
            // Grow with the data that has arrived, not with the length that a record claims.
            self.buffer.resize((2 * self.end).max(PIECE_BYTES), 0);
        }
        let room = self.buffer.get_mut(self.end..).unwrap_or_default();
        let read = self.source.read(room);
        let read = read.map_err(|error| decompress_error(&error, self.compression, self.bytes_max))?;
        let left = self.bytes_left.checked_sub(read);
        self.bytes_left = left.ok_or(BatchError::DecompressedTooLarge { bytes_max: self.bytes_max })?;
        self.end += read;
        Ok(read)
    }

    /// Returns the number of remaining bytes. Reading to the end also verifies the checksum of a compressed frame,
    /// which follows its last byte.
    fn rest(&mut self) -> Result<usize, BatchError> {
        let mut bytes = 0;
        loop {
            bytes += self.end - self.start;
            self.start = self.end;
            if self.read_on()? == 0 {
                return Ok(bytes);
            }
        }
    }
}
