//! What a replica knows about its Raft group, in the same form whether its core runs or not.
//!
//! Never: makes a decision. A view is a moment old when it is read.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_types::{EntryId, LogIndex, NodeId, Term};
use openraft::Instant as _;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftMetrics;
use tokio::time::Instant;

use super::config::LEADER_LEASE;
use super::driver::RunningCore;
use super::types::{StoredMembership, TypeConfig, Vote, entry_id};
use crate::clock::Clock;
use crate::sync::lock;

/// The time in which a resumed core finds out again how far the log of a peer that answers matches.
const SEARCH_TIME: Duration = Duration::from_secs(1);

/// The state of a Raft group, as one replica sees it.
#[derive(Clone, Debug)]
pub(super) struct View {
    pub(super) node: NodeId,
    pub(super) vote: Vote,
    pub(super) leader: Option<NodeId>,
    pub(super) is_leader: bool,
    /// The members as of the last entry.
    pub(super) members: Arc<StoredMembership>,
    pub(super) members_are_committed: bool,
    pub(super) last: Option<LogIndex>,
    pub(super) committed: Option<EntryId>,
    pub(super) applied: Option<EntryId>,
    /// When the last request was sent that a majority has answered.
    pub(super) quorum_at: Option<Instant>,
    /// The other members; empty unless this replica leads.
    pub(super) peers: Vec<PeerView>,
}

/// Another member, as the leader sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct PeerView {
    pub(super) node: NodeId,
    /// The last entry that it has acknowledged.
    pub(super) matched: Option<EntryId>,
    /// When the last request was sent that it has answered.
    pub(super) heard_at: Option<Instant>,
    /// The same for a request that left it with all committed entries. Only the steady state advances it.
    pub(super) caught_up_at: Option<Instant>,
}

impl View {
    pub(super) const fn term(&self) -> Term {
        Term::new(self.vote.leader_id.term)
    }

    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.members.membership().get_joint_config().iter().any(|voters| voters.contains(&node.get()))
    }

    /// Returns the voters in ascending order. Unlike openraft's method, this does not allocate.
    pub(super) fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.members.nodes().map(|(id, ())| NodeId::new(*id)).filter(|node| self.is_voter(*node))
    }

    pub(super) fn peer(&self, node: NodeId) -> Option<&PeerView> {
        self.peers.iter().find(|peer| peer.node == node)
    }

    /// Returns whether this replica leads, and a majority has answered it recently.
    pub(super) fn has_lease(&self, now: Instant) -> bool {
        let is_only_voter = || self.voters().eq([self.node]);
        self.is_leader && (self.quorum_at.is_some_and(|at| now < at + LEADER_LEASE) || is_only_voter())
    }

    /// Returns the entry that has set the members.
    fn members_entry(&self) -> Option<EntryId> {
        self.members.log_id().as_ref().map(entry_id)
    }

    fn of(metrics: &RaftMetrics<TypeConfig>, now: Instant) -> Self {
        let heard_at = |id: &u64| now.checked_sub(metrics.heartbeat.as_ref()?.get(id)?.as_ref()?.elapsed());
        let others = metrics.replication.iter().flatten().filter(|(id, _)| **id != metrics.id);
        let peers = others.map(|(id, matched)| PeerView {
            node: NodeId::new(*id),
            matched: matched.as_ref().map(entry_id),
            heard_at: heard_at(id),
            caught_up_at: None,
        });
        Self {
            node: NodeId::new(metrics.id),
            vote: metrics.vote,
            leader: metrics.current_leader.map(NodeId::new),
            is_leader: metrics.state.is_leader() && metrics.vote.committed,
            members: Arc::clone(&metrics.membership_config),
            members_are_committed: metrics.membership_config == metrics.committed_membership_config,
            last: metrics.last_log_index.map(LogIndex::new),
            committed: metrics.local_committed.as_ref().map(entry_id),
            applied: metrics.last_applied.as_ref().map(entry_id),
            quorum_at: metrics.last_quorum_acked.and_then(|at| now.checked_sub(at.elapsed())),
            peers: peers.collect(),
        }
    }

    /// Adds what the leader knew about its peers before its core was resumed.
    fn complete(&mut self, before: &Self, is_searching: bool) {
        self.quorum_at = self.quorum_at.max(before.quorum_at);
        for peer in &mut self.peers {
            let Some(known) = before.peer(peer.node) else { continue };
            // Later the core knows better, because the peer may have lost entries.
            if is_searching || peer.heard_at.is_none() {
                peer.matched = peer.matched.max(known.matched);
            }
            peer.heard_at = peer.heard_at.max(known.heard_at);
            peer.caught_up_at = known.caught_up_at;
        }
    }
}

/// The current view of a replica. Cheap to clone; clones share state.
#[derive(Clone)]
pub(super) struct SharedView(Arc<Mutex<Sources>>);

struct Sources {
    /// The view of the steady state; the last one, while the core runs.
    steady: View,
    core: Option<CoreSource>,
    clock: Clock,
}

struct CoreSource {
    metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    started: Instant,
    first_vote: Option<Vote>,
}

impl CoreSource {
    fn new(core: &RunningCore, now: Instant) -> Self {
        Self { metrics: core.raft.metrics(), started: now, first_vote: core.first_vote }
    }

    fn view(&self, now: Instant) -> View {
        let mut view = View::of(&self.metrics.borrow_watched(), now);
        // The core of a follower learns only from the next append that its vote is committed: see `core_store`.
        let committed = Vote { committed: true, ..view.vote };
        let leader = NodeId::new(committed.leader_id.voted_for);
        if self.first_vote == Some(committed) && leader != view.node {
            view.vote = committed;
            view.leader = Some(leader);
        }
        view
    }
}

impl SharedView {
    pub(super) fn new(core: &RunningCore, clock: Clock) -> Self {
        let core = CoreSource::new(core, clock.instant());
        let steady = core.view(core.started);
        Self(Arc::new(Mutex::new(Sources { steady, core: Some(core), clock })))
    }

    /// Calls `read` with the current view. It must not take a lock.
    pub(super) fn read<T>(&self, read: impl FnOnce(&View) -> T) -> T {
        let sources = lock(&self.0);
        match sources.of_core() {
            Some(view) => read(&view),
            None => read(&sources.steady),
        }
    }

    pub(super) fn get(&self) -> View {
        let sources = lock(&self.0);
        sources.of_core().unwrap_or_else(|| sources.steady.clone())
    }

    /// Returns whether the replica is in its steady state.
    pub(super) fn is_steady(&self) -> bool {
        lock(&self.0).core.is_none()
    }

    /// Takes the view from this core from now on.
    pub(super) fn follow(&self, core: &RunningCore) {
        let mut sources = lock(&self.0);
        sources.core = Some(CoreSource::new(core, sources.clock.instant()));
    }

    /// Changes the view of the steady state, and makes it the current one.
    pub(super) fn update(&self, change: impl FnOnce(&mut View)) {
        let mut sources = lock(&self.0);
        sources.core = None;
        change(&mut sources.steady);
    }
}

impl Sources {
    fn of_core(&self) -> Option<View> {
        let core = self.core.as_ref()?;
        let now = self.clock.instant();
        let mut view = core.view(now);
        if view.is_leader && view.vote == self.steady.vote && view.members_entry() == self.steady.members_entry() {
            view.complete(&self.steady, now < core.started + SEARCH_TIME);
        }
        Some(view)
    }
}
