//! The outbox of a queue. It confirms an ack only when a majority of the replicas has the record.

use super::command::{Decision, Reply};
use super::lease_table::LeaseTable;
use super::record::QueueRecord;
use crate::consumer::ids::Ticket;

pub use crate::outbox::Position;

/// The actions that a decision requires from the caller at once. Several decisions may share a log entry: see
/// [`merge`](super::record::merge).
pub type Outgoing = crate::outbox::Outgoing<QueueRecord, Reply>;

/// The answers that wait, in order. Before `Outbox::committed`, committed records are also passed to
/// [`LeaseTable::committed`].
pub type Outbox = crate::outbox::Outbox<Reply>;

impl Outbox {
    /// Takes a decision. Decisions must be passed in the order in which they were made.
    pub fn push(&mut self, decision: Decision) -> Outgoing {
        self.take(decision.records, decision.then, decision.now)
    }

    /// Gives up because some records may never be committed. Consumes the lease table as well, since its state includes
    /// decisions that may be lost. To continue, wait until the outcome of every proposal is known, then create a lease
    /// table from the image with a new nonce. Returns the tickets of all waiting requests; answer them that the outcome
    /// is unknown.
    #[must_use = "the requests behind these tickets need an answer"]
    pub fn fail(self, leases: LeaseTable) -> Vec<Ticket> {
        drop(leases);
        self.into_waiting().map(|reply| reply.to).collect()
    }
}
