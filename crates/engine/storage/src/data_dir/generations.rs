//! The generations of logs, which tell a log from an earlier one with the same key.
//!
//! ```text
//!   DATA/generations/KEY.G              the log has generation G, and its replica is not admitted to its group yet
//!   DATA/generations/KEY.G.TERM.INDEX   the replica was admitted when this entry was committed
//! ```
//!
//! The marks are empty files. A log without one has generation 0. They are kept outside the folder of the log, so a log
//! that replaces a quarantined one has the same generation.
//!
//! Invariant: [`DataDir::begin_generation`] writes a mark only after the earlier log and its vote are durably deleted.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use highwater_types::EntryId;

use super::DataDir;
use crate::disk::Disk;
use crate::locks::lock;
use crate::{FileError, FileStep, Flusher, LogKey, files, maps};

#[cfg(test)]
mod tests;

pub(super) const GENERATIONS: &str = "generations";

/// The generation of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation {
    /// Its number; 0 if the log has no mark.
    pub number: u32,
    /// The entry that was committed when a leader admitted the replica. Generation 0 needs no admission, and has none.
    pub admitted_at: Option<EntryId>,
}

impl Generation {
    /// Returns whether the replica still has to be admitted to its group.
    pub const fn awaits_admission(self) -> bool {
        self.number != 0 && self.admitted_at.is_none()
    }
}

/// The generations in a data directory.
pub(crate) struct Generations {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    flusher: Arc<Flusher>,
    /// The durable marks.
    present: Mutex<BTreeMap<LogKey, Generation>>,
    /// Held while a mark changes, so that readers of `present` never wait for the disk.
    changing: Mutex<()>,
}

impl Generations {
    /// Reads the marks, and makes them durable: a killed process may have left them in the page cache.
    pub(super) fn open(disk: &Arc<dyn Disk>, data: &Path, flusher: &Arc<Flusher>) -> Result<Self, FileError> {
        let dir = data.join(GENERATIONS);
        let mut found: Vec<_> = files::list(&**disk, &dir)?.iter().filter_map(|entry| parse(&entry.name)).collect();
        // Where a crash left both names of a rename, the later one counts.
        found.sort_unstable();
        let mut present = BTreeMap::new();
        for (key, generation) in found {
            if let Some(earlier) = present.insert(key, generation) {
                files::remove(&**disk, &dir.join(name(key, earlier)))?;
            }
        }
        if !present.is_empty() {
            flusher.sync_dir(&dir)?;
        }
        let (disk, flusher) = (Arc::clone(disk), Arc::clone(flusher));
        Ok(Self { disk, dir, flusher, present: Mutex::new(present), changing: Mutex::default() })
    }

    pub(crate) fn get(&self, key: LogKey) -> Generation {
        lock(&self.present).get(&key).copied().unwrap_or_default()
    }

    /// Replaces the generation of a log by the result of `change`, durably, and returns that result.
    pub(crate) fn update(
        &self,
        key: LogKey,
        change: impl FnOnce(Generation) -> Generation,
    ) -> Result<Generation, FileError> {
        let _changing = lock(&self.changing);
        let old = self.get(key);
        let new = change(old);
        let path = |generation: Generation| (generation.number != 0).then(|| self.dir.join(name(key, generation)));
        match (path(old), path(new)) {
            (Some(old), Some(new)) if old != new => {
                self.disk.rename(&old, &new).map_err(FileError::io(FileStep::Rename, &old))?;
            }
            (None, Some(new)) => self.create(&new)?,
            (Some(old), None) => drop(files::remove(&*self.disk, &old)?),
            _ => return Ok(old),
        }
        self.flusher.sync_dir(&self.dir)?;
        maps::set(&mut lock(&self.present), key, (new.number != 0).then_some(new));
        Ok(new)
    }

    fn create(&self, mark: &Path) -> Result<(), FileError> {
        self.disk.create_dir_all(&self.dir).map_err(FileError::io(FileStep::CreateDir, &self.dir))?;
        self.flusher.sync_dir(files::parent(&self.dir))?;
        // An attempt that failed may have left the file.
        files::remove(&*self.disk, mark)?;
        self.disk.create(mark).and_then(|file| file.sync_data()).map_err(FileError::io(FileStep::Create, mark))
    }
}

impl DataDir {
    /// Returns the generation of a log, which need not exist.
    pub fn generation(&self, key: LogKey) -> Generation {
        self.marks.generations.get(key)
    }

    /// Returns the keys that have a generation above 0. After a crash, some of them may have no log.
    pub fn keys_with_generations(&self) -> Vec<LogKey> {
        lock(&self.marks.generations.present).keys().copied().collect()
    }

    /// Deletes a log with its vote, if there is one, and records that the next log with this key has the generation
    /// `number` and awaits its admission. The log must be closed. Blocks.
    ///
    /// # Errors
    /// When the disk fails; a failed sync poisons the directory.
    pub fn begin_generation(&self, key: LogKey, number: u32) -> Result<(), FileError> {
        self.delete_log(key)?;
        // A vote that came back after a crash would make the new log look like one that was lost.
        self.flusher.flush()?;
        self.marks.generations.update(key, |_| Generation { number, admitted_at: None }).map(drop)
    }

    /// Records that a log has the generation `number` and needs no admission, and keeps the log. Blocks.
    ///
    /// # Errors
    /// When the disk fails; a failed sync poisons the directory.
    pub fn adopt_generation(&self, key: LogKey, number: u32) -> Result<(), FileError> {
        self.marks.generations.update(key, |_| Generation { number, admitted_at: Some(EntryId::default()) }).map(drop)
    }
}

fn name(key: LogKey, Generation { number, admitted_at }: Generation) -> String {
    match admitted_at {
        Some(EntryId { term, index }) => format!("{key}.{number}.{}.{}", term.get(), index.get()),
        None => format!("{key}.{number}"),
    }
}

fn parse(name: &str) -> Option<(LogKey, Generation)> {
    let (key, number, admitted_at) = match name.split('.').collect::<Vec<_>>()[..] {
        [key, number] => (key, number, None),
        [key, number, term, index] => (key, number, Some(EntryId::new(term.parse().ok()?, index.parse().ok()?))),
        _ => return None,
    };
    Some((key.parse().ok()?, Generation { number: number.parse().ok().filter(|number| *number != 0)?, admitted_at }))
}
