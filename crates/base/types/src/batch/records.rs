//! Iterates over the records of a batch, for consumers, the API for plain records and the search by timestamp.
//!
//! Keys, values and header names are slices of the batch, or of a single decompressed buffer if the batch is
//! compressed; records are not copied individually. The checksum is not verified here, but where a batch enters the
//! process.

use std::fmt;

use bytes::Bytes;

use super::compression::{self, Compression};
use super::cursor::Cursor;
use super::error::{BatchError, RecordProblem};
use super::header::{BatchHeader, HEADER_BYTES};
use super::record::RawRecord;
use super::valid::check_one_batch;
use super::view::RecordView;
use crate::{Offset, OffsetRange, Timestamp, limits};

/// A record with its offset and timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Offset of the record: the batch's base offset plus the record's delta.
    pub offset: Offset,
    /// Time at which the producer created the record, or at which a broker stored it if the batch says so.
    pub timestamp: Timestamp,
    /// Key; `None` is null, which differs from an empty key.
    pub key: Option<Bytes>,
    /// Value; `None` is null, which compaction treats as a deletion of the key.
    pub value: Option<Bytes>,
    /// Headers in their original order; names may repeat.
    pub headers: Vec<RecordHeader>,
}

/// A header of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// Name of the header.
    pub name: HeaderName,
    /// Value; `None` is null.
    pub value: Option<Bytes>,
}

/// Name of a header, as text in a slice of the batch.
///
/// The format requires UTF-8, but a produce request is not checked for it. An invalid byte is written as `\xff`, so that
/// it can be seen, and names that differ stay different.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct HeaderName(Bytes);

impl HeaderName {
    fn new(batch: &Bytes, name: &[u8]) -> Self {
        if std::str::from_utf8(name).is_ok() {
            return Self(batch.slice_ref(name));
        }
        let parts = name.utf8_chunks().flat_map(|part| part.valid().bytes().chain(part.invalid().escape_ascii()));
        Self(parts.collect())
    }

    /// Returns the name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        // Validated on creation. Validating again costs a few nanoseconds per header but avoids unsafe code.
        std::str::from_utf8(&self.0).unwrap_or_default()
    }

    /// Returns the name without validating it again, which is enough to compare or measure it.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<str> for HeaderName {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl From<String> for HeaderName {
    fn from(name: String) -> Self {
        Self(Bytes::from(name))
    }
}

impl fmt::Display for HeaderName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

impl fmt::Debug for HeaderName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.as_str())
    }
}

/// Returns an iterator over the records of `bytes`, which must be exactly one batch.
///
/// # Errors
/// When the header cannot be read, `bytes` is not exactly one batch, or its records cannot be decompressed or exceed
/// [`limits::BATCH_DECOMPRESSED_BYTES_MAX`]. The iterator reports invalid records.
pub fn records(bytes: Bytes) -> Result<Records, BatchError> {
    let header = BatchHeader::read(&bytes)?;
    check_one_batch(&bytes, header.total_bytes)?;
    let mut data = bytes.slice(HEADER_BYTES..);
    if header.compression != Compression::None {
        data = compression::decompress(header.compression, &data, limits::BATCH_DECOMPRESSED_BYTES_MAX)?.into();
    }
    Ok(Records { header, data, position: 0, taken: 0, offset_delta_next: 0, is_done: false })
}

/// Iterator over the records of one batch, in the order of their offsets. Ends after the first error.
#[derive(Clone, Debug)]
pub struct Records {
    header: BatchHeader,
    data: Bytes,
    position: usize,
    taken: u32,
    offset_delta_next: u32,
    is_done: bool,
}

impl Records {
    /// Returns the header of the batch.
    #[must_use]
    pub const fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the size of all records, after their decompression.
    #[must_use]
    pub const fn size_bytes(&self) -> usize {
        self.data.len()
    }

    /// Returns the lowest possible offset delta of the next record.
    pub(super) const fn offset_delta_next(&self) -> u32 {
        self.offset_delta_next
    }

    /// Skips a record that could not be read. Returns `false` if its length is invalid, so that the next one cannot be
    /// found.
    pub(super) fn pass_over(&mut self) -> bool {
        let mut cursor = Cursor::new(self.data.get(self.position..).unwrap_or_default());
        let length = cursor.varint().ok().and_then(|length| usize::try_from(length).ok());
        if length.and_then(|length| cursor.slice(length)).is_none() {
            return false;
        }
        self.position = self.data.len() - cursor.remaining();
        self.offset_delta_next = self.offset_delta_next.saturating_add(1);
        self.is_done = false;
        true
    }

    /// Skips the records before an offset, up to the first whose place is unclear.
    pub(super) fn skip_to(&mut self, offset: Offset) {
        let end =
            u32::try_from(offset.min(self.header.next_offset()).records_since(self.header.base_offset)).unwrap_or(0);
        let mut cursor = Cursor::new(self.data.get(self.position..).unwrap_or_default());
        while self.offset_delta_next < end && self.taken < self.header.record_count {
            let delta = RawRecord::skip(&mut cursor, self.offset_delta_next);
            let Some(delta) = delta.filter(|delta| (self.offset_delta_next..end).contains(delta)) else { return };
            self.position = self.data.len() - cursor.remaining();
            (self.taken, self.offset_delta_next) = (self.taken + 1, delta + 1);
        }
    }

    fn take(&mut self) -> Result<Record, RecordProblem> {
        let mut cursor = Cursor::new(self.data.get(self.position..).unwrap_or_default());
        let raw = RawRecord::take(&mut cursor)?;
        let offset_delta = self.offset_delta(&raw)?;
        let record = Record {
            offset: self.header.base_offset.saturating_add(u64::from(offset_delta)),
            timestamp: self.timestamp(raw.timestamp_delta)?,
            key: raw.key.map(|key| self.data.slice_ref(key)),
            value: raw.value.map(|value| self.data.slice_ref(value)),
            headers: self.headers(raw)?,
        };
        self.position = self.data.len() - cursor.remaining();
        self.offset_delta_next = offset_delta.saturating_add(1);
        Ok(record)
    }

    /// Shows the next records to a function, up to one that is invalid or outside a range.
    pub(super) fn visit_valid(&mut self, range: OffsetRange, mut visit: impl FnMut(&RecordView<'_>)) {
        let mut cursor = Cursor::new(self.data.get(self.position..).unwrap_or_default());
        let mut view = RecordView::default();
        while !self.is_done && self.taken < self.header.record_count {
            let Ok(offset_delta) = self.read_view(&mut cursor, &mut view) else { return };
            if !range.contains(view.offset) {
                return;
            }
            visit(&view);
            self.position = self.data.len() - cursor.remaining();
            self.taken += 1;
            self.offset_delta_next = offset_delta.saturating_add(1);
        }
    }

    /// Reads a record into a view, and returns its offset delta.
    #[inline]
    fn read_view<'a>(&self, cursor: &mut Cursor<'a>, view: &mut RecordView<'a>) -> Result<u32, RecordProblem> {
        let raw = RawRecord::take(cursor)?;
        let offset_delta = self.offset_delta(&raw)?;
        view.offset = self.header.base_offset.saturating_add(u64::from(offset_delta));
        view.timestamp = self.timestamp(raw.timestamp_delta)?;
        view.key = raw.key;
        view.value = raw.value;
        view.headers.clear();
        for header in raw.headers() {
            let (name, value) = header?;
            view.headers.push((std::str::from_utf8(name).unwrap_or_default(), value));
        }
        Ok(offset_delta)
    }

    /// Compaction removes records, so deltas may have gaps. They must increase and not exceed the last one.
    #[inline]
    fn offset_delta(&self, raw: &RawRecord<'_>) -> Result<u32, RecordProblem> {
        u32::try_from(raw.offset_delta)
            .ok()
            .filter(|delta| (self.offset_delta_next..=self.header.last_offset_delta).contains(delta))
            .ok_or(RecordProblem::OffsetDelta { offset_delta: raw.offset_delta })
    }

    #[inline]
    fn timestamp(&self, delta: i64) -> Result<Timestamp, RecordProblem> {
        if self.header.log_append_time {
            return Ok(self.header.max_timestamp);
        }
        let ms = self.header.base_timestamp.as_ms().checked_add(delta).ok_or(RecordProblem::Timestamp)?;
        Ok(Timestamp::from_ms(ms))
    }

    fn headers(&self, raw: RawRecord<'_>) -> Result<Vec<RecordHeader>, RecordProblem> {
        let mut headers = Vec::with_capacity(raw.header_count);
        for header in raw.headers() {
            let (name, value) = header?;
            headers.push(RecordHeader {
                name: HeaderName::new(&self.data, name),
                value: value.map(|value| self.data.slice_ref(value)),
            });
        }
        Ok(headers)
    }
}

impl Iterator for Records {
    type Item = Result<Record, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_done {
            return None;
        }
        if self.taken == self.header.record_count {
            self.is_done = true;
            let bytes = self.data.len() - self.position;
            return (bytes > 0).then_some(Err(BatchError::TrailingRecordBytes { bytes }));
        }
        let index = self.taken;
        self.taken += 1;
        let record = self.take().map_err(|problem| BatchError::Record { index, problem });
        self.is_done = record.is_err();
        Some(record)
    }
}

impl std::iter::FusedIterator for Records {}
