//! Group commit for a whole data directory.
//!
//! Owns: when pending bytes become durable, in what order, and the thread that does it. A round takes everything that
//! is pending in all logs, makes it durable with as few syncs as possible, and runs the callbacks of the waiting
//! writers:
//!
//! ```text
//!   take votes ─► take logs ─► journal, pool, sync files ─► logs' manifests ─► votes ─► release logs ─► release votes
//! ```
//!
//! Rounds run back to back while there is work. Writes that arrive during a round form the batch of the next one, so
//! batches grow with the load. While many logs are written at the same time ([`gather`]), a round waits until the
//! writers have run out of appends ([`hold`]); with a few logs, it never waits.
//!
//! The small writes of quiet logs do not wait for a round with large writes. They pass it in a `lane` of their own.
//!
//! Never: knows the format of a log, retries a failed sync, or runs two rounds at once.
//!
//! Invariants:
//! - Nothing is released as durable unless every sync and write of its round returned `Ok`.
//! - A vote is durable only after every append that was made before the vote was saved. Therefore votes are taken
//!   *before* logs and written *after* them: an append between the two steps is flushed too early, never too late.
//! - Every source that was taken is released or postponed exactly once, even after an error or a panic. A failure poisons
//!   the directory; every later round only reports that.
//! - A full disk is no failure. A log whose manifest finds no space is postponed, and all votes with it. Every round tries
//!   them again, and the other logs go on.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, Weak};
use std::thread::{self, JoinHandle};

use crate::allowance::Allowance;
use crate::data_dir::LOCK;
use crate::disk::{Disk, DiskFile, DiskLock};
use crate::error::{FileError, FileStep};
use crate::files;
use crate::locks::lock;
use crate::log::GroupMeters;
use crate::poison::{Poison, PoisonHook, Poisoned};
use crate::pool::Pool;
use crate::reserve::Reserve;
use crate::trash::Trash;

mod copy_limit;
mod gather;
mod hold;
mod journal;
mod lane;
mod open_files;
mod round;
mod shared_sync;
mod syncs;
#[cfg(test)]
mod tests;
mod write_back;

use copy_limit::CopyLimit;
pub(crate) use copy_limit::SMALL_WRITE_BYTES_MAX;
pub use hold::Hold;
use hold::Holding;
use journal::Journal;
pub use journal::{JournalOptions, PendingCopy};
use lane::Lane;
pub(crate) use lane::WriteSize;
use open_files::QueuedFiles;
pub(crate) use open_files::{OpenFiles, PooledAppend, SegmentFile, Slices};
use shared_sync::SharedSync;
use syncs::FilesystemSyncs;
pub(crate) use write_back::{sync_beside_appends, write_in_pieces};

/// Maximum number of dirty files that are synced one by one; with more, the whole filesystem is synced once.
///
/// Median times from `examples/flush_crossover.rs` on ext4, in ms. With 16 KiB per file, syncing one file takes 0.16
/// (the filesystem: 0.18), two files 0.35 (0.22), four 0.68 (0.27), eight 0.98 (0.32), 64 files 10.3 (1.6). With 256
/// KiB per file, two files take 0.52 (0.47), four 1.03 (0.66). Both ways cost the same at one or two files. Up to three
/// files, syncing each costs about a tenth of a millisecond more, but does not wait for the writes of other programs.
pub const DIRTY_FILES_MAX: usize = 3;

/// Callback that runs once, when the data is durable or can no longer become durable. Runs on a thread of the flusher: it
/// must not block and must not run a round.
pub type OnDurable = Box<dyn FnOnce(Result<(), Poisoned>) + Send>;

/// A file with bytes that are not durable yet.
#[derive(Clone, Debug)]
pub struct DirtyFile {
    /// Path of the file, for error messages.
    pub path: Arc<Path>,
    /// Handle to sync.
    pub file: Arc<dyn DiskFile>,
}

/// A source of pending bytes: a log, or the vote file. The flusher calls the three methods in this order, once per
/// round, from one thread at a time.
pub trait Flushable: Send + Sync + 'static {
    /// Begins the round: adds every file with pending bytes to `dirty` and sets aside the callbacks that wait for these
    /// bytes. Anything written after this returns belongs to a later round and must be announced again with
    /// `Flusher::mark_dirty`. Must be fast, because writers may be waiting.
    ///
    /// It may return a copy of the pending bytes in place of adding their file, which lets the round use the journal.
    fn take_pending(&self, dirty: &mut Vec<DirtyFile>) -> Option<PendingCopy>;

    /// Does the same for the lane, if the source is quiet, is in no round, and needs nothing but this copy to be durable.
    /// Otherwise it changes nothing. [`Flushable::release`] is then the next call.
    fn take_small(&self) -> Option<PendingCopy> {
        None
    }

    /// Runs after the files were synced. Writes, durably, other data that must be durable before the callbacks run,
    /// such as a manifest that lists a new segment. Does nothing if nothing is due.
    ///
    /// # Errors
    /// A full disk postpones the source. Any other error is final, and poisons the data directory.
    fn write_metadata(&self) -> Result<(), FileError>;

    /// Ends the round without an outcome: what was set aside is pending again, and its metadata is due again. Returns
    /// whether the next round has to take the source although it was not announced.
    fn postpone(&self) -> bool;

    /// Ends the round. If the outcome is `Ok`, first advances the durable end to what was taken. Then calls the
    /// callbacks that were set aside, in the order of their appends.
    fn release(&self, outcome: Result<(), Poisoned>);

    /// Runs after a small round if nothing waits for the next one. Does work that makes later syncs faster.
    ///
    /// # Errors
    /// Final: poisons the data directory.
    fn use_idle_time(&self) -> Result<(), FileError> {
        Ok(())
    }
}

/// Setting that decides whether a round may sync the whole filesystem of the data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncFilesystem {
    /// Sync the filesystem when more than [`DIRTY_FILES_MAX`] files are dirty. This takes one call instead of many, but
    /// it also waits for the writes of other programs on the same filesystem, and may report errors of their files.
    /// Needs Linux 5.17, and ext4 or XFS; elsewhere files are synced one by one.
    #[default]
    Auto,
    /// Always sync file by file, for a data directory that shares its filesystem with a heavy writer.
    Never,
}

/// Counters since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlushCounts {
    /// Rounds that found pending bytes.
    pub rounds: u64,
    /// Syncs of single files.
    pub file_syncs: u64,
    pub filesystem_syncs: u64,
    pub journal_syncs: u64,
    /// Groups of small writes that have passed a round.
    pub lane_passes: u64,
    /// Pieces that were written back ahead of a sync, one after the other.
    pub paced_writes: u64,
    /// Bytes that were written from the pool, with direct I/O.
    pub direct_bytes: u64,
}

/// Flusher of one data directory. Dropping it runs a last round and stops its threads.
pub struct Flusher {
    shared: Arc<Shared>,
    /// That of the rounds, and that of the lane.
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// `None` if files are removed at once. It precedes the lock, so that it is emptied while that is held.
    pub(crate) trash: Option<Trash>,
    /// Lock of the data directory: every log has a handle of the flusher, so no log outlives the lock.
    pub(crate) held: Option<Box<dyn DiskLock>>,
    /// Space for writes that must succeed on a full disk. Kept here because all of them have access to the flusher.
    pub(crate) reserve: Arc<Reserve>,
    /// Kept here for the same reason.
    pub(crate) allowance: Allowance,
    pub(crate) group_meters: GroupMeters,
    pub(crate) copy_limit: CopyLimit,
    /// `None` if all appends take the page cache.
    pub(crate) pool: Option<Pool>,
    /// The descriptors of the logs' segments. Kept here because only a sync allows one to be closed.
    pub(crate) open_files: Arc<OpenFiles>,
}

impl Flusher {
    /// Creates a flusher without a thread: call [`Flusher::run_round`] or [`Flusher::start_thread`] to run rounds. It
    /// syncs the filesystem only in a data directory that has its lock file.
    pub fn new(disk: Arc<dyn Disk>, data_dir: &Path, mode: SyncFilesystem, poison: Arc<Poison>) -> Self {
        let lock_file = (mode == SyncFilesystem::Auto).then(|| disk.open(&data_dir.join(LOCK)).ok()).flatten();
        let shared = Shared {
            disk,
            data_dir: data_dir.to_owned(),
            may_sync_filesystem: AtomicBool::new(lock_file.is_some()),
            poison,
            queue: Mutex::new(Queue::default()),
            woken: Condvar::new(),
            holding: Holding::default(),
            round: Mutex::new(()),
            syncing: Mutex::new(()),
            filesystem: FilesystemSyncs::new(lock_file),
            opening: SharedSync::default(),
            journal: Journal::default(),
            lane: Lane::default(),
            queued_files: QueuedFiles::default(),
            counts: Mutex::default(),
            full_writes: AtomicU64::new(0),
        };
        let shared = Arc::new(shared);
        let open_files = OpenFiles::new(&shared, usize::MAX);
        Self {
            shared,
            threads: Mutex::default(),
            held: None,
            reserve: Arc::default(),
            allowance: Allowance::default(),
            group_meters: GroupMeters::default(),
            copy_limit: CopyLimit::default(),
            pool: None,
            trash: None,
            open_files,
        }
    }

    /// Limits the number of segments that are open for appends. Must be called before a log is opened.
    pub(crate) fn limit_open_files(&mut self, open_max: usize) {
        self.open_files = OpenFiles::new(&self.shared, open_max);
    }

    /// Announces pending bytes of a log. Call it after the write, under the lock that orders the log's writes. One call
    /// is enough until the log's next [`Flushable::take_pending`].
    pub(crate) fn mark_dirty(&self, log: Arc<dyn Flushable>, size: WriteSize) {
        let mut queue = lock(&self.shared.queue);
        // The thread waits only for an empty queue, and each notification is a system call.
        // The end of a hold wakes it, or its timeout does.
        let may_wait =
            queue.is_empty() && !(queue.waits_briefly && self.shared.holding.is_held.load(Ordering::Relaxed));
        let wakes_lane = size == WriteSize::Small && queue.is_lane_open && queue.small.is_empty();
        queue.has_large |= size == WriteSize::Large;
        if size == WriteSize::Small { &mut queue.small } else { &mut queue.logs }.push(log);
        drop(queue);
        if wakes_lane {
            self.shared.lane.woken.notify_one();
        }
        if may_wait {
            self.shared.woken.notify_one();
        }
    }

    /// Notes that the next round has to sync this file itself. Call it at most once per round.
    pub(crate) fn note_large_write(&self, file: &Arc<SegmentFile>) {
        let mut queue = lock(&self.shared.queue);
        queue.large.push(Arc::downgrade(file));
        queue.has_large = true;
        // The thread has to begin the write-back even while the round is held.
        if std::mem::take(&mut queue.waits_briefly) && !queue.is_empty() {
            self.shared.woken.notify_one();
        }
    }

    /// Announces pending votes, which are taken before the logs and written after them.
    pub(crate) fn mark_votes_dirty(&self, votes: Arc<dyn Flushable>) {
        lock(&self.shared.queue).votes.push(votes);
        self.shared.woken.notify_one();
    }

    /// Runs one round now, after any round that is already running. When it returns, everything that was announced
    /// before the call has been released as durable or as failed, or waits for space. Returns whether anything was
    /// pending.
    pub fn run_round(&self) -> bool {
        self.shared.run_round(|_| ())
    }

    /// Runs one round now, for a caller that relies on everything that was announced being durable afterwards.
    ///
    /// # Errors
    /// When the directory is poisoned, or something still waits for space.
    pub fn flush(&self) -> Result<(), FileError> {
        let mut is_complete = true;
        self.shared.run_round(|round| is_complete = !round.lacks_space());
        self.poison().check().map_err(self.shared.failed(FileStep::Sync))?;
        let full = || FileError::io(FileStep::Write, &self.shared.data_dir)(io::ErrorKind::StorageFull.into());
        is_complete.then_some(()).ok_or_else(full)
    }

    /// Runs a round, and one for the idle work after it, so that the queue holds no log that nobody writes to.
    pub(crate) fn drain(&self) {
        if self.run_round() {
            self.run_round();
        }
    }

    /// Syncs `files` now, for a writer that cannot wait for a round.
    ///
    /// # Errors
    /// Final: the directory is poisoned.
    pub(crate) fn sync_files(&self, files: &[DirtyFile]) -> Result<(), Poisoned> {
        self.shared.sync_files(files)
    }

    /// Makes the names in a folder durable. A failure poisons the data directory.
    pub(crate) fn sync_dir(&self, dir: &Path) -> Result<(), FileError> {
        files::sync_dir(&*self.shared.disk, dir).inspect_err(|error| drop(self.shared.poison.set(error)))
    }

    /// Poisons the data directory unless the disk was full, because then nothing was changed.
    pub(crate) fn poison_unless_full(&self, error: &FileError) {
        let _later_calls_report_it = self.shared.poison_unless_full(error);
    }

    /// Returns how many writes have found the disk full. The node's log says that once for all of them.
    pub fn full_writes(&self) -> u64 {
        self.shared.full_writes.load(Ordering::Relaxed)
    }

    /// Starts the thread that runs rounds whenever a source is dirty, and that of the lane. Does nothing if they run.
    ///
    /// # Errors
    /// When the operating system cannot start a thread.
    pub fn start_thread(&self) -> io::Result<()> {
        let mut threads = lock(&self.threads);
        if threads.is_empty() {
            lock(&self.shared.queue).is_stopping = false;
            for (name, run) in [("highwater-flush", Shared::run as fn(&Shared)), ("highwater-lane", Shared::run_lane)] {
                let shared = Arc::clone(&self.shared);
                threads.push(thread::Builder::new().name(name.to_owned()).spawn(move || run(&shared))?);
            }
        }
        Ok(())
    }

    /// Stops the threads, if they run, and runs a last round. Later rounds can still be run with [`Flusher::run_round`].
    pub fn stop(&self) {
        lock(&self.shared.queue).is_stopping = true;
        self.shared.woken.notify_all();
        self.shared.lane.woken.notify_all();
        let threads = std::mem::take(&mut *lock(&self.threads));
        // A callback may own the last handle of the flusher. Then this is one of the flusher's own threads, for which the
        // other one may wait. Both end after their current work.
        if threads.iter().all(|thread| thread.thread().id() != thread::current().id()) {
            threads.into_iter().for_each(|thread| drop(thread.join()));
            self.run_round();
        }
    }

    /// Returns why the directory accepts no more writes, or `None` if it still does.
    pub fn poisoned(&self) -> Option<Poisoned> {
        self.shared.poison.get()
    }

    /// Returns the poison flag that everything in the data directory shares.
    pub fn poison(&self) -> &Arc<Poison> {
        &self.shared.poison
    }

    /// Runs `hook` once when the directory is poisoned, or immediately if it already is.
    pub fn on_poison(&self, hook: PoisonHook) {
        self.shared.poison.on_poison(hook);
    }

    /// Gives the memory of the pool back if no log has used it since the previous calls. Call it regularly.
    pub fn maintain_pool(&self) {
        self.pool.iter().for_each(Pool::review);
    }

    /// Returns the memory that the pool holds.
    pub fn pool_bytes(&self) -> usize {
        self.pool.as_ref().map_or(0, Pool::bytes)
    }

    /// Returns the counters since the start.
    pub fn counts(&self) -> FlushCounts {
        *lock(&self.shared.counts)
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        self.stop();
    }
}

impl fmt::Debug for Flusher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flusher")
            .field("data_dir", &self.shared.data_dir)
            .field("poison", &self.shared.poison)
            .field("held", &self.held)
            .finish_non_exhaustive()
    }
}

struct Shared {
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
    /// Also cleared permanently if the disk does not support it.
    may_sync_filesystem: AtomicBool,
    poison: Arc<Poison>,
    queue: Mutex<Queue>,
    woken: Condvar,
    holding: Holding,
    /// Held during a whole round.
    round: Mutex<()>,
    /// Held while single files are synced and until a failure has been recorded. The kernel reports a failed write-back only
    /// once per open file, so a concurrent sync of the same file could return `Ok`.
    syncing: Mutex<()>,
    filesystem: FilesystemSyncs,
    /// The syncs of logs that are being opened.
    opening: SharedSync,
    journal: Journal,
    lane: Lane,
    queued_files: QueuedFiles,
    counts: Mutex<FlushCounts>,
    /// Writes that found the disk full, and changed nothing.
    full_writes: AtomicU64,
}

/// Sources that were announced since the last round. At most one entry per log, so its size is bounded.
#[derive(Default)]
struct Queue {
    logs: Vec<Arc<dyn Flushable>>,
    /// The logs that may take the lane. The next round takes those that have not.
    small: Vec<Arc<dyn Flushable>>,
    votes: Vec<Arc<dyn Flushable>>,
    /// The sources that wait for space. A log owns its flusher, so they are not kept alive here.
    postponed_logs: Vec<Weak<dyn Flushable>>,
    postponed_votes: Vec<Weak<dyn Flushable>>,
    /// The files with too many pending bytes for the journal.
    large: Vec<Weak<SegmentFile>>,
    /// Set if a log has large writes, whether or not anybody waits for them.
    has_large: bool,
    is_lane_open: bool,
    /// Set if a [`Hold`] has ended since the last round began.
    is_complete: bool,
    /// Set while the thread waits for work with a timeout.
    waits_briefly: bool,
    is_stopping: bool,
}

impl Queue {
    fn is_empty(&self) -> bool {
        self.logs.is_empty() && self.small.is_empty() && self.votes.is_empty()
    }

    fn waits_for_space(&self) -> bool {
        !(self.postponed_logs.is_empty() && self.postponed_votes.is_empty())
    }
}
