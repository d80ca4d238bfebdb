//! The threads of a data directory in a simulation, where one task does their work.

use std::sync::Arc;

use highwater_runtime::{disk_delay, is_simulated};
use highwater_storage::DataDir;

/// Does the work of a data directory's threads in a task. Only in a simulation, where the directory is opened without
/// them.
pub fn drive(data: &DataDir) {
    if !is_simulated() {
        return;
    }
    let (flusher, background) = (Arc::downgrade(data.flusher()), Arc::downgrade(data.background()));
    tokio::spawn(async move {
        while let Some(delay) = disk_delay() {
            tokio::time::sleep(delay).await;
            let (Some(flusher), Some(background)) = (flusher.upgrade(), background.upgrade()) else { return };
            flusher.run_round();
            background.run_pending();
        }
    });
}
