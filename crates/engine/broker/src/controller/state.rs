//! The state of the metadata group: the image, which is published after each entry.

use std::sync::Arc;

use bytes::Bytes;
use highwater_metadata::{MetadataImage, MetadataRecord, record};
use highwater_storage::Entry;
use tokio::sync::watch;

use crate::peer::ClusterLevel;
use crate::raft::{ApplyError, FrozenState, GroupState, RestoreError};
use crate::runtime::step_aside;

/// The image that results from the committed entries.
#[derive(Debug)]
pub(crate) struct MetadataState {
    image: MetadataImage,
    published: watch::Sender<Arc<MetadataImage>>,
    every: watch::Sender<Arc<MetadataImage>>,
    level: ClusterLevel,
}

impl MetadataState {
    /// Creates an empty image, and the watch that publishes each later one. `level` is updated before each publication.
    pub(crate) fn new(level: ClusterLevel) -> (Self, watch::Receiver<Arc<MetadataImage>>) {
        let (published, image) = watch::channel(Arc::default());
        (Self { image: MetadataImage::default(), published, every: watch::Sender::default(), level }, image)
    }

    /// Returns a watch that declarations wake, too.
    pub(crate) fn every_image(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.every.subscribe()
    }

    /// Declarations replace the image without waking its many watchers, some of which visit every partition.
    fn publish(&self, wakes_all: bool) {
        self.level.set(self.image.feature_level());
        let image = Arc::new(self.image.clone());
        self.published.send_if_modified(|published| {
            *published = Arc::clone(&image);
            wakes_all
        });
        self.every.send_replace(image);
    }
}

impl GroupState for MetadataState {
    fn apply(&mut self, entry: &Entry) -> Result<(), ApplyError> {
        let records =
            record::decode(&entry.payload).map_err(|error| ApplyError { id: entry.id, reason: error.to_string() })?;
        let is_slow = records.iter().any(|it| matches!(it, MetadataRecord::Topology(change) if change.is_slow()));
        if step_aside(is_slow, || self.image.replay_entry(entry.id.index, &records)) {
            self.publish(!records.iter().all(MetadataRecord::is_declaration));
        }
        Ok(())
    }

    fn encode(&self) -> Bytes {
        self.image.to_bytes()
    }

    fn freeze(&self) -> FrozenState {
        let image = self.image.clone();
        FrozenState::deferred(move || image.to_bytes())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        self.image = match bytes {
            [] => MetadataImage::default(),
            bytes => MetadataImage::from_bytes(bytes).map_err(|error| RestoreError { reason: error.to_string() })?,
        };
        self.publish(true);
        Ok(())
    }
}
