//! Repair: moves partitions that are on leaving or lost nodes, or have another number of replicas than they are to have.
//!
//! The target is chosen among all nodes that stay in the cluster and have room. If the best spread over racks needs a
//! node that is fenced or drained, the move waits for it: that state passes, and a worse spread would not.

use highwater_types::NodeId;

use super::loads::{Loads, TopicCounts};
use super::survey::Usage;
use super::{Plan, Reason};
use crate::assignment::Assignment;
use crate::image::MetadataImage;
use crate::node::{NodeState, Standing};
use crate::topic::Topic;

pub(super) fn steps(plan: &mut Plan<'_>, replaces_lost: bool) {
    let image = plan.image;
    let repair = Repair { image, replaces_lost };
    let mut counted = None;
    for (partition, topic, assignment) in image.partitions() {
        if !plan.has_room_for(1) {
            return;
        }
        if assignment.is_moving() || plan.touched.contains(&partition) {
            continue;
        }
        let Some(reason) = repair.reason(topic, assignment) else { continue };
        // Balancing leaves the partition alone, also while its repair has to wait.
        plan.touched.insert(partition);
        // Such a move could not make progress, and a lost node may have the last copy.
        if !plan.loads.has_majority(&assignment.replicas) {
            continue;
        }
        counted.take_if(|(id, _)| *id != topic.id);
        let (_, counts) = counted.get_or_insert_with(|| (topic.id, TopicCounts::of_replicas(&topic.partitions)));
        let need = Need { width: width(topic, assignment), usage: plan.survey.usage(partition), counts };
        let Some(target) = repair.target(&plan.loads, &assignment.replicas, &need) else { continue };
        let added: Vec<NodeId> = target.iter().copied().filter(|node| !assignment.replicas.contains(node)).collect();
        if plan.begin_move(partition, &assignment.replicas, target, reason) {
            added.into_iter().for_each(|node| counts.add(node));
        }
    }
}

/// Returns whether a partition has to be repaired.
pub(super) fn is_due(image: &MetadataImage, topic: &Topic, assignment: &Assignment) -> bool {
    Repair { image, replaces_lost: true }.reason(topic, assignment).is_some()
}

fn width(topic: &Topic, assignment: &Assignment) -> usize {
    usize::try_from(topic.replicas_of(assignment)).unwrap_or(usize::MAX)
}

struct Repair<'a> {
    image: &'a MetadataImage,
    /// False while the autopilot pauses.
    replaces_lost: bool,
}

/// What a partition asks of its nodes.
struct Need<'a> {
    width: usize,
    usage: Usage,
    /// The replicas of its topic.
    counts: &'a TopicCounts,
}

impl Repair<'_> {
    fn reason(&self, topic: &Topic, assignment: &Assignment) -> Option<Reason> {
        let reasons = || assignment.replicas.iter().filter_map(|node| self.reason_to_leave(*node));
        if let Some(reason) = reasons().min_by_key(|reason| *reason != Reason::Decommission) {
            return Some(reason);
        }
        (assignment.replicas.len() != width(topic, assignment)).then_some(Reason::ReplicaCount)
    }

    fn reason_to_leave(&self, node: NodeId) -> Option<Reason> {
        let member = self.image.member(node)?;
        if member.state == NodeState::Decommissioning {
            return Some(Reason::Decommission);
        }
        (self.replaces_lost && member.standing == Standing::Lost).then_some(Reason::LostNode)
    }

    fn stays(&self, node: NodeId) -> bool {
        self.reason_to_leave(node).is_none()
    }

    /// Returns the nodes that should hold the partition; `None` if it cannot move yet.
    fn target(&self, loads: &Loads, replicas: &[NodeId], need: &Need<'_>) -> Option<Vec<NodeId>> {
        let staying = replicas.iter().copied().filter(|node| self.stays(*node)).collect();
        let mut target = shrunk(loads, staying, need.width)?;
        let successor_of = |node: NodeId| self.image.member(node)?.successor;
        let successors: Vec<NodeId> = replicas.iter().copied().filter_map(successor_of).collect();
        while target.len() < need.width {
            let is_free = |node: &NodeId| {
                self.stays(*node) && !target.contains(node) && loads.of(*node).has_room_to_repair(need.usage)
            };
            let next = self.image.nodes().map(|node| node.node).filter(is_free).min_by_key(|node| {
                let load = loads.of(*node);
                let fit = (loads.rack_mates(*node, &target), !successors.contains(node), !load.is_ready);
                (fit, !load.has_room_to_balance(need.usage), need.counts.of(*node), load.planned.replicas, *node)
            })?;
            // A successor takes the same place in the list, and with it the preferred leadership.
            let before = replicas.iter().take_while(|node| successor_of(**node) != Some(next));
            let place = match successors.contains(&next) {
                true => before.filter(|node| target.contains(node)).count(),
                false => target.len(),
            };
            target.insert(place, next);
        }
        // The preferred leader leaves: the node that leads the fewest partitions comes first.
        if replicas.first().is_some_and(|first| !target.contains(first))
            && !target.first().is_some_and(|first| successors.contains(first))
        {
            let least = |(_, node): &(usize, &NodeId)| (!loads.of(**node).is_ready, loads.of(**node).leads);
            let first = target.iter().enumerate().min_by_key(least).map_or(0, |(place, _)| place);
            target.swap(0, first);
        }
        Some(target)
    }
}

/// Drops replicas until at most `width` are left; the order of the others stays. Returns `None` while that would give up
/// a node that answers for one that does not.
fn shrunk(loads: &Loads, mut replicas: Vec<NodeId>, width: usize) -> Option<Vec<NodeId>> {
    let mut drops_a_live_node = false;
    while replicas.len() > width {
        let gone = loads.most_dispensable(&replicas)?;
        drops_a_live_node |= loads.of(gone).is_alive;
        replicas.retain(|node| *node != gone);
    }
    let has_to_wait = drops_a_live_node && replicas.iter().any(|node| !loads.of(*node).is_alive);
    (!has_to_wait).then_some(replicas)
}
