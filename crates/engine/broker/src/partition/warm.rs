//! Brings old records into memory before they are read, so that no async thread waits for the disk.
//!
//! Workers that take one message at a time read the same pages again and again. A switch to a blocking thread for each of them
//! would cost more than the read, so the last small read reads ahead and is remembered.

use std::time::Duration;

use highwater_types::{Offset, OffsetRange};
use tokio::time::Instant;

use super::error::ReadError;
use super::read::Reader;
use crate::clock::Clock;
use crate::decisions::SharedImage;

const SMALL_BYTES_MAX: usize = 32 << 10;
const AHEAD_BYTES: usize = 192 << 10;
/// The time for which pages are assumed to stay in memory.
const WARM_FOR: Duration = Duration::from_secs(1);

/// The offsets at which a small read needs no disk, and until when.
#[derive(Clone, Debug)]
pub(super) struct Warm {
    clock: Clock,
    offsets: SharedImage<Option<(OffsetRange, Instant)>>,
}

impl Warm {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, offsets: SharedImage::default() }
    }

    fn contains(&self, offset: Offset) -> bool {
        self.offsets.lock().is_some_and(|(offsets, until)| offsets.contains(offset) && self.clock.instant() < until)
    }
}

impl Reader {
    /// Prepares a read of so many bytes at an offset.
    pub(super) async fn warm_up(&self, from: Offset, bytes: usize) -> Result<(), ReadError> {
        let is_small = bytes <= SMALL_BYTES_MAX;
        if !self.log.is_cold(from) || is_small && self.warm.contains(from) {
            return Ok(());
        }
        let log = self.log.clone();
        let populate = move || {
            log.populate(from, if is_small { AHEAD_BYTES + SMALL_BYTES_MAX } else { bytes });
            is_small.then(|| log.offsets_within_bytes(from, AHEAD_BYTES))
        };
        if let Some(offsets) = self.cold.run(populate).await? {
            *self.warm.offsets.lock() = Some((offsets, self.warm.clock.instant() + WARM_FOR));
        }
        Ok(())
    }
}
