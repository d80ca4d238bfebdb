//! Tracks the messages of a worker, and decides what to send to the server: credit, outcomes and lease extensions.
//!
//! Pure: it does no I/O and takes the time as an argument. It belongs to the worker's task.
//!
//! Invariants:
//! - running handlers and unused credit together never exceed the concurrency;
//! - every message that was accepted is either lost with its lease, or has one outcome, which is resent until the server
//!   answers it;
//! - the number of unanswered outcomes is bounded: beyond the limit no credit is granted.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap, VecDeque};
use std::time::Duration;

use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, PartitionId, number};

use super::handle::SettledMessage;
use crate::clock::Instant;
use crate::error::ServerError;
use crate::queue::{MessageOutcome, MessageToken, Settle, Settled, missing_result};

/// The most outcomes in one message to the server.
const BATCH_OUTCOMES_MAX: usize = 1_024;
/// The most bytes of them. A node ends a stream on which a request has more than 256 KiB.
const BATCH_BYTES_MAX: usize = 254 * 1024;
/// While this many batches are unanswered, outcomes gather for the next one.
const BATCHES_MAX: usize = 2;
/// Credit is granted when this fraction of the concurrency is free, or after the pause: a request for one message costs
/// the server as much as a request for many.
const CREDIT_FRACTION: usize = 8;
const CREDIT_PAUSE: Duration = Duration::from_millis(1);
/// No more messages are requested while this many outcomes are unanswered, or one per handler if that is more.
const UNANSWERED_LIMIT: usize = 1_024;
/// The number of retries of an outcome that the server cannot process at the moment; the pauses between them double.
const RETRIES_MAX: u32 = 12;
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);
/// The shortest time between two extensions of a lease, however short the lease is.
const EXTEND_PAUSE_MIN: Duration = Duration::from_millis(20);
/// The number of outdated entries that the heap of extensions may hold before it is cleaned up.
const EXTENSIONS_SPARE: usize = 64;
/// The reason for a message whose lease could not be extended in time.
const EXPIRED: &str = "the lease has run out";

number! {
    /// The number of a message, counted from 1 for as long as this worker lives.
    Serial(u64)
}

/// The partition and offset of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessagePosition {
    pub(super) partition: PartitionId,
    pub(super) offset: Offset,
}

/// A message that this worker has received.
#[derive(Clone, Copy, Debug)]
struct Received {
    serial: Serial,
    position: MessagePosition,
    at: Instant,
}

impl Received {
    fn settled(self, result: Result<Settled, ServerError>, now: Instant) -> SettledMessage {
        let MessagePosition { partition, offset } = self.position;
        SettledMessage { partition, offset, took: now.duration_since(self.at), result }
    }
}

/// A message that a handler is processing.
#[derive(Debug)]
struct LeasedMessage {
    received: Received,
    token: MessageToken,
    lease: Duration,
    /// The time when its lease runs out, unless it is extended.
    ends_at: Instant,
    /// The time when its lease is to be extended.
    extend_at: Option<Instant>,
}

/// An outcome or a lease extension that is sent to the server.
#[derive(Clone, Debug)]
struct PendingOutcome {
    received: Received,
    settle: Settle,
    retries: u32,
    /// True if the lease has run out. The stream still needs an outcome, or the server would wait for it at the end.
    is_lost: bool,
}

/// Outcomes that were sent together.
#[derive(Debug)]
struct Batch {
    request: u64,
    sent_at: Instant,
    outcomes: Vec<PendingOutcome>,
}

/// The server's answer to an outcome, for statistics and logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// The result of an outcome. With an error it had no effect: another worker has the message by now.
    Settled(SettledMessage),
    /// The lease of a message has ended while its handler runs.
    Lost(Serial, SettledMessage),
    /// The lease keeps its old duration.
    NotExtended(ServerError),
    /// The results of a message were refused, so its attempt fails.
    AckRefused(ServerError),
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct InFlightMessages {
    concurrency: usize,
    extends_leases: bool,
    accepts_messages: bool,
    serials: u64,
    requests: u64,
    leased: HashMap<Serial, LeasedMessage>,
    /// Credit that the server has not used yet.
    granted: usize,
    /// The time since when a small amount of credit has been waiting to be granted.
    credit_since: Option<Instant>,
    /// The times when leases are to be extended, the earliest first. Contains outdated entries of finished messages;
    /// see `extend_after`.
    extensions: BinaryHeap<Reverse<(Instant, Serial)>>,
    /// No lease runs out before this time.
    first_end: Option<Instant>,
    outbox: VecDeque<PendingOutcome>,
    /// Outcomes that the server could not process, until they are resent.
    backing_off: BTreeMap<(Instant, Serial), PendingOutcome>,
    batches: VecDeque<Batch>,
}

impl InFlightMessages {
    pub(super) fn new(concurrency: usize, extends_leases: bool) -> Self {
        Self { concurrency, extends_leases, accepts_messages: true, ..Self::default() }
    }

    /// Starts a new stream, and returns its first credit. Leases may have outlasted the last stream, which only an
    /// extension can tell.
    pub(super) fn begin(&mut self, now: Instant) -> u32 {
        (self.granted, self.credit_since) = (0, None);
        let credit = self.next_credit(now).unwrap_or(0);
        for leased in self.leased.values_mut() {
            leased.extend_at = None;
            let length = if self.extends_leases { leased.lease } else { leased.ends_at.duration_since(now) };
            let settle = Settle::extend(leased.token.clone(), length);
            self.outbox.push_back(PendingOutcome { received: leased.received, settle, retries: 0, is_lost: false });
        }
        credit
    }

    /// Processes the loss of the stream. Unanswered outcomes are resent, to find out whether they took effect.
    pub(super) fn on_break(&mut self) {
        self.granted = 0;
        self.extensions.clear();
        for batch in std::mem::take(&mut self.batches).into_iter().rev() {
            batch.outcomes.into_iter().rev().for_each(|outcome| self.outbox.push_front(outcome));
        }
        self.outbox.retain(|outcome| !outcome.settle.is_extension() && !outcome.is_lost);
    }

    /// Returns the credit to grant now.
    pub(super) fn next_credit(&mut self, now: Instant) -> Option<u32> {
        if !self.accepts_messages {
            self.credit_since = None;
            return None;
        }
        let free_handlers = self.concurrency.saturating_sub(self.leased.len());
        let free_answers = self.concurrency.max(UNANSWERED_LIMIT).saturating_sub(self.unanswered());
        let more = free_handlers.min(free_answers).saturating_sub(self.granted);
        if more == 0 {
            self.credit_since = None;
            return None;
        }
        let since = *self.credit_since.get_or_insert(now);
        if more < self.concurrency / CREDIT_FRACTION && now < since + CREDIT_PAUSE {
            return None;
        }
        self.credit_since = None;
        self.granted += more;
        Some(u32::try_from(more).unwrap_or(u32::MAX))
    }

    /// Accepts a message. Returns `None` if no handler may process it; it then goes back to the queue.
    pub(super) fn take(
        &mut self,
        position: MessagePosition,
        token: MessageToken,
        lease: Duration,
        now: Instant,
    ) -> Option<Serial> {
        self.granted = self.granted.saturating_sub(1);
        self.serials += 1;
        let serial = Serial::new(self.serials);
        let received = Received { serial, position, at: now };
        if !self.accepts_messages || self.leased.len() >= self.concurrency {
            self.queue(received, Settle::new(token, MessageOutcome::Release));
            return None;
        }
        let ends_at = now + lease;
        self.leased.insert(serial, LeasedMessage { received, token, lease, ends_at, extend_at: None });
        self.first_end = Some(self.first_end.map_or(ends_at, |first| first.min(ends_at)));
        self.extend_after(serial, lease / 2, now);
        Some(serial)
    }

    /// Notes the outcome of a handler. If the message is not leased any more, it already has one.
    pub(super) fn finish(&mut self, serial: Serial, outcome: MessageOutcome) {
        if let Some(leased) = self.leased.remove(&serial) {
            let mut settle = Settle::new(leased.token.clone(), outcome);
            if settle.wire_bytes() > BATCH_BYTES_MAX {
                let reason = format!(
                    "its results of {} bytes exceed the limit of {BATCH_BYTES_MAX} bytes for one ack",
                    settle.wire_bytes()
                );
                settle = Settle::new(leased.token, MessageOutcome::reject(reason));
            }
            self.queue(leased.received, settle);
        }
    }

    /// Gives up the messages whose leases have run out.
    pub(super) fn take_expired(&mut self, now: Instant) -> Vec<Answer> {
        if self.first_end.is_none_or(|first| now < first) {
            return Vec::new();
        }
        let expired: Vec<_> = self.leased.extract_if(|_, leased| leased.ends_at <= now).collect();
        self.first_end = self.leased.values().map(|leased| leased.ends_at).min();
        let lose = |(serial, LeasedMessage { received, token, .. })| {
            let settle = Settle::new(token, MessageOutcome::fail(EXPIRED));
            self.outbox.push_back(PendingOutcome { received, settle, retries: 0, is_lost: true });
            let error =
                v1::Error { code: ErrorCode::LeaseLost.number(), message: EXPIRED.to_owned(), ..Default::default() };
            Answer::Lost(serial, received.settled(Err(ServerError::from_wire(error)), now))
        };
        expired.into_iter().map(lose).collect()
    }

    /// Returns when [`Self::take_expired`] is due.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.first_end
    }

    /// Returns whether any message waits for the outcome of its handler.
    pub(super) fn has_handlers(&self) -> bool {
        !self.leased.is_empty()
    }

    /// Returns all messages with running handlers to the queue.
    pub(super) fn release_all(&mut self) {
        let serials: Vec<Serial> = self.leased.keys().copied().collect();
        serials.into_iter().for_each(|serial| self.finish(serial, MessageOutcome::Release));
    }

    /// Accepts no more messages; those that still arrive go back to the queue.
    pub(super) fn stop(&mut self) {
        self.accepts_messages = false;
    }

    fn queue(&mut self, received: Received, settle: Settle) {
        self.outbox.push_back(PendingOutcome { received, settle, retries: 0, is_lost: false });
    }

    fn extend_after(&mut self, serial: Serial, pause: Duration, now: Instant) {
        if let Some(leased) = self.leased.get_mut(&serial).filter(|_| self.extends_leases) {
            let at = now + pause.max(EXTEND_PAUSE_MIN);
            leased.extend_at = Some(at);
            // The entries arrive almost in order, so a push costs little; removing an entry from the middle would cost
            // more.
            self.extensions.push(Reverse((at, serial)));
            if self.extensions.len() > EXTENSIONS_SPARE + 2 * self.leased.len() {
                let leased = &self.leased;
                self.extensions.retain(|Reverse((at, serial))| is_current(leased, *serial, *at));
            }
        }
    }

    /// Returns the outcomes to send now; `None` if there are none, or if too many are unanswered.
    pub(super) fn next_batch(&mut self, now: Instant) -> Option<v1::SettleBatch> {
        self.queue_due(now);
        if self.outbox.is_empty() || self.batches.len() >= BATCHES_MAX {
            return None;
        }
        self.requests += 1;
        let mut bytes = 0;
        let fitting = self.outbox.iter().take(BATCH_OUTCOMES_MAX).take_while(|outcome| {
            bytes += outcome.settle.wire_bytes();
            bytes <= BATCH_BYTES_MAX
        });
        let count = fitting.count();
        let outcomes: Vec<PendingOutcome> = self.outbox.drain(..count).collect();
        let settles = outcomes.iter().map(|outcome| outcome.settle.clone().into_wire()).collect();
        self.batches.push_back(Batch { request: self.requests, sent_at: now, outcomes });
        Some(v1::SettleBatch { request: self.requests, outcomes: settles })
    }

    /// Queues extensions for leases that are half over, and outcomes whose pause has ended.
    fn queue_due(&mut self, now: Instant) {
        while let Some(&Reverse((at, serial))) = self.extensions.peek()
            && at <= now
        {
            self.extensions.pop();
            // A finished handler leaves its entry behind.
            if is_current(&self.leased, serial, at)
                && let Some(leased) = self.leased.get_mut(&serial)
            {
                leased.extend_at = None;
                let (received, settle) = (leased.received, Settle::extend(leased.token.clone(), leased.lease));
                self.queue(received, settle);
            }
        }
        while let Some(first) = self.backing_off.first_entry()
            && first.key().0 <= now
        {
            self.outbox.push_back(first.remove());
        }
    }

    /// Processes the server's answers to a batch.
    pub(super) fn on_settled(&mut self, settled: v1::SettledBatch, now: Instant) -> Vec<Answer> {
        let index = self.batches.iter().position(|batch| batch.request == settled.request);
        let Some(batch) = index.and_then(|index| self.batches.remove(index)) else { return Vec::new() };
        let results = settled.results.into_iter().map(Settled::from_wire);
        let results = results.chain(std::iter::repeat_with(|| Err(missing_result())));
        let answers = batch.outcomes.into_iter().zip(results);
        answers.filter_map(|(outcome, result)| self.on_answer(outcome, result, batch.sent_at, now)).collect()
    }

    fn on_answer(
        &mut self,
        outcome: PendingOutcome,
        result: Result<Settled, ServerError>,
        sent_at: Instant,
        now: Instant,
    ) -> Option<Answer> {
        let (received, serial) = (outcome.received, outcome.received.serial);
        let is_extension = outcome.settle.is_extension();
        match result {
            _ if outcome.is_lost => {}
            Ok(Settled::Extended { lease }) => {
                // The server counts from its arrival, which is later.
                let leased = self.leased.get_mut(&serial).filter(|_| self.extends_leases)?;
                leased.ends_at = leased.ends_at.max(sent_at + lease);
                self.extend_after(serial, lease / 2, sent_at);
            }
            Err(error) if is_extension && error.retryable => self.extend_after(serial, RETRY_PAUSE_MIN, now),
            Err(error) if is_extension && !is_lease_over(&error) => {
                return self.leased.contains_key(&serial).then_some(Answer::NotExtended(error));
            }
            result if is_extension => {
                return self.leased.remove(&serial).map(|_| Answer::Lost(serial, received.settled(result, now)));
            }
            Err(error) if error.retryable && outcome.retries < RETRIES_MAX => {
                let pause = RETRY_PAUSE_MIN.saturating_mul(1 << outcome.retries).min(RETRY_PAUSE_MAX);
                let outcome = PendingOutcome { retries: outcome.retries + 1, ..outcome };
                self.backing_off.insert((now + pause, serial), outcome);
            }
            // Otherwise the lease would expire, and the history of the message would not name the cause.
            Err(error)
                if outcome.settle.has_results()
                    && !is_lease_over(&error)
                    && error.code != ErrorCode::OutcomeUnknown =>
            {
                let failure = MessageOutcome::fail(format!("the ack was refused: {error}"));
                self.queue(received, outcome.settle.replaced_by(failure));
                return Some(Answer::AckRefused(error));
            }
            result => return Some(Answer::Settled(received.settled(result, now))),
        }
        None
    }

    /// Returns the number of unanswered outcomes, sent or not.
    fn unanswered(&self) -> usize {
        self.outbox.len()
            + self.backing_off.len()
            + self.batches.iter().map(|batch| batch.outcomes.len()).sum::<usize>()
    }

    /// Returns whether no handler runs and everything is answered.
    pub(super) fn is_empty(&self) -> bool {
        self.remaining() == 0
    }

    /// Returns how many messages would be lost if the worker ended now: those with a running handler or an unanswered
    /// outcome.
    pub(super) fn remaining(&self) -> usize {
        self.leased.len() + self.unanswered()
    }

    /// Returns the time since when an answer has been outstanding.
    pub(super) fn unanswered_since(&self) -> Option<Instant> {
        self.batches.iter().map(|batch| batch.sent_at).min()
    }

    /// Returns when the next message to the server is due, if nothing happens before.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let backing_off = self.backing_off.first_key_value().map(|((at, _), _)| *at);
        let credit = self.credit_since.map(|since| since + CREDIT_PAUSE);
        self.extensions.peek().map(|Reverse((at, _))| *at).into_iter().chain(backing_off).chain(credit).min()
    }
}

fn is_lease_over(error: &ServerError) -> bool {
    matches!(error.code, ErrorCode::LeaseLost | ErrorCode::MessageSettled)
}

fn is_current(leased: &HashMap<Serial, LeasedMessage>, serial: Serial, at: Instant) -> bool {
    leased.get(&serial).is_some_and(|leased| leased.extend_at == Some(at))
}

#[cfg(test)]
mod tests;
