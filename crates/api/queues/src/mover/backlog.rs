//! The dead letters that one target has yet to store, in order. They are read again for each attempt, so a target that
//! takes none costs little memory.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_api_core::{Result, locked};
use highwater_api_relay::links::Links;
use highwater_api_relay::protocol::{Address, Stamp, Stored};
use highwater_api_relay::router::Delay;
use highwater_routing::message::{DeathReason, Message};
use highwater_routing::table::Table;
use highwater_runtime::Backoff;
use highwater_runtime::admission::BytePermit;
use highwater_types::Offset;
use tokio::time::Instant;

use super::{MOVED_MAX, Rule, death_of};
use crate::{Body, LocalQueue, QueueService, Records};

const BACKOFF: Backoff = Backoff::from_millis(100, 1_000);
/// The length of an attempt from which its target counts as away.
const LATE_AFTER: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Letter {
    pub(super) source: Source,
    pub(super) reason: DeathReason,
    pub(super) attempts: u32,
    pub(super) stamp: Stamp,
    pub(super) delay: Delay,
    /// What consumers have noted about the message.
    pub(super) annotations: Option<Arc<Table>>,
    /// The message that is on its way to some target, and that the others share.
    pub(super) copy: Arc<Mutex<Weak<Message>>>,
}

#[derive(Clone)]
pub(super) enum Source {
    Stored(Offset),
    /// A publication for which the queue had no room.
    Refused {
        message: Arc<Message>,
        _permit: Arc<BytePermit>,
    },
}

/// A letter that a target has stored, or has dropped because it is deleted or takes nothing any more.
pub(super) struct Ended {
    pub(super) letter: Letter,
    pub(super) is_stored: bool,
}

pub(super) struct Backlog {
    address: Address,
    rule: Rule,
    backoff: Backoff,
    letters: VecDeque<Letter>,
    /// Those that the target has refused for their size or form. They are tried in turns while no others wait.
    set_aside: VecDeque<Letter>,
    has_warned: bool,
    /// `None` while an attempt has them.
    links: Option<Links>,
    /// Returns the outcomes of the first letters.
    attempt: Option<BoxFuture<'static, (Links, Vec<Stored>)>>,
    pause: Option<BoxFuture<'static, ()>>,
    hold_up: HoldUp,
    /// The start of the last attempt.
    sent_at: Instant,
}

/// Tells the letters that a target has kept waiting from those that are just on their way.
#[derive(Default)]
struct HoldUp {
    /// True if the last attempt has left a letter. The next one then sends only that.
    lasts: bool,
    /// The number of first letters that have waited. A target with little room takes some in between, and the others
    /// still wait.
    waiting: usize,
}

impl HoldUp {
    /// Notes that some of the first letters have gone, and how many remain.
    fn note(&mut self, gone: usize, remaining: usize, lasts: bool) {
        self.waiting = if self.lasts || lasts { remaining } else { self.waiting.saturating_sub(gone) };
        self.lasts = lasts;
    }

    const fn count(&self) -> usize {
        if self.lasts { usize::MAX } else { self.waiting }
    }
}

impl Backlog {
    /// Letters that an earlier mover has left count as held up, until an attempt shows otherwise.
    pub(super) fn new(service: &QueueService, rule: Rule, address: Address, is_resumed: bool) -> Self {
        let mut links = Links::new(service, String::new());
        if let Rule::Exchange(queue, _) = &rule {
            links.on_behalf_of.clone_from(&queue.creator.0);
        }
        Self {
            address,
            rule,
            backoff: BACKOFF,
            letters: VecDeque::new(),
            set_aside: VecDeque::new(),
            has_warned: false,
            links: Some(links),
            attempt: None,
            pause: None,
            hold_up: HoldUp { lasts: is_resumed, waiting: 0 },
            sent_at: service.clock.instant(),
        }
    }

    pub(super) fn push(&mut self, letter: Letter) {
        self.letters.push_back(letter);
    }

    pub(super) fn len(&self) -> usize {
        self.letters.len() + self.set_aside.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.letters.is_empty() && self.set_aside.is_empty()
    }

    /// Returns the letters that wait because their target does not take them.
    pub(super) fn stalled(&self, now: Instant) -> impl Iterator<Item = &Letter> {
        let is_late = self.attempt.is_some() && self.sent_at + LATE_AFTER <= now;
        self.letters.iter().take(if is_late { usize::MAX } else { self.hold_up.count() }).chain(&self.set_aside)
    }

    /// Returns whether letters that count as waiting are being offered to the target, which may still take them.
    pub(super) const fn is_retrying(&self) -> bool {
        self.attempt.is_some() && self.hold_up.count() > 0
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.attempt.is_none() && self.pause.is_none()
    }

    /// Moves the letters that the target has stored or dropped to `ended`. Is ready when another attempt can begin.
    pub(super) fn poll_idle(&mut self, context: &mut Context<'_>, ended: &mut Vec<Ended>) -> Poll<()> {
        if let Some(attempt) = &mut self.attempt {
            let (links, outcomes) = ready!(attempt.poll_unpin(context));
            (self.links, self.attempt) = (Some(links), None);
            self.note(outcomes, ended);
        }
        self.pause.take_if(|pause| pause.poll_unpin(context).is_ready());
        if self.is_idle() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn note(&mut self, outcomes: Vec<Stored>, ended: &mut Vec<Ended>) {
        let mut left = Vec::new();
        let aside_before = self.set_aside.len();
        let sent = outcomes.len();
        for (mut letter, outcome) in self.letters.drain(..outcomes.len()).zip(outcomes) {
            if let Stored::Failed { reason, .. } = &outcome {
                letter.stamp.is_repeated = true;
                if !std::mem::replace(&mut self.has_warned, true) {
                    tracing::warn!(?reason, "dead letters stay in their queue until their destination takes them");
                }
            }
            match outcome {
                Stored::Yes {} => ended.push(Ended { letter, is_stored: true }),
                Stored::Gone {} => ended.push(Ended { letter, is_stored: false }),
                Stored::Failed { is_of_message: true, .. } => self.set_aside.push_back(letter),
                _ => left.push(letter),
            }
        }
        self.hold_up.note(sent - left.len(), self.letters.len() + left.len(), !left.is_empty());
        if self.hold_up.lasts || (self.set_aside.len() > aside_before && self.letters.is_empty()) {
            self.pause = Some(tokio::time::sleep(self.backoff.next_pause()).boxed());
        } else if self.set_aside.is_empty() {
            self.backoff = BACKOFF;
        }
        left.into_iter().rev().for_each(|letter| self.letters.push_front(letter));
    }

    /// Begins an attempt with the first letters. Returns those among them that an operator has redriven or dropped meanwhile.
    pub(super) async fn send(
        &mut self,
        queue: &LocalQueue,
        records: &mut Records,
        bytes_max: usize,
    ) -> Result<Vec<Letter>> {
        if self.letters.is_empty() {
            self.letters.extend(self.set_aside.pop_front());
        }
        let first: Vec<Letter> =
            self.letters.drain(..self.letters.len().min(if self.hold_up.lasts { 1 } else { MOVED_MAX.0 })).collect();
        let sorted = queue.inspect(|_, queue, _| {
            first.into_iter().partition(|letter| match letter.source {
                Source::Stored(offset) => queue
                    .entry(offset)
                    .and_then(|entry| death_of((offset, entry)))
                    .is_some_and(|it| it.at == letter.stamp.since),
                Source::Refused { .. } => true,
            })
        });
        let (mut dead, mut gone): (Vec<Letter>, Vec<Letter>) = sorted.await?;
        let mut copies = Vec::new();
        let mut bytes = 0;
        while let Some(letter) = dead.get(copies.len()).filter(|_| bytes <= bytes_max) {
            let Poll::Ready(message) = self.copy_for(queue, records, letter).await? else { break };
            let Some(message) = message else {
                gone.push(dead.remove(copies.len()));
                continue;
            };
            bytes += message.size();
            copies.push((letter.clone(), message));
        }
        dead.into_iter().rev().for_each(|letter| self.letters.push_front(letter));
        if !gone.is_empty() {
            // It does not take a round for each of many that are gone.
            self.hold_up.note(gone.len(), self.letters.len(), false);
        }
        if let Some(links) = self.links.take_if(|_| !copies.is_empty()) {
            self.sent_at = links.service().clock.instant();
            self.attempt = Some(self.rule.store(links, self.address, copies, queue.confirm_leader()));
        }
        Ok(gone)
    }

    /// Returns what the target gets. The message is read only if no other target is getting it.
    async fn copy_for(
        &mut self,
        queue: &LocalQueue,
        records: &mut Records,
        letter: &Letter,
    ) -> Result<Poll<Option<Body>>> {
        let shared = locked(&letter.copy).upgrade();
        if let Some(copy) = shared {
            return Ok(Poll::Ready(Some(Body::Memory(copy))));
        }
        Ok(match self.read(queue, records, &letter.source).await? {
            Poll::Ready(Some(body)) => Poll::Ready(Some(self.rule.prepare(letter, body))),
            other => other,
        })
    }

    /// Is pending, and pauses the backlog, if the message has to come from the bucket or is damaged.
    async fn read(&mut self, queue: &LocalQueue, records: &mut Records, source: &Source) -> Result<Poll<Option<Body>>> {
        match source {
            Source::Refused { message, .. } => Ok(Poll::Ready(Some(Body::Memory(Arc::clone(message))))),
            Source::Stored(offset) => match records.read(queue, *offset, &[]).await {
                Err(error) if error.is_unreadable() => {
                    self.pause = Some(queue.download(*offset).map(drop).boxed());
                    Ok(Poll::Pending)
                }
                Ok(Some(Body::Record(record))) => Ok(Poll::Ready(Some(Body::Record(queue.stored_for_move(record))))),
                read => read.map(Poll::Ready),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_that_came_after_a_hold_up_do_not_count_as_waiting() {
        let mut hold_up = HoldUp::default();
        hold_up.note(0, 5, true);
        assert_eq!(hold_up.count(), usize::MAX, "new ones wait too");
        hold_up.note(1, 9, false);
        assert_eq!(hold_up.count(), 9);
        hold_up.note(6, 20, false);
        assert_eq!(hold_up.count(), 3);
        hold_up.note(20, 20, false);
        assert_eq!(hold_up.count(), 0);
    }
}
