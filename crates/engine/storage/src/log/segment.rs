//! A segment as readers use it: its header, map, readable end, and index.
//!
//! Owns: mapping the file, and publishing the end. Never: writes frames.
//!
//! Invariants:
//! - Bytes below the published end do not change. The end moves forward with each append. Only a truncation moves it
//!   back, and the bytes that it cuts off are never overwritten.
//! - A frame is served only through a [`Cursor`], which verifies its checksum.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, Weak};

use highwater_types::{Offset, Timestamp};

use super::check::DamagedSegment;
use super::cursor::Cursor;
use super::error::ReadError;
use super::index::{self, Index, IndexOwner, Point};
use super::manifest::{SegmentEnd, SegmentFacts};
use super::map_cache::{Mapped, Slot};
use super::segment_header::{FoundHeader, SegmentHeader};
use crate::disk::{Disk, FileView};
use crate::error::{FileError, FileStep};
use crate::files::{self, if_exists};
use crate::pool::{Found, Tail};

/// Locks for reading, even if an earlier holder panicked.
pub(super) fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

/// Locks for writing, even if an earlier holder panicked.
pub(super) fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
pub(super) struct Segment {
    pub(super) header: SegmentHeader,
    pub(super) salt: u32,
    /// Position of the first frame, which is the length of the header.
    pub(super) first_position: u64,
    pub(super) path: Arc<Path>,
    disk: Arc<dyn Disk>,
    /// Length of the map: the maximum size to which the segment can grow.
    pub(super) map_bytes: u64,
    pub(super) index_interval_bytes: u32,
    /// `None` until the first read, and after the map was released.
    view: Slot<Arc<dyn FileView>>,
    /// View that is kept when the file is removed.
    last_view: OnceLock<Arc<dyn FileView>>,
    /// Set once the log is deleted. Its path may then belong to a new log with the same key.
    is_deleted: AtomicBool,
    /// Set by the first append that takes the pool.
    pub(super) tail: OnceLock<Arc<Tail>>,
    /// The users of the maps that were made, also of released ones.
    map_users: RwLock<Vec<Weak<dyn Send + Sync>>>,
    /// Position of `end`, for readers that need nothing else. Stored after the bytes below it were written.
    readable: AtomicU64,
    end: RwLock<SegmentEnd>,
    /// `None` until the first lookup, and after the index was released.
    pub(super) index: Slot<Index>,
    /// The offset from which on this process writes; [`Offset::MAX`] if it does not.
    pub(super) written_from_offset: Offset,
    /// When this process last appended to the segment, in milliseconds since 1970; [`NEVER`] if it did not.
    appended_ms: AtomicI64,
    pub(super) is_sealed: AtomicBool,
    /// The first damage that was noted.
    pub(super) damage: OnceLock<Box<RwLock<DamagedSegment>>>,
}

impl Mapped for Arc<dyn FileView> {
    fn is_mapped(&self) -> bool {
        true
    }
}

impl Mapped for Index {
    fn is_mapped(&self) -> bool {
        matches!(self, Self::Mapped { .. })
    }
}

impl SegmentEnd {
    /// Returns the place of a frame that would follow.
    pub(super) fn next_point(self) -> Point {
        let index = self.last.index.next();
        Point { offset: self.next_offset, max_timestamp_before: self.max_timestamp, index, position: self.position }
    }
}

const NEVER: i64 = i64::MIN;

impl Segment {
    /// Creates a sealed segment that ends at `end`.
    pub(super) fn sealed(
        disk: &Arc<dyn Disk>,
        path: &Arc<Path>,
        FoundHeader { header, first_position, salt }: FoundHeader,
        end: SegmentEnd,
        index_interval_bytes: u32,
    ) -> Self {
        Self {
            header,
            salt,
            first_position,
            path: Arc::clone(path),
            disk: Arc::clone(disk),
            map_bytes: end.position,
            index_interval_bytes,
            view: Slot::new(None),
            last_view: OnceLock::new(),
            is_deleted: AtomicBool::new(false),
            tail: OnceLock::new(),
            map_users: RwLock::default(),
            readable: end.position.into(),
            end: RwLock::new(end),
            index: Slot::new(None),
            written_from_offset: Offset::MAX,
            appended_ms: NEVER.into(),
            is_sealed: true.into(),
            damage: OnceLock::new(),
        }
    }

    /// Returns the end up to which the segment may be read. The bytes below are visible after this call.
    pub(super) fn readable(&self) -> u64 {
        self.readable.load(Ordering::Acquire)
    }

    pub(super) fn end(&self) -> SegmentEnd {
        *read(&self.end)
    }

    pub(super) fn facts(&self) -> SegmentFacts {
        SegmentFacts {
            number: self.header.number,
            base_index: self.header.base_index,
            base_offset: self.header.base_offset,
            end: self.end(),
        }
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.is_sealed.load(Ordering::Acquire)
    }

    pub(super) fn seal(&self) {
        self.is_sealed.store(true, Ordering::Release);
    }

    /// Publishes appended entries and their index points.
    pub(super) fn extend(&self, end: SegmentEnd, points: &[Point]) {
        *write(&self.end) = end;
        self.readable.store(end.position, Ordering::Release);
        if let (Some(index), false) = (&mut *write(self.index.lock()), points.is_empty()) {
            points.iter().for_each(|point| index.offer(*point, self.index_interval_bytes));
        }
    }

    pub(super) fn note_append(&self, at: Timestamp) {
        self.appended_ms.store(at.as_ms(), Ordering::Relaxed);
    }

    /// Returns when this process last appended to the segment.
    pub(super) fn appended_at(&self) -> Option<Timestamp> {
        let ms = self.appended_ms.load(Ordering::Relaxed);
        (ms != NEVER).then_some(Timestamp::from_ms(ms))
    }

    /// Moves the end back for a truncation, and seals the segment.
    pub(super) fn cut(&self, end: SegmentEnd) {
        *write(&self.end) = end;
        self.readable.store(end.position, Ordering::Release);
        if let Some(index) = &mut *write(self.index.lock()) {
            index.cut(end.position);
        }
        self.seal();
    }

    /// Returns the map, and creates it if there is none.
    pub(super) fn view(&self) -> Result<Arc<dyn FileView>, FileError> {
        if let Some(view) = self.last_view.get() {
            return Ok(Arc::clone(view));
        }
        if let Some(view) = &*read(self.view.lock()) {
            return Ok(Arc::clone(view));
        }
        if self.is_deleted.load(Ordering::Acquire) {
            return Err(FileError::io(FileStep::Open, &self.path)(std::io::ErrorKind::NotFound.into()));
        }
        let file = self.disk.open_read_only(&self.path).map_err(FileError::io(FileStep::Open, &self.path))?;
        let view = file.map(self.map_bytes).map_err(FileError::io(FileStep::Map, &self.path))?;
        {
            let mut slot = write(self.view.lock());
            if let Some(faster) = &*slot {
                // Another reader was faster. Both maps show the same bytes.
                return Ok(Arc::clone(faster));
            }
            *slot = Some(Arc::clone(&view));
            let mut map_users = write(&self.map_users);
            map_users.retain(|users| users.strong_count() > 0);
            map_users.push(view.users());
        }
        self.view.register();
        Ok(view)
    }

    /// Releases the map. Returns whether all slices of the file are gone too.
    pub(super) fn unmap(&self) -> bool {
        *write(self.view.lock()) = None;
        read(&self.map_users).iter().all(|users| users.strong_count() == 0)
    }

    /// Releases the map for good, because the log is deleted. Only the slices that readers hold keep the file then.
    pub(super) fn note_deletion(&self) {
        self.is_deleted.store(true, Ordering::Release);
        self.unmap();
    }

    /// Keeps the map permanently, because the file is about to be removed and readers may still need it.
    pub(super) fn outlive_file(&self) {
        if let Ok(view) = self.view() {
            let _same = self.last_view.set(view);
        }
    }

    /// Returns the last known start of a frame for which `at_or_before` is true; the first frame if there is none.
    pub(super) fn find(&self, at_or_before: impl Fn(&Point) -> bool) -> Result<Point, ReadError> {
        if !self.has_index() {
            self.load_index()?;
        }
        let indexed = read(self.index.lock()).as_ref().and_then(|index| index.last_where(&at_or_before));
        let indexed = indexed.unwrap_or(self.first_point());
        let Some(tail) = self.tail.get() else { return Ok(indexed) };
        // A chunk may not be published yet, or be truncated.
        let end = self.readable();
        let recent = tail.find(|point| point.position <= end && at_or_before(point));
        Ok(recent.filter(|recent| recent.position > indexed.position).unwrap_or(indexed))
    }

    /// Returns whether [`Segment::find`] answers without reading from the disk.
    pub(super) fn has_index(&self) -> bool {
        read(self.index.lock()).is_some()
    }

    /// Returns where the frames from a published position on are.
    pub(super) fn frames_at(&self, position: u64) -> Found {
        self.tail.get().map_or(Found::InFile { below: u64::MAX }, |tail| tail.frames_at(position))
    }

    /// Returns the place before which frames may be only on the disk, because they were written directly.
    pub(super) fn evicted(&self) -> Option<Point> {
        self.tail.get()?.evicted()
    }

    /// Returns the first indexed frame after a position, or else the end of the segment.
    pub(super) fn point_after(&self, position: u64) -> Point {
        let indexed = read(self.index.lock()).as_ref().and_then(|index| index.first_after(position));
        indexed.unwrap_or_else(|| self.end().next_point())
    }

    /// Returns the index point of the first frame.
    pub(super) fn first_point(&self) -> Point {
        Point {
            offset: self.header.base_offset,
            max_timestamp_before: None,
            index: self.header.base_index,
            position: self.first_position,
        }
    }

    fn owner(&self) -> IndexOwner {
        IndexOwner { number: self.header.number, salt: self.salt, base_index: self.header.base_index }
    }

    fn index_path(&self) -> PathBuf {
        self.header.number.index_path(files::parent(&self.path))
    }

    /// Loads the index from its file, or rebuilds it from the frames.
    fn load_index(&self) -> Result<(), ReadError> {
        let end = self.readable();
        let index = self.read_index_file(end).map_or_else(|| self.rebuild_index(end), Ok)?;
        self.set_index(index, end, |present| present.is_none());
        Ok(())
    }

    /// Stores an index of the segment ending at `end`, unless the end has changed since, or `may_replace` returns
    /// false.
    fn set_index(&self, index: Index, end: u64, may_replace: impl FnOnce(&Option<Index>) -> bool) {
        let is_mapped = index.is_mapped();
        {
            let mut slot = write(self.index.lock());
            if !may_replace(&slot) || self.readable() != end {
                return;
            }
            *slot = Some(index);
        }
        if is_mapped {
            self.index.register();
        }
    }

    /// Reads the index file if it belongs to this segment ending at `end`.
    fn read_index_file(&self, end: u64) -> Option<Index> {
        index::read_file(&*self.disk, &self.index_path(), self.owner(), end)
    }

    /// Returns the position of the last point of the index in memory; 0 if there is none.
    pub(super) fn last_point_position(&self) -> u64 {
        let last = read(self.index.lock()).as_ref().and_then(|index| index.last_where(|_| true));
        last.map_or(0, |point| point.position)
    }

    fn rebuild_index(&self, end: u64) -> Result<Index, ReadError> {
        tracing::debug!(segment = %self.path.display(), "rebuilding the index of a segment");
        let mut index = Index::default();
        let mut cursor = Cursor::first(self, end)?;
        let mut max_timestamp_before = None;
        while let Some(frame) = cursor.next()? {
            let point = Point {
                offset: frame.base_offset,
                max_timestamp_before,
                index: frame.header.id.index,
                position: frame.position,
            };
            index.offer(point, self.index_interval_bytes);
            max_timestamp_before = max_timestamp_before.max(cursor.max_timestamp(&frame)?);
        }
        Ok(index)
    }

    /// Writes the index file, and replaces the points in memory by its map. Best effort: without the file, the index is
    /// rebuilt when it is needed.
    pub(super) fn save_index(&self) {
        let end = self.readable();
        let Some(bytes) = read(self.index.lock()).as_ref().map(|index| index.encode(self.owner(), end)) else { return };
        let path = self.index_path();
        let written = if_exists(self.disk.remove(&path))
            .and_then(|_| self.disk.create(&path)?.write_at(0, &mut [IoSlice::new(&bytes)]));
        if let Err(error) = written {
            tracing::debug!(file = %path.display(), %error, "cannot write the index of a segment; it will be rebuilt");
            return;
        }
        if let (Some(mapped), true) = (self.read_index_file(end), self.is_sealed()) {
            self.set_index(mapped, end, |_| true);
        }
    }
}
