//! The timer of a replica, applied to the role that its view shows.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use highwater_storage::LogKey;
use highwater_types::NodeId;
use tokio::time::Instant;

use super::election_timer::{Action, ElectionTimer, IdleState, Role};
use super::raft_groups::WeakRaftGroups;
use super::recovery::Recovery;
use super::sleepers::Sleepers;
use super::view::{PeerView, SharedView, View};
use crate::clock::Clock;
use crate::sync::lock;

pub(super) struct ReplicaTimer {
    key: LogKey,
    groups: WeakRaftGroups,
    view: SharedView,
    clock: Clock,
    recovery: Recovery,
    /// A number that differs between Raft groups, so that a different follower campaigns first in each.
    rotation: u64,
    /// A number that differs between replicas, so that failed campaigns are not repeated in step.
    seed: u64,
    timer: Mutex<ElectionTimer>,
}

impl ReplicaTimer {
    pub(super) fn new(key: LogKey, view: SharedView, recovery: Recovery, clock: Clock, groups: WeakRaftGroups) -> Self {
        let rotation = u64::from(crc32fast::hash(&key.to_bytes()));
        let seed = rotation ^ view.read(|view| view.node.get());
        Self { key, groups, view, clock, recovery, rotation, seed, timer: Mutex::default() }
    }

    /// Returns the timer itself.
    pub(super) fn lock(&self) -> MutexGuard<'_, ElectionTimer> {
        lock(&self.timer)
    }

    /// Returns the time, for the methods of the timer.
    pub(super) fn now(&self) -> Instant {
        self.clock.instant()
    }

    /// Handles a coalesced heartbeat, and sleeps among the `sleepers` if the leader asks for that. Returns whether this
    /// replica agrees.
    pub(super) fn heartbeat_received(&self, from: NodeId, reported: IdleState, sleepers: Option<&Sleepers>) -> bool {
        self.wake();
        let now = self.now();
        let role = self.role(now);
        let mut timer = self.lock();
        timer.heartbeat_received(&role, from, reported, now)
            && sleepers.is_none_or(|list| timer.sleep_behind_leader(|| list.add(self.key, reported)))
    }

    /// Ends the sleep, if there is one.
    pub(super) fn wake(&self) {
        let has_slept = self.lock().wake();
        if has_slept && let Some(groups) = self.groups.upgrade() {
            groups.set_timed(self.key, true);
        }
    }

    /// Returns the action that is due, and for an idle leader its state and the other members.
    pub(super) fn check(&self, now: Instant) -> (Action, Option<(IdleState, Vec<NodeId>)>) {
        let role = self.role(now);
        let mut timer = self.lock();
        let action = timer.check(&role, now, self.seed);
        match role {
            Role::Leader { others, .. } => (action, timer.idle_state().map(|idle| (idle, others))),
            _ => (action, None),
        }
    }

    pub(super) fn begin_campaign(&self, now: Instant) {
        let term = self.view.read(View::term);
        self.lock().begin_campaign(term, now, self.seed);
    }

    /// Returns the age of a campaign that has neither failed nor led to a commit yet.
    pub(super) fn age_of_open_campaign(&self, now: Instant) -> Option<Duration> {
        let campaign = self.lock().open_campaign(now)?;
        let has_ended = self.view.read(|view| {
            let has_failed = 2 * campaign.refusals >= view.voters().count();
            has_failed || view.applied.is_some_and(|applied| applied.term > campaign.term)
        });
        (!has_ended).then(|| now.duration_since(campaign.began))
    }

    fn role(&self, now: Instant) -> Role {
        match self.view.read(|view| role(view, self.rotation, now)) {
            Role::Follower { .. } | Role::Leaderless { .. } if !self.recovery.may_campaign() => Role::Observer,
            role => role,
        }
    }
}

fn role(view: &View, rotation: u64, now: Instant) -> Role {
    let term = view.term();
    let idle =
        view.last.filter(|_| view.committed.map(|id| id.index) == view.last).map(|last| IdleState { term, last });
    if view.is_leader {
        let others = view.peers.iter().map(|peer| peer.node).collect();
        let lacks = |peer: &&PeerView| idle.is_some() && peer.matched.map(|id| id.index) != view.last;
        let behind = view.peers.iter().filter(lacks).map(|peer| peer.node).collect();
        return Role::Leader { others, behind, idle, quorum_age: view.quorum_at.map(|at| now.duration_since(at)) };
    }
    let leader = view.leader.filter(|_| view.vote.committed);
    match (leader.filter(|leader| *leader != view.node), rank(view, leader, rotation)) {
        (Some(leader), rank) => Role::Follower { leader, term, idle, rank },
        (None, Some(rank)) => Role::Leaderless { rank },
        (None, None) => Role::Observer,
    }
}

/// Returns the replica's place in the order of campaigns, or `None` if it has no vote.
fn rank(view: &View, leader: Option<NodeId>, rotation: u64) -> Option<u32> {
    let candidates = || view.voters().filter(|node| Some(*node) != leader);
    let place = candidates().position(|node| node == view.node)? as u64;
    u32::try_from((place + rotation) % candidates().count() as u64).ok()
}
