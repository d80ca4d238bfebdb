//! Queues appends in the pool, and writes those of all files together before a sync (`docs/adr/017`).
//!
//! ```text
//!   cached ── an append takes the pool ──► pooled ── one does not ──► leaving ── no direct write runs ──► cached
//! ```
//!
//! Invariants:
//! - No write goes through the page cache while a direct write to the same file runs, because they would share a block.
//! - Every sync of a file, or of the filesystem, begins only after the appends that preceded it were written.
//! - A block that is written again keeps the bytes that it had, so a torn write cannot damage them.

use std::io::{self, IoSlice};
use std::sync::{Arc, Mutex, Weak};

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;

use super::{SegmentFile, State};
use crate::disk::os::SLICES_PER_WRITE_MAX;
use crate::disk::{BLOCK_BYTES, DirectWrite, DiskFile};
use crate::error::{FileError, FileStep};
use crate::flush::{Flusher, Shared};
use crate::locks::lock;
use crate::log::index::Point;
use crate::planted::{Bug, is_planted};
use crate::poison::Poisoned;
use crate::pool::{Chunk, Pool, Tail};

const BLOCK: u64 = BLOCK_BYTES as u64;

/// The parts of an append, in order. Those of a single entry need no allocation.
pub(crate) type Slices<'a> = SmallVec<[IoSlice<'a>; 4]>;

/// An append to a file that is pooled, or is meant to be.
pub(crate) struct PooledAppend<'a> {
    /// `None` if the file is to return to the page cache.
    pub(crate) pool: Option<&'a Pool>,
    pub(crate) tail: Arc<Tail>,
    /// The end of the file's allocated space.
    pub(crate) allocated: u64,
    /// The position of the first slice.
    pub(crate) start: u64,
    pub(crate) slices: Slices<'a>,
    /// The first frame, and the place of the frame after the last one.
    pub(crate) first: Point,
    pub(crate) next: Point,
}

pub(super) struct Pooled {
    tail: Arc<Tail>,
    /// The bytes of the block in which the next append begins.
    last_block: Vec<u8>,
    /// Set while the file is in the list of [`QueuedFiles`].
    is_listed: bool,
    /// Set while a direct write runs.
    is_writing: bool,
    /// Set if the queued chunks have to go through the page cache.
    is_leaving: bool,
}

/// The files that have queued chunks.
#[derive(Default)]
pub(in crate::flush) struct QueuedFiles {
    /// Locked after a file's state.
    list: Mutex<Vec<Weak<SegmentFile>>>,
    /// Held until the chunks that were taken are written, or their failure is recorded.
    writing: Mutex<()>,
}

impl State {
    pub(super) fn has_queued_writes(&self) -> bool {
        self.pooled.as_ref().is_some_and(|pooled| pooled.tail.has_queued())
    }
}

fn length(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl SegmentFile {
    /// Returns whether appends have to use [`SegmentFile::append_pooled`]. Only they make that true.
    pub(crate) fn is_pooled(&self) -> bool {
        lock(&self.state).pooled.is_some()
    }

    /// Queues an append in the pool. Without room there, it returns the file to the page cache. Never waits for a direct
    /// write.
    pub(crate) fn append_pooled(&self, mut append: PooledAppend<'_>) -> io::Result<()> {
        let (mut state, descriptor) = self.lock_open()?;
        let start = append.start / BLOCK * BLOCK;
        let written_end = append.start + append.slices.iter().map(|slice| slice.len() as u64).sum::<u64>();
        let end = written_end.next_multiple_of(BLOCK);
        let is_leaving = state.pooled.as_ref().is_some_and(|pooled| pooled.is_leaving);
        let mut buffer = None;
        if let Some(pool) = append.pool
            && end <= append.allocated
            && !is_leaving
        {
            buffer = pool.take(length(end - start), &append.tail, append.first.position);
        }
        let mut pooled = match state.pooled.take() {
            Some(pooled) => pooled,
            None if buffer.is_some() => Pooled::begin(&*descriptor, &append)?,
            None => {
                drop(state);
                return self.write_at(append.start, &mut append.slices);
            }
        };
        pooled.is_leaving = buffer.is_none();
        // Whole blocks also spare the page cache a read from the disk.
        let bytes = length(end.min(append.allocated) - start);
        pooled.queue(&append, buffer.unwrap_or_else(|| BytesMut::with_capacity(bytes)), bytes);
        if !std::mem::replace(&mut pooled.is_listed, true) {
            lock(&self.files.flusher.queued_files.list).push(self.me.clone());
        }
        state.writes += 1;
        state.pooled = Some(pooled);
        self.leave_pool_if_due(&mut state)
    }

    /// Writes the queued chunks of a file that is leaving the pool, unless a direct write still runs.
    fn leave_pool_if_due(&self, state: &mut State) -> io::Result<()> {
        let Some(pooled) = state.pooled.as_ref().filter(|pooled| pooled.is_leaving && !pooled.is_writing) else {
            return Ok(());
        };
        let tail = Arc::clone(&pooled.tail);
        if let Some(write) = queued_write(state) {
            state.note_write(write.position..write.position + write.bytes(), self.files.flusher.filesystem.next());
            write.through_page_cache()?;
        }
        tail.note_cached();
        state.pooled = None;
        Ok(())
    }

    /// Returns the queued chunks. If there are any, [`SegmentFile::end_direct_write`] has to follow.
    fn begin_direct_write(&self) -> Option<DirectWrite> {
        let state = &mut *lock(&self.state);
        let write = queued_write(state);
        let pooled = state.pooled.as_mut()?;
        pooled.is_listed = false;
        // The file is listed twice if it has left the pool and come back.
        if pooled.is_writing || pooled.is_leaving {
            return None;
        }
        pooled.is_writing = write.is_some();
        write
    }

    fn end_direct_write(&self, chunks: usize) -> io::Result<()> {
        let state = &mut *lock(&self.state);
        if let Some(pooled) = &mut state.pooled {
            pooled.tail.note_written(chunks);
            pooled.is_writing = false;
        }
        // A sync that began earlier does not cover the write.
        state.writes += 1;
        self.leave_pool_if_due(state)
    }
}

/// Returns the write of all queued chunks, with one part for each.
fn queued_write(state: &State) -> Option<DirectWrite> {
    let (position, parts) = state.pooled.as_ref()?.tail.queued()?;
    let Some(file) = state.descriptor.clone() else { unreachable!("a file with queued writes stays open") };
    Some(DirectWrite { file, position, parts })
}

impl Pooled {
    fn begin(file: &dyn DiskFile, append: &PooledAppend<'_>) -> io::Result<Box<Self>> {
        let mut last_block = vec![0; length(append.start % BLOCK)];
        // The previous append has left the block in the page cache.
        if !is_planted(Bug::LastBlockForgotten) {
            file.read_at(append.start / BLOCK * BLOCK, &mut last_block)?;
        }
        let tail = Arc::clone(&append.tail);
        Ok(Box::new(Self { tail, last_block, is_listed: false, is_writing: false, is_leaving: false }))
    }

    /// Copies an append into a chunk of so many bytes.
    fn queue(&mut self, append: &PooledAppend<'_>, mut buffer: BytesMut, bytes: usize) {
        let start = append.start / BLOCK * BLOCK;
        assert_eq!(start + self.last_block.len() as u64, append.start, "an append must follow the previous one");
        buffer.extend_from_slice(&self.last_block);
        append.slices.iter().for_each(|slice| buffer.extend_from_slice(slice));
        buffer.resize(bytes, 0);
        let end = append.next.position;
        self.last_block.clear();
        self.last_block
            .extend(buffer.get(length(end / BLOCK * BLOCK - start)..length(end - start)).unwrap_or_default());
        self.tail.push(Chunk { start, blocks: buffer.freeze(), first: append.first, next: append.next });
    }
}

/// Splits a write into pieces of at most so many bytes.
fn split(write: &DirectWrite, bytes_max: u64) -> Vec<DirectWrite> {
    let bytes_max = length(bytes_max / BLOCK * BLOCK).max(BLOCK_BYTES);
    let mut pieces: Vec<DirectWrite> = Vec::new();
    let mut position = write.position;
    let mut room = 0;
    for part in &write.parts {
        let mut rest: Bytes = part.clone();
        while !rest.is_empty() {
            if room == 0 || pieces.last().is_some_and(|piece| piece.parts.len() == SLICES_PER_WRITE_MAX) {
                pieces.push(DirectWrite { file: Arc::clone(&write.file), position, parts: Vec::new() });
                room = bytes_max;
            }
            let taken = rest.split_to(rest.len().min(room));
            room -= taken.len();
            position += taken.len() as u64;
            pieces.last_mut().into_iter().for_each(|piece| piece.parts.push(taken.clone()));
        }
    }
    pieces
}

impl Flusher {
    /// Writes all queued appends to their files. Blocks. A failure poisons the data directory.
    pub(crate) fn write_queued(&self) -> Result<(), FileError> {
        self.shared.write_queued().map_err(self.shared.failed(FileStep::Write))
    }
}

impl Shared {
    /// Writes all queued appends to their files. Blocks. A failure poisons the data directory.
    pub(in crate::flush) fn write_queued(&self) -> Result<(), Poisoned> {
        let _one_at_a_time = lock(&self.queued_files.writing);
        self.poison.check()?;
        let listed = std::mem::take(&mut *lock(&self.queued_files.list));
        let begin = |file: Arc<SegmentFile>| Some((file.begin_direct_write()?, file));
        let begun: Vec<(DirectWrite, Arc<SegmentFile>)> =
            listed.iter().filter_map(Weak::upgrade).filter_map(begin).collect();
        if begun.is_empty() {
            return Ok(());
        }
        let bytes = begun.iter().map(|(write, _)| write.bytes()).sum();
        let queued_bytes_max = self.room_in_disk_queue(bytes);
        let mut pieces = Vec::new();
        let mut paths = Vec::new();
        for (write, file) in &begun {
            // With two pieces in its queue, the disk does not wait for this thread.
            pieces.extend(split(write, queued_bytes_max / 2));
            paths.resize(pieces.len(), &*file.path);
        }
        let failed = |path, error| self.poison.set(FileError::io(FileStep::Write, path)(error));
        if let Err(failure) = self.disk.write_direct(&pieces, queued_bytes_max) {
            return Err(failed(paths.get(failure.nth).copied().unwrap_or(&self.data_dir), failure.error));
        }
        for (write, file) in &begun {
            file.end_direct_write(write.parts.len()).map_err(|error| failed(&file.path, error))?;
        }
        lock(&self.counts).direct_bytes += bytes;
        Ok(())
    }
}
