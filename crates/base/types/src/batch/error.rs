//! Errors for invalid batches. Each cause has its own variant with the relevant values.

use super::compression::Compression;
use super::header::HEADER_BYTES;
use crate::ErrorCode;
use crate::limits;

/// Reason why bytes are not a valid batch, or why records cannot be encoded as one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The batch has no bytes or no records.
    #[error("the batch is empty; send at least one record")]
    Empty,
    /// The batch is larger than the limit.
    #[error(
        "batch of {bytes} bytes exceeds the limit of {bytes_max} bytes; send fewer or smaller records (the topic \
         setting max.message.bytes allows up to {})",
        limits::BATCH_BYTES_MAX
    )]
    TooLarge {
        /// Size of the batch in bytes.
        bytes: usize,
        /// Maximum size in bytes.
        bytes_max: usize,
    },
    /// The data ends before the batch does.
    #[error("the batch ends after {bytes} of {bytes_needed} bytes")]
    Truncated {
        /// Available bytes.
        bytes: usize,
        /// Size of the batch according to its header, or the size of a header.
        bytes_needed: usize,
    },
    /// Other data follows the batch.
    #[error("{bytes} bytes follow the batch; send exactly one batch at a time")]
    TrailingBytes {
        /// Number of bytes that follow.
        bytes: usize,
    },
    /// The length field is negative or too small for a header.
    #[error("the batch's length field says {length}, but its header alone needs {}", HEADER_BYTES - 12)]
    BadLength {
        /// Value of the length field, which counts the bytes after itself.
        length: i32,
    },
    /// The batch does not have format 2.
    #[error("the batch has format (magic) {magic}, only 2 is accepted")]
    UnknownMagic {
        /// Value of the format byte.
        magic: i8,
    },
    /// The checksum does not match.
    #[error("the batch's CRC-32C is {computed:#010x}, its header says {stored:#010x}: it was damaged in transit")]
    WrongChecksum {
        /// Checksum in the header.
        stored: u32,
        /// Checksum of the received bytes.
        computed: u32,
    },
    /// The codec number is unknown.
    #[error(
        "the batch is compressed with codec {codec}; the supported codecs are 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd"
    )]
    UnknownCompression {
        /// Codec number from bits 0 to 2 of the attributes.
        codec: u8,
    },
    /// Unsupported attribute bits are set.
    #[error("the batch's attributes {attributes:#06x} set unsupported bits (6 to 15)")]
    ReservedAttributes {
        /// Value of the attributes.
        attributes: u16,
    },
    /// A client sent a control batch.
    #[error("a control batch (attribute bit 5) may not be produced by a client")]
    Control,
    /// A client sent a transactional batch outside a transaction.
    #[error("a transactional batch (attribute bit 4) needs a producer id, and a transactional id in its request")]
    Transactional,
    /// A client used the timestamp type that is reserved for brokers.
    #[error("a client may not set the timestamp type to log-append time (attribute bit 3)")]
    LogAppendTime,
    /// The base offset is negative, or so large that the last record would exceed the maximum offset.
    #[error("the batch's base offset {base_offset} leaves no room for its records; send 0")]
    BadBaseOffset {
        /// Value of the base offset.
        base_offset: i64,
    },
    /// The number of records is 0, negative or above the limit.
    #[error("the batch's record count must be between 1 and {}, not {count}", limits::BATCH_RECORDS_MAX)]
    BadRecordCount {
        /// Number of records according to the header.
        count: i32,
    },
    /// The last offset delta is negative or does not match the number of records.
    #[error("the batch's last offset delta is {last_offset_delta}, but its header counts {count} records")]
    BadLastOffsetDelta {
        /// Value of the last offset delta.
        last_offset_delta: i32,
        /// Number of records according to the header.
        count: i32,
    },
    /// Producer id, epoch and sequence are inconsistent.
    #[error(
        "the batch's producer id {id}, epoch {epoch} and sequence {sequence} are inconsistent: \
         the id must be -1 (none), or all three must be 0 or more"
    )]
    BadProducer {
        /// Producer id.
        id: i64,
        /// Producer epoch.
        epoch: i16,
        /// First sequence.
        sequence: i32,
    },
    /// One of the records is invalid.
    #[error("record {index} of the batch is malformed: {problem}")]
    Record {
        /// Index of the record, counted from 0.
        index: u32,
        /// Problem with the record.
        problem: RecordProblem,
    },
    /// Other data follows the last record.
    #[error("{bytes} bytes follow the last record that the batch's header counts")]
    TrailingRecordBytes {
        /// Number of bytes that follow.
        bytes: usize,
    },
    /// The compressed data is damaged.
    #[error("the batch's records cannot be decompressed with {compression}: {reason}")]
    Decompress {
        /// The codec.
        compression: Compression,
        /// Error text of the codec.
        reason: String,
    },
    /// The decompressed records exceed the limit.
    #[error("the batch's records decompress to more than {bytes_max} bytes")]
    DecompressedTooLarge {
        /// Maximum size in bytes.
        bytes_max: usize,
    },
    /// The codec failed to compress the records.
    #[error("the batch's records cannot be compressed with {compression}: {reason}")]
    Compress {
        /// The codec.
        compression: Compression,
        /// Error text of the codec.
        reason: String,
    },
}

impl BatchError {
    /// Returns the stable error code that the server sends to clients.
    #[must_use]
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::TooLarge { .. }
            | Self::DecompressedTooLarge { .. }
            | Self::Record { problem: RecordProblem::TooLarge { .. }, .. } => ErrorCode::BatchTooLarge,
            Self::WrongChecksum { .. } | Self::Decompress { .. } => ErrorCode::CorruptBatch,
            Self::UnknownCompression { .. } => ErrorCode::UnsupportedCompression,
            Self::Transactional => ErrorCode::Unsupported,
            Self::Compress { .. } => ErrorCode::Internal,
            _ => ErrorCode::InvalidBatch,
        }
    }
}

/// Reason why a record is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecordProblem {
    /// A length or the number of headers exceeds the available bytes.
    #[error("it is shorter than its lengths say")]
    Truncated,
    /// An integer has too many bytes, or exceeds its type.
    #[error("it contains an integer that is too long")]
    VarintTooLong,
    /// A length is negative and does not mean null.
    #[error("it contains the invalid length {length}")]
    NegativeLength {
        /// Value of the length.
        length: i32,
    },
    /// The record does not fit into a message to a reader.
    #[error("its {bytes} bytes exceed the limit of {bytes_max} bytes")]
    TooLarge {
        /// Size of the record in bytes.
        bytes: usize,
        /// Maximum size in bytes.
        bytes_max: usize,
    },
    /// Other data follows the last header.
    #[error("its length leaves {bytes} bytes after its last header")]
    TrailingBytes {
        /// Number of bytes that follow.
        bytes: usize,
    },
    /// The offset delta is not the expected one.
    #[error("its offset delta is {offset_delta}")]
    OffsetDelta {
        /// Value of the offset delta.
        offset_delta: i32,
    },
    /// The timestamp or its delta exceeds 64 bits.
    #[error("the difference between its timestamp and the batch's first one is too large")]
    Timestamp,
    /// The number of headers is negative or above the limit.
    #[error("its header count must be between 0 and {}, not {count}", limits::RECORD_HEADERS_MAX)]
    HeaderCount {
        /// Number of headers.
        count: i64,
    },
    /// A header has no name.
    #[error("one of its headers has no name")]
    HeaderName,
}
