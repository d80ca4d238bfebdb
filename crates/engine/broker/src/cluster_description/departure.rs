//! Whether this node is about to stop, so that the other nodes do not count on it when they want to stop themselves.
//!
//! A node announces its stop before it checks whether the others can do without it. So of two nodes that ask at the same
//! time, each sees the other one leaving, and at least one stays.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The time after a permission to stop in which the node is expected to get the signal.
const ANNOUNCED_TIMEOUT: Duration = Duration::from_secs(5);

/// The departure of this node. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct Departure(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    is_stopping: bool,
    announced_at: Option<Instant>,
}

impl Departure {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Announces that the node may stop soon.
    pub(super) fn announce(&self, now: Instant) {
        self.lock().announced_at = Some(now);
    }

    /// Takes the announcement back, because the others need this node.
    pub(super) fn withdraw(&self) {
        self.lock().announced_at = None;
    }

    /// Notes that the node stops.
    pub(super) fn begin(&self) {
        self.lock().is_stopping = true;
    }

    pub(super) fn has_begun(&self) -> bool {
        self.lock().is_stopping
    }

    /// Returns whether the node is stopping, or may do so at any moment.
    pub(super) fn is_near(&self, now: Instant) -> bool {
        let state = self.lock();
        state.is_stopping || state.announced_at.is_some_and(|at| now.saturating_duration_since(at) < ANNOUNCED_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_announcement_ends_by_itself_and_a_stop_does_not() {
        let (departure, now) = (Departure::default(), crate::clock::Clock::system().instant());
        assert!(!departure.is_near(now));
        departure.announce(now);
        assert!(departure.is_near(now) && !departure.is_near(now + ANNOUNCED_TIMEOUT));
        departure.withdraw();
        assert!(!departure.is_near(now));
        departure.begin();
        departure.withdraw();
        assert!(departure.is_near(now + ANNOUNCED_TIMEOUT));
    }
}
