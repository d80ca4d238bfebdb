//! The publications that wait at a host until their queue has room, in the order of their arrival.
//!
//! Their channels hold the permits for them, and publish nothing more once they are told. A link repeats them to its next
//! host, so those of a link that has left are dropped.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use highwater_api_relay::protocol::{LinkId, Notice};
use tokio::time::{Sleep, sleep};

use super::attached::Attached;
use super::writer::Incoming;

/// The pause between two checks for room.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct HeldBack {
    /// What publishers are told.
    pub(super) reason: String,
    messages: VecDeque<Incoming>,
    /// Their number for each link.
    counts: BTreeMap<LinkId, usize>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl HeldBack {
    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    pub(super) fn first(&self) -> Option<&Incoming> {
        self.messages.front()
    }

    pub(super) fn push(&mut self, incoming: Incoming, links: &Attached) {
        let count = self.counts.entry(incoming.link).or_default();
        if *count == 0 {
            links.send(incoming.link, Notice::HeldBack { reason: self.reason.clone() });
        }
        *count += 1;
        self.messages.push_back(incoming);
    }

    pub(super) fn pop(&mut self) -> Option<Incoming> {
        let first = self.messages.pop_front()?;
        self.counts.entry(first.link).and_modify(|count| *count -= 1);
        Some(first)
    }

    pub(super) fn forget_detached(&mut self, links: &Attached) {
        self.counts.retain(|_, count| *count > 0);
        if self.counts.extract_if(.., |link, _| !links.contains(*link)).count() > 0 {
            self.messages.retain(|one| links.contains(one.link));
        }
    }

    /// Is ready when it is time to check for room.
    pub(super) fn poll_due(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.messages.is_empty() {
            return Poll::Pending;
        }
        self.pause.get_or_insert_with(|| Box::pin(sleep(PAUSE))).as_mut().poll(context).map(|()| self.pause = None)
    }
}
