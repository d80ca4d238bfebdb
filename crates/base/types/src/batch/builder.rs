//! Builds a batch from records. This is the hot path of a client.
//!
//! Records are encoded directly into the buffer of the batch, after a gap of 61 bytes for the header, and appending one
//! does not allocate. Compression, producer stamp and checksum are added at the end.

use bytes::{BufMut, Bytes, BytesMut};

use super::compression::{self, Compression};
use super::cursor::{VARLONG_BYTES_MAX, varlong_bytes, write_varlong};
use super::error::{BatchError, RecordProblem};
use super::header::{BatchHeader, HEADER_BYTES, ProducerStamp};
use super::valid::ValidBatch;
use crate::{LeaderEpoch, Offset, Timestamp, limits, protocol_headers};

/// An empty list of headers, with the types that [`BatchBuilder::append`] cannot infer from an empty slice.
pub const NO_HEADERS: &[(&str, Option<&[u8]>)] = &[];

/// Collects records and encodes them as one batch, with base offset 0 and no leader epoch, as a client sends it.
#[derive(Debug, Default)]
pub struct BatchBuilder {
    compression: Compression,
    /// Empty, or the gap for the header and the records so far.
    buffer: BytesMut,
    record_count: u32,
    base_timestamp: Timestamp,
    max_timestamp: Timestamp,
    producer: Option<ProducerStamp>,
    has_trusted_headers: bool,
}

impl BatchBuilder {
    /// Creates a builder for batches with this compression.
    #[must_use]
    pub fn new(compression: Compression) -> Self {
        Self { compression, ..Self::default() }
    }

    /// Like [`BatchBuilder::new`], but reserves space for `bytes` of encoded records, so that the buffer need not grow.
    #[must_use]
    pub fn with_capacity(compression: Compression, bytes: usize) -> Self {
        let mut builder = Self::new(compression);
        builder.buffer.reserve(bytes.saturating_add(HEADER_BYTES));
        builder
    }

    /// Adds a record and returns its index in the batch. A null key or value is `None`; see [`NO_HEADERS`].
    ///
    /// # Errors
    /// When the record would exceed a limit. The batch is then unchanged and can still be finished.
    pub fn append(
        &mut self,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(impl AsRef<str>, Option<impl AsRef<[u8]>>)],
    ) -> Result<u32, BatchError> {
        let index = self.record_count;
        if index as usize >= limits::BATCH_RECORDS_MAX {
            return Err(BatchError::BadRecordCount {
                count: i32::try_from(index).unwrap_or(i32::MAX).saturating_add(1),
            });
        }
        let base = if index == 0 { timestamp } else { self.base_timestamp };
        let problem = |problem| BatchError::Record { index, problem };
        let delta = timestamp.as_ms().checked_sub(base.as_ms()).ok_or_else(|| problem(RecordProblem::Timestamp))?;
        if headers.len() > limits::RECORD_HEADERS_MAX {
            return Err(problem(RecordProblem::HeaderCount { count: signed(headers.len()) }));
        }
        let body_bytes = 1
            + varlong_bytes(delta)
            + varlong_bytes(i64::from(index))
            + nullable_bytes(key)
            + nullable_bytes(value)
            + varlong_bytes(signed(headers.len()))
            + headers.iter().map(|(name, value)| header_bytes(name.as_ref(), value)).sum::<usize>();
        self.make_room(varlong_bytes(signed(body_bytes)) + body_bytes)?;

        put_varlong(&mut self.buffer, signed(body_bytes));
        self.buffer.put_u8(0);
        put_varlong(&mut self.buffer, delta);
        put_varlong(&mut self.buffer, i64::from(index));
        put_nullable(&mut self.buffer, key);
        put_nullable(&mut self.buffer, value);
        put_varlong(&mut self.buffer, signed(headers.len()));
        for (name, value) in headers {
            self.has_trusted_headers |= protocol_headers::is_trusted(name.as_ref().as_bytes());
            put_nullable(&mut self.buffer, Some(name.as_ref().as_bytes()));
            put_nullable(&mut self.buffer, value.as_ref().map(AsRef::as_ref));
        }
        self.max_timestamp = if index == 0 { timestamp } else { self.max_timestamp.max(timestamp) };
        self.base_timestamp = base;
        self.record_count += 1;
        Ok(index)
    }

    /// Checks that a record of `record_bytes` may be added, and reserves space for it.
    fn make_room(&mut self, record_bytes: usize) -> Result<(), BatchError> {
        let bytes_max = match self.compression {
            Compression::None => limits::BATCH_BYTES_MAX,
            _ => limits::BATCH_DECOMPRESSED_BYTES_MAX,
        };
        let bytes = self.encoded_bytes().saturating_add(record_bytes);
        if bytes > bytes_max {
            return Err(BatchError::TooLarge { bytes, bytes_max });
        }
        if self.buffer.is_empty() {
            self.buffer.reserve(HEADER_BYTES + record_bytes);
            self.buffer.put_bytes(0, HEADER_BYTES);
        } else {
            self.buffer.reserve(record_bytes);
        }
        Ok(())
    }

    /// Returns the number of records.
    #[must_use]
    pub const fn record_count(&self) -> u32 {
        self.record_count
    }

    /// Returns the size of the batch before compression, including the header, in bytes.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.buffer.len().max(HEADER_BYTES)
    }

    /// Makes the batch idempotent by setting its producer and the sequence of its first record. Applies to one batch
    /// only.
    pub fn set_producer(&mut self, producer: ProducerStamp) {
        self.producer = Some(producer);
    }

    /// Removes the records and the producer, and keeps the buffer.
    pub fn clear(&mut self) {
        self.buffer.clear();
        self.record_count = 0;
        self.producer = None;
        self.has_trusted_headers = false;
    }

    /// Encodes the batch.
    ///
    /// # Errors
    /// When the batch has no records or is larger than [`limits::BATCH_BYTES_MAX`], or the codec fails.
    pub fn finish(mut self) -> Result<Bytes, BatchError> {
        self.take()
    }

    /// Encodes the batch for a broker that stores it itself. Uncompressed records need no check, because
    /// [`BatchBuilder::append`] has refused whatever the check would.
    ///
    /// # Errors
    /// See [`BatchBuilder::finish`] and [`ValidBatch::check`].
    pub fn finish_valid(mut self) -> Result<ValidBatch, BatchError> {
        let bytes = self.encode()?;
        if self.compression != Compression::None {
            return ValidBatch::check(bytes, limits::BATCH_BYTES_MAX);
        }
        Ok(ValidBatch { header: BatchHeader::read(&bytes)?, bytes, has_trusted_headers: self.has_trusted_headers })
    }

    /// Encodes the batch and empties the builder, which keeps its buffer if possible and can build the next batch.
    ///
    /// # Errors
    /// See [`BatchBuilder::finish`]. The builder is empty after an error, too.
    pub fn take(&mut self) -> Result<Bytes, BatchError> {
        let result = self.encode();
        self.clear();
        result
    }

    fn encode(&mut self) -> Result<Bytes, BatchError> {
        if self.record_count == 0 {
            return Err(BatchError::Empty);
        }
        if self.compression == Compression::None {
            // The batch takes the used part of the buffer. The next batch is built in the rest, or in the whole buffer
            // once the batch was dropped.
            let mut batch = self.buffer.split();
            self.write_header(&mut batch)?;
            return Ok(batch.freeze());
        }
        let records = self.buffer.get(HEADER_BYTES..).unwrap_or_default();
        let mut batch = Vec::with_capacity(HEADER_BYTES + records.len() / 2);
        batch.resize(HEADER_BYTES, 0);
        compression::compress(self.compression, records, &mut batch)?;
        self.write_header(&mut batch)?;
        Ok(Bytes::from(batch))
    }

    fn write_header(&self, batch: &mut [u8]) -> Result<(), BatchError> {
        let too_large = BatchError::TooLarge { bytes: batch.len(), bytes_max: limits::BATCH_BYTES_MAX };
        if batch.len() > limits::BATCH_BYTES_MAX {
            return Err(too_large);
        }
        let header = BatchHeader {
            base_offset: Offset::ZERO,
            total_bytes: batch.len(),
            leader_epoch: LeaderEpoch::new(-1),
            crc: 0,
            compression: self.compression,
            log_append_time: false,
            is_transactional: false,
            is_control: false,
            has_delete_horizon: false,
            last_offset_delta: self.record_count.saturating_sub(1),
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer: self.producer,
            record_count: self.record_count,
        };
        header.write(batch).ok_or(too_large)
    }
}

/// Converts a length to the signed type of the format. Memory is far smaller than 63 bits allow.
fn signed(length: usize) -> i64 {
    i64::try_from(length).unwrap_or(i64::MAX)
}

fn nullable_bytes(value: Option<&[u8]>) -> usize {
    value.map_or(1, |value| varlong_bytes(signed(value.len())) + value.len())
}

fn header_bytes(name: &str, value: &Option<impl AsRef<[u8]>>) -> usize {
    nullable_bytes(Some(name.as_bytes())) + nullable_bytes(value.as_ref().map(AsRef::as_ref))
}

#[inline]
fn put_varlong(buffer: &mut BytesMut, value: i64) {
    let mut bytes = [0; VARLONG_BYTES_MAX];
    let length = write_varlong(value, &mut bytes);
    buffer.put_slice(bytes.get(..length).unwrap_or_default());
}

#[inline]
fn put_nullable(buffer: &mut BytesMut, value: Option<&[u8]>) {
    match value {
        None => put_varlong(buffer, -1),
        Some(value) => {
            put_varlong(buffer, signed(value.len()));
            buffer.put_slice(value);
        }
    }
}
