//! The feature level of the cluster, as this node knows it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use highwater_types::FeatureLevel;

/// The cluster's feature level. Nothing that needs a higher one may be written or sent. The state of the metadata group
/// sets it before it publishes an image; until then it is 0. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct ClusterLevel(Arc<AtomicU32>);

impl ClusterLevel {
    pub fn get(&self) -> FeatureLevel {
        FeatureLevel::new(self.0.load(Ordering::Acquire))
    }

    /// Sets the level, as the metadata says.
    pub fn set(&self, level: FeatureLevel) {
        self.0.store(level.get(), Ordering::Release);
    }
}
