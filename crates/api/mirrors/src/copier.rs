//! Copies the partitions of a mirror that this node leads.
//!
//! One task has all state. It starts operations that run side by side, and each returns a change of that state. So a slow
//! broker or partition delays no other.
//!
//! Invariant: nothing is written in a term before this node has the newest metadata. A new leader therefore never copies
//! into a topic that is open already.

mod absent;
mod fetching;
mod identity;
mod journal;
mod partition;
mod progress;
mod queues;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use highwater_api_core::locked;
use highwater_metadata::MetadataImage;
use highwater_metadata::mirror::{Mirror, Stage};
use highwater_types::TopicPartition;
use tokio::time::{Instant, sleep_until};

use self::fetching::Lane;
use self::journal::Journal;
use self::partition::{Part, Step};
pub(crate) use self::progress::Progress;
use crate::cut::Cut;
use crate::uptime::Uptime;
use crate::{Board, Layout, MirrorService, SourceError, SourceResult, findings};

/// The interval at which leaderships and stages are checked.
const TICK: Duration = Duration::from_millis(200);
/// The pause of a partition after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The pause after a failure that is unlikely to pass soon.
const LONG_PAUSE: Duration = Duration::from_secs(3);

/// A partition, and a number that changes when the results of its earlier operations no longer count.
type Key = (TopicPartition, u64);
type Change = Box<dyn FnOnce(&mut Copier) + Send>;

struct Copier {
    service: MirrorService,
    mirror: Arc<Mirror>,
    board: Arc<Mutex<Board>>,
    parts: BTreeMap<TopicPartition, Part>,
    operations: FuturesUnordered<BoxFuture<'static, Change>>,
    /// Gives the numbers of keys, and the order in which partitions were served.
    counter: u64,
    /// The time from which the layout may be read again; `None` while it is being read.
    layout_from: Option<Instant>,
    /// By the address of a broker.
    lanes: BTreeMap<String, Lane>,
    /// The size of the batches that are fetched and not stored.
    storing_bytes: usize,
    /// This node's part of the limit on the rate, and the time until which it is used up.
    rate: u64,
    paced_until: Instant,
    /// On a standby: what the held states of queues wait for, and when to look at it; `None` while that is being done.
    cut: Option<(Instant, Cut)>,
    journal: Journal,
}

pub(crate) async fn run(service: MirrorService, name: &str) {
    let Some(mirror) = service.router.image().mirror(name).cloned() else { return };
    let board = service.state().mirrors.board(name);
    let mut tick_at = service.clock.instant();
    let mut copier = Copier {
        service,
        mirror,
        board,
        parts: BTreeMap::new(),
        operations: FuturesUnordered::new(),
        counter: 0,
        layout_from: Some(tick_at),
        lanes: BTreeMap::new(),
        storing_bytes: 0,
        rate: 0,
        paced_until: tick_at,
        cut: Some((tick_at, Cut::default())),
        journal: Journal::default(),
    };
    loop {
        if copier.now() >= tick_at {
            copier.tick();
            tick_at = copier.now() + TICK;
        }
        let wake_at = copier.start_fetches().map_or(tick_at, |due| due.min(tick_at));
        tokio::select! {
            biased;
            Some(change) = copier.operations.next() => change(&mut copier),
            () = sleep_until(wake_at) => {}
        }
        while let Some(Some(change)) = copier.operations.next().now_or_never() {
            change(&mut copier);
        }
        tokio::task::consume_budget().await;
    }
}

impl Copier {
    fn now(&self) -> Instant {
        self.service.clock.instant()
    }

    /// Starts an operation, and names what becomes of its result.
    fn start<T: Send + 'static>(
        &self,
        operation: impl Future<Output = T> + Send + 'static,
        then: impl FnOnce(&mut Self, T) + Send + 'static,
    ) {
        self.operations
            .push(Box::pin(operation.map(|result| Box::new(|copier: &mut Self| then(copier, result)) as Change)));
    }

    /// Does the same for an operation on one partition, whose panic must not end the copies of the others.
    fn start_on<T: Send + 'static>(
        &self,
        (id, _): Key,
        operation: impl Future<Output = SourceResult<T>> + Send + 'static,
        then: impl FnOnce(&mut Self, SourceResult<T>) + Send + 'static,
    ) {
        let stopped = || Err(crate::Trouble::Invalid.with("the partition has stopped because of a bug".to_owned()));
        let scoped = self.service.router.scope_of(id).run(operation);
        self.start(scoped.map(move |result| result.unwrap_or_else(stopped)), then);
    }

    fn part(&mut self, (id, number): Key) -> Option<&mut Part> {
        self.parts.get_mut(&id).filter(|part| part.number == number)
    }

    fn note(&self, id: TopicPartition, change: impl FnOnce(&mut Progress)) {
        if let Some(progress) = locked(&self.board).partitions.get_mut(&id) {
            change(progress);
        }
    }

    /// Lets a partition begin again at the end of its log, after a pause.
    fn set_back(&mut self, key: Key, error: SourceError) {
        let now = self.now();
        let time = Uptime::now(&self.service.clock);
        let Some(part) = self.part(key) else { return };
        let is_passing =
            matches!(error.kind, crate::Trouble::Moved | crate::Trouble::Unreachable | crate::Trouble::OutOfRange);
        (part.step, part.route) = (Step::Unprepared, None);
        part.retry_at = now + if is_passing { RETRY_PAUSE } else { LONG_PAUSE };
        self.note(key.0, |progress| progress.fail(time, error));
    }

    fn tick(&mut self) {
        let image = self.service.router.image();
        self.find_parts(&image);
        self.confirm_new_parts();
        let now = self.now();
        let mut needs_layout = false;
        for id in self.parts.keys().copied().collect::<Vec<_>>() {
            let Some(part) = self.parts.get_mut(&id).filter(|part| now >= part.retry_at) else { continue };
            needs_layout |= part.stage.copies() && part.route.is_none();
            match (&part.step, part.stage) {
                (Step::New | Step::Confirming | Step::Busy | Step::Closed, _) => {}
                (_, Stage::Closing) if !part.is_adopting => self.close(id),
                (Step::Unprepared, _) if !part.stage.is_final() => self.prepare(id),
                _ => {}
            }
        }
        if needs_layout && self.layout_from.take_if(|from| now >= *from).is_some() {
            let topics: BTreeSet<_> = self.parts.values().map(|part| part.topic.name.to_string()).collect();
            let link = self.service.state().mirrors.link(&self.mirror);
            self.start(
                async move { link.layout(Some(topics.into_iter().collect())).await.map(|it| it.0) },
                Self::route,
            );
        }
        if self.mirror.is_standby {
            self.follow_queues();
        }
        let problems = findings::of_node(&locked(&self.board), &image, &self.mirror, Uptime::now(&self.service.clock));
        self.journal.note_states(&image, &self.mirror);
        self.journal.note_problems(&self.mirror, problems);
    }

    /// Makes the parts those that this node leads now.
    fn find_parts(&mut self, image: &MetadataImage) {
        self.mirror = image.mirror(&self.mirror.name).unwrap_or(&self.mirror).clone();
        let mut before = std::mem::take(&mut self.parts);
        let mut all = 0_u64;
        let mut own = 0_u64;
        let now = self.now();
        let mut board = locked(&self.board);
        for (topic, copy) in image.mirrored_topics(&self.mirror.name).filter(|(_, copy)| copy.stage != Stage::Open) {
            for (partition, _) in topic.numbered_partitions() {
                let id = TopicPartition { topic: topic.id, partition };
                all += u64::from(copy.stage.copies());
                let Some(handle) = self.service.router.open_partition(id) else { continue };
                let led = handle.leadership();
                if !led.serves_writes {
                    continue;
                }
                own += u64::from(copy.stage.copies());
                let mut part = before.remove(&id).filter(|part| part.term == led.term).unwrap_or_else(|| {
                    self.counter += 1;
                    let part = Part::new(handle, led.term, topic, self.counter, now);
                    let mut progress = Progress::new(led.term, self.mirror.is_standby);
                    // The last leader may have skipped records.
                    progress.lacks_saved_messages = self.mirror.is_standby && part.terms.is_freed_by_queues;
                    board.partitions.insert(id, progress);
                    part
                });
                part.update(topic);
                self.parts.insert(id, part);
            }
        }
        board.partitions.retain(|id, _| self.parts.contains_key(id));
        let rate = self.mirror.config.rate;
        self.rate = if rate == 0 { 0 } else { (rate.saturating_mul(own) / all.max(1)).max(1) };
    }

    fn confirm_new_parts(&mut self) {
        let new = self.parts.iter_mut().filter(|(_, part)| matches!(part.step, Step::New));
        let keys: Vec<Key> = new
            .map(|(id, part)| {
                part.step = Step::Confirming;
                (*id, part.number)
            })
            .collect();
        if keys.is_empty() {
            return;
        }
        let controller = self.service.controller.clone();
        self.start(async move { controller.has_newest_image().await }, move |copier, is_newest| {
            for key in keys {
                // The next tick reads the stage again before it prepares the partition.
                copier
                    .part(key)
                    .into_iter()
                    .for_each(|it| it.step = if is_newest { Step::Unprepared } else { Step::New });
            }
        });
    }

    /// Gives each partition the broker that leads it at the source.
    fn route(&mut self, layout: SourceResult<Layout>) {
        let is_refused = layout.as_ref().is_err_and(|error| error.kind != crate::Trouble::Unreachable);
        self.layout_from = Some(self.now() + if is_refused { LONG_PAUSE } else { RETRY_PAUSE });
        let mut board = locked(&self.board);
        let now = self.now();
        let time = Uptime::now(&self.service.clock);
        for (id, part) in self.parts.iter_mut().filter(|(_, part)| part.route.is_none() && part.stage.copies()) {
            let source_id = part.topic.mirrored.as_ref().and_then(|copy| copy.source_id);
            let layout = layout.as_ref().map_err(Clone::clone);
            match layout.and_then(|it| it.locate(part.topic.name.as_str(), source_id, id.partition.get())) {
                Ok((address, place)) => {
                    self.lanes.entry(address.clone()).or_insert_with(|| Lane::new(now));
                    part.route = Some((address, place));
                }
                Err(error) => board.partitions.get_mut(id).into_iter().for_each(|it| it.fail(time, error.clone())),
            }
        }
        let used: BTreeSet<_> = self.parts.values().filter_map(|part| Some(&part.route.as_ref()?.0)).collect();
        self.lanes.retain(|address, lane| used.contains(address) || lane.is_in_use());
    }
}
