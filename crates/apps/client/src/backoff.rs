//! Back-off: the waits before retries double up to a limit, and are random so that clients do not retry in step.
//!
//! Pure: the random number is an argument.

use std::time::Duration;

const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Returns a random wait between half of `longest` and all of it, so that clients do not act in step.
pub(crate) fn jitter(longest: Duration, random: u64) -> Duration {
    let half_micros = u64::try_from(longest.as_micros() / 2).unwrap_or(u64::MAX);
    Duration::from_micros(half_micros.saturating_add(random % half_micros.saturating_add(1)))
}

/// The back-off of one operation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Returns the wait after another failure: between half and all of 20 ms, 40 ms, 80 ms ... 1 s.
    pub(crate) fn next(&mut self, random: u64) -> Duration {
        self.next_up_to(BACKOFF_MAX, random)
    }

    /// Returns the wait after another failure, at most `longest`.
    pub(crate) fn next_up_to(&mut self, longest: Duration, random: u64) -> Duration {
        let doublings = self.failures.min(16);
        self.failures = self.failures.saturating_add(1);
        jitter(BACKOFF_MIN.saturating_mul(1 << doublings).min(longest), random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_a_second_and_stay_between_half_and_all_of_it() {
        let mut backoff = Backoff::default();
        for longest_ms in [20, 40, 80, 160, 320, 640, 1000, 1000] {
            let mut same = backoff.clone();
            assert_eq!(same.next(0), Duration::from_millis(longest_ms) / 2);
            let wait = backoff.next(u64::MAX);
            assert!(wait >= Duration::from_millis(longest_ms) / 2 && wait <= Duration::from_millis(longest_ms));
        }
    }
}
