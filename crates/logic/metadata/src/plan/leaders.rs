//! Selects the best leader of a partition. The current leader calls this, because it knows which replicas are in sync.

use std::collections::BTreeSet;

use highwater_types::NodeId;

use crate::assignment::Assignment;
use crate::image::MetadataImage;
use crate::node::{Member, NodeState};

/// The state that the leader of a partition knows.
#[derive(Clone, Copy, Debug)]
pub struct Leading<'a> {
    /// The current leader.
    pub leader: NodeId,
    /// The voters that lack at most the newest records. The leader may be included.
    pub in_sync: &'a BTreeSet<NodeId>,
    /// `true` if the leader's node is about to stop, or has no disk space for records.
    pub is_stopping: bool,
}

/// Returns the node that should lead the partition instead of the current leader, if any: the preferred leader, or any
/// node that can lead when the current leader should not.
pub fn better_leader(image: &MetadataImage, assignment: &Assignment, leading: Leading<'_>) -> Option<NodeId> {
    let targets = assignment.target_replicas();
    let can_lead = |node: &NodeId| {
        let is_ready = image.member(*node).is_some_and(Member::is_ready);
        *node != leading.leader && is_ready && leading.in_sync.contains(node)
    };
    let is_target = |member: &Member| member.state == NodeState::Active && targets.contains(&member.node());
    let may_stay = !leading.is_stopping && image.member(leading.leader).is_some_and(is_target);
    match may_stay {
        true => assignment.preferred_leader().filter(can_lead),
        false => targets.iter().chain(&assignment.replicas).copied().find(can_lead),
    }
}
