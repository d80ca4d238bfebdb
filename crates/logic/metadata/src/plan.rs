//! Planning: selects the next commands that bring the cluster closer to the state that its operator wants.
//!
//! Owns: the moves of replicas off leaving nodes and to the wanted number of replicas (`repair`), the growth of
//! internal topics with the cluster, the balance of racks, replicas and leaders (`spread`, `balance`), and the choice
//! of the leader of a partition (`leaders`) and of the voters of the metadata group (`voters`).
//!
//! Never: keeps any state. The wanted state is in the image, so a new leader of the metadata group continues where the
//! old one stopped.
//!
//! Invariants (property-tested):
//! - no step moves a partition to fewer nodes than its topic wants;
//! - a partition that has the best spread over racks keeps it, and balancing gives it to the others;
//! - the limits on concurrent moves may delay a move, but never choose its target;
//! - a partition moves only when needed, so the plan of a healthy cluster is empty, and carrying out plans leads there;
//! - the number of partitions that move at the same time is bounded, overall and for each node that receives them.

mod balance;
mod leaders;
mod loads;
mod repair;
mod spread;
mod voters;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use highwater_types::{NodeId, TopicPartition};

use crate::command::{Command, Policy};
use crate::image::MetadataImage;
use crate::node::NodeState;

pub use leaders::{Leading, better_leader};
pub use spread::poorly_spread;
pub use voters::metadata_voters;

use loads::Loads;

/// The most commands in one plan.
const STEPS_MAX: usize = 64;

/// The limits on concurrent moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlanLimits {
    /// The most partitions that move in the whole cluster.
    pub moves_max: usize,
    /// The most partitions that are copied to one node.
    pub moves_per_node_max: usize,
}

impl PlanLimits {
    /// No limits, to see the moves that wait for others.
    pub const NONE: Self = Self { moves_max: usize::MAX, moves_per_node_max: usize::MAX };
}

impl Default for PlanLimits {
    fn default() -> Self {
        Self { moves_max: 16, moves_per_node_max: 4 }
    }
}

/// Returns the next commands. The plan is empty when the cluster is in its wanted state, or when a move has to finish
/// first. `voters` are the voting members of the metadata group.
pub fn next_steps(
    image: &MetadataImage,
    voters: &BTreeSet<NodeId>,
    policy: &Policy,
    limits: &PlanLimits,
) -> Vec<Command> {
    let mut plan = Plan::new(image, policy, limits);
    plan.cancel_lost_moves();
    plan.add_internal_replicas(policy);
    repair::steps(&mut plan);
    if plan.steps.is_empty() {
        plan.remove_empty_nodes(voters);
    }
    if image.is_balancing() && plan.steps.is_empty() {
        balance::steps(&mut plan);
    }
    plan.steps
}

/// A plan under construction: the image, and the effects of the steps so far.
struct Plan<'a> {
    image: &'a MetadataImage,
    limits: &'a PlanLimits,
    loads: Loads,
    /// The number of partitions that move.
    moving: usize,
    /// Partitions that already have a step, or wait for one.
    touched: BTreeSet<TopicPartition>,
    steps: Vec<Command>,
}

impl<'a> Plan<'a> {
    fn new(image: &'a MetadataImage, policy: &Policy, limits: &'a PlanLimits) -> Self {
        let moving = image.partitions().filter(|(_, _, assignment)| assignment.is_moving()).count();
        let (touched, steps) = (BTreeSet::new(), Vec::new());
        Self { image, limits, loads: Loads::new(image, policy.replicas_per_node_max), moving, touched, steps }
    }

    /// Returns whether one more partition may start to move.
    fn has_room(&self) -> bool {
        self.moving < self.limits.moves_max && self.steps.len() < STEPS_MAX
    }

    /// Returns whether one more partition may be copied to the node now.
    fn may_receive(&self, node: NodeId) -> bool {
        let load = self.loads.of(node);
        load.is_ready && !self.loads.is_full(node) && load.receiving < self.limits.moves_per_node_max
    }

    /// Begins a move, and returns whether it did. If a new node cannot receive it now, a later plan begins it.
    fn begin_move(&mut self, partition: TopicPartition, from: &[NodeId], target: Vec<NodeId>) -> bool {
        self.touched.insert(partition);
        if !target.iter().all(|node| from.contains(node) || self.may_receive(*node)) {
            return false;
        }
        self.loads.count_move(from, &target);
        self.moving += 1;
        self.steps.push(Command::MoveReplicas { partition, target });
        true
    }

    /// Gives internal topics the default number of replicas. They are created on first use, perhaps while the cluster
    /// has fewer nodes.
    fn add_internal_replicas(&mut self, policy: &Policy) {
        let ready = self.image.members().filter(|member| member.is_ready()).count();
        let wanted = u32::try_from(ready).unwrap_or(u32::MAX).min(policy.replicas_default);
        for topic in self.image.topics().filter(|topic| topic.is_internal() && topic.replicas < wanted) {
            self.steps.push(Command::SetReplicas { name: topic.name.clone(), replicas: wanted });
        }
    }

    /// Cancels moves to nodes that leave or have left, since these partitions would have to move again.
    fn cancel_lost_moves(&mut self) {
        let stays = |node| self.image.member(node).is_some_and(|member| member.state != NodeState::Decommissioning);
        for (partition, _, assignment) in self.image.partitions() {
            if assignment.is_moving() && assignment.added().any(|node| !stays(node)) && self.steps.len() < STEPS_MAX {
                self.touched.insert(partition);
                self.steps.push(Command::CancelMove { partition });
            }
        }
    }

    /// Removes decommissioned nodes that have no replicas left and do not vote on the metadata.
    fn remove_empty_nodes(&mut self, voters: &BTreeSet<NodeId>) {
        for member in self.image.members() {
            let node = member.node();
            let is_empty = !self.image.partitions().any(|(_, _, assignment)| assignment.holds(node));
            let is_last = self.image.members().len() == 1;
            if member.state == NodeState::Decommissioning && is_empty && !voters.contains(&node) && !is_last {
                self.steps.push(Command::RemoveNode { node });
            }
        }
    }
}
