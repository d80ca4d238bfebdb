//! The steps that the Raft groups led by this node need.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_metadata::{Assignment, MetadataImage, NodeState};
use highwater_types::{NodeId, PartitionId, Term, TopicId, TopicPartition};
use tokio::time::Instant;

use super::{ReassignmentExecutor, by_id};
use crate::raft::{Replica, ReplicaStatus};

/// The time for which the preferred leader must have been fit before it leads again. Otherwise a node that keeps
/// failing would take its leaderships along each time.
const PREFERRED_LEADER_DELAY: Duration = Duration::from_secs(10);

/// Stands for the metadata group, whose log has this key. No topic has that ID.
pub(super) const METADATA: TopicPartition =
    TopicPartition { topic: TopicId::from_bytes([0; 16]), partition: PartitionId::new(0) };

/// A single step of one Raft group.
pub(super) struct Step {
    pub(super) partition: TopicPartition,
    pub(super) replica: Replica,
    /// The generation of the assignment that requires it.
    pub(super) generation: u32,
    pub(super) action: Action,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Hand the leadership to another node.
    TransferLeadership { to: NodeId },
    /// Make the members those of the assignment, and report to the controller if that finishes a move.
    MatchMembers,
}

/// The results of the previous check.
#[derive(Debug, Default)]
pub(super) struct History(BTreeMap<TopicPartition, Observation>);

impl History {
    /// Returns whether a leadership is to be transferred after a delay.
    pub(super) fn is_waiting(&self) -> bool {
        self.0.values().any(|observation| observation.better.is_some())
    }
}

#[derive(Clone, Copy, Debug)]
struct Observation {
    term: Term,
    generation: u32,
    /// Set if the assignment changed while this node was or became the leader: then an operator is waiting.
    is_requested: bool,
    /// The node that should lead, and since when.
    better: Option<(NodeId, Instant)>,
}

/// Checks every Raft group. Returns at most `steps_max` steps, for groups that are not busy.
pub(super) fn find_steps(
    executor: &ReassignmentExecutor,
    image: &MetadataImage,
    history: &mut History,
    busy: &BTreeSet<TopicPartition>,
    steps_max: usize,
) -> Vec<Step> {
    if image.members().len() == 1 && image.removed().len() == 0 {
        // No Raft group can have another member or another leader.
        return Vec::new();
    }
    let groups = by_id(&executor.partitions.borrow());
    let (mut steps, mut observed) = (Vec::new(), BTreeMap::new());
    if steps_max > 0
        && !busy.contains(&METADATA)
        && let Some(to) = executor.better_metadata_leader(image, &BTreeSet::new())
    {
        let (replica, action) = (executor.metadata.clone(), Action::TransferLeadership { to });
        steps.push(Step { partition: METADATA, replica, generation: 0, action });
    }
    for (partition, replica) in groups {
        let led = replica.current_leadership();
        let Some(assignment) = image.assignment(partition) else { continue };
        let before = history.0.get(&partition).copied();
        if !led.is_leader || !led.serves_writes {
            // A new leader has to notice a request that was made between its election and its first check.
            let generation = before.filter(|_| led.is_leader).map_or(assignment.generation, |before| before.generation);
            observed.insert(partition, Observation { term: led.term, generation, is_requested: false, better: None });
            continue;
        }
        let status = replica.status();
        let action = if let Some(action) = membership_action(assignment, &status) {
            observed.insert(partition, Observation::while_members_change(led.term, assignment));
            Some(action)
        } else {
            let better =
                executor.better_partition_leader(image, partition.topic, assignment, &status, &BTreeSet::new());
            let now = executor.clock.instant();
            let observation = Observation::next(before, led.term, assignment.generation, better, now);
            observed.insert(partition, observation);
            let is_urgent = observation.is_requested || !may_stay_leader(executor, image, partition.topic, assignment);
            let has_waited = |since: Instant| now.duration_since(since) >= PREFERRED_LEADER_DELAY;
            let is_due = observation.better.is_some_and(|(_, since)| is_urgent || has_waited(since));
            if is_due { better.map(|to| Action::TransferLeadership { to }) } else { None }
        };
        if let Some(action) = action
            && steps.len() < steps_max
            && !busy.contains(&partition)
        {
            steps.push(Step { partition, replica, generation: assignment.generation, action });
        }
    }
    history.0 = observed;
    steps
}

/// Returns the action that gives the Raft group the members that the image requires, if it needs one.
fn membership_action(assignment: &Assignment, status: &ReplicaStatus) -> Option<Action> {
    let voters: BTreeSet<NodeId> = assignment.target_replicas().iter().copied().collect();
    let members = &status.members;
    let is_done = members.incoming.is_none() && members.voters == voters && members.learners.is_empty();
    match is_done {
        true => (assignment.is_moving() && status.members_are_committed).then_some(Action::MatchMembers),
        false => Some(Action::MatchMembers),
    }
}

fn may_stay_leader(
    executor: &ReassignmentExecutor,
    image: &MetadataImage,
    topic: TopicId,
    assignment: &Assignment,
) -> bool {
    let is_active = image.member(executor.node).is_some_and(|member| member.state == NodeState::Active);
    is_active && assignment.target_replicas().contains(&executor.node) && !executor.disk_space.is_full_here(topic)
}

impl Observation {
    /// The leader that a move names takes over as soon as the move is done.
    fn while_members_change(term: Term, assignment: &Assignment) -> Self {
        Self { term, generation: assignment.generation, is_requested: assignment.is_moving(), better: None }
    }

    fn next(before: Option<Self>, term: Term, generation: u32, better: Option<NodeId>, now: Instant) -> Self {
        let has_changed = before.is_some_and(|before| before.generation != generation);
        let before = before.filter(|before| before.term == term);
        let is_requested = has_changed || before.is_some_and(|before| before.is_requested);
        let since = before.and_then(|before| before.better).filter(|(node, _)| Some(*node) == better);
        let better = better.map(|node| since.unwrap_or((node, now)));
        // Once the right node leads, the next change of leaders is not an operator's request.
        Self { term, generation, is_requested: is_requested && better.is_some(), better }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_that_a_move_names_is_not_delayed_but_one_that_returns_is() {
        let nodes = |numbers: [u64; 3]| numbers.map(NodeId::new).to_vec();
        let is_requested_after = |assignment: &Assignment| {
            let before = Observation::while_members_change(Term::new(1), assignment);
            let now = crate::clock::Clock::system().instant();
            Observation::next(Some(before), Term::new(1), assignment.generation, Some(NodeId::new(4)), now).is_requested
        };
        let moving = Assignment { target: Some(nodes([4, 1, 2])), ..Assignment::new(nodes([1, 2, 3])) };
        assert!(is_requested_after(&moving));
        assert!(!is_requested_after(&Assignment::new(nodes([4, 1, 2]))));
    }
}
