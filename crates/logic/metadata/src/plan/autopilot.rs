//! Decides what the cluster does without an operator, and when it had better wait for one.

use std::fmt;
use std::time::Duration;

use highwater_types::NodeId;

use super::survey::{DiskState, Survey};
use crate::assignment::list;
use crate::command::Policy;
use crate::image::MetadataImage;
use crate::node::{Member, NodeState, Standing};

/// The reason why the autopilot begins no moves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pause {
    Upgrade,
    /// These nodes are being drained.
    Maintenance(Vec<NodeId>),
    /// So many nodes are down that a rack or the network has probably failed. Copying their data would overload the rest.
    Outage(Vec<NodeId>),
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Upgrade => f.write_str("the nodes run different versions"),
            Self::Maintenance(nodes) => write!(f, "the nodes [{}] are being drained", list(nodes)),
            Self::Outage(nodes) => write!(f, "a third or more of the nodes are down: [{}]", list(nodes)),
        }
    }
}

/// Returns why the autopilot waits; `None` if it does not, or is off.
pub fn pause_of(image: &MetadataImage, survey: &Survey) -> Option<Pause> {
    if !image.has_autopilot() {
        return None;
    }
    if survey.is_upgrading {
        return Some(Pause::Upgrade);
    }
    let drained = nodes_where(image, |member| member.state == NodeState::Draining);
    if !drained.is_empty() {
        return Some(Pause::Maintenance(drained));
    }
    let missing = nodes_where(image, |member| is_missing(image, member));
    let counted = image.members().filter(|member| !member.is_fenced).count() + missing.len();
    (missing.len() > 1 && 3 * missing.len() >= counted).then_some(Pause::Outage(missing))
}

/// What the autopilot has to do now. Finding that out does not visit the partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Duties {
    /// True if it is on, and does not pause.
    pub is_active: bool,
    /// The nodes that have been fenced for too long, and are not marked as lost yet.
    pub lost: Vec<NodeId>,
    /// The nodes that are to get their share.
    pub new: Vec<NodeId>,
    /// The nodes whose disks need relief.
    pub filling: Vec<NodeId>,
}

impl Duties {
    pub fn of(image: &MetadataImage, policy: &Policy, survey: &Survey) -> Self {
        if !image.has_autopilot() || pause_of(image, survey).is_some() {
            return Self::default();
        }
        let age = |node: NodeId| survey.ages.get(&node).copied().unwrap_or(Duration::ZERO);
        let lost = nodes_where(image, |member| {
            member.is_fenced && member.standing != Standing::Lost && age(member.node()) >= policy.repair_after
        });
        let filling = nodes_where(image, |member| {
            member.is_ready() && survey.disks.get(&member.node()).is_some_and(|disk| disk.state() != DiskState::Roomy)
        });
        let mut new = nodes_where(image, |member| member.is_ready() && member.standing == Standing::New);
        // Nodes that join one after another share one balance, and a node that is restarting keeps its share.
        let is_restarting = |member: &Member| is_missing(image, member) && member.standing != Standing::Lost;
        if new.iter().any(|node| age(*node) < policy.balance_after) || image.members().any(is_restarting) {
            new.clear();
        }
        Self { is_active: true, lost, new, filling }
    }
}

/// Returns whether a node is down although it has replicas that no operator has given up.
fn is_missing(image: &MetadataImage, member: &Member) -> bool {
    member.is_fenced && member.state != NodeState::Decommissioning && image.replica_count(member.node()) > 0
}

fn nodes_where(image: &MetadataImage, is_wanted: impl Fn(&Member) -> bool) -> Vec<NodeId> {
    image.members().filter(|member| is_wanted(member)).map(Member::node).collect()
}
