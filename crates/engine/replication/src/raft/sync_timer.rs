//! Has a log synced in time whose appends were acknowledged before their sync. The log itself has no clock.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_storage::Log;
use highwater_types::Timestamp;

use crate::sync::lock;

/// The timer of one log. Cheap to clone; clones share state.
#[derive(Clone)]
pub(super) struct SyncTimer(Arc<Inner>);

struct Inner {
    log: Log,
    /// The delay of the timer that runs.
    running: Mutex<Option<Duration>>,
}

impl SyncTimer {
    pub(super) fn new(log: Log) -> Self {
        Self(Arc::new(Inner { log, running: Mutex::default() }))
    }

    /// Requests a sync after `delay` at the latest.
    pub(super) fn start(&self, delay: Duration, now: Timestamp) {
        if lock(&self.0.running).replace(delay) == Some(delay) {
            return;
        }
        // An open log keeps its data directory locked, so the task must not hold it.
        let timer = Arc::downgrade(&self.0);
        tokio::spawn(async move {
            tokio::time::sleep(aligned(delay, now)).await;
            if let Some(timer) = timer.upgrade() {
                *lock(&timer.running) = None;
                timer.log.request_sync();
            }
        });
    }
}

/// Shortens a delay by up to a quarter, so that it ends together with those of other logs. Otherwise a thousand timers
/// would keep flush rounds running, each of which syncs the whole filesystem.
fn aligned(delay: Duration, now: Timestamp) -> Duration {
    let delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
    let due_ms = now.as_ms().unsigned_abs().saturating_add(delay_ms);
    delay.saturating_sub(Duration::from_millis(due_ms % (delay_ms / 4).max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_end_together_and_never_late() {
        let end = |delay: u64, now: u32| {
            u128::from(now) + aligned(Duration::from_millis(delay), Timestamp::from_ms(now.into())).as_millis()
        };
        assert_eq!([0, 1, 249, 250].map(|now| end(1000, now)), [1000, 1000, 1000, 1250]);
        assert_eq!([0, 3].map(|delay| end(delay, 7)), [7, 10]);
    }
}
