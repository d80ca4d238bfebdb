//! The one mover of dead letters, to an exchange or to a dead-letter queue.
//!
//! Invariant: a dead message is dropped only after every queue that it is routed to has stored it. A failure in between
//! repeats the move with the same stamps. A message without a route waits for one if the rule for deleting says so.
//! Otherwise it is discarded for good, and a durable queue keeps the newest of those for operators.
//!
//! Each target has a backlog of its own, so one that is full or away delays no other. Several can, at [`FURTHER_COPIES_MAX`].

mod backlog;
mod rule;
mod task;
mod unrouted;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use highwater_api_core::Result;
use highwater_api_core::connections::folded;
use highwater_api_relay::protocol::{Address, Stamp};
use highwater_api_relay::router::Delay;
use highwater_broker::planted::{Bug, is_planted};
use highwater_groups::deletion::{Cause, waits_for};
use highwater_groups::queue::{self as engine, DeathCause, Entry, EntryState, LeaseTable};
use highwater_routing::message::{DeathReason, Message};
use highwater_runtime::admission::ByteBudget;
use highwater_types::{Holes, LogIndex, Offset, Timestamp};

use self::backlog::{Backlog, Ended, Letter, Source};
pub use self::rule::Rule;
pub(crate) use self::task::Movers;
pub(crate) use self::unrouted::DISCARDED;
use self::unrouted::{Discarded, Waiting};
use crate::local::from;
use crate::{Body, Download, LocalQueue, Pending, QueueService, Records};

/// The reason in the history of a message that made room for a newer one. It is stored, and must not change.
pub const OVER_LENGTH: &str = "the queue exceeded its length limit";
/// The most messages and bytes that are routed or sent at once.
const MOVED_MAX: (usize, usize) = (1_000, 2 << 20);
/// No more messages are routed while the backlogs have so many letters beyond one for each message.
const FURTHER_COPIES_MAX: usize = 100_000;

pub(crate) struct Death {
    pub(crate) offset: Offset,
    reason: DeathReason,
    attempts: u32,
    pub(crate) at: Timestamp,
}

/// A dead message that is routed.
#[derive(Clone, Copy)]
struct Routed {
    /// Tells the deaths of a message that was redriven apart.
    at: Timestamp,
    missing_copies: usize,
    /// True once some target has stored it.
    is_stored: bool,
    size: usize,
}

/// Returns whether a queue group has a deadline to handle, or a decision that is not stored yet.
pub(crate) fn has_work_due(leases: &LeaseTable, queue: &engine::Queue, context: &engine::Context) -> bool {
    leases.stats(queue, context, &Holes::default()).settling > 0
        || leases.next_deadline(queue, context).is_some_and(|due| due <= context.now)
}

pub struct Mover {
    service: QueueService,
    queue: LocalQueue,
    rule: Rule,
    records: Records,
    /// True if messages have died since the last search began.
    has_deaths: bool,
    /// Shared only while the engine is inspected.
    routed: Arc<BTreeMap<Offset, Routed>>,
    discarded: Discarded,
    waiting: Waiting,
    /// The last answer of [`Self::waits_for_route`], with the revision of the metadata for which it holds.
    known_wait: Option<(Option<LogIndex>, bool)>,
    backlogs: BTreeMap<Address, Backlog>,
    /// Where the search for new dead messages goes on, if one runs.
    search_from: Option<Offset>,
    /// What that search waits for.
    download: Option<Download>,
    /// The copies to record next, by target.
    copied: BTreeMap<u64, Vec<(Offset, Timestamp)>>,
    /// The messages to drop next.
    finished: Vec<Offset>,
    dropping: Option<(Pending, Vec<Offset>)>,
    /// True until the messages that were dead before this mover have been seen. Their move may have begun.
    is_resuming: bool,
    has_warned: bool,
}

impl Mover {
    pub fn new(service: &QueueService, queue: LocalQueue, rule: Rule) -> Self {
        let (records, routed, backlogs, search_from, download, finished, dropping) = Default::default();
        let is_on = !rule.keeps_dead_letters();
        Self {
            service: service.clone(),
            queue,
            rule,
            records,
            has_deaths: is_on,
            routed,
            discarded: Discarded::default(),
            waiting: Waiting::default(),
            known_wait: None,
            backlogs,
            search_from,
            download,
            finished,
            dropping,
            copied: BTreeMap::new(),
            is_resuming: is_on,
            has_warned: false,
        }
    }

    /// Has the dead messages looked through, because there are new ones.
    pub fn note_deaths(&mut self) {
        self.has_deaths |= !self.rule.keeps_dead_letters();
    }

    pub fn is_busy(&self) -> bool {
        self.has_deaths
            || self.search_from.is_some()
            || self.has_backlog()
            || !self.finished.is_empty()
            || self.dropping.is_some()
    }

    pub fn has_backlog(&self) -> bool {
        !self.backlogs.is_empty() || !self.waiting.offsets.is_empty()
    }

    /// Returns the number of dead messages that wait for a route.
    pub fn unrouted_count(&self) -> u64 {
        self.waiting.offsets.len() as u64
    }

    /// Returns the dead messages that wait for a target or a route, in order. For clients they are still in this queue,
    /// unlike those that are on their way.
    pub fn stalled(&self) -> Vec<Offset> {
        let now = self.service.clock.instant();
        let offset_of = |letter: &Letter| match letter.source {
            Source::Stored(offset) => (self.routed.get(&offset)?.at == letter.stamp.since).then_some(offset),
            Source::Refused { .. } => None,
        };
        let mut offsets: Vec<_> = self.backlogs.values().flat_map(|it| it.stalled(now)).filter_map(offset_of).collect();
        offsets.extend(&self.waiting.offsets);
        offsets.sort_unstable();
        offsets.dedup();
        offsets
    }

    /// Returns whether some of them may not have been found yet.
    pub fn is_counting(&self) -> bool {
        self.is_resuming && self.queue.dead_count() > 0
    }

    /// Returns whether some of them are on their way, so that a purge could not keep them from arriving.
    pub fn is_retrying(&self) -> bool {
        self.backlogs.values().any(Backlog::is_retrying)
    }

    /// Drops these messages, and returns their number.
    pub async fn purge(&mut self) -> Result<u64> {
        let stalled = self.stalled();
        for offsets in stalled.chunks(MOVED_MAX.0) {
            self.queue.drop_dead(offsets).await?.await?;
            offsets.iter().for_each(|offset| self.forget(*offset));
        }
        Ok(stalled.len() as u64)
    }

    /// Returns whether messages are dead, or about to be, that may still have to reach a target.
    pub async fn are_owed(&mut self) -> Result<bool> {
        let routed = Arc::clone(&self.routed);
        let has_more = self.queue.inspect(move |leases, queue, context| {
            queue.dead(from(Offset::ZERO)).any(|(offset, _)| !routed.contains_key(&offset))
                || has_work_due(leases, queue, context)
        });
        Ok(self.has_backlog() || has_more.await?)
    }

    /// Dead-letters a message that was never stored, if the node has the memory. Its publisher is told of the refusal.
    pub async fn add_refused(&mut self, message: &Arc<Message>, memory: &ByteBudget) -> Result<()> {
        // It is not routed yet, but letters pile up only at targets that have a backlog.
        let letter_bytes = self.backlogs.len() * size_of::<Letter>();
        if let Some(permit) = memory.try_acquire(message.size() + letter_bytes) {
            let clock = &self.service.clock;
            let stamp = Stamp { id: clock.unique_id().as_u64_pair(), since: clock.now(), is_repeated: false };
            let source = Source::Refused { message: Arc::clone(message), _permit: Arc::new(permit) };
            self.route(
                Body::Memory(Arc::clone(message)),
                Letter {
                    source,
                    attempts: 0,
                    reason: DeathReason::MaxLength,
                    stamp,
                    delay: Delay::default(),
                    annotations: None,
                    copy: Arc::default(),
                },
            )
            .await?;
        }
        Ok(())
    }

    /// Is ready when there may be a next step.
    pub fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.download.take_if(|download| download.as_mut().poll(context).is_ready());
        let mut has_step = self.search_from.is_some() && self.may_route();
        if let Some((pending, offsets)) = &mut self.dropping
            && pending.as_mut().poll(context)?.is_ready()
        {
            let routed = Arc::make_mut(&mut self.routed);
            offsets.iter().for_each(|offset| _ = routed.remove(offset));
            (self.dropping, has_step) = (None, true);
        }
        if self.search_from.is_none() && self.waiting.poll_pause(context).is_ready() {
            self.review_waiting();
            has_step = true;
        }
        let mut copies = Vec::new();
        for (address, backlog) in &mut self.backlogs {
            let mut ended = Vec::new();
            has_step |= backlog.poll_idle(context, &mut ended).is_ready();
            copies.extend(ended.into_iter().map(|ended| (*address, ended)));
        }
        copies.iter().for_each(|(address, ended)| self.note_end(*address, ended));
        if has_step || !copies.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Begins the next steps, if there are any.
    pub async fn advance(&mut self) -> Result<()> {
        if self.is_busy() {
            Box::pin(self.take_steps()).await?;
            // Records keep their segment on the disk.
            self.records = Records::default();
        }
        if self.search_from.is_none() && std::mem::take(&mut self.has_deaths) {
            self.search_from = Some(Offset::ZERO);
        }
        Ok(())
    }

    async fn take_steps(&mut self) -> Result<()> {
        if let Some(start) = self.search_from
            && self.may_route()
        {
            // The first message of a FIFO group may have died behind the search, together with later ones before it.
            self.search_from = self.route_some(if self.rule.is_fifo() { Offset::ZERO } else { start }).await?;
            self.is_resuming &= self.search_from.is_some();
        }
        self.finished.extend(self.discarded.evict());
        if self.dropping.is_none() && !self.finished.is_empty() {
            let offsets: Vec<Offset> = self.finished.drain(..self.finished.len().min(MOVED_MAX.0)).collect();
            self.dropping = Some((self.queue.drop_dead(&offsets).await?, offsets));
        }
        for (target, deaths) in std::mem::take(&mut self.copied) {
            self.queue.note_copies(target, deaths).await?;
        }
        self.backlogs.retain(|_, backlog| !backlog.is_empty());
        let bytes_max = MOVED_MAX.1 / self.backlogs.len().max(1);
        let mut revived = Vec::new();
        for backlog in self.backlogs.values_mut().filter(|backlog| backlog.is_idle()) {
            revived.extend(backlog.send(&self.queue, &mut self.records, bytes_max).await?);
        }
        for letter in revived {
            if let Some((offset, _)) = self.routed_as(&letter) {
                Arc::make_mut(&mut self.routed).remove(&offset);
            }
        }
        Ok(())
    }

    fn may_route(&self) -> bool {
        let letters: usize = self.backlogs.values().map(Backlog::len).sum();
        self.download.is_none() && letters < self.routed.len() + FURTHER_COPIES_MAX
    }

    /// Routes the first new dead messages from an offset on, and returns where to go on.
    async fn route_some(&mut self, start: Offset) -> Result<Option<Offset>> {
        let routed = Arc::clone(&self.routed);
        let mut revived: Vec<Offset> = self.discarded.0.keys().copied().collect();
        let changes = self.queue.inspect(move |_, queue, _| {
            let is_new = |death: &Death| routed.get(&death.offset).is_none_or(|known| known.at != death.at);
            revived.retain(|offset| {
                queue.entry(*offset).and_then(|entry| death_of((*offset, entry))).is_none_or(|it| is_new(&it))
            });
            (
                queue.dead(from(start)).filter_map(death_of).filter(is_new).take(MOVED_MAX.0 + 1).collect::<Vec<_>>(),
                revived,
            )
        });
        let (new, revived) = changes.await?;
        let mut bytes = 0;
        revived.into_iter().for_each(|offset| self.forget(offset));
        for (count, death) in new.into_iter().enumerate() {
            if count == MOVED_MAX.0 || bytes >= MOVED_MAX.1 || !self.may_route() {
                return Ok(Some(death.offset));
            }
            match self.records.read(&self.queue, death.offset, &[]).await {
                Ok(message) => bytes += self.add(&death, message).await?,
                Err(error) if !error.is_unreadable() => return Err(error),
                Err(_) => {
                    self.download = Some(self.queue.download(death.offset));
                    return Ok(Some(death.offset));
                }
            }
        }
        Ok(None)
    }

    /// Routes a dead message, and returns its size.
    async fn add(&mut self, &Death { offset, reason, attempts, at }: &Death, message: Option<Body>) -> Result<usize> {
        let sender = self.rule.sender() ^ at.as_ms().cast_unsigned();
        let stamp = Stamp { id: (sender, offset.get()), since: at, is_repeated: self.is_resuming };
        let letter = Letter {
            source: Source::Stored(offset),
            reason,
            attempts,
            stamp,
            delay: Delay::default(),
            annotations: self.queue.annotations(offset).map(Arc::new),
            copy: Arc::default(),
        };
        let size = message.as_ref().map_or(0, Body::size);
        let is_discarded =
            self.is_resuming && self.queue.has_copy(DISCARDED, offset) && !is_planted(Bug::DiscardedLetterMoved);
        let revision = self.service.router.image().revision();
        let has_record = message.is_some();
        let missing = match message {
            Some(message) if !is_discarded => self.route(message, letter).await?,
            _ => None,
        };
        self.forget(offset);
        let routed = Routed { at, missing_copies: missing.unwrap_or(0), is_stored: false, size };
        Arc::make_mut(&mut self.routed).insert(offset, routed);
        match missing {
            Some(1..) => {}
            Some(0) => self.finished.push(offset),
            None if is_discarded || (!has_record && self.rule.is_durable()) => {
                self.discarded.0.insert(offset, size);
            }
            None => self.note_unrouted(offset, routed, revision),
        }
        Ok(size)
    }

    /// Returns whether letters without a route stay. That depends on the policies, which are too costly to match for each.
    fn waits_for_route(&mut self) -> bool {
        let image = self.service.router.image();
        if let Some((revision, waits)) = self.known_wait
            && revision == image.revision()
        {
            return waits;
        }
        let waits = waits_for(Cause::NoRoute, self.rule.reader(&image));
        self.known_wait = Some((image.revision(), waits));
        waits
    }

    /// Decides about a dead message that no target has taken, and for which none is left.
    fn note_unrouted(&mut self, offset: Offset, Routed { at, size, .. }: Routed, routed_at: Option<LogIndex>) {
        if self.waits_for_route() && !is_planted(Bug::UnroutedLetterDiscarded) {
            if !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!(
                    queue = self.rule.source_name(),
                    "dead letters stay in their queue until its dead-letter exchange has a route for them"
                );
            }
            self.waiting.add(offset, size, routed_at);
        } else if self.rule.is_durable() {
            self.discarded.0.insert(offset, size);
            self.copied.entry(DISCARDED).or_default().push((offset, at));
        } else {
            self.finished.push(offset);
        }
    }

    /// Has the messages that wait for a route found again, if there may be one now, or an operator has taken some.
    fn review_waiting(&mut self) {
        let has_fewer = self.queue.dead_count() + self.dropping.as_ref().map_or(0, |(_, offsets)| offsets.len())
            < self.routed.len();
        if has_fewer || self.waiting.may_have_route(self.service.router.image().revision()) {
            std::mem::take(&mut self.waiting).offsets.into_iter().for_each(|offset| self.forget(offset));
            self.is_resuming = true;
            self.search_from = Some(Offset::ZERO);
        }
    }

    fn forget(&mut self, offset: Offset) {
        self.discarded.0.remove(&offset);
        self.waiting.offsets.remove(&offset);
        Arc::make_mut(&mut self.routed).remove(&offset);
    }

    /// Adds a letter to the backlogs of the targets that lack it, and returns their number; `None` if it has no route.
    async fn route(&mut self, message: Body, mut letter: Letter) -> Result<Option<usize>> {
        let mut addresses = self.rule.route(&self.service, message, &mut letter).await?;
        let has_route = !addresses.is_empty();
        if let (true, Source::Stored(offset)) = (self.is_resuming, &letter.source) {
            addresses.retain(|address| !self.queue.has_copy(target_of(*address), *offset));
        }
        for address in &addresses {
            self.backlogs
                .entry(*address)
                .or_insert_with(|| Backlog::new(&self.service, self.rule.clone(), *address, self.is_resuming))
                .push(letter.clone());
        }
        Ok(has_route.then_some(addresses.len()))
    }

    fn note_end(&mut self, address: Address, Ended { letter, is_stored }: &Ended) {
        let Some((offset, routed)) = self.routed_as(letter) else { return };
        routed.missing_copies = routed.missing_copies.saturating_sub(1);
        routed.is_stored |= is_stored;
        match *routed {
            Routed { missing_copies: 0, is_stored: true, .. } => self.finished.push(offset),
            routed @ Routed { missing_copies: 0, .. } => self.note_unrouted(offset, routed, None),
            Routed { at, .. } if *is_stored => self.copied.entry(target_of(address)).or_default().push((offset, at)),
            Routed { .. } => {}
        }
    }

    /// Returns the dead message of a letter, unless it has died again since.
    fn routed_as(&mut self, letter: &Letter) -> Option<(Offset, &mut Routed)> {
        let Source::Stored(offset) = letter.source else { return None };
        Some((offset, Arc::make_mut(&mut self.routed).get_mut(&offset).filter(|it| it.at == letter.stamp.since)?))
    }
}

/// Returns the number under which the copies for a target are stored.
fn target_of(address: Address) -> u64 {
    match address {
        Address::Queue { id, .. } | Address::Replies { id, .. } => folded(id.to_bytes()),
        Address::Partition { id } => folded(id.topic.to_bytes()),
    }
}

pub(crate) fn death_of((offset, entry): (Offset, &Entry)) -> Option<Death> {
    let EntryState::Dead { cause, at } = entry.state else { return None };
    let is_over_length = entry.journal.last().is_some_and(|attempt| attempt.reason.as_str() == OVER_LENGTH);
    let reason = match cause {
        DeathCause::Expired => DeathReason::Expired,
        DeathCause::AttemptsSpent => DeathReason::DeliveryLimit,
        DeathCause::Rejected if is_over_length => DeathReason::MaxLength,
        DeathCause::Rejected => DeathReason::Rejected,
    };
    Some(Death { offset, reason, attempts: entry.attempts, at })
}
