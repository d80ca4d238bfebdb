//! Gives the partitions that this node leads their turns at the bucket.
//!
//! Owns: how many work at a time, and the back-off after a failure. Never: delays producers, or other maintenance.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use highwater_tier::Tier;
use highwater_types::{TopicId, TopicPartition};
use tokio::sync::Semaphore;
use tokio::time::{MissedTickBehavior, interval};

use super::supervise::Failures;
use crate::partition::{Offload, OffloadError, Progress, UPLOADS_BYTES_MAX};
use crate::router::Router;

/// The most partitions that work at a time.
const ROUNDS_MAX: usize = 16;
/// The most pauses of the node's maintenance for which a partition rests after failures.
const BACKOFF_PAUSES_MAX: u32 = 6;

/// What is remembered of a partition between its rounds.
#[derive(Default)]
struct Turn {
    progress: Progress,
    failures: u32,
    ticks_left: u32,
}

#[derive(Default)]
struct Schedule {
    /// More than one if the bucket's interval is shorter than the pause of the node's maintenance.
    ticks_per_pause: u32,
    /// The partitions with work; `None` while one is in `due`, or working.
    resting: BTreeMap<TopicPartition, Option<Turn>>,
    due: VecDeque<(TopicPartition, Turn)>,
    failing: BTreeMap<TopicPartition, OffloadError>,
}

/// Runs a round for each partition after each pause or interval of the bucket, and again at once while it has more to do.
pub(super) async fn run(router: Router, tier: Option<Tier>, failures: Failures, pause: Duration) {
    if tier.is_none() {
        router.until(|image| image.topics().any(|topic| topic.settings.tiering().is_some())).await;
    }
    let tick = tier.as_ref().map_or(pause, |tier| tier.bucket().options().pause(pause));
    let ticks_per_pause = u32::try_from(pause.as_nanos() / tick.as_nanos()).unwrap_or(1);
    let (memory, mut ticks) = (Semaphore::new(UPLOADS_BYTES_MAX), interval(tick));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut schedule, mut rounds) = (Schedule { ticks_per_pause, ..Schedule::default() }, FuturesUnordered::new());
    loop {
        tokio::select! {
            biased;
            _ = ticks.tick() => {
                schedule.renew(&with_work(&router));
                failures.upkeep.note("tiered storage", schedule.failing.values().next().map_or(Ok(()), Err));
                tier.iter().for_each(|tier| tier.bucket().note_failure("uploads", schedule.problem(&router)));
            }
            Some((id, turn, result)) = rounds.next() => schedule.finish(id, turn, result),
        }
        while rounds.len() < ROUNDS_MAX
            && let Some((id, mut turn)) = schedule.due.pop_front()
        {
            let (router, memory) = (&router, &memory);
            turn.progress.pause = tick;
            rounds.push(async move {
                let result = round(router, id, memory, &mut turn.progress).await;
                (id, turn, result)
            });
        }
        tokio::task::consume_budget().await;
    }
}

/// Returns the partitions that this node leads, and that use the bucket or have used it.
fn with_work(router: &Router) -> BTreeSet<TopicPartition> {
    let image = router.image();
    let tiered: BTreeSet<TopicId> =
        image.topics().filter(|topic| topic.settings.tiering().is_some()).map(|topic| topic.id).collect();
    let open = router.open_partitions_where(|id, handle| tiered.contains(&id.topic) || handle.has_objects());
    open.into_iter().filter(|(_, handle)| handle.leads()).map(|(id, _)| id).collect()
}

async fn round(
    router: &Router,
    id: TopicPartition,
    memory: &Semaphore,
    progress: &mut Progress,
) -> Result<bool, OffloadError> {
    let image = router.image();
    let Some((topic, handle)) = image.topic_by_id(id.topic).zip(router.open_partition(id)) else { return Ok(false) };
    handle.offload(Offload { settings: &topic.settings, metadata: image.revision(), memory, progress }).await
}

impl Schedule {
    fn renew(&mut self, with_work: &BTreeSet<TopicPartition>) {
        self.resting.retain(|id, turn| turn.is_none() || with_work.contains(id));
        self.failing.retain(|id, _| with_work.contains(id));
        for id in with_work {
            let resting = self.resting.entry(*id).or_insert_with(|| Some(Turn::default()));
            let has_rested = |turn: &mut Turn| {
                turn.ticks_left = turn.ticks_left.saturating_sub(1);
                turn.ticks_left == 0
            };
            self.due.extend(resting.take_if(has_rested).map(|turn| (*id, turn)));
        }
    }

    fn finish(&mut self, id: TopicPartition, mut turn: Turn, result: Result<bool, OffloadError>) {
        turn.failures = if result.is_ok() { 0 } else { BACKOFF_PAUSES_MAX.min(turn.failures + 1) };
        turn.ticks_left = turn.failures * self.ticks_per_pause;
        self.failing.remove(&id);
        match result {
            Ok(true) => return self.due.push_back((id, turn)),
            // A single failure is usual when the leadership moves.
            Err(error) if turn.failures > 1 => drop(self.failing.insert(id, error)),
            Ok(false) | Err(_) => {}
        }
        self.resting.insert(id, Some(turn));
    }

    fn problem(&self, router: &Router) -> Option<String> {
        let (id, error) = self.failing.first_key_value()?;
        let (count, handle) = (self.failing.len(), router.open_partition(*id)?);
        let others = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        Some(format!("tiered storage fails for {}{others}: {error}", handle.replica().group()))
    }
}
