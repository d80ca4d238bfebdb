//! The time that decides which records are old enough to be deleted: the machine's, as far as it can be trusted.
//!
//! Why: a clock that jumps days ahead makes every record old at once, and deleted records do not come back when the
//! clock is corrected.
//!
//! Owns: the decision, based on three clocks: the machine's, a monotonic one, and those of the other nodes.
//! - Time that did not pass on the monotonic clock is trusted only after [`DISTRUST`], so that an operator can correct the
//!   clock.
//! - A time ahead of the median of the nodes' clocks is not trusted while that lasts.
//! - A clock that is set back is trusted at once, because that deletes nothing.

use std::time::Duration;

use highwater_types::Timestamp;
use tokio::time::Instant;

/// The maximum difference between clocks that agree.
const TOLERANCE_MS: u64 = 5 * 60 * 1_000;

/// The time for which a jump ahead is not trusted.
const DISTRUST: Duration = Duration::from_secs(60 * 60);

/// The time for which the clocks of the other nodes count after they were received.
const CLUSTER_TIME_VALID: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct TrustedClock {
    /// The last trusted time, and when it was determined.
    last: Option<(Timestamp, Instant)>,
    /// The time since which the machine's clock is not trusted.
    distrusted_since: Option<Instant>,
    /// The median of the nodes' clocks, and when it was received.
    nodes: Option<(Timestamp, Instant)>,
}

impl TrustedClock {
    /// Notes the median of the nodes' clocks.
    pub(super) fn hear(&mut self, nodes: Timestamp, now: Instant) {
        self.nodes = Some((nodes, now));
    }

    /// Returns the trusted time while the machine's clock shows `wall`.
    pub(super) fn time(&mut self, wall: Timestamp, now: Instant) -> Timestamp {
        let since = |(time, at): (Timestamp, Instant)| time.plus_ms(whole_ms(now.saturating_duration_since(at)));
        let expected = self.last.map_or(wall, since);
        let heard = self.nodes.filter(|(_, at)| now.saturating_duration_since(*at) < CLUSTER_TIME_VALID);
        let latest = heard.map_or(Timestamp::MAX, |heard| since(heard).plus_ms(TOLERANCE_MS));
        let has_waited = self.distrusted_since.is_some_and(|since| now.saturating_duration_since(since) >= DISTRUST);
        let time = match wall <= latest && (wall.ms_since(expected) <= TOLERANCE_MS || has_waited) {
            true => wall,
            false => expected.min(latest),
        };
        self.note_distrust(wall.ms_since(time), now);
        self.last = Some((time, now));
        time
    }

    fn note_distrust(&mut self, ahead_ms: u64, now: Instant) {
        match (self.distrusted_since, ahead_ms) {
            (None, 1..) => {
                self.distrusted_since = Some(now);
                let ahead = humantime::format_duration(Duration::from_secs(ahead_ms / 1_000)).to_string();
                tracing::warn!(
                    ahead,
                    "the system clock has jumped forward, or is ahead of the other nodes' clocks; retention ignores \
                    it for an hour, or for as long as the other nodes disagree"
                );
            }
            (Some(_), 0) => {
                self.distrusted_since = None;
                tracing::info!("retention uses the system clock again");
            }
            _ => {}
        }
    }

    /// Returns how far the machine's clock is ahead of the trusted time, in milliseconds; 0 while it is trusted.
    pub(super) fn ahead_ms(&self, wall: Timestamp, now: Instant) -> u64 {
        match (self.distrusted_since, self.last) {
            (Some(_), Some((time, at))) => wall.ms_since(time.plus_ms(whole_ms(now.saturating_duration_since(at)))),
            _ => 0,
        }
    }
}

fn whole_ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: u64 = 60_000;
    const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

    /// A machine whose clock is right at first.
    struct Machine {
        trusted: TrustedClock,
        start: Instant,
    }

    impl Machine {
        fn new() -> Self {
            let mut machine = Self { trusted: TrustedClock::default(), start: Instant::now() };
            assert_eq!(machine.error_ms(0, 0), 0);
            machine
        }

        fn at(&self, minutes: u64) -> (Timestamp, Instant) {
            let after_ms = minutes * MINUTE_MS;
            (Timestamp::from_ms(1_000).plus_ms(after_ms), self.start + Duration::from_millis(after_ms))
        }

        /// Returns how far the trusted time is ahead of the right one, when the clock is ahead by `ahead_ms`.
        fn error_ms(&mut self, minutes: u64, ahead_ms: u64) -> u64 {
            let (right, now) = self.at(minutes);
            self.trusted.time(right.plus_ms(ahead_ms), now).ms_since(right)
        }

        fn ahead_ms(&self, minutes: u64, ahead_ms: u64) -> u64 {
            let (right, now) = self.at(minutes);
            self.trusted.ahead_ms(right.plus_ms(ahead_ms), now)
        }
    }

    #[tokio::test]
    async fn a_jump_is_believed_after_an_hour() {
        let mut machine = Machine::new();
        assert_eq!(machine.error_ms(1, MINUTE_MS), MINUTE_MS, "clocks are corrected in small steps");
        assert_eq!(machine.error_ms(2, 5 * DAY_MS), MINUTE_MS);
        assert_eq!(machine.ahead_ms(3, 5 * DAY_MS), 5 * DAY_MS - MINUTE_MS);
        assert_eq!(machine.error_ms(61, 5 * DAY_MS), MINUTE_MS);
        assert_eq!(machine.error_ms(62, 5 * DAY_MS), 5 * DAY_MS);
        assert_eq!(machine.ahead_ms(63, 5 * DAY_MS), 0);
    }

    #[tokio::test]
    async fn a_clock_that_is_set_right_in_time_did_no_harm() {
        let mut machine = Machine::new();
        assert_eq!(machine.error_ms(10, 5 * DAY_MS), 0);
        assert_eq!(machine.error_ms(20, 0), 0);
        assert_eq!(machine.error_ms(75, 5 * DAY_MS), 0, "the next jump has an hour of its own");
    }

    #[tokio::test]
    async fn while_the_other_nodes_disagree_it_is_never_trusted() {
        let mut machine = Machine::new();
        for minutes in 1..200 {
            let (right, now) = machine.at(minutes);
            machine.trusted.hear(right, now);
            assert_eq!(machine.error_ms(minutes, 5 * DAY_MS), 0);
        }
        assert_eq!(machine.error_ms(202, 5 * DAY_MS), 5 * DAY_MS, "the other nodes' clocks are too old to count");
        let (right, now) = machine.at(203);
        machine.trusted.hear(right, now);
        assert_eq!(machine.error_ms(203, 5 * DAY_MS), 5 * MINUTE_MS, "also when they were not heard at first");
    }
}
