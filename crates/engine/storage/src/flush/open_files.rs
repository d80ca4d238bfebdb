//! The file descriptors of the segments that logs append to (`docs/adr/010`).
//!
//! Owns: the limit on their number, closing those that are not used, and opening them again. Never: closes a descriptor
//! with writes that were not synced, because the kernel may forget a failed write-back once the file is closed.
//!
//! At the limit, the least recently used descriptors are closed, synced ones first. So a log that needs its file never
//! waits for another log to give one up.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use super::{DirtyFile, Shared};
use crate::disk::{DiskFile, FileView};
use crate::error::lacks_descriptors;
use crate::locks::lock;
use crate::planted::{Bug, is_planted};
use crate::poison::Poisoned;

mod pooled;

use pooled::Pooled;
pub(super) use pooled::QueuedFiles;
pub(crate) use pooled::{PooledAppend, Slices};

/// This fraction of the descriptors is closed at once, so that the whole list is rarely sorted.
const CLOSED_ONE_IN: usize = 8;

/// The open segment files of a data directory.
pub(crate) struct OpenFiles {
    flusher: Arc<Shared>,
    open_max: usize,
    /// The files that have a descriptor, by number. Locked after a file's state, never before.
    open: Mutex<BTreeMap<u64, Weak<SegmentFile>>>,
    /// Numbers the files and their uses.
    clock: AtomicU64,
}

/// A file that is opened when it is used. Its name must lead to the same file, or to none, whenever it is used.
pub(crate) struct SegmentFile {
    files: Arc<OpenFiles>,
    number: u64,
    path: Arc<Path>,
    state: Mutex<State>,
    /// Held during a wait for a write-back, and set if one has failed. The kernel reports that only once.
    has_failed: Mutex<bool>,
    me: Weak<Self>,
}

#[derive(Default)]
struct State {
    descriptor: Option<Arc<dyn DiskFile>>,
    /// The number of writes, and the number of those that are known to be durable.
    writes: u64,
    synced: u64,
    /// The number of writes at the last copy to the journal, until the file itself is synced.
    journaled: Option<u64>,
    /// The range of the bytes whose write-back has not begun, and the number of the first sync of the filesystem that covers
    /// them. Only a hint: nothing is durable because of it.
    unwritten: (Range<u64>, u64),
    /// The end of the last allocation, and the number of the first sync of the filesystem that covers it.
    allocated: (u64, u64),
    /// The end of the last allocation before a sync of the file itself.
    synced_space: u64,
    /// The number of the last use, and its value at the last call of [`SegmentFile::close_if_unused`].
    used: u64,
    used_before: u64,
    /// Set while appends go to the pool.
    pooled: Option<Box<Pooled>>,
}

impl State {
    fn is_dirty(&self) -> bool {
        self.synced < self.writes || self.journaled.is_some() || self.has_queued_writes()
    }

    /// Returns the range of the bytes that no write-back has reached, given the number of the next sync of the filesystem.
    fn unwritten(&self, next_sync: u64) -> Range<u64> {
        let (range, sync) = &self.unwritten;
        if *sync == next_sync && !range.is_empty() { range.clone() } else { 0..0 }
    }

    fn note_write(&mut self, written: Range<u64>, next_sync: u64) {
        let before = self.unwritten(next_sync);
        let start = if before.is_empty() { written.start } else { before.start.min(written.start) };
        self.unwritten = (start..before.end.max(written.end), next_sync);
        self.writes += 1;
    }
}

impl OpenFiles {
    pub(super) fn new(flusher: &Arc<Shared>, open_max: usize) -> Arc<Self> {
        Arc::new(Self { flusher: Arc::clone(flusher), open_max, open: Mutex::default(), clock: AtomicU64::new(1) })
    }

    /// Takes over the descriptor of a file that has no unsynced writes.
    pub(crate) fn adopt(self: &Arc<Self>, path: &Arc<Path>, descriptor: Arc<dyn DiskFile>) -> Arc<SegmentFile> {
        self.make_room();
        let number = self.tick();
        let file = Arc::new_cyclic(|me| SegmentFile {
            files: Arc::clone(self),
            number,
            path: Arc::clone(path),
            state: Mutex::new(State { descriptor: Some(descriptor), used: number, ..State::default() }),
            has_failed: Mutex::new(false),
            me: me.clone(),
        });
        lock(&self.open).insert(number, Arc::downgrade(&file));
        file
    }

    /// Returns the number of files that have a descriptor.
    #[cfg(test)]
    pub(crate) fn count(&self) -> usize {
        lock(&self.open).len()
    }

    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::Relaxed)
    }

    fn reopen(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.make_room();
        loop {
            match self.flusher.disk.open(path) {
                Err(error) if lacks_descriptors(&error) && self.close_some() => {}
                opened => return opened,
            }
        }
    }

    fn make_room(&self) {
        let is_full = lock(&self.open).len() >= self.open_max;
        if is_full {
            self.close_some();
        }
    }

    /// Closes the descriptors that are needed least. Waits for a sync only if nearly all files have unsynced writes.
    /// Returns whether it closed any.
    fn close_some(&self) -> bool {
        let mut files: Vec<Arc<SegmentFile>> = lock(&self.open).values().filter_map(Weak::upgrade).collect();
        files.sort_by_cached_key(|file| {
            let state = lock(&file.state);
            (state.is_dirty(), state.used)
        });
        files.truncate(files.len().div_ceil(CLOSED_ONE_IN));
        // A failure poisons the directory, and leaves the files open.
        let _final = self.flusher.sync_segments(&files);
        files.iter().filter(|file| file.close(&mut lock(&file.state))).count() > 0
    }
}

impl Shared {
    /// Syncs those of the files that have unsynced writes, outside of a round.
    pub(super) fn sync_segments(&self, files: &[Arc<SegmentFile>]) -> Result<(), Poisoned> {
        let (mut dirty, mut writes) = (Vec::new(), Vec::new());
        for file in files {
            let state = lock(&file.state);
            if state.is_dirty() {
                dirty.push(file.dirty());
                writes.push((file, state.writes));
            }
        }
        if !dirty.is_empty() {
            self.sync(&dirty)?;
        }
        writes.into_iter().for_each(|(file, writes)| file.note_synced_through(writes));
        Ok(())
    }
}

impl SegmentFile {
    /// Returns a number that no other file has.
    pub(super) const fn number(&self) -> u64 {
        self.number
    }

    /// Notes that writes are durable only in the journal. The file stays open until it is synced itself.
    pub(super) fn note_journaled(&self) {
        let mut state = lock(&self.state);
        state.journaled = Some(state.writes);
    }

    /// Notes that the space up to `end` is allocated, and no more.
    pub(crate) fn note_allocated(&self, end: u64) {
        let mut state = lock(&self.state);
        state.allocated = (end, self.files.flusher.filesystem.next());
        state.synced_space = state.synced_space.min(end);
    }

    /// Returns a position below which the allocation is durable.
    pub(crate) fn durable_space(&self) -> u64 {
        let State { allocated: (end, sync), synced_space, .. } = *lock(&self.state);
        if self.files.flusher.filesystem.has_succeeded(sync) { end } else { synced_space }
    }

    /// Returns whether the file has space that only a sync would make durable.
    pub(super) fn has_new_space(&self) -> bool {
        let allocated = lock(&self.state).allocated.0;
        self.durable_space() < allocated
    }

    /// Returns the descriptor, and opens the file if it has none. Writes must not go through the result, because they
    /// would not be known to need a sync.
    pub(crate) fn open(&self) -> io::Result<Arc<dyn DiskFile>> {
        self.lock_open().map(|(_, descriptor)| descriptor)
    }

    /// Writes to the file, which then stays open until it is synced.
    pub(crate) fn write_at(&self, position: u64, slices: &mut [IoSlice<'_>]) -> io::Result<()> {
        // The lock is held during the write, so that no sync that began before its end is taken to cover it.
        let (mut state, descriptor) = self.lock_open()?;
        assert!(state.pooled.is_none(), "a write through the page cache must not overtake direct ones");
        let end = position + slices.iter().map(|slice| slice.len() as u64).sum::<u64>();
        state.note_write(position..end, self.files.flusher.filesystem.next());
        descriptor.write_at(position, slices)
    }

    pub(crate) fn is_open(&self) -> bool {
        lock(&self.state).descriptor.is_some()
    }

    /// Returns the file as a flush round takes it.
    pub(crate) fn dirty(self: &Arc<Self>) -> DirtyFile {
        DirtyFile { path: Arc::clone(&self.path), file: Arc::<Self>::clone(self) }
    }

    /// Notes that all writes are durable. A sync of the filesystem does not pass through the file.
    pub(crate) fn note_synced(&self) {
        let mut state = lock(&self.state);
        state.synced = state.writes;
    }

    /// Closes the descriptor if the file is synced and was not used since the previous call.
    pub(crate) fn close_if_unused(&self) {
        let state = &mut *lock(&self.state);
        if std::mem::replace(&mut state.used_before, state.used) == state.used {
            self.close(state);
        }
    }

    fn note_synced_through(&self, writes: u64) {
        let mut state = lock(&self.state);
        state.synced = state.synced.max(writes);
        state.journaled.take_if(|journaled| *journaled <= writes);
    }

    /// Closes the descriptor unless it has unsynced writes. Returns whether it did.
    fn close(&self, state: &mut State) -> bool {
        let is_closed = !state.is_dirty() && state.descriptor.take().is_some();
        if is_closed {
            lock(&self.files.open).remove(&self.number);
        }
        is_closed
    }

    fn lock_open(&self) -> io::Result<(MutexGuard<'_, State>, Arc<dyn DiskFile>)> {
        let mut state = lock(&self.state);
        let descriptor = if let Some(descriptor) = &state.descriptor {
            Arc::clone(descriptor)
        } else {
            // Making room locks the states of other files, whose owners may be doing the same.
            drop(state);
            let opened = self.files.reopen(&self.path)?;
            state = lock(&self.state);
            lock(&self.files.open).insert(self.number, self.me.clone());
            Arc::clone(state.descriptor.get_or_insert(opened))
        };
        state.used = self.files.tick();
        Ok((state, descriptor))
    }
}

impl DiskFile for SegmentFile {
    fn write_at(&self, position: u64, slices: &mut [IoSlice<'_>]) -> io::Result<()> {
        Self::write_at(self, position, slices)
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.open()?.read_at(position, buffer)
    }

    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        self.open()?.allocate(range)
    }

    fn sync_data(&self) -> io::Result<()> {
        let (descriptor, writes, (allocated, _)) = {
            let mut state = lock(&self.state);
            state.unwritten.0 = 0..0;
            (state.descriptor.clone(), state.writes, state.allocated)
        };
        // A file without a descriptor was synced before it was closed.
        if let Some(descriptor) = descriptor {
            descriptor.sync_data()?;
            if *lock(&self.has_failed) {
                return Err(io::Error::other("an earlier write-back has failed"));
            }
            lock(&self.state).synced_space = allocated;
        }
        self.note_synced_through(writes);
        Ok(())
    }

    fn has_queued_writes(&self) -> bool {
        lock(&self.state).has_queued_writes()
    }

    fn unwritten(&self) -> Range<u64> {
        lock(&self.state).unwritten(self.files.flusher.filesystem.next())
    }

    fn start_write_back(&self, range: Range<u64>) -> io::Result<()> {
        let descriptor = {
            let mut state = lock(&self.state);
            if range.contains(&state.unwritten.0.start) {
                state.unwritten.0.start = range.end;
            }
            state.descriptor.clone()
        };
        descriptor.map_or(Ok(()), |descriptor| descriptor.start_write_back(range))
    }

    fn await_write_back(&self, range: Range<u64>) -> io::Result<()> {
        let Some(descriptor) = lock(&self.state).descriptor.clone() else { return Ok(()) };
        let mut has_failed = lock(&self.has_failed);
        if is_planted(Bug::WriteBackTakenForSync) {
            let writes = lock(&self.state).writes;
            self.note_synced_through(writes);
        }
        descriptor.await_write_back(range).inspect_err(|_| *has_failed = true)
    }

    fn size(&self) -> io::Result<u64> {
        self.open()?.size()
    }

    fn map(&self, bytes: u64) -> io::Result<Arc<dyn FileView>> {
        self.open()?.map(bytes)
    }
}

impl Drop for SegmentFile {
    fn drop(&mut self) {
        lock(&self.files.open).remove(&self.number);
    }
}

impl fmt::Debug for SegmentFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SegmentFile").field("path", &self.path).finish_non_exhaustive()
    }
}
