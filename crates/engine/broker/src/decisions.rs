//! Replicated decisions: how a request becomes a durable change of the state that a Raft group replicates.
//!
//! A [`DecisionTask`] does this for one Raft group. It owns the term, the batches and their limits, the reservation of
//! disk space, and the proposals in flight. A [`Decider`] knows what the requests mean: there is one for the stream
//! groups of a coordinator, and one for the queue groups of a partition.
//!
//! ```text
//!   request ──► GatedRequests ──► Decider::decide ──► Batch ──► Raft group ──► Decider::committed ──► answer
//!                    │                 │                            │
//!                    │                 └── reads the image ◄─────────┘ replay
//!                    └── refused while this node does not lead
//! ```
//!
//! Invariants:
//! - Decisions are proposed in their order, for the term in which they were made. After a refused proposal no later one
//!   of the term enters the log, because its decision relies on the refused one.
//! - Disk space is reserved before any decision that may write records, because a decision cannot be undone.
//! - The state of a term is never repaired. A proposal that is not committed ends the term, and the next term starts
//!   from the image.
//! - No request waits forever. At the end of a term, also when the node stops, the outcome of every pending request is
//!   unknown: its records may be in flight, and another leader may commit them. A leader without contact to the other
//!   replicas ends its term by itself, and decides again once everything in flight is decided.

mod image;
mod replies;
mod requests;
mod task;
mod time;

use bytes::Bytes;
use highwater_storage::EntryKind;
use highwater_types::Term;
use tokio::time::Instant;

use crate::raft::Replica;
pub(crate) use image::SharedImage;
pub(crate) use replies::{PendingReplies, ReplySender};
pub(crate) use requests::{GatedRequests, Refusable, Refusal, leader_hint};
pub(crate) use task::DecisionTask;
pub(crate) use time::TaskClock;

/// The part of a [`DecisionTask`] that knows what its requests mean.
///
/// Its functions are called only while this node leads, one at a time. Apart from [`Decider::next_requests`], they
/// never wait.
pub(crate) trait Decider: Sized + Send {
    /// A request, with the means to answer it.
    type Request: Refusable + Send;
    /// A change of the replicated state.
    type Record: Record;
    /// The state that only the leader has, and only for one term: sessions or leases, and the pending replies. When it
    /// is dropped, the outcome of these requests is unknown.
    type State: Send;
    /// Everything that has to happen once a log entry is committed.
    type OnCommit: Default + Send;

    /// The limits of this kind of decisions.
    const LIMITS: Limits;

    /// Returns the state with which a term begins, and the first requests, which come from the decider itself.
    fn begin(&mut self) -> (Self::State, Vec<Self::Request>);

    /// Decides a request, and adds the records to the batch.
    fn decide(&mut self, state: &mut Self::State, batch: &mut Batch<Self>, request: Self::Request);

    /// Returns whether requests from outside are taken now. Otherwise they wait.
    fn takes_requests(&self, _state: &Self::State) -> bool {
        true
    }

    /// Returns when [`Decider::tick`] is due.
    fn next_tick(&self, state: &Self::State) -> Option<Instant>;

    /// Decides everything that is due, such as expired sessions or leases.
    fn tick(&mut self, state: &mut Self::State, batch: &mut Batch<Self>);

    /// Releases the answers that waited for a batch, which is committed and replayed into the image.
    fn committed(&mut self, state: &mut Self::State, batch: Batch<Self>);

    /// Waits until the decider itself has requests, or until [`Decider::advance`] has something to do; then there may
    /// be none. Dropping the future loses nothing.
    fn next_requests(&mut self, state: &mut Self::State) -> impl Future<Output = Vec<Self::Request>> + Send;

    /// Does the work that needs no record. Called after every round of decisions.
    fn advance(&mut self, _state: &mut Self::State) {}

    /// Publishes the number of bytes that this task has in flight, and returns the number for all writers to the log.
    fn claim(&self, bytes: u64) -> u64 {
        bytes
    }
}

/// The limits of one kind of decisions.
pub(crate) struct Limits {
    /// The approximate size up to which the records of several decisions share an entry.
    pub(crate) entry_bytes: usize,
    /// The size of the entries in flight at which new requests wait, and more of them then share an entry.
    pub(crate) in_flight_bytes: u64,
    /// The disk space that must be free for new records, in addition to those in flight, before any decision that may
    /// write. The disk reserves this space permanently, so it is small; a rare decision that needs more ends the term
    /// if the space is missing.
    pub(crate) headroom_bytes: u64,
}

/// A record of a decision, as a part of a log entry.
pub(crate) trait Record: Sized + Send {
    /// The kind of the entries with such records.
    const KIND: EntryKind;

    /// Estimates the encoded size.
    fn weight_bytes(&self) -> usize;

    /// Encodes the records of an entry, after merging those that can be merged.
    fn encode(records: &mut Vec<Self>) -> Bytes;
}

/// The records of one or more decisions that share a log entry.
pub(crate) struct Batch<D: Decider> {
    pub(crate) records: Vec<D::Record>,
    pub(crate) bytes: usize,
    pub(crate) on_commit: D::OnCommit,
}

impl<D: Decider> Default for Batch<D> {
    fn default() -> Self {
        Self { records: Vec::new(), bytes: 0, on_commit: D::OnCommit::default() }
    }
}

impl<D: Decider> Batch<D> {
    pub(crate) fn add(&mut self, records: Vec<D::Record>) {
        self.bytes += records.iter().map(Record::weight_bytes).sum::<usize>();
        self.records.extend(records);
    }
}

/// Confirms that this node has led since it saw `term`, so that an answer which it gave in between without a record holds.
pub(crate) async fn confirm_term(replica: &Replica, term: Term) -> Result<(), Refusal> {
    replica.read_barrier().await?;
    if replica.leadership().borrow().term == term { Ok(()) } else { Err(Refusal::NotLeader { leader: None }) }
}
