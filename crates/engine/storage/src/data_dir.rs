//! Data directory of a node: its layout, its lock and its identity.
//!
//! ```text
//!   DATA/LOCK        held by the process that uses the directory
//!   DATA/format      sealed: the version of this layout; written last when the directory is created
//!   DATA/identity    sealed: the cluster and node that the directory belongs to
//!   DATA/joining     sealed: the UUID with which the node asked to join a cluster
//!   DATA/restoring   exists while a restore prepares the directory
//!   DATA/votes       the term and vote of each log's replica
//!   DATA/starts      how often the node was started, and what it stores about other nodes (see `starts`)
//!   DATA/reserve     space for what must be written when the disk is full
//!   DATA/journal.N   copies of appends whose segments are not synced yet
//!   DATA/logs/KEY/   one folder per log
//!   DATA/logs/trash/ files that are about to be removed
//!   DATA/generations marks that tell a log from an earlier one with its key (see `generations`)
//!   DATA/recovering  marks of logs that may lack what they acknowledged (see `quarantine` and `power_loss`)
//!   DATA/quarantine  damaged logs, unchanged
//! ```
//!
//! Owns: the lock, the files above, and the flusher and the vote file that all logs share. Never: changes a file that
//! it did not create, or treats an incomplete directory as a new one.
//!
//! Invariants, checked at every start, which is refused if one is broken:
//! - If `format` exists, so do `votes` and `logs`.
//! - If `format` is missing, the directory holds no logs, votes or identity.
//! - If there are logs or votes, `identity` exists.
//!
//! The lock is held until the last log is dropped, which may be later than the drop of [`DataDir`].

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use highwater_types::{NodeUuid, Timestamp};
use thiserror::Error;

use crate::background::Background;
use crate::disk::{DirEntry, Disk, DiskLock, DiskSpace};
use crate::error::{FileError, FileStep, REPLACE_THE_NODE};
use crate::files::{if_exists, list};
use crate::flush::{Flusher, JournalOptions, SyncFilesystem};
use crate::identity::{Identity, SetIdentityError};
use crate::locks::lock;
use crate::log::LogWatch;
use crate::log_key::LogKey;
use crate::pool::{Pool, PoolOptions};
use crate::reserve::{NEW_LOG_FREE_BYTES_MIN, Reserve};
use crate::sealed_file::{self, FileKind};
use crate::starts::{STARTS, StartFile};
use crate::trash::{TRASH, Trash};
use crate::votes::VoteFile;

pub(crate) mod generations;
mod logs;
mod new_logs;
pub(crate) mod power_loss;
pub(crate) mod quarantine;
mod restoring;
pub(crate) mod scrub;
#[cfg(test)]
mod tests;

use self::generations::GENERATIONS;
use self::quarantine::{Mark, Marks, QUARANTINE, RECOVERING};

pub(crate) const LOCK: &str = "LOCK";
const FORMAT: &str = "format";
const IDENTITY: &str = "identity";
const JOINING: &str = "joining";
const VOTES: &str = "votes";
const LOGS: &str = "logs";
const RESERVE: &str = "reserve";
/// The socket for operators on this machine. A killed process leaves it behind.
pub const LOCAL_SOCKET: &str = "local.sock";
/// The file with the password of the first user, if the node made it.
pub const FIRST_PASSWORD: &str = "first-password";
/// Suffix of a log's folder once the log is deleted and its files are being removed.
const DELETED: &str = ".deleted";

const INCOMPLETE: &str = "it lacks acknowledged entries, whose copy in the journal was damaged";
/// The version of `format` that earlier releases open too.
const FORMAT_WITHOUT_JOURNAL: u16 = 1;
/// Contents of `format`, for a person who opens the file.
const FORMAT_TEXT: &[u8] = b"This is a Highwater data directory. Its format is the version in this file's header.\n";

/// Options for opening a data directory.
#[derive(Clone, Copy, Debug)]
pub struct DataDirOptions {
    /// Allows creating a data directory where none exists or the folder is empty. `false` on a node that has data, so
    /// that an unmounted disk is not mistaken for a new node.
    pub may_create: bool,
    /// Decides whether a flush round may sync the whole filesystem.
    pub sync_filesystem: SyncFilesystem,
    /// Starts the threads of the flusher and of the background work. A simulation sets `false` and calls
    /// [`Flusher::run_round`] and [`Background::run_pending`] itself.
    pub starts_flusher: bool,
    /// The most segments that all logs together keep open for appends. Further files are open for a moment.
    pub open_segments_max: usize,
    /// The pool from which streams are written with direct I/O, where that is faster. `None` for the page cache alone.
    pub pool: Option<PoolOptions>,
}

impl Default for DataDirOptions {
    fn default() -> Self {
        Self {
            may_create: true,
            sync_filesystem: SyncFilesystem::Auto,
            starts_flusher: true,
            open_segments_max: usize::MAX,
            pool: None,
        }
    }
}

/// Reason why a data directory cannot be opened. Nothing in it was changed, except that work left unfinished by an
/// earlier start may have been completed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    #[error("the data directory {} is in use by another highwater process; stop that process or choose another directory", .0.display())]
    Locked(PathBuf),
    /// The directory holds no data and may not be created.
    #[error("{} holds no highwater data; is its disk mounted?", .0.display())]
    NotThere(PathBuf),
    /// A required file or folder is missing.
    #[error("{} is missing, although an earlier start used this directory; {REPLACE_THE_NODE}", .0.display())]
    Missing(PathBuf),
    /// A file cannot be read or written, is damaged, or has a newer format.
    #[error(transparent)]
    File(#[from] FileError),
    /// The operating system could not start the thread of the flusher or of the background work.
    #[error("cannot start a thread of the data directory: {0}")]
    NoThread(#[source] std::io::Error),
}

/// Findings from opening a data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataDirReport {
    /// True if this start created the directory.
    pub is_new: bool,
    /// Files and folders that Highwater did not create. They are left alone.
    pub foreign: Vec<PathBuf>,
}

/// An open data directory.
pub struct DataDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    flusher: Arc<Flusher>,
    background: Arc<Background>,
    votes: Arc<VoteFile>,
    identity: Mutex<Option<Identity>>,
    marks: Arc<Marks>,
    /// The logs that were opened; `None` while a log is being opened.
    opened: Mutex<BTreeMap<LogKey, Option<LogWatch>>>,
    report: DataDirReport,
}

impl DataDir {
    /// Takes the lock, checks the directory, and creates a new one if it is empty and the options allow it.
    ///
    /// # Errors
    /// See [`OpenError`]; each names the file.
    pub fn open(disk: Arc<dyn Disk>, path: &Path, options: DataDirOptions) -> Result<Self, OpenError> {
        if options.may_create {
            disk.create_dir_all(path).map_err(FileError::io(FileStep::CreateDir, path))?;
        } else if !list(&*disk, path)?.iter().any(|entry| entry.name == FORMAT) {
            return Err(OpenError::NotThere(path.to_owned()));
        }
        let held = take_lock(&*disk, path)?;
        let is_new = check_parts(&*disk, path)?;
        make_records_private(&*disk, path);
        for file in [FORMAT, IDENTITY, JOINING] {
            sealed_file::remove_temporary(&*disk, &path.join(file))?;
        }
        // An operator may have mounted or linked another volume there, which a sync of this filesystem would not reach.
        let is_one = disk.is_one_filesystem([path, &path.join(LOGS)]);
        let sync_filesystem = if is_one { options.sync_filesystem } else { SyncFilesystem::Never };
        let mut flusher = Flusher::new(Arc::clone(&disk), path, sync_filesystem, Arc::default());
        flusher.held = Some(held);
        flusher.limit_open_files(options.open_segments_max);
        flusher.pool = options.pool.and_then(|pool| Pool::where_faster(&disk, &path.join(LOGS), pool));
        flusher.trash = options.starts_flusher.then(|| Trash::new(Arc::clone(&disk), &path.join(LOGS)));
        flusher.reserve = Arc::new(Reserve::new(Arc::clone(&disk), path.join(RESERVE)));
        let flusher = Arc::new(flusher);
        let votes = VoteFile::open(Arc::clone(&disk), &path.join(VOTES), Arc::clone(&flusher))?;
        let marks = Arc::new(Marks::read(&disk, path, &flusher)?);
        let on_loss = |key: LogKey| marks.set(Mark::Incomplete, key, INCOMPLETE);
        flusher.replay_journal(&|key| log_path(path, key), &on_loss)?;
        let identity = Identity::read(&*disk, &path.join(IDENTITY))?;
        let ours = [LOCK, FORMAT, IDENTITY, JOINING, VOTES, STARTS, LOGS, RESERVE, GENERATIONS, RECOVERING, QUARANTINE];
        // `highwater dev` keeps its bucket here.
        let of_the_node =
            [scrub::SCRUB, crate::clock_jump::CLOCK, restoring::RESTORING, "bucket", LOCAL_SOCKET, FIRST_PASSWORD];
        let is_known = |name: &str| ours.contains(&name) || of_the_node.contains(&name);
        let foreign = foreign_names(&*disk, path, |entry| is_known(&entry.name))?;
        let mut data_dir = Self {
            disk,
            path: path.to_owned(),
            flusher,
            background: Arc::default(),
            votes: Arc::new(votes),
            identity: Mutex::new(identity),
            marks,
            opened: Mutex::default(),
            report: DataDirReport { is_new, foreign },
        };
        data_dir.finish_deletes()?;
        data_dir.check_content(is_new)?;
        let foreign_logs = foreign_names(&*data_dir.disk, &path.join(LOGS), |entry| log_key(entry).is_some())?;
        data_dir.report.foreign.extend(foreign_logs);
        for name in &data_dir.report.foreign {
            tracing::warn!(name = %name.display(), "ignoring a file that highwater did not create");
        }
        if is_new {
            let format = path.join(FORMAT);
            sealed_file::write_version(
                &*data_dir.disk,
                &format,
                FileKind::Format,
                FORMAT_WITHOUT_JOURNAL,
                FORMAT_TEXT,
            )?;
        }
        data_dir.flusher.reserve.refill();
        if options.starts_flusher {
            data_dir.flusher.start_thread().map_err(OpenError::NoThread)?;
            data_dir.background.start_thread().map_err(OpenError::NoThread)?;
        }
        Ok(data_dir)
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the disk that holds the directory.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Returns what opening the directory found.
    pub fn report(&self) -> &DataDirReport {
        &self.report
    }

    /// Returns the cluster and node that the directory belongs to; `None` until it was set.
    pub fn identity(&self) -> Option<Identity> {
        *lock(&self.identity)
    }

    /// Stores the identity durably. Must be called before the first log is created; setting the same identity again is
    /// allowed.
    ///
    /// # Errors
    /// When the directory already has another identity, or the file cannot be written.
    pub fn set_identity(&self, wanted: Identity) -> Result<(), SetIdentityError> {
        let file = self.path.join(IDENTITY);
        let mut identity = lock(&self.identity);
        match *identity {
            Some(present) if present == wanted => Ok(()),
            Some(present) => Err(SetIdentityError::AlreadySet { file, present, wanted }),
            None => {
                wanted.write(&*self.disk, &file)?;
                *identity = Some(wanted);
                Ok(())
            }
        }
    }

    /// Returns the UUID with which this node asks to join a cluster. The first call stores `new` durably; later calls
    /// return the stored UUID, so a cluster that has already given the node an id gives it the same one again.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn joining_uuid(&self, new: NodeUuid) -> Result<NodeUuid, FileError> {
        let file = self.path.join(JOINING);
        // Two concurrent callers must agree on one UUID, so they take the lock of the identity, which is written later.
        let _identity = lock(&self.identity);
        if let Some(joining) = Identity::read(&*self.disk, &file)? {
            return Ok(joining.uuid);
        }
        Identity::joining(new).write(&*self.disk, &file)?;
        Ok(new)
    }

    /// Records durably that the node starts on this directory. Called once per start, with a `nonce` drawn for it.
    ///
    /// # Errors
    /// When the start file has a newer format, or cannot be written.
    pub fn begin_start(&self, nonce: [u8; 16], now: Timestamp) -> Result<StartFile, FileError> {
        StartFile::begin(&self.disk, &self.path.join(STARTS), &self.flusher, nonce, now)
    }

    /// Returns the flusher, which makes all files of the directory durable.
    pub fn flusher(&self) -> &Arc<Flusher> {
        &self.flusher
    }

    /// Lets flush rounds use a journal. Earlier releases would ignore it, so the directory first gets a format that they
    /// refuse. Blocks.
    ///
    /// # Errors
    /// When the format cannot be written. Both versions are valid, so only a failed sync poisons the directory.
    pub fn enable_journal(&self, options: JournalOptions) -> Result<(), FileError> {
        let written = sealed_file::write(&*self.disk, &self.path.join(FORMAT), FileKind::Format, FORMAT_TEXT);
        written.inspect_err(|error| self.poison_if_sync_failed(error))?;
        self.flusher.enable_journal(options, &self.background);
        Ok(())
    }

    /// Returns the file with the replicas' terms and votes.
    pub fn votes(&self) -> &Arc<VoteFile> {
        &self.votes
    }

    /// Returns the background work of the directory's logs.
    pub fn background(&self) -> &Arc<Background> {
        &self.background
    }

    /// Returns the free and total space of the directory's filesystem.
    ///
    /// # Errors
    /// When the operating system cannot report it.
    pub fn space(&self) -> Result<DiskSpace, FileError> {
        self.disk.space(&self.path).map_err(FileError::io(FileStep::Space, &self.path))
    }

    /// Returns whether a new log would leave the space of the reserve to the existing ones.
    pub fn has_room_for_new_logs(&self) -> bool {
        !self.space().is_ok_and(|space| space.free_bytes < NEW_LOG_FREE_BYTES_MIN)
    }

    /// Limits the space that all logs together allocate before they need it, until the next call.
    pub fn limit_preallocation(&self, bytes: u64) {
        self.flusher.allowance.set(bytes);
    }

    /// Sets space aside again for writes that must succeed on a full disk, if such a write has used it and there is room.
    pub fn refill_reserve(&self) {
        self.flusher.reserve.refill();
    }

    /// Removes the files that logs keep for their next segments, and those in the trash. Blocks.
    pub fn remove_spares(&self) {
        let logs: Vec<_> = lock(&self.opened).values().flatten().cloned().collect();
        logs.iter().for_each(LogWatch::remove_spares);
        self.flusher.trash.iter().for_each(Trash::empty_now);
    }

    fn poison_if_sync_failed(&self, error: &FileError) {
        if error.is_failed_sync() {
            self.flusher.poison().set(error);
        }
    }

    fn log_entries(&self) -> Result<Vec<DirEntry>, FileError> {
        list(&*self.disk, &self.path.join(LOGS))
    }

    /// Removes the files of deleted logs, and of those whose creation was interrupted.
    fn finish_deletes(&self) -> Result<(), FileError> {
        for entry in self.log_entries()?.iter().filter(|entry| is_leftover(entry)) {
            let folder = self.path.join(LOGS).join(&entry.name);
            self.disk.remove_dir_all(&folder).map_err(FileError::io(FileStep::Remove, &folder))?;
        }
        Ok(())
    }

    /// Refuses contents that cannot result from the order in which the files are created.
    fn check_content(&self, is_new: bool) -> Result<(), OpenError> {
        let has_content = !self.logs()?.is_empty() || !self.votes.is_empty();
        if is_new && has_content {
            return Err(OpenError::Missing(self.path.join(FORMAT)));
        }
        if has_content && self.identity().is_none() {
            return Err(OpenError::Missing(self.path.join(IDENTITY)));
        }
        Ok(())
    }
}

impl fmt::Debug for DataDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataDir").field("path", &self.path).field("flusher", &self.flusher).finish_non_exhaustive()
    }
}

impl Drop for DataDir {
    /// Stops the background work and runs a last flush round. This also releases logs that only a queue still holds,
    /// and with them the lock.
    fn drop(&mut self) {
        self.background.stop();
        self.background.run_pending();
        self.flusher.drain();
        if self.flusher.remove_journal().is_err() {
            self.flusher.abandon_journal();
        }
    }
}

fn log_path(data: &Path, key: LogKey) -> PathBuf {
    data.join(LOGS).join(key.to_string())
}

fn take_lock(disk: &dyn Disk, path: &Path) -> Result<Box<dyn DiskLock>, OpenError> {
    let file = path.join(LOCK);
    match disk.lock(&file) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Err(OpenError::Locked(path.to_owned())),
        held => Ok(held.map_err(FileError::io(FileStep::Lock, &file))?),
    }
}

/// Checks that the directory is complete, or creates all parts of a new one except `format`. Returns whether it is new.
fn check_parts(disk: &dyn Disk, path: &Path) -> Result<bool, OpenError> {
    let entries = list(disk, path)?;
    let has = |name: &str| entries.iter().any(|entry| entry.name == name);
    let (votes, logs) = (path.join(VOTES), path.join(LOGS));
    if has(FORMAT) {
        let format = path.join(FORMAT);
        sealed_file::read(disk, &format, FileKind::Format)?.ok_or(OpenError::Missing(format))?;
        return match [VOTES, LOGS].into_iter().find(|part| !has(part)) {
            Some(part) => Err(OpenError::Missing(path.join(part))),
            None => Ok(false),
        };
    }
    if has(IDENTITY) {
        return Err(OpenError::Missing(path.join(FORMAT)));
    }
    if !has(LOGS) {
        disk.create_dir_all(&logs).map_err(FileError::io(FileStep::CreateDir, &logs))?;
    }
    if !has(VOTES) {
        VoteFile::create(disk, &votes)?;
    }
    Ok(true)
}

/// Closes the folders with records to other accounts; earlier releases left them open. The data directory itself is the
/// operator's, and may be a volume that the node does not own.
fn make_records_private(disk: &dyn Disk, path: &Path) {
    for dir in [path.join(LOGS), path.join(QUARANTINE)] {
        match if_exists(disk.make_private(&dir)) {
            Ok(Some(true)) => tracing::info!(dir = %dir.display(), "removed the permissions of other accounts"),
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(dir = %dir.display(), %error, "other accounts may read the records; run chmod o-rwx on it");
            }
        }
    }
}

fn is_leftover(entry: &DirEntry) -> bool {
    let key = entry.name.strip_suffix(DELETED).or_else(|| entry.name.strip_suffix(".tmp"));
    entry.is_dir && (entry.name == TRASH || key.is_some_and(|name| name.parse::<LogKey>().is_ok()))
}

fn log_key(entry: &DirEntry) -> Option<LogKey> {
    entry.name.parse().ok().filter(|_| entry.is_dir)
}

/// Returns the paths of everything in `dir` that `is_ours` does not recognise.
fn foreign_names(disk: &dyn Disk, dir: &Path, is_ours: impl Fn(&DirEntry) -> bool) -> Result<Vec<PathBuf>, FileError> {
    Ok(list(disk, dir)?.iter().filter(|entry| !is_ours(entry)).map(|entry| dir.join(&entry.name)).collect())
}
