//! Logs each kind of client error once, not every time it occurs.
//!
//! Invariant: the number of log lines and the size of the set are bounded, whatever clients do.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// The maximum number of different events. Real clients cause only a few.
const EVENTS_MAX: usize = 100;

/// The set of logged events, as described in the module's documentation.
#[derive(Debug)]
pub struct LogOnce<T>(Mutex<BTreeSet<T>>);

impl<T> Default for LogOnce<T> {
    fn default() -> Self {
        Self(Mutex::new(BTreeSet::new()))
    }
}

impl<T: Ord> LogOnce<T> {
    /// Returns whether an event has to be logged, and remembers it.
    pub fn is_first(&self, event: T) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logged.len() < EVENTS_MAX && logged.insert(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_event_is_logged_once_and_a_flood_of_events_is_cut_off() {
        let events = LogOnce::default();
        assert!(events.is_first((0, 2)) && !events.is_first((0, 2)));
        assert!(events.is_first((8, 1)));
        let logged = (100..1_000).filter(|version| events.is_first((1, *version))).count();
        assert_eq!(logged, EVENTS_MAX - 2);
    }
}
