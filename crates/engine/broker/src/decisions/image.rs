//! The image that the committed records of a Raft group add up to.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// An image, shared by the state machine, which changes it, and the task, which decides by it. Cheap to clone; clones
/// share state.
///
/// Locked only briefly, never across an await.
#[derive(Debug, Default)]
pub(crate) struct SharedImage<T>(Arc<Mutex<T>>);

impl<T> Clone for SharedImage<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> SharedImage<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        // A panic while the lock was held fails the scope of the replica, which then saves nothing of this image.
        // Readers that serve all partitions must not panic in turn.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
