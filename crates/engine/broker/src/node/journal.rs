//! Switches on the journal of the data directory and its detection of power losses, and maintains the journal and the
//! pool.
//!
//! Earlier releases refuse a directory with a journal, and do not answer the questions of a replica after a power loss. So
//! both wait for the feature level that rules out such nodes.

use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::MetadataImage;
use highwater_storage::{DataDir, JournalOptions};
use highwater_types::FeatureLevel;
use tokio::sync::watch;

use crate::runtime::blocking;

/// Runs as long as the node does.
pub(super) async fn run(
    data: Arc<DataDir>,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    options: JournalOptions,
    pause: Duration,
) {
    while images.wait_for(|image| image.feature_level() >= FeatureLevel::EIGHT).await.is_err()
        || !enable(&data, options).await
    {
        tokio::time::sleep(pause).await;
    }
    loop {
        tokio::time::sleep(pause).await;
        let flusher = Arc::clone(data.flusher());
        let maintain = move || {
            flusher.maintain_pool();
            flusher.maintain_journal()
        };
        let _poison_ends_the_node = blocking(maintain).await;
    }
}

/// Returns whether it succeeded. The node reports a disk that is full or has failed.
async fn enable(data: &Arc<DataDir>, options: JournalOptions) -> bool {
    let data = Arc::clone(data);
    matches!(blocking(move || data.note_page_cache().and_then(|()| data.enable_journal(options))).await, Ok(Ok(())))
}
