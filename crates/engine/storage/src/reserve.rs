//! Reserved disk space for writes that must succeed when the disk is full.
//!
//! A purge frees space, but it must first write a manifest and sometimes a checkpoint. Votes and manifests of a flush
//! round cannot be refused any more either. When one of these writes finds the disk full, it releases the reserved
//! space and tries again.
//!
//! Before that, the ack or the deletion has to be recorded in a log. These entries get up to half of the reserve, in steps.
//!
//! Owns: the file `reserve`. Never: holds data, or is needed for correctness: without it, these writes just fail.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use crate::disk::Disk;
use crate::error::FileError;
use crate::files;
use crate::locks::lock;

/// Size of the reserve. Far more than the manifests and the votes of a node; a checkpoint is rarely larger.
pub(crate) const RESERVE_BYTES: u64 = 4 << 20;
/// The part that is given to the entries of logs at a time.
const STEP_BYTES: u64 = RESERVE_BYTES / 8;
/// A little more than the reserve. Once that is released, it looks like free space, but the existing logs need it for
/// elections, acks and deletions.
pub(crate) const NEW_LOG_FREE_BYTES_MIN: u64 = RESERVE_BYTES + RESERVE_BYTES / 4;
/// The reserve is created again only if this many times its size is free, so that it does not compete with urgent
/// writes.
const FREE_SPACE_FACTOR: u64 = 4;

/// The reserve of a data directory.
#[derive(Default)]
pub(crate) struct Reserve {
    /// Disk and file of the reserve; `None` if the directory never has one.
    place: Option<(Arc<dyn Disk>, PathBuf)>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    held_bytes: u64,
    /// How often the reserve was released.
    releases: u64,
}

impl Reserve {
    /// Uses the file at `path`, which may exist from an earlier start.
    pub(crate) fn new(disk: Arc<dyn Disk>, path: PathBuf) -> Self {
        let held_bytes = disk.open(&path).and_then(|file| file.size()).unwrap_or(0);
        Self { place: Some((disk, path)), state: Mutex::new(State { held_bytes, releases: 0 }) }
    }

    /// Runs `write`. If the disk is full, releases the reserve and runs `write` once more. A failed `write` must have
    /// changed nothing.
    pub(crate) fn retry_when_full<T>(&self, write: impl Fn() -> Result<T, FileError>) -> Result<T, FileError> {
        let releases = lock(&self.state).releases;
        match write() {
            Err(error) if error.is_disk_full() && self.release(releases) => write(),
            written => written,
        }
    }

    /// Releases the reserve. Returns whether there is more space than after `releases` releases: several writes may find
    /// the disk full at the same time, and one release is for all of them.
    fn release(&self, releases: u64) -> bool {
        let Some((disk, path)) = &self.place else { return false };
        let mut state = lock(&self.state);
        if std::mem::take(&mut state.held_bytes) > 0 {
            tracing::debug!(file = %path.display(), "the disk is full: released the reserved space");
            state.releases += u64::from(disk.remove(path).is_ok());
        }
        state.releases > releases
    }

    /// Frees one step of the reserve, unless only half of it is left. Returns whether it has.
    pub(crate) fn release_step(&self) -> bool {
        let Some((disk, path)) = &self.place else { return false };
        let mut state = lock(&self.state);
        let rest = state.held_bytes.saturating_sub(STEP_BYTES);
        if rest < RESERVE_BYTES / 2 {
            return false;
        }
        state.held_bytes = create(&**disk, path, rest);
        true
    }

    /// Creates the reserve again if it was released and enough space is free. Best effort.
    pub(crate) fn refill(&self) {
        let Some((disk, path)) = &self.place else { return };
        let mut state = lock(&self.state);
        if state.held_bytes != RESERVE_BYTES && has_space(&**disk, path) {
            state.held_bytes = create(&**disk, path, RESERVE_BYTES);
        }
    }
}

fn has_space(disk: &dyn Disk, path: &Path) -> bool {
    disk.space(files::parent(path)).is_ok_and(|space| space.free_bytes >= FREE_SPACE_FACTOR * RESERVE_BYTES)
}

/// Replaces the file, and returns the bytes that it holds afterwards.
fn create(disk: &dyn Disk, path: &Path, bytes: u64) -> u64 {
    // A crash or a failed attempt may have left an incomplete file.
    let _nothing_there = disk.remove(path);
    let created = disk.create(path).and_then(|file| file.allocate(0..bytes));
    if created.is_err() {
        let _best_effort = disk.remove(path);
    }
    created.map_or(0, |()| bytes)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::io::ErrorKind;

    use super::*;
    use crate::disk::sim::SimDisk;
    use crate::error::FileStep;

    fn full() -> FileError {
        FileError::io(FileStep::Write, Path::new("/data/manifest.tmp"))(ErrorKind::StorageFull.into())
    }

    #[test]
    fn one_release_is_for_every_write_that_found_the_disk_full() {
        let disk = Arc::new(SimDisk::new(1));
        disk.create_dir_all(Path::new("/data")).unwrap();
        let reserve = Reserve::new(disk, PathBuf::from("/data/reserve"));
        reserve.refill();
        let (outer, inner) = (Cell::new(0), Cell::new(0));
        let attempt = |attempts: &Cell<u32>| {
            attempts.set(attempts.get() + 1);
            if attempts.get() == 1 { Err(full()) } else { Ok(()) }
        };
        let written = reserve.retry_when_full(|| {
            // Another write releases the reserve while this one is about to fail.
            if outer.get() == 0 {
                reserve.retry_when_full(|| attempt(&inner)).unwrap();
            }
            attempt(&outer)
        });
        assert!(written.is_ok(), "{written:?}");
        assert!(reserve.retry_when_full(|| Err::<(), _>(full())).is_err(), "nothing is left to release");
        reserve.refill();
        outer.set(0);
        reserve.retry_when_full(|| attempt(&outer)).unwrap();
    }
}
