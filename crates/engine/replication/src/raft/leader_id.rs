//! How openraft identifies a leader, in a vote and in the ID of an entry.
//!
//! This is standard Raft, with at most one leader in a term. It differs from openraft's `leader_id_std` only in that a
//! term can have two parts, for the reason that [`inherited`](super::inherited) gives.

use std::cmp::Ordering;
use std::fmt;

use openraft::vote::{LeaderIdCompare, RaftLeaderId};

/// A candidate or the leader of a term. Two candidates of the same term are not comparable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderId {
    pub(crate) term: u64,
    pub(crate) voted_for: u64,
}

/// The term of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryTerm {
    pub(crate) term: u64,
    /// Exists only in the memory of one core. It is neither stored nor sent.
    pub(crate) part: TermPart,
}

/// The parts of a term, in their order in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TermPart {
    /// The entries that this leader wrote before its core was resumed.
    Inherited,
    /// All other entries.
    Regular,
}

impl From<u64> for EntryTerm {
    fn from(term: u64) -> Self {
        Self { term, part: TermPart::Regular }
    }
}

impl RaftLeaderId for LeaderId {
    type Term = u64;
    type NodeId = u64;
    type Committed = EntryTerm;

    fn new(term: u64, voted_for: u64) -> Self {
        Self { term, voted_for }
    }

    fn term(&self) -> u64 {
        self.term
    }

    fn node_id(&self) -> &u64 {
        &self.voted_for
    }

    fn to_committed(&self) -> EntryTerm {
        EntryTerm::from(self.term)
    }
}

impl PartialOrd for LeaderId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        LeaderIdCompare::std(self, other)
    }
}

impl PartialEq<EntryTerm> for LeaderId {
    fn eq(&self, _: &EntryTerm) -> bool {
        false
    }
}

impl PartialOrd<EntryTerm> for LeaderId {
    /// A candidate comes before the entries that it writes once it has won.
    fn partial_cmp(&self, other: &EntryTerm) -> Option<Ordering> {
        Some(self.to_committed().cmp(other).then(Ordering::Less))
    }
}

impl fmt::Display for LeaderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} in term {}", self.voted_for, self.term)
    }
}

impl fmt::Display for EntryTerm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.part {
            TermPart::Inherited => write!(f, "{} (inherited)", self.term),
            TermPart::Regular => write!(f, "{}", self.term),
        }
    }
}
