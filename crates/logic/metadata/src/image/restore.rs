//! The parts of the image that restores read and change.

use std::sync::Arc;

use highwater_types::{LogIndex, TopicId};

use super::MetadataImage;
use crate::Remains;
use crate::decide::removal;

impl MetadataImage {
    /// Returns the deleted topics that may have objects in the bucket.
    pub fn remains(&self) -> impl ExactSizeIterator<Item = &Remains> {
        self.remains.values()
    }

    /// Returns the remains of a deleted topic.
    pub fn remains_of(&self, topic: TopicId) -> Option<&Remains> {
        self.remains.get(&topic)
    }

    /// Returns the image for a new log, without the cluster and its nodes. Forming a cluster places its topics.
    #[must_use]
    pub fn unformed(&self) -> Self {
        let mut image = self.clone();
        self.nodes().flat_map(|node| removal(self, node.node)).for_each(|record| image.replay(&record));
        image.shared_bucket.iter_mut().for_each(|bucket| Arc::make_mut(bucket).found_by.clear());
        Self { cluster: None, revision: Some(LogIndex::new(0)), removed: Arc::default(), is_balancing: false, ..image }
    }
}
