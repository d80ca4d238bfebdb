//! Options of a log, with their defaults and limits.

use std::time::Duration;

use highwater_types::limits;

use crate::frame::PAYLOAD_BYTES_MAX;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;

/// Options for the layout of a log's segments, and for its syncs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// A segment is sealed before it grows beyond this many bytes. A larger entry gets a segment of its own. On a
    /// full disk, a segment also takes whatever was reserved in it. Default 256 MiB.
    pub segment_bytes_max: u64,
    /// A segment is sealed when it is older than this, in milliseconds. Default 7 days.
    pub segment_age_ms_max: u64,
    /// Minimum number of bytes between two points of the sparse index. Default 16 KiB.
    pub index_interval_bytes: u32,
    /// Disk space that a new segment allocates at first, in bytes. Small, so that an idle log is cheap: a start after
    /// a crash reads all of it. Default 32 KiB.
    pub allocate_bytes_min: u64,
    /// Maximum disk space that is allocated in one step, in bytes; steps double until they reach it. Default 32 MiB.
    pub allocate_bytes_max: u64,
    /// Zeros are written ahead of the appends after this many small flush rounds in a row. Default 16.
    pub zero_after_rounds: u32,
    /// Set if batches are released before they are synced. Default: not set.
    pub deferred_sync: Option<DeferredSync>,
}

/// The limits at which the sync of released batches begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeferredSync {
    /// The number of their records.
    pub records_max: u64,
    /// The age of the oldest.
    pub delay_max: Duration,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes_max: 256 * MIB,
            segment_age_ms_max: 7 * 24 * 60 * 60 * 1000,
            index_interval_bytes: 16 * 1024,
            allocate_bytes_min: 32 * KIB,
            allocate_bytes_max: 32 * MIB,
            zero_after_rounds: 16,
            deferred_sync: None,
        }
    }
}

/// Maximum value of `segment_bytes_max`: positions in an index have 32 bits.
pub const SEGMENT_BYTES_LIMIT: u64 = 2 * 1024 * MIB;
/// Maximum size of one append in bytes, including frame headers.
pub const APPEND_BYTES_MAX: u64 = 1024 * MIB;

// Positions must still fit into 32 bits if one append exceeds the largest segment.
const _: () = assert!(APPEND_BYTES_MAX + 4 * MIB < SEGMENT_BYTES_LIMIT);
const _: () = assert!((PAYLOAD_BYTES_MAX as u64) < APPEND_BYTES_MAX);
const _: () = assert!((limits::BATCH_BYTES_MAX as u64) < APPEND_BYTES_MAX);

impl LogOptions {
    /// Returns the options with every value limited to the supported range.
    #[must_use]
    pub fn clamped(mut self) -> Self {
        self.segment_bytes_max = self.segment_bytes_max.clamp(KIB, SEGMENT_BYTES_LIMIT);
        self.allocate_bytes_min = self.allocate_bytes_min.clamp(512, self.segment_bytes_max);
        self.allocate_bytes_max = self.allocate_bytes_max.clamp(self.allocate_bytes_min, SEGMENT_BYTES_LIMIT);
        self.index_interval_bytes = self.index_interval_bytes.max(1);
        self
    }
}
