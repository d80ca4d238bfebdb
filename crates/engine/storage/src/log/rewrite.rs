//! Rewriting: replaces sealed segments by one file with the same indexes and offsets, in which batches may have fewer
//! records, and runs of entries may be joined.
//!
//! Owns: the order of the steps. The new file is durable before the manifest lists it, and the old files go last, so
//! after a crash the log has either the old segments or the new one.
//!
//! Never: decides which records and entries stay, or holds the writer's lock while it copies.

mod new_file;
mod repair;

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{LogIndex, Offset, Timestamp};

use self::new_file::NewFile;
pub use self::repair::{Repair, RepairStep};
use super::cursor::Cursor;
use super::manifest::Tail;
use super::map_cache::Slot;
use super::segment::Segment;
use super::{Inner, Log, LogError, SealedSegment, SegmentHeader, SegmentNumber};
use crate::entry::{Entry, EntryKind};
use crate::error::{FileError, FileStep};
use crate::files;
use crate::locks::lock;

/// A segment that can be rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rewritable {
    /// The number of its file.
    pub number: SegmentNumber,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The index of its first entry.
    pub base_index: LogIndex,
    /// The index of its last entry.
    pub last_index: LogIndex,
    /// When its first entry arrived.
    pub created: Timestamp,
    /// Its size, end and age.
    pub sealed: SealedSegment,
}

/// What a rewrite does with an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It stays as it is.
    Keep,
    /// Its batch is replaced by this one, which takes the same offsets.
    Replace(Bytes),
    /// Only its term, its index and its offsets stay, in one frame with its neighbours of this fate.
    Join,
}

impl Log {
    /// Returns the sealed segments, oldest first.
    pub fn rewritable(&self, now: Timestamp) -> Vec<Rewritable> {
        let view = self.inner.view();
        let describe = |(segment, sealed): (&Arc<Segment>, _)| {
            let SegmentHeader { number, base_offset, base_index, created, .. } = segment.header;
            Rewritable { number, base_offset, base_index, last_index: segment.end().last.index, created, sealed }
        };
        view.segments.iter().zip(self.inner.sealed(&view, now)).map(describe).collect()
    }

    /// Replaces consecutive segments by one. `decide` gets each entry, except memberships, which stay, and entries that
    /// are joined already. Returns false, and changes nothing, if the log no longer has these segments.
    ///
    /// # Errors
    /// When the log is closed or damaged, or the disk fails. If the disk is full, nothing has changed.
    pub fn rewrite(&self, run: &[Rewritable], decide: impl FnMut(&Entry) -> Fate) -> Result<bool, LogError> {
        let (inner, segments) = (&*self.inner, self.inner.segments());
        let Some(old @ [first, ..]) = place_of(&segments, run).and_then(|place| segments.get(place)) else {
            return Ok(false);
        };
        let file = inner.create_like(first)?;
        let number = file.found.header.number;
        let swapped = inner.copy(old, file, decide).and_then(|new| inner.swap(run, Arc::new(new)));
        if !matches!(swapped, Ok(true)) {
            inner.remove_unused(number);
        }
        swapped
    }
}

impl Inner {
    /// Creates the file of a segment that begins like `first`.
    fn create_like(&self, first: &Segment) -> Result<NewFile, LogError> {
        let mut writer = lock(&self.writer);
        self.check_open(&writer)?;
        let number = writer.unused_number();
        writer.next_segment = number.next();
        let path: Arc<Path> = number.segment_path(&self.dir).into();
        let file = self.disk.create(&path).map_err(FileError::io(FileStep::Create, &path));
        let file = file.map_err(|error| self.refusal::<LogError>(error))?;
        let header = SegmentHeader { number, ..first.header.clone() };
        Ok(NewFile::new(path, file, header, self.options().index_interval_bytes))
    }

    /// Removes the file of a rewrite that was given up.
    fn remove_unused(&self, number: SegmentNumber) {
        // The manifest of a poisoned log may list the file. There, and in a closed log, the next open decides.
        if self.check_open(&lock(&self.writer)).is_ok() {
            let _best_effort = self.disk.remove(&number.segment_path(&self.dir));
        }
    }

    /// Writes the entries of the `old` segments to the file, durably.
    fn copy(
        &self,
        old: &[Arc<Segment>],
        mut file: NewFile,
        mut decide: impl FnMut(&Entry) -> Fate,
    ) -> Result<Segment, LogError> {
        for segment in old {
            let mut cursor = Cursor::first(segment, segment.readable())?;
            while let Some(frame) = cursor.next()? {
                let (entry, max_timestamp) = (cursor.entry(&frame), cursor.max_timestamp(&frame)?);
                let fate = match entry.kind {
                    EntryKind::Membership => Fate::Keep,
                    EntryKind::Joined => Fate::Join,
                    _ => decide(&entry),
                };
                match fate {
                    Fate::Join if file.join(&frame, max_timestamp) => {}
                    Fate::Join | Fate::Keep => file.push(&frame, &entry.payload, max_timestamp),
                    Fate::Replace(batch) => file.push(&frame, &batch, max_timestamp),
                }
                if file.has_whole_piece() {
                    self.while_open(|| file.write_piece())?;
                }
            }
        }
        self.complete(old, &mut file)
    }

    /// Makes the file durable, and returns it as the segment that can replace the `old` ones.
    fn complete(&self, old: &[Arc<Segment>], file: &mut NewFile) -> Result<Segment, LogError> {
        file.end_run();
        self.while_open(|| file.write_piece().and_then(|()| files::sync_dir(&*self.disk, &self.dir)))?;
        let (index, end) = (std::mem::take(&mut file.index), file.end);
        let mut new = Segment::sealed(&self.disk, &file.path, file.found.clone(), end, file.interval_bytes);
        new.index = Slot::new(Some(index));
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

/// Returns the place of the run among the segments, unless one of it was purged or cut.
fn place_of(segments: &[Arc<Segment>], run: &[Rewritable]) -> Option<std::ops::Range<usize>> {
    let first = run.first()?.number;
    let start = segments.iter().position(|segment| segment.header.number == first)?;
    let place = start..start + run.len();
    let found = segments.get(place.clone())?.iter().map(|segment| (segment.header.number, segment.readable()));
    found.eq(run.iter().map(|wanted| (wanted.number, wanted.sealed.bytes))).then_some(place)
}
