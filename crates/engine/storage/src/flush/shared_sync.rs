//! Lets logs that are opened at the same time share their syncs (`docs/adr/011`).
//!
//! Callers that arrive while a sync runs form a group. One of them then syncs for the whole group, with one sync of the
//! filesystem. A caller that is alone syncs only its own files.
//!
//! Invariant: a caller succeeds only after a sync that began after its call, and only if no sync has failed.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Condvar, Mutex, PoisonError};

use super::{DIRTY_FILES_MAX, DirtyFile, Flusher, Shared};
use crate::error::FileError;
use crate::files;
use crate::locks::lock;
use crate::poison::Poisoned;

/// The callers that wait for a shared sync.
#[derive(Default)]
pub(super) struct SharedSync {
    groups: Mutex<Groups>,
    synced: Condvar,
}

#[derive(Default)]
struct Groups {
    /// What the group that is forming needs.
    forming: Needs,
    /// The number of groups whose sync has begun, and of those whose sync has ended.
    begun: u64,
    ended: u64,
}

#[derive(Default)]
struct Needs {
    files: Vec<DirtyFile>,
    dirs: BTreeSet<PathBuf>,
}

impl Flusher {
    /// Makes files, and the names in folders, durable. No other thread may use these files.
    ///
    /// # Errors
    /// Final: the directory is poisoned.
    pub(crate) fn sync_shared(&self, files: &[DirtyFile], dirs: &[&Path]) -> Result<(), Poisoned> {
        let shared = &*self.shared;
        let (files, dirs) = (files.to_vec(), dirs.iter().map(|dir| dir.to_path_buf()).collect());
        if !shared.may_sync_filesystem.load(Ordering::Relaxed) {
            // File by file, the callers are faster side by side.
            shared.sync_one_by_one(&Needs { files, dirs }).map_err(|error| shared.poison.set(error))?;
            return shared.poison.check();
        }
        let mut groups = lock(&shared.opening.groups);
        groups.forming.files.extend(files);
        groups.forming.dirs.extend(dirs);
        let own = groups.begun;
        while groups.ended < own {
            groups = shared.opening.synced.wait(groups).unwrap_or_else(PoisonError::into_inner);
        }
        if groups.begun == own {
            groups.begun += 1;
            let needs = std::mem::take(&mut groups.forming);
            drop(groups);
            shared.sync_group(&needs);
            groups = lock(&shared.opening.groups);
            groups.ended += 1;
            shared.opening.synced.notify_all();
        }
        while groups.ended == own {
            groups = shared.opening.synced.wait(groups).unwrap_or_else(PoisonError::into_inner);
        }
        shared.poison.check()
    }
}

impl Shared {
    /// Syncs for a group. Its members learn of a failure from the poison.
    fn sync_group(&self, needs: &Needs) {
        let sync = || {
            let is_large = needs.files.len() + needs.dirs.len() > DIRTY_FILES_MAX;
            if is_large && self.sync_filesystem()? { Ok(()) } else { self.sync_alone(|| self.sync_one_by_one(needs)) }
        };
        if catch_unwind(AssertUnwindSafe(sync)).is_err() {
            self.poison.set("a sync panicked; see the log");
        }
    }

    fn sync_one_by_one(&self, needs: &Needs) -> Result<(), FileError> {
        self.sync_each(&needs.files)?;
        needs.dirs.iter().try_for_each(|dir| files::sync_dir(&*self.disk, dir))
    }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::sync::Arc;
    use std::thread;

    use super::*;
    use crate::SyncFilesystem;
    use crate::disk::Disk as _;
    use crate::disk::sim::{Fault, SimDisk};
    use crate::testing::read_file;

    const CALLERS: usize = 8;

    fn path(number: usize) -> PathBuf {
        format!("/data/{number}").into()
    }

    /// Lets one caller begin its sync, and all others arrive during it. Returns the results, and the flusher.
    fn sync_together(disk: &SimDisk) -> (Vec<Result<(), Poisoned>>, Flusher) {
        let dir = Path::new("/data");
        disk.create_dir_all(dir).unwrap();
        disk.create(&dir.join(crate::data_dir::LOCK)).unwrap();
        let flusher = Flusher::new(Arc::new(disk.clone()), dir, SyncFilesystem::Auto, Arc::default());
        let call = |number| {
            let file = disk.create(&path(number)).unwrap();
            file.write_at(0, &mut [IoSlice::new(b"kept")]).unwrap();
            flusher.sync_shared(&[DirtyFile { path: path(number).into(), file }], &[dir])
        };
        let until = |is_met: fn(&Groups) -> bool| {
            while !is_met(&lock(&flusher.shared.opening.groups)) {
                thread::yield_now();
            }
        };
        let results = thread::scope(|scope| {
            let stalled = lock(&flusher.shared.syncing);
            let mut callers = vec![scope.spawn(|| call(0))];
            until(|groups| groups.begun == 1);
            callers.extend((1..CALLERS).map(|number| scope.spawn(move || call(number))));
            until(|groups| groups.forming.files.len() == CALLERS - 1);
            drop(stalled);
            callers.into_iter().map(|caller| caller.join().unwrap()).collect()
        });
        (results, flusher)
    }

    #[test]
    fn callers_that_arrive_during_a_sync_share_the_next_one() {
        let disk = SimDisk::new(1);
        let (results, flusher) = sync_together(&disk);
        assert!(results.iter().all(Result::is_ok));
        assert_eq!((flusher.counts().file_syncs, flusher.counts().filesystem_syncs), (1, 1));
        let disk = disk.reboot();
        assert!((0..CALLERS).all(|number| read_file(&disk, &path(number)) == b"kept"));
    }

    #[test]
    fn a_failed_sync_fails_its_whole_group() {
        let disk = SimDisk::new(1);
        // The first caller syncs its file and its folder.
        disk.schedule(Fault::SyncError, 3);
        let (results, _flusher) = sync_together(&disk);
        assert!(results[1..].iter().all(Result::is_err));
    }
}
