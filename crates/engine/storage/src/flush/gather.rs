//! Decides whether writers may [hold](super::hold) a flush round back, and for how long.
//!
//! Many logs with small, frequent writes cause many small rounds, and each costs a sync and the wake-up of the waiting
//! writers. A short pause lets one round do the work of several. With one or a few logs a pause saves nothing and only
//! adds latency.
//!
//! Writing a request with large batches for many logs takes milliseconds. A round that begins in the middle of it lets
//! nobody be answered, so it may be held for longer.
//!
//! Owns: the decision and the data behind it. Never: sleeps, or knows what a log is.

use std::collections::HashSet;
use std::time::Duration;

/// The interval at which a round that is held looks for large writes.
pub(super) const PAUSE: Duration = Duration::from_micros(500);
/// The most pauses before one round.
const PAUSES_MAX: u32 = 20;
/// Number of distinct logs in recent rounds from which a pause pays off.
const LOGS_MIN: usize = 8;
/// Number of rounds after which the set of recent logs is cleared.
const ROUNDS: u32 = 16;
/// After this time without work, rounds no longer wait. It is also the longest time before the thread notices a round
/// that is held.
pub(super) const IDLE_AFTER: Duration = Duration::from_millis(5);

/// The logs that were part of recent rounds.
#[derive(Debug, Default)]
pub(super) struct Gather {
    seen: HashSet<usize>,
    rounds: u32,
    is_busy: bool,
    /// The number of rounds for which further large writes to many logs are expected.
    expects_large: u32,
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
        self.expects_large = match logs {
            0 => self.expects_large.saturating_sub(1),
            LOGS_MIN.. if !is_journaled => ROUNDS,
            _ => 0,
        };
    }

    /// Resets the state after a time without work. Such times are usual between large requests.
    pub(super) fn reset(&mut self) {
        *self = Self { expects_large: self.expects_large, ..Self::default() };
    }

    /// Returns for how many pauses the next round may be held back.
    pub(super) fn pauses_max(&self) -> u32 {
        if self.expects_large > 0 { PAUSES_MAX } else { u32::from(self.is_busy) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_waits_for_the_rest_of_a_large_request_to_many_logs() {
        let mut gather = Gather::default();
        gather.note_large(100, false);
        gather.note_large(0, true);
        gather.reset();
        assert_eq!(gather.pauses_max(), 20);
        for (logs, is_journaled) in [(1, false), (100, true)] {
            gather.note_large(logs, is_journaled);
            assert_eq!(gather.pauses_max(), 0);
        }
    }

    #[test]
    fn small_rounds_stop_waiting_for_large_requests_that_have_ended() {
        let mut gather = Gather::default();
        gather.note_large(100, false);
        (0..ROUNDS).for_each(|_| gather.note_large(0, false));
        assert_eq!(gather.pauses_max(), 0);
    }

    #[test]
    fn one_busy_log_never_waits() {
        let mut gather = Gather::default();
        for _ in 0..10 * ROUNDS {
            gather.note([1].into_iter());
            assert_eq!(gather.pauses_max(), 0);
        }
    }

    #[test]
    fn many_busy_logs_wait_until_they_are_few_or_calm() {
        let mut gather = Gather::default();
        for log in 0..LOGS_MIN {
            assert_eq!(gather.pauses_max(), 0);
            gather.note([log].into_iter());
        }
        assert_eq!(gather.pauses_max(), 1);
        for _ in 0..2 * ROUNDS {
            gather.note([1, 2].into_iter());
        }
        assert_eq!(gather.pauses_max(), 0, "only a few are left");
        gather.note(0..LOGS_MIN);
        assert_eq!(gather.pauses_max(), 1);
        gather.reset();
        assert_eq!(gather.pauses_max(), 0);
    }
}
