//! The outbox: holds answers back until the records they depend on are committed. Consumer groups and queues share it.
//!
//! Owns: the order of answers. They are released in the order in which they were decided; only answers that depend on
//! no record overtake.
//!
//! Never: interprets an answer or a record.
//!
//! Invariant: an answer is released only when the records of its own decision and of every earlier decision are
//! committed. A refusal waits as well: it may depend on a record that is lost in a crash.

use std::collections::VecDeque;

/// The position of one decision's records in the order of decisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position(u64);

/// The actions that a decision requires from the caller at once.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "records are to be proposed, and answers to be sent"]
pub struct Outgoing<Record, Reply> {
    /// The records to propose, after all earlier ones; pass their position to [`Outbox::committed`] once they are
    /// committed. Several decisions may share a log entry.
    pub records: Option<(Position, Vec<Record>)>,
    /// The answers to send.
    pub replies: Vec<Reply>,
}

/// The answers that wait, in order.
#[derive(Debug)]
pub struct Outbox<Reply> {
    proposed: Position,
    committed: Position,
    waiting: VecDeque<(Position, Reply)>,
}

impl<Reply> Default for Outbox<Reply> {
    fn default() -> Self {
        Self { proposed: Position::default(), committed: Position::default(), waiting: VecDeque::new() }
    }
}

impl<Reply> Outbox<Reply> {
    /// Takes the records of a decision, the answers that depend on them or on earlier ones, and those to send at once.
    pub(crate) fn take<Record>(
        &mut self,
        records: Vec<Record>,
        then: Vec<Reply>,
        mut now: Vec<Reply>,
    ) -> Outgoing<Record, Reply> {
        if !records.is_empty() {
            self.proposed = Position(self.proposed.0 + 1);
        }
        let position = self.proposed;
        if position <= self.committed {
            now.extend(then);
        } else {
            self.waiting.extend(then.into_iter().map(|reply| (position, reply)));
        }
        Outgoing { records: Some((position, records)).filter(|(_, records)| !records.is_empty()), replies: now }
    }

    /// Releases the answers that waited for the records up to `position`, in order. These records must be committed and
    /// replayed into the image.
    pub fn committed(&mut self, position: Position) -> Vec<Reply> {
        self.committed = self.committed.max(position);
        let ready = self.waiting.iter().take_while(|(position, _)| *position <= self.committed).count();
        self.waiting.drain(..ready).map(|(_, reply)| reply).collect()
    }

    /// Returns whether some proposed records are not committed yet.
    pub fn is_busy(&self) -> bool {
        self.committed < self.proposed
    }

    /// Returns all answers that still wait.
    pub(crate) fn into_waiting(self) -> impl Iterator<Item = Reply> {
        self.waiting.into_iter().map(|(_, reply)| reply)
    }
}
