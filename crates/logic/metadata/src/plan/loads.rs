//! The replicas, leaders and incoming copies of each node, including the steps of the plan.

use std::collections::BTreeMap;

use highwater_types::NodeId;

use crate::image::MetadataImage;
use crate::node::Member;
use crate::racks::rack_mates;

/// The load of one node.
#[derive(Clone, Debug, Default)]
pub(super) struct Load {
    /// The replicas that it will hold when all moves are done.
    pub(super) replicas: usize,
    /// The replicas that it holds now or is to hold.
    occupied: usize,
    /// The partitions whose preferred leader it is.
    pub(super) leads: usize,
    /// The partitions that are being copied to it.
    pub(super) receiving: usize,
    rack: String,
    /// `true` if it may get more replicas.
    pub(super) is_ready: bool,
    /// `true` if it answers.
    is_alive: bool,
}

/// The load of a node that is not in the cluster.
static ABSENT: Load =
    Load { replicas: 0, occupied: 0, leads: 0, receiving: 0, rack: String::new(), is_ready: false, is_alive: false };

/// The loads of all nodes.
pub(super) struct Loads {
    nodes: BTreeMap<NodeId, Load>,
    replicas_per_node_max: usize,
}

impl Loads {
    pub(super) fn new(image: &MetadataImage, replicas_per_node_max: usize) -> Self {
        let load = |member: &Member| {
            let (rack, is_ready) = (member.registration.rack.clone(), member.is_ready());
            (member.node(), Load { rack, is_ready, is_alive: !member.is_fenced, ..Load::default() })
        };
        let mut loads = Self { nodes: image.members().map(load).collect(), replicas_per_node_max };
        for (_, _, assignment) in image.partitions() {
            assignment.holders().into_iter().for_each(|node| loads.change(node, |load| load.occupied += 1));
            assignment.target_replicas().iter().for_each(|node| loads.change(*node, |load| load.replicas += 1));
            assignment.added().for_each(|node| loads.change(node, |load| load.receiving += 1));
            assignment.preferred_leader().into_iter().for_each(|node| loads.change(node, |load| load.leads += 1));
        }
        loads
    }

    pub(super) fn count_move(&mut self, from: &[NodeId], target: &[NodeId]) {
        for node in from.iter().filter(|node| !target.contains(node)) {
            self.change(*node, |load| load.replicas = load.replicas.saturating_sub(1));
        }
        for node in target.iter().filter(|node| !from.contains(node)) {
            self.change(*node, |load| {
                load.replicas += 1;
                load.occupied += 1;
                load.receiving += 1;
            });
        }
        self.count_leader(from.first(), target.first());
    }

    pub(super) fn count_leader(&mut self, from: Option<&NodeId>, to: Option<&NodeId>) {
        from.into_iter().for_each(|node| self.change(*node, |load| load.leads = load.leads.saturating_sub(1)));
        to.into_iter().for_each(|node| self.change(*node, |load| load.leads += 1));
    }

    /// Returns the nodes that may get more replicas, those with the fewest first.
    pub(super) fn ready(&self) -> Vec<NodeId> {
        let mut ready: Vec<(usize, NodeId)> =
            self.nodes.iter().filter(|(_, load)| load.is_ready).map(|(node, load)| (load.replicas, *node)).collect();
        ready.sort_unstable();
        ready.into_iter().map(|(_, node)| node).collect()
    }

    pub(super) fn of(&self, node: NodeId) -> &Load {
        self.nodes.get(&node).unwrap_or(&ABSENT)
    }

    /// Returns whether the node has room for another replica when all moves are done.
    pub(super) fn has_room(&self, node: NodeId) -> bool {
        self.of(node).replicas < self.replicas_per_node_max
    }

    /// Returns whether the node has no room for another replica now.
    pub(super) fn is_full(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_none_or(|load| load.occupied >= self.replicas_per_node_max)
    }

    /// Returns how many of these nodes, apart from the node itself, are in its rack.
    pub(super) fn rack_mates(&self, node: NodeId, nodes: &[NodeId]) -> usize {
        let others = nodes.iter().filter(|other| **other != node);
        rack_mates(&self.of(node).rack, others.map(|other| self.of(*other).rack.as_str()))
    }

    /// Returns the replica that a partition misses least: the one with the most rack mates, then one that does not answer
    /// or is not ready, then the follower whose node has the most replicas.
    pub(super) fn most_dispensable(&self, replicas: &[NodeId]) -> Option<NodeId> {
        let most = replicas.iter().copied().enumerate().max_by_key(|(place, node)| {
            let load = self.of(*node);
            (self.rack_mates(*node, replicas), !load.is_alive, !load.is_ready, *place > 0, load.replicas, *place)
        });
        most.map(|(_, node)| node)
    }

    fn change(&mut self, node: NodeId, change: impl FnOnce(&mut Load)) {
        if let Some(load) = self.nodes.get_mut(&node) {
            change(load);
        }
    }
}
