//! The history under new topics, missing leaders, and too many series.

use highwater_runtime::clock::Clock;
use highwater_service::summary::{GroupSummary, QueueSummary, TopicSummary};

use super::*;

fn name(number: usize) -> TopicName {
    TopicName::new(&format!("t{number}")).unwrap()
}

fn summary(topics: usize, written: u64, leaderless: u32) -> Summary {
    let topic = |number| (name(number), TopicSummary { written, leaderless, ..Default::default() });
    Summary { topics: (0..topics).map(topic).collect(), ..Default::default() }
}

fn with_queue(mut summary: Summary, acked: u64) -> Summary {
    let mut queue = QueueSummary::default();
    queue.acked = acked;
    summary.queues.insert((name(0), "g".to_owned()), queue);
    summary
}

fn with_lag(mut summary: Summary, lag: u64) -> Summary {
    summary.groups.insert("g".to_owned(), GroupSummary { members: 1, lag_records: [("t0".to_owned(), lag)].into() });
    summary
}

/// Returns a history of these samples, each with the number of its interval.
fn history_at(samples: impl IntoIterator<Item = (u32, Summary)>) -> History {
    let history = History::default();
    let start = Clock::system().instant();
    for (round, summary) in samples {
        history.lock().add(&summary, start + INTERVAL * round);
    }
    history
}

fn history_of(samples: impl IntoIterator<Item = Summary>) -> History {
    history_at((0..).zip(samples))
}

/// Returns the newest points of a measure of the first topic.
fn newest(history: &History, measure: Measure, count: usize) -> String {
    format!("{:?}", &history.sum(&[(name(0), measure)])[POINTS - count..])
}

#[test]
fn a_missing_leader_or_a_count_that_falls_is_a_gap_and_no_peak() {
    let counts = [(1_000, 0), (1_050, 0), (500, 1), (1_250, 0), (5, 0), (10, 0)];
    let history = history_of(counts.map(|(written, leaderless)| summary(2, written, leaderless)));
    let sum = history.sum(&[0, 1].map(|number| (name(number), Measure::Published)));
    assert_eq!(format!("{:?}", &sum[POINTS - 6..]), "[NaN, 20.0, NaN, 40.0, NaN, 2.0]");
}

#[test]
fn a_burst_into_a_new_topic_is_shown() {
    let history = history_of([summary(0, 0, 0), with_queue(summary(1, 5_000, 0), 500), summary(1, 5_009, 0)]);
    assert_eq!(newest(&history, Measure::Published, 3), "[NaN, 1000.0, 1.8]");
    let history = history_of([summary(0, 0, 0), summary(1, 0, 1), with_queue(summary(1, 5_000, 0), 500)]);
    assert_eq!(newest(&history, Measure::Published, 2), "[NaN, 500.0]");
    assert_eq!(newest(&history, Measure::Acked("g".to_owned()), 1), "[50.0]");
}

#[test]
fn a_burst_of_a_new_queue_or_into_a_topic_that_was_created_again_is_shown() {
    let mut again = summary(1, 50, 0);
    again.topics.values_mut().for_each(|topic| topic.created_at = Timestamp::from_ms(1));
    assert_eq!(newest(&history_of([summary(1, 900, 0), again]), Measure::Published, 2), "[NaN, 10.0]");
    let history = history_of([summary(1, 900, 0), with_queue(summary(1, 900, 0), 900)]);
    assert_eq!(newest(&history, Measure::Acked("g".to_owned()), 1), "[180.0]");
}

#[test]
fn the_past_of_a_topic_is_no_burst_for_a_node_that_starts() {
    let history = history_of([summary(1, 0, 1), with_queue(summary(1, 5_000, 0), 5_000)]);
    assert_eq!(newest(&history, Measure::Published, 2), "[NaN, NaN]");
    assert_eq!(newest(&history, Measure::Acked("g".to_owned()), 1), "[NaN]");
}

#[test]
fn a_rare_sample_fills_its_whole_time_but_no_backlog_is_invented() {
    let history = history_at([(0, summary(1, 0, 0)), (3, summary(1, 150, 0))]);
    assert_eq!(newest(&history, Measure::Published, 4), "[NaN, 10.0, 10.0, 10.0]");
    let history = history_at([(0, with_lag(summary(1, 0, 0), 5)), (100, with_lag(summary(1, 0, 0), 9))]);
    assert_eq!(newest(&history, Measure::Lag("g".to_owned()), 2), "[NaN, 9.0]");
}

#[test]
fn the_lag_of_a_group_outlasts_an_election_of_its_coordinator() {
    let history = history_of([with_lag(summary(1, 0, 0), 30), summary(1, 0, 0), with_lag(summary(1, 0, 0), 10)]);
    assert_eq!(newest(&history, Measure::Lag("g".to_owned()), 3), "[30.0, NaN, 10.0]");
}

#[test]
fn a_group_reads_what_is_published_less_the_growth_of_its_lag() {
    let history = history_of((0..10).map(|round| with_lag(summary(1, 500 * round, 0), 100 * round)));
    assert_eq!(history.read_rate(&name(0), "g"), 80.0);
    assert!(history.read_rate(&name(0), "other").is_nan());
}

#[test]
fn the_peak_of_a_sum_is_never_too_high() {
    let burst = |first, second| {
        let mut summary = summary(2, first, 0);
        summary.topics.entry(name(1)).and_modify(|topic| topic.written = second);
        summary
    };
    let history = history_of([burst(0, 0), burst(500, 0), burst(500, 300)]);
    let sum = history.curve(Period::Day, &[0, 1].map(|number| (name(number), Measure::Published)));
    assert_eq!((sum[POINTS - 1].mean, sum[POINTS - 1].peak), (80.0, 100.0));
}

#[test]
fn series_are_limited_and_end_with_their_topics() {
    let history = history_of([summary(SERIES_MAX + 10, 900, 0)]);
    assert_eq!(history.lock().series.len(), SERIES_MAX);
    let history = history_of([summary(0, 0, 0), summary(SERIES_MAX + 5_000, 900, 0), summary(100, 900, 0)]);
    assert_eq!(history.lock().series.len(), 100);
    assert!((0..100).all(|number| history.now(&(name(number), Measure::Published)).max(0.0) == 0.0), "no false burst");
}
