//! The log of a long wait for other nodes: news at first, later a warning that says what to do.
//!
//! Why: the nodes of a cluster are rarely started in the same second, and that needs nobody.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;

use crate::clock::Clock;

/// The time after which a wait is logged first. Each further line comes after twice the time of the one before.
const FIRST: Duration = Duration::from_secs(5);

/// The time after which a wait probably needs a person.
const PATIENCE: Duration = Duration::from_secs(30);

/// One wait.
#[derive(Debug)]
pub(super) struct LongWait {
    clock: Clock,
    since: Instant,
    next: Duration,
}

impl LongWait {
    pub(super) fn new(clock: &Clock) -> Self {
        Self { clock: clock.clone(), since: clock.instant(), next: FIRST }
    }

    /// Returns the time until the next line is due.
    pub(super) fn until_next(&self) -> Duration {
        (self.since + self.next).saturating_duration_since(self.clock.instant())
    }

    /// Logs what the node waits for, if a line is due.
    pub(super) fn log(&mut self, what: impl Display, advice: impl Display) {
        if !self.until_next().is_zero() {
            return;
        }
        let seconds = self.next.as_secs();
        if self.next < PATIENCE {
            tracing::info!("waiting {what}, for {seconds} s so far");
        } else {
            tracing::warn!("waiting {what}, for {seconds} s so far; {advice}");
        }
        self.next *= 2;
    }
}
