//! Syncs single files or the whole filesystem, and poisons the data directory if that fails.
//!
//! The kernel reports a failed write-back once to the file, and once to the folder through which the filesystem is
//! synced. So syncs of one kind take turns, but a round with a few files need not wait for a sync of the filesystem.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use super::{DIRTY_FILES_MAX, DirtyFile, Flusher, Shared};
use crate::disk::DiskFile;
use crate::error::{FileError, FileStep};
use crate::locks::lock;
use crate::planted::{Bug, is_planted};
use crate::poison::Poisoned;

/// Up to this number, maintenance syncs files one by one, so that rounds get the disk in between.
pub(super) const UNHURRIED_FILES_MAX: usize = 256;

/// Numbers the syncs of the filesystem, from 1 on.
#[derive(Default)]
pub(super) struct FilesystemSyncs {
    /// Held during a sync, and until its failure has been recorded.
    pub(super) running: Mutex<()>,
    begun: AtomicU64,
    succeeded: AtomicU64,
    /// A file that never changes. Its sync flushes the cache of the device, and does nothing else.
    unchanged: Option<Arc<dyn DiskFile>>,
}

impl FilesystemSyncs {
    pub(super) fn new(unchanged: Option<Arc<dyn DiskFile>>) -> Self {
        Self { unchanged, ..Self::default() }
    }

    /// Returns the number of the first sync that covers all changes so far.
    pub(super) fn next(&self) -> u64 {
        self.begun.load(Ordering::SeqCst) + 1
    }

    pub(super) fn has_succeeded(&self, number: u64) -> bool {
        self.succeeded.load(Ordering::SeqCst) >= number
    }
}

impl Flusher {
    /// Returns whether the regular syncs of this many logs are better done by syncing the filesystem.
    pub fn shares_maintenance_of(&self, logs: usize) -> bool {
        logs > UNHURRIED_FILES_MAX && self.shared.may_sync_filesystem.load(Ordering::Relaxed)
    }

    /// Syncs the filesystem for a caller that has no other way.
    pub(crate) fn sync_whole_filesystem(&self) -> Result<(), FileError> {
        if self.shared.sync_filesystem().map_err(self.shared.failed(FileStep::SyncFilesystem))? {
            return Ok(());
        }
        Err(FileError::io(FileStep::SyncFilesystem, &self.shared.data_dir)(io::ErrorKind::Unsupported.into()))
    }

    /// Makes new files without contents durable, and all names in their folder. A failure poisons the data directory.
    pub(crate) fn sync_empty_files(&self, dir: &Path, paths: &[PathBuf]) -> Result<(), FileError> {
        let failed = self.shared.failed(FileStep::Sync);
        if paths.len() > DIRTY_FILES_MAX && self.shared.sync_filesystem().map_err(failed)? {
            return Ok(());
        }
        for path in paths {
            let synced = self.shared.disk.open(path).and_then(|file| file.sync_data());
            synced.map_err(FileError::io(FileStep::Sync, path)).inspect_err(|error| drop(self.poison().set(error)))?;
        }
        self.sync_dir(dir)
    }
}

impl Shared {
    /// Returns a function for `map_err`, for callers that report errors of files.
    pub(super) fn failed(&self, step: FileStep) -> impl FnOnce(Poisoned) -> FileError {
        move |poisoned| FileError::io(step, &self.data_dir)(io::Error::other(poisoned))
    }

    /// Poisons the data directory unless the disk was full, because then nothing was changed.
    pub(super) fn poison_unless_full(&self, error: &FileError) -> Result<(), Poisoned> {
        if !error.is_disk_full() {
            return Err(self.poison.set(error));
        }
        self.full_writes.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(%error, "the disk is full");
        Ok(())
    }

    /// Makes files durable in the faster way.
    pub(super) fn sync(&self, dirty: &[DirtyFile]) -> Result<(), Poisoned> {
        if dirty.len() > DIRTY_FILES_MAX {
            self.write_queued_of(dirty)?;
            if self.sync_filesystem()? {
                return Ok(());
            }
        }
        self.sync_files(dirty)
    }

    /// Writes what the files have in the pool. Does not wait for the writes of other files if they have nothing there.
    fn write_queued_of(&self, dirty: &[DirtyFile]) -> Result<(), Poisoned> {
        let has_queued = dirty.iter().any(|dirty| dirty.file.has_queued_writes());
        if has_queued && !is_planted(Bug::PoolNotWritten) { self.write_queued() } else { Ok(()) }
    }

    pub(super) fn sync_files(&self, dirty: &[DirtyFile]) -> Result<(), Poisoned> {
        self.write_queued_of(dirty)?;
        self.sync_alone(|| self.sync_each(dirty))
    }

    /// Runs syncs of single files while no other one runs. The result is recorded before the next one begins.
    pub(super) fn sync_alone(&self, sync: impl FnOnce() -> Result<(), FileError>) -> Result<(), Poisoned> {
        let _one_at_a_time = lock(&self.syncing);
        self.poison.check()?;
        sync().map_err(|error| self.poison.set(error))
    }

    pub(super) fn sync_each(&self, dirty: &[DirtyFile]) -> Result<(), FileError> {
        for DirtyFile { path, file } in dirty {
            file.sync_data().map_err(FileError::io(FileStep::Sync, path))?;
            lock(&self.counts).file_syncs += 1;
        }
        Ok(())
    }

    /// Makes the whole filesystem durable. Returns `false` if that is disabled or not supported, which is not an error.
    pub(super) fn sync_filesystem(&self) -> Result<bool, Poisoned> {
        let may_sync = self.may_sync_filesystem.load(Ordering::Relaxed);
        let Some(unchanged) = self.filesystem.unchanged.as_ref().filter(|_| may_sync) else { return Ok(false) };
        let _one_at_a_time = lock(&self.filesystem.running);
        self.poison.check()?;
        let number = self.filesystem.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let flush_device = |()| if is_planted(Bug::DeviceCacheNotFlushed) { Ok(()) } else { unchanged.sync_data() };
        match self.disk.sync_filesystem(&self.data_dir).and_then(flush_device) {
            Ok(()) => {
                self.filesystem.succeeded.store(number, Ordering::SeqCst);
                lock(&self.counts).filesystem_syncs += 1;
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                tracing::info!("syncfs is not known to be safe with this filesystem and kernel; syncing file by file");
                self.may_sync_filesystem.store(false, Ordering::Relaxed);
                Ok(false)
            }
            Err(source) => Err(self.poison.set(FileError::io(FileStep::SyncFilesystem, &self.data_dir)(source))),
        }
    }
}
