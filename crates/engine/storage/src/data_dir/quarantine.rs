//! Quarantine of damaged logs, and the marks that record it.
//!
//! ```text
//!   DATA/quarantine/KEY.N     the unchanged folder of a damaged log; nothing here is ever deleted
//!   DATA/recovering/KEY       sealed: the log was recreated and lacks entries that its replica acknowledged
//!   DATA/recovering/KEY.bad   sealed: damage was found while the log was open; the next open quarantines the log
//!   DATA/recovering/KEY.cut   sealed: the log lacks bytes whose copy in the journal was damaged
//! ```
//!
//! Owns: the order of the steps: first the mark, then the move. Never: changes the votes. A vote that the replica gave
//! with the damaged log stays valid.
//!
//! Invariant: the mark exists from before the damaged log is moved until [`Marks::clear`], even across crashes.
//! The broker keeps a replica with a mark out of elections: its new log lacks entries that it has acknowledged, so its
//! vote could elect a leader that lacks them too.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::generations::Generations;
use super::power_loss::OffsetMarks;
use super::{DataDir, LOGS};
use crate::disk::Disk;
use crate::error::{FileError, FileStep};
use crate::files;
use crate::flush::Flusher;
use crate::locks::lock;
use crate::log_key::LogKey;
use crate::sealed_file::{self, FileKind};

mod replacement;
#[cfg(test)]
mod tests;

pub(super) const QUARANTINE: &str = "quarantine";
pub(super) const RECOVERING: &str = "recovering";

/// Meaning of a mark on a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mark {
    /// The log was recreated after damage, and its replica has not caught up since.
    Recovering,
    /// Damage was found while the log was open.
    Damaged,
    /// The log lacks bytes whose copy in the journal was damaged. It is never opened again.
    Incomplete,
}

impl Mark {
    pub(super) const ALL: [Self; 3] = [Self::Recovering, Self::Damaged, Self::Incomplete];

    /// Returns what follows the log's key in the name of the mark.
    const fn suffix(self) -> &'static str {
        match self {
            Self::Recovering => "",
            Self::Damaged => ".bad",
            Self::Incomplete => ".cut",
        }
    }
}

/// Marks of a data directory, shared with its logs.
pub(crate) struct Marks {
    disk: Arc<dyn Disk>,
    data: PathBuf,
    flusher: Arc<Flusher>,
    present: Mutex<BTreeSet<(Mark, LogKey)>>,
    pub(crate) offsets: OffsetMarks,
    pub(crate) generations: Generations,
}

impl Marks {
    /// Reads the existing marks. Only the name counts: a mark with unreadable contents is still a mark.
    pub(super) fn read(disk: &Arc<dyn Disk>, data: &Path, flusher: &Arc<Flusher>) -> Result<Self, FileError> {
        let parse = |name: &str| {
            Mark::ALL.into_iter().find_map(|mark| Some((mark, name.strip_suffix(mark.suffix())?.parse().ok()?)))
        };
        let names = files::list(&**disk, &data.join(RECOVERING))?;
        let present = Mutex::new(names.iter().filter_map(|entry| parse(&entry.name)).collect());
        let offsets = OffsetMarks::open(disk, data, flusher)?;
        let generations = Generations::open(disk, data, flusher)?;
        let (disk, flusher) = (Arc::clone(disk), Arc::clone(flusher));
        Ok(Self { disk, data: data.to_owned(), flusher, present, offsets, generations })
    }

    pub(crate) fn has(&self, mark: Mark, key: LogKey) -> bool {
        lock(&self.present).contains(&(mark, key))
    }

    /// Writes a mark durably.
    pub(crate) fn set(&self, mark: Mark, key: LogKey, reason: &str) -> Result<(), FileError> {
        let dir = self.data.join(RECOVERING);
        self.disk.create_dir_all(&dir).map_err(FileError::io(FileStep::CreateDir, &dir))?;
        self.flusher.sync_dir(&self.data)?;
        let path = dir.join(format!("{key}{}", mark.suffix()));
        let write = || sealed_file::write(&*self.disk, &path, FileKind::Mark, reason.as_bytes());
        self.flusher.reserve.retry_when_full(write)?;
        lock(&self.present).insert((mark, key));
        Ok(())
    }

    /// Removes a mark durably.
    pub(crate) fn clear(&self, mark: Mark, key: LogKey) -> Result<(), FileError> {
        let dir = self.data.join(RECOVERING);
        if files::remove(&*self.disk, &dir.join(format!("{key}{}", mark.suffix())))? {
            self.flusher.sync_dir(&dir)?;
        }
        lock(&self.present).remove(&(mark, key));
        Ok(())
    }
}

impl DataDir {
    /// Returns whether the replica of this log was recreated after damage and has not caught up since.
    pub fn is_recovering(&self, key: LogKey) -> bool {
        self.marks.has(Mark::Recovering, key)
    }

    /// Returns whether damage was found in this log while it was open.
    pub fn is_marked_damaged(&self, key: LogKey) -> bool {
        self.marks.has(Mark::Damaged, key)
    }

    /// Records durably that the replica of this log lacks entries that it has acknowledged. Blocks.
    ///
    /// # Errors
    /// When the mark cannot be written.
    pub fn begin_recovery(&self, key: LogKey, reason: &str) -> Result<(), FileError> {
        self.marks.set(Mark::Recovering, key, reason)
    }

    /// Moves the folder of a log into quarantine, so that the next open creates a new log. Returns the folder's new
    /// path, or `None` if the log had no folder. The log must not be in use. Blocks.
    ///
    /// # Errors
    /// When the disk fails; a failed sync poisons the directory.
    pub fn quarantine_log(&self, key: LogKey, reason: &str) -> Result<Option<PathBuf>, FileError> {
        self.begin_recovery(key, reason)?;
        let moved = self.move_to_quarantine(key)?;
        self.clear_mark(Mark::Damaged, key)?;
        self.clear_mark(Mark::Incomplete, key)?;
        Ok(moved)
    }

    fn move_to_quarantine(&self, key: LogKey) -> Result<Option<PathBuf>, FileError> {
        let quarantine = self.path.join(QUARANTINE);
        self.disk.create_dir_all(&quarantine).map_err(FileError::io(FileStep::CreateDir, &quarantine))?;
        self.flusher.sync_dir(&self.path)?;
        let target = self.quarantine_path(key, self.last_quarantine_number(key)?.unwrap_or(0).saturating_add(1));
        let moved = self.move_log(key, &target)?;
        self.flusher.sync_dir(&quarantine)?;
        self.flusher.sync_dir(&self.path.join(LOGS))?;
        Ok(moved.map(|()| target))
    }

    /// Removes a mark if the log has it.
    pub(super) fn clear_mark(&self, mark: Mark, key: LogKey) -> Result<(), FileError> {
        if self.marks.has(mark, key) { self.marks.clear(mark, key) } else { Ok(()) }
    }

    /// Returns the folder of the latest log with this key in quarantine. Blocks.
    ///
    /// # Errors
    /// When the quarantine cannot be listed.
    pub fn last_quarantined(&self, key: LogKey) -> Result<Option<PathBuf>, FileError> {
        Ok(self.last_quarantine_number(key)?.map(|number| self.quarantine_path(key, number)))
    }

    fn last_quarantine_number(&self, key: LogKey) -> Result<Option<u64>, FileError> {
        let (taken, prefix) = (files::list(&*self.disk, &self.path.join(QUARANTINE))?, format!("{key}."));
        Ok(taken.iter().filter_map(|entry| entry.name.strip_prefix(&prefix)?.parse().ok()).max())
    }

    fn quarantine_path(&self, key: LogKey, number: u64) -> PathBuf {
        self.path.join(QUARANTINE).join(format!("{key}.{number}"))
    }
}
