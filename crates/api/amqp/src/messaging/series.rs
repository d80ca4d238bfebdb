//! Lets a channel that creates many durable queues in a row go on while their partitions start.
//!
//! A declaration is durable with its metadata. Its partition then needs five more syncs, one after the other, which the
//! partitions of later declarations can share. AMQP's clients notice no difference, because a link waits for its host.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The first queues of a series are awaited, so that they can be used at once through every protocol.
const AWAITED: usize = 64;
/// The pause that ends a series.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The most queues of a channel that are declared and do not serve yet. It allows for two full batches of partitions.
const STARTING_MAX: usize = 160;

#[derive(Debug, Default)]
pub(super) struct Series {
    count: usize,
    last_at: Option<Instant>,
    starting: VecDeque<JoinHandle<()>>,
}

impl Series {
    /// Counts a new queue, and returns whether it may start in the background.
    pub(super) async fn admit(&mut self, now: Instant) -> bool {
        let goes_on = self.last_at.replace(now).is_some_and(|last| now < last + PAUSE_MAX);
        self.count = if goes_on { self.count.saturating_add(1) } else { 1 };
        self.until_at_most(STARTING_MAX - 1).await;
        self.count > AWAITED
    }

    pub(super) fn add(&mut self, start: JoinHandle<()>) {
        self.starting.push_back(start);
    }

    /// Waits until no more than this many queues are starting.
    pub(super) async fn until_at_most(&mut self, count: usize) {
        while self.starting.len() > count
            && let Some(oldest) = self.starting.pop_front()
        {
            let _node_stops = oldest.await;
        }
    }
}
