//! The types with which this broker configures openraft, and their conversion to and from the broker's own types.
//!
//! Each term has at most one leader, so the leader epoch of a batch is its term, and a log ID is a
//! term and an index: exactly an [`EntryId`]. Serde serialises nothing here; `codec` encodes what goes to disk.

use std::fmt;

use bytes::Bytes;
use highwater_storage::{Entry, EntryKind, Joined};
use highwater_types::{EntryId, NodeId, Offset};
use openraft::impls::{BoxedErrorSource, InlineBatch};
use openraft::{OptionalSend, RaftTypeConfig};
use tokio::sync::oneshot;

use super::frozen_state::FrozenState;
use super::leader_id::{EntryTerm, LeaderId};
use super::proposal_guard::{GuardedResponder, ProposalGuard};
use super::state_machine::LentMachine;

/// The types of every Raft group of this broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = Command;
    type R = Applied;
    type NodeId = u64;
    type Node = ();
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = openraft::impls::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, ()>;
    type Payload = openraft::EntryPayload<Self::D, Membership>;
    type Entry = openraft::Entry<EntryTerm, Self::Payload>;
    type AsyncRuntime = super::runtime::Runtime;
    type Responder<T>
        = GuardedResponder<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type RaftEntry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, ()>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, FrozenState>;
pub(crate) type ApplyResponder = openraft::storage::ApplyResponder<TypeConfig>;
pub(crate) type Raft = openraft::Raft<TypeConfig, LentMachine>;

/// The payload of an application entry inside openraft.
pub(crate) enum Command {
    /// A new entry on its way into the leader's log.
    Proposed(Proposed),
    /// An entry read from the log: a slice of it, and its position.
    Stored(Entry),
    /// One of the entries of a run that compaction has joined.
    Joined(Joined),
}

/// A proposal on its way into the log.
pub(crate) struct Proposed {
    pub(crate) kind: EntryKind,
    pub(crate) payload: Bytes,
    /// Notified when the entry is in this node's log and readable, before it is durable or committed.
    pub(crate) on_append: Option<oneshot::Sender<Appended>>,
    /// The guard of the proposals that were validated together.
    pub(crate) guard: Option<ProposalGuard>,
}

impl Proposed {
    /// Returns whether its guard has closed, so that it must not be stored.
    pub(super) fn follows_a_refusal(&self) -> bool {
        self.guard.as_ref().is_some_and(ProposalGuard::is_closed)
    }
}

/// The position of an entry in the leader's log. The entry may still be lost with the leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    pub id: EntryId,
    /// The offset of its first record.
    pub base_offset: Offset,
}

/// The position of a committed entry, which is sent to the proposer once the entry is applied here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Applied {
    pub(crate) base_offset: Offset,
    /// Set if the entry was written as a blank one, because its [`ProposalGuard`] had closed.
    pub(crate) is_blank: bool,
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Proposed(p) => write!(f, "{:?} of {} bytes", p.kind, p.payload.len()),
            Self::Stored(e) => write!(f, "{:?} of {} bytes at offset {}", e.kind, e.payload.len(), e.base_offset),
            Self::Joined(run) => write!(f, "joined through entry {}", run.last),
        }
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Converts openraft's log ID to an entry ID.
pub(crate) fn entry_id(id: &LogId) -> EntryId {
    EntryId::new(id.leader_id.term, id.index)
}

/// Converts an entry ID to openraft's log ID.
pub(crate) fn log_id(id: EntryId) -> LogId {
    LogId::new(EntryTerm::from(id.term.get()), id.index.get())
}

/// Returns openraft's number of a node.
pub(crate) const fn raft_node(id: NodeId) -> u64 {
    id.get()
}
