//! Creates many logs with two syncs for all of them.
//!
//! ```text
//!   write each log into logs/KEY.tmp ─► sync ─► rename each folder to logs/KEY ─► sync logs
//! ```
//!
//! Invariant: after a crash, each log is either complete or absent. The next start removes unfinished folders.

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use highwater_types::Timestamp;

use super::generations::Generation;
use super::quarantine::Mark;
use super::{DataDir, LOGS};
use crate::locks::lock;
use crate::log::{Draft, Log, LogOptions, OpenLogError, Place};
use crate::sealed_file::temporary_path;
use crate::{FileError, FileStep, LogKey, MembershipEntry};

impl DataDir {
    /// Creates and opens logs that hold the entry `first`, durably. Leaves out each key of which the directory has a log,
    /// a vote or a mark, so that a lost log is never replaced. Keeps two files of each log open meanwhile. Blocks.
    ///
    /// # Errors
    /// When the disk fails or is full. No log is open then, and [`DataDir::open_log`] finds each complete or absent.
    ///
    /// # Panics
    /// As [`DataDir::open_log`].
    pub fn create_logs(
        &self,
        wanted: Vec<(LogKey, LogOptions)>,
        first: &MembershipEntry,
        now: Timestamp,
    ) -> Result<Vec<Log>, OpenLogError> {
        assert!(self.identity().is_some(), "the identity of a data directory must be set before its first log is made");
        self.flusher.poison().check()?;
        let new = wanted.into_iter().filter(|(key, _)| self.is_unused(*key) && self.begin_open(*key));
        let new: Vec<_> = new.map(|(key, options)| (key, self.log_path(key), options.clamped())).collect();
        if new.is_empty() {
            return Ok(Vec::new());
        }
        let (disk, flusher, on_torn_tail) = (&self.disk, &self.flusher, &|| Ok(()));
        let places: Vec<_> = new
            .iter()
            .map(|(key, dir, options)| Place { disk, dir, key: *key, options, flusher, on_torn_tail })
            .collect();
        let logs = self.create_at(&places, first, now).inspect_err(|_| {
            for place in &places {
                let _removed_by_the_next_start = disk.remove_dir_all(&temporary_path(place.dir));
                lock(&self.opened).remove(&place.key);
            }
        })?;
        lock(&self.opened).extend(logs.iter().map(|log| (log.key(), Some(log.watch()))));
        Ok(logs)
    }

    fn is_unused(&self, key: LogKey) -> bool {
        self.votes.get(key).is_none()
            && !Mark::ALL.into_iter().any(|mark| self.marks.has(mark, key))
            && self.marks.offsets.get(key).is_none()
            && self.generation(key) == Generation::default()
            && matches!(self.has_log(key), Ok(false))
    }

    fn create_at(
        &self,
        places: &[Place<'_>],
        first: &MembershipEntry,
        now: Timestamp,
    ) -> Result<Vec<Log>, OpenLogError> {
        let folders: Vec<PathBuf> = places.iter().map(|place| temporary_path(place.dir)).collect();
        let folders: Vec<&Path> = folders.iter().map(PathBuf::as_path).collect();
        let drafts = places.iter().zip(&folders).map(|(place, folder)| Draft::write(place, folder, first, now));
        let drafts = drafts.collect::<Result<Vec<_>, _>>()?;
        let files: Vec<_> = drafts.iter().flat_map(|draft| draft.files.clone()).collect();
        self.flusher.sync_shared(&files, &folders)?;
        for (place, folder) in places.iter().zip(folders) {
            self.disk.rename(folder, place.dir).map_err(FileError::io(FileStep::Rename, folder))?;
        }
        self.flusher.sync_dir(&self.path.join(LOGS))?;
        let open = |(place, draft): (&Place<'_>, Draft)| {
            let (log, _) = Log::of(place, draft.finish(place), &self.background);
            log.set_marks(&self.marks)?;
            Ok(log)
        };
        places.iter().zip(drafts).map(open).collect()
    }
}
