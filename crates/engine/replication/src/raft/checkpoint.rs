//! The checkpoint of a Raft group: checked against the log at the start, written in the background.
//!
//! Never: accepts a checkpoint that does not fit its log. A checkpoint is written only up to what is flushed, so one
//! that is ahead of its log proves that the log lost entries. The error names the file, and nothing is repaired
//! silently.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use highwater_storage::{FileError, Flusher, Log, LogError, REPLACE_THE_NODE, ReadError};
use highwater_types::EntryId;

use super::codec::{self, Checkpoint, DecodeError};
use super::frozen_state::FrozenState;
use crate::runtime::blocking;
use crate::sync::lock;

/// The time that a checkpoint waits until the log is flushed up to its last entry, and the interval of the checks.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
const FLUSH_CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// An error that keeps a Raft group from starting from its checkpoint, or from writing one.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The checkpoint is missing, and the log no longer holds the entries that it covered.
    #[error(
        "{} is missing, and the log beside it begins after entry {purged}; {REPLACE_THE_NODE}",
        file.display()
    )]
    Missing {
        file: PathBuf,
        /// The last entry that the log has dropped.
        purged: EntryId,
    },
    #[error(
        "{} covers entry {applied}, which the log beside it does not hold (it ends at {}): the log lost entries; \
         {REPLACE_THE_NODE}",
        file.display(),
        last.map_or_else(|| "nothing".to_owned(), |id| id.to_string())
    )]
    DoesNotFitLog {
        file: PathBuf,
        /// The last entry that the checkpoint covers.
        applied: EntryId,
        /// The last entry of the log.
        last: Option<EntryId>,
    },
    /// The log was purged beyond the boundary that the checkpoint records.
    #[error("{} expects the log to begin after {}, but the log begins after {purged}", file.display(),
        boundary.map_or_else(|| "nothing".to_owned(), |id| id.to_string()))]
    PurgedTooFar {
        file: PathBuf,
        /// The boundary that the checkpoint records.
        boundary: Option<EntryId>,
        /// The last purged entry.
        purged: EntryId,
    },
    /// The checkpoint cannot be decoded.
    #[error("{} cannot be read", file.display())]
    Unreadable {
        file: PathBuf,
        #[source]
        reason: DecodeError,
    },
    /// The state inside the checkpoint cannot be restored.
    #[error("{} holds a state that cannot be read: {reason}", file.display())]
    BadState { file: PathBuf, reason: String },
    /// The file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The log could not be read.
    #[error("the log beside the checkpoint cannot be read")]
    Read(#[from] ReadError),
    /// The log could not be reset to an installed snapshot.
    #[error("the log cannot be reset to the installed snapshot")]
    Log(#[from] LogError),
    /// The log was not flushed up to the last applied entry in time, so the checkpoint was not written.
    #[error("entry {applied} was not on disk after {} s, so no checkpoint was written", FLUSH_TIMEOUT.as_secs())]
    NotFlushed {
        /// The last applied entry.
        applied: EntryId,
    },
    /// The writing thread panicked, or the runtime stopped.
    #[error("the checkpoint's writer did not finish")]
    Interrupted,
}

impl CheckpointError {
    pub(super) fn is_disk_full(&self) -> bool {
        matches!(self, Self::File(error) if error.is_disk_full())
    }

    /// Returns whether the checkpoint or the log is damaged, as opposed to unreadable for the moment or written by a
    /// newer version.
    pub const fn is_damage(&self) -> bool {
        match self {
            Self::Missing { .. } | Self::DoesNotFitLog { .. } | Self::PurgedTooFar { .. } | Self::BadState { .. } => {
                true
            }
            Self::Unreadable { reason, .. } => matches!(reason, DecodeError::Malformed { .. }),
            Self::File(error) => error.is_damage(),
            Self::Read(error) => matches!(error, ReadError::Corrupt(_)),
            Self::Log(_) | Self::NotFlushed { .. } | Self::Interrupted => false,
        }
    }
}

/// Reads the checkpoint of `log` and checks that the two fit together. Blocks.
pub(crate) fn load(log: &Log) -> Result<Checkpoint, CheckpointError> {
    let file = log.checkpoint_path();
    let Some(bytes) = log.read_checkpoint()? else {
        return match log.state().purged {
            Some(purged) => Err(CheckpointError::Missing { file, purged }),
            None => Ok(Checkpoint::default()),
        };
    };
    let checkpoint =
        codec::decode_checkpoint(bytes).map_err(|reason| CheckpointError::Unreadable { file: file.clone(), reason })?;
    if let (true, Some(boundary)) = (checkpoint.reset_log, &checkpoint.boundary)
        && !holds(log, boundary.id)?
    {
        tracing::info!(boundary = %boundary.id, "finishing the installation of a snapshot: the log is reset to it");
        log.reset(boundary)?;
    }
    let state = log.state();
    if let Some(applied) = checkpoint.applied
        && !holds(log, applied)?
    {
        return Err(CheckpointError::DoesNotFitLog { file, applied, last: state.last });
    }
    let boundary = checkpoint.boundary.as_ref().map(|boundary| boundary.id);
    match state.purged {
        Some(purged) if boundary < Some(purged) => Err(CheckpointError::PurgedTooFar { file, boundary, purged }),
        _ => Ok(checkpoint),
    }
}

/// Returns whether the log holds this entry, or was purged exactly up to it.
pub(crate) fn holds(log: &Log, id: EntryId) -> Result<bool, ReadError> {
    let state = log.state();
    if state.purged == Some(id) {
        return Ok(true);
    }
    let is_inside = state.last.is_some_and(|last| id.index <= last.index)
        && state.purged.is_none_or(|purged| id.index > purged.index);
    Ok(is_inside && log.id_at(id.index)? == Some(id))
}

/// The newest entry that the state in the durable checkpoint includes. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(crate) struct Saved(Arc<Mutex<Option<EntryId>>>);

impl Saved {
    pub(crate) fn get(&self) -> Option<EntryId> {
        *lock(&self.0)
    }
}

/// Writes the checkpoints of one Raft group on the blocking threads. An older checkpoint never replaces a newer one.
#[derive(Debug)]
pub(crate) struct CheckpointWriter {
    log: Log,
    /// The number of the newest checkpoint on disk.
    written: Arc<Mutex<u64>>,
    pub(crate) saved: Saved,
    next: u64,
    /// Shared with every checkpoint that is being written.
    busy: Arc<()>,
}

impl CheckpointWriter {
    /// Creates the writer of a log whose checkpoint includes the entries up to `seen`.
    pub(crate) fn new(log: Log, seen: Option<EntryId>) -> Self {
        Self { log, written: Arc::default(), saved: Saved(Arc::new(Mutex::new(seen))), next: 1, busy: Arc::default() }
    }

    /// Returns whether a checkpoint is being written.
    pub(crate) fn is_busy(&self) -> bool {
        Arc::strong_count(&self.busy) > 1
    }

    /// Returns whether the log is flushed up to `applied`.
    pub(crate) fn is_flushed(&self, applied: Option<EntryId>) -> bool {
        is_flushed(&self.log, applied)
    }

    /// Prepares a checkpoint, which is newer than all before. The state in `checkpoint` has to be empty.
    pub(crate) fn prepare(&mut self, checkpoint: &Checkpoint, state: FrozenState) -> Prepared {
        self.next += 1;
        Prepared {
            log: self.log.clone(),
            number: self.next - 1,
            content: Some(state.with_prefix(codec::encode_checkpoint(checkpoint))),
            applied: checkpoint.applied,
            seen: checkpoint.seen,
            resets_log: checkpoint.reset_log,
            written: Arc::clone(&self.written),
            saved: self.saved.clone(),
            _busy: Arc::clone(&self.busy),
        }
    }
}

/// A checkpoint that is not written yet.
pub(crate) struct Prepared {
    log: Log,
    number: u64,
    /// `None` once it is encoded.
    content: Option<FrozenState>,
    pub(super) applied: Option<EntryId>,
    seen: Option<EntryId>,
    resets_log: bool,
    written: Arc<Mutex<u64>>,
    saved: Saved,
    _busy: Arc<()>,
}

impl Prepared {
    /// Resolves when this checkpoint or a newer one is durable.
    pub(crate) async fn write(mut self) -> Result<(), CheckpointError> {
        if !self.resets_log {
            wait_until_flushed(&self.log, self.applied).await?;
        }
        let write = move || {
            let bytes = self.encode().ok_or(CheckpointError::Interrupted)?;
            if let Some(written) = self.lock_if_newest() {
                self.log.write_checkpoint(&bytes)?;
                self.note_durable(written);
            }
            Ok(())
        };
        blocking(write).await.map_err(|_| CheckpointError::Interrupted)?
    }

    /// Writes the checkpoints of different logs with shared syncs. Leaves out one whose encoding panics, which stops its
    /// replica. Blocks.
    pub(super) fn write_together(all: Vec<Self>, flusher: &Flusher) -> Result<(), FileError> {
        let encoded: Vec<_> = all.into_iter().filter_map(|mut one| one.encode().map(|bytes| (one, bytes))).collect();
        let due: Vec<_> =
            encoded.iter().filter_map(|(one, bytes)| Some((one, &**bytes, one.lock_if_newest()?))).collect();
        flusher.write_checkpoints(&due.iter().map(|(one, bytes, _)| (&one.log, *bytes)).collect::<Vec<_>>())?;
        due.into_iter().for_each(|(one, _, written)| one.note_durable(written));
        Ok(())
    }

    /// Releases the frozen state before the disk is waited for, because entries have to copy what they change of it.
    fn encode(&mut self) -> Option<Bytes> {
        self.content.take()?.encode()
    }

    fn lock_if_newest(&self) -> Option<MutexGuard<'_, u64>> {
        Some(lock(&self.written)).filter(|written| **written < self.number)
    }

    fn note_durable(&self, mut written: MutexGuard<'_, u64>) {
        *written = self.number;
        *lock(&self.saved.0) = self.seen;
    }
}

/// Waits until the log is flushed up to `applied`. A majority may have committed entries that this disk does not hold
/// yet, and the checkpoint must not be ahead of the log.
async fn wait_until_flushed(log: &Log, applied: Option<EntryId>) -> Result<(), CheckpointError> {
    let Some(applied) = applied else { return Ok(()) };
    log.request_sync();
    let wait = async {
        while !is_flushed(log, Some(applied)) {
            tokio::time::sleep(FLUSH_CHECK_INTERVAL).await;
        }
    };
    tokio::time::timeout(FLUSH_TIMEOUT, wait).await.map_err(|_| CheckpointError::NotFlushed { applied })
}

fn is_flushed(log: &Log, applied: Option<EntryId>) -> bool {
    let state = log.state();
    applied <= state.purged || applied <= state.flushed.map(|flushed| flushed.id)
}
