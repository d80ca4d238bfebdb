//! Rewriting: replaces sealed segments by one file with the same entries, in which batches may have fewer records.
//!
//! Owns: the order of the steps. The new file is durable before the manifest lists it, and the old files go last, so
//! after a crash the log has either the old segments or the new one.
//!
//! Never: decides which records stay, or holds the writer's lock while it copies.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{LogIndex, Offset, Timestamp};

use super::cursor::{Cursor, Frame};
use super::index::{Index, Point};
use super::manifest::{SegmentEnd, Tail};
use super::map_cache::Slot;
use super::segment::Segment;
use super::segment_header::FoundHeader;
use super::{Inner, Log, LogError, SealedSegment, SegmentHeader, SegmentNumber};
use crate::disk::DiskFile;
use crate::entry::EntryKind;
use crate::error::{FileError, FileStep};
use crate::files;
use crate::frame::{FRAME_ALIGN, FrameHeader};
use crate::locks::lock;

/// The new file is written and synced in pieces of this size, so that no sync of an append waits behind much of it.
const PIECE_BYTES: usize = 2 << 20;

/// A segment that can be rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rewritable {
    /// The number of its file.
    pub number: SegmentNumber,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The index of its last entry.
    pub last_index: LogIndex,
    /// When its first entry arrived.
    pub created: Timestamp,
    /// Its size, end and age.
    pub sealed: SealedSegment,
}

/// The file that is being written.
struct NewFile {
    path: Arc<Path>,
    file: Arc<dyn DiskFile>,
    found: FoundHeader,
    written: u64,
    piece: Vec<u8>,
}

impl Log {
    /// Returns the sealed segments, oldest first.
    #[must_use]
    pub fn rewritable(&self, now: Timestamp) -> Vec<Rewritable> {
        let view = self.inner.view();
        let describe = |(segment, sealed): (&Arc<Segment>, _)| {
            let SegmentHeader { number, base_offset, created, .. } = segment.header;
            Rewritable { number, base_offset, last_index: segment.end().last.index, created, sealed }
        };
        view.segments.iter().zip(self.inner.sealed(&view, now)).map(describe).collect()
    }

    /// Replaces consecutive segments by one. `replace` gets each batch, and may return another one for the same
    /// offsets. Returns false, and changes nothing, if the log no longer has these segments.
    ///
    /// # Errors
    /// When the log is closed or damaged, or the disk fails. If the disk is full, nothing has changed.
    pub fn rewrite(&self, run: &[Rewritable], replace: impl FnMut(&Bytes) -> Option<Bytes>) -> Result<bool, LogError> {
        let (inner, segments) = (&*self.inner, self.inner.segments());
        let Some(old @ [first, ..]) = place_of(&segments, run).and_then(|place| segments.get(place)) else {
            return Ok(false);
        };
        let file = inner.create_like(first)?;
        let (path, number) = (Arc::clone(&file.path), file.found.header.number);
        let swapped = inner.copy(old, first.end(), file, replace).and_then(|new| inner.swap(run, Arc::new(new)));
        // The manifest of a poisoned log may list the file. There, and in a closed log, the next open decides.
        if !matches!(swapped, Ok(true)) && inner.check_open(&lock(&inner.writer)).is_ok() {
            let _best_effort = (inner.disk.remove(&path), inner.disk.remove(&number.index_path(&inner.dir)));
        }
        swapped
    }
}

impl Inner {
    /// Creates the file of a segment that begins like `first`.
    fn create_like(&self, first: &Segment) -> Result<NewFile, LogError> {
        let mut writer = lock(&self.writer);
        self.check_open(&writer)?;
        let taken = writer.prepared.as_ref().map(|prepared| prepared.number).max(writer.preparing);
        let number = taken.map_or(writer.next_segment, SegmentNumber::next).max(writer.next_segment);
        writer.next_segment = number.next();
        let path: Arc<Path> = number.segment_path(&self.dir).into();
        let file = self.disk.create(&path).map_err(FileError::io(FileStep::Create, &path));
        let file = file.map_err(|error| self.refusal::<LogError>(error))?;
        let header = SegmentHeader { number, ..first.header.clone() };
        let encoded = header.encode();
        let found = FoundHeader { header, first_position: encoded.bytes.len() as u64, salt: encoded.salt };
        Ok(NewFile { path, file, found, written: 0, piece: encoded.bytes.to_vec() })
    }

    /// Writes the entries of the `old` segments to the file, durably.
    fn copy(
        &self,
        old: &[Arc<Segment>],
        first_end: SegmentEnd,
        mut file: NewFile,
        mut replace: impl FnMut(&Bytes) -> Option<Bytes>,
    ) -> Result<Segment, LogError> {
        let (mut index, interval_bytes) = (Index::default(), self.options().index_interval_bytes);
        let mut end = SegmentEnd { max_timestamp: None, membership_position: None, ..first_end };
        for segment in old {
            let mut cursor = Cursor::first(segment, segment.readable())?;
            while let Some(frame) = cursor.next()? {
                let (position, id, mut payload) = (file.position(), frame.header.id, cursor.payload(&frame));
                let (offset, max_timestamp_before) = (frame.base_offset, end.max_timestamp);
                index.offer(Point { offset, max_timestamp_before, index: id.index, position }, interval_bytes);
                match frame.header.kind {
                    EntryKind::Data => payload = replace(&payload).unwrap_or(payload),
                    EntryKind::Membership => end.membership_position = Some(position),
                    _ => {}
                }
                file.push(&frame, &payload);
                (end.position, end.last, end.next_offset) = (file.position(), id, frame.next_offset());
                end.max_timestamp = end.max_timestamp.max(cursor.max_timestamp(&frame)?);
                if file.piece.len() >= PIECE_BYTES {
                    self.while_open(|| file.write_piece())?;
                }
            }
        }
        self.while_open(|| file.write_piece().and_then(|()| files::sync_dir(&*self.disk, &self.dir)))?;
        let mut new = Segment::sealed(&self.disk, &file.path, file.found, end, interval_bytes);
        (new.index, new.verified_through) = (Slot::new(Some(index)), end.position.into());
        if let Some(at) = old.last().and_then(|last| last.appended_at()) {
            new.note_append(at);
        }
        Ok(new)
    }

    /// Runs a step on the disk. Its failure in a log that was deleted meanwhile is no failure of the disk.
    fn while_open(&self, step: impl FnOnce() -> Result<(), FileError>) -> Result<(), LogError> {
        let result = step();
        self.check_open(&lock(&self.writer))?;
        result.map_err(|error| self.refusal(error))
    }

    fn swap(&self, run: &[Rewritable], new: Arc<Segment>) -> Result<bool, LogError> {
        let writer = &mut *lock(&self.writer);
        self.check_open(writer)?;
        let mut segments = self.segments();
        let Some(place) = place_of(&segments, run) else { return Ok(false) };
        let old: Vec<_> = segments.splice(place, [Arc::clone(&new)]).collect();
        self.sync_now(writer)?;
        let tail = if writer.active.is_some() { Tail::Open } else { Tail::Sealed };
        let facts = segments.iter().map(|segment| segment.facts()).collect();
        self.write_manifest_now(&self.number_manifest_of(writer, facts, tail))?;
        writer.unindexed.push(new);
        writer.count_sealed(&segments);
        self.show(writer, segments);
        self.publish(writer);
        old.iter().for_each(|segment| self.remove_files(segment));
        self.request_background(writer);
        Ok(true)
    }
}

impl NewFile {
    fn position(&self) -> u64 {
        self.written + self.piece.len() as u64
    }

    fn push(&mut self, frame: &Frame, payload: &[u8]) {
        let payload_bytes = u32::try_from(payload.len()).unwrap_or(u32::MAX);
        // Recovery refuses a file that the manifest does not list if its frames claim that some of them were durable.
        let header = FrameHeader { durable_through: 0, payload_bytes, ..frame.header };
        self.piece.extend_from_slice(&header.encode(self.found.salt, &[payload]));
        self.piece.extend_from_slice(payload);
        self.piece.resize(self.piece.len().next_multiple_of(FRAME_ALIGN), 0);
    }

    fn write_piece(&mut self) -> Result<(), FileError> {
        if self.piece.is_empty() {
            return Ok(());
        }
        let failed = |step| FileError::io(step, &self.path);
        self.file.allocate(self.written..self.position()).map_err(failed(FileStep::Allocate))?;
        self.file.write_at(self.written, &mut [IoSlice::new(&self.piece)]).map_err(failed(FileStep::Write))?;
        self.file.sync_data().map_err(failed(FileStep::Sync))?;
        self.written = self.position();
        self.piece.clear();
        Ok(())
    }
}

/// Returns the place of the run among the segments, unless one of it was purged or cut.
fn place_of(segments: &[Arc<Segment>], run: &[Rewritable]) -> Option<std::ops::Range<usize>> {
    let first = run.first()?.number;
    let start = segments.iter().position(|segment| segment.header.number == first)?;
    let place = start..start + run.len();
    let found = segments.get(place.clone())?.iter().map(|segment| (segment.header.number, segment.readable()));
    found.eq(run.iter().map(|wanted| (wanted.number, wanted.sealed.bytes))).then_some(place)
}
