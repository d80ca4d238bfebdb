//! Errors about files, shared by the whole crate.
//!
//! Every error names the file. An unreadable file is never reported as a missing one.

use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use thiserror::Error;

/// Advice for a lost or damaged file. Ends an error message.
pub const REPLACE_THE_NODE: &str = "do not replace it with an older copy, which lacks later votes and \
     acknowledgements: replace this node with a new one (docs/operate/recovery.md, \"A node lost its data\"). In a cluster of one \
     node, or for a log without replicas, `highwater recover logs` continues with what is intact";

/// Advice for a damaged segment. Ends an error message.
pub const REPAIR_THE_LOG: &str = "do not replace it with an older copy. If the node has stopped, restart it: it repairs a log \
     from its other replicas. For a log without replicas, `highwater recover logs` continues with what is intact \
     (docs/operate/recovery.md, \"A disk damaged something\")";

/// Returns whether a file was not opened because too many are open.
pub(crate) fn lacks_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// An operation on a file, for error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileStep {
    Create,
    Open,
    Read,
    Write,
    /// Reserve disk space for the file.
    Allocate,
    /// Make the file's bytes durable.
    Sync,
    /// Make the names in a folder durable.
    SyncDir,
    /// Make the whole filesystem durable.
    SyncFilesystem,
    /// Give the file its final name.
    Rename,
    Remove,
    /// Map the file into memory.
    Map,
    /// List a folder.
    List,
    /// Create a folder.
    CreateDir,
    /// Read the free space of a filesystem.
    Space,
    Lock,
}

impl FileStep {
    const fn is_sync(self) -> bool {
        matches!(self, Self::Sync | Self::SyncDir | Self::SyncFilesystem)
    }

    const fn verb(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Open => "open",
            Self::Read => "read",
            Self::Write => "write",
            Self::Allocate => "reserve space for",
            Self::Sync => "sync",
            Self::SyncDir => "sync the directory",
            Self::SyncFilesystem => "sync the filesystem of",
            Self::Rename => "rename",
            Self::Remove => "remove",
            Self::Map => "map",
            Self::List => "list",
            Self::CreateDir => "create the directory",
            Self::Space => "read the free space of",
            Self::Lock => "lock",
        }
    }
}

/// Reason why the contents of a file cannot be trusted.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum Damage {
    /// The magic bytes at its beginning are wrong.
    #[error("it does not begin with the expected magic bytes")]
    BadMagic,
    /// It is shorter or longer than its header says, in bytes.
    #[error("it should have {expected} bytes and has {found}")]
    BadLength {
        /// Length according to the header, or the minimum or maximum length of such a file.
        expected: u64,
        /// Actual length.
        found: u64,
    },
    #[error("the checksum at byte {0} does not match")]
    BadChecksum(u64),
    /// It is an intact file of another kind, by number.
    #[error("it is a file of kind {found}, not {expected}")]
    WrongKind {
        /// Expected kind.
        expected: u16,
        /// Actual kind.
        found: u16,
    },
    /// The checksum matches but the contents are invalid.
    #[error("{0}")]
    BadContents(&'static str),
}

/// A failed operation on a file.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FileError {
    /// The operating system reported an error.
    #[error("cannot {} {}: {source}", step.verb(), file.display())]
    Io {
        /// The operation that failed.
        step: FileStep,
        /// The file or folder.
        file: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The file exists but its contents cannot be trusted. Restoring an older copy, or going on without the file, would
    /// lose votes and acknowledgements of this node.
    #[error("{} is damaged: {damage}; {REPLACE_THE_NODE}", file.display())]
    Damaged {
        file: PathBuf,
        /// Description of the damage.
        damage: Damage,
    },
    #[error("{} has format version {found}, this build reads up to {supported}; run a newer highwater", file.display())]
    NewerFormat {
        file: PathBuf,
        /// Version of the file.
        found: u16,
        /// Newest version that this build reads.
        supported: u16,
    },
}

impl FileError {
    /// Returns a function for `map_err` that adds the step and the file to an error of the disk.
    pub fn io(step: FileStep, file: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { step, file: file.to_owned(), source }
    }

    /// Returns true if the file's contents cannot be trusted, but not if reading it failed or its format is newer.
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. })
    }

    /// Returns true if a sync has failed, which is final. That of a folder may also fail before it begins.
    pub(crate) fn is_failed_sync(&self) -> bool {
        matches!(self, Self::Io { step, source, .. } if step.is_sync() && !lacks_descriptors(source))
    }

    pub fn damaged(file: &Path, damage: Damage) -> Self {
        Self::Damaged { file: file.to_owned(), damage }
    }

    /// Returns the file that the error is about.
    pub fn file(&self) -> &Path {
        match self {
            Self::Io { file, .. } | Self::Damaged { file, .. } | Self::NewerFormat { file, .. } => file,
        }
    }

    /// Returns true if the disk was full and nothing was changed. This is the only error after which the same call may
    /// succeed later. A sync that runs out of space does not count: as after every failed sync, the state of the disk
    /// is unknown.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Io { step, source, .. }
            if !step.is_sync() && matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    }
}
