//! Finds partitions whose replicas could be spread better over racks. Balancing moves exactly those that are reported
//! as a problem of the cluster.

use highwater_types::{NodeId, TopicPartition};

use super::loads::Loads;
use super::repair;
use super::survey::{Survey, Usage};
use crate::command::Policy;
use crate::image::MetadataImage;

/// Returns the partitions that balancing would spread better over racks, each with the nodes that would do so.
/// Partitions that move, or are about to be repaired, are judged when that is done.
pub fn poorly_spread(image: &MetadataImage, policy: &Policy, survey: &Survey) -> Vec<(TopicPartition, Vec<NodeId>)> {
    let loads = Loads::new(image, policy, survey);
    let settled =
        image.partitions().filter(|(_, topic, held)| !held.is_moving() && !repair::is_due(image, topic, held));
    settled.filter_map(|(id, _, held)| Some((id, best_spread(&loads, &held.replicas, survey.usage(id))?))).collect()
}

/// Returns the best spread that the ready nodes allow, with as few other nodes as possible; `None` if the replicas
/// have it already.
pub(super) fn best_spread(loads: &Loads, replicas: &[NodeId], usage: Usage) -> Option<Vec<NodeId>> {
    let mut target = better_spread(loads, replicas, usage)?;
    while let Some(better) = better_spread(loads, &target, usage) {
        target = better;
    }
    Some(target)
}

/// Replaces the replica with the most rack mates by a node that would have fewer.
fn better_spread(loads: &Loads, replicas: &[NodeId], usage: Usage) -> Option<Vec<NodeId>> {
    let from = loads.most_dispensable(replicas)?;
    let mates_now = Some(loads.rack_mates(from, replicas)).filter(|mates| *mates > 0)?;
    let others: Vec<NodeId> = replicas.iter().copied().filter(|node| *node != from).collect();
    // With fewer racks than replicas, every partition gets here. Comparing all nodes for each would take minutes.
    if !loads.has_rack_with_fewer(mates_now, &others) {
        return None;
    }
    let ready = loads.ready_by(|_, load| load.planned.replicas).into_iter();
    let takers = ready.filter(|node| loads.of(*node).has_room_to_balance(usage) && !replicas.contains(node));
    let to = takers.min_by_key(|node| loads.rack_mates(*node, &others))?;
    (loads.rack_mates(to, &others) < mates_now).then(|| swapped(replicas, from, to))
}

/// Returns the replicas with `to` in the place of `from`.
pub(super) fn swapped(replicas: &[NodeId], from: NodeId, to: NodeId) -> Vec<NodeId> {
    replicas.iter().map(|node| if *node == from { to } else { *node }).collect()
}
