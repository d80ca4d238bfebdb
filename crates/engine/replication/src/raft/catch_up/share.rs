//! Decides which share of its limit catching up gets while producers write. These are pure rules.
//!
//! The measure is the time in which other replicas acknowledge new entries, because it includes the disks, the network
//! and the CPUs of both nodes. While nothing is filled, its 99th percentile is learnt. While something is, each time that
//! is well above this lowers the share, and all others raise it a little. So the share settles where one in a hundred is
//! slow.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Catching up begins with this share. It gets no more, because the sender cannot see every delay that it causes.
const SHARE_MAX: f64 = 1.0 / 8.0;
/// Catching up has to end also if producers have become slower for another reason.
const SHARE_MIN: f64 = 1.0 / 32.0;

/// A time is slow if it exceeds the earlier 99th percentile by this factor.
const SLOW_FACTOR: f64 = 1.25;
/// One decrease undoes a hundred increases.
const DECREASE: f64 = 0.82;
const INCREASE: f64 = 1.002;

/// The least time between two samples, so that one pause does not count more for a busy node.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
const CALM_SAMPLES_MAX: usize = 1_000;
/// With fewer samples, the percentile is unknown and the share stays as it is.
const CALM_SAMPLES_MIN: usize = 100;
/// The time after the last piece until catching up counts as over. The end of a move is work too.
const CALM_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Share {
    /// The latest samples from times without catching up.
    calm: VecDeque<Duration>,
    sampled_at: Option<Instant>,
    filling: Option<Filling>,
}

#[derive(Debug)]
struct Filling {
    last_piece: Instant,
    slow_from: Option<Duration>,
    share: f64,
}

impl Share {
    /// Notes the time that a replica has taken to acknowledge new entries.
    pub(super) fn note_acknowledged(&mut self, took: Duration, now: Instant) {
        if self.sampled_at.is_some_and(|at| now < at + SAMPLE_INTERVAL) {
            return;
        }
        self.sampled_at = Some(now);
        self.end_filling(now);
        if let Some(filling) = &mut self.filling {
            filling.adjust(took);
            return;
        }
        if self.calm.len() == CALM_SAMPLES_MAX {
            self.calm.pop_front();
        }
        self.calm.push_back(took);
    }

    /// Returns the share for a piece that is sent now.
    pub(super) fn for_piece(&mut self, now: Instant) -> f64 {
        self.end_filling(now);
        let begin = || Filling { last_piece: now, slow_from: slow_from(&self.calm), share: SHARE_MAX };
        let filling = self.filling.get_or_insert_with(begin);
        filling.last_piece = now;
        filling.share
    }

    fn end_filling(&mut self, now: Instant) {
        self.filling.take_if(|filling| now >= filling.last_piece + CALM_AFTER);
    }
}

impl Filling {
    fn adjust(&mut self, took: Duration) {
        let Some(slow_from) = self.slow_from else { return };
        let factor = if took > slow_from { DECREASE } else { INCREASE };
        self.share = (self.share * factor).clamp(SHARE_MIN, SHARE_MAX);
    }
}

fn slow_from(calm: &VecDeque<Duration>) -> Option<Duration> {
    if calm.len() < CALM_SAMPLES_MIN {
        return None;
    }
    let mut sorted = Vec::from(calm.clone());
    sorted.sort_unstable();
    let percentile = sorted.get((sorted.len() - 1) * 99 / 100)?;
    Some(percentile.mul_f64(SLOW_FACTOR))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;

    struct Node {
        share: Share,
        now: Instant,
    }

    impl Node {
        /// Its replicas have answered within 2 ms so many times.
        fn after_calm(samples: usize) -> Self {
            let mut node = Self { share: Share::default(), now: Clock::system().instant() };
            (0..samples).for_each(|_| node.acknowledge(2.0));
            node
        }

        fn acknowledge(&mut self, ms: f64) {
            self.now += SAMPLE_INTERVAL;
            self.share.note_acknowledged(Duration::from_secs_f64(ms / 1_000.0), self.now);
        }

        /// Fills for a minute, with answers that depend on the share. Returns the divisors of the limit.
        fn fill(&mut self, ms_at: impl Fn(f64) -> f64) -> Vec<f64> {
            let step = |_| {
                let divisor = 1.0 / self.share.for_piece(self.now);
                self.acknowledge(ms_at(divisor));
                divisor
            };
            (0..6_000).map(step).collect()
        }
    }

    #[test]
    fn it_recovers_once_producers_do_not_notice_it() {
        let mut node = Node::after_calm(500);
        assert_eq!(node.fill(|_| 9.0).last(), Some(&32.0));
        assert_eq!(node.fill(|_| 2.2).last(), Some(&8.0));
    }

    #[test]
    fn it_settles_where_one_answer_in_a_hundred_is_slow() {
        let divisors = Node::after_calm(500).fill(|divisor| if divisor < 12.0 { 9.0 } else { 2.0 });
        let slow = divisors.iter().filter(|divisor| **divisor < 12.0).count();
        assert!((50..=75).contains(&slow), "{slow} of 6,000");
        assert!(divisors.iter().all(|divisor| *divisor < 15.0));
    }

    #[test]
    fn it_learns_anew_in_a_calm_time() {
        let mut node = Node::after_calm(500);
        assert_eq!(node.fill(|_| 9.0).last(), Some(&32.0));
        (0..2_000).for_each(|_| node.acknowledge(9.0));
        let divisors = node.fill(|_| 9.0);
        assert_eq!((divisors.first(), divisors.last()), (Some(&8.0), Some(&8.0)));
    }

    #[test]
    fn it_stays_without_a_measure() {
        assert_eq!(Node::after_calm(50).fill(|_| 9.0).last(), Some(&8.0));
    }
}
