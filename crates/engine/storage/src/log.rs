//! The log of one partition: entries in order, readable by index and by offset.
//!
//! Owns: the folder of the log. A log has one writer and any number of readers, which never wait for the writer.
//!
//! ```text
//!              append                          read
//!                │                              │
//!      plan ─► room ─► one write ─► publish ─► view ─► segment ─► cursor ─► slices of the map
//!                │                    │
//!           roll, space        flush round: sync ─► manifest ─► callbacks
//! ```
//!
//! Never: interprets an entry (except the header of a batch, and a run of joined entries), reads a clock, or
//! starts a thread.
//!
//! Invariants:
//! - Indexes have no gaps, but one frame may stand for a run of them; terms never decrease; a base offset is the
//!   number of records before it.
//! - Every later open finds all entries that were released as durable, or is refused with the name of the damaged file.
//!   With a [`DeferredSync`], it may report instead that a power loss has taken some.
//! - A byte below the published end of a segment never changes; a file never becomes shorter.
//! - The manifest lists a segment before any of its entries is released as durable, and stops listing it before its
//!   file is removed.

mod append;
mod check;
mod checkpoint;
pub mod conformance;
mod cursor;
mod deferred_sync;
mod disk_use;
mod error;
mod file_name;
mod flushing;
mod handle;
pub mod index;
mod intact;
pub mod manifest;
mod map_cache;
mod options;
mod rate;
mod read;
mod recovery;
mod recycle;
mod release;
mod retention;
mod rewrite;
mod roll;
mod route;
pub(crate) mod scan;
mod segment;
mod segment_header;
mod space;
mod trim;
mod urgent;
mod writer;
mod zero_ahead;

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, RwLock, Weak};

use highwater_types::{EntryId, Offset, Timestamp};

pub use append::{Appended, framed_bytes};
pub use check::{CheckPlace, Checked, DamagedSegment, RepairState};
pub(crate) use deferred_sync::DueMarks;
pub use error::{AppendError, Corrupt, CorruptCause, LogError, NoSpace, OpenLogError, ReadError, ReserveError};
pub use file_name::{FileName, SegmentNumber};
pub(crate) use handle::LogWatch;
pub use handle::{Log, LogState};
pub use options::{APPEND_BYTES_MAX, DeferredSync, LogOptions, SEGMENT_BYTES_LIMIT};
pub(crate) use rate::GroupMeters;
pub use read::{BatchSlices, first_record};
pub(crate) use recovery::{Draft, Place};
pub use recovery::{RecoveryReport, TornTail};
pub use release::ActiveSegment;
pub use retention::{RetentionPolicy, STAY_MS_MIN, SealedSegment, came_too_old, segments_to_drop};
pub use rewrite::{Fate, Repair, RepairStep, Rewritable};
pub use segment_header::{EncodedHeader, SegmentHeader, SegmentHeaderError};
pub use writer::Flushed;

use self::segment::{Segment, read, write};
use self::writer::Writer;
use crate::background::Background;
use crate::data_dir::quarantine::Marks;
use crate::disk::Disk;
use crate::error::FileError;
use crate::flush::Flusher;
use crate::log_key::LogKey;
use crate::poison::Poisoned;

/// Snapshot of the log that readers start from. The writer replaces it as a whole.
#[derive(Debug)]
struct View {
    /// Oldest first.
    segments: Vec<Arc<Segment>>,
    purged: Option<EntryId>,
    log_start: Offset,
}

/// State shared by all handles of a log.
struct Inner {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    key: LogKey,
    options: RwLock<LogOptions>,
    flusher: Arc<Flusher>,
    background: Arc<Background>,
    writer: Mutex<Writer>,
    /// Shared with the other logs of its group. No other lock is taken while this one is held.
    group_meter: Arc<Mutex<rate::Meter>>,
    view: RwLock<Arc<View>>,
    state: RwLock<LogState>,
    /// Sequence number of the last manifest that was written. Locked during the write. A thread that needs the writer's
    /// lock too takes that one first.
    manifest_written: Mutex<u64>,
    /// When this process first evaluated the age of the log. Entries from earlier processes arrived before this time.
    first_age_check: OnceLock<Timestamp>,
    /// Marks of the data directory, if the log was opened through one.
    marks: OnceLock<Arc<Marks>>,
    /// Held while the mark for deferred syncs changes. Taken before the writer's lock.
    marking: Mutex<()>,
    /// Held while the checkpoint is replaced. Taken before all other locks.
    checkpointing: Mutex<()>,
    /// The last measurement of its folder. No other lock is taken while this one is held.
    measurement: Mutex<Option<disk_use::Measurement>>,
    /// Set by a read of entries that have left the pool, and cleared by the next append.
    has_missed_pool: AtomicBool,
    me: Weak<Inner>,
}

impl Inner {
    /// Returns a handle for the flusher and the background work.
    fn me(&self) -> Arc<Self> {
        // Every caller holds a handle.
        self.me.upgrade().unwrap_or_else(|| unreachable!("a log was used after its last handle was dropped"))
    }

    fn view(&self) -> Arc<View> {
        Arc::clone(&read(&self.view))
    }

    fn segments(&self) -> Vec<Arc<Segment>> {
        read(&self.view).segments.clone()
    }

    /// Publishes these segments and the writer's log start to readers in one step. Otherwise a reader could look for
    /// entries that were just purged. Requires the writer's lock.
    fn show(&self, writer: &Writer, segments: Vec<Arc<Segment>>) {
        let view = View { segments, purged: writer.purged, log_start: writer.log_start };
        *write(&self.view) = Arc::new(view);
    }

    /// Returns the time since this process last appended to the log.
    fn idle_ms(&self, now: Timestamp) -> u64 {
        self.view().segments.last().and_then(|last| last.appended_at()).map_or(u64::MAX, |at| now.ms_since(at))
    }

    fn check_open(&self, writer: &Writer) -> Result<(), LogError> {
        self.flusher.poison().check()?;
        if writer.is_closed { Err(LogError::Closed) } else { Ok(()) }
    }

    /// Converts the error of a file operation: a full disk has changed nothing and is reported, any other error poisons
    /// the data directory.
    fn refusal<E: From<NoSpace> + From<Poisoned>>(&self, error: FileError) -> E {
        if error.is_disk_full() { NoSpace { cause: error }.into() } else { self.flusher.poison().set(error).into() }
    }
}
