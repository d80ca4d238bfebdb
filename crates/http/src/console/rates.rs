//! The rates of the last ten minutes, for the whole cluster: messages written to each topic, and acked by each queue
//! group.
//!
//! Bounded: one ring of fixed size for each, and [`RINGS_MAX`] rings. Nothing is kept for partitions or connections.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_service::Client;
use highwater_service::summary::Summary;
use highwater_types::TopicName;
use tokio::time::Instant;

use crate::Context;

pub(super) const INTERVAL: Duration = Duration::from_secs(5);
pub(super) const POINTS: usize = 120;
/// With the longest names, these take about 6 MiB.
const RINGS_MAX: usize = 5_000;

/// Messages a second, oldest first; not a number where nothing is known.
pub(super) type Points = [f32; POINTS];

/// A topic, or one of its queue groups.
pub(super) type Counter = (TopicName, Option<String>);

#[derive(Default)]
pub(crate) struct Rates(Mutex<HashMap<Counter, Box<Ring>>>);

struct Ring {
    points: Points,
    /// The last count that was complete.
    last: Option<(u64, Instant)>,
}

impl Ring {
    #[allow(clippy::cast_possible_truncation, reason = "a chart needs few digits")]
    fn push(&mut self, count: Option<u64>, now: Instant) {
        // A count that has fallen belongs to a new topic or group with the same name.
        let rate = count
            .zip(self.last)
            .and_then(|(count, (last, at))| Some(count.checked_sub(last)? as f64 / (now - at).as_secs_f64()));
        self.points[0] = rate.map_or(f32::NAN, |rate| rate as f32);
        self.points.rotate_left(1);
        self.last = count.map(|count| (count, now)).or(self.last);
    }
}

impl Rates {
    fn lock(&self) -> MutexGuard<'_, HashMap<Counter, Box<Ring>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, summary: Summary, now: Instant) {
        let Summary { topics, queues, .. } = summary;
        let written = topics.iter().map(|(topic, counts)| ((topic.clone(), None), counts.written));
        let acked = queues.into_iter().map(|((topic, group), counts)| ((topic, Some(group)), counts.acked));
        let is_partial = |(topic, _): &Counter| topics.get(topic).is_some_and(|counts| counts.leaderless > 0);
        let mut counts: HashMap<_, _> = written.chain(acked).filter(|(counter, _)| !is_partial(counter)).collect();
        let mut rings = self.lock();
        rings.retain(|counter, ring| {
            let count = counts.remove(counter);
            ring.push(count, now);
            count.is_some() || is_partial(counter)
        });
        let room = RINGS_MAX.saturating_sub(rings.len());
        let ring = |count| Box::new(Ring { points: [f32::NAN; POINTS], last: Some((count, now)) });
        rings.extend(counts.into_iter().take(room).map(|(counter, count)| (counter, ring(count))));
    }

    /// Adds up the rates of some counters.
    pub(super) fn sum(&self, counters: impl IntoIterator<Item = Counter>) -> Points {
        let (rings, mut sum) = (self.lock(), [f32::NAN; POINTS]);
        for ring in counters.into_iter().filter_map(|counter| rings.get(&counter)) {
            for (sum, point) in sum.iter_mut().zip(ring.points).filter(|(_, point)| !point.is_nan()) {
                *sum = sum.max(0.0) + point;
            }
        }
        sum
    }

    /// Returns the latest rate of a counter.
    pub(super) fn now(&self, counter: &Counter) -> f32 {
        self.lock().get(counter).map_or(f32::NAN, |ring| ring.points[POINTS - 1])
    }
}

/// Fills the rings until the future is dropped.
pub(crate) async fn sample(context: Arc<Context>, node: Client) {
    loop {
        if let Ok(summary) = node.summary(false).await {
            context.rates.add(summary, node.clock().instant());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use highwater_runtime::clock::Clock;
    use highwater_service::summary::TopicSummary;

    use super::*;

    fn summary(topics: usize, written: u64, leaderless: u32) -> Summary {
        let topic = |number| {
            (TopicName::new(&format!("t{number}")).unwrap(), TopicSummary { written, leaderless, ..Default::default() })
        };
        Summary { topics: (0..topics).map(topic).collect(), ..Default::default() }
    }

    #[test]
    fn a_missing_leader_or_a_new_topic_is_a_gap_and_no_peak() {
        let (rates, start) = (Rates::default(), Clock::system().instant());
        for (round, (written, leaderless)) in (0..).zip([(1_000, 0), (1_050, 0), (500, 1), (1_250, 0), (5, 0), (10, 0)])
        {
            rates.add(summary(2, written, leaderless), start + INTERVAL * round);
        }
        let sum = rates.sum(["t0", "t1"].map(|name| (TopicName::new(name).unwrap(), None)));
        assert_eq!(format!("{:?}", &sum[POINTS - 6..]), "[NaN, 20.0, NaN, 40.0, NaN, 2.0]");
    }

    #[test]
    fn rings_are_limited_and_end_with_their_topics() {
        let (rates, now) = (Rates::default(), Clock::system().instant());
        rates.add(summary(RINGS_MAX + 10, 0, 0), now);
        assert_eq!(rates.lock().len(), RINGS_MAX);
        rates.add(summary(3, 0, 0), now + INTERVAL);
        assert_eq!(rates.lock().len(), 3);
    }
}
