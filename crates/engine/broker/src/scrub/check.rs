//! Passes over all logs in the order of their keys, at a bounded rate.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use highwater_storage::log::{CheckPlace, Checked};
use highwater_storage::{LogError, LogKey};
use tokio::time::sleep;

use super::Scrub;
use crate::controller::METADATA_LOG;
use crate::partition::{log_key, partition_of};
use crate::runtime::blocking;

/// A node that has just started needs its disk to catch up.
const START_DELAY: Duration = Duration::from_mins(1);
const PIECE_BYTES: u64 = 4 << 20;
/// A smaller piece counts as this much, which also bounds the rate of seeks.
const CHARGED_BYTES_MIN: u64 = 64 << 10;
/// The least time between two writes of the progress.
const STORE_PAUSE: Duration = Duration::from_secs(10);

impl Scrub {
    pub(super) async fn check(&self) {
        if self.options.bytes_per_second == 0 {
            return;
        }
        let interval = self.options.interval;
        sleep(START_DELAY.min(interval)).await;
        loop {
            let progress = self.progress.borrow().clone();
            if progress.next.is_none() {
                let since = progress.began.map_or(interval, |at| Duration::from_millis(self.clock.now().ms_since(at)));
                sleep(interval.saturating_sub(since)).await;
                self.progress.send_modify(|progress| progress.began = Some(self.clock.now()));
            }
            let (first, place) = progress.next.unwrap_or((METADATA_LOG, CheckPlace::default()));
            for key in self.keys().split_off(&first) {
                self.check_log(key, if key == first { place } else { CheckPlace::default() }).await;
                tokio::task::consume_budget().await;
            }
            let completed = Some(self.clock.now());
            self.progress.send_modify(|progress| (progress.next, progress.completed) = (None, completed));
            self.counts.send_modify(|counts| counts.completed = completed);
        }
    }

    fn keys(&self) -> BTreeSet<LogKey> {
        let partitions = self.logs.router.open_partitions().into_iter().map(|(id, _)| id);
        let coordinators = self.logs.router.open_coordinators().into_iter().map(|(id, _)| id);
        let dormant = self.logs.router.dormant_with_sealed_segments();
        partitions.chain(coordinators).chain(dormant).map(log_key).chain([METADATA_LOG]).collect()
    }

    async fn check_log(&self, key: LogKey, mut place: CheckPlace) {
        self.logs.router.wake(partition_of(key)).await;
        // Producers may be faster than the check, so later segments wait for the next pass.
        let last = self.logs.replica(key).and_then(|replica| replica.log().last_sealed());
        while Some(place.index) <= last {
            let began = self.clock.instant();
            let Some(Checked { bytes, next }) = self.check_piece(key, place).await else { return };
            place = next;
            self.progress.send_modify(|progress| progress.next = Some((key, next)));
            self.counts.send_modify(|counts| counts.checked_bytes += bytes);
            let due = Duration::from_micros(bytes.max(CHARGED_BYTES_MIN) * 1_000_000 / self.options.bytes_per_second);
            sleep(due.saturating_sub(self.clock.instant() - began)).await;
        }
    }

    pub(super) async fn check_piece(&self, key: LogKey, place: CheckPlace) -> Option<Checked> {
        self.logs.router.wake(partition_of(key)).await;
        let replica = self.logs.replica(key)?;
        let (log, bytes) = (replica.log().clone(), self.options.bytes_per_second.clamp(CHARGED_BYTES_MIN, PIECE_BYTES));
        let checked = replica.scope().run(blocking(move || log.check(place, bytes))).await?.ok()?;
        if let Err(LogError::File(error)) = &checked {
            tracing::warn!(group = replica.group(), %error, "the background check leaves this log to its next pass");
        }
        checked.ok()?
    }

    /// Stores the progress after it has changed.
    pub(super) async fn keep_progress(&self) {
        let mut changes = self.progress.subscribe();
        while changes.changed().await.is_ok() {
            let (data, progress) = (Arc::clone(&self.data), changes.borrow_and_update().clone());
            if let Ok(Err(error)) = blocking(move || progress.write(&**data.disk(), data.path())).await {
                tracing::debug!(%error, "the progress of the background check was not stored");
            }
            sleep(STORE_PAUSE.min(self.options.interval)).await;
        }
    }
}
