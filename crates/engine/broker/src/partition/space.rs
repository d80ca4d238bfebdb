//! The bytes that are on their way into a partition's log, summed over its writers: producers' records, queue changes,
//! and deletions.
//!
//! The disk reserves space for everything that is not in the log yet, but does not add up separate requests. So each
//! writer first publishes the bytes that it has in flight, and then reserves the sum of all writers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes in flight of each writer. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Space(Arc<[AtomicU64; 5]>);

/// One of the writers to a partition's log.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Writes {
    /// Batches from producers.
    Records,
    /// Changes to the state of queue messages.
    Queues,
    /// Deletions of records, and changes of the catalog.
    Own,
    /// In a coordinator: changes of consumer groups.
    Groups,
    /// In a coordinator: changes of transactions.
    Transactions,
}

impl Space {
    /// Sets the bytes that one writer has in flight, and returns the sum over all writers.
    pub(crate) fn claim(&self, who: Writes, bytes: u64) -> u64 {
        // Sequentially consistent, so that of two concurrent callers at least one sees the other's bytes.
        if let Some(own) = self.0.get(who as usize) {
            own.store(bytes, Ordering::SeqCst);
        }
        self.0.iter().fold(0, |sum, one| sum.saturating_add(one.load(Ordering::SeqCst)))
    }
}
