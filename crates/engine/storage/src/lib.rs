//! The segmented log of Highwater on disk.
//!
//! Owns: the disk abstraction, segments with their offset and time indexes, recovery, retention, flush rounds, the vote
//! file, the manifest, and the lock of a data directory.
//!
//! Never: knows what a topic, a Raft group or an async runtime is; reads a clock; awaits.

mod allowance;
mod background;
mod clock_jump;
mod codec;
mod data_dir;
pub mod disk;
mod entry;
mod error;
mod files;
mod flush;
pub mod frame;
mod identity;
pub mod inspect;
mod joined;
mod locks;
pub mod log;
pub mod log_key;
mod maps;
#[doc(hidden)]
pub mod planted;
mod poison;
mod pool;
mod reserve;
pub mod sealed_file;
mod spare;
pub mod starts;
pub mod testing;
mod trash;
mod votes;

pub use background::{Background, BackgroundTask};
pub use clock_jump::ClockJump;
pub use data_dir::generations::Generation;
pub use data_dir::scrub::ScrubProgress;
pub use data_dir::{DataDir, DataDirOptions, DataDirReport, FIRST_PASSWORD, LOCAL_SOCKET, OpenError};
pub use disk::give_back_free_memory;
pub use entry::{Boundary, Entry, EntryKind, MembershipEntry, NewEntry};
pub use error::{Damage, FileError, FileStep, REPAIR_THE_LOG, REPLACE_THE_NODE};
pub use files::file_buffer;
pub use flush::{
    DIRTY_FILES_MAX, DirtyFile, FlushCounts, Flushable, Flusher, Hold, JournalOptions, OnDurable, PendingCopy,
    SyncFilesystem,
};
pub use identity::{Identity, SetIdentityError};
pub use joined::{JOINED_ENTRIES_MAX, Joined};
pub use log::{
    ActiveSegment, AppendError, Appended, BatchSlices, DeferredSync, Fate, Flushed, Log, LogError, LogOptions,
    LogState, OpenLogError, ReadError, RecoveryReport, ReserveError, RetentionPolicy, Rewritable, TornTail,
    framed_bytes,
};
pub use log_key::{LogKey, NotALogKey};
pub use poison::{Poison, PoisonHook, Poisoned};
pub use pool::PoolOptions;
pub use starts::{StartFile, StartMark, Starts};
pub use votes::{VOTE_BYTES_MAX, VoteFile};
