//! Remembers which polling workers have lately asked all partitions of their topic.
//!
//! A partition counts a worker for a minute after it was asked. So a worker has to ask all of them now and then, even if a
//! few fill its answers.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_groups::queue::GroupId;
use highwater_types::TopicId;
use tokio::time::Instant;

const FORGET_AFTER: Duration = Duration::from_secs(5);

/// Further workers ask all partitions each time.
const POLLERS_MAX: usize = 10_000;

/// Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pollers(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    until: Option<Instant>,
    workers: BTreeSet<(TopicId, GroupId, String)>,
}

impl Pollers {
    /// Returns whether this request of a worker has to ask all partitions.
    pub(super) fn must_ask_all(&self, topic: TopicId, group: &GroupId, worker: String, now: Instant) -> bool {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.until.is_none_or(|until| until <= now) {
            *known = Known { until: Some(now + FORGET_AFTER), workers: BTreeSet::new() };
        }
        let key = (topic, group.clone(), worker);
        if known.workers.len() < POLLERS_MAX { known.workers.insert(key) } else { !known.workers.contains(&key) }
    }
}

#[cfg(test)]
mod tests {
    use highwater_runtime::clock::Clock;

    use super::*;

    #[test]
    fn each_worker_asks_all_partitions_at_first_and_again_before_they_forget_it() {
        let (pollers, start, group) = (Pollers::default(), Clock::system().instant(), GroupId::new("g").unwrap());
        let asks_all = |(worker, seconds): (&str, u64)| {
            let now = start + Duration::from_secs(seconds);
            pollers.must_ask_all(TopicId::from_bytes([1; 16]), &group, worker.to_owned(), now)
        };
        assert_eq!([("a", 0), ("a", 1), ("b", 1), ("a", 4), ("a", 5)].map(asks_all), [true, false, true, false, true]);
    }
}
