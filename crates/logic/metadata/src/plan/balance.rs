//! Balancing: first racks, then replicas, then leaders. Each step starts when the previous one is finished.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use highwater_types::{NodeId, TopicPartition};

use super::spread::{best_spread, swapped};
use super::{Plan, STEPS_MAX};
use crate::assignment::Assignment;
use crate::command::Command;

pub(super) fn steps(plan: &mut Plan<'_>) {
    spread_over_racks(plan);
    balance_replicas(plan);
    if plan.moving > 0 {
        return;
    }
    balance_leaders(plan);
    if plan.steps.is_empty() {
        plan.steps.push(Command::SetBalancing { is_on: false });
    }
}

/// Returns the partitions that may start to move.
fn not_moving<'a>(plan: &Plan<'a>) -> Vec<(TopicPartition, &'a Assignment)> {
    let partitions =
        plan.image.partitions().filter(|(id, _, assignment)| !assignment.is_moving() && !plan.touched.contains(id));
    partitions.map(|(id, _, assignment)| (id, assignment)).collect()
}

/// Moves replicas that share their rack to racks with fewer replicas of their partition.
fn spread_over_racks(plan: &mut Plan<'_>) {
    for (partition, assignment) in not_moving(plan) {
        if !plan.has_room() {
            return;
        }
        if let Some(target) = best_spread(&plan.loads, &assignment.replicas) {
            plan.begin_move(partition, &assignment.replicas, target);
        }
    }
}

/// Moves replicas from the nodes that hold the most to those that hold the fewest, until the numbers differ by at most
/// one or no move is possible.
fn balance_replicas(plan: &mut Plan<'_>) {
    while plan.has_room() {
        let Some((partition, from, target)) = next_move(plan) else { return };
        if !plan.begin_move(partition, &from, target) {
            return;
        }
    }
}

fn next_move(plan: &Plan<'_>) -> Option<(TopicPartition, Vec<NodeId>, Vec<NodeId>)> {
    let ready = plan.loads.ready();
    let movable = not_moving(plan);
    for donor in ready.iter().rev() {
        for taker in &ready {
            if plan.loads.of(*donor).replicas < plan.loads.of(*taker).replicas + 2 {
                break;
            }
            if !plan.loads.has_room(*taker) {
                continue;
            }
            for (partition, Assignment { replicas, .. }) in &movable {
                if !replicas.contains(donor) || replicas.contains(taker) {
                    continue;
                }
                let target = swapped(replicas, *donor, *taker);
                if plan.loads.rack_mates(*taker, &target) <= plan.loads.rack_mates(*donor, replicas) {
                    return Some((*partition, replicas.clone(), target));
                }
            }
        }
    }
    None
}

/// Moves leadership from the nodes that lead the most partitions to those that lead the fewest, if necessary through
/// other nodes, until the numbers differ by at most one or no such chain is left.
pub(super) fn balance_leaders(plan: &mut Plan<'_>) {
    let mut order: BTreeMap<TopicPartition, Vec<NodeId>> = not_moving(plan)
        .into_iter()
        .filter(|(_, assignment)| assignment.replicas.iter().all(|node| plan.loads.of(*node).is_ready))
        .map(|(partition, assignment)| (partition, assignment.replicas.clone()))
        .collect();
    let mut changed = BTreeSet::new();
    while changed.len() < STEPS_MAX {
        let Some(chain) = leader_chain(plan, &order) else { break };
        for (partition, to) in chain {
            if let Some(replicas) = order.get_mut(&partition) {
                plan.loads.count_leader(replicas.first(), Some(&to));
                let place = replicas.iter().position(|node| *node == to).unwrap_or(0);
                replicas.swap(0, place);
                changed.insert(partition);
            }
        }
    }
    for (partition, node) in changed.into_iter().filter_map(|id| Some((id, *order.get(&id)?.first()?))) {
        if plan.image.assignment(partition).and_then(Assignment::preferred_leader) != Some(node) {
            plan.steps.push(Command::PreferLeader { partition, node });
        }
    }
}

/// Returns changes of leaders after which one node leads one partition fewer, and a node that leads at least two fewer
/// leads one more.
fn leader_chain(
    plan: &Plan<'_>,
    order: &BTreeMap<TopicPartition, Vec<NodeId>>,
) -> Option<Vec<(TopicPartition, NodeId)>> {
    let mut donors = plan.loads.ready();
    donors.sort_by_key(|node| std::cmp::Reverse(plan.loads.of(*node).leads));
    donors.into_iter().find_map(|donor| {
        // For each node that is reached from the donor, the previous node in the chain and the partition that it gives
        // away.
        let mut reached: BTreeMap<NodeId, Option<(NodeId, TopicPartition)>> = BTreeMap::from([(donor, None)]);
        let mut next = VecDeque::from([donor]);
        while let Some(node) = next.pop_front() {
            if plan.loads.of(donor).leads >= plan.loads.of(node).leads + 2 {
                return Some(chain_to(node, &reached));
            }
            for (partition, replicas) in order.iter().filter(|(_, replicas)| replicas.first() == Some(&node)) {
                for follower in replicas.iter().skip(1) {
                    if !reached.contains_key(follower) {
                        reached.insert(*follower, Some((node, *partition)));
                        next.push_back(*follower);
                    }
                }
            }
        }
        None
    })
}

fn chain_to(
    end: NodeId,
    reached: &BTreeMap<NodeId, Option<(NodeId, TopicPartition)>>,
) -> Vec<(TopicPartition, NodeId)> {
    let mut chain = Vec::new();
    let mut node = end;
    while let Some((before, partition)) = reached.get(&node).copied().flatten() {
        chain.push((partition, node));
        node = before;
    }
    chain
}
