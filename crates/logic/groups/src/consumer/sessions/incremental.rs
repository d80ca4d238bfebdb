//! Incremental groups, which have members of Kafka's consumer protocol (KIP-848). They have no join rounds: the server
//! computes a target for each member, and each member moves towards its own with its heartbeats.
//!
//! ```text
//!   assigned to A ──A's heartbeat──► revoked from A ──A reports the release──► free ──B's heartbeat──► assigned to B
//! ```
//!
//! Owns: the targets (`target`), a member's way to its target (`reconcile`), the requests of both protocols
//! (`heartbeat`, `classic`), and the conversion of a running group from one protocol to the other (`convert`).
//!
//! Invariants:
//! - A member gets a partition only while no member holds it. What members hold is recorded; the targets are not, and
//!   a new leader computes them again.
//! - A member stays in its epoch until it has released all partitions that were revoked from it.
//! - The phase of an incremental group is stable.

pub(super) mod classic;
mod convert;
mod heartbeat;
mod reconcile;
mod target;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use highwater_types::TopicPartition;

use super::live::{LiveGroup, LiveMember};
use super::rebalance;
use super::step::Step;
use crate::consumer::command::{GroupState, Identity, MemberError};
use crate::consumer::ids::Moment;
use crate::consumer::member::{Member, Progress};

/// What a live group needs while it is incremental.
#[derive(Debug, Default)]
pub(super) struct Incremental {
    /// The number of members that may be reading each partition. Only a converted group can have more than one.
    holders: BTreeMap<TopicPartition, usize>,
    /// Why the targets have to be computed again, if they have to.
    change: Option<Change>,
    /// The earliest time at which they are.
    assign_at: Moment,
}

/// A reason to compute the targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    /// Topics may have changed. A generation starts if a target changes.
    Topics,
    /// A member joined, left, or asked for something else. A generation starts.
    Members,
}

impl Incremental {
    pub(super) fn note(&mut self, change: Change) {
        self.change = self.change.max(Some(change));
    }

    /// Returns when the targets are due.
    pub(super) fn deadline(&self) -> Option<Moment> {
        self.change.map(|_| self.assign_at)
    }

    fn is_free(&self, at: &TopicPartition) -> bool {
        !self.holders.contains_key(at)
    }

    fn hold(&mut self, member: &Member) {
        member.progress.held_since.keys().for_each(|at| *self.holders.entry(*at).or_default() += 1);
    }

    fn release(&mut self, member: &Member) {
        for at in member.progress.held_since.keys() {
            match self.holders.entry(*at) {
                Entry::Occupied(holders) if *holders.get() == 1 => drop(holders.remove()),
                holders => drop(holders.and_modify(|count| *count -= 1)),
            }
        }
    }
}

/// Derives the volatile state from the members, after an election or a conversion.
pub(super) fn resume(group: &mut LiveGroup) {
    group.incremental = Incremental { change: Some(Change::Topics), ..Incremental::default() };
    for entry in group.members.values_mut() {
        entry.target = entry.member.assignment.partitions().to_vec();
        group.incremental.hold(&entry.member);
    }
}

/// Continues without the members that were removed, if any, and computes the targets if they are due.
pub(super) fn continue_without(group: &mut LiveGroup, step: &mut Step<'_>, removed: &[LiveMember]) {
    for entry in removed {
        group.incremental.release(&entry.member);
        group.incremental.note(Change::Members);
    }
    if !convert::downgrade_if_classic(group, step) {
        target::assign_if_due(group, step);
    }
}

/// Moves all members to an epoch that they do not know, so that they lose their partitions and join again.
pub(super) fn fence(group: &mut LiveGroup, step: &mut Step<'_>) {
    group.advance();
    for LiveMember { member, .. } in group.members.values_mut().filter(|entry| !entry.member.is_away()) {
        member.progress = Progress { is_fenced: true, ..Progress::starting_at(group.generation, member.may_own()) };
    }
    rebalance::record_generation(group, step, true);
}

pub(super) fn state(group: &LiveGroup) -> GroupState {
    let has_arrived = |entry: &LiveMember| entry.member.has_reached(group.generation) && entry.missing().count() == 0;
    match group.incremental.change {
        Some(_) => GroupState::Assigning,
        None if group.members.values().all(has_arrived) => GroupState::Stable,
        None => GroupState::Reconciling,
    }
}

/// Checks the sender of a commit. A commit may cross the answer that raises the member's epoch, so an earlier epoch is
/// accepted for the partitions that the member has held since then (KIP-1251).
pub(super) fn check_commit(
    group: &mut LiveGroup,
    by: &Identity,
    mut partitions: impl Iterator<Item = TopicPartition>,
) -> Result<(), MemberError> {
    group.identify(&by.member, by.instance.as_ref())?;
    let has_held_all = group.members.get(&by.member).is_some_and(|entry| {
        let Progress { epoch, held_since, .. } = &entry.member.progress;
        let has_held = |at| held_since.get(&at).is_some_and(|since| *since <= by.generation);
        Some(by.generation) < *epoch && partitions.all(has_held)
    });
    if has_held_all { Ok(()) } else { group.member_of(by).map(drop) }
}
