//! Decisions about the nodes of partitions. The leader of a partition's Raft group carries them out and reports when it
//! is done.

use std::collections::BTreeSet;

use highwater_types::{NodeId, TopicPartition};

use super::{done, unchanged};
use crate::assignment::{Assignment, list};
use crate::command::{CommandError, Decision, Policy};
use crate::image::MetadataImage;
use crate::node::NodeState;
use crate::record::MetadataRecord;
use crate::topic::Topic;

pub(super) fn begin(
    image: &MetadataImage,
    partition: TopicPartition,
    target: &[NodeId],
    policy: &Policy,
) -> Result<Decision, CommandError> {
    let (topic, assignment) = find(image, partition)?;
    if assignment.target_replicas() == target {
        return unchanged();
    }
    if let Some(target) = &assignment.target {
        return Err(CommandError::MoveInProgress { target: list(target) });
    }
    let nodes: BTreeSet<NodeId> = target.iter().copied().collect();
    let replicas = usize::try_from(topic.replicas).unwrap_or(usize::MAX);
    if nodes.len() != target.len() || target.len() != replicas {
        let (topic, replicas, named) = (topic.name.clone(), topic.replicas, list(target));
        return Err(CommandError::InvalidTarget { topic, replicas, named });
    }
    for node in &nodes {
        check_may_take(image, assignment, *node, policy)?;
    }
    let assignment = match nodes == assignment.replicas.iter().copied().collect() {
        true => assignment.settled_on(target.to_vec()),
        false => assignment.moving_to(target.to_vec(), image.feature_level()),
    };
    assigned(partition, assignment)
}

pub(super) fn cancel(image: &MetadataImage, partition: TopicPartition) -> Result<Decision, CommandError> {
    let (_, assignment) = find(image, partition)?;
    match &assignment.target {
        None => Err(CommandError::NotMoving),
        Some(_) if assignment.added().next().is_none() => Err(CommandError::MoveAddsNothing),
        Some(_) => assigned(partition, assignment.moving_back()),
    }
}

pub(super) fn finish(
    image: &MetadataImage,
    partition: TopicPartition,
    generation: u32,
) -> Result<Decision, CommandError> {
    let (_, assignment) = find(image, partition)?;
    match &assignment.target {
        Some(target) if assignment.generation == generation => {
            assigned(partition, assignment.settled_on(target.clone()))
        }
        // The report is about an earlier generation, whose move was finished or cancelled since.
        _ => unchanged(),
    }
}

pub(super) fn prefer(image: &MetadataImage, partition: TopicPartition, node: NodeId) -> Result<Decision, CommandError> {
    let (_, assignment) = find(image, partition)?;
    if let Some(target) = &assignment.target {
        return Err(CommandError::MoveInProgress { target: list(target) });
    }
    if !assignment.replicas.contains(&node) {
        return Err(CommandError::NoReplica { node, replicas: list(&assignment.replicas) });
    }
    if assignment.preferred_leader() == Some(node) {
        return unchanged();
    }
    let others = assignment.replicas.iter().copied().filter(|other| *other != node);
    assigned(partition, assignment.settled_on(std::iter::once(node).chain(others).collect()))
}

/// Refuses a node that would have to take a replica and cannot.
fn check_may_take(
    image: &MetadataImage,
    assignment: &Assignment,
    node: NodeId,
    policy: &Policy,
) -> Result<(), CommandError> {
    let member = image.member(node).ok_or(CommandError::UnknownNode { node })?;
    if assignment.replicas.contains(&node) {
        return Ok(());
    }
    let not_ready = |reason| Err(CommandError::NodeNotReady { node, reason });
    match member.state {
        NodeState::Decommissioning => return not_ready("is being decommissioned"),
        NodeState::Draining => return not_ready("is being drained"),
        NodeState::Active if member.is_fenced => return not_ready("does not answer"),
        NodeState::Active => {}
    }
    let per_node_max = policy.replicas_per_node_max;
    match image.partitions().filter(|(_, _, other)| other.holds(node)).count() < per_node_max {
        true => Ok(()),
        false => Err(CommandError::NodeFull { node, per_node_max }),
    }
}

fn find(image: &MetadataImage, partition: TopicPartition) -> Result<(&Topic, &Assignment), CommandError> {
    let topic = image.topic_by_id(partition.topic);
    let found = topic.and_then(|topic| Some((&**topic, topic.partition(partition.partition)?)));
    found.ok_or(CommandError::UnknownPartition { partition })
}

fn assigned(partition: TopicPartition, assignment: Assignment) -> Result<Decision, CommandError> {
    done(vec![MetadataRecord::PartitionAssigned { partition, assignment }])
}
