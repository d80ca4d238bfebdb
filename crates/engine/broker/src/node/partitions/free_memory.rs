//! Decides when the memory of closed partitions and of stopped Raft cores is returned to the system.

use std::time::Duration;

use highwater_storage::give_back_free_memory;
use tokio::time::Instant;

use super::CONCURRENT_MAX;
use crate::runtime::{blocking, is_simulated};

/// The time without a change of the partitions after which memory is returned.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
/// The same time while partitions keep coming and going.
const UNSETTLED_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct FreeMemory {
    partitions: usize,
    /// Their number when memory was last returned. Those that come one at a time leave as much as those that come together.
    settled: usize,
    /// The time since which there is memory to return.
    since: Option<Instant>,
}

impl FreeMemory {
    /// Notes the number of running partitions. Returns the time until memory is to be returned, if there is any.
    pub(super) fn note(&mut self, partitions: usize, now: Instant) -> Option<Duration> {
        let before = std::mem::replace(&mut self.partitions, partitions);
        if (partitions < before || partitions > self.settled + CONCURRENT_MAX) && !is_simulated() {
            self.since.get_or_insert(now);
        }
        self.since.map(|since| SETTLED_AFTER.min((since + UNSETTLED_MAX).saturating_duration_since(now)))
    }

    pub(super) async fn give_back(&mut self) {
        (self.since, self.settled) = (None, self.partitions);
        let _stopping = blocking(give_back_free_memory).await;
    }
}
