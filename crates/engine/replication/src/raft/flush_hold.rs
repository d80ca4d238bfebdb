//! Tells the flusher when the runtime has run out of appends, so that the batches of a request share one round.

use highwater_storage::Log;
use tokio::task::yield_now;

/// A batch passes its connection, its partition and its replica before it is appended.
const TASKS_PER_BATCH: usize = 3;

/// Holds the next flush round back for as long as other tasks append to further logs.
pub(super) fn hold_for_other_appends(log: &Log) {
    let Some(mut hold) = log.hold_round() else { return };
    tokio::spawn(async move {
        while hold.has_gained() {
            // Each yield lets the tasks that are ready run first, and looks for new requests.
            for _ in 0..TASKS_PER_BATCH {
                yield_now().await;
            }
        }
    });
}
