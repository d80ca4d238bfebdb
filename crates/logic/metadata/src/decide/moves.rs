//! Decisions about the nodes of partitions. The leader of a partition's Raft group carries them out and reports when it
//! is done.

use std::collections::BTreeSet;

use highwater_types::{FeatureLevel, NodeId, TopicPartition};

use super::manual::are_distinct_replicas;
use super::topics::check_in_sync;
use super::{done, unchanged};
use crate::assignment::{Assignment, count, list};
use crate::command::{CommandError, Context, Decision, Policy};
use crate::image::MetadataImage;
use crate::node::NodeState;
use crate::record::MetadataRecord;
use crate::topic::Topic;

/// Begins a move that keeps the number of replicas.
pub(super) fn begin(
    image: &MetadataImage,
    partition: TopicPartition,
    target: &[NodeId],
    policy: &Policy,
) -> Result<Decision, CommandError> {
    begin_if(image, partition, target, policy, |topic, replicas| {
        match count(target) == replicas && target.iter().collect::<BTreeSet<_>>().len() == target.len() {
            true => Ok(()),
            false => Err(CommandError::InvalidTarget { topic: topic.name.clone(), replicas, named: list(target) }),
        }
    })
}

/// Begins a move to any number of nodes.
pub(super) fn resize(
    image: &MetadataImage,
    partition: TopicPartition,
    target: &[NodeId],
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::TEN, "changing the number of replicas of one partition")?;
    begin_if(image, partition, target, &context.policy, |topic, _| match are_distinct_replicas(target) {
        true => Ok(check_in_sync(&topic.settings, count(target))?),
        false => Err(CommandError::InvalidNodes { named: list(target) }),
    })
}

/// Begins a move if `check` accepts it for the topic and the partition's number of replicas.
fn begin_if(
    image: &MetadataImage,
    partition: TopicPartition,
    target: &[NodeId],
    policy: &Policy,
    check: impl FnOnce(&Topic, u32) -> Result<(), CommandError>,
) -> Result<Decision, CommandError> {
    let (topic, assignment) = find(image, partition)?;
    if assignment.target_replicas() == target {
        return unchanged();
    }
    if let Some(target) = &assignment.target {
        return Err(CommandError::MoveInProgress { target: list(target) });
    }
    check(topic, topic.replicas_of(assignment))?;
    let nodes: BTreeSet<NodeId> = target.iter().copied().collect();
    for node in &nodes {
        check_may_take(image, assignment, *node, policy)?;
    }
    // A partition keeps its own number until the move is finished, because the move may be cancelled.
    let has_own_count = assignment.has_own_count || count(target) != topic.replicas;
    let assignment = Assignment { has_own_count, ..assignment.clone() };
    match nodes == assignment.replicas.iter().copied().collect() {
        true => settled(topic, partition, assignment.settled_on(target.to_vec())),
        false => assigned(partition, assignment.moving_to(target.to_vec(), image.feature_level())),
    }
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
    let (topic, assignment) = find(image, partition)?;
    match &assignment.target {
        Some(target) if assignment.generation == generation => {
            settled(topic, partition, assignment.settled_on(target.clone()))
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
    let per_node_max = member.replicas_max(policy);
    match image.replica_count(node) < per_node_max {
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

/// Ends a move. Once all partitions have reached the same number of replicas, that becomes the number of the topic.
fn settled(topic: &Topic, partition: TopicPartition, mut assignment: Assignment) -> Result<Decision, CommandError> {
    let replicas = topic.replicas_of(&assignment);
    assignment.has_own_count = replicas != topic.replicas;
    let mut others = topic.numbered_partitions().filter(|(number, _)| *number != partition.partition);
    let is_last =
        assignment.has_own_count && others.all(|(_, other)| !other.is_moving() && topic.replicas_of(other) == replicas);
    let mut decision = assigned(partition, assignment)?;
    decision.records.extend(is_last.then_some(MetadataRecord::TopicReplicasSet { topic: topic.id, replicas }));
    Ok(decision)
}
