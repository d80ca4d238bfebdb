//! Detects a program that hangs.
//!
//! Pure: time is an argument. The check runs with every heartbeat, so a hanging program is detected up to one heartbeat
//! late.

use std::time::Duration;

use crate::clock::Instant;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct PollMonitor {
    timeout: Duration,
    /// The number of times that the program had requested records at the last check.
    polls: u64,
    since: Instant,
    is_stalled: bool,
}

impl PollMonitor {
    pub(super) fn new(timeout: Duration, now: Instant) -> Self {
        Self { timeout, polls: 0, since: now, is_stalled: false }
    }

    /// Returns whether the program has let records wait for too long.
    pub(super) fn check(&mut self, polls: u64, has_waiting_records: bool, now: Instant) -> bool {
        if polls != self.polls || !has_waiting_records {
            (self.polls, self.since) = (polls, now);
        }
        self.is_stalled = now.duration_since(self.since) >= self.timeout;
        self.is_stalled
    }

    /// Returns the number of the program's requests at the last check if that check found it hanging.
    pub(super) fn stalled_at(&self) -> Option<u64> {
        self.is_stalled.then_some(self.polls)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;

    #[test]
    fn a_program_hangs_if_it_lets_records_wait() {
        let (start, second) = (clock::now(), Duration::from_secs(1));
        let mut monitor = PollMonitor::new(10 * second, start);
        assert!(!monitor.check(1, true, start + 9 * second));
        assert!(!monitor.check(1, true, start + 18 * second), "the time counts from the last request");
        assert!(monitor.check(1, true, start + 19 * second));
        assert_eq!(monitor.stalled_at(), Some(1));
        assert!(!monitor.check(2, true, start + 20 * second), "it is back");
        assert!(!monitor.check(2, false, start + 60 * second), "nothing waits for it");
        assert!(!monitor.check(2, true, start + 61 * second));
    }
}
