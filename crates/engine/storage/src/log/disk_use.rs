//! The space that a log takes on its disk, as `du` counts it: all files of its folder in whole blocks, and the folder.
//!
//! The filesystem is asked, because only it knows its blocks and holes. Thousands of idle logs must not be measured for
//! every request, so a result is used again while the log is unchanged. Indexes and checkpoints follow a change with some
//! delay; therefore a result lasts only for as long as the log had been unchanged before it.

use highwater_types::Timestamp;

use super::{Log, LogState};
use crate::disk::DiskSpace;
use crate::locks::lock;

/// The longest time for which a measurement is used, in milliseconds.
const AGE_MS_MAX: u64 = 10 * 60 * 1_000;

#[derive(Clone, Copy)]
pub(super) struct Measurement {
    bytes: u64,
    at: Timestamp,
    /// The state of the log and its preallocated bytes.
    of: (LogState, u64),
    unchanged_since: Timestamp,
}

impl Measurement {
    fn is_valid(&self, now: Timestamp) -> bool {
        self.at <= now && now.ms_since(self.at) < self.at.ms_since(self.unchanged_since).min(AGE_MS_MAX)
    }
}

impl Log {
    /// Brings [`Log::disk_bytes`] up to date. Blocks.
    pub fn measure_disk(&self, now: Timestamp) {
        let (inner, of) = (&self.inner, (self.state(), self.preallocated_bytes()));
        let last = lock(&inner.measurement).filter(|last| last.of == of);
        if last.is_some_and(|last| last.is_valid(now)) {
            return;
        }
        let unchanged_since = last.map_or(now, |last| last.unchanged_since.min(now));
        let used = inner.disk.used_bytes(&inner.dir);
        *lock(&inner.measurement) = used.map(|bytes| Measurement { bytes, at: now, of, unchanged_since });
    }

    /// Returns the space of the log's filesystem, if it can be measured. That takes no longer than a reservation.
    pub fn disk_space(&self) -> Option<DiskSpace> {
        self.inner.disk.space(&self.inner.dir).ok()
    }

    /// Returns the space that the log took on its disk when it was last measured, if it could be.
    pub fn disk_bytes(&self) -> Option<u64> {
        lock(&self.inner.measurement).map(|last| last.bytes)
    }
}
