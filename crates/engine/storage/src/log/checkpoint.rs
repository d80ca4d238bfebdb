//! Checkpoint of the state machine, stored next to its log.
//!
//! Owns: the sealed file `checkpoint`. Never: interprets its contents.

use std::path::PathBuf;

use bytes::Bytes;

use super::Log;
use super::file_name::CHECKPOINT;
use crate::error::{FileError, FileStep};
use crate::flush::Flusher;
use crate::locks::lock;
use crate::sealed_file::{self, FileKind};

impl Log {
    /// Replaces the checkpoint of the state machine, durably.
    ///
    /// # Errors
    /// When the log is closed, or the disk fails. If the disk is full, the old checkpoint is unchanged.
    pub fn write_checkpoint(&self, bytes: &[u8]) -> Result<(), FileError> {
        let (disk, flusher, path) = (&self.inner.disk, &self.inner.flusher, self.checkpoint_path());
        let _one_at_a_time = lock(&self.inner.checkpointing);
        // The folder of a closed log may be gone, which is no failure of the disk.
        if lock(&self.inner.writer).is_closed {
            return Err(FileError::io(FileStep::Write, &path)(std::io::Error::other("the log is closed")));
        }
        let write = || sealed_file::write(&**disk, &path, FileKind::Checkpoint, bytes);
        // After an error other than a full disk, either the old or the new checkpoint may be on the disk.
        flusher.reserve.retry_when_full(write).inspect_err(|error| flusher.poison_unless_full(error))
    }

    /// Returns the checkpoint, or `None` if none was written.
    ///
    /// # Errors
    /// When the checkpoint is damaged, unreadable or has a newer format.
    pub fn read_checkpoint(&self) -> Result<Option<Bytes>, FileError> {
        let sealed = sealed_file::read(&*self.inner.disk, &self.checkpoint_path(), FileKind::Checkpoint)?;
        Ok(sealed.map(|sealed| sealed.payload))
    }

    /// Returns the size of the checkpoint's file; `None` if it is missing, or [`Log::read_checkpoint`] would fail too. Blocks.
    pub fn checkpoint_bytes(&self) -> Option<usize> {
        let file = self.inner.disk.open_read_only(&self.checkpoint_path()).ok()?;
        usize::try_from(file.size().ok()?).ok()
    }

    /// Returns the path of the checkpoint, which need not exist, for error messages.
    pub fn checkpoint_path(&self) -> PathBuf {
        self.inner.dir.join(CHECKPOINT)
    }
}

impl Flusher {
    /// Makes the entries of these logs durable, and replaces their checkpoints, with two syncs of the filesystem for all.
    /// Skips logs that are closed. Only one thread may call it, and with each log once. Blocks.
    ///
    /// # Errors
    /// When the disk fails or is full, or the filesystem cannot be synced. Each log has its old or its new checkpoint.
    pub fn write_checkpoints(&self, checkpoints: &[(&Log, &[u8])]) -> Result<(), FileError> {
        let _one_at_a_time: Vec<_> = checkpoints.iter().map(|(log, _)| lock(&log.inner.checkpointing)).collect();
        let open: Vec<_> = checkpoints.iter().filter(|(log, _)| !lock(&log.inner.writer).is_closed).collect();
        let kind = FileKind::Checkpoint;
        for (log, bytes) in &open {
            sealed_file::stage(&*log.inner.disk, &log.checkpoint_path(), kind, kind.version(), bytes)?;
        }
        // A checkpoint must not be ahead of its log, and only a round lists a new segment in the manifest.
        open.iter().for_each(|(log, _)| log.request_sync());
        self.flush()?;
        self.sync_whole_filesystem()?;
        for (log, _) in &open {
            let path = log.checkpoint_path();
            let renamed = log.inner.disk.rename(&sealed_file::temporary_path(&path), &path);
            renamed
                .map_err(FileError::io(FileStep::Rename, &path))
                .inspect_err(|error| self.poison_unless_full(error))?;
        }
        self.sync_whole_filesystem()
    }
}
