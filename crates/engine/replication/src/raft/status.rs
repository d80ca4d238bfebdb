//! The status of a replica: the members of its Raft group, its positions, and the progress of each peer.
//!
//! Owns: the conversion from its view.
//! Never: makes a decision. A status is a moment old when it is read, and fields that only a leader knows are empty
//! elsewhere.

use std::collections::BTreeSet;

use highwater_types::{LogIndex, NodeId};

use super::in_sync::Following;
use super::replica::Replica;
use super::supervisor::Leadership;
use super::types::StoredMembership;
use super::view::{PeerView, View};

/// The members of a Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The nodes whose majority commits.
    pub voters: BTreeSet<NodeId>,
    /// During a change: the voters afterwards, whose majority is already needed too.
    pub incoming: Option<BTreeSet<NodeId>>,
    /// The nodes that receive every entry but have no vote.
    pub learners: BTreeSet<NodeId>,
}

/// The progress of a peer, as its leader knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerProgress {
    pub node: NodeId,
    /// Set if its acknowledgement counts for a majority.
    pub is_voter: bool,
    /// The last entry that it is known to have on disk; `None` before it has answered.
    pub matched: Option<LogIndex>,
    /// Set if it lacks a part of a damaged segment of the leader. It is then not in sync, however few entries it lacks.
    pub waits_for_repair: bool,
    /// Set if it lacks many committed bytes, and has not had all of them for seconds.
    pub is_far_behind: bool,
    /// The time since its last answer, in milliseconds; `None` before the first one.
    pub heard_ms: Option<u64>,
}

/// The status of a Raft group, as one of its replicas sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The name of the Raft group in messages.
    pub group: String,
    /// The leader, and the role of this replica.
    pub leadership: Leadership,
    /// The members as of the last entry here, committed or not.
    pub members: Members,
    /// Set if that membership is committed.
    pub members_are_committed: bool,
    /// The last entry of the log here.
    pub last_index: Option<LogIndex>,
    /// The last entry that is known here to be committed.
    pub committed_index: Option<LogIndex>,
    /// The last entry that is applied here.
    pub applied_index: Option<LogIndex>,
    /// Set while this replica is being rebuilt from its peers after damage. Until that is done, it takes no part in
    /// elections.
    pub is_recovering: bool,
    /// The progress of the other members; empty if this replica does not lead.
    pub peers: Vec<PeerProgress>,
}

impl Members {
    /// Returns all nodes that receive entries.
    pub fn all(&self) -> BTreeSet<NodeId> {
        self.voters.iter().chain(self.incoming.iter().flatten()).chain(&self.learners).copied().collect()
    }

    /// Returns all nodes that have a vote, including the future voters during a change.
    pub fn all_voters(&self) -> BTreeSet<NodeId> {
        self.voters.iter().chain(self.incoming.iter().flatten()).copied().collect()
    }

    pub(super) fn of(stored: &StoredMembership) -> Self {
        let node = |id: u64| NodeId::new(id);
        let mut configs = stored.membership().get_joint_config().iter();
        let mut next = || configs.next().map(|ids| ids.iter().copied().map(node).collect::<BTreeSet<_>>());
        let voters = next().unwrap_or_default();
        let incoming = next();
        let learners = stored.membership().non_write_voter_ids().map(node).collect();
        Self { voters, incoming, learners }
    }
}

impl PeerProgress {
    /// Returns how many entries it lacks of a log that ends at `last`; `None` if it never answered, or waits for a repair.
    pub fn lag_behind(&self, last: Option<LogIndex>) -> Option<u64> {
        let matched = self.matched.filter(|_| !self.waits_for_repair)?;
        Some(last.unwrap_or_default().get().saturating_sub(matched.get()))
    }

    /// Returns how closely it follows a log that ends at `last`.
    pub fn following(&self, last: Option<LogIndex>) -> Following {
        Following { lag: self.lag_behind(last), is_far_behind: self.is_far_behind, heard_ms: self.heard_ms }
    }
}

impl ReplicaStatus {
    /// Returns the [lag](PeerProgress::lag_behind) of a peer compared with the leader.
    pub fn lag_of(&self, peer: &PeerProgress) -> Option<u64> {
        peer.lag_behind(self.last_index)
    }
}

/// The last entry that a member is known to have, and the last entry of the leader's log.
#[derive(Clone, Copy)]
pub(super) struct Matched {
    pub(super) matched: Option<LogIndex>,
    pub(super) end: LogIndex,
}

impl Replica {
    /// Returns the progress of a member; `None` if this replica does not lead.
    pub(super) fn progress_of(&self, node: NodeId) -> Option<Matched> {
        self.raft_group().view.read(|view| {
            let matched = view.peer(node).and_then(|peer| peer.matched).map(|id| id.index);
            view.is_leader.then(|| Matched { matched, end: view.last.unwrap_or_default() })
        })
    }

    /// Returns the members as of the last entry here, committed or not.
    pub fn members(&self) -> Members {
        self.raft_group().view.read(|view| Members::of(&view.members))
    }

    /// Returns the current status of this replica.
    pub fn status(&self) -> ReplicaStatus {
        let view = self.raft_group().view.get();
        let slowest = view.peers.iter().filter_map(|peer| Some(peer.matched?.index)).min();
        let damaged_through = slowest.and_then(|slowest| self.end_of_damage(slowest));
        let of_peer = |peer| self.progress(peer, &view, damaged_through);
        ReplicaStatus {
            group: self.group().to_owned(),
            leadership: self.current_leadership(),
            members: Members::of(&view.members),
            members_are_committed: view.members_are_committed,
            last_index: view.last,
            committed_index: view.committed.map(|id| id.index),
            applied_index: view.applied.map(|id| id.index),
            is_recovering: self.is_recovering(),
            peers: view.peers.iter().map(of_peer).collect(),
        }
    }

    fn progress(&self, peer: &PeerView, view: &View, damaged_through: Option<LogIndex>) -> PeerProgress {
        let timer = &self.raft_group().timer;
        let now = timer.now();
        // The last answer to an append or to a coalesced heartbeat, whichever is newer.
        let heard_at = peer.heard_at.max(timer.lock().agreed_at(peer.node));
        let matched = peer.matched.map(|id| id.index);
        PeerProgress {
            node: peer.node,
            is_voter: view.is_voter(peer.node),
            matched,
            waits_for_repair: matched.is_some() && matched < damaged_through,
            is_far_behind: self.is_far_behind(peer, view, now),
            heard_ms: heard_at.and_then(|at| u64::try_from(now.duration_since(at).as_millis()).ok()),
        }
    }

    /// Returns the last entry of the damaged segments. Saves the search if all sealed segments end by `matched`.
    fn end_of_damage(&self, matched: LogIndex) -> Option<LogIndex> {
        self.log().last_sealed().filter(|sealed| *sealed > matched)?;
        self.log().damaged_segments().last().map(|segment| segment.last_index)
    }

    /// Returns whether a majority of the voters has answered this leader within the last election timeout. If this
    /// replica does not lead, returns whether it knows the leader.
    pub fn is_in_touch(&self) -> bool {
        let group = self.raft_group();
        group.view.read(|view| !view.is_leader && view.leader.is_some_and(|leader| leader != view.node))
            || group.leads_a_majority()
    }

    /// Returns whether this replica leads, and a majority has answered it so recently that no other can have been elected.
    /// The leader of an idle Raft group has no lease.
    pub fn has_lease(&self) -> bool {
        let group = self.raft_group();
        let now = group.timer.now();
        group.view.read(|view| view.has_lease(now))
    }

    /// Returns whether the replica is in its steady state, in which it works without openraft's core.
    pub fn is_steady(&self) -> bool {
        self.raft_group().view.is_steady()
    }
}
