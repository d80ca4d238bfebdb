//! Switches on the journal of the data directory, and maintains it.
//!
//! An earlier release would ignore the journal, and lose what it holds. So it waits for the feature level from which on
//! such a release refuses the directory.

use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::MetadataImage;
use highwater_storage::{DataDir, JournalOptions};
use highwater_types::FeatureLevel;
use tokio::sync::watch;

use crate::raft::Replica;
use crate::runtime::blocking;

/// Runs as long as the node does.
pub(super) async fn run(
    data: Arc<DataDir>,
    (metadata, mut images): (Replica, watch::Receiver<Arc<MetadataImage>>),
    options: JournalOptions,
    pause: Duration,
) {
    // The level has to be in the checkpoint, which an earlier release reads before it opens any partition.
    while images.wait_for(|image| image.feature_level() >= FeatureLevel::EIGHT).await.is_err()
        || metadata.maintain().await.is_err()
    {
        tokio::time::sleep(pause).await;
    }
    data.flusher().enable_journal(options, data.background());
    loop {
        tokio::time::sleep(pause).await;
        let flusher = Arc::clone(data.flusher());
        let _poison_ends_the_node = blocking(move || flusher.maintain_journal()).await;
    }
}
