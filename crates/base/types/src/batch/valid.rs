//! Checks of a broker before it stores a batch from a client.
//!
//! Size and format are checked first, then the checksum, and only then the other header fields. So damage in transit is
//! reported as damage and not as an invalid field.

use bytes::{Bytes, BytesMut};

use super::compressed::check_compressed;
use super::compression::Compression;
use super::crc;
use super::cursor::Cursor;
use super::error::{BatchError, RecordProblem};
use super::header::{self, BatchHeader, HEADER_BYTES, ProducerStamp};
use super::record::RawRecord;
use crate::{Timestamp, limits};

/// A batch from a client that has passed every check of a broker. Its bytes are copied only to correct the header.
///
/// Its records were decompressed if necessary and checked: their number, lengths and offset deltas match the header,
/// and none exceeds a limit of the readers. `max_timestamp` is that of the newest record.
#[derive(Clone, Debug)]
pub struct ValidBatch {
    pub(super) header: BatchHeader,
    pub(super) bytes: Bytes,
    pub(super) has_trusted_headers: bool,
}

/// A batch that has passed all checks except those of its records.
///
/// For callers that decide when to spend the time for decompressing. Others use [`ValidBatch::check`].
#[derive(Clone, Debug)]
pub struct PackedBatch {
    batch: ValidBatch,
    record_bytes_max: usize,
}

impl PackedBatch {
    /// Runs the first part of [`ValidBatch::check`], without the records.
    ///
    /// # Errors
    /// The first check that fails; see [`BatchError`]. Allocates no memory.
    pub fn check(bytes: Bytes, bytes_max: usize) -> Result<Self, BatchError> {
        check_size(&bytes, bytes_max.min(limits::BATCH_BYTES_MAX))?;
        check_checksum(&bytes)?;
        let header = BatchHeader::read(&bytes)?;
        check_client_rules(&header)?;
        let record_bytes_max = match bytes_max <= limits::BATCH_BYTES_COMPATIBLE {
            true => limits::RECORD_BYTES_COMPATIBLE,
            false => limits::RECORD_BYTES_MAX,
        };
        Ok(Self { batch: ValidBatch { header, bytes, has_trusted_headers: false }, record_bytes_max })
    }

    /// Returns the header.
    #[must_use]
    pub const fn header(&self) -> &BatchHeader {
        &self.batch.header
    }

    /// Checks the records if they have at most `bytes_max` bytes when decompressed; returns `None` if they have more.
    /// Uncompressed records are always checked.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn open_small(&self, bytes_max: usize) -> Result<Option<ValidBatch>, BatchError> {
        let bytes_max = bytes_max.min(limits::BATCH_DECOMPRESSED_BYTES_MAX);
        match self.check_records(bytes_max) {
            Err(BatchError::DecompressedTooLarge { .. }) if bytes_max < limits::BATCH_DECOMPRESSED_BYTES_MAX => {
                Ok(None)
            }
            checked => Ok(Some(self.batch.clone().completed(checked?))),
        }
    }

    /// Checks the records, regardless of their size.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn open(self) -> Result<ValidBatch, BatchError> {
        let seen = self.check_records(limits::BATCH_DECOMPRESSED_BYTES_MAX)?;
        Ok(self.batch.completed(seen))
    }

    fn check_records(&self, decompressed_bytes_max: usize) -> Result<Seen, BatchError> {
        self.batch.check_records(decompressed_bytes_max, self.record_bytes_max)
    }
}

impl ValidBatch {
    /// Checks that `bytes` is exactly one batch that a client may produce, with at most `bytes_max` bytes (and never
    /// more than [`limits::BATCH_BYTES_MAX`]).
    ///
    /// # Errors
    /// The first check that fails; see [`BatchError`].
    pub fn check(bytes: Bytes, bytes_max: usize) -> Result<Self, BatchError> {
        PackedBatch::check(bytes, bytes_max)?.open()
    }

    /// Returns the batch if it has at most `bytes_max` bytes.
    ///
    /// # Errors
    /// [`BatchError::TooLarge`] if it has more.
    pub fn within(self, bytes_max: usize) -> Result<Self, BatchError> {
        check_size(&self.bytes, bytes_max).map(|()| self)
    }

    /// Returns the header.
    #[must_use]
    pub const fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the whole batch.
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns whether a record has one of the [`protocol_headers`](crate::protocol_headers).
    #[must_use]
    pub const fn has_trusted_headers(&self) -> bool {
        self.has_trusted_headers
    }

    /// Sets the timestamp of all records to `now`, the time at which the broker received them (Kafka's
    /// `LogAppendTime`). Copies the batch, because the checksum covers the timestamps.
    #[must_use]
    pub fn stamped(self, now: Timestamp) -> Self {
        let header = BatchHeader { log_append_time: true, max_timestamp: now, ..self.header };
        self.with_header(header)
    }

    /// Returns a copy of the batch in which the timestamp of each record is later by `ms`.
    #[must_use]
    pub fn later_by(self, ms: u64) -> Self {
        let base_timestamp = self.header.base_timestamp.plus_ms(ms);
        let max_timestamp = self.header.max_timestamp.plus_ms(ms);
        let header = BatchHeader { base_timestamp, max_timestamp, ..self.header };
        self.with_header(header)
    }

    /// Returns a copy of the batch as a part of a producer's transaction.
    #[must_use]
    pub fn in_transaction(self, producer: ProducerStamp) -> Self {
        let header = BatchHeader { is_transactional: true, producer: Some(producer), ..self.header };
        self.with_header(header)
    }

    /// Corrects `max_timestamp`, as Kafka does. Some producers leave it at -1, and retention and searches rely on it.
    fn completed(self, Seen { has_trusted_headers, newest, .. }: Seen) -> Self {
        let (header, batch) = (self.header, Self { has_trusted_headers, ..self });
        match newest.filter(|newest| *newest != header.max_timestamp) {
            Some(max_timestamp) => batch.with_header(BatchHeader { max_timestamp, ..header }),
            None => batch,
        }
    }

    pub(super) fn check_records(
        &self,
        decompressed_bytes_max: usize,
        record_bytes_max: usize,
    ) -> Result<Seen, BatchError> {
        match self.header.compression {
            Compression::None => check_records(&self.header, self.bytes.get(HEADER_BYTES..).unwrap_or_default()),
            _ => check_compressed(&self.header, &self.bytes, decompressed_bytes_max, record_bytes_max),
        }
    }

    pub(super) fn with_header(self, header: BatchHeader) -> Self {
        let mut bytes = BytesMut::from(&*self.bytes);
        // The header was read from a batch of this size, so it fits.
        if header.write(&mut bytes).is_none() {
            return self;
        }
        Self {
            header: BatchHeader { crc: crc::stored(&bytes).unwrap_or_default(), ..header },
            bytes: bytes.freeze(),
            ..self
        }
    }

    /// Returns the whole batch as plain bytes.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }
}

pub(super) fn check_size(bytes: &Bytes, bytes_max: usize) -> Result<(), BatchError> {
    if bytes.len() > bytes_max {
        return Err(BatchError::TooLarge { bytes: bytes.len(), bytes_max });
    }
    check_one_batch(bytes, header::read_total_bytes(bytes)?)
}

/// Checks that `bytes` is exactly one batch of `total_bytes`.
pub(super) fn check_one_batch(bytes: &Bytes, total_bytes: usize) -> Result<(), BatchError> {
    match bytes.len().checked_sub(total_bytes) {
        None => Err(BatchError::Truncated { bytes: bytes.len(), bytes_needed: total_bytes }),
        Some(0) => Ok(()),
        Some(bytes) => Err(BatchError::TrailingBytes { bytes }),
    }
}

pub(super) fn check_checksum(bytes: &Bytes) -> Result<(), BatchError> {
    // Both are missing only from a batch without a whole header, which was refused before.
    let (stored, computed) = crc::checksums(bytes).unwrap_or_default();
    if stored == computed { Ok(()) } else { Err(BatchError::WrongChecksum { stored, computed }) }
}

fn check_client_rules(header: &BatchHeader) -> Result<(), BatchError> {
    if header.is_control {
        return Err(BatchError::Control);
    }
    if header.log_append_time {
        return Err(BatchError::LogAppendTime);
    }
    if header.is_transactional && header.producer.is_none() {
        return Err(BatchError::Transactional);
    }
    if header.has_delete_horizon {
        return Err(BatchError::ReservedAttributes { attributes: header.attributes() });
    }
    // Both values were read from signed fields, so the conversions succeed.
    let count = i32::try_from(header.record_count).unwrap_or(i32::MAX);
    if count == 0 || header.record_count as usize > limits::BATCH_RECORDS_MAX {
        return Err(BatchError::BadRecordCount { count });
    }
    if header.last_offset_delta != header.record_count - 1 {
        let last_offset_delta = i32::try_from(header.last_offset_delta).unwrap_or(i32::MAX);
        return Err(BatchError::BadLastOffsetDelta { last_offset_delta, count });
    }
    Ok(())
}

/// What the records of a batch have shown so far.
#[derive(Clone, Copy, Default)]
pub(super) struct Seen {
    pub(super) has_trusted_headers: bool,
    newest: Option<Timestamp>,
    /// The smallest offset delta that the next record may have.
    least_delta: u32,
}

fn check_records(header: &BatchHeader, records: &[u8]) -> Result<Seen, BatchError> {
    let (mut cursor, mut seen) = (Cursor::new(records), Seen::default());
    for index in 0..header.record_count {
        check_record(header, index, &mut seen, &mut cursor).map_err(|problem| BatchError::Record { index, problem })?;
    }
    match cursor.remaining() {
        0 => Ok(seen),
        bytes => Err(BatchError::TrailingRecordBytes { bytes }),
    }
}

/// Offset deltas ascend and leave room for the later records, so in a batch that is not compacted each is the index of
/// its record.
#[inline]
pub(super) fn check_record(
    header: &BatchHeader,
    index: u32,
    seen: &mut Seen,
    cursor: &mut Cursor<'_>,
) -> Result<(), RecordProblem> {
    let record = RawRecord::take(cursor)?;
    let greatest_delta = header.last_offset_delta.saturating_sub(header.record_count - 1 - index);
    match u32::try_from(record.offset_delta) {
        Ok(delta) if (seen.least_delta..=greatest_delta).contains(&delta) => seen.least_delta = delta + 1,
        _ => return Err(RecordProblem::OffsetDelta { offset_delta: record.offset_delta }),
    }
    let time = header.base_timestamp.as_ms().checked_add(record.timestamp_delta).ok_or(RecordProblem::Timestamp)?;
    seen.newest = seen.newest.max(Some(Timestamp::from_ms(time)));
    seen.has_trusted_headers |= record.check_headers()?;
    Ok(())
}
