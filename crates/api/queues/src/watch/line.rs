//! The partitions of a queue that have messages, and the workers that wait for one. No I/O.
//!
//! Invariant: while messages are unclaimed, each change wakes the first waiting worker that can take them.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use highwater_api_core::locked;
use highwater_types::Offset;
use tokio::time::Instant;

use crate::calls::TakeReply;

/// The time after which a worker tries a partition again that had nothing for it alone.
const REST: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct Line {
    /// The number of unclaimed messages in each partition that has some.
    ready: BTreeMap<u32, usize>,
    /// The partition at which the next search begins.
    pub(super) turn: u32,
    /// The next message of each partition that waits for the bucket.
    awaited: BTreeMap<u32, Offset>,
    followers: BTreeMap<u32, Waker>,
    /// The waiting workers in order, each with the partitions that it skips.
    waiting: BTreeMap<u64, (Waker, Vec<u32>)>,
    tickets: u64,
}

impl Line {
    /// `skipped` is sorted.
    pub(super) fn claim(&mut self, skipped: &[u32], wanted: impl Fn(usize) -> usize) -> Option<(u32, usize)> {
        let (partition, ready) = self.first(skipped)?;
        let count = wanted(self.ready.len());
        self.turn = partition.wrapping_add(1);
        self.set(partition, ready.saturating_sub(count));
        Some((partition, count))
    }

    pub(super) fn report(&mut self, partition: u32, reply: &TakeReply) {
        self.awaited.extend(reply.awaited.map(|offset| (partition, offset)));
        if reply.is_drained || reply.ready > 0 {
            self.set(partition, reply.ready);
        }
    }

    /// Takes the number of messages that a wait has found. A wait that has found none proves nothing.
    pub(super) fn report_ready(&mut self, partition: u32, ready: usize) {
        if ready > 0 {
            self.set(partition, ready);
        }
    }

    /// Is ready when the leader of a partition has to be asked.
    pub(super) fn poll_drained(&mut self, context: &Context<'_>, partition: u32) -> Poll<Option<Offset>> {
        if !self.ready.contains_key(&partition) {
            return Poll::Ready(self.awaited.remove(&partition));
        }
        self.followers.insert(partition, context.waker().clone());
        Poll::Pending
    }

    fn set(&mut self, partition: u32, ready: usize) {
        if ready > 0 {
            self.ready.insert(partition, ready);
        } else if self.ready.remove(&partition).is_some() {
            self.followers.remove(&partition).into_iter().for_each(Waker::wake);
        }
        self.wake_first();
    }

    fn first(&self, skipped: &[u32]) -> Option<(u32, usize)> {
        let mut in_turn = self.ready.range(self.turn..).chain(self.ready.range(..self.turn));
        in_turn
            .find(|(partition, _)| skipped.binary_search(partition).is_err())
            .map(|(partition, ready)| (*partition, *ready))
    }

    fn wake_first(&self) {
        if !self.ready.is_empty()
            && let Some((waker, _)) = self.waiting.values().find(|(_, skipped)| self.first(skipped).is_some())
        {
            waker.wake_by_ref();
        }
    }
}

/// A place in the line, which is left when this is dropped.
pub(super) struct Place<'a> {
    line: &'a Mutex<Line>,
    skipped: Vec<u32>,
    ticket: Option<u64>,
}

impl<'a> Place<'a> {
    pub(super) const fn new(line: &'a Mutex<Line>, skipped: Vec<u32>) -> Self {
        Self { line, skipped, ticket: None }
    }

    pub(super) fn poll_claim(&mut self, context: &Context<'_>, wanted: impl Fn(usize) -> usize) -> Poll<(u32, usize)> {
        let mut line = locked(self.line);
        if let Some(claimed) = line.claim(&self.skipped, wanted) {
            return Poll::Ready(claimed);
        }
        line.tickets += 1;
        let ticket = *self.ticket.get_or_insert(line.tickets);
        line.waiting.insert(ticket, (context.waker().clone(), self.skipped.clone()));
        Poll::Pending
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let mut line = locked(self.line);
        line.waiting.remove(&ticket);
        line.wake_first();
    }
}

/// The partitions that one worker does not want, each until it is removed or until a time.
#[derive(Default)]
pub(crate) struct Skipped(BTreeMap<u32, Option<Instant>>);

impl Skipped {
    pub(crate) fn insert(&mut self, partition: u32) {
        self.0.insert(partition, None);
    }

    pub(crate) fn remove(&mut self, partition: u32) {
        self.0.remove(&partition);
    }

    /// Takes the result of a request for messages.
    pub(crate) fn note(&mut self, partition: u32, reply: &TakeReply, now: Instant) {
        self.remove(partition);
        self.0.extend(reply.is_held_back.then(|| (partition, Some(now + REST))));
    }

    pub(crate) fn end_rests(&mut self) {
        self.0.retain(|_, until| until.is_none());
    }

    pub(crate) fn has(&self, partition: u32, now: Instant) -> bool {
        self.0.get(&partition).is_some_and(|until| until.is_none_or(|until| until > now))
    }

    pub(super) fn at(&self, now: Instant) -> Vec<u32> {
        self.0.keys().copied().filter(|partition| self.has(*partition, now)).collect()
    }

    pub(super) fn next_end(&self, now: Instant) -> Option<Instant> {
        self.0.values().flatten().copied().filter(|until| *until > now).min()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[derive(Default)]
    struct Woken(AtomicBool);

    impl std::task::Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_message_wakes_the_first_worker_that_can_take_it_and_the_next_if_that_one_leaves() {
        let (line, woken) = (Mutex::default(), <[Arc<Woken>; 3]>::default());
        let mut places = Vec::from([vec![7], vec![], vec![]].map(|skipped| Place::new(&line, skipped)));
        for (place, woken) in places.iter_mut().zip(woken.clone()) {
            assert!(place.poll_claim(&Context::from_waker(&woken.into()), |_| 1).is_pending());
        }
        let wakes = || woken.each_ref().map(|it| it.0.swap(false, Ordering::Relaxed));
        locked(&line).set(7, 1);
        assert_eq!(wakes(), [false, true, false]);
        places.remove(1);
        assert_eq!(wakes(), [false, false, true]);
    }

    #[test]
    fn partitions_take_turns_and_are_asked_again_when_all_is_claimed() {
        let (mut line, context) = (Line::default(), Context::from_waker(Waker::noop()));
        line.set(0, 100);
        line.set(5, 2);
        assert!(line.poll_drained(&context, 5).is_pending());
        assert_eq!([(); 6].map(|()| line.claim(&[], |_| 1).unwrap().0), [0, 5, 0, 5, 0, 0]);
        assert!(line.poll_drained(&context, 5).is_ready());
    }
}
