//! Snappy compression of a batch: a stream of blocks as in Kafka's Java client, or one raw block as in librdkafka.
//!
//! ```text
//! 82 'SNAPPY' 00 | version i32 = 1 | oldest version that can read it i32 = 1 | { block length i32 | raw block } …
//! ```
//! A stream may repeat the 16 bytes of the head before any block.

use std::io::{self, ErrorKind, Read};

use crate::limits;

const MAGIC: [u8; 8] = *b"\x82SNAPPY\x00";
const HEAD: [u8; 16] = *b"\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01";

/// Uncompressed size of a block, as in the Java library.
const BLOCK_BYTES: usize = 32 * 1024;

/// Upper limit of the compression ratio: the most efficient snappy element copies 64 bytes and takes 3.
const RATIO_MAX: usize = 22;

pub(super) fn compress(records: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let mut encoder = snap::raw::Encoder::new();
    let mut block = vec![0; snap::raw::max_compress_len(BLOCK_BYTES)];
    out.extend_from_slice(&HEAD);
    for chunk in records.chunks(BLOCK_BYTES) {
        let length = encoder.compress(chunk, &mut block)?;
        let field = u32::try_from(length).map_err(io::Error::other)?;
        out.extend_from_slice(&field.to_be_bytes());
        out.extend_from_slice(block.get(..length).unwrap_or_default());
    }
    Ok(())
}

pub(super) fn decompress(compressed: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let (mut out, mut blocks) = (Vec::new(), Blocks::new(compressed));
    while let Some(block) = blocks.next()? {
        append_block(block, bytes_max, &mut out)?;
    }
    Ok(out)
}

/// Iterator over the raw blocks of a batch in either framing.
struct Blocks<'a> {
    rest: &'a [u8],
    is_stream: bool,
}

impl<'a> Blocks<'a> {
    fn new(compressed: &'a [u8]) -> Self {
        Self { rest: compressed, is_stream: compressed.starts_with(&MAGIC) }
    }

    fn next(&mut self) -> io::Result<Option<&'a [u8]>> {
        if !self.is_stream {
            // An empty input counts as one block, so that decompressing it reports the damage.
            self.is_stream = true;
            return Ok(Some(std::mem::take(&mut self.rest)));
        }
        while self.rest.starts_with(&MAGIC) {
            // Ignore the version numbers; the Java reader only checks that they are at least 1.
            self.rest = self.rest.get(HEAD.len()..).ok_or_else(|| io::Error::other("the header is truncated"))?;
        }
        if self.rest.is_empty() {
            return Ok(None);
        }
        let (length, after) =
            self.rest.split_first_chunk().ok_or_else(|| io::Error::other("a block's length is truncated"))?;
        let length =
            usize::try_from(u32::from_be_bytes(*length)).map_err(|_| io::Error::other("a block is too long"))?;
        let (block, after) = after.split_at_checked(length).ok_or_else(|| io::Error::other("a block is truncated"))?;
        self.rest = after;
        Ok(Some(block))
    }
}

/// Reader that decompresses block by block.
pub(super) struct Decoder<'a> {
    blocks: Blocks<'a>,
    /// Current block, decompressed, and the position in it.
    block: Vec<u8>,
    position: usize,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> Self {
        Self { blocks: Blocks::new(compressed), block: Vec::new(), position: 0 }
    }
}

impl Read for Decoder<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.block.len() {
            let Some(block) = self.blocks.next()? else { return Ok(0) };
            self.block.clear();
            self.position = 0;
            append_block(block, limits::BATCH_DECOMPRESSED_BYTES_MAX, &mut self.block)?;
        }
        let read = self.block.get(self.position..).unwrap_or_default().read(buffer)?;
        self.position += read;
        Ok(read)
    }
}

/// Decompresses one raw block and appends it to `out`. Checks the size that the block claims against the size of its
/// data before allocating.
fn append_block(block: &[u8], bytes_max: usize, out: &mut Vec<u8>) -> io::Result<()> {
    let length = snap::raw::decompress_len(block).map_err(io::Error::other)?;
    let start = out.len();
    let end = start.checked_add(length).filter(|&end| end <= bytes_max).ok_or(ErrorKind::FileTooLarge)?;
    if length > block.len().saturating_mul(RATIO_MAX) {
        return Err(io::Error::other("a block claims to be larger than its data allows"));
    }
    out.resize(end, 0);
    let target = out.get_mut(start..).unwrap_or_default();
    let written = snap::raw::Decoder::new().decompress(block, target).map_err(io::Error::other)?;
    out.truncate(start + written);
    Ok(())
}
