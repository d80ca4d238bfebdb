//! The requests of operators about balancing and the autopilot.

use highwater_api_core::error::Result;
use highwater_metadata::plan::{PlanLimits, Step, Survey};
use highwater_metadata::{Assignment, Command, MetadataImage, MetadataRecord};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, NodeId, TopicPartition};

use crate::AdminService;

/// The most steps that an answer lists.
const LISTED_MAX: usize = 1_000;

impl AdminService {
    /// Starts to balance replicas and leaders over the nodes, and returns the first steps.
    pub(crate) async fn balance(&self, request: v1::BalanceRequest) -> Result<v1::BalanceResponse> {
        let survey = self.cluster_description.survey(true).await.survey;
        let image = self.router.image();
        let planned = self.planned_balance(&image, &survey);
        // Also without steps: there may be some when the moves in progress are done.
        if !request.validate_only {
            self.controller.submit(Command::SetBalancing { is_on: true }).await?;
        }
        Ok(planned)
    }

    pub(crate) async fn stop_balance(&self, _: v1::StopBalanceRequest) -> Result<v1::StopBalanceResponse> {
        self.controller.submit(Command::SetBalancing { is_on: false }).await?;
        Ok(v1::StopBalanceResponse {})
    }

    pub(crate) async fn set_autopilot(&self, request: v1::SetAutopilotRequest) -> Result<v1::SetAutopilotResponse> {
        if request.is_on {
            // An older controller would not understand the command.
            self.require(FeatureLevel::AUTOPILOT, "the autopilot")?;
        }
        if self.is_at(FeatureLevel::AUTOPILOT) {
            self.controller.submit(Command::SetAutopilot { is_on: request.is_on }).await?;
        }
        Ok(v1::SetAutopilotResponse {})
    }

    /// Plans a balance from the metadata that this node has.
    fn planned_balance(&self, image: &MetadataImage, survey: &Survey) -> v1::BalanceResponse {
        let mut balancing = image.clone();
        balancing.replay(&MetadataRecord::BalancingSet { is_on: true });
        let voters = self.cluster_description.metadata_members().voters;
        let steps = self.controller.plan(&balancing, &voters, &PlanLimits::NONE, survey);
        let mut all: Vec<_> = steps.into_iter().filter_map(|step| planned(image, survey, step)).collect();
        let mut moves_left = all.len() as u64;
        let mut bytes_left: u64 = all.iter().map(|step| step.bytes).sum();
        for (id, _, held) in image.partitions().filter(|(_, _, held)| held.is_moving()) {
            moves_left += 1;
            bytes_left += copied_bytes(survey, id, held, held.target_replicas());
        }
        all.truncate(LISTED_MAX);
        v1::BalanceResponse { moves: all, is_running: Some(image.is_balancing()), moves_left, bytes_left }
    }
}

/// Converts a step of a plan for the client; returns `None` for a step that moves nothing.
fn planned(image: &MetadataImage, survey: &Survey, step: Step) -> Option<v1::PlannedMove> {
    let (partition, to): (TopicPartition, Vec<NodeId>) = match step.command {
        Command::MoveReplicas { partition, target } => (partition, target),
        Command::PreferLeader { partition, node } => {
            let others = image.assignment(partition)?.target_replicas().iter().copied().filter(|other| *other != node);
            (partition, std::iter::once(node).chain(others).collect())
        }
        _ => return None,
    };
    let held = image.assignment(partition)?;
    let numbers = |nodes: &[NodeId]| nodes.iter().map(|node| node.get()).collect();
    Some(v1::PlannedMove {
        topic: image.topic_by_id(partition.topic)?.name.to_string(),
        partition: partition.partition.get(),
        from: numbers(&held.replicas),
        to: numbers(&to),
        bytes: copied_bytes(survey, partition, held, &to),
        reason: step.reason.to_string(),
    })
}

fn copied_bytes(survey: &Survey, partition: TopicPartition, held: &Assignment, target: &[NodeId]) -> u64 {
    let copies = target.iter().filter(|node| !held.replicas.contains(node)).count();
    survey.usage(partition).bytes.saturating_mul(copies as u64)
}
