//! The breaker: pauses a queue group when most attempts fail. Otherwise an outage of a downstream system would turn the
//! whole topic into dead letters.
//!
//! Owns: the recent outcomes, and whether a probe is in flight.
//!
//! Never: pauses the queue group directly. It returns a verdict, which becomes a record.

use crate::consumer::ids::Moment;
use crate::queue::config::BreakerConfig;
use crate::queue::image::Queue;
use crate::queue::record::{Pause, PausedBy};
use highwater_types::Offset;

/// The consequence of an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Nothing,
    /// The queue group must pause: too many of the recent outcomes were failures.
    Trip {
        failures: u32,
        outcomes: u32,
    },
    Resume,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Closed,
    /// A record that pauses or resumes the queue group is in flight.
    Changing,
    /// The queue group is paused; a probe may be delivered at this time.
    Open(Moment),
    /// This message is the probe.
    Probing(Offset),
}

#[derive(Clone, Copy, Debug, Default)]
struct Outcomes {
    outcomes: u32,
    failures: u32,
}

#[derive(Debug, Default)]
pub(super) struct Breaker {
    phase: Phase,
    /// Each covers half a window, so an outcome counts for between half a window and a whole one.
    before: Outcomes,
    current: Outcomes,
    current_ends: Moment,
    /// The offset at which the probes that go through the messages in turn continue.
    probes_from: Offset,
    probes_newest: bool,
}

impl Breaker {
    pub(super) fn new(queue: &Queue, now: Moment) -> Self {
        let mut breaker = Self::default();
        breaker.paused(queue, queue.pause(), now);
        breaker
    }

    /// Applies a committed pause, or its end.
    pub(super) fn paused(&mut self, queue: &Queue, pause: Option<&Pause>, now: Moment) {
        *self = Self::default();
        if pause.is_some_and(|pause| pause.by == PausedBy::Breaker) {
            self.phase = Phase::Open(probe_at(queue.config().breaker, now));
        }
    }

    /// Returns whether messages may be delivered: all, or one as a probe. The error names the origin of the pause.
    pub(super) fn permits(&self, queue: &Queue, now: Moment) -> Result<Permit, PausedBy> {
        match (queue.pause().map(|pause| pause.by), self.phase) {
            (Some(PausedBy::Operator), _) => Err(PausedBy::Operator),
            (Some(PausedBy::Breaker), Phase::Open(probe_at)) if probe_at <= now => Ok(Permit::Probe),
            (Some(PausedBy::Breaker), _) | (None, Phase::Changing) => Err(PausedBy::Breaker),
            (None, _) => Ok(Permit::All),
        }
    }

    pub(super) fn start_probe(&mut self, offset: Offset) {
        self.phase = Phase::Probing(offset);
        if !self.probes_newest {
            self.probes_from = offset.saturating_add(1);
        }
        self.probes_newest = !self.probes_newest;
    }

    /// Returns the offset from which the next probe is taken; `None` if it is the newest message.
    pub(super) fn next_probe_from(&self) -> Option<Offset> {
        (!self.probes_newest).then_some(self.probes_from)
    }

    pub(super) fn is_probe(&self, offset: Offset) -> bool {
        self.phase == Phase::Probing(offset)
    }

    /// Notes that a message went back without an outcome. If it was the probe, another one may follow at once.
    pub(super) fn released(&mut self, offset: Offset, now: Moment) {
        if self.is_probe(offset) {
            self.phase = Phase::Open(now);
        }
    }

    /// Notes that a worker never reported an outcome. This does not count; if the message was the probe, another one
    /// follows after the delay.
    pub(super) fn worker_lost(&mut self, queue: &Queue, offset: Offset, now: Moment) {
        if self.is_probe(offset) {
            self.phase = Phase::Open(probe_at(queue.config().breaker, now));
        }
    }

    /// Returns when a probe may be delivered.
    pub(super) fn probe_at(&self) -> Option<Moment> {
        match self.phase {
            Phase::Open(probe_at) => Some(probe_at),
            _ => None,
        }
    }

    pub(super) fn outcome(&mut self, queue: &Queue, offset: Offset, is_failure: bool, now: Moment) -> Verdict {
        let config = queue.config().breaker;
        match (self.phase, config) {
            (Phase::Probing(probe), _) if probe == offset => {
                self.phase = if is_failure { Phase::Open(probe_at(config, now)) } else { Phase::Changing };
                if is_failure { Verdict::Nothing } else { Verdict::Resume }
            }
            (Phase::Closed, Some(config)) if queue.pause().is_none() => self.count(config, is_failure, now),
            _ => Verdict::Nothing,
        }
    }

    fn count(&mut self, config: BreakerConfig, is_failure: bool, now: Moment) -> Verdict {
        let half_ms = config.window_ms / 2;
        if now >= self.current_ends {
            let is_recent = now < self.current_ends.plus_ms(half_ms);
            self.before = if is_recent { self.current } else { Outcomes::default() };
            (self.current, self.current_ends) = (Outcomes::default(), now.plus_ms(half_ms));
        }
        self.current.outcomes = self.current.outcomes.saturating_add(1);
        self.current.failures = self.current.failures.saturating_add(u32::from(is_failure));
        let outcomes = self.before.outcomes.saturating_add(self.current.outcomes);
        let failures = self.before.failures.saturating_add(self.current.failures);
        let share = u64::from(failures) * 100;
        if outcomes < config.outcomes_min || share < u64::from(config.failures_percent) * u64::from(outcomes) {
            return Verdict::Nothing;
        }
        self.phase = Phase::Changing;
        Verdict::Trip { failures, outcomes }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permit {
    All,
    Probe,
}

fn probe_at(config: Option<BreakerConfig>, now: Moment) -> Moment {
    now.plus_ms(config.map_or(0, |config| config.probe_after_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::config::QueueConfig;

    #[test]
    fn outcomes_count_for_a_window_and_no_longer() {
        let config = BreakerConfig { failures_percent: 50, outcomes_min: 4, window_ms: 2_000, probe_after_ms: 100 };
        let queue = Queue::new(QueueConfig { breaker: Some(config), ..QueueConfig::default() }, Offset::ZERO);
        let mut breaker = Breaker::new(&queue, Moment::new(0));
        let mut fail = |ms| breaker.outcome(&queue, Offset::ZERO, true, Moment::new(ms));
        assert_eq!([fail(0), fail(1), fail(2)], [Verdict::Nothing; 3]);
        // A window later they no longer count.
        assert_eq!([fail(2_000), fail(2_900)], [Verdict::Nothing; 2]);
        // Half a window later they do.
        assert_eq!(fail(3_500), Verdict::Nothing);
        assert_eq!(fail(3_600), Verdict::Trip { failures: 4, outcomes: 4 });
        assert_eq!(fail(3_601), Verdict::Nothing, "one record is enough");
        assert_eq!(breaker.permits(&queue, Moment::new(3_602)), Err(PausedBy::Breaker));
    }
}
