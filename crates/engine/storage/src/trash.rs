//! Removes large files in the background, one at a time (`docs/adr/010`).
//!
//! A filesystem needs tens of milliseconds to free a segment, and delays syncs meanwhile. So a file or a folder that is no
//! longer needed is only moved to `logs/trash`. That folder exists while a thread empties it, and after a crash.
//!
//! Never: is needed for correctness. Whatever it does not take is removed by the caller.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::disk::{DirEntry, Disk};
use crate::locks::lock;

/// The name of the folder, which lies among the logs because those may have a filesystem of their own.
pub(crate) const TRASH: &str = "trash";
/// A smaller file is removed as quickly as it is moved.
pub(crate) const TRASHED_BYTES_MIN: u64 = 4 << 20;
/// The pause before a removal is about twice as long as the removal, so that most syncs meet none.
const BYTES_PER_PAUSED_MICROSECOND: u64 = 8 << 10;

/// The trash of a data directory. Dropping it removes what is left, without pauses.
pub(crate) struct Trash(Arc<Shared>);

struct Shared {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Held while anything is moved into the folder, and while the folder is removed.
    state: Mutex<State>,
    hurried: Condvar,
}

#[derive(Default)]
struct State {
    /// The number of things that were taken, which is also the name of the last one.
    taken: u64,
    /// The thread that is emptying the folder, or has done so last.
    thread: Option<JoinHandle<()>>,
    is_emptying: bool,
    is_hurried: bool,
}

impl Trash {
    pub(crate) fn new(disk: Arc<dyn Disk>, logs: &Path) -> Self {
        Self(Arc::new(Shared { disk, dir: logs.join(TRASH), state: Mutex::default(), hurried: Condvar::new() }))
    }

    /// Moves a file or a folder of files away, to be removed soon. Returns `false` if the caller has to remove it.
    pub(crate) fn take(&self, path: &Path) -> bool {
        let moved = self.move_in(path);
        moved.inspect_err(|error| tracing::debug!(%error, path = %path.display(), "not moved to the trash")).is_ok()
    }

    fn move_in(&self, path: &Path) -> io::Result<()> {
        let state = &mut *lock(&self.0.state);
        if !state.is_emptying {
            let shared = Arc::clone(&self.0);
            state.thread = Some(thread::Builder::new().name("highwater-trash".to_owned()).spawn(move || shared.run())?);
            state.is_emptying = true;
            state.is_hurried = false;
            self.0.disk.create_dir(&self.0.dir).or_else(unless_it_exists)?;
        }
        state.taken += 1;
        self.0.disk.rename(path, &self.0.dir.join(state.taken.to_string()))
    }

    /// Removes everything without pauses, because its space is needed. Blocks.
    pub(crate) fn empty_now(&self) {
        let thread = {
            let state = &mut *lock(&self.0.state);
            state.is_hurried = true;
            state.thread.take()
        };
        self.0.hurried.notify_all();
        let _panic_is_already_logged = thread.map(JoinHandle::join);
    }
}

impl Drop for Trash {
    fn drop(&mut self) {
        self.empty_now();
    }
}

fn unless_it_exists(error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::AlreadyExists { Ok(()) } else { Err(error) }
}

impl Shared {
    fn run(&self) {
        if let Err(error) = self.empty() {
            lock(&self.state).is_emptying = false;
            let dir = self.dir.display();
            tracing::warn!(%error, %dir, "cannot remove files that are no longer needed; the next start tries again");
        }
    }

    fn empty(&self) -> io::Result<()> {
        while let Some(entries) = self.list_or_finish()? {
            for entry in entries {
                self.remove(&self.dir, &entry)?;
            }
        }
        Ok(())
    }

    /// Returns the contents of the folder. If there are none, removes the folder and returns `None`.
    fn list_or_finish(&self) -> io::Result<Option<Vec<DirEntry>>> {
        let state = &mut *lock(&self.state);
        // A full disk may have had no room for the folder.
        let entries = crate::files::if_exists(self.disk.list(&self.dir))?.unwrap_or_default();
        if !entries.is_empty() {
            return Ok(Some(entries));
        }
        self.disk.remove_dir_all(&self.dir)?;
        state.is_emptying = false;
        Ok(None)
    }

    fn remove(&self, dir: &Path, entry: &DirEntry) -> io::Result<()> {
        let path = dir.join(&entry.name);
        if entry.is_dir {
            for inner in self.disk.list(&path)? {
                self.remove(&path, &inner)?;
            }
            return self.disk.remove_dir_all(&path);
        }
        let bytes = self.disk.open_read_only(&path).and_then(|file| file.size()).unwrap_or(0);
        // The pause comes first, so that readers have dropped their maps. Otherwise the last of them would free the file.
        if bytes >= TRASHED_BYTES_MIN {
            let pause = Duration::from_micros(bytes / BYTES_PER_PAUSED_MICROSECOND);
            drop(self.hurried.wait_timeout_while(lock(&self.state), pause, |state| !state.is_hurried));
        }
        self.disk.remove(&path)
    }
}

#[cfg(test)]
mod tests;
