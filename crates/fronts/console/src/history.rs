//! The last day, for the whole cluster: the rates of topics and queue groups, the backlog of queue groups, and the lag of
//! consumer groups.
//!
//! Bounded: a timeline of limited size for each of [`SERIES_MAX`] series. Nothing is kept for partitions or connections.
//!
//! Invariant: a rate is the difference of two counts, so a burst between two samples is never missed. The count of a new
//! topic or queue group starts at zero.

#[cfg(test)]
mod tests;
mod timeline;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_service::Client;
use highwater_service::summary::Summary;
use highwater_types::{Timestamp, TopicName};
use tokio::time::Instant;

use self::timeline::Timeline;
pub(super) use self::timeline::{POINTS, Period, Point};
use crate::State;

pub(super) const INTERVAL: Duration = Duration::from_secs(5);
/// The points of one minute, in the shortest period.
pub(super) const MINUTE: usize = 12;
/// A sample visits every partition. For each this many, one more interval passes between two samples.
const PARTITIONS_PER_INTERVAL: u32 = 2_000;
const INTERVALS_MAX: u32 = 6;
/// With the longest names, these take about 10 MiB while they are idle, and 42 MiB if all of them change all day.
const SERIES_MAX: usize = 10_000;

/// The values of the last ten minutes, oldest first; not a number where nothing is known.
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

impl Measure {
    const fn is_rate(&self) -> bool {
        matches!(self, Self::Published | Self::Acked(_))
    }
}

#[derive(Default)]
pub(crate) struct History(Mutex<Samples>);

#[derive(Default)]
struct Samples {
    series: HashMap<Series, Box<Tracked>>,
    /// The time of the first sample, which has slot 0.
    began: Option<Instant>,
    next_slot: u64,
    /// The time of the last sample, unless that had to leave out series. One that it did not have is new.
    complete_at: Option<Instant>,
}

struct Tracked {
    timeline: Timeline,
    /// The last count that was complete.
    last: Option<(u64, Instant)>,
    /// When its topic was created.
    created_at: Timestamp,
}

impl Tracked {
    #[allow(clippy::cast_possible_truncation, reason = "a chart needs few digits")]
    fn push(&mut self, measure: &Measure, count: Option<u64>, now: Instant, mut slots: Range<u64>) {
        let mut value = count.map(|count| count as f64);
        if measure.is_rate() {
            // A count that has fallen belongs to a new queue group with the same name.
            let rate = |(count, (last, at)): (u64, (u64, Instant))| {
                Some(count.checked_sub(last)? as f64 / (now - at).as_secs_f64())
            };
            value = count.zip(self.last).and_then(rate);
        } else if slots.end - slots.start > u64::from(2 * INTERVALS_MAX) {
            // Samples have failed, and a backlog says nothing about the time before it.
            self.timeline.add(slots.start..slots.end - 1, f32::NAN);
            slots.start = slots.end - 1;
        }
        self.timeline.add(slots, value.map_or(f32::NAN, |value| value as f32));
        self.last = count.map(|count| (count, now)).or(self.last);
    }

    fn is_recent(&self, now: Instant) -> bool {
        self.last.is_some_and(|(_, at)| now - at < Duration::from_secs(60))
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

impl Samples {
    /// Returns the slots for which a sample stands.
    fn take_slots(&mut self, now: Instant) -> Range<u64> {
        let elapsed = now - *self.began.get_or_insert(now);
        let nearest = (elapsed + INTERVAL / 2).as_secs() / INTERVAL.as_secs();
        let slots = self.next_slot..nearest.max(self.next_slot) + 1;
        self.next_slot = slots.end;
        slots
    }

    /// Returns the last time at which a series that is not tracked yet is known not to have existed.
    fn absent_at(&self, topic: &TopicName) -> Option<Instant> {
        let complete_at = self.complete_at?;
        match self.series.get(&(topic.clone(), Measure::Published)) {
            // Its queue groups are missing from the samples in which it lacked a leader.
            Some(of_topic) => of_topic.last.map(|(_, at)| at),
            None => Some(complete_at),
        }
    }

    fn add(&mut self, summary: &Summary, now: Instant) {
        let slots = self.take_slots(now);
        let created_at = |topic: &TopicName| summary.topics.get(topic).map(|counts| counts.created_at);
        self.series.retain(|(topic, _), tracked| created_at(topic) == Some(tracked.created_at));
        let counts: HashMap<Series, u64> = counts(summary).collect();
        let mut new: Vec<_> = counts.keys().filter(|series| !self.series.contains_key(*series)).collect();
        let room = SERIES_MAX - self.series.len();
        let is_complete = new.len() <= room;
        new.truncate(room);
        let starts: Vec<_> = new.iter().map(|(topic, _)| self.absent_at(topic)).collect();
        for (series, start) in new.into_iter().zip(starts) {
            let created_at = created_at(&series.0).unwrap_or_default();
            let tracked = Tracked { timeline: Timeline::default(), last: start.map(|at| (0, at)), created_at };
            self.series.insert(series.clone(), Box::new(tracked));
        }
        self.series.retain(|series, tracked| {
            let is_partial = summary.topics.get(&series.0).is_some_and(|counts| counts.leaderless > 0);
            let count = if is_partial { None } else { counts.get(series).copied() };
            tracked.push(&series.1, count, now, slots.clone());
            // A consumer group is also missing while its coordinator has no leader.
            let may_return = matches!(series.1, Measure::Lag(_)) && (summary.lacks_groups || tracked.is_recent(now));
            count.is_some() || is_partial || may_return
        });
        self.complete_at = is_complete.then_some(now);
    }
}

impl History {
    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds up some series, oldest first. Their peaks may have been at different times within a point, so the peak of the sum
    /// is the least that it can have been.
    pub(super) fn curve(&self, period: Period, series: &[Series]) -> [Point; POINTS] {
        let samples = self.lock();
        let mut sum = [Point::UNKNOWN; POINTS];
        for tracked in series.iter().filter_map(|series| samples.series.get(series)) {
            let points = tracked.timeline.newest_first(period, samples.next_slot);
            for (sum, point) in sum.iter_mut().rev().zip(points).filter(|(_, point)| !point.mean.is_nan()) {
                sum.mean = sum.mean.max(0.0) + point.mean;
                sum.peak = sum.peak.max(point.peak).max(sum.mean);
            }
        }
        sum
    }

    /// Adds up the last ten minutes of some series.
    pub(super) fn sum(&self, series: &[Series]) -> Points {
        self.curve(Period::TenMinutes, series).map(|point| point.mean)
    }

    /// Returns the latest value of a series.
    pub(super) fn now(&self, series: &Series) -> f32 {
        let samples = self.lock();
        let Some(tracked) = samples.series.get(series) else { return f32::NAN };
        tracked.timeline.newest_first(Period::TenMinutes, samples.next_slot).next().map_or(f32::NAN, |point| point.mean)
    }

    /// Returns the messages that a consumer group reads of a topic in a second: those that are published, less the growth
    /// of its lag.
    pub(super) fn read_rate(&self, topic: &TopicName, group: &str) -> f32 {
        let published = self.sum(&[(topic.clone(), Measure::Published)]);
        let lag = self.sum(&[(topic.clone(), Measure::Lag(group.to_owned()))]);
        // Over the longest time between two samples.
        let slots = INTERVALS_MAX as usize;
        let Some((start, first)) = lag.iter().enumerate().skip(POINTS - 1 - slots).find(|(_, lag)| !lag.is_nan())
        else {
            return f32::NAN;
        };
        let read = published.iter().skip(start + 1).sum::<f32>() - (lag[POINTS - 1] - first) / INTERVAL.as_secs_f32();
        let rate = read / (POINTS - 1 - start) as f32;
        // A replay raises the lag.
        if rate < 0.0 { 0.0 } else { rate }
    }
}

/// Returns the number of intervals between two samples.
fn intervals(summary: &Summary) -> u32 {
    let partitions: u32 = summary.topics.values().map(|topic| topic.partitions).sum();
    partitions.div_ceil(PARTITIONS_PER_INTERVAL).clamp(1, INTERVALS_MAX)
}

/// Takes samples until the future is dropped.
pub(crate) async fn sample(state: Arc<State>, node: Client) {
    loop {
        let began = node.clock().instant();
        let mut pause = INTERVAL;
        if let Ok(summary) = node.summary_of_counts(true).await {
            state.history.lock().add(&summary, node.clock().instant());
            pause *= intervals(&summary);
        }
        // The samples keep to their slots, unless that would leave the node no rest.
        let taken = node.clock().instant() - began;
        tokio::time::sleep(pause - taken.min(pause / 2)).await;
    }
}
