//! Decisions about nodes: registration, wanted state, fencing, and removal.

use highwater_types::{ClusterId, FeatureLevel, NodeId, limits};

use super::topology::lost_with;
use super::{done, unchanged};
use crate::command::{CommandError, Decision, JoinNode, Reply};
use crate::image::MetadataImage;
use crate::node::{Member, NodeRegistration, NodeState, Standing};
use crate::record::MetadataRecord;

/// Returns the records that form a cluster.
pub(super) fn formation(cluster: ClusterId, nodes: &[NodeRegistration], level: FeatureLevel) -> Vec<MetadataRecord> {
    let mut records = vec![MetadataRecord::ClusterFormed { cluster }];
    if level > FeatureLevel::ZERO {
        records.push(MetadataRecord::FeatureLevelRaised { level });
    }
    records.extend(nodes.iter().map(|node| MetadataRecord::NodeRegistered(node.at_level(level))));
    if level >= FeatureLevel::AUTOPILOT {
        records.push(MetadataRecord::AutopilotSet { is_on: true });
    }
    records
}

pub(super) fn register(image: &MetadataImage, node: &NodeRegistration) -> Result<Decision, CommandError> {
    let known = member(image, node.node)?;
    if known.registration.uuid != node.uuid {
        return Err(CommandError::NodeIdTaken { node: node.node });
    }
    check(node)?;
    let node = node.at_level(image.feature_level());
    match known.registration == node {
        true => unchanged(),
        false => done(vec![MetadataRecord::NodeRegistered(node)]),
    }
}

/// A new node is fenced until its first heartbeat, so that no replica is placed on a node that never starts.
pub(super) fn join(image: &MetadataImage, command: &JoinNode) -> Result<Decision, CommandError> {
    let JoinNode { uuid, address, peer_address, rack, feature_level } = command.clone();
    if feature_level < image.feature_level() {
        return Err(CommandError::NodeTooOld { level: image.feature_level(), known: feature_level });
    }
    if let Some((node, _)) = image.removed().find(|(_, removed)| *removed == uuid) {
        return Err(CommandError::NodeRemoved { node });
    }
    let known = image.member_by_uuid(uuid).map(Member::node);
    let node = known.unwrap_or_else(|| image.node_id_next());
    // A node registers its other addresses when it starts; the join does not have them.
    let registration = image.node(node).cloned().unwrap_or_else(|| NodeRegistration::new(node, uuid));
    let registration = NodeRegistration { address, peer_address, rack, ..registration };
    check(&registration)?;
    if known.is_none() && image.members().len() >= limits::CLUSTER_NODES_MAX {
        return Err(CommandError::TooManyNodes);
    }
    let mut records = Vec::new();
    if image.node(node) != Some(&registration) {
        records.push(MetadataRecord::NodeRegistered(registration));
    }
    if known.is_none() {
        records.push(MetadataRecord::NodeFenced { node });
    }
    if known.is_none() && image.feature_level() >= FeatureLevel::AUTOPILOT {
        records.push(MetadataRecord::NodeStandingSet { node, standing: Standing::New });
    }
    Ok(Decision { records, reply: Reply::Node { node } })
}

pub(super) fn set_state(image: &MetadataImage, node: NodeId, state: NodeState) -> Result<Decision, CommandError> {
    if state == NodeState::Decommissioning && image.is_removed(node) {
        return unchanged();
    }
    let known = member(image, node)?;
    if state == NodeState::Decommissioning {
        check_others(image, node)?;
    }
    match (known.state, known.successor) == (state, None) {
        true => unchanged(),
        false => done(vec![MetadataRecord::NodeStateSet { node, state, successor: None }]),
    }
}

pub(super) fn replace(image: &MetadataImage, node: NodeId, by: NodeId) -> Result<Decision, CommandError> {
    if image.is_removed(node) && image.member(by).is_some() {
        return unchanged();
    }
    let (known, successor) = (member(image, node)?, member(image, by)?);
    let not_ready = |reason| Err(CommandError::NodeNotReady { node: by, reason });
    match (successor.state, successor.is_fenced) {
        _ if by == node => return not_ready("is the node that is being replaced"),
        (NodeState::Active, false) => {}
        (NodeState::Active, true) => return not_ready("does not answer"),
        (NodeState::Draining, _) => return not_ready("is being drained"),
        (NodeState::Decommissioning, _) => return not_ready("is being decommissioned"),
    }
    check_others(image, node)?;
    let (state, successor) = (NodeState::Decommissioning, Some(by));
    match (known.state, known.successor) == (state, successor) {
        true => unchanged(),
        false => done(vec![MetadataRecord::NodeStateSet { node, state, successor }]),
    }
}

pub(super) fn set_fenced(image: &MetadataImage, node: NodeId, is_fenced: bool) -> Result<Decision, CommandError> {
    let known = member(image, node)?;
    match (known.is_fenced, is_fenced) {
        (true, false) if known.standing == Standing::Lost => done(vec![
            MetadataRecord::NodeUnfenced { node },
            MetadataRecord::NodeStandingSet { node, standing: Standing::New },
        ]),
        (false, true) => done(lost_with(image, node).chain([MetadataRecord::NodeFenced { node }]).collect()),
        (true, false) => done(vec![MetadataRecord::NodeUnfenced { node }]),
        _ => unchanged(),
    }
}

pub(super) fn remove(image: &MetadataImage, node: NodeId) -> Result<Decision, CommandError> {
    if image.is_removed(node) {
        return unchanged();
    }
    let state = member(image, node)?.state;
    if image.members().len() == 1 {
        return Err(CommandError::LastNode { node });
    }
    let replicas = image.replica_count(node);
    if replicas > 0 {
        return Err(CommandError::NodeHoldsReplicas { node, replicas });
    }
    if state != NodeState::Decommissioning {
        return Err(CommandError::NodeNotDecommissioned { node, state });
    }
    done(removal(image, node))
}

/// Returns the records that remove a node, without any check.
pub fn removal(image: &MetadataImage, node: NodeId) -> Vec<MetadataRecord> {
    lost_with(image, node).chain([MetadataRecord::NodeRemoved { node }]).collect()
}

/// Refuses to remove a node without which a topic could not have all its replicas.
fn check_others(image: &MetadataImage, node: NodeId) -> Result<(), CommandError> {
    let stays = |member: &&Member| member.node() != node && member.state != NodeState::Decommissioning;
    let others = image.members().filter(stays).count();
    if others == 0 {
        return Err(CommandError::LastNode { node });
    }
    let needs = |replicas: u32| usize::try_from(replicas).unwrap_or(usize::MAX) > others;
    match image.topics().find_map(|topic| Some((topic, topic.replica_counts().find(|replicas| needs(*replicas))?))) {
        Some((topic, replicas)) => Err(CommandError::NodeNeeded { node, topic: topic.name.clone(), replicas, others }),
        None => Ok(()),
    }
}

fn check(node: &NodeRegistration) -> Result<(), CommandError> {
    node.invalid_part().map_or(Ok(()), |reason| Err(CommandError::InvalidNode { reason }))
}

fn member(image: &MetadataImage, node: NodeId) -> Result<&Member, CommandError> {
    image.member(node).ok_or(match image.is_removed(node) {
        true => CommandError::NodeRemoved { node },
        false => CommandError::UnknownNode { node },
    })
}
