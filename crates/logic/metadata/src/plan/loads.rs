//! The replicas, leaders, bytes and incoming copies of each node, including the steps of the plan.

use std::collections::BTreeMap;

use highwater_types::NodeId;

use super::survey::{Disk, Survey, Usage};
use crate::assignment::Assignment;
use crate::command::Policy;
use crate::image::MetadataImage;
use crate::node::Member;
use crate::racks::rack_mates;

/// What some replicas add up to.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sum {
    pub(super) replicas: usize,
    pub(super) bytes: u64,
    pub(super) weight: u64,
}

impl Sum {
    const ZERO: Self = Self { replicas: 0, bytes: 0, weight: 0 };

    const fn add(&mut self, usage: Usage) {
        self.replicas += 1;
        self.bytes = self.bytes.saturating_add(usage.bytes);
        self.weight = self.weight.saturating_add(usage.weight());
    }

    const fn remove(&mut self, usage: Usage) {
        self.replicas = self.replicas.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(usage.bytes);
        self.weight = self.weight.saturating_sub(usage.weight());
    }
}

/// The load of one node.
#[derive(Clone, Debug)]
pub(super) struct Load {
    /// The replicas that it will hold when all moves are done.
    pub(super) planned: Sum,
    /// The replicas that it holds now or is to hold.
    occupied: Sum,
    /// The partitions whose preferred leader it is.
    pub(super) leads: usize,
    /// The partitions that are being copied to it.
    pub(super) receiving: usize,
    pub(super) rack: String,
    replicas_max: usize,
    pub(super) disk: Disk,
    /// `true` if it may get more replicas.
    pub(super) is_ready: bool,
    /// `true` if it answers.
    pub(super) is_alive: bool,
}

/// The load of a node that is not in the cluster.
static ABSENT: Load = Load {
    planned: Sum::ZERO,
    occupied: Sum::ZERO,
    leads: 0,
    receiving: 0,
    rack: String::new(),
    replicas_max: 0,
    disk: Disk::new(0, 0, 0),
    is_ready: false,
    is_alive: false,
};

impl Load {
    fn of(member: &Member, policy: &Policy, survey: &Survey) -> Self {
        Self {
            rack: member.registration.rack.clone(),
            replicas_max: member.replicas_max(policy),
            disk: survey.disks.get(&member.node()).copied().unwrap_or(Disk::UNLIMITED),
            is_ready: member.is_ready(),
            is_alive: !member.is_fenced,
            ..ABSENT.clone()
        }
    }

    /// Returns whether the node has no room for another replica now.
    pub(super) const fn is_full(&self) -> bool {
        self.occupied.replicas >= self.replicas_max
    }

    /// Returns whether a balance may give it another replica. Its disk must have room even if no other move ends.
    pub(super) const fn has_room_to_balance(&self, usage: Usage) -> bool {
        self.has_room_within(usage, self.disk.balance_bytes_max())
    }

    pub(super) const fn has_room_to_repair(&self, usage: Usage) -> bool {
        self.has_room_within(usage, self.disk.repair_bytes_max())
    }

    const fn has_room_within(&self, usage: Usage, bytes_max: u64) -> bool {
        self.planned.replicas < self.replicas_max && self.occupied.bytes.saturating_add(usage.bytes) < bytes_max
    }

    const fn receive(&mut self, usage: Usage) {
        self.planned.add(usage);
        self.occupied.add(usage);
        self.receiving += 1;
    }
}

/// The loads of all nodes.
pub(super) struct Loads {
    nodes: BTreeMap<NodeId, Load>,
    /// One ready node of each rack.
    rack_samples: Vec<NodeId>,
}

impl Loads {
    pub(super) fn new(image: &MetadataImage, policy: &Policy, survey: &Survey) -> Self {
        let nodes = image.members().map(|member| (member.node(), Load::of(member, policy, survey)));
        let ready = image.members().filter(|member| member.is_ready());
        let by_rack: BTreeMap<&str, NodeId> = ready.map(|it| (it.registration.rack.as_str(), it.node())).collect();
        let mut loads = Self { nodes: nodes.collect(), rack_samples: by_rack.into_values().collect() };
        for (partition, _, assignment) in image.partitions() {
            loads.count(assignment, survey.usage(partition));
        }
        loads
    }

    fn count(&mut self, assignment: &Assignment, usage: Usage) {
        for node in &assignment.replicas {
            self.change(*node, |load| {
                load.planned.add(usage);
                load.occupied.add(usage);
            });
        }
        self.count_leader(None, assignment.replicas.first());
        if let Some(target) = &assignment.target {
            self.count_move(&assignment.replicas, target, usage);
            if !self.is_copying(assignment) {
                assignment.added().for_each(|node| self.change(node, |load| load.receiving -= 1));
            }
        }
    }

    /// Returns whether a partition moves and can make progress. Those that wait for dead nodes must not hold up others.
    pub(super) fn is_copying(&self, assignment: &Assignment) -> bool {
        assignment.is_moving() && self.has_majority(&assignment.replicas)
    }

    pub(super) fn count_move(&mut self, from: &[NodeId], target: &[NodeId], usage: Usage) {
        for node in from.iter().filter(|node| !target.contains(node)) {
            self.change(*node, |load| load.planned.remove(usage));
        }
        for node in target.iter().filter(|node| !from.contains(node)) {
            self.change(*node, |load| load.receive(usage));
        }
        self.count_leader(from.first(), target.first());
    }

    pub(super) fn count_leader(&mut self, from: Option<&NodeId>, to: Option<&NodeId>) {
        from.into_iter().for_each(|node| self.change(*node, |load| load.leads = load.leads.saturating_sub(1)));
        to.into_iter().for_each(|node| self.change(*node, |load| load.leads += 1));
    }

    /// Returns the nodes that may get more replicas, in the order of a key.
    pub(super) fn ready_by<K: Ord>(&self, key: impl Fn(NodeId, &Load) -> K) -> Vec<NodeId> {
        let ready = self.nodes.iter().filter(|(_, load)| load.is_ready);
        let mut ready: Vec<(K, NodeId)> = ready.map(|(node, load)| (key(*node, load), *node)).collect();
        ready.sort_unstable();
        ready.into_iter().map(|(_, node)| node).collect()
    }

    pub(super) fn of(&self, node: NodeId) -> &Load {
        self.nodes.get(&node).unwrap_or(&ABSENT)
    }

    /// Returns whether the members of a Raft group on these nodes can be changed.
    pub(super) fn has_majority(&self, replicas: &[NodeId]) -> bool {
        2 * replicas.iter().filter(|node| self.of(**node).is_alive).count() > replicas.len()
    }

    /// Returns how many of these nodes, apart from the node itself, are in its rack.
    pub(super) fn rack_mates(&self, node: NodeId, nodes: &[NodeId]) -> usize {
        self.rack_mates_without(node, nodes, node)
    }

    /// Returns whether some rack with a ready node has fewer than `mates` of these nodes.
    pub(super) fn has_rack_with_fewer(&self, mates: usize, nodes: &[NodeId]) -> bool {
        let racks = || nodes.iter().map(|node| self.of(*node).rack.as_str());
        self.rack_samples.iter().any(|sample| rack_mates(&self.of(*sample).rack, racks()) < mates)
    }

    /// Returns whether the spread over racks is no worse if one node takes the replica of another one.
    pub(super) fn keeps_racks(&self, replicas: &[NodeId], donor: NodeId, taker: NodeId) -> bool {
        self.rack_mates_without(taker, replicas, donor) <= self.rack_mates(donor, replicas)
    }

    fn rack_mates_without(&self, node: NodeId, nodes: &[NodeId], gone: NodeId) -> usize {
        let others = nodes.iter().filter(|other| **other != node && **other != gone);
        rack_mates(&self.of(node).rack, others.map(|other| self.of(*other).rack.as_str()))
    }

    /// Returns the replica that a partition misses least: the one with the most rack mates, then one that does not answer
    /// or is not ready, then the follower whose node has the most replicas.
    pub(super) fn most_dispensable(&self, replicas: &[NodeId]) -> Option<NodeId> {
        let most = replicas.iter().copied().enumerate().max_by_key(|(place, node)| {
            let load = self.of(*node);
            let mates = self.rack_mates(*node, replicas);
            (mates, !load.is_alive, !load.is_ready, *place > 0, load.planned.replicas, *place)
        });
        most.map(|(_, node)| node)
    }

    fn change(&mut self, node: NodeId, change: impl FnOnce(&mut Load)) {
        if let Some(load) = self.nodes.get_mut(&node) {
            change(load);
        }
    }
}

/// The number of replicas, or of leaders, that each node has of one topic.
#[derive(Debug, Default)]
pub(super) struct TopicCounts(BTreeMap<NodeId, usize>);

impl TopicCounts {
    pub(super) fn of_replicas(partitions: &[Assignment]) -> Self {
        partitions.iter().flat_map(Assignment::target_replicas).copied().collect()
    }

    pub(super) fn of(&self, node: NodeId) -> usize {
        self.0.get(&node).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, node: NodeId) {
        *self.0.entry(node).or_default() += 1;
    }

    pub(super) fn shift(&mut self, from: NodeId, to: NodeId) {
        self.0.entry(from).and_modify(|count| *count = count.saturating_sub(1));
        self.add(to);
    }

    /// Returns whether the topic is spread no worse after a shift.
    pub(super) fn allows(&self, from: NodeId, to: NodeId) -> bool {
        self.of(from) > self.of(to)
    }
}

impl FromIterator<NodeId> for TopicCounts {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        let mut counts = Self::default();
        nodes.into_iter().for_each(|node| counts.add(node));
        counts
    }
}
