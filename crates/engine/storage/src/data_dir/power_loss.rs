//! Tells at a start which logs may have lost records that were acknowledged before their sync.
//!
//! ```text
//!   DATA/recovering/KEY.N.unsynced   records below offset N may be acknowledged before they are synced
//!   DATA/recovering/cache            sealed: names the page cache that holds those records
//!   DATA/recovering/KEY.N.lost       that page cache is gone, so records below offset N may be missing
//! ```
//!
//! A log that drops a torn tail after a power loss gets the mark `lost` with offset 0. The tail may have been acknowledged and
//! then damaged (`docs/adr/052`), but other replicas have it in that case, so no offset has to be skipped.
//!
//! The marks are empty files. A process that was killed finds the same page cache again, and has lost nothing.
//!
//! Invariant: `cache` names a new page cache only after every mark from the old one was durably renamed to `lost`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use highwater_types::Offset;

use super::quarantine::RECOVERING;
use crate::disk::Disk;
use crate::locks::lock;
use crate::sealed_file::{self, FileKind};
use crate::{DataDir, FileError, FileStep, Flusher, LogKey, files};

const CACHE: &str = "cache";
const UNSYNCED: &str = "unsynced";
const LOST: &str = "lost";

/// What a log's mark says about the records below an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OffsetMark {
    Unsynced(Offset),
    Lost(Offset),
}

/// The marks of a data directory, at most one for each log.
pub(crate) struct OffsetMarks {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    flusher: Arc<Flusher>,
    present: Mutex<BTreeMap<LogKey, OffsetMark>>,
    /// True if an earlier process has named another page cache.
    follows_power_loss: bool,
    /// Held while a mark changes. Has the name of the page cache until that is in its file.
    unwritten_cache: Mutex<Option<String>>,
}

impl OffsetMarks {
    /// Reads the marks, and turns those from another page cache into marks of a loss.
    pub(super) fn open(disk: &Arc<dyn Disk>, data: &Path, flusher: &Arc<Flusher>) -> Result<Self, FileError> {
        let (dir, cache) = (data.join(RECOVERING), disk.page_cache_id(data));
        let (hook_disk, cache_file) = (Arc::clone(disk), dir.join(CACHE));
        let stored = sealed_file::read(&**disk, &cache_file, FileKind::Mark).ok().flatten();
        let is_same = stored.zip(cache.as_ref()).map(|(stored, cache)| stored.payload == *cache);
        let is_same_cache = is_same == Some(true);
        // After a failed sync the kernel may drop pages that it never wrote.
        flusher.on_poison(Box::new(move |_| drop(hook_disk.remove(&cache_file))));

        let mut found: Vec<_> = files::list(&**disk, &dir)?.iter().filter_map(|entry| parse(&entry.name)).collect();
        // Where a crash left both names of a rename, the later one counts.
        found.sort_unstable();
        let marks = Self {
            disk: Arc::clone(disk),
            dir,
            flusher: Arc::clone(flusher),
            present: Mutex::default(),
            follows_power_loss: is_same == Some(false),
            unwritten_cache: Mutex::new(Some(cache.unwrap_or_default())),
        };
        for &(key, mark) in &found {
            let now = match mark {
                OffsetMark::Unsynced(below) if !is_same_cache => OffsetMark::Lost(below),
                _ => mark,
            };
            marks.change_file(key, marks.get(key).filter(|earlier| *earlier != mark), None)?;
            marks.change_file(key, Some(mark), Some(now))?;
        }
        if !found.is_empty() {
            flusher.sync_dir(&marks.dir)?;
        }
        Ok(marks)
    }

    pub(crate) fn get(&self, key: LogKey) -> Option<OffsetMark> {
        lock(&self.present).get(&key).copied()
    }

    /// Replaces or removes the mark of a log, durably.
    pub(crate) fn set(&self, key: LogKey, mark: Option<OffsetMark>) -> Result<(), FileError> {
        if mark.is_none() && self.get(key).is_none() {
            return Ok(());
        }
        self.set_all(&[(key, mark)])
    }

    /// Replaces or removes the marks of several logs, durably. After an error, each has its old mark or its new one.
    pub(crate) fn set_all(&self, marks: &[(LogKey, Option<OffsetMark>)]) -> Result<(), FileError> {
        let mut unwritten_cache = lock(&self.unwritten_cache);
        if marks.iter().any(|(_, mark)| matches!(mark, Some(OffsetMark::Unsynced(_)))) {
            self.write_cache(&mut unwritten_cache)?;
        }
        let mut created = Vec::new();
        let changed = marks.iter().try_for_each(|&(key, mark)| {
            let old = self.get(key);
            self.change_file(key, old, mark)?;
            created.extend(mark.filter(|_| old.is_none()).map(|mark| self.path(key, mark)));
            Ok(())
        });
        // Also after an error, because a later change only renames the files that exist by now.
        if !marks.is_empty() {
            self.flusher.sync_empty_files(&self.dir, &created)?;
        }
        changed
    }

    /// Marks a log that is about to drop a torn tail, if the machine has lost power since the last start.
    pub(super) fn note_torn_tail(&self, key: LogKey) -> Result<(), FileError> {
        if !self.follows_power_loss || self.get(key).is_some() {
            return Ok(());
        }
        self.set(key, Some(OffsetMark::Lost(Offset::ZERO)))
    }

    fn write_cache(&self, unwritten: &mut Option<String>) -> Result<(), FileError> {
        if let Some(cache) = unwritten {
            self.disk.create_dir_all(&self.dir).map_err(FileError::io(FileStep::CreateDir, &self.dir))?;
            sealed_file::write(&*self.disk, &self.dir.join(CACHE), FileKind::Mark, cache.as_bytes())?;
            *unwritten = None;
        }
        Ok(())
    }

    fn path(&self, key: LogKey, mark: OffsetMark) -> PathBuf {
        match mark {
            OffsetMark::Unsynced(below) => self.dir.join(format!("{key}.{below}.{UNSYNCED}")),
            OffsetMark::Lost(below) => self.dir.join(format!("{key}.{below}.{LOST}")),
        }
    }

    fn change_file(&self, key: LogKey, old: Option<OffsetMark>, new: Option<OffsetMark>) -> Result<(), FileError> {
        let path = |mark| self.path(key, mark);
        match (old.map(path), new.map(path)) {
            (Some(old), Some(new)) if old != new => {
                self.disk.rename(&old, &new).map_err(FileError::io(FileStep::Rename, &old))?;
            }
            (None, Some(new)) => drop(self.disk.create(&new).map_err(FileError::io(FileStep::Create, &new))?),
            (Some(old), None) => drop(files::remove(&*self.disk, &old)?),
            _ => {}
        }
        match new {
            Some(new) => lock(&self.present).insert(key, new),
            None => lock(&self.present).remove(&key),
        };
        Ok(())
    }
}

impl DataDir {
    /// Records durably which page cache is in use, so that the next start can tell a power loss from a kill. Call it when
    /// the logs of the last process have been opened. Blocks.
    ///
    /// # Errors
    /// When the file cannot be written. The old one is safe too, so only a failed sync poisons the directory.
    pub fn note_page_cache(&self) -> Result<(), FileError> {
        let marks = &self.marks.offsets;
        marks.write_cache(&mut lock(&marks.unwritten_cache)).inspect_err(|error| self.poison_if_sync_failed(error))
    }
}

fn parse(name: &str) -> Option<(LogKey, OffsetMark)> {
    let (rest, kind) = name.rsplit_once('.')?;
    let (key, below) = rest.rsplit_once('.')?;
    let (key, below) = (key.parse().ok()?, Offset::new(below.parse().ok()?)?);
    match kind {
        UNSYNCED => Some((key, OffsetMark::Unsynced(below))),
        LOST => Some((key, OffsetMark::Lost(below))),
        _ => None,
    }
}
