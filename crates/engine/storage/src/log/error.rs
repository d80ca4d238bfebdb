//! Errors of a log, with one enum per operation.

use std::path::{Path, PathBuf};

use highwater_types::batch::BatchError;
use highwater_types::{EntryId, LogIndex, Offset, OffsetRange, Term};
use thiserror::Error;

use super::segment_header::{SEGMENT_VERSION, SegmentHeaderError};
use crate::error::{FileError, REPAIR_THE_LOG, REPLACE_THE_NODE};
use crate::frame::{FrameError, NewerFrame};
use crate::poison::Poisoned;

/// Damage to bytes of a segment that were durable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{} is damaged at byte {position}: {cause}; {REPAIR_THE_LOG}", file.display())]
pub struct Corrupt {
    /// The segment.
    pub file: PathBuf,
    /// Position of the damage.
    pub position: u64,
    /// Description of the damage.
    pub cause: CorruptCause,
}

/// Kinds of damage in a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CorruptCause {
    /// A frame cannot be read.
    #[error("{0}")]
    Frame(FrameError),
    /// The header cannot be read.
    #[error("{0}")]
    Header(SegmentHeaderError),
    /// The header is valid but belongs to another segment than the manifest lists.
    #[error("its header is not the one that the manifest lists")]
    WrongHeader,
    /// The file is shorter than the manifest says.
    #[error("the file has {found} bytes, the manifest says that its entries end at {expected}")]
    TooShort {
        /// End of the entries according to the manifest.
        expected: u64,
        /// Length of the file.
        found: u64,
    },
    /// The device reports an error.
    #[error("the disk cannot read it")]
    Unreadable,
    /// The file does not exist.
    #[error("the file is missing")]
    Missing,
    /// The index of an entry does not follow the previous one.
    #[error("the entry there has index {found}, not {expected}")]
    Gap {
        expected: LogIndex,
        /// Actual index.
        found: LogIndex,
    },
    /// A term is lower than that of an earlier entry.
    #[error("the entry there has term {found}, below the term {last} of the previous entry")]
    TermWentBack {
        /// Term of the previous entry.
        last: Term,
        /// Actual term.
        found: Term,
    },
    /// The base offset stored in a batch is not the number of records before it.
    #[error("the batch there begins at offset {found}, not {expected}")]
    OffsetMoved {
        /// Number of records before the batch.
        expected: Offset,
        /// Offset stored in the batch.
        found: Offset,
    },
    /// The payload of a data entry is not a batch, although its checksum matches.
    #[error("the payload there is not a record batch")]
    NotABatch,
    /// The payload of joined entries does not fit the index or the offsets of its frame, although its checksum matches.
    #[error("the joined entries there do not fit their place in the log")]
    NotJoined,
    #[error("its entries do not end where the manifest says, at {0}")]
    WrongEnd(u64),
    /// The frame is invalid, and a later frame proves that it had been made durable.
    #[error("{cause}, and the frame at byte {witness} proves that it was durable")]
    Witnessed {
        /// Problem with the frame.
        cause: FrameError,
        /// Position of the later frame.
        witness: u64,
    },
    #[error(
        "it holds entries that were durable, but the manifest does not list it; the manifest is older than the log"
    )]
    Unlisted,
}

impl Corrupt {
    pub(super) fn new(file: &Path, position: u64, cause: CorruptCause) -> Self {
        Self { file: file.to_owned(), position, cause }
    }
}

/// Reason why a log cannot be opened. The log's files are unchanged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenLogError {
    /// A file cannot be read or written, or the manifest is damaged or has a newer format.
    #[error(transparent)]
    File(#[from] FileError),
    /// A segment is damaged in a part that was durable.
    #[error(transparent)]
    Corrupt(#[from] Corrupt),
    /// Segments exist, but the manifest that lists them is missing.
    #[error("{} is missing, although its directory contains segments; {REPLACE_THE_NODE}", .0.display())]
    NoManifest(PathBuf),
    #[error("{} belongs to another log; {REPLACE_THE_NODE}", .0.display())]
    WrongLog(PathBuf),
    #[error("an entry in {}: the frame {newer}; run a newer highwater", file.display())]
    NewerEntry {
        /// The segment.
        file: PathBuf,
        /// The part of the frame that this build does not support.
        newer: NewerFrame,
    },
    /// The log is already open. Two writers would overwrite each other's entries.
    #[error("the log in {} is already open in this process; use the existing handle or close it first", .0.display())]
    AlreadyOpen(PathBuf),
    /// The data directory accepts no more writes.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}

impl OpenLogError {
    /// Returns true if the contents of the files are invalid, but not if reading them failed or their format is newer.
    pub const fn is_damage(&self) -> bool {
        match self {
            Self::File(error) => error.is_damage(),
            Self::Corrupt(_) | Self::NoManifest { .. } | Self::WrongLog { .. } => true,
            Self::NewerEntry { .. } | Self::AlreadyOpen { .. } | Self::Poisoned(_) => false,
        }
    }

    /// Converts the error of an unreadable header: either damage or a newer version.
    pub(crate) fn header(file: &Path, error: SegmentHeaderError) -> Self {
        match error {
            SegmentHeaderError::Newer(found) => {
                FileError::NewerFormat { file: file.to_owned(), found, supported: SEGMENT_VERSION }.into()
            }
            other => Corrupt::new(file, 0, CorruptCause::Header(other)).into(),
        }
    }
}

/// Reason why nothing was appended. After every variant except [`AppendError::Poisoned`] the log is unchanged and stays
/// usable.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AppendError {
    /// An index does not follow the previous one.
    #[error("entry {found} cannot be appended: the next index is {expected}")]
    OutOfOrder {
        expected: LogIndex,
        /// The refused entry.
        found: EntryId,
    },
    /// A term is lower than that of the previous entry.
    #[error("entry {found} cannot be appended after {last}: its term is lower")]
    TermWentBack {
        /// The previous entry.
        last: EntryId,
        /// The refused entry.
        found: EntryId,
    },
    /// The payload of a data entry is not a batch.
    #[error("entry {id} is not a record batch: {cause}")]
    NotABatch {
        id: EntryId,
        /// Problem with the batch.
        cause: BatchError,
    },
    /// A batch is longer or shorter than its header says.
    #[error("entry {id} has {found} bytes, but its batch header says {expected}")]
    BatchLength {
        id: EntryId,
        /// Length according to the header of the batch.
        expected: usize,
        /// Actual length.
        found: usize,
    },
    /// The leader assigned another offset to a batch than this log would, so the two logs differ in earlier entries.
    #[error("entry {id} would get offset {derived}, but the leader assigned {expected}: the logs have diverged")]
    OffsetDiverged {
        id: EntryId,
        /// Offset assigned by the leader.
        expected: Offset,
        /// Next offset of this log.
        derived: Offset,
    },
    /// A run of joined entries is malformed, or cannot begin at the end of this log.
    #[error(
        "the joined entries from {id} on cannot continue a log that ends at offset {log_end}: the logs have diverged"
    )]
    NotJoined {
        /// The first entry of the run.
        id: EntryId,
        /// Next offset of this log.
        log_end: Offset,
    },
    #[error("the log is full: no offset is left after {0}")]
    OffsetsUsedUp(Offset),
    /// An entry or a whole append is too large.
    #[error("an append of {bytes} bytes exceeds the limit of {bytes_max} bytes")]
    TooLarge {
        /// Actual size.
        bytes: u64,
        /// Maximum size.
        bytes_max: u64,
    },
    /// The disk is full. Nothing was written.
    #[error(transparent)]
    NoSpace(#[from] NoSpace),
    /// The file of an idle log cannot be opened again. Nothing was written.
    #[error("{0}; check that file and the open file limit (LimitNOFILE, ulimit -n)")]
    NotOpened(#[source] FileError),
    #[error("the log is closed")]
    Closed,
    /// The data directory accepts no more writes.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}

/// The filesystem is full. Nothing was changed; the same call may succeed once space is freed.
#[derive(Debug, Error)]
#[error("no disk space: {cause}; free space or shorten retention")]
pub struct NoSpace {
    /// Error that names the file that could not grow.
    #[source]
    pub cause: FileError,
}

/// Reason why space cannot be reserved. It is the same as for an append that needs the space.
pub type ReserveError = AppendError;

/// Reason why an operation on a whole log failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LogError {
    /// Some of the entries to be dropped were already purged.
    #[error("the log cannot be truncated at index {index}: entries up to {purged} were purged")]
    BelowPurged {
        /// Index from which the log should be truncated.
        index: LogIndex,
        /// The last purged entry.
        purged: EntryId,
    },
    /// The entry at the index to purge through has another term.
    #[error("cannot purge through {wanted}: the entry with that index is {found}")]
    OtherEntry {
        /// Requested entry.
        wanted: EntryId,
        /// Actual entry.
        found: EntryId,
    },
    /// A segment cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A file operation failed. Unless the disk was full, the data directory is poisoned.
    #[error(transparent)]
    File(#[from] FileError),
    /// The disk is full. Nothing was changed.
    #[error(transparent)]
    NoSpace(#[from] NoSpace),
    #[error("the log is closed")]
    Closed,
    /// The data directory accepts no more writes.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}

/// Reason why a read failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The offset was purged or is beyond the end of the log.
    #[error("offset {offset} is not in the log, which holds {valid}")]
    OffsetOutOfRange {
        /// Requested offset.
        offset: Offset,
        /// Offsets in the log. A read at the end of the range is valid and returns nothing yet.
        valid: OffsetRange,
    },
    #[error("index {index} was purged, the log holds entries after {purged}")]
    IndexPurged {
        /// Requested index.
        index: LogIndex,
        /// The last purged entry.
        purged: EntryId,
    },
    /// A segment is damaged. Data of the damaged frame is never returned.
    #[error(transparent)]
    Corrupt(#[from] Corrupt),
    /// A newer Highwater wrote an entry. It is valid and stays in the log.
    #[error("an entry in {}: the frame {newer}; run a newer highwater", file.display())]
    NewerEntry {
        /// The segment.
        file: PathBuf,
        /// The part of the frame that this build does not support.
        newer: NewerFrame,
    },
    /// A segment cannot be opened or mapped.
    #[error(transparent)]
    File(#[from] FileError),
}
