//! What the state machine tells the log store and the readers about a snapshot that it has installed.

use std::sync::{Arc, Mutex};

use highwater_storage::{Boundary, Log};
use highwater_types::EntryId;

use crate::sync::lock;

/// The boundary of the last installed snapshot. The state machine sets it, because it knows the next offset there. The
/// log store needs it when openraft purges up to it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Installed(Arc<Mutex<Vec<Boundary>>>);

impl Installed {
    /// Replaces the boundary.
    pub(crate) fn set(&self, boundary: Boundary) {
        *lock(&self.0) = vec![boundary];
    }

    /// Returns the boundary at `id`, if a snapshot with it was installed.
    pub(super) fn at(&self, id: EntryId) -> Option<Boundary> {
        lock(&self.0).iter().find(|b| b.id == id).cloned()
    }

    /// Returns whether the log still has to be reset to the boundary. openraft truncates a longer log first.
    pub(crate) fn is_ahead_of(&self, log: &Log) -> bool {
        let boundary = lock(&self.0).last().map(|boundary| boundary.id.index);
        boundary.is_some_and(|boundary| log.state().last.is_none_or(|last| last.index < boundary))
    }

    /// Adds a boundary. openraft's own test suite purges beyond the log's end without installing a snapshot.
    #[cfg(test)]
    pub(crate) fn also(&self, boundary: Boundary) {
        self.0.lock().unwrap().push(boundary);
    }
}
