//! The record batch: Kafka's record format 2, used between client, disk and client without conversion. See
//! `docs/internals/format.md`.
//!
//! Owns: reading, checking, building and iterating batches, their checksum, and the supported codecs.
//!
//! Never: decides where a batch is stored. The broker stores the bytes as received. Only [`stamp`] changes any of them,
//! and only the first 16, which the checksum does not cover.
//!
//! ```text
//!   0        8        12       16   17    21                                        61
//!   | base   | length | leader | 2  | CRC | attributes, deltas, times, producer, n  | records
//!   |  set by the broker, [`stamp`]  |     |<------------- covered by CRC-32C ------------------->
//! ```
//!
//! Invariants:
//! - Every length, count and delta in a batch is checked against the available bytes before it is used. No memory is
//!   allocated because of such a value alone, and no input causes a panic.
//! - A [`ValidBatch`] has passed every check of a broker. Code that holds one need not check it again.

mod builder;
mod compressed;
mod compression;
mod copied;
mod crc;
mod cursor;
mod each;
mod error;
mod gap;
mod header;
mod marker;
mod record;
mod records;
mod retain;
mod valid;
mod view;

pub use builder::{BatchBuilder, NO_HEADERS};
pub use compression::{Compression, UnknownCompressionName};
pub use copied::{Absent, has_counted_holes};
pub use crc::verify_crc;
pub use each::{EachRecord, each_record};
pub use error::{BatchError, RecordProblem};
pub use gap::gap;
pub use header::{BatchHeader, HEADER_BYTES, ProducerStamp, stamp};
pub use marker::{Marker, is_abort_marker, marker_without_producer};
pub use records::{HeaderName, Record, RecordHeader, Records, records};
pub use retain::{RecordKey, each_key, empty_batch, retain};
pub use valid::{PackedBatch, ValidBatch};
pub use view::RecordView;

#[cfg(test)]
mod tests;
