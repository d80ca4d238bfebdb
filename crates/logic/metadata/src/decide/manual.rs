//! Checks the nodes that a client has chosen for new partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use highwater_types::{FeatureLevel, NodeId, limits};

use crate::assignment::{Assignment, count, list};
use crate::command::{CommandError, Context};
use crate::image::MetadataImage;
use crate::node::NodeState;
use crate::settings::majority;

/// Returns the assignments of the partitions with these numbers, each of which has to have `replicas` nodes.
pub(super) fn place(
    image: &MetadataImage,
    partitions: Range<u32>,
    replicas: u32,
    chosen: &[Vec<NodeId>],
    context: &Context,
) -> Result<Vec<Assignment>, CommandError> {
    context.require(image, FeatureLevel::TEN, "choosing the nodes of a partition")?;
    if chosen.len() != partitions.len() {
        return Err(CommandError::AssignmentCount { added: partitions.end - partitions.start, named: chosen.len() });
    }
    let mut held = BTreeMap::new();
    for (partition, nodes) in partitions.zip(chosen) {
        let invalid = |reason| CommandError::InvalidAssignment { partition, named: list(nodes), reason };
        check(image, nodes, replicas).map_err(invalid)?;
        for &node in nodes {
            let held = held.entry(node).or_insert_with(|| image.holdings().of(node).replicas);
            *held += 1;
            let per_node_max = image.member(node).map_or(0, |member| member.replicas_max(&context.policy));
            if *held > per_node_max {
                return Err(invalid(format!("node {node} would exceed its maximum of {per_node_max} replicas")));
            }
        }
    }
    Ok(chosen.iter().cloned().map(Assignment::new).collect())
}

/// Returns whether one partition can have this many nodes, and none of them is named twice.
pub(super) fn are_distinct_replicas(nodes: &[NodeId]) -> bool {
    (1..=limits::REPLICAS_MAX).contains(&count(nodes)) && nodes.iter().collect::<BTreeSet<_>>().len() == nodes.len()
}

fn check(image: &MetadataImage, nodes: &[NodeId], replicas: u32) -> Result<(), String> {
    if !are_distinct_replicas(nodes) {
        return Err(format!("name between 1 and {} different nodes", limits::REPLICAS_MAX));
    }
    if count(nodes) != replicas {
        return Err(format!("name {replicas} nodes, as for the other partitions"));
    }
    let mut alive = 0;
    for &node in nodes {
        let member = image.member(node).ok_or_else(|| CommandError::UnknownNode { node }.to_string())?;
        if member.state == NodeState::Decommissioning {
            return Err(format!("node {node} is being decommissioned"));
        }
        alive += u32::from(!member.is_fenced);
    }
    match alive >= majority(replicas) {
        true => Ok(()),
        false => Err("it could not elect a leader, because no majority of these nodes is up".to_owned()),
    }
}
