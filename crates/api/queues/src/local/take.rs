//! The one way to lease messages and read them.
//!
//! Invariant: new leases leave this module only after a majority has confirmed that this node still leads. Under another leader
//! their messages may be acked already.

use highwater_api_core::Result;
use highwater_api_relay::protocol::Lost;
use highwater_groups::queue::{Acquired, Answer, Command, Lease, Message, MessageState, Outcome, Reason, Stall, Terms};
use highwater_types::Offset;

use super::{LocalQueue, mismatched};

/// How often a message is claimed that the engine has not read yet.
const CLAIM_ATTEMPTS: usize = 4;

/// The form in which messages are read: as records, as stored batches, or not at all.
pub trait Contents {
    /// Reads the message of the first lease, and those behind it that are at hand. Does not wait for the bucket.
    fn add(
        &mut self,
        queue: &LocalQueue,
        first: Offset,
        leases: &[Lease],
    ) -> impl Future<Output = Result<Added>> + Send;
}

pub enum Added {
    /// This many messages. None means that the answer is full.
    Messages(usize),
    Missing,
    Undeliverable(Reason),
}

impl Contents for () {
    async fn add(&mut self, _: &LocalQueue, _: Offset, leases: &[Lease]) -> Result<Added> {
        Ok(Added::Messages(leases.len()))
    }
}

/// The leases for one answer, until they are confirmed.
#[derive(Default)]
pub struct Taking {
    pub(super) leases: Vec<Lease>,
    /// Why the queue had no more; `None` if the limits of the request were reached first.
    pub stall: Option<Stall>,
    /// The next message, if it has to come from the bucket or be repaired first.
    pub awaited: Option<Offset>,
    /// The only messages that are wanted, if there are such.
    pub(super) among: Option<Vec<Message>>,
}

/// The same afterwards.
pub struct Taken {
    pub leases: Vec<Lease>,
    pub stall: Option<Stall>,
    pub awaited: Option<Offset>,
}

impl Taking {
    pub const fn len(&self) -> usize {
        self.leases.len()
    }

    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl LocalQueue {
    /// Leases up to `max` messages, and reads them into `contents`. Those that it does not take return to the queue.
    pub async fn take(&self, max: usize, terms: &Terms, contents: &mut impl Contents) -> Result<Taken> {
        let mut taking = Taking::default();
        self.take_more(&mut taking, max, terms, contents).await?;
        self.confirm(taking).await
    }

    /// Does the same with those of some messages that are deliverable, in this order.
    pub async fn take_among(&self, max: usize, among: Vec<Message>, contents: &mut impl Contents) -> Result<Taken> {
        let mut taking = Taking { among: Some(among), ..Taking::default() };
        self.take_more(&mut taking, max, &Terms::held(), contents).await?;
        self.confirm(taking).await
    }

    /// Does the first part of that, for an answer that is gathered in steps. An error ends all leases of the answer.
    pub async fn take_more(
        &self,
        taking: &mut Taking,
        max: usize,
        terms: &Terms,
        contents: &mut impl Contents,
    ) -> Result<()> {
        let before = taking.len();
        loop {
            match self.take_once(taking, max, terms, contents).await {
                Ok(has_passed_over) if has_passed_over && taking.len() == before && taking.awaited.is_none() => {}
                Ok(_) => return Ok(()),
                Err(error) => {
                    self.abandon(std::mem::take(taking)).await;
                    return Err(error);
                }
            }
        }
    }

    /// Returns whether it has ended messages that nobody can get.
    async fn take_once(
        &self,
        taking: &mut Taking,
        max: usize,
        terms: &Terms,
        contents: &mut impl Contents,
    ) -> Result<bool> {
        let Acquired { leases, stall } = self.acquire(max, terms.clone(), taking.among.clone()).await?;
        let mut left = leases.as_slice();
        let mut ended = Vec::new();
        let mut failure = None;
        while let Some(&Lease { offset, token, .. }) = left.first() {
            let log_start = || self.partition().map_or(Offset::ZERO, |partition| partition.watermarks().log_start);
            let outcome = match contents.add(self, offset, left).await {
                Ok(Added::Messages(0)) => break,
                Ok(Added::Messages(count)) => {
                    taking.leases.extend_from_slice(left.split_off(..count).unwrap_or_default());
                    continue;
                }
                // The queue is about to count what retention has removed as lost, not as done.
                Ok(Added::Missing) if offset < log_start() => Outcome::Unsent,
                Ok(Added::Missing) => Outcome::Vanished,
                Ok(Added::Undeliverable(reason)) => Outcome::Reject { reason },
                Err(error) => {
                    (taking.awaited, failure) =
                        if error.is_unreadable() { (Some(offset), None) } else { (None, Some(error)) };
                    break;
                }
            };
            ended.push((token, outcome));
            left.split_off_first();
        }
        if let Some(partition) = self.partition() {
            let is_unreadable = failure.is_some() || taking.awaited.is_some() && taking.leases.is_empty();
            partition.queues().activity().asked(&self.group, is_unreadable);
        }
        taking.stall = stall.filter(|_| left.is_empty());
        let has_passed_over = ended.iter().any(|(_, outcome)| *outcome != Outcome::Unsent);
        ended.extend(left.iter().map(|lease| (lease.token, Outcome::Unsent)));
        if ended.is_empty() {
            return failure.map_or(Ok(false), Err);
        }
        let stored = self.settle(ended).await?;
        if has_passed_over {
            stored.await?;
        }
        failure.map_or(Ok(has_passed_over), Err)
    }

    /// Reads the messages of earlier leases again, if these still last, and has them last for `lease_ms` from now.
    pub(crate) async fn take_again(
        &self,
        mut leases: Vec<Lease>,
        lease_ms: u64,
        contents: &mut impl Contents,
    ) -> Result<Taken> {
        let extensions = leases.iter().map(|lease| (lease.token, Outcome::Extend { lease_ms })).collect();
        let mut results = self.settle(extensions).await?.await?.into_iter();
        leases.retain(|_| results.next().is_some_and(|result| result.is_ok()));
        let mut count = 0;
        while let Some(left @ [first, ..]) = leases.get(count..)
            && let Added::Messages(more @ 1..) = contents.add(self, first.offset, left).await?
        {
            count += more;
        }
        leases.truncate(count);
        self.confirm(Taking { leases, ..Taking::default() }).await
    }

    pub async fn confirm(&self, Taking { leases, stall, awaited, .. }: Taking) -> Result<Taken> {
        if !leases.is_empty()
            && let Err(error) = self.confirm_leader().await
        {
            // If this node does lead after all, the messages must not stay leased, and no attempt may be counted.
            self.give_back(&leases).await;
            return Err(error);
        }
        Ok(Taken { leases, stall, awaited })
    }

    pub(crate) async fn abandon(&self, taking: Taking) {
        self.give_back(&taking.leases).await;
    }

    async fn acquire(&self, max: usize, terms: Terms, among: Option<Vec<Message>>) -> Result<Acquired> {
        let worker = self.worker.clone();
        let command = match among {
            Some(messages) => Command::AcquireAmong { worker, max, terms, messages },
            None => Command::Acquire { worker, max, terms },
        };
        match self.ask(command).await? {
            Answer::Acquire(acquired) => Ok(acquired),
            other => Err(mismatched(&other)),
        }
    }

    /// Holds messages that a client has already, given in order, and adds those that it cannot keep to `lost`.
    pub async fn hold_again(&self, mut offsets: Vec<Offset>, lost: &mut Lost) -> Result<Vec<Lease>> {
        let mut leases = Vec::new();
        // Only scanned messages can be held, and each inspection waits for the scan.
        for attempts_left in (0..=CLAIM_ATTEMPTS).rev() {
            let states = self.inspect(move |leases, queue, context| {
                offsets.into_iter().map(|offset| (offset, leases.state_of(queue, offset, context))).collect::<Vec<_>>()
            });
            let mut is_settling = false;
            offsets = Vec::new();
            for (offset, state) in states.await? {
                match state {
                    MessageState::Ready | MessageState::Unseen if attempts_left > 0 => offsets.push(offset),
                    MessageState::Done(_) | MessageState::Dead { .. } => lost.finished.push(offset),
                    // Its time to live has ended, or another consumer has settled it. The record shows what becomes of it.
                    MessageState::Settling if attempts_left > 0 => {
                        is_settling = true;
                        offsets.push(offset);
                    }
                    _ => lost.open.push(offset),
                }
            }
            if is_settling {
                // This removes nothing, but its answer waits for the records in flight.
                self.ask(Command::Remove { tokens: Vec::new() }).await?;
            }
            let terms = Terms { claimed: Some(offsets.clone()), ..Terms::held() };
            let held = self.acquire(offsets.len(), terms, None).await?.leases;
            offsets.retain(|offset| held.binary_search_by_key(offset, |lease| lease.offset).is_err());
            leases.extend(held);
            if offsets.is_empty() {
                break;
            }
        }
        Ok(leases)
    }
}
