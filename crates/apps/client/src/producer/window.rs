//! The batches of one partition that were taken from the accumulator and are not settled: at most five, in order, with
//! their sequence numbers.
//!
//! Pure: no clock, no network. The sender reports events and gets the next step, so every retry, gap and lost
//! answer can be tested with plain function calls.
//!
//! ```text
//!   push ─► queued ─► in flight ─► settled ─► released, in order
//!              ▲          │
//!              └──────────┘ refused for now, or the stream broke
//! ```
//! Invariants:
//! - Requests are sent, and batches released, in the order in which they were pushed.
//! - After a refusal nothing is sent until everything in flight is answered. Then all remaining batches are resent in
//!   order with the same sequences, so that the server recognises those that it has stored.
//! - Batches get new sequences only while it is certain that none of the remaining ones was stored, and then under a
//!   new epoch, which fences off old requests that are still on their way. This assumes that a request from a broken
//!   stream does not reach the server after the batch's delivery timeout: if a batch that was given up with an unknown
//!   outcome is stored even later, its successors could be stored twice.
//! - A batch fails with [`Outcome::NotDone`] only if none of its attempts may have been stored.
//! - A batch that is certainly not stored is not sent shortly before its delivery timeout: a late answer would break
//!   the stream and turn a known outcome into an unknown one.

mod entry;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use highwater_types::{ErrorCode, Offset, Sequence, TopicId};

use super::accumulator::ProducerBatch;
use super::error::ProduceError;
use crate::clock::Instant;
use crate::error::{Failure, Outcome, ServerError};

pub(super) use entry::Identity;

use entry::{Entry, EntryState, batch_error, gap_in_transaction, in_transaction, restamp, stamp};

/// The upper limit of the time that is reserved at the end of a delivery timeout for the answer to the last attempt.
const LAST_ANSWER_MAX: Duration = Duration::from_secs(1);

/// The options of a window.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WindowOptions {
    /// The most batches in the window.
    pub(super) batches_max: usize,
    pub(super) is_idempotent: bool,
    /// True if the batches belong to a transaction, whose epoch only the coordinator may change.
    pub(super) is_transactional: bool,
    /// True if a batch that may be stored may be resent without sequences: at-least-once instead of at-most-once
    /// delivery.
    pub(super) repeats_unknown: bool,
    pub(super) delivery_timeout: Duration,
    /// The time that an answer may take before the stream counts as broken.
    pub(super) answer_timeout: Duration,
}

/// The step after a refusal. Sending stops until nothing is in flight.
#[derive(Clone, Debug, PartialEq)]
enum Recovery {
    /// A batch was refused temporarily: wait, and resend all batches.
    Resend(Failure),
    /// A gap in the sequences: take a new epoch and renumber the remaining batches. Until then only batches that may be
    /// stored are sent, to find out whether they are.
    Renumber,
}

/// An answer that matches no request in flight, so the stream cannot be trusted any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UnexpectedAnswer {
    pub(super) correlation: u64,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Window {
    options: WindowOptions,
    entries: VecDeque<Entry>,
    identity: Option<Identity>,
    next_sequence: Sequence,
    next_correlation: u64,
    recovery: Option<Recovery>,
    /// True if the server knows a newer epoch of the identity.
    is_fenced: bool,
}

impl Window {
    pub(super) fn new(options: WindowOptions) -> Self {
        Self { options, next_correlation: 1, ..Self::default() }
    }

    /// Returns whether a producer id is needed before anything can be pushed or sent.
    pub(super) fn needs_identity(&self) -> bool {
        self.options.is_idempotent && self.identity.is_none()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.entries.len() < self.options.batches_max && self.recovery.is_none() && !self.needs_identity()
    }

    pub(super) fn in_flight(&self) -> usize {
        self.entries.iter().filter(|entry| entry.is_in_flight()).count()
    }

    /// Returns when the oldest batch in flight was sent.
    pub(super) fn oldest_in_flight(&self) -> Option<Instant> {
        self.entries.iter().find_map(|entry| match entry.state {
            EntryState::InFlight { since, .. } => Some(since),
            _ => None,
        })
    }

    /// Returns the bytes of records in flight, before compression.
    pub(super) fn in_flight_bytes(&self) -> usize {
        let in_flight = self.entries.iter().filter(|entry| entry.is_in_flight());
        in_flight.map(|entry| entry.uncompressed_bytes).sum()
    }

    /// Adds a batch. The caller has checked that the window has room.
    pub(super) fn push(&mut self, batch: ProducerBatch) {
        assert!(self.has_room(), "the window is full");
        let (record_count, uncompressed_bytes) = (batch.builder.record_count(), batch.bytes());
        let ProducerBatch { mut builder, promise, opened } = batch;
        let first_sequence = self.next_sequence;
        if let Some(identity) = self.identity {
            builder.set_producer(stamp(identity, first_sequence));
        }
        let mut finished = builder.finish();
        if let Some(identity) = self.identity.filter(|_| self.options.is_transactional) {
            finished = finished.and_then(|batch| in_transaction(batch, stamp(identity, first_sequence)));
        }
        let (state, batch) = match finished {
            Ok(batch) => {
                self.next_sequence = first_sequence.wrapping_add(record_count);
                (EntryState::Queued, batch)
            }
            // Settled in order like every other batch; it takes no sequence.
            Err(error) => (EntryState::Settled(Err(batch_error(&promise, error))), Bytes::new()),
        };
        self.entries.push_back(Entry {
            promise,
            batch,
            uncompressed_bytes,
            record_count,
            first_sequence,
            deadline: opened + self.options.delivery_timeout,
            state,
            may_be_stored: false,
            last_failure: None,
        });
    }

    /// Returns the next request to send: its correlation and its batch.
    pub(super) fn next_request(&mut self, now: Instant) -> Option<(u64, Bytes)> {
        if self.needs_identity() {
            return None;
        }
        let only_uncertain = match self.recovery {
            None => false,
            Some(Recovery::Renumber) => true,
            Some(Recovery::Resend(_)) => return None,
        };
        let may_go = |entry: &Entry| entry.is_queued() && (entry.may_be_stored || !only_uncertain);
        let last_answer = (self.options.delivery_timeout / 8).min(LAST_ANSWER_MAX);
        let entry = self.entries.iter_mut().find(|entry| may_go(entry))?;
        // Later batches must not overtake this one either. A batch that may be stored is sent even this late, because
        // that can only clarify its outcome.
        if !entry.may_be_stored && entry.deadline < now + last_answer {
            return None;
        }
        let correlation = self.next_correlation;
        self.next_correlation += 1;
        entry.state = EntryState::InFlight { correlation, since: now };
        Some((correlation, entry.batch.clone()))
    }

    /// Notes the topic that has acknowledged a request. It is called before [`Self::on_answer`].
    pub(super) fn note_topic_id(&self, answered: u64, id: TopicId) {
        let is_answered =
            |entry: &&Entry| matches!(entry.state, EntryState::InFlight { correlation, .. } if correlation == answered);
        if let Some(entry) = self.entries.iter().find(is_answered) {
            entry.promise.note_topic_id(id);
        }
    }

    /// Processes the answer to the oldest request in flight.
    pub(super) fn on_answer(
        &mut self,
        answered: u64,
        result: Result<Option<Offset>, ServerError>,
    ) -> Result<(), UnexpectedAnswer> {
        let unexpected = UnexpectedAnswer { correlation: answered };
        let entry = self.entries.iter_mut().find(|entry| entry.is_in_flight()).ok_or(unexpected)?;
        if !matches!(entry.state, EntryState::InFlight { correlation, .. } if correlation == answered) {
            return Err(unexpected);
        }
        match result {
            Ok(base_offset) => entry.state = EntryState::Settled(Ok(base_offset)),
            // An earlier attempt was stored, so long ago that the server no longer knows the offset.
            Err(error) if error.code == ErrorCode::DuplicateSequence => entry.state = EntryState::Settled(Ok(None)),
            Err(error) => self.on_refusal(error),
        }
        Ok(())
    }

    /// Processes the refusal of the oldest request in flight.
    fn on_refusal(&mut self, error: ServerError) {
        let options = self.options;
        let Some(entry) = self.entries.iter_mut().find(|entry| entry.is_in_flight()) else { return };
        let is_first = entry.first_sequence == Sequence::new(0) || !options.is_idempotent;
        if !is_first && matches!(error.code, ErrorCode::UnknownProducer | ErrorCode::OutOfOrderSequence) {
            entry.state = EntryState::Queued;
            if error.code == ErrorCode::OutOfOrderSequence {
                // The server has checked its log: this batch is not stored, and a batch before it is missing.
                entry.may_be_stored = false;
            } else if entry.may_be_stored && !matches!(self.recovery, Some(Recovery::Resend(_))) {
                // The server has never known this producer, or has forgotten it and with it whether an earlier attempt
                // was stored.
                entry.fail(Failure::Server(error));
            }
            // If an earlier batch was refused temporarily, resending everything in order is enough.
            return self.on_sequence_gap();
        }
        let unknown = error.outcome() == Outcome::Unknown;
        let is_fenced = error.code == ErrorCode::ProducerFenced;
        let failure = Failure::Server(error);
        if failure.is_retryable() && (!unknown || options.is_idempotent || options.repeats_unknown) {
            entry.may_be_stored |= unknown;
            entry.last_failure = Some(failure.clone());
            entry.state = EntryState::Queued;
            // Replaces a gap, which will still be found when everything is resent.
            self.recovery = Some(Recovery::Resend(failure));
            return;
        }
        entry.may_be_stored |= unknown;
        self.is_fenced |= is_fenced;
        entry.fail(failure);
        self.on_sequence_gap();
    }

    /// Processes the loss of the stream, and with it of the answers to everything in flight.
    pub(super) fn on_break(&mut self, failure: &Failure) {
        let may_be_stored = failure.outcome() == Outcome::Unknown;
        let repeats = self.options.is_idempotent || self.options.repeats_unknown || !may_be_stored;
        for entry in &mut self.entries {
            let was_in_flight = entry.is_in_flight();
            if was_in_flight {
                entry.may_be_stored |= may_be_stored;
                entry.state = EntryState::Queued;
            }
            if entry.is_queued() {
                entry.last_failure = Some(failure.clone());
                if !failure.is_retryable() || (was_in_flight && !repeats) {
                    entry.fail(failure.clone());
                }
            }
        }
        // The remaining batches are resent in order anyway, so a pending retry is dropped. A gap remains.
        if matches!(self.recovery, Some(Recovery::Resend(_))) {
            self.recovery = None;
        }
        if !failure.is_retryable() {
            self.on_sequence_gap();
        }
    }

    /// Notes that the server will never receive a batch whose sequence is taken.
    fn on_sequence_gap(&mut self) {
        if self.options.is_idempotent {
            self.recovery.get_or_insert(Recovery::Renumber);
        }
    }

    /// Recovers from refusals once nothing is in flight: renumbers the remaining batches, or returns the failure after
    /// which to wait and resend them.
    pub(super) fn recover(&mut self) -> Option<Failure> {
        if self.in_flight() > 0 {
            return None;
        }
        // A batch that may be stored keeps its sequence. It is resent once more, and then it is either acknowledged or
        // certainly not stored.
        let is_uncertain = |entry: &Entry| entry.is_queued() && entry.may_be_stored;
        if self.recovery == Some(Recovery::Renumber) && self.entries.iter().any(is_uncertain) {
            return None;
        }
        if let Recovery::Resend(failure) = self.recovery.take()? {
            return Some(failure);
        }
        if self.options.is_transactional {
            // The next epoch belongs to the next transaction, so these batches must not get it.
            self.entries
                .iter_mut()
                .filter(|entry| entry.is_queued())
                .for_each(|entry| entry.fail(gap_in_transaction()));
            return None;
        }
        // If the id is fenced, another producer uses a higher epoch of it, so a new id is needed.
        let is_fenced = std::mem::take(&mut self.is_fenced);
        self.identity = self.identity.filter(|_| !is_fenced).and_then(Identity::next);
        self.renumber();
        None
    }

    /// Sets the producer id that the server assigned.
    pub(super) fn set_identity(&mut self, identity: Identity) {
        self.identity = Some(identity);
        self.renumber();
    }

    /// Renumbers all unsettled batches from 0. None of them may be stored or in flight.
    fn renumber(&mut self) {
        let mut next = Sequence::new(0);
        for entry in self.entries.iter_mut().filter(|entry| entry.is_queued()) {
            assert!(!entry.may_be_stored, "a batch that may be stored keeps its sequence");
            entry.first_sequence = next;
            let Some(identity) = self.identity else { continue };
            match restamp(&entry.batch, stamp(identity, next)) {
                Ok(batch) => {
                    entry.batch = batch;
                    next = next.wrapping_add(entry.record_count);
                }
                Err(error) => entry.state = EntryState::Settled(Err(batch_error(&entry.promise, error))),
            }
        }
        self.next_sequence = next;
    }

    /// Returns the earliest time at which a batch expires or the stream counts as stalled.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.entries.iter().filter_map(|entry| self.deadline(entry)).min()
    }

    fn deadline(&self, entry: &Entry) -> Option<Instant> {
        match entry.state {
            EntryState::Queued => Some(entry.deadline),
            EntryState::InFlight { since, .. } => Some(entry.deadline.min(since + self.options.answer_timeout)),
            EntryState::Settled(_) => None,
        }
    }

    /// Returns whether an answer is overdue, so that the stream must be given up.
    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        let mut in_flight = self.entries.iter().filter(|entry| entry.is_in_flight());
        in_flight.any(|entry| self.deadline(entry).is_some_and(|deadline| deadline <= now))
    }

    /// Gives up the queued batches whose delivery timeout is over. A batch in flight must be answered first, or its
    /// stream broken.
    pub(super) fn expire(&mut self, now: Instant) {
        let after = self.options.delivery_timeout;
        let mut has_expired = false;
        for entry in self.entries.iter_mut().filter(|entry| entry.is_queued() && entry.deadline <= now) {
            let last = entry.last_failure.as_ref();
            let error = ProduceError::timed_out(&entry.promise, after, last, entry.outcome());
            entry.state = EntryState::Settled(Err(error));
            has_expired = true;
        }
        if has_expired {
            self.on_sequence_gap();
        }
    }

    /// Settles all batches that can be settled in order. Calls `note` with each failure before the waiting callers are
    /// woken.
    pub(super) fn release(&mut self, note: impl Fn(&ProduceError)) {
        while let Some(entry) = self.entries.pop_front_if(|entry| matches!(entry.state, EntryState::Settled(_))) {
            let EntryState::Settled(result) = entry.state else { continue };
            if let Err(error) = &result {
                note(error);
            }
            entry.promise.settle(result);
        }
    }
}
