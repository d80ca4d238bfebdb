//! The timer of a replica that [sleeps](crate::raft::sleepers): the pulses between two nodes stand for its heartbeats.
//!
//! Invariant: a replica sleeps only in its steady state, and wakes before its log changes.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_types::NodeId;
use tokio::time::Instant;

use super::{ElectionTimer, IdleState, LeaderContact};
use crate::raft::sleepers::{PULSE_TIMEOUT, Sleep};

/// The time without writes after which a Raft group sleeps. One that is written every few seconds stays awake.
const SLEEP_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Sleeping {
    is_allowed: bool,
    /// A follower's place among the groups behind its leader's node.
    behind_leader: Option<Sleep>,
    /// A leader's places in the lists for the other members.
    at_members: BTreeMap<NodeId, Sleep>,
    /// The number of other members, once the leader has a place for each and needs no checks.
    resting_with: Option<usize>,
}

impl Sleeping {
    /// Returns the time of the last pulse that a member has answered while the group slept there.
    pub(super) fn pulsed_at(&self, member: NodeId) -> Option<Instant> {
        self.at_members.get(&member)?.pulsed_at()
    }

    pub(super) const fn resting_with(&self) -> Option<usize> {
        self.resting_with
    }

    /// Ends the sleep of a leader.
    pub(super) fn leave_members(&mut self) {
        self.at_members.clear();
        self.resting_with = None;
    }
}

impl ElectionTimer {
    pub(in crate::raft) fn allow_sleep(&mut self, is_allowed: bool) {
        self.wake();
        self.sleeping.is_allowed = is_allowed;
    }

    /// Returns whether the replica has slept, and so may have to be checked again.
    pub(in crate::raft) fn wake(&mut self) -> bool {
        if self.sleeping.behind_leader.is_none() && self.sleeping.at_members.is_empty() {
            return false;
        }
        self.contact = self.contact();
        self.sleeping.behind_leader = None;
        for member in self.sleeping.at_members.keys().copied().collect::<Vec<_>>() {
            self.wake_at(member);
        }
        true
    }

    /// Lists the group in the heartbeats to one member again.
    pub(in crate::raft) fn wake_at(&mut self, member: NodeId) {
        self.agreed.extend(self.agreed_at(member).map(|at| (member, at)));
        self.sleeping.at_members.remove(&member);
        self.sleeping.resting_with = None;
    }

    /// Returns the last contact to the leader, which may be a pulse.
    pub(super) fn contact(&self) -> Option<LeaderContact> {
        let contact = self.contact?;
        match self.pulsed_at() {
            Some(at) if at > contact.at => Some(LeaderContact { at, is_heartbeat: true, ..contact }),
            _ => Some(contact),
        }
    }

    /// Returns when the leader's node has last confirmed that this sleeping follower has the whole log.
    pub(in crate::raft) fn pulsed_at(&self) -> Option<Instant> {
        self.sleeping.behind_leader.as_ref()?.pulsed_at()
    }

    /// Lets a follower sleep that has just agreed to a heartbeat. Returns whether it does.
    pub(in crate::raft) fn sleep_behind_leader(&mut self, place: impl FnOnce() -> Sleep) -> bool {
        self.sleeping.behind_leader = None;
        self.sleeping.behind_leader = self.sleeping.is_allowed.then(place);
        self.sleeping.is_allowed
    }

    /// Returns whether this leader asks its members to sleep.
    pub(in crate::raft) fn is_tired(&self, now: Instant) -> bool {
        let has_lasted = |since: Instant| now >= since + SLEEP_AFTER;
        let is_idle = self.idle.is_some_and(|(_, since)| has_lasted(since)) && self.written_at.is_none_or(has_lasted);
        self.sleeping.is_allowed && self.is_quiet && is_idle
    }

    pub(in crate::raft) fn sleeps_at(&self, member: NodeId) -> bool {
        self.sleeping.at_members.contains_key(&member)
    }

    /// Notes that a member sleeps in this state, unless the leader has woken since it asked.
    pub(in crate::raft) fn sleep_at(
        &mut self,
        member: NodeId,
        idle: IdleState,
        now: Instant,
        place: impl FnOnce() -> Sleep,
    ) {
        if self.is_tired(now) && self.idle_state() == Some(idle) {
            self.sleeping.at_members.entry(member).or_insert_with(place);
        }
    }

    /// Sleeps without a member whose node is down. When that returns, its list differs, which wakes the group.
    pub(in crate::raft) fn sleep_without(&mut self, member: NodeId, place: impl FnOnce() -> Sleep) {
        self.agreed.remove(&member);
        self.sleeping.at_members.entry(member).or_insert_with(place);
    }

    /// Notes the members of a leader after a check.
    pub(in crate::raft) fn note_members(&mut self, others: &[NodeId]) {
        let all_sleep = self.is_quiet && others.iter().all(|member| self.sleeps_at(*member));
        self.sleeping.resting_with = all_sleep.then_some(others.len());
    }

    /// Returns whether the replica needs no checks until it wakes, or the pulses of its leader stop.
    pub(in crate::raft) fn is_resting(&self, now: Instant) -> bool {
        self.sleeping.resting_with.is_some() || self.pulsed_at().is_some_and(|at| now < at + PULSE_TIMEOUT)
    }
}
