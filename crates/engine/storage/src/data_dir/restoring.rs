//! The mark of a data directory that a restore has begun to prepare.
//!
//! With an identity and without its metadata, such a directory would start as an empty cluster that owns the bucket.
//!
//! Invariant: the empty file `DATA/restoring` exists from before the identity is written until the metadata is durable.

use super::DataDir;
use crate::{FileError, FileStep, files};

pub(super) const RESTORING: &str = "restoring";

impl DataDir {
    /// Returns whether a restore into this directory was interrupted.
    ///
    /// # Errors
    /// When the directory cannot be listed.
    pub fn is_restoring(&self) -> Result<bool, FileError> {
        Ok(files::list(&*self.disk, &self.path)?.iter().any(|entry| entry.name == RESTORING))
    }

    /// Records durably that a restore begins to write. Blocks.
    ///
    /// # Errors
    /// When the mark cannot be written.
    pub fn begin_restore(&self) -> Result<(), FileError> {
        let mark = self.path.join(RESTORING);
        if !self.is_restoring()? {
            self.disk.create(&mark).map_err(FileError::io(FileStep::Create, &mark))?;
        }
        self.flusher.sync_empty_files(&self.path, &[mark])
    }

    /// Records durably that the restore is complete. Blocks.
    ///
    /// # Errors
    /// When the mark cannot be removed.
    pub fn end_restore(&self) -> Result<(), FileError> {
        files::remove(&*self.disk, &self.path.join(RESTORING))?;
        self.flusher.sync_dir(&self.path)
    }
}
