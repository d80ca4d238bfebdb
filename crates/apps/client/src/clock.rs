//! Time and randomness: the only file of this crate that reads a clock or a random source.
//!
//! All other code takes an [`Instant`], a `Timestamp` or a random number as an argument.

#![allow(clippy::disallowed_methods, reason = "this is the clock")]

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::time::{Duration, SystemTime};

use highwater_types::Timestamp;
pub(crate) use tokio::time::Instant;

/// Returns the monotonic time, for deadlines.
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Returns a timeout that can be added to an instant. Programs pass [`Duration::MAX`] for one that never ends.
pub(crate) fn finite(timeout: Duration) -> Duration {
    timeout.min(Duration::from_hours(1_000 * 365 * 24))
}

/// Returns the wall-clock time, for the timestamps of records.
pub(crate) fn timestamp() -> Timestamp {
    SystemTime::now().into()
}

/// Returns a random number, to spread retries and first choices. Not for secrets.
pub(crate) fn random() -> u64 {
    // Each `RandomState` has its own keys, which come from the operating system's randomness.
    RandomState::new().build_hasher().finish()
}
