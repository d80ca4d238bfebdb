//! Disk space of the active segment or the next one.
//!
//! Owns: how far the file is allocated, and growing it. Never: writes into space that appends may already use.
//!
//! Invariant: bytes below [`Space::allocated`] can be written without new disk space, and read as zeros until an append
//! writes them, unless the file is recycled.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use super::options::LogOptions;
use crate::disk::{Disk, DiskFile, ZEROS, write_zeros};
use crate::error::{FileError, FileStep};
use crate::files;
use crate::flush::{DirtyFile, OpenFiles, SegmentFile};
use crate::frame::align;
use crate::locks::lock;

/// Files are allocated up to a multiple of this, unless the segment's size limit prevents it.
const GRAIN_BYTES: u64 = 4096;

/// A segment's file and its allocated space. Shared by the writer and the background work.
#[derive(Debug)]
pub(super) struct Space {
    pub(super) path: Arc<Path>,
    pub(super) file: Arc<SegmentFile>,
    pub(super) overwrites_in_place: bool,
    /// Length of the file when it was recycled; 0 for a new file.
    stale_bytes: u64,
    allocated: AtomicU64,
    /// End of the space that the file may have beyond `allocated`, from an earlier process or before it was shrunk.
    surplus_end: AtomicU64,
    /// Held while the file grows.
    growing: Mutex<()>,
}

impl Space {
    /// Creates a new file with its first space, and makes its name durable.
    pub(super) fn create(
        disk: &dyn Disk,
        open_files: &Arc<OpenFiles>,
        path: Arc<Path>,
        bytes: u64,
        options: &LogOptions,
    ) -> Result<Self, FileError> {
        let file = disk.create(&path).map_err(FileError::io(FileStep::Create, &path))?;
        let space = Self::existing(open_files, path, &file, 0);
        let made =
            space.ensure(&*file, bytes, options).and_then(|()| files::sync_dir(disk, files::parent(&space.path)));
        if let Err(error) = made {
            // Frees the space. If this fails, the next open removes the file.
            let _best_effort = disk.remove(&space.path);
            return Err(error);
        }
        Ok(space)
    }

    /// Gives the file of a purged segment a new name, durably. Returns `None` if it must not be overwritten.
    pub(super) fn recycle(
        disk: &dyn Disk,
        open_files: &Arc<OpenFiles>,
        old: &Path,
        path: Arc<Path>,
        options: &LogOptions,
    ) -> Result<Option<Self>, FileError> {
        let failed = |step| FileError::io(step, old);
        let file = disk.open(old).map_err(failed(FileStep::Open))?;
        let stale_bytes = file.size().map_err(failed(FileStep::Read))?;
        // Until the rename, the space could not open its file again, so all steps use `file`.
        let space = Self { stale_bytes, ..Self::existing(open_files, path, &file, 0) };
        if !space.overwrites_in_place {
            return Ok(None);
        }
        // The file may have holes.
        space.grow(&*file, 0, space.stale_bytes.min(options.segment_bytes_max))?;
        // With its old header and its new name, recovery would take it for a segment that the manifest has lost.
        write_zeros(&*file, 0..GRAIN_BYTES.min(space.allocated())).map_err(failed(FileStep::Write))?;
        file.sync_data().map_err(failed(FileStep::Sync))?;
        disk.rename(old, &space.path).map_err(failed(FileStep::Rename))?;
        files::sync_dir(disk, files::parent(old))?;
        Ok(Some(space))
    }

    pub(super) const fn is_recycled(&self) -> bool {
        self.stale_bytes > 0
    }

    /// Returns the zeros that follow a write up to `end` in a recycled file. They pad its last frame, mark the end, and
    /// fill the page, which the kernel would otherwise have to read first.
    pub(super) fn zeros_after(&self, end: u64) -> &'static [u8] {
        let below = (align(end) + 1).next_multiple_of(GRAIN_BYTES).min(self.allocated());
        usize::try_from(below.saturating_sub(end)).ok().and_then(|bytes| ZEROS.get(..bytes)).unwrap_or_default()
    }

    /// Frees the old frames and the unused space behind the end of a sealed segment.
    pub(super) fn discard_from(&self, file: &dyn DiskFile, end: u64) {
        file.discard(end.next_multiple_of(GRAIN_BYTES)..self.stale_bytes.max(self.occupied()));
    }

    /// Wraps an existing file, of which `bytes` bytes are allocated.
    pub(super) fn existing(open_files: &Arc<OpenFiles>, path: Arc<Path>, file: &Arc<dyn DiskFile>, bytes: u64) -> Self {
        let overwrites_in_place = file.overwrites_in_place();
        let file = open_files.adopt(&path, Arc::clone(file));
        Self {
            path,
            file,
            overwrites_in_place,
            stale_bytes: 0,
            allocated: AtomicU64::new(bytes),
            surplus_end: AtomicU64::new(0),
            growing: Mutex::new(()),
        }
    }

    /// Returns the number of bytes that can be written without new disk space.
    pub(super) fn allocated(&self) -> u64 {
        self.allocated.load(Ordering::Acquire)
    }

    /// Notes the length of a file that an earlier process has allocated.
    pub(super) fn with_length(self, bytes: u64) -> Self {
        Self { surplus_end: AtomicU64::new(bytes), ..self }
    }

    /// Returns an upper bound of the disk space that a file takes which is not recycled.
    pub(super) fn occupied(&self) -> u64 {
        self.allocated().max(self.surplus_end.load(Ordering::Relaxed))
    }

    /// Stops counting on the space beyond `bytes`. Requires the writer's lock.
    pub(super) fn shrink_to(&self, bytes: u64) {
        let _one_at_a_time = lock(&self.growing);
        self.surplus_end.store(self.occupied(), Ordering::Relaxed);
        self.allocated.fetch_min(bytes, Ordering::Release);
        self.file.note_allocated(self.allocated());
    }

    /// Frees that space. Appends reach it only by growing the file, which waits for this.
    pub(super) fn discard_unallocated(&self, file: &dyn DiskFile) {
        let _one_at_a_time = lock(&self.growing);
        self.discard_from(file, self.allocated());
        self.surplus_end.store(0, Ordering::Relaxed);
    }

    pub(super) fn dirty(&self) -> DirtyFile {
        self.file.dirty()
    }

    /// Returns the descriptor with which the space is changed. Requires the writer's lock: without it, the log may be
    /// deleted, and the name may belong to the file of a later log.
    pub(super) fn open(&self) -> Result<Arc<dyn DiskFile>, FileError> {
        self.file.open().map_err(FileError::io(FileStep::Open, &self.path))
    }

    /// Ensures that at least `bytes` bytes are allocated. Grows the file by a step of the usual size.
    pub(super) fn ensure(&self, file: &dyn DiskFile, bytes: u64, options: &LogOptions) -> Result<(), FileError> {
        if self.allocated() >= bytes {
            return Ok(());
        }
        let _one_at_a_time = lock(&self.growing);
        let start = self.allocated();
        if start >= bytes {
            return Ok(());
        }
        let end = grown(start, bytes, options);
        match self.grow(file, start, end) {
            // A smaller step may still fit.
            Err(error) if error.is_disk_full() && end > bytes => self.grow(file, start, bytes),
            grown => grown,
        }
    }

    /// Grows the file by a full step or not at all. Space that is only reserved in advance must not use up the last
    /// bytes of a disk.
    pub(super) fn extend(&self, file: &dyn DiskFile, options: &LogOptions) -> Result<(), FileError> {
        let _one_at_a_time = lock(&self.growing);
        let start = self.allocated();
        self.grow(file, start, grown(start, start + 1, options))
    }

    fn grow(&self, file: &dyn DiskFile, start: u64, end: u64) -> Result<(), FileError> {
        file.allocate(start..end).map_err(FileError::io(FileStep::Allocate, &self.path))?;
        self.allocated.store(end, Ordering::Release);
        self.file.note_allocated(end);
        Ok(())
    }
}

/// Returns the new allocated length of a file that is allocated up to `start` and needs at least `bytes`. Doubles the
/// length, but by no more than one step, and not beyond the segment's size unless `bytes` requires it.
fn grown(start: u64, bytes: u64, options: &LogOptions) -> u64 {
    let doubled = start.saturating_mul(2).clamp(options.allocate_bytes_min, start + options.allocate_bytes_max);
    let wanted = doubled.max(bytes).next_multiple_of(GRAIN_BYTES);
    wanted.min(options.segment_bytes_max).max(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_doubles_up_to_a_step_and_stops_at_the_segment() {
        const KIB: u64 = 1024;
        let options = LogOptions {
            segment_bytes_max: 1000 * KIB,
            allocate_bytes_min: 64 * KIB,
            allocate_bytes_max: 256 * KIB,
            ..LogOptions::default()
        };
        let next = |start, bytes| grown(start * KIB, bytes * KIB, &options) / KIB;
        assert_eq!(next(0, 1), 64);
        assert_eq!(next(64, 65), 128);
        assert_eq!(next(512, 513), 768);
        assert_eq!(next(900, 901), 1000);
        assert_eq!(next(900, 3000), 3000);
        assert_eq!(next(0, 500), 500);
    }
}
