//! The dead letters that one target has yet to store, in order. They are read again for each attempt, so a target that
//! takes none costs little memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_routing::message::{DeathReason, Message};
use highwater_routing::topology::Queue;
use highwater_runtime::admission::BytePermit;
use highwater_types::Offset;

use super::{MOVED_MAX, death_of};
use crate::messaging::hosts::store::{Pending, Store};
use crate::messaging::links::{Links, Report};
use crate::messaging::protocol::{Address, Publication, Stamp, Stored};
use crate::{Result, Service};

const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Letter {
    pub(super) source: Source,
    pub(super) reason: DeathReason,
    pub(super) stamp: Stamp,
    pub(super) delay_ms: u64,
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

impl Letter {
    /// Returns what the targets get for a message of a queue.
    pub(super) fn copy_of(&self, message: &Message, queue: &Queue) -> Message {
        let exchange = queue.options.dead_letter_exchange.as_deref().unwrap_or_default();
        let key = queue.options.dead_letter_routing_key.as_deref();
        let mut copy = message.dead_lettered(&queue.name, self.reason, exchange, key, self.stamp.since);
        // An adopted topic may have records that were never checked, and the next queue would vouch for them.
        copy.properties.user_id.take_if(|_| queue.is_adopted());
        copy
    }
}

pub(super) struct Backlog {
    address: Address,
    letters: VecDeque<Letter>,
    /// `None` while an attempt has them.
    links: Option<Links>,
    /// Returns the outcomes of the first letters.
    attempt: Option<BoxFuture<'static, (Links, Vec<Stored>)>>,
    pause: Option<BoxFuture<'static, ()>>,
    /// True if the last attempt has left a letter. The next one then sends only that.
    is_held_up: bool,
}

impl Backlog {
    pub(super) fn new(service: &Service, address: Address) -> Self {
        let links = Some(Links::new(service.clone(), String::new()));
        Self { address, letters: VecDeque::new(), links, attempt: None, pause: None, is_held_up: false }
    }

    pub(super) fn push(&mut self, letter: Letter) {
        self.letters.push_back(letter);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.letters.is_empty()
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.attempt.is_none() && self.pause.is_none()
    }

    /// Moves the letters that the target has taken to `stored`. Is ready when another attempt can begin.
    pub(super) fn poll_idle(&mut self, context: &mut Context<'_>, stored: &mut Vec<Letter>) -> Poll<()> {
        if let Some(attempt) = &mut self.attempt {
            let (links, outcomes) = ready!(attempt.poll_unpin(context));
            (self.links, self.attempt) = (Some(links), None);
            self.note(outcomes, stored);
        }
        self.pause.take_if(|pause| pause.poll_unpin(context).is_ready());
        if self.is_idle() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn note(&mut self, outcomes: Vec<Stored>, stored: &mut Vec<Letter>) {
        let mut left = Vec::new();
        for (mut letter, outcome) in self.letters.drain(..outcomes.len()).zip(outcomes) {
            if let Stored::Failed { reason } = &outcome {
                letter.stamp.is_repeated = true;
                if !self.is_held_up && left.is_empty() {
                    tracing::warn!(?reason, "dead letters stay in their queue until their destination takes them");
                }
            }
            if matches!(outcome, Stored::Yes {} | Stored::Gone {}) { stored.push(letter) } else { left.push(letter) }
        }
        self.is_held_up = !left.is_empty();
        self.pause = self.is_held_up.then(|| tokio::time::sleep(RETRY_PAUSE).boxed());
        left.into_iter().rev().for_each(|letter| self.letters.push_front(letter));
    }

    /// Begins an attempt with the first letters. Returns those among them that an operator has redriven or dropped meanwhile.
    pub(super) async fn send(&mut self, store: &mut Store, queue: &Queue, bytes_max: usize) -> Result<Vec<Letter>> {
        let first: Vec<Letter> =
            self.letters.drain(..self.letters.len().min(if self.is_held_up { 1 } else { MOVED_MAX.0 })).collect();
        let sorted = store.inspect(|_, queue, _| {
            first.into_iter().partition(|letter| match letter.source {
                Source::Stored(offset) => queue
                    .entry(offset)
                    .and_then(|entry| death_of((offset, entry)))
                    .is_some_and(|it| it.at == letter.stamp.since),
                Source::Refused { .. } => true,
            })
        });
        let (mut dead, mut gone): (Vec<Letter>, Vec<Letter>) = sorted.await?;
        // It does not take a round for each of many that are gone.
        self.is_held_up &= gone.is_empty();
        let (mut copies, mut bytes) = (Vec::new(), 0);
        while let Some(letter) = dead.get(copies.len()).filter(|_| bytes <= bytes_max) {
            let Poll::Ready(message) = self.read(store, &letter.source).await? else { break };
            let Some(message) = message.map(|message| Arc::new(letter.copy_of(&message, queue))) else {
                gone.push(dead.remove(copies.len()));
                continue;
            };
            bytes += message.size();
            let (sequence, Letter { delay_ms, stamp, .. }) = (copies.len() as u64, letter);
            copies.push(Publication { sequence, message, delay_ms: *delay_ms, is_dead_letter: true, stamp: *stamp });
        }
        dead.into_iter().rev().for_each(|letter| self.letters.push_front(letter));
        if let Some(links) = self.links.take_if(|_| !copies.is_empty()) {
            self.attempt = Some(Box::pin(publish(links, self.address, copies, store.confirm_leader())));
        }
        Ok(gone)
    }

    /// Is pending, and pauses the backlog, if the message has to come from the bucket.
    async fn read(&mut self, store: &mut Store, source: &Source) -> Result<Poll<Option<Arc<Message>>>> {
        match source {
            Source::Refused { message, .. } => Ok(Poll::Ready(Some(Arc::clone(message)))),
            Source::Stored(offset) => store.message(*offset).await.map(Poll::Ready).or_else(|error| {
                self.pause = Some(store.download(*offset, error)?.map(drop).boxed());
                Ok(Poll::Pending)
            }),
        }
    }
}

/// Publishes each copy once, and returns the outcomes in order.
async fn publish(mut links: Links, address: Address, copies: Vec<Publication>, leads: Pending) -> (Links, Vec<Stored>) {
    // In this order, so that the copies of a successor can only have gone to the same host, which then expects these.
    let is_first = links.open(address).await && leads.await.is_ok();
    let mut outcomes = vec![Stored::Failed { reason: "the destination does not answer".to_owned() }; copies.len()];
    for mut copy in copies {
        copy.stamp.is_repeated |= !is_first;
        links.publish(address, copy);
    }
    links.until_stored().await;
    while let Some(report) = links.next_report() {
        let Report::Stored(sequences, outcome) = report else { continue };
        for sequence in sequences {
            if let Some(place) = usize::try_from(sequence).ok().and_then(|index| outcomes.get_mut(index)) {
                place.clone_from(&outcome);
            }
        }
    }
    (links, outcomes)
}
