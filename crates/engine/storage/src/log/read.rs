//! Reads entries by index, batches by offset, and records by time.
//!
//! Owns: finding the first frame and reading on from there. Never: takes the writer's lock, or copies a payload.
//!
//! A read costs a binary search over the segments, one over the index of a segment, and a scan of at most one index
//! interval of frames, in addition to the returned data. Only the binary searches depend on the size of the log.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::Mutex;

use bytes::Bytes;
use highwater_types::batch::{self, BatchHeader};
use highwater_types::{EntryId, LogIndex, Offset, OffsetRange, Timestamp};

use super::cursor::{Cursor, Frame};
use super::error::ReadError;
use super::index::Point;
use super::segment::{Segment, read};
use super::{Inner, Log, View};
use crate::entry::{Entry, EntryKind};
use crate::pool::Found;

/// Batches that were read, in order.
#[derive(Clone, Debug, Default)]
pub struct BatchSlices {
    /// Whole batches as stored in the log, which are slices of the segments' maps. The offsets of joined entries are a
    /// batch without records.
    pub batches: Vec<Bytes>,
    /// Total length of the batches.
    pub bytes: usize,
    /// Offset for the next read: the offset after the last batch, or the start of this read if it returned none.
    pub next_offset: Offset,
    /// True if accessing the batches may wait for the disk, see [`super::Log::is_cold`].
    pub is_cold: bool,
}

impl View {
    /// Returns the position in `segments` of the segment that holds `index`; `None` if `index` lies before the first
    /// segment.
    pub(super) fn holder_of_index(&self, index: LogIndex) -> Option<usize> {
        self.segments.partition_point(|segment| segment.header.base_index <= index).checked_sub(1)
    }

    /// Returns the position in `segments` of the segment that holds `offset`, or will hold it.
    fn holder_of_offset(&self, offset: Offset) -> Option<usize> {
        self.segments.partition_point(|segment| segment.header.base_offset <= offset).checked_sub(1)
    }

    fn from(&self, place: usize) -> impl Iterator<Item = &Arc<Segment>> {
        self.segments.iter().skip(place)
    }

    /// Reads for [`Log::read_batches`], from the next offset of `slices` on.
    fn add_batches(
        &self,
        log: &Inner,
        slices: &mut BatchSlices,
        below: Offset,
        bytes_max: usize,
    ) -> Result<(), ReadError> {
        let from = slices.next_offset;
        let Some(place) = self.holder_of_offset(from) else { return Ok(()) };
        log.note_read(self, place, |evicted| from < evicted.offset);
        for segment in self.from(place) {
            let mut cursor = cursor_near(segment, |point| point.offset <= from)?;
            while let Some(frame) = log.next_frame(&mut cursor, |_, offset| offset <= slices.next_offset)? {
                if frame.header.record_count == 0 || frame.next_offset() <= from {
                    continue;
                }
                // A run has no records, so it can end wherever the reader has to stop.
                let (end, payload_bytes) = match frame.joined {
                    Some(joined) => (joined.next_offset.min(below), batch::HEADER_BYTES),
                    None => (frame.next_offset(), frame.header.payload_bytes as usize),
                };
                let is_full = !slices.batches.is_empty() && slices.bytes + payload_bytes > bytes_max;
                if end > below || end <= frame.base_offset.max(from) || is_full {
                    return Ok(());
                }
                slices.is_cold |= self.is_cold(segment, from);
                slices.batches.extend(match frame.joined {
                    Some(joined) => joined.batch(frame.header.id.term, OffsetRange::new(frame.base_offset, end)),
                    None => Some(cursor.payload(&frame)),
                });
                slices.bytes += payload_bytes;
                slices.next_offset = end;
                let next = cursor.peek().filter(|next| next.kind == EntryKind::Data);
                if end == below || slices.bytes + next.map_or(0, |next| next.payload_bytes as usize) > bytes_max {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns whether reading a segment from an offset on may have to wait for the disk. Does not query the kernel: recent
    /// data that this process wrote is assumed to be in memory.
    fn is_cold(&self, segment: &Arc<Segment>, from: Offset) -> bool {
        let is_evicted = segment.evicted().is_some_and(|evicted| from < evicted.offset);
        !self.is_recent(segment) || from < segment.written_from_offset || is_evicted
    }

    /// Returns whether a segment is one of the two newest, which the page cache is assumed to hold.
    pub(super) fn is_recent(&self, segment: &Arc<Segment>) -> bool {
        self.segments.iter().rev().take(2).any(|recent| Arc::ptr_eq(recent, segment))
    }
}

impl Inner {
    /// Returns the next frame. Passes over damage if the index and offset at which it ends show that the read does not
    /// need it, because a read begins at an indexed frame, and so before its first entry.
    fn next_frame(
        &self,
        cursor: &mut Cursor<'_>,
        is_before: impl Fn(LogIndex, Offset) -> bool,
    ) -> Result<Option<Frame>, ReadError> {
        loop {
            match cursor.next() {
                Err(ReadError::Corrupt(damage)) if cursor.pass_damage(&is_before).is_some() => {
                    self.note_passed_damage(damage);
                }
                next => return next,
            }
        }
    }

    /// Returns the frame that stands for the entry with this index; `None` if the log does not hold it.
    pub(super) fn frame_at(&self, index: LogIndex) -> Result<Option<Frame>, ReadError> {
        let view = self.view();
        let Some(segment) = view.holder_of_index(index).and_then(|place| view.segments.get(place)) else {
            return Ok(None);
        };
        if view.purged.is_some_and(|purged| index <= purged.index) {
            return Ok(None);
        }
        let mut cursor = cursor_near(segment, |point| point.index <= index)?;
        while let Some(frame) = self.next_frame(&mut cursor, |intact, _| intact <= index)? {
            if (frame.header.id.index..=frame.last().index).contains(&index) {
                return Ok(Some(frame));
            }
        }
        Ok(None)
    }

    fn check_offset(&self, view: &View, offset: Offset) -> Result<(), ReadError> {
        // Read the end after the view, so that it covers everything in the view.
        let log_end = read(&self.state).log_end;
        let valid = OffsetRange::new(view.log_start, log_end);
        if offset < view.log_start || offset > log_end {
            return Err(ReadError::OffsetOutOfRange { offset, valid });
        }
        Ok(())
    }

    fn offset_ahead(&self, from: Offset, bytes: usize) -> Option<Offset> {
        let view = self.view();
        let segment = view.segments.get(view.holder_of_offset(from)?)?;
        let stop = segment.find(|point| point.offset <= from).ok()?.position.saturating_add(bytes as u64);
        Some(segment.find(|point| point.position <= stop).ok()?.offset)
    }

    fn populate(&self, from: Offset, bytes: usize) -> Result<(), ReadError> {
        let view = self.view();
        let Some(place) = view.holder_of_offset(from) else { return Ok(()) };
        let mut wanted = bytes as u64;
        for (nth, segment) in view.from(place).enumerate() {
            let end = segment.readable();
            // The first frame may begin up to an index interval after the point, so that much more is read.
            let start = match nth {
                0 => segment.find(|point| point.offset <= from)?.position,
                _ => segment.first_position,
            };
            let stop = start.saturating_add(wanted).saturating_add(u64::from(self.options().index_interval_bytes));
            if let Found::InFile { below } = segment.frames_at(start) {
                segment.view()?.populate(start..stop.min(end).min(below));
            }
            wanted = wanted.saturating_sub(end.saturating_sub(start));
            if wanted == 0 {
                break;
            }
        }
        Ok(())
    }
}

impl Log {
    /// Returns the id of the entry with this index. Also works for the last purged entry. Returns `None` if the log
    /// does not know the index.
    ///
    /// # Errors
    /// When a segment is damaged or unreadable.
    pub fn id_at(&self, index: LogIndex) -> Result<Option<EntryId>, ReadError> {
        // The two ids that are requested most often are known without reading a frame.
        let (purged, last) = {
            let state = read(&self.inner.state);
            (state.purged, state.last)
        };
        if let Some(known) = [purged, last].into_iter().flatten().find(|known| known.index == index) {
            return Ok(Some(known));
        }
        match self.inner.frame_at(index) {
            // Raft asks for some old ids at each start, and gives up the whole log if it does not get them.
            Err(ReadError::Corrupt(damage)) => {
                let term = self.note_damage(&damage).and_then(|_| self.inner.term_among_damage(index));
                Ok(Some(EntryId { term: term.ok_or(damage)?, index }))
            }
            frame => Ok(frame?.map(|frame| EntryId { index, ..frame.header.id })),
        }
    }

    /// Returns the entries from index `from` up to but not including `below`, limited to `bytes_max` bytes of payload.
    /// Returns at least one entry if any exists in that range. A run of joined entries is returned as one, and may end
    /// after the range.
    ///
    /// # Errors
    /// When `from` was purged, or a segment is damaged or unreadable.
    pub fn read_entries(&self, from: LogIndex, below: LogIndex, bytes_max: usize) -> Result<Vec<Entry>, ReadError> {
        let view = self.inner.view();
        let mut entries = Vec::new();
        let mut bytes = 0;
        if let Some(purged) = view.purged.filter(|purged| from <= purged.index && from < below) {
            return Err(ReadError::IndexPurged { index: from, purged });
        }
        // A log may begin at any index. A read from before its first entry starts there and is not an error.
        let place = view.holder_of_index(from).unwrap_or(0);
        self.inner.note_read(&view, place, |evicted| from < evicted.index);
        let mut next = from;
        for segment in view.from(place) {
            let mut cursor = cursor_near(segment, |point| point.index <= next)?;
            while let Some(frame) = self.inner.next_frame(&mut cursor, |intact, _| intact <= next)? {
                if frame.last().index < from {
                    continue;
                }
                let id = EntryId { index: frame.header.id.index.max(from), ..frame.header.id };
                let payload_bytes = frame.header.payload_bytes as usize;
                let is_full = !entries.is_empty() && bytes + payload_bytes > bytes_max;
                if id.index >= below || is_full {
                    return Ok(entries);
                }
                entries.push(Entry { id, ..cursor.entry(&frame) });
                bytes += payload_bytes;
                next = frame.last().index.next();
                if next >= below || bytes + cursor.peek().map_or(0, |next| next.payload_bytes as usize) > bytes_max {
                    return Ok(entries);
                }
            }
        }
        Ok(entries)
    }

    /// Returns whole batches that contain records at or after offset `from` and end at or before `below`, limited to
    /// `bytes_max` bytes. The first batch is returned even if it is larger.
    ///
    /// # Errors
    /// When `from` is not in the log, a segment is unreadable, or damage precedes the end of the first batch.
    pub fn read_batches(&self, from: Offset, below: Offset, bytes_max: usize) -> Result<BatchSlices, ReadError> {
        let view = self.inner.view();
        self.inner.check_offset(&view, from)?;
        let mut slices = BatchSlices { next_offset: from, ..BatchSlices::default() };
        match view.add_batches(&self.inner, &mut slices, below, bytes_max) {
            // The next read begins at the damage, and reports it.
            Err(ReadError::Corrupt(_)) if !slices.batches.is_empty() => Ok(slices),
            added => added.map(|()| slices),
        }
    }

    /// Returns the offset and timestamp of the first record at or after offset `from` and below offset `below` whose
    /// timestamp lies in `times`. Skips batches that cannot be decoded.
    ///
    /// # Errors
    /// When a segment is damaged or unreadable.
    pub fn find_timestamp(
        &self,
        times: RangeInclusive<Timestamp>,
        from: Offset,
        below: Offset,
    ) -> Result<Option<(Offset, Timestamp)>, ReadError> {
        let (view, at) = (self.inner.view(), *times.start());
        let from = from.max(view.log_start);
        for segment in &view.segments {
            if segment.header.base_offset >= below {
                return Ok(None);
            }
            let end = segment.end();
            if end.next_offset <= from || end.max_timestamp.is_none_or(|newest| newest < at) {
                continue;
            }
            let is_before = |newest: Timestamp| newest < at;
            let point =
                segment.find(|point| point.offset <= from || point.max_timestamp_before.is_none_or(is_before))?;
            let mut cursor = Cursor::at(segment, point, end.position)?;
            while let Some(frame) = self.inner.next_frame(&mut cursor, |_, offset| offset <= from)? {
                if frame.base_offset >= below {
                    return Ok(None);
                }
                let may_hold = cursor.max_timestamp(&frame)?.is_some_and(|newest| newest >= at);
                if !may_hold || frame.header.kind != EntryKind::Data || frame.next_offset() <= from {
                    continue;
                }
                let found = first_record(cursor.payload(&frame), &times, from);
                if found.is_some() {
                    return Ok(found.filter(|(offset, _)| *offset < below));
                }
            }
        }
        Ok(None)
    }

    /// Returns about how many bytes the entries in a range of offsets take. May wait for the disk.
    pub fn bytes_within(&self, range: OffsetRange) -> u64 {
        let view = self.inner.view();
        let segments = view.from(view.holder_of_offset(range.start).unwrap_or(0));
        let within = |segment: &Arc<Segment>| {
            let end = segment.end();
            let position = |offset: Offset| match offset {
                _ if offset >= end.next_offset => Some(end.position),
                _ if offset <= segment.header.base_offset => Some(segment.first_position),
                _ => segment.find(|point| point.offset <= offset).ok().map(|point| point.position),
            };
            // The read of a damaged segment reports the damage.
            position(range.end).unwrap_or(end.position).saturating_sub(position(range.start).unwrap_or(0))
        };
        segments.take_while(|segment| segment.header.base_offset < range.end).map(within).sum()
    }

    /// Returns about how many bytes the entries from one index to below another take. Never waits for the disk: a segment
    /// whose index is not in memory counts as a whole.
    pub fn bytes_of_entries(&self, from: LogIndex, below: LogIndex) -> u64 {
        let view = self.inner.view();
        let segments = view.from(view.holder_of_index(from).unwrap_or(0));
        let within = |segment: &Arc<Segment>| {
            let end = segment.end();
            let position = |index: LogIndex| {
                if index > end.last.index {
                    return Some(end.position);
                }
                if !segment.has_index() {
                    return None;
                }
                segment.find(|point| point.index <= index).ok().map(|point| point.position)
            };
            position(below).unwrap_or(end.position).saturating_sub(position(from).unwrap_or(segment.first_position))
        };
        segments.take_while(|segment| segment.header.base_index < below).map(within).sum()
    }

    /// Returns whether a read at `from` may have to wait for the disk. Only records in the two newest segments count as
    /// warm, and only if this process wrote them and they have not left the pool.
    pub fn is_cold(&self, from: Offset) -> bool {
        let view = self.inner.view();
        let place = view.holder_of_offset(from);
        place.and_then(|place| view.segments.get(place)).is_some_and(|segment| view.is_cold(segment, from))
    }

    /// Returns whether an entry lies before the two newest segments or has left the pool, so that reading it may have to
    /// wait for the disk.
    pub fn is_old(&self, index: LogIndex) -> bool {
        let view = self.inner.view();
        let Some(segment) = view.holder_of_index(index).and_then(|place| view.segments.get(place)) else {
            return false;
        };
        !view.is_recent(segment) || segment.evicted().is_some_and(|evicted| index < evicted.index)
    }

    /// Reads the data into memory that a read of `bytes` at `from` will access. Waits for the disk, so it must not run
    /// on a thread that must not block.
    pub fn populate(&self, from: Offset, bytes: usize) {
        if let Err(error) = self.inner.populate(from, bytes) {
            // The read itself reports the same error to its caller.
            tracing::debug!(%error, "cannot read ahead");
        }
    }

    /// Returns offsets from `from` on whose batches begin within so many bytes. May wait for the disk, too.
    #[must_use]
    pub fn offsets_within_bytes(&self, from: Offset, bytes: usize) -> OffsetRange {
        OffsetRange::new(from, self.inner.offset_ahead(from, bytes).unwrap_or(from).max(from))
    }
}

/// Returns a cursor at the last indexed frame for which `at_or_before` is true.
fn cursor_near(segment: &Segment, at_or_before: impl Fn(&Point) -> bool) -> Result<Cursor<'_>, ReadError> {
    let end = segment.readable();
    Cursor::at(segment, segment.find(at_or_before)?, end)
}

/// Returns the first record of a batch at or after `from` whose timestamp lies in `times`. Returns `None` for a batch
/// that cannot be decoded: the broker does not check what clients compress, and the search skips such a batch.
pub fn first_record(payload: Bytes, times: &RangeInclusive<Timestamp>, from: Offset) -> Option<(Offset, Timestamp)> {
    /// A batch can decompress to 64 MiB, so the lookups of a process take turns.
    static TURN: Mutex<()> = Mutex::new(());
    let header = BatchHeader::read(&payload).ok()?;
    if header.is_control {
        return None;
    }
    let _turn = (header.compression != batch::Compression::None).then(|| TURN.lock());
    let mut records = batch::records(payload).ok()?.map_while(Result::ok);
    let found = records.find(|record| times.contains(&record.timestamp) && record.offset >= from)?;
    Some((found.offset, found.timestamp))
}
