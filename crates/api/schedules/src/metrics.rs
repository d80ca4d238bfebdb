//! Metrics of schedules. Each node reports what it has decided as a leader.

use futures_util::future::BoxFuture;
use highwater_api_core::locked;
use highwater_api_core::metrics::{Family, Labels, Source};

use crate::ScheduleService;
use crate::progress::Outcome;

#[derive(Clone, Debug)]
pub struct ScheduleSource(ScheduleService);

impl ScheduleSource {
    pub const fn new(service: ScheduleService) -> Self {
        Self(service)
    }
}

impl Source for ScheduleSource {
    fn name(&self) -> &'static str {
        "schedules"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        let state = self.0.state();
        let mut occurrences = Family::counter("schedule_occurrences", "Occurrences of schedules, by their outcome");
        for (outcome, name) in Outcome::NAMES {
            let count = locked(&state.occurrences).get(&outcome).copied().unwrap_or(0);
            occurrences.push(Labels::new([("outcome", name.to_owned())]), count);
        }
        let blocked = Family::gauge("schedule_blocked_partitions", "Partitions whose schedules cannot store messages");
        let blocked = blocked.of(locked(&state.problems).len());
        Box::pin(std::future::ready(vec![occurrences, blocked]))
    }
}
