//! The one mover of dead letters, to an exchange or to a dead-letter queue.
//!
//! Invariant: a dead message is dropped only after every queue that it is routed to has stored it. A failure in between
//! repeats the move with the same stamps. Of the messages without a route, a durable queue keeps the newest as
//! ordinary dead letters.
//!
//! Each target has a backlog of its own, so one that is full or away delays no other.

mod backlog;
mod rule;
mod task;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use highwater_groups::queue::{DeathCause, Entry, EntryState};
use highwater_routing::message::{DeathReason, Message};
use highwater_runtime::admission::ByteBudget;
use highwater_types::{FeatureLevel, Holes, Offset, Timestamp};

use self::backlog::{Backlog, Letter, Source};
pub(crate) use self::rule::Rule;
pub(crate) use self::task::Movers;
use super::local::from;
use super::{Body, Delay, Download, LocalQueue, Pending, Records};
use crate::Result;
use crate::messaging::folded;
use crate::messaging::protocol::{Address, Stamp};
use crate::service::Service;

/// The reason in the history of a message that made room for a newer one. It is stored, and must not change.
pub(crate) const OVER_LENGTH: &str = "the queue exceeded its length limit";
/// The most messages and bytes that are routed or sent at once.
const MOVED_MAX: (usize, usize) = (1_000, 2 << 20);
/// The most messages and bytes that are kept. Retention can copy so much out of the log, so they do not hold its segments.
const KEPT_MAX: (usize, usize) = (1_000, 8 << 20);

struct Death {
    offset: Offset,
    reason: DeathReason,
    attempts: u32,
    at: Timestamp,
}

/// A dead message that is routed.
#[derive(Clone, Copy)]
struct Routed {
    /// Tells the deaths of a message that was redriven apart.
    at: Timestamp,
    missing_copies: usize,
}

pub(crate) struct Mover {
    service: Service,
    queue: LocalQueue,
    rule: Rule,
    records: Records,
    /// Set by the owner when messages have died.
    pub(crate) has_deaths: bool,
    /// Shared only while the engine is inspected.
    routed: Arc<BTreeMap<Offset, Routed>>,
    /// The sizes of those without a target.
    kept: BTreeMap<Offset, usize>,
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
}

impl Mover {
    pub(crate) fn new(service: Service, queue: LocalQueue, rule: Rule) -> Self {
        let (records, routed, kept, backlogs, search_from, download, finished, dropping) = Default::default();
        Self {
            service,
            queue,
            rule,
            records,
            has_deaths: true,
            routed,
            kept,
            backlogs,
            search_from,
            download,
            finished,
            dropping,
            copied: BTreeMap::new(),
            is_resuming: true,
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.has_deaths
            || self.search_from.is_some()
            || !self.backlogs.is_empty()
            || !self.finished.is_empty()
            || self.dropping.is_some()
    }

    pub(crate) fn has_backlog(&self) -> bool {
        !self.backlogs.is_empty()
    }

    /// Returns the dead messages that a target holds up, in order. For clients they are still in this queue, unlike those
    /// that are on their way.
    pub(crate) fn stalled(&self) -> Vec<Offset> {
        let now = self.service.clock.instant();
        let offset_of = |letter: &Letter| match letter.source {
            Source::Stored(offset) => (self.routed.get(&offset)?.at == letter.stamp.since).then_some(offset),
            Source::Refused { .. } => None,
        };
        let mut offsets: Vec<_> = self.backlogs.values().flat_map(|it| it.stalled(now)).filter_map(offset_of).collect();
        offsets.sort_unstable();
        offsets.dedup();
        offsets
    }

    /// Returns whether some of them may not have been found yet.
    pub(crate) fn is_counting(&self) -> bool {
        self.is_resuming && self.queue.dead_count() > 0
    }

    /// Returns whether some of them are on their way, so that a purge could not keep them from arriving.
    pub(crate) fn is_retrying(&self) -> bool {
        self.backlogs.values().any(Backlog::is_retrying)
    }

    /// Drops these messages, and returns their number.
    pub(crate) async fn purge(&mut self) -> Result<u64> {
        let stalled = self.stalled();
        for offsets in stalled.chunks(MOVED_MAX.0) {
            self.queue.drop_dead(offsets).await?.await?;
            let routed = Arc::make_mut(&mut self.routed);
            offsets.iter().for_each(|offset| _ = routed.remove(offset));
        }
        Ok(stalled.len() as u64)
    }

    /// Returns whether messages are dead, or about to be, that may still have to reach a target.
    pub(crate) async fn are_owed(&mut self) -> Result<bool> {
        let routed = Arc::clone(&self.routed);
        let has_more = self.queue.inspect(move |leases, queue, context| {
            queue.dead(from(Offset::ZERO)).any(|(offset, _)| !routed.contains_key(&offset))
                || leases.stats(queue, context, &Holes::default()).settling > 0
                || leases.next_deadline(queue, context).is_some_and(|due| due <= context.now)
        });
        Ok(self.has_backlog() || has_more.await?)
    }

    /// Dead-letters a message that was never stored, if the node has the memory. Its publisher is told of the refusal.
    pub(crate) fn add_refused(&mut self, message: &Arc<Message>, memory: &ByteBudget) {
        if let Some(permit) = memory.try_acquire(message.size()) {
            let clock = &self.service.clock;
            let stamp = Stamp { id: clock.unique_id().as_u64_pair(), since: clock.now(), is_repeated: false };
            let source = Source::Refused { message: Arc::clone(message), _permit: Arc::new(permit) };
            self.route(
                Body::Memory(Arc::clone(message)),
                Letter { source, attempts: 0, reason: DeathReason::MaxLength, stamp, delay: Delay::default() },
            );
        }
    }

    /// Is ready when there may be a next step.
    pub(crate) fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.download.take_if(|download| download.as_mut().poll(context).is_ready());
        let mut has_step = self.search_from.is_some() && self.download.is_none();
        if let Some((pending, offsets)) = &mut self.dropping
            && pending.as_mut().poll(context)?.is_ready()
        {
            let routed = Arc::make_mut(&mut self.routed);
            offsets.iter().for_each(|offset| _ = routed.remove(offset));
            (self.dropping, has_step) = (None, true);
        }
        let mut copies = Vec::new();
        for (address, backlog) in &mut self.backlogs {
            let mut stored = Vec::new();
            has_step |= backlog.poll_idle(context, &mut stored).is_ready();
            copies.extend(stored.into_iter().map(|letter| (*address, letter)));
        }
        copies.iter().for_each(|(address, letter)| self.note_copy(*address, letter));
        if has_step || !copies.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Begins the next steps, if there are any.
    pub(crate) async fn advance(&mut self) -> Result<()> {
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
        if let Some(start) = self.search_from.filter(|_| self.download.is_none()) {
            // The first message of a FIFO group may have died behind the search, together with later ones before it.
            self.search_from = self.route_some(if self.rule.is_fifo() { Offset::ZERO } else { start }).await?;
            self.is_resuming &= self.search_from.is_some();
            let evicted = self.evict();
            self.finished.extend(evicted);
        }
        if self.dropping.is_none() && !self.finished.is_empty() {
            let offsets: Vec<Offset> = self.finished.drain(..self.finished.len().min(MOVED_MAX.0)).collect();
            self.dropping = Some((self.queue.drop_dead(&offsets).await?, offsets));
        }
        for (target, deaths) in std::mem::take(&mut self.copied) {
            if self.rule.is_durable() && self.service.router.image().feature_level() >= FeatureLevel::FOURTEEN {
                self.queue.note_copies(target, deaths).await?;
            }
        }
        self.backlogs.retain(|_, backlog| !backlog.is_empty());
        let (bytes_max, mut revived) = (MOVED_MAX.1 / self.backlogs.len().max(1), Vec::new());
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

    /// Routes the first new dead messages from an offset on, and returns where to go on.
    async fn route_some(&mut self, start: Offset) -> Result<Option<Offset>> {
        let (routed, mut revived): (_, Vec<Offset>) = (Arc::clone(&self.routed), self.kept.keys().copied().collect());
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
        let ((new, revived), mut bytes) = (changes.await?, 0);
        for offset in revived {
            self.kept.remove(&offset);
            Arc::make_mut(&mut self.routed).remove(&offset);
        }
        for (count, death) in new.into_iter().enumerate() {
            if count == MOVED_MAX.0 || bytes >= MOVED_MAX.1 {
                return Ok(Some(death.offset));
            }
            match self.records.read(&self.queue, death.offset, &[]).await {
                Ok(message) => bytes += self.add(&death, message),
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
    fn add(&mut self, &Death { offset, reason, attempts, at }: &Death, message: Option<Body>) -> usize {
        let sender = self.rule.sender() ^ at.as_ms().cast_unsigned();
        let stamp = Stamp { id: (sender, offset.get()), since: at, is_repeated: self.is_resuming };
        let letter = Letter { source: Source::Stored(offset), reason, attempts, stamp, delay: Delay::default() };
        let (size, missing) = message.map(|message| (message.size(), self.route(message, letter))).unwrap_or_default();
        Arc::make_mut(&mut self.routed).insert(offset, Routed { at, missing_copies: missing.unwrap_or(0) });
        match missing {
            Some(1..) => {}
            None if self.rule.is_durable() => drop(self.kept.insert(offset, size)),
            _ => self.finished.push(offset),
        }
        size
    }

    /// Adds a letter to the backlogs of the targets that lack it, and returns their number; `None` if it has no route.
    fn route(&mut self, message: Body, mut letter: Letter) -> Option<usize> {
        let mut addresses = self.rule.route(&self.service.router.image(), message, &mut letter);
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
        has_route.then_some(addresses.len())
    }

    fn note_copy(&mut self, address: Address, letter: &Letter) {
        let Some((offset, routed)) = self.routed_as(letter) else { return };
        routed.missing_copies = routed.missing_copies.saturating_sub(1);
        if routed.missing_copies == 0 {
            self.finished.push(offset);
        } else {
            self.copied.entry(target_of(address)).or_default().push((offset, letter.stamp.since));
        }
    }

    /// Returns the dead message of a letter, unless it has died again since.
    fn routed_as(&mut self, letter: &Letter) -> Option<(Offset, &mut Routed)> {
        let Source::Stored(offset) = letter.source else { return None };
        Some((offset, Arc::make_mut(&mut self.routed).get_mut(&offset).filter(|it| it.at == letter.stamp.since)?))
    }

    /// Returns the oldest kept messages that are over the limits.
    fn evict(&mut self) -> Vec<Offset> {
        let (mut bytes, mut evicted) = (self.kept.values().sum::<usize>(), Vec::new());
        while (self.kept.len() > KEPT_MAX.0 || bytes > KEPT_MAX.1)
            && let Some((offset, size)) = self.kept.pop_first()
        {
            bytes -= size;
            evicted.push(offset);
        }
        evicted
    }
}

/// Returns the number under which the copies for a target are stored.
fn target_of(address: Address) -> u64 {
    match address {
        Address::Queue { id } | Address::Replies { id, .. } => folded(id.to_bytes()),
        Address::Partition { id } => folded(id.topic.to_bytes()),
    }
}

fn death_of((offset, entry): (Offset, &Entry)) -> Option<Death> {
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
