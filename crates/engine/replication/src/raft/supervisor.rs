//! Publishes the leadership of a Raft group as far as this replica can be sure of it, and the failure of the replica.
//!
//! A new leader is not ready before it has applied everything that its log held when it was elected: until then it knows
//! neither what is committed nor what producers have stored.

use highwater_storage::Log;
use highwater_types::{EntryId, LeaderEpoch, NodeId, Term};
use tokio::sync::watch;

use super::driver::End;
use super::elections::OwnElections;
use super::view::View;

/// The leadership of a Raft group, as one of its replicas knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The term that this describes.
    pub term: Term,
    /// The same term, as users see it.
    pub epoch: LeaderEpoch,
    /// Set if this replica leads.
    pub is_leader: bool,
    /// Set if this replica leads and has applied everything from before its term: it may check and accept writes, and
    /// knows what is committed.
    pub serves_writes: bool,
}

impl Leadership {
    /// Returns the leader to contact instead of this node. `None` while this node leads, even if it does not serve yet.
    pub fn other_leader(&self) -> Option<NodeId> {
        self.leader.filter(|_| !self.is_leader)
    }
}

/// The failure of a replica.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the replica of group {group} stopped: {reason}")]
pub struct ReplicaFailure {
    /// The name of the Raft group.
    pub group: String,
    pub reason: String,
}

/// The channels on which a replica publishes its leadership and its failure.
pub(super) struct Supervisor {
    group: String,
    /// `None` once the replica is being stopped.
    leadership: Option<watch::Sender<Leadership>>,
    failure: watch::Sender<Option<ReplicaFailure>>,
    /// The entry that has to be applied before this node is ready in the term that it leads.
    barrier: Option<(Term, Option<EntryId>)>,
    elections: OwnElections,
}

impl Supervisor {
    pub(super) const fn new(
        group: String,
        leadership: watch::Sender<Leadership>,
        failure: watch::Sender<Option<ReplicaFailure>>,
        elections: OwnElections,
    ) -> Self {
        Self { group, leadership: Some(leadership), failure, barrier: None, elections }
    }

    /// Returns the name of the Raft group in messages.
    pub(super) fn group(&self) -> &str {
        &self.group
    }

    /// Publishes the leadership that a view shows.
    pub(super) fn observe(&mut self, view: &View, log: &Log) {
        let (term, is_leader) = (view.term(), view.is_leader);
        if !is_leader {
            self.barrier = None;
        } else if self.barrier.is_none_or(|(of, _)| of != term) {
            // The log holds everything from before this term by now: only this node appends, and only in this term.
            self.barrier = Some((term, log.state().last));
        }
        let serves_writes = self.barrier.is_some_and(|(_, last)| view.applied >= last);
        let seen = Leadership { leader: view.leader, term, epoch: term.into(), is_leader, serves_writes };
        let Some(leadership) = &self.leadership else { return };
        if leadership.send_if_modified(|leadership| std::mem::replace(leadership, seen) != seen) && serves_writes {
            self.elections.note_won(term);
        }
    }

    /// Publishes that the replica knows no leader any more. Whatever ends it from now on is no failure.
    pub(super) fn retire(&mut self) {
        if let Some(leadership) = self.leadership.take() {
            leadership.send_replace(Leadership::default());
        }
    }

    /// Publishes the end of the replica.
    pub(super) fn end(&mut self, end: End, log: &Log) {
        let was_running = self.leadership.is_some();
        self.retire();
        if let (End::Failed(reason), true) = (end, was_running) {
            // A disk that failed stops every replica of the node, and has a line of its own.
            match log.poisoned() {
                Some(_) => tracing::debug!(group = self.group, reason, "the replica stopped with the disk"),
                None => tracing::error!(group = self.group, reason, "the replica stopped by itself"),
            }
            self.failure.send_replace(Some(ReplicaFailure { group: self.group.clone(), reason }));
        }
    }
}
