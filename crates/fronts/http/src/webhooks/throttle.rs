//! Keeps the starts of a webhook's calls an interval apart.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use highwater_runtime::clock::Clock;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

/// A start that is less late than this counts as punctual, so that the resolution of timers does not lower the rate.
const SLACK: Duration = Duration::from_millis(10);

pub(super) struct Throttle {
    clock: Clock,
    /// Lets one call after the other wait for its start.
    line: Semaphore,
    next_start: Mutex<Instant>,
}

impl Throttle {
    pub(super) fn new(clock: Clock) -> Self {
        Self { line: Semaphore::new(1), next_start: Mutex::new(clock.instant()), clock }
    }

    /// Waits until a call is due, and then for its `turn` at the node. The next interval begins only after both, because the
    /// calls that have waited for a busy node would otherwise start together.
    pub(super) async fn pass<T>(&self, interval: Duration, turn: impl Future<Output = T>) -> T {
        if interval.is_zero() {
            return turn.await;
        }
        let _first = self.line.acquire().await;
        let next_start = || self.next_start.lock().unwrap_or_else(PoisonError::into_inner);
        let due = *next_start();
        sleep_until(due).await;
        let (turn, now) = (turn.await, self.clock.instant());
        *next_start() = interval_start(due, now) + interval;
        turn
    }
}

fn interval_start(due: Instant, now: Instant) -> Instant {
    if now < due + SLACK { due } else { now }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calls_that_have_waited_for_a_busy_node_keep_their_distance() {
        let clock = Clock::system();
        let (throttle, began) = (Throttle::new(clock.clone()), clock.instant());
        let call = async |_| {
            throttle.pass(Duration::from_secs(1), sleep_until(began + Duration::from_secs(10))).await;
            (clock.instant() - began).as_secs()
        };
        assert_eq!(join_all((0..3).map(call)).await, [10, 11, 12]);
    }
}
