//! LZ4 compression of a batch, in the frame format.
//!
//! The library's reader fills a buffer of the largest block size that a frame permits with zeros. Go's clients permit 4 MiB,
//! whatever the size of their batch, which then takes longer than the decompression. So frames with independent blocks, which
//! all of Kafka's clients write, are read here, into a buffer that grows as needed.
//!
//! Invariant: both readers return the same bytes for a frame, and refuse the same frames.

use std::hash::Hasher;
use std::io::{self, Read, Write};
use std::ops::Range;

use lz4_flex::block::{DecompressError, decompress_into};
use lz4_flex::frame::{BlockMode, BlockSize, Error, FrameDecoder, FrameEncoder, FrameInfo};
use twox_hash::XxHash32;

use super::read_bounded;
use crate::limits;

const MAGIC: [u8; 4] = 0x184d_2204_u32.to_le_bytes();
/// Version 1, independent blocks, and no dictionary.
const PLAIN_FLAGS: u8 = 0b0110_0000;
const HAS_BLOCK_CHECKSUMS: u8 = 0b1_0000;
const HAS_CONTENT_SIZE: u8 = 0b1000;
const HAS_CONTENT_CHECKSUM: u8 = 0b100;
/// The bit of a block's length that says that it is not compressed.
const IS_STORED: u32 = 1 << 31;
/// The factor by which a block is first assumed to grow, and by which the buffer grows if that is too little.
const GROWTH: usize = 8;

/// Uses independent blocks of 64 KiB: Java's reader supports only independent blocks, and its writer uses this size.
pub(super) fn compress(records: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let info = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(info, out);
    encoder.write_all(records)?;
    encoder.finish().map(|_| ()).map_err(io::Error::from)
}

/// Returns a reader of the first frame.
pub(super) fn decoder(compressed: &[u8]) -> Box<dyn Read + '_> {
    match Decoder::new(compressed) {
        Some(decoder) => Box::new(decoder),
        None => Box::new(FrameDecoder::new(compressed)),
    }
}

/// Returns the contents of the first frame. Each block is written to its final place, which saves a copy of all bytes.
pub(super) fn decompress(compressed: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let Some(mut decoder) = Decoder::new(compressed) else {
        return read_bounded(FrameDecoder::new(compressed), bytes_max);
    };
    // A frame that compresses badly then needs no second allocation.
    decoder.buffer.reserve_exact(compressed.len());
    let mut end = 0;
    while end <= bytes_max {
        let size = decoder.next_block(end)?;
        if size == 0 {
            decoder.buffer.truncate(end);
            return Ok(decoder.buffer);
        }
        end += size;
    }
    Err(io::ErrorKind::FileTooLarge.into())
}

struct Decoder<'a> {
    rest: &'a [u8],
    flags: u8,
    block_bytes_max: usize,
    content_size: Option<u64>,
    /// The number and the checksum of the bytes so far.
    content: (u64, XxHash32),
    buffer: Vec<u8>,
    unread: Range<usize>,
}

impl<'a> Decoder<'a> {
    /// Returns `None` unless the header is valid, and is that of a frame with independent blocks.
    fn new(compressed: &'a [u8]) -> Option<Self> {
        let descriptor = compressed.strip_prefix(&MAGIC)?;
        let (&[flags, block_size], mut rest) = descriptor.split_first_chunk()?;
        let content_size = match flags & HAS_CONTENT_SIZE {
            0 => None,
            _ => Some(u64::from_le_bytes(take(&mut rest).ok()?)),
        };
        let [_, expected, ..] = XxHash32::oneshot(0, descriptor.get(..descriptor.len() - rest.len())?).to_le_bytes();
        let is_plain = flags & !(HAS_BLOCK_CHECKSUMS | HAS_CONTENT_SIZE | HAS_CONTENT_CHECKSUM) == PLAIN_FLAGS;
        let is_valid = matches!(block_size, 0x40 | 0x50 | 0x60 | 0x70) && take(&mut rest).ok()? == [expected];
        (is_plain && is_valid).then(|| Self {
            rest,
            flags,
            block_bytes_max: 256 << (2 * (block_size >> 4)),
            content_size,
            content: (0, XxHash32::with_seed(0)),
            buffer: Vec::new(),
            unread: 0..0,
        })
    }

    /// Puts the next block into the buffer at `start`, and returns its size; 0 at the end.
    fn next_block(&mut self, start: usize) -> io::Result<usize> {
        // The end mark is optional.
        let Ok(field) = take(&mut self.rest).map(u32::from_le_bytes) else { return Ok(0) };
        if field == 0 {
            return self.check_content().map(|()| 0);
        }
        let length = usize::try_from(field & !IS_STORED).ok().filter(|length| *length <= self.block_bytes_max);
        let block = self.rest.split_off(..length.ok_or(Error::BlockTooBig)?).ok_or(io::ErrorKind::UnexpectedEof)?;
        if self.flags & HAS_BLOCK_CHECKSUMS != 0 && take(&mut self.rest)? != XxHash32::oneshot(0, block).to_le_bytes() {
            return Err(Error::BlockChecksumError.into());
        }
        let size = if field & IS_STORED == 0 {
            self.decompress(block, start).map_err(Error::DecompressionError)?
        } else {
            self.buffer.truncate(start);
            self.reserve_up_to(start + block.len());
            self.buffer.extend_from_slice(block);
            block.len()
        };
        self.content.0 += size as u64;
        if self.flags & HAS_CONTENT_CHECKSUM != 0 {
            self.content.1.write(self.buffer.get(start..start + size).unwrap_or_default());
        }
        Ok(size)
    }

    /// Doubles the buffer as needed, but only up to the largest batch and one more block.
    fn reserve_up_to(&mut self, end: usize) {
        if end > self.buffer.capacity() {
            let limit = limits::BATCH_DECOMPRESSED_BYTES_MAX;
            let doubled = end.next_power_of_two();
            let capacity = if doubled < limit { doubled } else { end.max(limit + self.block_bytes_max) };
            self.buffer.reserve_exact(capacity - self.buffer.len());
        }
    }

    fn decompress(&mut self, block: &[u8], start: usize) -> Result<usize, DecompressError> {
        let mut room = block.len();
        loop {
            room = room.saturating_mul(GROWTH).max(self.buffer.len() - start).min(self.block_bytes_max);
            self.reserve_up_to(start + room);
            self.buffer.resize(start + room, 0);
            match decompress_into(block, self.buffer.get_mut(start..).unwrap_or_default()) {
                Err(DecompressError::OutputTooSmall { .. }) if room < self.block_bytes_max => {}
                result => return result,
            }
        }
    }

    fn check_content(&mut self) -> io::Result<()> {
        let (actual, hasher) = &self.content;
        if let Some(expected) = self.content_size.filter(|expected| expected != actual) {
            return Err(Error::ContentLengthError { expected, actual: *actual }.into());
        }
        if self.flags & HAS_CONTENT_CHECKSUM != 0 && take(&mut self.rest)? != hasher.finish_32().to_le_bytes() {
            return Err(Error::ContentChecksumError.into());
        }
        Ok(())
    }
}

impl Read for Decoder<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            self.unread = 0..self.next_block(0)?;
        }
        if self.unread.is_empty() {
            // A reader of the whole batch stops here, so a check must not accept what follows.
            self.rest = &[];
        }
        let read = self.buffer.get(self.unread.clone()).unwrap_or_default().read(out)?;
        self.unread.start += read;
        Ok(read)
    }
}

fn take<const BYTES: usize>(rest: &mut &[u8]) -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    rest.read_exact(&mut bytes).map(|()| bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(records: &[u8], info: FrameInfo) -> Vec<u8> {
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(records).unwrap();
        encoder.finish().unwrap()
    }

    fn frames(records: &[u8], size: BlockSize) -> impl Iterator<Item = Vec<u8>> {
        (0..16).map(move |bits| {
            let mode = if bits & 8 == 0 { BlockMode::Independent } else { BlockMode::Linked };
            let info = FrameInfo::new().block_checksums(bits & 1 != 0).content_checksum(bits & 2 != 0);
            let info = info.content_size((bits & 4 != 0).then_some(records.len() as u64));
            frame(records, info.block_size(size).block_mode(mode))
        })
    }

    fn contents(mut reader: impl Read) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        reader.read_to_end(&mut out).ok().map(|_| out)
    }

    fn noise(bytes: u32) -> Vec<u8> {
        (0..bytes / 4).flat_map(|number| XxHash32::oneshot(number, b"").to_le_bytes()).collect()
    }

    #[test]
    fn every_kind_of_frame_is_read() {
        let records = [vec![0; 100_000], noise(140_000), b"text ".repeat(20_000)].concat();
        for size in [BlockSize::Max64KB, BlockSize::Max256KB, BlockSize::Max1MB, BlockSize::Max4MB] {
            assert!(frames(&records, size).all(|frame| contents(decoder(&frame)).as_ref() == Some(&records)));
            assert!(frames(&records, size).all(|frame| decompress(&frame, records.len()).unwrap() == records));
            assert!(frames(&records, size).all(|frame| decompress(&frame, records.len() - 1).is_err()));
            assert_eq!(frames(&records, size).filter(|frame| Decoder::new(frame).is_some()).count(), 8);
        }
    }

    #[test]
    fn a_damaged_frame_is_judged_as_by_the_library() {
        for records in [[noise(20), vec![0; 900], b"text ".repeat(9)].concat(), noise(20)] {
            for frame in frames(&records, BlockSize::Max64KB).take(8) {
                let cut = (0..frame.len()).map(|length| frame[..length].to_vec());
                let flipped = (0..8 * frame.len()).map(|bit| {
                    let mut frame = frame.clone();
                    frame[bit / 8] ^= 1 << (bit % 8);
                    frame
                });
                for bytes in cut.chain(flipped).chain([frame.repeat(2)]) {
                    let expected = contents(FrameDecoder::new(&bytes[..]));
                    assert_eq!(contents(decoder(&bytes)), expected, "{bytes:x?}");
                    assert_eq!(decompress(&bytes, 1 << 20).ok(), expected, "{bytes:x?}");
                }
            }
        }
    }

    #[test]
    fn a_small_batch_gets_a_small_buffer_whatever_its_frame_permits() {
        let frame = frame(&b"text ".repeat(2_000), FrameInfo::new().block_size(BlockSize::Max4MB));
        let mut decoder = Decoder::new(&frame).unwrap();
        assert_eq!(contents(&mut decoder).unwrap().len(), 10_000);
        assert!(decoder.buffer.capacity() <= GROWTH * 10_000);
    }
}
