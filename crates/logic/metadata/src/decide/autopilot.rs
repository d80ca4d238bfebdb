//! Decisions about balancing, and about what the cluster does without an operator.

use highwater_types::{FeatureLevel, NodeId};

use super::{done, unchanged};
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::node::Standing;
use crate::record::MetadataRecord;

/// Without the autopilot no node is lost, so that its repairs stop.
pub(super) fn set(image: &MetadataImage, is_on: bool, context: &Context) -> Result<Decision, CommandError> {
    if image.has_autopilot() == is_on {
        return unchanged();
    }
    context.require(image, FeatureLevel::AUTOPILOT, "the autopilot")?;
    let mut records = vec![MetadataRecord::AutopilotSet { is_on }];
    for member in image.members().filter(|member| member.standing == Standing::Lost) {
        records.push(MetadataRecord::NodeStandingSet { node: member.node(), standing: Standing::New });
    }
    done(records)
}

/// The end of a balance settles the new nodes. Otherwise the autopilot would begin again what an operator has stopped.
pub(super) fn set_balancing(image: &MetadataImage, is_on: bool) -> Result<Decision, CommandError> {
    let mut records = Vec::new();
    if image.is_balancing() != is_on {
        records.push(MetadataRecord::BalancingSet { is_on });
    }
    if !is_on {
        for member in image.members().filter(|member| member.standing == Standing::New && member.is_ready()) {
            records.push(MetadataRecord::NodeStandingSet { node: member.node(), standing: Standing::Settled });
        }
    }
    done(records)
}

/// Changes nothing if the node has returned or failed since the planner looked at it.
pub(super) fn set_standing(image: &MetadataImage, node: NodeId, standing: Standing) -> Result<Decision, CommandError> {
    let member = image.member(node).ok_or(CommandError::UnknownNode { node })?;
    let applies = match standing {
        Standing::Lost => member.is_fenced && image.has_autopilot(),
        Standing::Settled => member.standing == Standing::New,
        Standing::New => false,
    };
    if !applies || member.standing == standing {
        return unchanged();
    }
    done(vec![MetadataRecord::NodeStandingSet { node, standing }])
}
