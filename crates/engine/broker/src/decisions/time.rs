//! The time by which engines decide: moments since the start of the task.

use std::time::Duration;

use highwater_groups::consumer::Moment;
use tokio::time::Instant;

use crate::clock::Clock;

/// The broker's clock, and the zero point of a task's moments.
#[derive(Debug)]
pub(crate) struct TaskClock {
    pub(crate) clock: Clock,
    started: Instant,
}

impl TaskClock {
    pub(crate) fn new(clock: Clock) -> Self {
        let started = clock.instant();
        Self { clock, started }
    }

    pub(crate) fn moment(&self) -> Moment {
        Moment::new(u64::try_from(self.passed().as_millis()).unwrap_or(u64::MAX))
    }

    /// Returns an instant at which the moment's millisecond has passed completely, or the one after `wait_max` if that
    /// is earlier.
    pub(crate) fn instant_of(&self, moment: Moment, wait_max: Duration) -> Instant {
        self.started + Duration::from_millis(moment.get()).min(self.passed() + wait_max)
    }

    /// Returns the moment for leases and back-offs. A test clock moves these, but not the sessions of a group's members.
    pub(crate) fn moment_with_lead(&self) -> Moment {
        self.moment().plus_ms(self.clock.lead_ms())
    }

    /// Does what [`Self::instant_of`] does, for a moment that includes the lead.
    pub(crate) fn instant_without_lead(&self, moment: Moment, wait_max: Duration) -> Instant {
        self.instant_of(Moment::new(moment.get().saturating_sub(self.clock.lead_ms())), wait_max)
    }

    fn passed(&self) -> Duration {
        self.clock.instant().duration_since(self.started)
    }
}
