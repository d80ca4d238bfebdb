//! Repair: moves partitions that are on leaving nodes, or have another number of replicas than they are to have.
//!
//! The target is chosen among all nodes that stay in the cluster and have room. If the best spread over racks needs a
//! node that is fenced or drained, the move waits for it: that state passes, and a worse spread would not.

use highwater_types::NodeId;

use super::Plan;
use super::loads::Loads;
use crate::assignment::Assignment;
use crate::image::MetadataImage;
use crate::node::NodeState;
use crate::topic::Topic;

pub(super) fn steps(plan: &mut Plan<'_>) {
    let image = plan.image;
    for (partition, topic, assignment) in image.partitions() {
        if !plan.has_room() {
            return;
        }
        if assignment.is_moving() || plan.touched.contains(&partition) || !is_due(image, topic, assignment) {
            continue;
        }
        // Balancing leaves the partition alone, also while its repair has to wait.
        plan.touched.insert(partition);
        if let Some(target) = target(image, &plan.loads, &assignment.replicas, width(topic, assignment)) {
            plan.begin_move(partition, &assignment.replicas, target);
        }
    }
}

/// Returns whether a partition has to be repaired.
pub(super) fn is_due(image: &MetadataImage, topic: &Topic, assignment: &Assignment) -> bool {
    assignment.replicas.len() != width(topic, assignment)
        || assignment.replicas.iter().any(|node| is_leaving(image, *node))
}

fn width(topic: &Topic, assignment: &Assignment) -> usize {
    usize::try_from(topic.replicas_of(assignment)).unwrap_or(usize::MAX)
}

fn is_leaving(image: &MetadataImage, node: NodeId) -> bool {
    image.member(node).is_some_and(|member| member.state == NodeState::Decommissioning)
}

/// Returns the nodes that should hold the partition; `None` if it cannot move yet.
fn target(image: &MetadataImage, loads: &Loads, replicas: &[NodeId], width: usize) -> Option<Vec<NodeId>> {
    let staying = replicas.iter().copied().filter(|node| !is_leaving(image, *node)).collect();
    let mut target = shrunk(image, loads, staying, width)?;
    let successor_of = |node: NodeId| image.member(node)?.successor;
    let successors: Vec<NodeId> = replicas.iter().copied().filter_map(successor_of).collect();
    while target.len() < width {
        let free =
            image.nodes().map(|node| node.node).filter(|node| !is_leaving(image, *node) && loads.has_room(*node));
        let next = free.filter(|node| !target.contains(node)).min_by_key(|node| {
            let load = loads.of(*node);
            (loads.rack_mates(*node, &target), !successors.contains(node), !load.is_ready, load.replicas, *node)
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

/// Drops replicas until at most `width` are left; the order of the others stays. Returns `None` while that would give up
/// a node that answers for one that does not.
fn shrunk(image: &MetadataImage, loads: &Loads, mut replicas: Vec<NodeId>, width: usize) -> Option<Vec<NodeId>> {
    let is_fenced = |node: NodeId| image.member(node).is_none_or(|member| member.is_fenced);
    let mut drops_a_live_node = false;
    while replicas.len() > width {
        let gone = loads.most_dispensable(&replicas)?;
        drops_a_live_node |= !is_fenced(gone);
        replicas.retain(|node| *node != gone);
    }
    let has_to_wait = drops_a_live_node && replicas.iter().copied().any(is_fenced);
    (!has_to_wait).then_some(replicas)
}
