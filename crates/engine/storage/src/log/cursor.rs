//! Cursor over the frames in a segment's map.
//!
//! Owns: the checks that a frame must pass before it is served. Never: reads beyond the given end, or reads the
//! records of a plausible frame again that was already verified.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::batch::{self, BatchHeader};
use highwater_types::{EntryId, LogIndex, Offset, Timestamp};

use super::error::{Corrupt, CorruptCause, ReadError};
use super::index::Point;
use super::segment::Segment;
use crate::disk::FileView;
use crate::entry::{Entry, EntryKind};
use crate::frame::{FRAME_HEADER_BYTES, FrameError, FrameHeader};
use crate::joined::Joined;

/// A frame that a cursor has read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    pub(super) header: FrameHeader,
    /// Position of the frame in the segment.
    pub(super) position: u64,
    /// Offset of its first record, or of the next record if it has none.
    pub(super) base_offset: Offset,
    /// End of the run, if the frame stands for joined entries.
    pub(super) joined: Option<Joined>,
}

impl Frame {
    /// Returns the last entry that the frame stands for.
    pub(super) fn last(&self) -> EntryId {
        self.joined.map_or(self.header.id, |joined| EntryId { index: joined.last, ..self.header.id })
    }

    pub(super) fn end(&self) -> u64 {
        self.position + self.header.aligned_bytes()
    }

    pub(super) fn next_offset(&self) -> Offset {
        self.base_offset.saturating_add(u64::from(self.header.record_count))
    }
}

/// A position between two frames of a segment.
pub(super) struct Cursor<'segment> {
    segment: &'segment Segment,
    view: Arc<dyn FileView>,
    /// The bytes from `start` to `end` of the segment.
    bytes: Bytes,
    start: u64,
    end: u64,
    position: u64,
    /// Expected index of the next frame.
    index: LogIndex,
    offset: Offset,
}

impl<'segment> Cursor<'segment> {
    /// Starts at an indexed frame and ends at `end`, which must have been published.
    pub(super) fn at(segment: &'segment Segment, point: Point, end: u64) -> Result<Self, ReadError> {
        let start = point.position.min(end);
        let view = segment.view()?;
        let bytes = view.slice(start..end);
        Ok(Self { segment, view, bytes, start, end, position: start, index: point.index, offset: point.offset })
    }

    /// Starts at the first frame and ends at `end`.
    pub(super) fn first(segment: &'segment Segment, end: u64) -> Result<Self, ReadError> {
        Self::at(segment, segment.first_point(), end)
    }

    fn corrupt(&self, cause: CorruptCause) -> ReadError {
        Corrupt::new(&self.segment.path, self.position, cause).into()
    }

    fn within(&self, position: u64, length: u64) -> Option<Bytes> {
        let from = usize::try_from(position.checked_sub(self.start)?).ok()?;
        let to = from.checked_add(usize::try_from(length).ok()?)?;
        (to <= self.bytes.len()).then(|| self.bytes.slice(from..to))
    }

    /// Returns whether the next frame, which begins `rest`, can be served without verifying it. The disk may have damaged
    /// even a trusted frame. The checksum of its batch shows that to a reader, but it does not cover the offsets, and no
    /// reader checks a batch that is skipped.
    fn needs_no_checksum(&self, frame: &FrameHeader, rest: &[u8]) -> bool {
        if !self.segment.is_trusted(self.position, self.position + frame.aligned_bytes()) {
            return false;
        }
        if frame.kind != EntryKind::Data {
            return frame.record_count == 0;
        }
        BatchHeader::read(rest.get(FRAME_HEADER_BYTES..).unwrap_or_default()).is_ok_and(|batch| {
            let is_in_place = batch.base_offset == self.offset && batch.last_offset_delta + 1 == frame.record_count;
            let is_delivered = batch.record_count > 0 && !batch.is_control;
            is_in_place && is_delivered && batch.total_bytes == frame.payload_bytes as usize
        })
    }

    /// Returns the next frame; `None` at the end.
    #[allow(clippy::should_implement_trait)] // fallible, and borrows nothing
    pub(super) fn next(&mut self) -> Result<Option<Frame>, ReadError> {
        if self.position >= self.end {
            return Ok(None);
        }
        let from = usize::try_from(self.position - self.start).unwrap_or(usize::MAX);
        let rest = self.bytes.get(from..).unwrap_or_default();
        self.view.will_touch(self.position..self.position + (FRAME_HEADER_BYTES + batch::HEADER_BYTES) as u64);
        let header = FrameHeader::read(rest);
        let trusted = header.is_ok_and(|header| self.needs_no_checksum(&header, rest));
        if let (Ok(header), false) = (&header, trusted) {
            self.view.will_touch(self.position..self.position.saturating_add(header.aligned_bytes()));
        }
        let header = if trusted { header } else { FrameHeader::verify_padded(rest, self.segment.salt) };
        let header = header.map_err(|error| match error {
            FrameError::Newer(newer) => ReadError::NewerEntry { file: self.segment.path.to_path_buf(), newer },
            error => self.corrupt(CorruptCause::Frame(error)),
        })?;
        let mut frame = Frame { header, position: self.position, base_offset: self.offset, joined: None };
        if frame.end() > self.end {
            return Err(self.corrupt(CorruptCause::WrongEnd(self.end)));
        }
        if header.id.index != self.index {
            return Err(self.corrupt(CorruptCause::Gap { expected: self.index, found: header.id.index }));
        }
        if header.kind == EntryKind::Joined {
            let joined = Joined::decode(self.index, &self.payload(&frame));
            let joined = joined.filter(|joined| joined.next_offset == frame.next_offset());
            frame.joined = Some(joined.ok_or_else(|| self.corrupt(CorruptCause::NotJoined))?);
        }
        if !trusted {
            self.segment.note_verified(self.position, frame.end());
        }
        self.position = frame.end();
        self.index = frame.last().index.next();
        self.offset = frame.next_offset();
        Ok(Some(frame))
    }

    /// Returns the payload of a frame that this cursor has read.
    pub(super) fn payload(&self, frame: &Frame) -> Bytes {
        let from = frame.position + FRAME_HEADER_BYTES as u64;
        self.view.will_touch(from..frame.end());
        self.within(from, u64::from(frame.header.payload_bytes)).unwrap_or_default()
    }

    /// Returns the entry of a frame that this cursor has read.
    pub(super) fn entry(&self, frame: &Frame) -> Entry {
        Entry {
            id: frame.header.id,
            kind: frame.header.kind,
            base_offset: frame.base_offset,
            record_count: frame.header.record_count,
            payload: self.payload(frame),
        }
    }

    /// Returns the largest timestamp of a frame's records; `None` if it has none.
    pub(super) fn max_timestamp(&self, frame: &Frame) -> Result<Option<Timestamp>, ReadError> {
        if frame.header.kind != EntryKind::Data {
            return Ok(frame.joined.and_then(|joined| joined.max_timestamp));
        }
        match BatchHeader::read(&self.payload(frame)) {
            Ok(batch) => Ok(Some(batch.max_timestamp)),
            Err(_) => Err(Corrupt::new(&self.segment.path, frame.position, CorruptCause::NotABatch).into()),
        }
    }
}
