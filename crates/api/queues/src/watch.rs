//! Watches a queue for all workers of one user on this node, so that a waiting worker costs nothing for each partition.
//!
//! One task waits at the leaders of the partitions that are not known to have messages, and tells them the number of workers.
//! The workers stand in a line.
//!
//! Invariant: what the line knows is only a hint. Whenever it has no messages for a partition, the leader is asked again.

mod line;

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{join, join_all};
use highwater_api_core::forward::is_elsewhere;
use highwater_api_core::{ApiError, Budget, Result, locked};
use highwater_groups::queue::{GroupId, WorkerId};
use highwater_runtime::admission::{BytePermit, Holder};
use highwater_runtime::clock::Clock;
use highwater_types::{ErrorCode, TopicId};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout_at};

pub(crate) use self::line::Skipped;
use self::line::{Line, Place};
use crate::Worker;
use crate::calls::{Attend, TakeReply, Wait};

/// A watch ends when it had no worker for this long, and a poller is announced again after ten of these.
const PERIOD: Duration = Duration::from_secs(2);
/// The least time between two announcements of workers, and the pause after a failed call.
const PAUSE: Duration = Duration::from_millis(100);
const POLLERS_MAX: usize = 10_000;

type Key = (TopicId, GroupId, Option<u32>, Option<Holder>);

/// The watches of a node.
#[derive(Debug, Default)]
pub(crate) struct Watches(Mutex<BTreeMap<Key, Arc<Watch>>>);

#[derive(Debug, Default)]
struct Watch {
    line: Mutex<Line>,
    workers: Mutex<Workers>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Workers {
    seats: usize,
    was_used: bool,
    attendance: Attend,
    announced: BTreeSet<WorkerId>,
}

/// A worker's part in a watch.
pub(crate) struct Seat {
    watch: Arc<Watch>,
    clock: Clock,
    /// Set for a stream: true if it is pinned.
    stream: Option<bool>,
    /// The partition whose turn it is, if the watch has just begun and knows nothing yet.
    pub(crate) first_turn: Option<u32>,
}

impl Worker {
    pub(crate) fn take_seat(&self) -> Result<Seat> {
        let key = (self.topic.id, self.group.clone(), self.partition, self.service.holder().cloned());
        let mut watches = locked(&self.service.state().watches.0);
        let mut first_turn = None;
        let watch = watches.get(&key).cloned().map_or_else(|| self.start_watch(key.clone(), &mut first_turn), Ok)?;
        watches.insert(key, Arc::clone(&watch));
        let mut workers = locked(&watch.workers);
        (workers.seats, workers.was_used) = (workers.seats + 1, true);
        if !self.is_polling {
            workers.attendance.streams += 1;
            workers.attendance.pinned_streams += u32::from(self.is_pinned);
            watch.changed.notify_one();
        } else if self.partitions().len() > 1
            && !self.is_anonymous
            && workers.announced.len() < POLLERS_MAX
            && workers.announced.insert(self.name.clone())
        {
            workers.attendance.pollers.push(self.name.clone());
            watch.changed.notify_one();
        }
        drop(workers);
        Ok(Seat {
            watch,
            clock: self.service.clock.clone(),
            stream: (!self.is_polling).then_some(self.is_pinned),
            first_turn,
        })
    }

    fn start_watch(&self, key: Key, first_turn: &mut Option<u32>) -> Result<Arc<Watch>> {
        let share = self.service.budget(Budget::WatchedPartitions);
        let watch = Arc::<Watch>::default();
        let places = share.try_acquire(self.partitions().len()).ok_or_else(|| {
            let text = format!(
                "workers can wait for {} partitions on one node; spread the queues' workers over the nodes",
                share.total()
            );
            ApiError::new(ErrorCode::Overloaded, text)
        })?;
        let random = self.service.clock.unique_id().as_fields().0;
        locked(&watch.line).turn = *first_turn.insert(random % self.topic.partition_count().max(1));
        let watcher = Self::new(
            &self.service.as_node().into_entry_node(),
            self.topic.name.as_str(),
            self.group.as_str(),
            "",
            self.partition,
        )?;
        self.service.shutdown.spawn_background(Arc::clone(&watch).run(
            Self { topic: Arc::clone(&self.topic), ..watcher },
            key,
            places,
        ));
        Ok(watch)
    }
}

impl Seat {
    /// Returns the next partition with messages, and the number that `wanted` asks of it, given the number of such partitions.
    pub(crate) fn claim(&self, skipped: &Skipped, wanted: impl Fn(usize) -> usize) -> Option<(u32, usize)> {
        locked(&self.watch.line).claim(&skipped.at(self.clock.instant()), wanted)
    }

    /// Waits in the line for the same. Cancel-safe.
    pub(crate) async fn next(&self, skipped: &Skipped, wanted: impl Fn(usize) -> usize) -> (u32, usize) {
        loop {
            let now = self.clock.instant();
            let mut place = Place::new(&self.watch.line, skipped.at(now));
            let claim = poll_fn(|context| place.poll_claim(context, &wanted));
            let Some(end) = skipped.next_end(now) else { return claim.await };
            if let Ok(claimed) = timeout_at(end, claim).await {
                return claimed;
            }
        }
    }

    /// Takes what a call has learnt about a partition.
    pub(crate) fn report(&self, partition: u32, reply: &TakeReply) {
        locked(&self.watch.line).report(partition, reply);
    }

    pub(crate) fn report_ready(&self, partition: u32, ready: usize) {
        locked(&self.watch.line).report_ready(partition, ready);
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut workers = locked(&self.watch.workers);
        (workers.seats, workers.was_used) = (workers.seats - 1, true);
        if let Some(is_pinned) = self.stream {
            workers.attendance.streams -= 1;
            workers.attendance.pinned_streams -= u32::from(is_pinned);
            self.watch.changed.notify_one();
        }
    }
}

impl Watch {
    async fn run(self: Arc<Self>, mut watcher: Worker, key: Key, mut places: BytePermit) {
        loop {
            // The announcements never end, so the loop waits even if the worker's range has no partition.
            let follows = join_all(watcher.partitions().map(|partition| self.follow(&watcher, partition)));
            let grown = tokio::select! {
                biased;
                _ = join(self.announce(&watcher), follows) => continue,
                () = self.until_unused(&watcher.service.state().watches, &key) => return,
                grown = watcher.until_grown(), if watcher.partition.is_none() => grown,
            };
            watcher.topic = grown;
            // A full share refuses further watches, but hides no partition from workers that wait already.
            let share = watcher.service.budgets.share(Budget::WatchedPartitions, key.3.as_ref());
            let added = watcher.partitions().len().saturating_sub(places.bytes()).min(share.available());
            share.try_acquire(added).into_iter().for_each(|more| places.merge(more));
        }
    }

    async fn follow(&self, watcher: &Worker, partition: u32) {
        loop {
            let awaited = poll_fn(|context| locked(&self.line).poll_drained(context, partition)).await;
            let ready = match watcher.call(partition, Wait { wait_ms: u64::MAX, awaited }).await {
                Ok(reply) => reply.ready,
                Err(error) if is_elsewhere(&error) => 0,
                // Each worker has to meet this error itself.
                Err(_) => usize::MAX,
            };
            locked(&self.line).report_ready(partition, ready);
            if ready == 0 || ready == usize::MAX {
                sleep(PAUSE).await;
            }
        }
    }

    async fn announce(&self, watcher: &Worker) {
        let attend = async |partition, mut attendance: Attend| {
            while attendance.streams > 0 || !attendance.pollers.is_empty() {
                let _ended = watcher.call(partition, attendance.clone()).await;
                attendance.pollers = Vec::new();
                sleep(PAUSE).await;
            }
        };
        loop {
            let attendance = {
                let now = &mut locked(&self.workers).attendance;
                Attend { pollers: std::mem::take(&mut now.pollers), ..*now }
            };
            let mut changed = std::pin::pin!(async {
                tokio::join!(self.changed.notified(), sleep(PAUSE));
            });
            tokio::select! {
                biased;
                () = &mut changed => {}
                _ = join_all(watcher.partitions().map(|partition| attend(partition, attendance.clone()))) => changed.await,
            }
        }
    }

    async fn until_unused(&self, watches: &Watches, key: &Key) {
        for round in (0..10).cycle() {
            sleep(PERIOD).await;
            let mut watches = locked(&watches.0);
            let mut workers = locked(&self.workers);
            if !std::mem::take(&mut workers.was_used) && workers.seats == 0 {
                return drop(watches.remove(key));
            }
            workers.announced.retain(|_| round < 9);
        }
    }
}
