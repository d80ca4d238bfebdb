//! Replaces a log by one that was written beside it, while the node is stopped.
//!
//! ```text
//!   quarantine/KEY.new ─► complete: quarantine/KEY.ready ─► logs/KEY to quarantine/KEY.N ─► KEY.ready to logs/KEY
//! ```
//!
//! Invariant: after a crash, `logs` has the old log, the complete new one, or none. In the last case
//! [`DataDir::finish_replacements`] takes the last step.

use std::path::PathBuf;

use super::{DataDir, LOGS, Mark, QUARANTINE};
use crate::{FileError, FileStep, Log, LogKey, LogOptions, OpenLogError, files};

const NEW: &str = "new";
const READY: &str = "ready";

impl DataDir {
    /// Creates an empty log that is to replace the one with this key. Call [`DataDir::finish_replacements`] before.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn begin_replacement(&self, key: LogKey, options: LogOptions) -> Result<Log, OpenLogError> {
        Ok(Log::open(&self.disk, &self.staged(key, NEW), key, options, &self.flusher, &self.background)?.0)
    }

    /// Moves a log into quarantine, and its replacement into its place. Both must be closed.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn replace_log(&self, key: LogKey) -> Result<(), FileError> {
        let new = self.staged(key, NEW);
        self.disk.rename(&new, &self.staged(key, READY)).map_err(FileError::io(FileStep::Rename, &new))?;
        self.flusher.sync_dir(&self.path.join(QUARANTINE))?;
        self.move_to_quarantine(key)?;
        self.put_in_place(key)
    }

    /// Completes the replacements whose old log is in quarantine already, and deletes all others.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn finish_replacements(&self) -> Result<(), FileError> {
        for entry in files::list(&*self.disk, &self.path.join(QUARANTINE))? {
            let Some((key, stage @ (NEW | READY))) = entry.name.split_once('.') else { continue };
            let Ok(key) = key.parse() else { continue };
            if stage == READY && !self.has_log(key)? {
                self.put_in_place(key)?;
            } else {
                let folder = self.staged(key, stage);
                self.disk.remove_dir_all(&folder).map_err(FileError::io(FileStep::Remove, &folder))?;
            }
        }
        Ok(())
    }

    /// Declares that a log is to be used as it is: removes its marks of damage and of recovery.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn accept_log(&self, key: LogKey) -> Result<(), FileError> {
        Mark::ALL.into_iter().try_for_each(|mark| self.clear_mark(mark, key))
    }

    /// Returns whether a log lacks bytes whose copy in the journal was damaged.
    pub(crate) fn is_incomplete(&self, key: LogKey) -> bool {
        self.marks.has(Mark::Incomplete, key)
    }

    fn put_in_place(&self, key: LogKey) -> Result<(), FileError> {
        self.accept_log(key)?;
        let ready = self.staged(key, READY);
        self.disk.rename(&ready, &self.log_path(key)).map_err(FileError::io(FileStep::Rename, &ready))?;
        self.flusher.sync_dir(&self.path.join(LOGS))?;
        self.flusher.sync_dir(&self.path.join(QUARANTINE))
    }

    fn staged(&self, key: LogKey, stage: &str) -> PathBuf {
        self.path.join(QUARANTINE).join(format!("{key}.{stage}"))
    }
}
