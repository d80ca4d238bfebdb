//! What the sender of a batch can ask of the writer.

use highwater_groups::transaction::Transaction;
use highwater_types::{Offset, Term};

use super::Room;
use crate::partition::{IdempotencyKey, Receipts};

/// What a batch is judged by, besides its header.
#[derive(Debug, Default)]
pub struct Conditions {
    /// The rule for an unknown producer.
    pub first_sequence: FirstSequence,
    /// The name under which the batch is stored once.
    pub key: Option<IdempotencyKey>,
    /// The transaction in which its coordinator allows the batch.
    pub transaction: Option<Transaction>,
    /// The rules for a full disk.
    pub room: Room,
    /// The only term in which it may be stored, because its sender has judged it by the log of that term.
    pub term: Option<Term>,
    /// The only offset at which it may be stored, because it is the copy of a batch with that offset.
    pub at: Option<Offset>,
    /// The notes that are stored with it.
    pub receipts: Option<Box<Receipts>>,
}

/// The first sequence that the partition accepts from an idempotent producer that it does not know.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FirstSequence {
    /// Sequence 0; any other one is refused.
    #[default]
    Zero,
    /// Any sequence, once it is clear that no earlier batch is missing: Kafka's rule.
    Any,
}
