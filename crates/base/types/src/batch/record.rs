//! Parser for one record of a batch. Both the check and the iteration use it.
//!
//! ```text
//! length | attributes | timestamp delta | offset delta | key | value | header count | { name, value } …
//! ```
//! It returns slices of the batch and never allocates. Invariant: every slice lies within the record's own length.

use super::cursor::Cursor;
use super::error::RecordProblem;
use crate::{limits, protocol_headers};

/// A record with its key and value as slices of the batch. Its headers are not parsed yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawRecord<'a> {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) header_count: usize,
    headers: Cursor<'a>,
}

/// A record of which only the fields before its key are parsed.
struct RecordStart<'a> {
    timestamp_delta: i64,
    offset_delta: i32,
    body: Cursor<'a>,
}

impl<'a> RecordStart<'a> {
    #[inline(always)]
    fn take(records: &mut Cursor<'a>) -> Result<Self, RecordProblem> {
        let length = records.varint()?;
        let length = usize::try_from(length).map_err(|_| RecordProblem::NegativeLength { length })?;
        let mut body = Cursor::new(records.slice(length).ok_or(RecordProblem::Truncated)?);
        // The attributes of a record have no meaning. Like Kafka, ignore them.
        let [_attributes] = body.array().ok_or(RecordProblem::Truncated)?;
        let timestamp_delta = body.varlong()?;
        let offset_delta = body.varint()?;
        Ok(Self { timestamp_delta, offset_delta, body })
    }
}

impl<'a> RawRecord<'a> {
    /// Skips the next record, and returns its offset delta; `None` if its place is unclear.
    ///
    /// A record with the `expected` delta has that place even if it is invalid, so the rest of it is not parsed.
    #[inline]
    pub(super) fn skip(records: &mut Cursor<'a>, expected: u32) -> Option<u32> {
        let mut whole = *records;
        let delta = u32::try_from(RecordStart::take(records).ok()?.offset_delta).ok()?;
        (delta == expected || Self::take(&mut whole).is_ok()).then_some(delta)
    }

    /// Takes the next record from `records`.
    #[inline]
    pub(super) fn take(records: &mut Cursor<'a>) -> Result<Self, RecordProblem> {
        let RecordStart { timestamp_delta, offset_delta, mut body } = RecordStart::take(records)?;
        let key = body.nullable()?;
        let value = body.nullable()?;
        let count = body.varint()?;
        let header_count = usize::try_from(count)
            .ok()
            .filter(|&count| count <= limits::RECORD_HEADERS_MAX)
            .ok_or(RecordProblem::HeaderCount { count: i64::from(count) })?;
        // A header takes at least two bytes. Check the count before any memory is reserved for it.
        if header_count > body.remaining() / 2 {
            return Err(RecordProblem::Truncated);
        }
        Ok(Self { timestamp_delta, offset_delta, key, value, header_count, headers: body })
    }

    /// Returns the headers in order. If data follows the last header, the last item is an error.
    #[inline]
    pub(super) fn headers(self) -> RawHeaders<'a> {
        RawHeaders { left: self.header_count, rest: self.headers, is_done: false }
    }

    /// Checks that all headers can be parsed, and returns whether a front relies on one of them.
    #[inline]
    pub(super) fn check_headers(self) -> Result<bool, RecordProblem> {
        self.headers().try_fold(false, |found, header| Ok(found | protocol_headers::is_trusted(header?.0)))
    }
}

/// Iterator over the headers of one record. Ends after the first error.
pub(super) struct RawHeaders<'a> {
    left: usize,
    rest: Cursor<'a>,
    is_done: bool,
}

/// Name and value of a header.
pub(super) type RawHeader<'a> = (&'a [u8], Option<&'a [u8]>);

impl<'a> RawHeaders<'a> {
    fn take(&mut self) -> Result<RawHeader<'a>, RecordProblem> {
        let name = self.rest.nullable()?.ok_or(RecordProblem::HeaderName)?;
        Ok((name, self.rest.nullable()?))
    }
}

impl<'a> Iterator for RawHeaders<'a> {
    type Item = Result<RawHeader<'a>, RecordProblem>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.is_done {
            return None;
        }
        if let Some(left) = self.left.checked_sub(1) {
            self.left = left;
            let header = self.take();
            self.is_done = header.is_err();
            return Some(header);
        }
        self.is_done = true;
        match self.rest.remaining() {
            0 => None,
            bytes => Some(Err(RecordProblem::TrailingBytes { bytes })),
        }
    }
}
