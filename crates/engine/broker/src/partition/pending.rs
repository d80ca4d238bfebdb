//! The queue that puts answers in order: batches that were accepted, refused or recognised as repeats, and are not
//! answered yet.
//!
//! Owns: the rule that answers leave in the order in which their batches arrived. Not: the delivery of an answer.
//!
//! An accepted batch is answered when its entry is committed or given up. A refusal, or the answer to a repeated batch,
//! was decided on the assumption that everything in flight before it gets stored. It therefore waits for those batches.
//! If one of them fails, the refusal no longer holds, and the batch is answered as not stored, to be sent again.
//!
//! ```text
//!   oldest                                             newest
//!   [accepted 7][refused][accepted 8][repeat of 7][accepted 9]
//!        ▲ commit of 7 answers this and the refusal behind it
//! ```

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use highwater_types::Offset;

use super::error::AppendError;

/// The answer to a batch.
pub(super) type Answer = Result<Placed, AppendError>;

/// The position of a batch in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Placed {
    /// The offset of the batch's first record.
    pub(super) base_offset: Offset,
    /// True if an earlier attempt stored the batch.
    pub(super) duplicate: bool,
}

/// Batches that wait for their answer; `T` identifies the recipient.
#[derive(Debug)]
pub(super) struct Pending<T> {
    queue: VecDeque<Waiting<T>>,
    /// The number that the next accepted batch gets.
    next: u64,
    /// The number of repeats that wait for a batch in flight.
    repeats: usize,
}

#[derive(Debug)]
struct Waiting<T> {
    ticket: T,
    state: State,
}

#[derive(Debug)]
enum State {
    /// In flight under this number.
    Accepted(u64),
    /// A repeat of the batch in flight under this number.
    Repeats(u64),
    /// Decided, and waits only for the answers before it.
    Decided(Answer),
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Self { queue: VecDeque::new(), next: 0, repeats: 0 }
    }
}

impl<T> Pending<T> {
    /// Returns whether no batch waits for an answer.
    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Adds a batch that goes in flight, and returns its number.
    pub(super) fn accept(&mut self, ticket: T) -> u64 {
        let number = self.next;
        self.next += 1;
        self.queue.push_back(Waiting { ticket, state: State::Accepted(number) });
        number
    }

    /// Adds a batch that is already decided. Returns the answer when nothing waits before it; otherwise it follows
    /// later.
    #[must_use = "the answer has to be sent"]
    pub(super) fn decide(&mut self, ticket: T, answer: Answer) -> Option<(T, Answer)> {
        if self.queue.is_empty() {
            return Some((ticket, answer));
        }
        self.queue.push_back(Waiting { ticket, state: State::Decided(answer) });
        None
    }

    /// Adds a repeat of the batch in flight under `number`; it gets the same outcome.
    pub(super) fn repeat(&mut self, ticket: T, number: u64) {
        assert!(number < self.next, "batch {number} is not in flight");
        self.repeats += 1;
        self.queue.push_back(Waiting { ticket, state: State::Repeats(number) });
    }

    /// Settles the oldest batch in flight as committed at `base_offset`, and gives the answers that are now due.
    pub(super) fn on_committed(&mut self, base_offset: Offset, answer: impl FnMut(T, Answer)) {
        let stored = Placed { base_offset, duplicate: false };
        self.finish(Ok(stored), Ok(Placed { duplicate: true, ..stored }), answer);
    }

    /// Settles the oldest batch in flight as failed, and gives the answers that are now due.
    pub(super) fn on_failed(&mut self, error: &AppendError, answer: impl FnMut(T, Answer)) {
        for waiting in &mut self.queue {
            if let State::Decided(Err(refusal)) = &mut waiting.state
                && refusal.assumes_success_in_flight()
            {
                *refusal = AppendError::OutOfTurn;
            }
        }
        self.finish(Err(error.clone()), Err(error.clone()), answer);
    }

    fn finish(&mut self, own: Answer, repeated: Answer, mut answer: impl FnMut(T, Answer)) {
        let Some(Waiting { ticket, state: State::Accepted(number) }) = self.queue.pop_front() else {
            // Decided batches never stay at the front, and a repeat is always behind the batch that it repeats.
            unreachable!("the oldest waiting batch is always one in flight");
        };
        answer(ticket, own);
        if self.repeats > 0 {
            self.settle_repeats(number, &repeated);
        }
        while let Some(Waiting { state: State::Decided(_), .. }) = self.queue.front() {
            if let Some(Waiting { ticket, state: State::Decided(decided) }) = self.queue.pop_front() {
                answer(ticket, decided);
            }
        }
    }

    fn settle_repeats(&mut self, of: u64, answer: &Answer) {
        for waiting in &mut self.queue {
            if matches!(waiting.state, State::Repeats(number) if number == of) {
                waiting.state = State::Decided(answer.clone());
                self.repeats -= 1;
            }
        }
    }
}
