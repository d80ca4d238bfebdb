//! Moves the dead messages of a queue to its dead-letter exchange.
//!
//! Invariant: a dead message is dropped only after every queue that it is routed to has stored it. A failure in between
//! repeats the move with the same stamps. Of the messages without a route, a durable queue keeps the newest as
//! ordinary dead letters.
//!
//! Each target has a backlog of its own, so one that is full or away delays no other.

mod backlog;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use highwater_groups::queue::{Command, DeathCause, Entry, EntryState};
use highwater_routing::message::{DeathReason, Message};
use highwater_routing::topology::{Home, Queue, Target};
use highwater_types::{Holes, Offset, OffsetRange, Timestamp};

use self::backlog::{Backlog, Letter, Source};
use super::store::{Download, Pending, Store};
use crate::Result;
use crate::messaging::channel::delay_ms;
use crate::messaging::folded;
use crate::messaging::protocol::{Address, Stamp};
use crate::service::Service;

/// The reason in the history of a message that made room for a newer one. It is stored, and must not change.
pub(super) const OVER_LENGTH: &str = "the queue exceeded its length limit";
/// The most messages and bytes that are routed or sent at once.
const MOVED_MAX: (usize, usize) = (1_000, 2 << 20);
/// The most messages and bytes that are kept. Retention can copy so much out of the log, so they do not hold its segments.
const KEPT_MAX: (usize, usize) = (1_000, 8 << 20);

struct Death {
    offset: Offset,
    reason: DeathReason,
    at: Timestamp,
}

/// A dead message that is routed.
#[derive(Clone, Copy)]
struct Routed {
    /// Tells the deaths of a message that was redriven apart.
    at: Timestamp,
    missing_copies: usize,
}

pub(super) struct DeadLetters {
    service: Service,
    queue: Arc<Queue>,
    /// Shared only while the engine is inspected.
    routed: Arc<BTreeMap<Offset, Routed>>,
    /// The sizes of those without a target.
    kept: BTreeMap<Offset, usize>,
    backlogs: BTreeMap<Address, Backlog>,
    /// Where the search for new dead messages goes on, if one runs.
    search_from: Option<Offset>,
    /// What that search waits for.
    download: Option<Download>,
    /// The messages to drop next.
    finished: Vec<Offset>,
    dropping: Option<(Pending, Vec<Offset>)>,
    /// True until the messages that were dead before this host have been seen. Their move may have begun.
    is_resuming: bool,
}

impl DeadLetters {
    pub(super) fn new(service: Service, queue: Arc<Queue>) -> Self {
        let (routed, kept, backlogs, search_from, download, finished, dropping) = Default::default();
        Self { service, queue, routed, kept, backlogs, search_from, download, finished, dropping, is_resuming: true }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.search_from.is_some() || !self.backlogs.is_empty() || !self.finished.is_empty() || self.dropping.is_some()
    }

    /// Returns whether messages are dead, or about to be, that may still have to reach a target.
    pub(super) async fn are_owed(&mut self, store: &mut Store) -> Result<bool> {
        let routed = Arc::clone(&self.routed);
        let has_more = store.inspect(move |leases, queue, context| {
            queue.dead(from(Offset::ZERO)).any(|(offset, _)| !routed.contains_key(&offset))
                || leases.stats(queue, context, &Holes::default()).settling > 0
                || leases.next_deadline(queue, context).is_some_and(|due| due <= context.now)
        });
        Ok(!self.backlogs.is_empty() || has_more.await?)
    }

    /// Dead-letters a message that was never stored, if the node has the memory. Its publisher is told of the refusal.
    pub(super) fn add_refused(&mut self, message: &Arc<Message>) {
        if let Some(permit) = self.service.memory_of(&self.queue).try_acquire(message.size()) {
            let clock = &self.service.clock;
            let stamp = Stamp { id: clock.unique_id().as_u64_pair(), since: clock.now(), is_repeated: false };
            let source = Source::Refused { message: Arc::clone(message), _permit: Arc::new(permit) };
            self.route(message, Letter { source, reason: DeathReason::MaxLength, stamp, delay_ms: 0 });
        }
    }

    /// Is ready when there may be a next step.
    pub(super) fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        self.download.take_if(|download| download.as_mut().poll(context).is_ready());
        let mut has_step = self.search_from.is_some() && self.download.is_none();
        if let Some((pending, offsets)) = &mut self.dropping
            && pending.as_mut().poll(context)?.is_ready()
        {
            let routed = Arc::make_mut(&mut self.routed);
            offsets.iter().for_each(|offset| _ = routed.remove(offset));
            (self.dropping, has_step) = (None, true);
        }
        let mut stored = Vec::new();
        for backlog in self.backlogs.values_mut() {
            has_step |= backlog.poll_idle(context, &mut stored).is_ready();
        }
        stored.iter().for_each(|letter| self.note_copy(letter));
        if has_step || !stored.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Begins the next steps, if there are any.
    pub(super) async fn advance(&mut self, store: &mut Store) -> Result<()> {
        if self.is_busy() {
            Box::pin(self.take_steps(store)).await?;
        }
        if self.search_from.is_none() && std::mem::take(&mut store.news.has_deaths) {
            self.search_from = Some(Offset::ZERO);
        }
        Ok(())
    }

    async fn take_steps(&mut self, store: &mut Store) -> Result<()> {
        if let Some(start) = self.search_from.filter(|_| self.download.is_none()) {
            self.search_from = self.route_some(store, start).await?;
            self.is_resuming &= self.search_from.is_some();
            let evicted = self.evict();
            self.finished.extend(evicted);
        }
        if self.dropping.is_none() && !self.finished.is_empty() {
            let offsets: Vec<Offset> = self.finished.drain(..self.finished.len().min(MOVED_MAX.0)).collect();
            let ranges = offsets.iter().map(|offset| OffsetRange::new(*offset, offset.saturating_add(1))).collect();
            self.dropping = Some((store.send(Command::DropDead { ranges }).await?, offsets));
        }
        self.backlogs.retain(|_, backlog| !backlog.is_empty());
        let (bytes_max, mut revived) = (MOVED_MAX.1 / self.backlogs.len().max(1), Vec::new());
        for backlog in self.backlogs.values_mut().filter(|backlog| backlog.is_idle()) {
            revived.extend(backlog.send(store, &self.queue, bytes_max).await?);
        }
        for letter in revived {
            if let Some((offset, _)) = self.routed_as(&letter) {
                Arc::make_mut(&mut self.routed).remove(&offset);
            }
        }
        Ok(())
    }

    /// Routes the first new dead messages from an offset on, and returns where to go on.
    async fn route_some(&mut self, store: &mut Store, start: Offset) -> Result<Option<Offset>> {
        let (routed, mut revived): (_, Vec<Offset>) = (Arc::clone(&self.routed), self.kept.keys().copied().collect());
        let changes = store.inspect(move |_, queue, _| {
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
            match store.message(death.offset).await {
                Ok(message) => bytes += self.add(&death, message.as_deref()),
                Err(error) => {
                    self.download = Some(store.download(death.offset, error)?);
                    return Ok(Some(death.offset));
                }
            }
        }
        Ok(None)
    }

    /// Routes a dead message, and returns its size.
    fn add(&mut self, &Death { offset, reason, at }: &Death, message: Option<&Message>) -> usize {
        let sender = folded(self.queue.id.to_bytes()) ^ at.as_ms().cast_unsigned();
        let stamp = Stamp { id: (sender, offset.get()), since: at, is_repeated: self.is_resuming };
        let letter = Letter { source: Source::Stored(offset), reason, stamp, delay_ms: 0 };
        let (size, missing_copies) =
            message.map(|message| (message.size(), self.route(message, letter))).unwrap_or_default();
        Arc::make_mut(&mut self.routed).insert(offset, Routed { at, missing_copies });
        match self.queue.home {
            _ if missing_copies > 0 => {}
            Home::Topic(_) => drop(self.kept.insert(offset, size)),
            Home::Memory { .. } => self.finished.push(offset),
        }
        size
    }

    /// Adds a letter to the backlogs of its targets, and returns their number.
    fn route(&mut self, message: &Message, mut letter: Letter) -> usize {
        let Some(exchange) = &self.queue.options.dead_letter_exchange else { return 0 };
        let (message, image) = (letter.copy_of(message, &self.queue), self.service.router.image());
        let headers = message.properties.headers.as_ref();
        let Ok(routed) = image.topology().route(&self.queue.vhost, exchange, &message.routing_key, headers) else {
            return 0;
        };
        letter.delay_ms = delay_ms(&routed, &message);
        let cycles = |target: &Target| matches!(target, Target::Queue(queue) if message.would_cycle(&queue.name));
        let targets = routed.targets.iter().filter(|target| !cycles(target));
        let addresses: Vec<Address> = targets.filter_map(|target| Address::of(&image, target, &message)).collect();
        for address in &addresses {
            self.backlogs.entry(*address).or_insert_with(|| Backlog::new(&self.service, *address)).push(letter.clone());
        }
        addresses.len()
    }

    fn note_copy(&mut self, letter: &Letter) {
        let Some((offset, routed)) = self.routed_as(letter) else { return };
        routed.missing_copies = routed.missing_copies.saturating_sub(1);
        if routed.missing_copies == 0 {
            self.finished.push(offset);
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

fn from(start: Offset) -> OffsetRange {
    OffsetRange::new(start, Offset::MAX)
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
    Some(Death { offset, reason, at })
}
