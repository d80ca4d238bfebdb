//! Publishes the leadership of a Raft group as far as this replica can be sure of it, and detects that the replica has
//! failed.
//!
//! It does not rely on metrics alone: those of a core that panicked look healthy, so the core is called every few
//! seconds. And a new leader is not ready before it has applied everything that its log held when it was elected: until
//! then it knows neither what is committed nor what producers have stored.

use std::time::Duration;

use highwater_storage::Log;
use highwater_types::{EntryId, LeaderEpoch, NodeId, Term};
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::types::{Raft, TypeConfig};

/// The interval at which the core is called to check that it still answers.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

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
    #[must_use]
    pub fn other_leader(&self) -> Option<NodeId> {
        self.leader.filter(|_| !self.is_leader)
    }
}

/// The failure of a replica, without which the node cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the replica of group {group} stopped: {reason}")]
pub struct ReplicaFailure {
    /// The name of the Raft group.
    pub group: String,
    /// The reason.
    pub reason: String,
}

/// The inputs of the supervisor, and the channels on which it publishes.
pub(super) struct Supervisor {
    pub(super) group: String,
    pub(super) raft: Raft,
    pub(super) log: Log,
    pub(super) applied: watch::Receiver<Option<EntryId>>,
    pub(super) leadership: watch::Sender<Leadership>,
    pub(super) failure: watch::Sender<Option<ReplicaFailure>>,
    pub(super) stop: CancellationToken,
}

impl Supervisor {
    /// Publishes the leadership until the replica is stopped or fails.
    pub(super) async fn run(mut self) {
        let stop = self.stop.clone();
        let reason = tokio::select! {
            biased;
            () = stop.cancelled() => None,
            // After a request to stop, the core is gone because of that, not because of a failure.
            reason = self.watch() => Some(reason).filter(|_| !stop.is_cancelled()),
        };
        self.leadership.send_replace(Leadership::default());
        if let Some(reason) = reason {
            // A disk that failed stops every replica of the node, and has a line of its own.
            match self.log.poisoned() {
                Some(_) => tracing::debug!(group = self.group, reason, "the replica stopped with the disk"),
                None => tracing::error!(group = self.group, reason, "the replica stopped by itself"),
            }
            self.failure.send_replace(Some(ReplicaFailure { group: self.group, reason }));
        }
    }

    /// Publishes changes until the replica fails, and returns the reason.
    async fn watch(&mut self) -> String {
        let mut metrics = self.raft.server_metrics();
        let mut probe = tokio::time::interval(PROBE_INTERVAL);
        // The entry that has to be applied before this node is ready in the term that it leads.
        let mut barrier: Option<(Term, Option<EntryId>)> = None;
        loop {
            let seen = self.current(&metrics.borrow_watched(), &mut barrier);
            self.leadership.send_if_modified(|leadership| std::mem::replace(leadership, seen) != seen);
            let waits_for_applied = seen.is_leader && !seen.serves_writes;
            let lives = tokio::select! {
                changed = metrics.changed() => changed.map_err(|_| "its core has stopped".to_owned()),
                changed = self.applied.changed(), if waits_for_applied => {
                    changed.map_err(|_| "its state machine has stopped".to_owned())
                }
                _ = probe.tick() => {
                    self.raft.with_raft_state(|_| ()).await.map_err(|fatal| fatal.to_string())
                }
            };
            if let Err(reason) = lives {
                return self.raft.with_raft_state(|_| ()).await.map_or_else(|fatal| fatal.to_string(), |()| reason);
            }
        }
    }

    fn current(
        &mut self,
        metrics: &openraft::metrics::RaftServerMetrics<TypeConfig>,
        barrier: &mut Option<(Term, Option<EntryId>)>,
    ) -> Leadership {
        let term = Term::new(metrics.vote.leader_id.term);
        let is_leader = metrics.state == ServerState::Leader && metrics.vote.committed;
        if !is_leader {
            *barrier = None;
        } else if barrier.is_none_or(|(of, _)| of != term) {
            // The log holds everything from before this term by now: only this node appends, and only in this term.
            *barrier = Some((term, self.log.state().last));
        }
        let applied = *self.applied.borrow_and_update();
        Leadership {
            leader: metrics.current_leader.map(NodeId::new),
            term,
            epoch: term.into(),
            is_leader,
            serves_writes: barrier.is_some_and(|(_, last)| applied >= last),
        }
    }
}
