//! Waits for space in the writes of a replica that can be neither refused nor reserved: a truncation, the append after it,
//! and the installation of a snapshot. An error there would be final for the Raft group, and stop the node.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Repeats a write while it finds the disk full, or until the replica stops. The write must have changed nothing then.
pub(super) async fn until_it_fits<E, Write: Future<Output = Result<(), E>>>(
    stop: &CancellationToken,
    is_disk_full: fn(&E) -> bool,
    mut write: impl FnMut() -> Write,
) -> Result<(), E> {
    loop {
        let written = write().await;
        if !written.as_ref().is_err_and(is_disk_full) {
            return written;
        }
        if stop.run_until_cancelled(tokio::time::sleep(PAUSE)).await.is_none() {
            return written;
        }
    }
}
