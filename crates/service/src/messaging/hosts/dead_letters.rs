//! Moves the dead messages of a queue to its dead-letter exchange.
//!
//! Invariant: a dead message is dropped only after every queue that it is routed to has stored it. A failure in between
//! repeats the move with the same stamps. Of the messages without a route, a durable queue keeps the newest as
//! ordinary dead letters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::{BoxFuture, OptionFuture};
use highwater_groups::queue::{self as engine, Command, DeathCause, Entry, EntryState};
use highwater_routing::message::{DeathReason, Message};
use highwater_routing::topology::{Home, Queue, Target};
use highwater_runtime::admission::BytePermit;
use highwater_types::{Offset, OffsetRange, Timestamp};

use super::store::Store;
use crate::Result;
use crate::messaging::channel::delay_ms;
use crate::messaging::folded;
use crate::messaging::links::{Links, Report};
use crate::messaging::protocol::{Address, Publication, Stamp, Stored};
use crate::service::Service;

/// The reason in the history of a message that made room for a newer one. It is stored, and must not change.
pub(super) const OVER_LENGTH: &str = "the queue exceeded its length limit";
/// The most messages and bytes that are moved at once.
const MOVED_MAX: (usize, usize) = (1_000, 2 << 20);
/// The most messages and bytes that are kept. Retention can copy so much out of the log, so they do not hold its segments.
const KEPT_MAX: (usize, usize) = (1_000, 8 << 20);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

type Copies = Vec<(Address, Publication)>;

struct Death {
    offset: Offset,
    reason: DeathReason,
    at: Timestamp,
}

pub(super) struct DeadLetters {
    service: Service,
    queue: Arc<Queue>,
    /// The sizes of the dead messages without a route.
    kept: BTreeMap<Offset, usize>,
    /// Publications that the queue has refused, and that go to the exchange instead.
    refused: Vec<(Copies, BytePermit)>,
    /// The running move or drop. It returns the messages to drop next.
    running: Option<BoxFuture<'static, Result<Vec<Offset>>>>,
    finished: Vec<Offset>,
    /// True until the messages that were dead before this host have been seen. Their move may have begun.
    is_resuming: bool,
}

impl DeadLetters {
    pub(super) fn new(service: Service, queue: Arc<Queue>) -> Self {
        Self {
            service,
            queue,
            kept: BTreeMap::new(),
            refused: Vec::new(),
            running: None,
            finished: Vec::new(),
            is_resuming: true,
        }
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.running.is_some()
    }

    /// Dead-letters a message that was never stored, if the node has the memory. Its publisher is told of the refusal.
    pub(super) fn add_refused(&mut self, message: &Message) {
        if let Some(permit) = self.service.memory_of(&self.queue).try_acquire(message.size()) {
            let clock = &self.service.clock;
            let stamp = Stamp { id: clock.unique_id().as_u64_pair(), since: clock.now(), is_repeated: false };
            self.refused.push((self.route(message, DeathReason::MaxLength, stamp), permit));
        }
    }

    /// Is ready when the running step has ended.
    pub(super) fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        let Some(running) = &mut self.running else { return Poll::Pending };
        let finished = ready!(running.as_mut().poll(context));
        self.running = None;
        Poll::Ready(finished.map(|finished| self.finished = finished))
    }

    /// Begins the next step, if there is one.
    pub(super) async fn advance(&mut self, store: &mut Store) -> Result<()> {
        if self.is_busy() {
            return Ok(());
        }
        if !self.finished.is_empty() {
            let ranges = self.finished.drain(..).map(|offset| OffsetRange::new(offset, offset.saturating_add(1)));
            let dropped = store.send(Command::DropDead { ranges: ranges.collect() }).await?;
            self.running = Some(Box::pin(async { dropped.await.map(|()| Vec::new()) }));
        } else if std::mem::take(&mut store.news.has_deaths) || !self.refused.is_empty() {
            Box::pin(self.begin_move(store)).await?;
        }
        Ok(())
    }

    async fn begin_move(&mut self, store: &mut Store) -> Result<()> {
        let known: BTreeSet<Offset> = self.kept.keys().copied().collect();
        let (new, revived) = store.inspect(move |_, queue, _| changes(queue, &known)).await?;
        revived.iter().for_each(|offset| _ = self.kept.remove(offset));
        let is_repeated = self.is_resuming;
        self.is_resuming &= new.len() == MOVED_MAX.0;
        if new.is_empty() && self.refused.is_empty() {
            return Ok(());
        }
        // There may be more than one step takes.
        store.news.has_deaths = true;
        let (refused, permits): (Vec<Copies>, Vec<BytePermit>) = self.refused.drain(..).unzip();
        let (mut copies, mut finished, mut bytes) = (refused.concat(), Vec::new(), 0);
        let mut download = None;
        for Death { offset, reason, at } in new {
            // The time tells the deaths of a message that was redriven apart.
            let sender = folded(self.queue.id.to_bytes()) ^ at.as_ms().cast_unsigned();
            let stamp = Stamp { id: (sender, offset.get()), since: at, is_repeated };
            let message = match store.message(offset).await {
                Ok(message) => message,
                Err(error) => {
                    (download, self.is_resuming) = (Some(store.download(offset, error)?), is_repeated);
                    break;
                }
            };
            let (size, routed) =
                message.map(|message| (message.size(), self.route(&message, reason, stamp))).unwrap_or_default();
            if routed.is_empty() && matches!(self.queue.home, Home::Topic(_)) {
                self.kept.insert(offset, size);
            } else {
                copies.extend(routed);
                finished.push(offset);
            }
            bytes += size;
            if bytes >= MOVED_MAX.1 {
                self.is_resuming = is_repeated;
                break;
            }
        }
        finished.extend(self.evict());
        let links = Links::new(self.service.clone(), String::new());
        self.running = Some(Box::pin(async move {
            store_all(links, copies).await;
            drop(permits);
            OptionFuture::from(download).await;
            Ok(finished)
        }));
        Ok(())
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

    fn route(&self, message: &Message, reason: DeathReason, stamp: Stamp) -> Copies {
        let Queue { vhost, name, options, .. } = &*self.queue;
        let Some(exchange) = &options.dead_letter_exchange else { return Vec::new() };
        let (key, image) = (options.dead_letter_routing_key.as_deref(), self.service.router.image());
        let mut message = message.dead_lettered(name, reason, exchange, key, stamp.since);
        // An adopted topic may have records that were never checked, and the next queue would vouch for them.
        message.properties.user_id.take_if(|_| self.queue.is_adopted());
        let message = Arc::new(message);
        let routed = image.topology().route(vhost, exchange, &message.routing_key, message.properties.headers.as_ref());
        let Ok(routed) = routed else { return Vec::new() };
        let delay_ms = delay_ms(&routed, &message);
        let publication =
            Publication { sequence: 0, message: Arc::clone(&message), delay_ms, is_dead_letter: true, stamp };
        let cycles = |target: &Target| matches!(target, Target::Queue(queue) if message.would_cycle(&queue.name));
        let targets = routed.targets.iter().filter(|target| !cycles(target));
        targets.filter_map(|target| Some((Address::of(&image, target, &message)?, publication.clone()))).collect()
    }
}

/// Returns the first dead messages that are not known, and the known ones that are no longer dead.
fn changes(queue: &engine::Queue, known: &BTreeSet<Offset>) -> (Vec<Death>, Vec<Offset>) {
    let new = queue.dead(OffsetRange::new(Offset::ZERO, Offset::MAX)).filter(|(offset, _)| !known.contains(offset));
    let revived = known.iter().copied().filter(|offset| !queue.entry(*offset).is_some_and(Entry::is_dead));
    (new.take(MOVED_MAX.0).filter_map(death_of).collect(), revived.collect())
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

/// Publishes each copy until it is stored, or its queue is deleted.
async fn store_all(mut links: Links, copies: Copies) {
    let mut left: BTreeMap<u64, (Address, Publication)> = (0..).zip(copies).collect();
    let mut has_warned = false;
    loop {
        for (sequence, (address, publication)) in &mut left {
            links.publish(*address, Publication { sequence: *sequence, ..publication.attempt() });
        }
        links.until_stored().await;
        while let Some(Report::Stored(sequences, outcome)) = links.next_report() {
            match outcome {
                Stored::Yes {} | Stored::Gone {} => sequences.iter().for_each(|sequence| drop(left.remove(sequence))),
                Stored::Failed { reason } if !std::mem::replace(&mut has_warned, true) => {
                    tracing::warn!(?reason, "dead letters stay in their queue until their destination takes them");
                }
                Stored::Failed { .. } | Stored::Full {} => {}
            }
        }
        if left.is_empty() {
            return;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
