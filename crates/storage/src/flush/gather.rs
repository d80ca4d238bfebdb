//! Decides when a flush round waits for more writes.
//!
//! Many logs with small, frequent writes cause many small rounds, and each costs a sync and the wake-up of the waiting
//! writers. A short pause lets one round do the work of several. With one or a few logs a pause saves nothing and only
//! adds latency.
//!
//! Writing a request with large batches for many logs takes milliseconds. A round that begins in the middle of it lets
//! nobody be answered, so the pauses go on while further logs get large writes.
//!
//! Owns: the decision and the data behind it. Never: sleeps, or knows what a log is.

use std::collections::HashSet;
use std::time::Duration;

/// Length of the pause before a round.
///
/// Measured with `groups_bench DIR 100 8 1`, three nodes on two cores and 100 partitions written one record at a time:
/// 4,300 to 5,700 acknowledgements per second without a pause, 6,300 with 0.5 ms, and no more with 1, 2 or 4 ms.
const PAUSE: Duration = Duration::from_micros(500);
/// The most pauses before one round.
const PAUSES_MAX: u32 = 20;
/// Number of distinct logs in recent rounds from which a pause pays off.
const LOGS_MIN: usize = 8;
/// Number of rounds after which the set of recent logs is cleared.
const ROUNDS: u32 = 16;
/// After this time without work, rounds no longer wait.
pub(super) const IDLE_AFTER: Duration = Duration::from_millis(5);

/// The logs that were part of recent rounds.
#[derive(Debug, Default)]
pub(super) struct Gather {
    seen: HashSet<usize>,
    rounds: u32,
    is_busy: bool,
    /// Set if the last round with large writes had them in many logs.
    has_many_large: bool,
}

impl Gather {
    /// Records the logs of a round.
    pub(super) fn note(&mut self, logs: impl Iterator<Item = usize>) {
        self.seen.extend(logs);
        self.rounds += 1;
        if self.seen.len() >= LOGS_MIN {
            self.is_busy = true;
        } else if self.rounds >= ROUNDS {
            self.is_busy = false;
        }
        if self.rounds >= ROUNDS {
            self.seen.clear();
            self.rounds = 0;
        }
    }

    /// Records how many logs of a round had large writes. If it used the journal, most had small ones, which a longer
    /// wait would make too large for it.
    pub(super) const fn note_large(&mut self, logs: usize, is_journaled: bool) {
        if logs > 0 {
            self.has_many_large = logs >= LOGS_MIN && !is_journaled;
        }
    }

    /// Resets the state after a time without work. Such times are usual between large requests.
    pub(super) fn reset(&mut self) {
        *self = Self { has_many_large: self.has_many_large, ..Self::default() };
    }

    /// Returns how much longer the next round waits, after this many pauses and with this many new large writes.
    pub(super) fn next_pause(&self, pauses: u32, large_writes: usize) -> Option<Duration> {
        let is_mid_request = self.has_many_large && large_writes > 0 && pauses < PAUSES_MAX;
        (is_mid_request || (self.is_busy && pauses == 0)).then_some(PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_waits_for_the_rest_of_a_large_request_to_many_logs() {
        let mut gather = Gather::default();
        let pauses = |gather: &Gather, large: &[usize]| {
            (0..).zip(large).map_while(|(pauses, large)| gather.next_pause(pauses, *large)).count()
        };
        gather.note_large(100, false);
        gather.note_large(0, true);
        gather.reset();
        assert_eq!([&[0][..], &[1, 9, 9, 0, 9], &[9; 99]].map(|large| pauses(&gather, large)), [0, 3, 20]);
        for (logs, is_journaled) in [(1, false), (100, true)] {
            gather.note_large(logs, is_journaled);
            assert_eq!(pauses(&gather, &[1, 1]), 0);
        }
    }

    #[test]
    fn one_busy_log_never_waits() {
        let mut gather = Gather::default();
        for _ in 0..10 * ROUNDS {
            gather.note([1].into_iter());
            assert_eq!(gather.next_pause(0, 0), None);
        }
    }

    #[test]
    fn many_busy_logs_wait_until_they_are_few_or_calm() {
        let mut gather = Gather::default();
        for log in 0..LOGS_MIN {
            assert_eq!(gather.next_pause(0, 0), None);
            gather.note([log].into_iter());
        }
        assert_eq!(gather.next_pause(0, 0), Some(PAUSE));
        for _ in 0..2 * ROUNDS {
            gather.note([1, 2].into_iter());
        }
        assert_eq!(gather.next_pause(0, 0), None, "only a few are left");
        gather.note(0..LOGS_MIN);
        assert_eq!(gather.next_pause(0, 0), Some(PAUSE));
        gather.reset();
        assert_eq!(gather.next_pause(0, 0), None);
    }
}
