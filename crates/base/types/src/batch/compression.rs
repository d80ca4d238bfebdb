//! The supported codecs of a batch, in the framings of Kafka's clients.
//!
//! | codec | framing |
//! |---|---|
//! | gzip | RFC 1952, one or more members |
//! | snappy | the stream of blocks of the Java library (`xerial`), which is also written, or librdkafka's raw block |
//! | lz4 | the LZ4 frame format, independent blocks |
//! | zstd | RFC 8878 frames |
//!
//! Invariant: the decompressed output never exceeds the given limit, whatever size the input claims.

mod lz4;
mod snappy;

use std::io::{self, ErrorKind, Read, Write};
use std::str::FromStr;

use super::error::BatchError;
use crate::names;

/// Compression of the records of a batch. The numbers are those in a batch's attributes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Compression {
    /// No compression.
    #[default]
    None = 0,
    /// gzip.
    Gzip = 1,
    /// Snappy.
    Snappy = 2,
    /// LZ4.
    Lz4 = 3,
    /// Zstandard.
    Zstd = 4,
}

names! { Compression { None = "none", Gzip = "gzip", Snappy = "snappy", Lz4 = "lz4", Zstd = "zstd" } }

/// Default level of zstd; higher levels cost much time and save few bytes.
const ZSTD_LEVEL: i32 = 3;

impl Compression {
    /// Returns the codec with this number in a batch's attributes.
    pub(super) fn from_codec(codec: u8) -> Result<Self, BatchError> {
        Self::ALL.get(usize::from(codec)).copied().ok_or(BatchError::UnknownCompression { codec })
    }
}

impl FromStr for Compression {
    type Err = UnknownCompressionName;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::from_name(name).ok_or_else(|| UnknownCompressionName(name.to_owned()))
    }
}

/// Error for a text that is not the name of a codec.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown compression {0:?}; use none, gzip, snappy, lz4 or zstd")]
pub struct UnknownCompressionName(pub String);

/// Compresses `records` and appends them to `out`.
pub(super) fn compress(compression: Compression, records: &[u8], out: &mut Vec<u8>) -> Result<(), BatchError> {
    let result = match compression {
        Compression::None => out.write_all(records),
        Compression::Gzip => {
            let mut encoder = flate2::write::GzEncoder::new(out, flate2::Compression::default());
            encoder.write_all(records).and_then(|()| encoder.finish().map(|_| ()))
        }
        Compression::Snappy => snappy::compress(records, out),
        Compression::Lz4 => lz4::compress(records, out),
        Compression::Zstd => compress_zstd(records, out),
    };
    result.map_err(|error| BatchError::Compress { compression, reason: error.to_string() })
}

fn compress_zstd(records: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let mut encoder = zstd::stream::write::Encoder::new(out, ZSTD_LEVEL)?;
    // With the size in the frame, a reader can allocate its buffer once and use a window of matching size.
    encoder.set_pledged_src_size(Some(records.len() as u64))?;
    encoder.include_contentsize(true)?;
    encoder.write_all(records)?;
    encoder.finish().map(|_| ())
}

/// Decompresses `compressed`, whose contents may have at most `bytes_max` bytes.
pub(super) fn decompress(compression: Compression, compressed: &[u8], bytes_max: usize) -> Result<Vec<u8>, BatchError> {
    let result = match compression {
        // The blocks of these codecs can be decompressed directly into the output.
        Compression::Lz4 => lz4::decompress(compressed, bytes_max),
        Compression::Snappy => snappy::decompress(compressed, bytes_max),
        _ => decoder(compression, compressed).and_then(|read| read_bounded(read, bytes_max)),
    };
    result.map_err(|error| decompress_error(&error, compression, bytes_max))
}

/// Converts the error of a codec. [`ErrorKind::FileTooLarge`] means that the contents have more than `bytes_max` bytes.
pub(super) fn decompress_error(error: &io::Error, compression: Compression, bytes_max: usize) -> BatchError {
    match error.kind() {
        ErrorKind::FileTooLarge => BatchError::DecompressedTooLarge { bytes_max },
        _ => BatchError::Decompress { compression, reason: error.to_string() },
    }
}

/// Returns a reader that decompresses `compressed` incrementally.
pub(super) fn decoder(compression: Compression, compressed: &[u8]) -> io::Result<Box<dyn Read + '_>> {
    Ok(match compression {
        Compression::None => Box::new(compressed),
        Compression::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(compressed)),
        Compression::Snappy => Box::new(snappy::Decoder::new(compressed)),
        Compression::Lz4 => lz4::decoder(compressed),
        Compression::Zstd => Box::new(zstd::stream::read::Decoder::with_buffer(compressed)?),
    })
}

/// Reads all data from `reader`, which may have at most `bytes_max` bytes. The buffer grows with the actual data, so a
/// small frame that claims a large size uses little memory.
fn read_bounded(mut reader: impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    reader.by_ref().take(bytes_max as u64).read_to_end(&mut out)?;
    // Read the extra byte separately, so that the buffer does not double for it.
    if out.len() == bytes_max && reader.read(&mut [0])? > 0 {
        return Err(ErrorKind::FileTooLarge.into());
    }
    Ok(out)
}

#[cfg(test)]
mod tests;
