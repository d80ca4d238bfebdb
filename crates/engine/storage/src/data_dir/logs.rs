//! The logs of a data directory: opening, listing and deleting them.

use std::path::{Path, PathBuf};

use super::generations::Generation;
use super::quarantine::Mark;
use super::{DELETED, DataDir, INCOMPLETE, LOGS, log_key, log_path};
use crate::error::{Damage, FileError, FileStep};
use crate::files::if_exists;
use crate::locks::lock;
use crate::log::{Log, LogOptions, LogWatch, OpenLogError, RecoveryReport};
use crate::log_key::LogKey;

impl DataDir {
    /// Opens a log and creates an empty one if it does not exist. Open each log once and clone the handle.
    ///
    /// # Errors
    /// When a file of the log is damaged, missing or has a newer format, the disk fails, or the log is already open.
    ///
    /// # Panics
    /// When the identity was not set: the next start would refuse a directory that has logs but no identity.
    pub fn open_log(&self, key: LogKey, options: LogOptions) -> Result<(Log, RecoveryReport), OpenLogError> {
        self.open_log_with(key, options, &|| Ok(()))
    }

    /// Opens a log that other nodes have too. If it drops a torn tail after a power loss, it remembers that
    /// ([`Log::has_dropped_tail`]).
    ///
    /// # Errors
    /// As [`DataDir::open_log`], which also tells when this panics.
    pub fn open_replicated_log(&self, key: LogKey, options: LogOptions) -> Result<(Log, RecoveryReport), OpenLogError> {
        self.open_log_with(key, options, &|| self.marks.offsets.note_torn_tail(key))
    }

    fn open_log_with(
        &self,
        key: LogKey,
        options: LogOptions,
        on_torn_tail: &dyn Fn() -> Result<(), FileError>,
    ) -> Result<(Log, RecoveryReport), OpenLogError> {
        assert!(self.identity().is_some(), "the identity of a data directory must be set before its first log is made");
        let path = self.log_path(key);
        if self.marks.has(Mark::Incomplete, key) {
            return Err(FileError::damaged(&path, Damage::BadContents(INCOMPLETE)).into());
        }
        if !self.begin_open(key) {
            // The flusher and the background work may hold the last handles of a log that was closed. Let them finish.
            self.flusher.drain();
            self.background.run_pending();
            if !self.begin_open(key) {
                return Err(OpenLogError::AlreadyOpen(path));
            }
        }
        let opened = Log::open_with(&self.disk, &path, key, options, &self.flusher, &self.background, on_torn_tail);
        let opened = opened.and_then(|(log, report)| {
            log.set_marks(&self.marks)?;
            Ok((log, report))
        });
        match &opened {
            Ok((log, _)) => {
                lock(&self.opened).insert(key, Some(log.watch()));
            }
            Err(_) => {
                lock(&self.opened).remove(&key);
            }
        }
        opened
    }

    /// Marks a log as being opened, unless it is already open. Returns whether it did.
    pub(super) fn begin_open(&self, key: LogKey) -> bool {
        let mut opened = lock(&self.opened);
        let is_free = opened.get(&key).is_none_or(|watch| watch.as_ref().is_some_and(|watch| !watch.may_write()));
        if is_free {
            opened.insert(key, None);
        }
        is_free
    }

    /// Frees what is remembered about a log that has been closed.
    pub fn forget_closed_log(&self, key: LogKey) {
        let mut opened = lock(&self.opened);
        if opened.get(&key).is_some_and(|watch| watch.as_ref().is_some_and(|watch| !watch.may_write())) {
            opened.remove(&key);
        }
    }

    /// Returns the folder of a log, which need not exist.
    pub fn log_path(&self, key: LogKey) -> PathBuf {
        log_path(&self.path, key)
    }

    /// Returns the keys of the existing logs, sorted.
    ///
    /// # Errors
    /// When the folder cannot be listed.
    pub fn logs(&self) -> Result<Vec<LogKey>, FileError> {
        let keys = self.log_entries()?.iter().filter_map(log_key).collect();
        Ok(keys)
    }

    /// Returns whether a log exists, without listing all others.
    ///
    /// # Errors
    /// When its folder cannot be listed.
    pub fn has_log(&self, key: LogKey) -> Result<bool, FileError> {
        let folder = self.log_path(key);
        Ok(if_exists(self.disk.list(&folder)).map_err(FileError::io(FileStep::List, &folder))?.is_some())
    }

    /// Deletes a log and its votes durably. The log must be closed and its last handle not in use. Deleting a log that
    /// does not exist succeeds. The disk space is free soon after readers have dropped their last slice of the log.
    ///
    /// # Errors
    /// When the disk fails; a failed sync poisons the directory.
    pub fn delete_log(&self, key: LogKey) -> Result<(), FileError> {
        let mut deleted = self.log_path(key).into_os_string();
        deleted.push(DELETED);
        let deleted = Path::new(&deleted);
        // Rename the folder first: a crash could otherwise leave a folder with only some segments, which looks like
        // damage.
        self.move_log(key, deleted)?;
        self.flusher.sync_dir(&self.path.join(LOGS))?;
        // A log that is still open stays registered, so that opening it again is refused.
        let is_closed = |watch: &Option<LogWatch>| watch.as_ref().is_some_and(|watch| !watch.may_write());
        let closed = lock(&self.opened).extract_if(key..=key, |_, watch| is_closed(watch)).next();
        if let Some((_, Some(watch))) = closed {
            watch.note_deletion();
        }
        // Remove the votes only after the log: a replica without its vote could vote twice in one term.
        self.votes.remove(key);
        Mark::ALL.into_iter().try_for_each(|mark| self.clear_mark(mark, key))?;
        self.marks.offsets.set(key, None)?;
        self.marks.generations.update(key, |_| Generation::default())?;
        if self.flusher.trash.as_ref().is_some_and(|trash| trash.take(deleted)) {
            return Ok(());
        }
        self.disk.remove_dir_all(deleted).map_err(FileError::io(FileStep::Remove, deleted))
    }

    /// Renames the folder of a log, whose key is then free for another one. Returns `None` if it has no folder.
    pub(super) fn move_log(&self, key: LogKey, to: &Path) -> Result<Option<()>, FileError> {
        let folder = self.log_path(key);
        self.flusher
            .remove_from_journal(key)
            .map_err(std::io::Error::other)
            .map_err(FileError::io(FileStep::Sync, &folder))?;
        if_exists(self.disk.rename(&folder, to)).map_err(FileError::io(FileStep::Rename, &folder))
    }
}
