//! The recent rate of an event, without a timer.

use std::time::Duration;

use tokio::time::Instant;

/// A rate covers between one and two of these.
pub(super) const PERIOD: Duration = Duration::from_secs(5);

pub(super) struct Rate {
    since: Instant,
    current: u64,
    before: u64,
}

impl Rate {
    pub(super) const fn new(now: Instant) -> Self {
        Self { since: now, current: 0, before: 0 }
    }

    pub(super) fn add(&mut self, count: usize, now: Instant) {
        if now >= self.since + 2 * PERIOD {
            *self = Self::new(now);
        } else if now >= self.since + PERIOD {
            *self = Self { since: self.since + PERIOD, current: 0, before: self.current };
        }
        self.current += count as u64;
    }

    pub(super) fn per_second(&mut self, now: Instant) -> u64 {
        self.add(0, now);
        let ms = u64::try_from((now - self.since + PERIOD).as_millis()).unwrap_or(u64::MAX);
        ((self.before + self.current) * 1_000).div_ceil(ms)
    }
}
