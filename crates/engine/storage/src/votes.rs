//! The votes of all logs of a data directory, in one file.
//!
//! Owns: the durable vote of each log's replica, and the file that stores it. Never: interprets a vote, or makes a vote
//! durable before the appends that precede it (the order of a flush round guarantees that).
//!
//! A flush round appends votes and syncs them. A mark in a page of its own then records how far the file is durable,
//! which distinguishes a damaged record from one that was never completed. When the file is full, it is replaced by one
//! that holds only the current votes. See `layout` for the format.
//!
//! Invariants:
//! - Every later start finds a vote that was released, or is refused with the name of the file: a replica that lost its
//!   vote could vote twice in one term.
//! - The length of the file never changes, and nothing below the end of its records is overwritten except the marks.

mod layout;

use std::collections::BTreeMap;
use std::fmt;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

pub use self::layout::VOTE_BYTES_MAX;
use self::layout::{MARK_POSITIONS, RECORDS_START, Votes};
use crate::disk::{Disk, DiskFile};
use crate::error::{FileError, FileStep};
use crate::files;
use crate::flush::{DirtyFile, Flushable, Flusher, OnDurable, PendingCopy};
use crate::locks::lock;
use crate::log_key::LogKey;
use crate::maps;
use crate::poison::Poisoned;
use crate::reserve::Reserve;
use crate::sealed_file;

#[cfg(test)]
mod tests;

/// Minimum free space for records in a new file, in addition to as many bytes as the current votes take.
const SPARE_BYTES: u64 = 48 << 10;

/// Maximum length of a vote file: far more than the votes of all logs that a node can hold.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The votes of a data directory.
pub struct VoteFile {
    shared: Arc<Shared>,
    flusher: Arc<Flusher>,
}

impl VoteFile {
    /// Creates an empty file, durably.
    ///
    /// # Errors
    /// When the disk fails.
    pub(crate) fn create(disk: &dyn Disk, path: &Path) -> Result<(), FileError> {
        replace(disk, path, &Votes::new()).map(drop)
    }

    /// Opens the file at `path`, and makes the votes in it durable.
    ///
    /// # Errors
    /// When the file is missing, damaged or has a newer format, or the disk fails. Only an incomplete write that was
    /// never acknowledged is dropped.
    pub(crate) fn open(disk: Arc<dyn Disk>, path: &Path, flusher: Arc<Flusher>) -> Result<Self, FileError> {
        sealed_file::remove_temporary(&*disk, path)?;
        let file = disk.open(path).map_err(FileError::io(FileStep::Open, path))?;
        let bytes = files::read_open(&*file, path, FILE_BYTES_MAX)?;
        let found = layout::parse(path, &bytes)?;
        // Copies, because a slice would keep the whole file in memory.
        let latest = found.votes.iter().map(|(key, vote)| (*key, Bytes::copy_from_slice(vote))).collect::<Votes>();
        let mut writer = Writer {
            disk,
            reserve: Arc::clone(&flusher.reserve),
            path: path.to_owned(),
            file,
            file_bytes: bytes.len() as u64,
            end: found.end,
            next_mark: 1 - found.mark_index,
            durable: latest.clone(),
            taken: Vec::new(),
        };
        if found.is_torn {
            tracing::info!(file = %path.display(), at = found.end, "dropped an incomplete, unacknowledged vote");
        }
        // The votes, and even the name of the file, may exist only in the kernel's page cache, and from now on the
        // replica relies on them. A sync is not enough: after a failed sync, which may have ended the last process, the
        // kernel treats the pages as written. So the votes are written again.
        match writer.replace() {
            Err(error) if error.is_disk_full() => writer.rewrite_in_place(&bytes, found.durable_through)?,
            replaced => replaced?,
        }
        let shared =
            Shared { latest: Mutex::new(Latest { votes: latest, pending: Vec::new() }), writer: Mutex::new(writer) };
        Ok(Self { shared: Arc::new(shared), flusher })
    }

    /// Decodes the bytes of a vote file, for tools. `path` is used in error messages.
    ///
    /// # Errors
    /// When the bytes are damaged or have a newer format.
    pub fn decode(path: &Path, bytes: &Bytes) -> Result<BTreeMap<LogKey, Bytes>, FileError> {
        Ok(layout::parse(path, bytes)?.votes)
    }

    /// Returns the newest vote that was saved for `key`, even if it is not durable yet.
    pub fn get(&self, key: LogKey) -> Option<Bytes> {
        lock(&self.shared.latest).votes.get(&key).cloned()
    }

    /// Returns the newest vote of each log, even if it is not durable yet.
    pub fn all(&self) -> BTreeMap<LogKey, Bytes> {
        lock(&self.shared.latest).votes.clone()
    }

    /// Returns true if no log has a vote.
    pub fn is_empty(&self) -> bool {
        lock(&self.shared.latest).votes.is_empty()
    }

    /// Saves a vote. `on_durable` runs when the vote, and every append of that log that was made before this call, is
    /// durable.
    ///
    /// # Panics
    /// When the vote is longer than [`VOTE_BYTES_MAX`], which is a bug of the caller.
    pub fn save(&self, key: LogKey, vote: Bytes, on_durable: OnDurable) {
        assert!(vote.len() <= VOTE_BYTES_MAX, "a vote of {} bytes", vote.len());
        self.push(key, Some(vote), Some(on_durable));
    }

    /// Removes the vote of a deleted log. After an early crash the vote may reappear, which does no harm without its
    /// log.
    pub fn remove(&self, key: LogKey) {
        if self.get(key).is_some() {
            self.push(key, None, None);
        }
    }

    fn push(&self, key: LogKey, vote: Option<Bytes>, on_durable: Option<OnDurable>) {
        let is_first = {
            let mut latest = lock(&self.shared.latest);
            maps::set(&mut latest.votes, key, vote.clone());
            latest.pending.push(Pending { key, vote, on_durable });
            latest.pending.len() == 1
        };
        if is_first {
            self.flusher.mark_votes_dirty(Arc::clone(&self.shared) as Arc<dyn Flushable>);
        }
    }
}

impl fmt::Debug for VoteFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let votes = lock(&self.shared.latest).votes.len();
        f.debug_struct("VoteFile").field("votes", &votes).finish_non_exhaustive()
    }
}

/// State shared by the callers and the flusher.
struct Shared {
    latest: Mutex<Latest>,
    /// Locked only by flush rounds, which run one at a time.
    writer: Mutex<Writer>,
}

struct Latest {
    votes: Votes,
    /// At most a few per log, because a replica waits until its vote is durable.
    pending: Vec<Pending>,
}

struct Pending {
    key: LogKey,
    vote: Option<Bytes>,
    on_durable: Option<OnDurable>,
}

impl Flushable for Shared {
    fn take_pending(&self, _dirty: &mut Vec<DirtyFile>) -> Option<PendingCopy> {
        // Adds no dirty file: votes are written only after the logs are durable.
        let pending = std::mem::take(&mut lock(&self.latest).pending);
        lock(&self.writer).taken.extend(pending);
        None
    }

    fn write_metadata(&self) -> Result<(), FileError> {
        lock(&self.writer).append_taken()
    }

    fn postpone(&self) -> bool {
        let taken = std::mem::take(&mut lock(&self.writer).taken);
        let mut latest = lock(&self.latest);
        let is_announced = !latest.pending.is_empty();
        latest.pending.splice(..0, taken);
        !is_announced && !latest.pending.is_empty()
    }

    fn release(&self, outcome: Result<(), Poisoned>) {
        let taken = std::mem::take(&mut lock(&self.writer).taken);
        for on_durable in taken.into_iter().filter_map(|pending| pending.on_durable) {
            on_durable(outcome.clone());
        }
    }
}

struct Writer {
    disk: Arc<dyn Disk>,
    reserve: Arc<Reserve>,
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    file_bytes: u64,
    /// Position after the last record.
    end: u64,
    /// Index of the mark that is written next.
    next_mark: usize,
    /// The votes in the file.
    durable: Votes,
    /// The votes that the current round makes durable.
    taken: Vec<Pending>,
}

impl Writer {
    fn append_taken(&mut self) -> Result<(), FileError> {
        let mut records = Vec::new();
        for pending in &self.taken {
            layout::push_record(&mut records, self.end, pending.key, pending.vote.as_deref());
            maps::set(&mut self.durable, pending.key, pending.vote.clone());
        }
        if self.end + records.len() as u64 > self.file_bytes {
            return self.replace();
        }
        self.write(self.end, &records)?;
        self.end += records.len() as u64;
        self.sync()
    }

    /// Makes the records durable, then records their end in a mark. The mark itself is synced by a later round.
    fn sync(&mut self) -> Result<(), FileError> {
        self.file.sync_data().map_err(FileError::io(FileStep::Sync, &self.path))?;
        if let Some(position) = MARK_POSITIONS.get(self.next_mark).copied() {
            self.write(position, &layout::mark(position, self.end))?;
        }
        self.next_mark = 1 - self.next_mark;
        Ok(())
    }

    fn write(&self, position: u64, bytes: &[u8]) -> Result<(), FileError> {
        self.file.write_at(position, &mut [IoSlice::new(bytes)]).map_err(FileError::io(FileStep::Write, &self.path))
    }

    /// Writes the records above the mark over themselves, and zeros after them. This needs no space, so a full disk does not
    /// prevent a start.
    fn rewrite_in_place(&mut self, file: &[u8], durable_through: u64) -> Result<(), FileError> {
        let mut rest = file.get(length(durable_through)..length(self.end)).unwrap_or_default().to_vec();
        rest.resize(length(self.file_bytes - durable_through), 0);
        self.write(durable_through, &rest)?;
        self.sync()?;
        files::sync_dir(&*self.disk, files::parent(&self.path))
    }

    /// Continues in a new file that holds only the current votes.
    fn replace(&mut self) -> Result<(), FileError> {
        let write = || replace(&*self.disk, &self.path, &self.durable);
        let (file, file_bytes, end) = self.reserve.retry_when_full(write)?;
        (self.file, self.file_bytes, self.end, self.next_mark) = (file, file_bytes, end, 1);
        Ok(())
    }
}

/// Replaces the file at `path` by one that holds `votes` and free space. Returns the file, its length, and the position
/// of the next record.
fn replace(disk: &dyn Disk, path: &Path, votes: &Votes) -> Result<(Arc<dyn DiskFile>, u64, u64), FileError> {
    let mut records = Vec::new();
    for (key, vote) in votes {
        layout::push_record(&mut records, RECORDS_START, *key, Some(vote));
    }
    let end = RECORDS_START + records.len() as u64;
    let file_bytes = (end + records.len() as u64 + SPARE_BYTES).next_multiple_of(4096);
    let mut bytes = layout::header(file_bytes);
    // Write both marks now: otherwise a single bad sector could make a new file unreadable.
    for position in MARK_POSITIONS {
        bytes.resize(length(position), 0);
        bytes.extend(layout::mark(position, end));
    }
    bytes.resize(length(RECORDS_START), 0);
    bytes.extend(records);
    bytes.resize(length(file_bytes), 0);
    let file = sealed_file::replace(disk, path, &mut [IoSlice::new(&bytes)])?;
    Ok((file, file_bytes, end))
}

/// Converts a position in a vote file, which is small enough for memory.
fn length(position: u64) -> usize {
    usize::try_from(position).unwrap_or_else(|_| unreachable!("a vote file of {position} bytes"))
}
