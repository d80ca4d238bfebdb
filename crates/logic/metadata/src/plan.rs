//! Planning: selects the next commands that bring the cluster closer to the state that its operator wants.
//!
//! Owns: the moves of replicas off leaving and lost nodes and to the wanted number of replicas (`repair`), off filling
//! disks (`relief`), the balance of racks, replicas and leaders (`spread`, `balance`), what the cluster does without an
//! operator (`autopilot`), and the choice of the leader of a partition (`leaders`) and of the voters of the metadata
//! group (`voters`).
//!
//! Never: keeps any state. The wanted state is in the image, and the rest is measured, so a new leader of the metadata
//! group continues where the old one stopped.
//!
//! Invariants (property-tested):
//! - no step moves a partition to fewer nodes than its topic wants;
//! - no step gives a node more replicas than its limit, or more bytes than its disk has room for;
//! - a partition that has the best spread over racks keeps it, and balancing gives it to the others;
//! - the limits on concurrent moves may delay a move, but never choose its target;
//! - a partition moves only when needed, so the plan of a healthy cluster is empty, and carrying out plans leads there;
//! - a partition begins to move only while a majority of its replicas is up;
//! - the number of partitions that are copied at the same time is bounded, overall and for each node that receives them.

mod autopilot;
mod balance;
mod leaders;
mod loads;
mod relief;
mod repair;
mod spread;
mod survey;
mod voters;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use highwater_types::{NodeId, TopicPartition, names};

use crate::command::{Command, Policy};
use crate::image::MetadataImage;
use crate::node::{Member, NodeState, Standing};
use crate::topic::Topic;

pub use autopilot::{Duties, Pause, pause_of};
pub use leaders::{Leading, better_leader};
pub use spread::poorly_spread;
pub use survey::{Disk, DiskState, Survey, Usage};
pub use voters::metadata_voters;

use loads::Loads;

/// The limits on concurrent moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlanLimits {
    /// The most partitions that move in the whole cluster.
    pub moves_max: usize,
    /// The most partitions that are copied to one node.
    pub moves_per_node_max: usize,
    /// The most commands in one plan.
    pub steps_max: usize,
}

impl PlanLimits {
    /// No limits, to see the moves that wait for others.
    pub const NONE: Self = Self { moves_max: usize::MAX, moves_per_node_max: usize::MAX, steps_max: usize::MAX };

    /// Returns the limits of a cluster, which allow more moves the more nodes it has.
    pub fn of(image: &MetadataImage) -> Self {
        Self { moves_max: (2 * image.members().len()).max(16), moves_per_node_max: 4, steps_max: 64 }
    }
}

/// A command of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub command: Command,
    pub reason: Reason,
}

/// Why the planner takes a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Decommission,
    LostNode,
    ReplicaCount,
    FillingDisk,
    Racks,
    TopicSpread,
    NodeSpread,
    Weight,
    Leaders,
    Balanced,
}

names! {
    Reason {
        Decommission = "a node leaves", LostNode = "a node is lost", ReplicaCount = "the number of replicas changes",
        FillingDisk = "a disk is filling", Racks = "replicas share a rack", TopicSpread = "its topic is spread unevenly",
        NodeSpread = "the nodes hold unequal numbers", Weight = "the nodes have unequal bytes and load",
        Leaders = "the nodes lead unequal numbers", Balanced = "the cluster is balanced",
    }
}

/// Returns the next steps. The plan is empty when the cluster is in its wanted state, or when a move has to finish
/// first. `voters` are the voting members of the metadata group.
pub fn next_steps(
    image: &MetadataImage,
    voters: &BTreeSet<NodeId>,
    policy: &Policy,
    limits: &PlanLimits,
    survey: &Survey,
) -> Vec<Step> {
    let duties = Duties::of(image, policy, survey);
    let mut plan = Plan::new(image, policy, limits, survey);
    for node in &duties.lost {
        plan.add(Command::SetStanding { node: *node, standing: Standing::Lost }, Reason::LostNode);
    }
    plan.cancel_lost_moves();
    plan.add_replicas(policy);
    repair::steps(&mut plan, duties.is_active);
    if plan.steps.is_empty() {
        plan.remove_empty_nodes(voters);
    }
    relief::steps(&mut plan, &duties.filling);
    let wants_balance = image.is_balancing() || !duties.new.is_empty();
    if wants_balance && plan.steps.is_empty() && balance::steps(&mut plan) {
        plan.end_balance(&duties.new);
    }
    plan.steps
}

/// Returns the number of replicas that a topic can have now, if it has fewer and wants more.
pub(crate) fn grown_replicas(image: &MetadataImage, topic: &Topic) -> Option<u32> {
    let possible = topic.wanted_replicas?.min(ready_count(image));
    (possible > topic.replicas).then_some(possible)
}

fn ready_count(image: &MetadataImage) -> u32 {
    u32::try_from(image.members().filter(|member| member.is_ready()).count()).unwrap_or(u32::MAX)
}

/// A plan under construction: the image, and the effects of the steps so far.
struct Plan<'a> {
    image: &'a MetadataImage,
    limits: &'a PlanLimits,
    survey: &'a Survey,
    loads: Loads,
    /// The number of partitions that are being copied.
    moving: usize,
    /// Partitions that already have a step, or wait for one.
    touched: BTreeSet<TopicPartition>,
    steps: Vec<Step>,
}

impl<'a> Plan<'a> {
    fn new(image: &'a MetadataImage, policy: &Policy, limits: &'a PlanLimits, survey: &'a Survey) -> Self {
        let loads = Loads::new(image, policy, survey);
        let moving = image.partitions().filter(|(_, _, held)| loads.is_copying(held)).count();
        Self { image, limits, survey, loads, moving, touched: BTreeSet::new(), steps: Vec::new() }
    }

    fn add(&mut self, command: Command, reason: Reason) {
        self.steps.push(Step { command, reason });
    }

    fn is_full(&self) -> bool {
        self.steps.len() >= self.limits.steps_max
    }

    /// Returns whether so many more partitions may start to move.
    fn has_room_for(&self, moves: usize) -> bool {
        self.moving + moves <= self.limits.moves_max && !self.is_full()
    }

    /// Returns whether one more partition may be copied to the node now.
    fn may_receive(&self, node: NodeId) -> bool {
        let load = self.loads.of(node);
        load.is_ready && !load.is_full() && load.receiving < self.limits.moves_per_node_max
    }

    /// Begins a move, and returns whether it did. If a new node cannot receive it now, a later plan begins it.
    fn begin_move(&mut self, partition: TopicPartition, from: &[NodeId], target: Vec<NodeId>, reason: Reason) -> bool {
        self.touched.insert(partition);
        if !self.has_room_for(1) || !target.iter().all(|node| from.contains(node) || self.may_receive(*node)) {
            return false;
        }
        self.loads.count_move(from, &target, self.survey.usage(partition));
        self.moving += 1;
        self.add(Command::MoveReplicas { partition, target }, reason);
        true
    }

    /// Raises the number of replicas of topics that were created while the cluster had too few nodes.
    fn add_replicas(&mut self, policy: &Policy) {
        let of_internal = ready_count(self.image).min(policy.replicas_default);
        for topic in self.image.topics() {
            if topic.is_internal() && topic.replicas < of_internal {
                self.add(
                    Command::SetReplicas { name: topic.name.clone(), replicas: of_internal },
                    Reason::ReplicaCount,
                );
            } else if !self.is_full() && grown_replicas(self.image, topic).is_some() {
                self.add(Command::GrowReplicas { topic: topic.id }, Reason::ReplicaCount);
            }
        }
    }

    /// Cancels moves to nodes that leave, have left or are lost, since these partitions would have to move again.
    fn cancel_lost_moves(&mut self) {
        let image = self.image;
        let obstacle = |node| match image.member(node) {
            Some(Member { standing: Standing::Lost, .. }) => Some(Reason::LostNode),
            Some(Member { state: NodeState::Decommissioning, .. }) | None => Some(Reason::Decommission),
            Some(_) => None,
        };
        for (partition, _, assignment) in image.partitions().filter(|(_, _, assignment)| assignment.is_moving()) {
            if let Some(reason) = assignment.added().find_map(obstacle)
                && !self.is_full()
            {
                self.touched.insert(partition);
                self.add(Command::CancelMove { partition }, reason);
            }
        }
    }

    /// Removes decommissioned nodes that have no replicas left and do not vote on the metadata.
    fn remove_empty_nodes(&mut self, voters: &BTreeSet<NodeId>) {
        for member in self.image.members() {
            let node = member.node();
            let is_empty = self.image.replica_count(node) == 0;
            let is_last = self.image.members().len() == 1;
            if member.state == NodeState::Decommissioning && is_empty && !voters.contains(&node) && !is_last {
                self.add(Command::RemoveNode { node }, Reason::Decommission);
            }
        }
    }

    fn end_balance(&mut self, new_nodes: &[NodeId]) {
        if self.image.is_balancing() {
            return self.add(Command::SetBalancing { is_on: false }, Reason::Balanced);
        }
        for node in new_nodes {
            self.add(Command::SetStanding { node: *node, standing: Standing::Settled }, Reason::Balanced);
        }
    }
}
