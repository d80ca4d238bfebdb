//! The last ten minutes, for the whole cluster: the rates of topics and queue groups, the backlog of queue groups, and the
//! lag of consumer groups.
//!
//! Bounded: one ring of fixed size for each series, and [`RINGS_MAX`] rings. Nothing is kept for partitions or
//! connections.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_service::Client;
use highwater_service::summary::Summary;
use highwater_types::TopicName;
use tokio::time::Instant;

use crate::State;

pub(super) const INTERVAL: Duration = Duration::from_secs(5);
pub(super) const POINTS: usize = 120;
/// The points of one minute.
pub(super) const MINUTE: usize = 12;
/// A sample visits every partition. For each this many, one more interval passes between two samples.
const PARTITIONS_PER_INTERVAL: u32 = 2_000;
const INTERVALS_MAX: u32 = 6;
/// With the longest names, these take about 11 MiB.
const RINGS_MAX: usize = 10_000;

/// The values of a series, oldest first; not a number where nothing is known.
pub(super) type Points = [f32; POINTS];

/// Something that is measured in a topic.
pub(super) type Series = (TopicName, Measure);

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Measure {
    /// The messages that are published in a second.
    Published,
    /// The messages that a queue group acks in a second.
    Acked(String),
    /// The messages of a queue group that are due and not finished.
    Backlog(String),
    /// The messages that a consumer group has not read.
    Lag(String),
}

#[derive(Default)]
pub(crate) struct History(Mutex<HashMap<Series, Box<Ring>>>);

struct Ring {
    points: Points,
    /// The last count that was complete.
    last: Option<(u64, Instant)>,
}

impl Ring {
    #[allow(clippy::cast_possible_truncation, reason = "a chart needs few digits")]
    fn push(&mut self, measure: &Measure, count: Option<u64>, now: Instant, intervals: u32) {
        let point = match measure {
            Measure::Backlog(_) | Measure::Lag(_) => count.map(|count| count as f64),
            // A count that has fallen belongs to a new topic or group with the same name.
            Measure::Published | Measure::Acked(_) => count
                .zip(self.last)
                .and_then(|(count, (last, at))| Some(count.checked_sub(last)? as f64 / (now - at).as_secs_f64())),
        };
        for _ in 0..intervals {
            self.points[0] = point.map_or(f32::NAN, |point| point as f32);
            self.points.rotate_left(1);
        }
        self.last = count.map(|count| (count, now)).or(self.last);
    }

    fn is_recent(&self) -> bool {
        self.points.iter().rev().take(MINUTE).any(|point| !point.is_nan())
    }
}

/// Returns the count of each series.
fn counts(summary: &Summary) -> impl Iterator<Item = (Series, u64)> {
    let topics = summary.topics.iter().map(|(topic, counts)| ((topic.clone(), Measure::Published), counts.written));
    let queues = summary.queues.iter().flat_map(|((topic, group), counts)| {
        [(Measure::Acked(group.clone()), counts.acked), (Measure::Backlog(group.clone()), counts.backlog())]
            .map(|(measure, count)| ((topic.clone(), measure), count))
    });
    let groups = summary.groups.iter().flat_map(|(group, counts)| {
        let series = move |topic: &str| Some((TopicName::new(topic).ok()?, Measure::Lag(group.clone())));
        counts.lag_records.iter().filter_map(move |(topic, lag)| Some((series(topic)?, *lag)))
    });
    topics.chain(queues).chain(groups)
}

/// Returns the series of a consumer group's lag in some topics.
pub(super) fn lag_series<'a>(group: &str, topics: impl IntoIterator<Item = &'a String>) -> Vec<Series> {
    let topics = topics.into_iter().filter_map(|topic| TopicName::new(topic).ok());
    topics.map(|topic| (topic, Measure::Lag(group.to_owned()))).collect()
}

impl History {
    fn lock(&self) -> MutexGuard<'_, HashMap<Series, Box<Ring>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, summary: &Summary, now: Instant) {
        let is_partial = |(topic, _): &Series| summary.topics.get(topic).is_some_and(|counts| counts.leaderless > 0);
        let mut counts: HashMap<_, _> = counts(summary).filter(|(series, _)| !is_partial(series)).collect();
        let (mut rings, intervals) = (self.lock(), intervals(summary));
        rings.retain(|series, ring| {
            let count = counts.remove(series);
            ring.push(&series.1, count, now, intervals);
            // A consumer group is also missing while its coordinator has no leader.
            count.is_some() || is_partial(series) || (matches!(series.1, Measure::Lag(_)) && ring.is_recent())
        });
        let room = RINGS_MAX.saturating_sub(rings.len());
        for (series, count) in counts.into_iter().take(room) {
            let mut ring = Box::new(Ring { points: [f32::NAN; POINTS], last: None });
            ring.push(&series.1, Some(count), now, 1);
            rings.insert(series, ring);
        }
    }

    /// Adds up some series.
    pub(super) fn sum(&self, series: impl IntoIterator<Item = Series>) -> Points {
        let (rings, mut sum) = (self.lock(), [f32::NAN; POINTS]);
        for ring in series.into_iter().filter_map(|series| rings.get(&series)) {
            for (sum, point) in sum.iter_mut().zip(ring.points).filter(|(_, point)| !point.is_nan()) {
                *sum = sum.max(0.0) + point;
            }
        }
        sum
    }

    /// Returns the latest point of a series.
    pub(super) fn now(&self, series: &Series) -> f32 {
        self.lock().get(series).map_or(f32::NAN, |ring| ring.points[POINTS - 1])
    }
}

/// Returns the number of intervals that one sample stands for.
fn intervals(summary: &Summary) -> u32 {
    let partitions: u32 = summary.topics.values().map(|topic| topic.partitions).sum();
    partitions.div_ceil(PARTITIONS_PER_INTERVAL).clamp(1, INTERVALS_MAX)
}

/// Fills the rings until the future is dropped.
pub(crate) async fn sample(state: Arc<State>, node: Client) {
    loop {
        let mut pause = INTERVAL;
        if let Ok(summary) = node.summary_of_counts(true).await {
            state.history.add(&summary, node.clock().instant());
            pause *= intervals(&summary);
        }
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use highwater_runtime::clock::Clock;
    use highwater_service::summary::{GroupSummary, TopicSummary};

    use super::*;

    fn summary(topics: usize, written: u64, leaderless: u32) -> Summary {
        let topic = |number| {
            (TopicName::new(&format!("t{number}")).unwrap(), TopicSummary { written, leaderless, ..Default::default() })
        };
        Summary { topics: (0..topics).map(topic).collect(), ..Default::default() }
    }

    #[test]
    fn a_missing_leader_or_a_new_topic_is_a_gap_and_no_peak() {
        let (history, start) = (History::default(), Clock::system().instant());
        for (round, (written, leaderless)) in (0..).zip([(1_000, 0), (1_050, 0), (500, 1), (1_250, 0), (5, 0), (10, 0)])
        {
            history.add(&summary(2, written, leaderless), start + INTERVAL * round);
        }
        let sum = history.sum(["t0", "t1"].map(|name| (TopicName::new(name).unwrap(), Measure::Published)));
        assert_eq!(format!("{:?}", &sum[POINTS - 6..]), "[NaN, 20.0, NaN, 40.0, NaN, 2.0]");
    }

    #[test]
    fn a_rare_sample_of_many_partitions_fills_its_whole_time() {
        let (history, start) = (History::default(), Clock::system().instant());
        for (round, written) in [(0, 0), (3, 150)] {
            let mut summary = summary(1, written, 0);
            summary.topics.values_mut().for_each(|topic| topic.partitions = 5_000);
            history.add(&summary, start + INTERVAL * round);
        }
        let sum = history.sum([(TopicName::new("t0").unwrap(), Measure::Published)]);
        assert_eq!(format!("{:?}", &sum[POINTS - 4..]), "[NaN, 10.0, 10.0, 10.0]");
    }

    #[test]
    fn the_lag_of_a_group_outlasts_an_election_of_its_coordinator() {
        let (history, start, topic) = (History::default(), Clock::system().instant(), "t0".to_owned());
        for (round, lag) in (0..).zip([Some(30), None, Some(10)]) {
            let mut summary = summary(1, 0, 0);
            let group = |lag| ("g".to_owned(), GroupSummary { members: 1, lag_records: [(topic.clone(), lag)].into() });
            summary.groups.extend(lag.map(group));
            history.add(&summary, start + INTERVAL * round);
        }
        assert_eq!(format!("{:?}", &history.sum(lag_series("g", [&topic]))[POINTS - 3..]), "[30.0, NaN, 10.0]");
    }

    #[test]
    fn rings_are_limited_and_end_with_their_topics() {
        let (history, now) = (History::default(), Clock::system().instant());
        history.add(&summary(RINGS_MAX + 10, 0, 0), now);
        assert_eq!(history.lock().len(), RINGS_MAX);
        history.add(&summary(3, 0, 0), now + INTERVAL);
        assert_eq!(history.lock().len(), 3);
    }
}
