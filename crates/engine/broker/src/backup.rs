//! Prepares copies of the data directories of a whole cluster, so that they can be started together.
//!
//! Without that, they must not be started. The copies were made at different times, so the nodes remember later states
//! of each other than they find, and refuse each other. The copies also lack votes: a leader could be elected in a term
//! in which another one had led and written, and different records would have the same index. So each copy forgets what
//! it remembers of other nodes, and its Raft groups elect their next leaders in terms that no copy has seen.
//!
//! Never: makes the copy of a single directory usable while other nodes are alive. They remember what it lacks, and
//! still refuse it.

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use highwater_storage::disk::os::OsDisk;
use highwater_storage::{DataDir, DataDirOptions, FileError, Identity, OpenError, Poisoned, starts};
use highwater_types::{Term, Timestamp};

use crate::clock::Clock;
use crate::raft::{DecodeError, vote_in};

/// The copy of a data directory. No other process can use it at the same time.
#[derive(Debug)]
pub struct Backup {
    data: DataDir,
    identity: Identity,
    made_at: Option<Timestamp>,
}

/// An error of opening or preparing a copy.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The directory cannot be opened: it is in use, newer, damaged or missing.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A file in the directory cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// No node of a cluster has used the directory.
    #[error("{} is not the data directory of a node", path.display())]
    OfNobody {
        /// The directory.
        path: PathBuf,
    },
    #[error("the votes in {} cannot be read: {cause}", path.display())]
    Vote {
        /// The directory.
        path: PathBuf,
        /// The reason.
        cause: DecodeError,
    },
    #[error(transparent)]
    Disk(#[from] Poisoned),
}

impl Backup {
    /// Opens a copy without changing its content.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn open(path: &Path) -> Result<Self, BackupError> {
        let disk = Arc::new(OsDisk::new());
        let options = DataDirOptions { may_create: false, ..DataDirOptions::default() };
        let data = DataDir::open(disk.clone(), path, options)?;
        let identity = data.identity().ok_or_else(|| BackupError::OfNobody { path: path.to_owned() })?;
        let made_at = starts::read(&*disk, path)?.map(|saved| saved.at);
        Ok(Self { data, identity, made_at })
    }

    /// Returns the cluster and the node that the copy belongs to.
    pub const fn identity(&self) -> Identity {
        self.identity
    }

    /// Returns when the node was last known to run, which is about when the copy was made. `None` if only releases have
    /// used it that do not record that.
    pub const fn made_at(&self) -> Option<Timestamp> {
        self.made_at
    }

    /// Prepares the copy to be started together with the copies of all other nodes. Repeating this does no harm.
    ///
    /// # Errors
    /// When a vote cannot be read, or the disk fails. Then repeat it from the start.
    pub fn make_ready(self, clock: &Clock) -> Result<(), BackupError> {
        self.raise_terms(clock.now())?;
        // The age of the copy stays known.
        let made_at = self.made_at.unwrap_or_else(|| clock.now());
        let starts = self.data.begin_start(clock.unique_id().into_bytes(), made_at)?;
        starts.note(|starts| starts.retain(|_| false));
        Ok(starts.beat(made_at)?)
    }

    /// Lets every Raft group continue in a term derived from the current time. It is later than any term in a copy:
    /// terms count up from one, or from the minute in which the cluster was restored before.
    fn raise_terms(&self, now: Timestamp) -> Result<(), BackupError> {
        let minute = Term::new(u64::try_from(now.as_ms() / 60_000).unwrap_or(0));
        let (saved, outcomes) = mpsc::channel();
        let votes = self.data.votes();
        for (key, vote) in votes.all() {
            let raised = vote_in(vote, minute, self.identity.node);
            let raised = raised.map_err(|cause| BackupError::Vote { path: self.data.path().to_owned(), cause })?;
            let saved = saved.clone();
            // The receiver is gone if another vote failed before.
            votes.save(key, raised, Box::new(move |outcome| drop(saved.send(outcome))));
        }
        drop(saved);
        Ok(outcomes.into_iter().collect::<Result<(), _>>()?)
    }
}
