//! The time by which a mirror measures its lag and its waits.
//!
//! Why: the node's time can move back, which would make an old copy look current. An `Instant` leaves out the time for
//! which the machine was suspended.

use highwater_runtime::clock::Clock;
use highwater_types::Timestamp;

/// A moment in milliseconds since the machine's start, or before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Uptime(i64);

impl Uptime {
    pub(crate) fn now(clock: &Clock) -> Self {
        Self(clock.uptime_ms())
    }

    /// Returns `None` for a date in the future, which comes from another clock and says nothing about an age.
    pub(crate) fn of_past(date: Timestamp, clock: &Clock) -> Option<Self> {
        let now = clock.now();
        (date <= now).then(|| Self(clock.uptime_ms().saturating_sub_unsigned(now.ms_since(date))))
    }

    pub(crate) fn ms_since(self, earlier: Self) -> u64 {
        self.0.abs_diff(earlier.0.min(self.0))
    }
}
