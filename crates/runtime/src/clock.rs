//! Time and random IDs: the one place of a node that gets either from the machine.
//!
//! Owns: the wall clock that stamps records and ages segments, the monotonic clock for deadlines, and the random IDs
//! that a node creates. All other code receives a [`Clock`], or a value that came from one.
//!
//! Invariant: the wall time of a clock (and its clones) does not go back when the machine's clock is set back, unless
//! it was ahead by more than a day. Such a time was wrong, and would otherwise stay wrong until the process ends.
#![allow(clippy::disallowed_methods, reason = "this is the clock")]

mod trusted;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use highwater_types::Timestamp;
use tokio::time::Instant;
use uuid::Uuid;

use self::trusted::TrustedClock;

/// The maximum time that the returned time may be ahead of the machine's, in milliseconds. Beyond it, the clock goes
/// back.
const AHEAD_MS_MAX: i64 = 24 * 60 * 60 * 1_000;

/// A clock. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Clock(Arc<Source>, Arc<Mutex<TrustedClock>>);

#[derive(Debug)]
enum Source {
    /// The machine's clock, and the latest time returned from it, in milliseconds since the epoch.
    System { latest: AtomicI64 },
    /// A clock that stands still until a test moves it, and the number of IDs created so far.
    Manual { now: AtomicI64, ids: AtomicU64 },
    /// A simulated machine's clock, which can be set to any time, the latest time returned from it, and the number and
    /// the seed of its IDs.
    Simulated { machine: AtomicI64, latest: AtomicI64, ids: AtomicU64, seed: u64 },
}

impl Clock {
    /// Returns the machine's clock.
    #[must_use]
    pub fn system() -> Self {
        Self::of(Source::System { latest: AtomicI64::new(0) })
    }

    /// Returns a clock that stands at `start` until [`Clock::advance`] moves it. Its IDs are the same in every run.
    ///
    /// Its monotonic time is the runtime's, which a test can pause and move separately.
    #[must_use]
    pub fn manual(start: Timestamp) -> Self {
        Self::of(Source::Manual { now: AtomicI64::new(start.as_ms()), ids: AtomicU64::new(0) })
    }

    /// Returns the clock of a simulated machine, which [`Clock::set`] sets forward and back. Its IDs come from `seed`.
    #[must_use]
    pub fn simulated(seed: u64, start: Timestamp) -> Self {
        let (machine, latest) = (AtomicI64::new(start.as_ms()), AtomicI64::new(0));
        Self::of(Source::Simulated { machine, latest, ids: AtomicU64::new(0), seed })
    }

    fn of(source: Source) -> Self {
        Self(Arc::new(source), Arc::default())
    }

    /// Returns the wall time. It never goes back, except to correct an error of more than a day.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        match &*self.0 {
            Source::System { latest } => never_back(latest, machine_ms()),
            Source::Simulated { machine, latest, .. } => never_back(latest, machine.load(Ordering::Relaxed)),
            Source::Manual { now, .. } => Timestamp::from_ms(now.load(Ordering::Relaxed)),
        }
    }

    /// Returns the time that decides which records are old enough to be deleted: the machine's, unless it jumped ahead
    /// or the other nodes' clocks disagree.
    #[must_use]
    pub fn trusted(&self) -> Timestamp {
        match self.machine() {
            Some(wall) => self.trusted_clock().time(wall, self.instant()),
            None => self.now(),
        }
    }

    /// Returns how far the machine's clock is ahead of the trusted time, in milliseconds.
    #[must_use]
    pub fn ahead_ms(&self) -> u64 {
        self.machine().map_or(0, |wall| self.trusted_clock().ahead_ms(wall, self.instant()))
    }

    /// Notes the median of the nodes' clocks.
    pub fn hear(&self, nodes: Timestamp) {
        self.trusted_clock().hear(nodes, self.instant());
    }

    /// Returns the time of the machine's clock, right or wrong. `None` for a manual clock, which is always right.
    #[must_use]
    pub fn machine(&self) -> Option<Timestamp> {
        match &*self.0 {
            Source::System { .. } => Some(Timestamp::from_ms(machine_ms())),
            Source::Simulated { machine, .. } => Some(Timestamp::from_ms(machine.load(Ordering::Relaxed))),
            Source::Manual { .. } => None,
        }
    }

    fn trusted_clock(&self) -> MutexGuard<'_, TrustedClock> {
        self.1.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the monotonic time, for deadlines and measured durations.
    #[must_use]
    pub fn instant(&self) -> Instant {
        Instant::now()
    }

    /// Moves a manual clock forward. Has no effect on other clocks.
    pub fn advance(&self, by: Duration) {
        if let Source::Manual { now, .. } = &*self.0 {
            now.fetch_add(i64::try_from(by.as_millis()).unwrap_or(i64::MAX), Ordering::Relaxed);
        }
    }

    /// Sets the clock of a simulated machine, as an operator or a time server might. Has no effect on other clocks.
    pub fn set(&self, time: Timestamp) {
        if let Source::Simulated { machine, .. } = &*self.0 {
            machine.store(time.as_ms(), Ordering::Relaxed);
        }
    }

    /// Returns an ID that no other node or run has created. The IDs of a manual clock follow a fixed sequence.
    #[must_use]
    pub fn unique_id(&self) -> Uuid {
        match &*self.0 {
            Source::System { .. } => Uuid::new_v4(),
            Source::Manual { ids, .. } => next_id(0, ids),
            Source::Simulated { ids, seed, .. } => next_id(*seed, ids),
        }
    }
}

/// Returns the next ID of the sequence that `seed` begins. `ids` is the number of IDs so far.
fn next_id(seed: u64, ids: &AtomicU64) -> Uuid {
    let count = ids.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
    let bytes = (u128::from(seed) << 64) | u128::from(count);
    uuid::Builder::from_random_bytes(bytes.to_be_bytes()).into_uuid()
}

/// Returns `now`, or the latest time returned so far if that may have been right.
fn never_back(latest: &AtomicI64, now: i64) -> Timestamp {
    let latest_ms = latest.fetch_max(now, Ordering::Relaxed).max(now);
    if latest_ms.saturating_sub(now) > AHEAD_MS_MAX {
        latest.store(now, Ordering::Relaxed);
        return Timestamp::from_ms(now);
    }
    Timestamp::from_ms(latest_ms)
}

/// Returns the machine's time in milliseconds since the epoch; 0 if its clock is before 1970.
fn machine_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wall_time_never_goes_back() {
        let clock = Clock::system();
        let first = clock.now();
        if let Source::System { latest } = &*clock.0 {
            // As if the machine's clock had been set back by an hour.
            latest.fetch_add(3_600_000, Ordering::Relaxed);
        }
        let second = clock.now();
        assert!(second.ms_since(first) >= 3_600_000, "{first} then {second}");
        assert!(clock.clone().now() >= second);
    }

    #[test]
    fn a_simulated_clock_that_is_set_back_goes_on_returning_the_latest_time() {
        let clock = Clock::simulated(1, Timestamp::from_ms(5_000));
        assert_eq!(clock.now(), Timestamp::from_ms(5_000));
        clock.set(Timestamp::from_ms(1_000));
        assert_eq!(clock.now(), Timestamp::from_ms(5_000));
        clock.set(Timestamp::from_ms(9_000));
        assert_eq!(clock.now(), Timestamp::from_ms(9_000));
        clock.set(Timestamp::from_ms(9_001 + AHEAD_MS_MAX));
        assert_eq!(clock.now(), Timestamp::from_ms(9_001 + AHEAD_MS_MAX));
        clock.set(Timestamp::from_ms(9_000));
        assert_eq!(clock.now(), Timestamp::from_ms(9_000), "more than a day ahead is a mistake that was corrected");
        assert_ne!(clock.unique_id(), Clock::simulated(2, Timestamp::default()).unique_id());
    }

    #[test]
    fn a_manual_clock_moves_by_hand_only() {
        let clock = Clock::manual(Timestamp::from_ms(1_000));
        assert_eq!(clock.now(), clock.now());
        clock.clone().advance(Duration::from_secs(2));
        assert_eq!(clock.now(), Timestamp::from_ms(3_000));
        let (first, second) = (clock.unique_id(), clock.unique_id());
        assert_ne!(first, second);
        assert_eq!(Clock::manual(Timestamp::default()).unique_id(), first);
    }
}
