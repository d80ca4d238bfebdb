//! Lets the writers hold a flush round back while they have more to append.
//!
//! Only they know when a request ends. A fixed pause would be too long for a small request and too short for a large one.
//!
//! Never: is needed for correctness, or delays a round by more than [`gather`](super::gather) allows.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::{Flusher, Shared};
use crate::locks::lock;

#[derive(Default)]
pub(super) struct Holding {
    /// Set by the flusher's thread while waiting pays off.
    pub(super) is_wanted: AtomicBool,
    pub(super) is_held: AtomicBool,
}

/// Holds the next flush round back until it is dropped. A data directory has at most one.
#[must_use = "dropping it lets the round begin"]
pub struct Hold {
    flusher: Arc<Shared>,
    logs: usize,
}

impl Flusher {
    /// Returns `None` if the round is held already, or would gain nothing by it.
    pub(crate) fn hold(&self) -> Option<Hold> {
        let Holding { is_wanted, is_held } = &self.shared.holding;
        let is_taken = is_wanted.load(Ordering::Relaxed) && !is_held.swap(true, Ordering::Relaxed);
        is_taken.then(|| Hold { flusher: Arc::clone(&self.shared), logs: 0 })
    }
}

impl Hold {
    /// Returns whether more logs wait for a round than at the previous call.
    pub fn has_gained(&mut self) -> bool {
        let queue = lock(&self.flusher.queue);
        let logs = queue.logs.len() + queue.small.len();
        logs > std::mem::replace(&mut self.logs, logs)
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        // Under the lock, so that the thread cannot miss the notification.
        let mut queue = lock(&self.flusher.queue);
        self.flusher.holding.is_held.store(false, Ordering::Relaxed);
        queue.is_complete = !queue.is_empty();
        if queue.is_complete {
            drop(queue);
            self.flusher.woken.notify_one();
        }
    }
}
