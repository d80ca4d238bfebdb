//! Gives the partitions that this node leads their turns at the bucket.
//!
//! Owns: how many work at a time, the back-off after a failure, and the last rounds before a stop.
//! Never: delays producers, or other maintenance.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use highwater_metadata::TopicSettings;
use highwater_tier::Tier;
use highwater_types::{TopicId, TopicPartition};
use tokio::sync::{Semaphore, watch};
use tokio::time::{MissedTickBehavior, interval};

use super::contact::NodeContact;
use super::supervise::Failures;
use super::topic_selection::TopicSelection;
use crate::pace::{Pace, VISITS_PER_CHECK};
use crate::partition::{Offload, OffloadError, Progress, UPLOADS_BYTES_MAX};
use crate::restore::{UploadedUntil, Urgency};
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
    /// The request that its last round has served.
    request: Option<u64>,
    /// The tick since which it waits for a round.
    due_since: u64,
}

/// What a partition does in its turn.
#[derive(Clone, Copy)]
enum Scope {
    Everything,
    /// For one that waits behind the uploads of others. A slow bucket must not keep expired records on disk.
    Retention,
}

#[derive(Default)]
struct Schedule {
    /// More than one if the bucket's interval is shorter than the pause of the node's maintenance.
    ticks_per_pause: u32,
    ticks: u64,
    request: Option<Request>,
    /// The partitions with work; `None` while one is in `due`, or working.
    resting: BTreeMap<TopicPartition, Option<Turn>>,
    due: VecDeque<(TopicPartition, Turn)>,
    failing: BTreeMap<TopicPartition, OffloadError>,
}

/// A request to upload everything that waits.
struct Request {
    number: u64,
    /// The partitions that have yet to finish a round that began after it.
    left: BTreeSet<TopicPartition>,
    failure: Option<String>,
}

/// Runs a round for each partition after each pause or interval of the bucket, and again at once while it has more to do.
pub(super) async fn run(
    router: Router,
    contact: NodeContact,
    tier: Option<Tier>,
    failures: Failures,
    pause: Duration,
    urgency: Urgency,
    uploaded_until: watch::Receiver<UploadedUntil>,
) {
    if tier.is_none() {
        let mut tiered = TopicSelection::default();
        router.until(|image| !tiered.of(image, |settings| settings.tiering().is_some()).is_empty()).await;
    }
    let tick = tier.as_ref().map_or(pause, |tier| tier.bucket().options().pause(pause));
    let ticks_per_pause = u32::try_from(pause.as_nanos() / tick.as_nanos()).unwrap_or(1);
    let (memory, mut ticks, mut requests) = (Semaphore::new(UPLOADS_BYTES_MAX), interval(tick), urgency.requests());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut schedule = Schedule { ticks_per_pause, ..Schedule::default() };
    let (mut rounds, mut expiries) = (FuturesUnordered::new(), FuturesUnordered::new());
    let (mut topics, mut pace) = (TopicSelection::default(), Pace::default());
    let work = async |id, mut turn: Turn, scope| {
        let uploaded_until = *uploaded_until.borrow();
        let round = round(&router, &contact, id, &memory, uploaded_until, &mut turn.progress, scope);
        let result = router.scope_of(id).run(round).await;
        (id, turn, result.unwrap_or(Ok(false)))
    };
    loop {
        tokio::select! {
            biased;
            Ok(()) = requests.changed() => {
                let number = *requests.borrow_and_update();
                schedule.hurry(number, with_work(&router, using_bucket(&mut topics, &router, tier.is_some())));
            }
            _ = ticks.tick() => {
                let topics = using_bucket(&mut topics, &router, tier.is_some());
                // Without such topics, the search can find only the objects of topics that have left the bucket.
                if pace.is_due(router.open_count() / VISITS_PER_CHECK, !topics.is_empty() || !schedule.resting.is_empty()) {
                    schedule.renew(&with_work(&router, topics));
                }
                failures.upkeep.note("tiered storage", schedule.failing.values().next().map_or(Ok(()), Err));
                tier.iter().for_each(|tier| tier.bucket().note_failure("uploads", schedule.problem(&router)));
            }
            Some((id, turn, result)) = rounds.next() => schedule.finish(id, turn, result),
            Some((id, turn, _reported_by_the_round)) = expiries.next() => schedule.due.push_back((id, turn)),
        }
        while rounds.len() < ROUNDS_MAX
            && let Some((id, turn)) = schedule.next_round(tick)
        {
            rounds.push(work(id, turn, Scope::Everything));
        }
        while expiries.len() < ROUNDS_MAX
            && let Some((id, turn)) = schedule.next_overdue()
        {
            expiries.push(work(id, turn, Scope::Retention));
        }
        if let Some(Request { number, failure, .. }) = schedule.request.take_if(|request| request.left.is_empty()) {
            urgency.finish(number, failure);
        }
        tokio::task::consume_budget().await;
    }
}

fn using_bucket<'a>(topics: &'a mut TopicSelection, router: &Router, has_bucket: bool) -> &'a BTreeSet<TopicId> {
    let image = router.image();
    let copies = has_bucket && image.shared_bucket().is_some();
    let uses_bucket = |settings: &TopicSettings| settings.tiering().is_some() || (copies && settings.is_copied());
    topics.of(&image, uses_bucket)
}

/// Returns the partitions that this node leads, and that belong to these topics or have used the bucket.
fn with_work(router: &Router, topics: &BTreeSet<TopicId>) -> BTreeSet<TopicPartition> {
    let open = router.open_partitions_where(|id, handle| topics.contains(&id.topic) || handle.has_objects());
    open.into_iter().filter(|(_, handle)| handle.leads()).map(|(id, _)| id).collect()
}

async fn round(
    router: &Router,
    contact: &NodeContact,
    id: TopicPartition,
    memory: &Semaphore,
    uploaded_until: UploadedUntil,
    progress: &mut Progress,
    scope: Scope,
) -> Result<bool, OffloadError> {
    let may_delete = contact.has_current_metadata();
    let image = router.image();
    let Some((topic, handle)) = image.topic_by_id(id.topic).zip(router.open_partition(id)) else { return Ok(false) };
    let given =
        Offload { settings: &topic.settings, metadata: image.revision(), may_delete, uploaded_until, memory, progress };
    match scope {
        Scope::Everything => handle.offload(given).await,
        Scope::Retention => handle.apply_tiered_retention(given).await,
    }
}

impl Schedule {
    fn renew(&mut self, with_work: &BTreeSet<TopicPartition>) {
        self.ticks += 1;
        self.resting.retain(|id, turn| turn.is_none() || with_work.contains(id));
        self.failing.retain(|id, _| with_work.contains(id));
        for id in with_work {
            let resting = self.resting.entry(*id).or_insert_with(|| Some(Turn::default()));
            let has_rested = |turn: &mut Turn| {
                turn.ticks_left = turn.ticks_left.saturating_sub(1);
                turn.ticks_left == 0
            };
            self.due.extend(resting.take_if(has_rested).map(|turn| (*id, Turn { due_since: self.ticks, ..turn })));
        }
    }

    fn hurry(&mut self, number: u64, with_work: BTreeSet<TopicPartition>) {
        self.resting.values_mut().flatten().for_each(|turn| turn.ticks_left = 0);
        self.renew(&with_work);
        self.request = Some(Request { number, left: with_work, failure: None });
    }

    fn next_round(&mut self, tick: Duration) -> Option<(TopicPartition, Turn)> {
        let (id, mut turn) = self.due.pop_front()?;
        turn.request = self.request.as_ref().filter(|request| request.left.contains(&id)).map(|request| request.number);
        turn.progress.pause = if turn.request.is_some() { Duration::MAX } else { tick };
        Some((id, turn))
    }

    /// Returns a partition that has waited for its round longer than a pause of the node's maintenance.
    fn next_overdue(&mut self) -> Option<(TopicPartition, Turn)> {
        let (now, pause) = (self.ticks, u64::from(self.ticks_per_pause));
        let (id, turn) = self.due.pop_front_if(|(_, turn)| now - turn.due_since > pause)?;
        Some((id, Turn { due_since: now, ..turn }))
    }

    fn finish(&mut self, id: TopicPartition, mut turn: Turn, result: Result<bool, OffloadError>) {
        turn.failures = if result.is_ok() { 0 } else { BACKOFF_PAUSES_MAX.min(turn.failures + 1) };
        turn.ticks_left = turn.failures * self.ticks_per_pause;
        self.failing.remove(&id);
        let mut has_more = matches!(result, Ok(true));
        if let Some(request) = self.request.as_mut().filter(|request| request.left.contains(&id)) {
            has_more |= turn.request != Some(request.number);
            if !has_more {
                request.left.remove(&id);
                request.failure = request.failure.take().or_else(|| result.as_ref().err().map(ToString::to_string));
            }
        }
        match result {
            _ if has_more => return self.due.push_back((id, Turn { due_since: self.ticks, ..turn })),
            // A single failure is usual when the leadership moves.
            Err(error) if turn.failures > 1 => drop(self.failing.insert(id, error)),
            Ok(_) | Err(_) => {}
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
