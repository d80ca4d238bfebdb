//! Cursor over the frames in a segment's map, and in the chunks of its tail.
//!
//! Owns: the checks that a frame must pass before it is served. Never: reads beyond the given end, or trusts an
//! earlier verification: the kernel may have read the page from the disk again.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::batch::BatchHeader;
use highwater_types::{EntryId, LogIndex, Offset, Timestamp};

use super::error::{Corrupt, CorruptCause, ReadError};
use super::index::Point;
use super::segment::Segment;
use crate::disk::FileView;
use crate::entry::{Entry, EntryKind};
use crate::frame::{FRAME_ALIGN, FRAME_HEADER_BYTES, FrameError, FrameHeader};
use crate::joined::Joined;
use crate::pool::Found;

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
    /// The part of the segment that holds the frame that was read last.
    window: Window,
    end: u64,
    position: u64,
    /// Expected index of the next frame.
    index: LogIndex,
    offset: Offset,
}

/// Whole frames that lie together, in the map or in a chunk of the pool.
struct Window {
    start: u64,
    bytes: Bytes,
    /// `None` for a chunk.
    view: Option<Arc<dyn FileView>>,
}

impl Window {
    /// Returns the frames from `start` on, at most up to `end`.
    fn at(segment: &Segment, start: u64, end: u64) -> Result<Self, ReadError> {
        let below = match segment.frames_at(start) {
            Found::InMemory(mut bytes) => {
                bytes.truncate(usize::try_from(end - start).unwrap_or(usize::MAX));
                return Ok(Self { start, bytes, view: None });
            }
            Found::InFile { below } => below.min(end),
        };
        let view = segment.view()?;
        Ok(Self { start, bytes: view.slice(start..below), view: Some(view) })
    }

    fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    fn from(&self, position: u64) -> &[u8] {
        let from = usize::try_from(position - self.start).unwrap_or(usize::MAX);
        self.bytes.get(from..).unwrap_or_default()
    }

    /// Returns the header of a frame without verifying it.
    fn header_at(&self, position: u64) -> Result<FrameHeader, FrameError> {
        if let Some(view) = &self.view {
            view.will_touch(position..self.end().min(position + FRAME_HEADER_BYTES as u64));
        }
        FrameHeader::read(self.from(position))
    }
}

impl<'segment> Cursor<'segment> {
    /// Starts at an indexed frame and ends at `end`, which must have been published.
    pub(super) fn at(segment: &'segment Segment, point: Point, end: u64) -> Result<Self, ReadError> {
        let position = point.position.min(end);
        let window = Window::at(segment, position, end)?;
        Ok(Self { segment, window, end, position, index: point.index, offset: point.offset })
    }

    /// Starts at the first frame and ends at `end`.
    pub(super) fn first(segment: &'segment Segment, end: u64) -> Result<Self, ReadError> {
        Self::at(segment, segment.first_point(), end)
    }

    fn corrupt(&self, cause: CorruptCause) -> ReadError {
        Corrupt::new(&self.segment.path, self.position, cause).into()
    }

    fn within(&self, position: u64, length: u64) -> Option<Bytes> {
        let Window { start, bytes, .. } = &self.window;
        let from = usize::try_from(position.checked_sub(*start)?).ok()?;
        let to = from.checked_add(usize::try_from(length).ok()?)?;
        (to <= bytes.len()).then(|| bytes.slice(from..to))
    }

    /// Returns the header of the next frame without verifying it, so that a read can end before it pays for a frame that
    /// does not fit. Returns `None` at the end of the window.
    pub(super) fn peek(&self) -> Option<FrameHeader> {
        self.window.header_at(self.position).ok()
    }

    /// Returns the next frame; `None` at the end.
    #[allow(clippy::should_implement_trait)] // fallible, and borrows nothing
    pub(super) fn next(&mut self) -> Result<Option<Frame>, ReadError> {
        if self.position >= self.end {
            return Ok(None);
        }
        if self.position >= self.window.end() {
            self.window = Window::at(self.segment, self.position, self.end)?;
        }
        let header = self.verify().map_err(|error| match error {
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
        self.position = frame.end();
        self.index = frame.last().index.next();
        self.offset = frame.next_offset();
        Ok(Some(frame))
    }

    /// Moves from a damaged frame to an intact one, if `is_before` is true of its index and offset. The offset is counted
    /// back from the next indexed frame, so this passes over all damage before that one.
    pub(super) fn pass_damage(&mut self, is_before: impl Fn(LogIndex, Offset) -> bool) -> Option<()> {
        let next = self.segment.point_after(self.position);
        // A frame that begins later would be indexed.
        let stop = next.position.min(self.position + u64::from(self.segment.index_interval_bytes));
        let mut ahead = Self::at(self.segment, Point { position: self.position, ..next }, next.position).ok()?;
        let found = loop {
            ahead.position += FRAME_ALIGN as u64;
            if ahead.position >= stop {
                break next;
            }
            if let Some(found) = ahead.count_back(next) {
                break found;
            }
        };
        (found.position > self.position && found.position <= self.end && is_before(found.index, found.offset))
            .then(|| (self.position, self.index, self.offset) = (found.position, found.index, found.offset))
    }

    /// Returns the point at the cursor, if only intact frames lie between it and `next`. Otherwise stops at the damage.
    fn count_back(&mut self, next: Point) -> Option<Point> {
        let (position, index, mut offset) = (self.position, self.peek()?.id.index, next.offset.get());
        while self.position < next.position {
            let header = self.verify().ok()?;
            offset = offset.checked_sub(header.record_count.into())?;
            self.position += header.aligned_bytes();
        }
        Some(Point { position, index, offset: Offset::new(offset)?, ..next })
    }

    fn verify(&self) -> Result<FrameHeader, FrameError> {
        // A chunk holds what this process has just computed the checksum of.
        let Some(view) = &self.window.view else { return self.window.header_at(self.position) };
        if let Some(header) = self.peek() {
            view.will_touch(self.position..self.position.saturating_add(header.aligned_bytes()));
        }
        FrameHeader::verify_padded(self.window.from(self.position), self.segment.salt)
    }

    /// Returns the payload of the frame that this cursor has read last.
    pub(super) fn payload(&self, frame: &Frame) -> Bytes {
        assert!(frame.position >= self.window.start, "the cursor must not have left the frame's window");
        let from = frame.position + FRAME_HEADER_BYTES as u64;
        self.within(from, u64::from(frame.header.payload_bytes)).unwrap_or_default()
    }

    /// Returns the entry of the frame that this cursor has read last.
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
