//! Runs the planner for the controller: gathers its measurements, submits its steps, and logs their reasons.
//!
//! A survey of the partitions asks all nodes, and a plan visits all partitions. So both happen only if there may be work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::plan::{Duties, Pause, Reason, Step, Survey, pause_of};
use highwater_metadata::{Command, MetadataImage, PlanLimits, Standing, next_steps};
use highwater_types::{LogIndex, NodeId};
use tokio::time::Instant;

use super::health::node_list;
use super::{ControllerError, ControllerHandle};
use crate::cluster_description::{ClusterDescription, Surveyed};
use crate::runtime::step_aside;

/// The time for which a survey is used again.
const SURVEY_VALID: Duration = Duration::from_secs(5);
/// The pause after a plan whose moves have found no room. Retention may free some.
const NO_ROOM_PAUSE: Duration = Duration::from_secs(10);
/// The number of replicas from which a plan takes too long for a thread that serves requests.
const SLOW_REPLICAS: usize = 10_000;

/// All that a plan follows from, apart from the sizes of the partitions.
type Basis = (Option<LogIndex>, BTreeSet<NodeId>, Duties);

pub(super) struct Planner<'a> {
    controller: &'a ControllerHandle,
    description: ClusterDescription,
    /// Whether each node is fenced, and since when this node has seen it so.
    since: BTreeMap<NodeId, (bool, Instant)>,
    /// The last survey, whether it has the load, and its time.
    surveyed: Option<(Surveyed, bool, Instant)>,
    /// The last basis that needed no step, and when it has to be looked at again.
    settled: Option<(Basis, Option<Instant>)>,
    pause: Option<Pause>,
}

impl<'a> Planner<'a> {
    pub(super) const fn new(controller: &'a ControllerHandle, description: ClusterDescription) -> Self {
        Self { controller, description, since: BTreeMap::new(), surveyed: None, settled: None, pause: None }
    }

    /// Notes which nodes are fenced. Every node does so, in order that a new controller need not begin to count again.
    pub(super) fn observe(&mut self, image: &MetadataImage) {
        let now = self.controller.clock.instant();
        self.since.retain(|node, (was_fenced, _)| image.member(*node).is_some_and(|it| it.is_fenced == *was_fenced));
        for member in image.members() {
            self.since.entry(member.node()).or_insert((member.is_fenced, now));
        }
    }

    /// Takes the next steps. Returns whether it has just found that there are none.
    pub(super) async fn run(&mut self, image: &MetadataImage, voters: BTreeSet<NodeId>) -> bool {
        let now = self.controller.clock.instant();
        let rough = self.rough_survey(image, now);
        self.log_pause(pause_of(image, &rough));
        let duties = Duties::of(image, &self.controller.policy, &rough);
        let basis = (image.revision(), voters, duties);
        if self.settled.as_ref().is_some_and(|(known, until)| *known == basis && until.is_none_or(|until| now < until))
        {
            return false;
        }
        let (_, voters, duties) = &basis;
        let is_balancing = image.is_balancing() || !duties.new.is_empty();
        let mut needs_sizes = is_balancing || !duties.filling.is_empty();
        let mut steps = Vec::new();
        if !needs_sizes {
            steps = self.plan(image, voters, &Survey { disks: BTreeMap::new(), ..rough.clone() });
            needs_sizes = steps.iter().any(|step| matches!(step.command, Command::MoveReplicas { .. }));
        }
        if needs_sizes {
            steps = self.measured_steps(voters, rough, is_balancing).await;
        }
        if !steps.is_empty() {
            self.submit(image, steps).await;
            return false;
        }
        let is_complete = self.surveyed.as_ref().is_none_or(|(surveyed, ..)| surveyed.is_complete);
        let pause = if is_complete { NO_ROOM_PAUSE } else { Duration::ZERO };
        self.settled = Some((basis, needs_sizes.then(|| now + pause)));
        self.surveyed.take_if(|_| !needs_sizes);
        !needs_sizes
    }

    /// Returns what the heartbeats tell.
    fn rough_survey(&self, image: &MetadataImage, now: Instant) -> Survey {
        let heartbeats = &self.controller.heartbeats;
        Survey {
            disks: heartbeats.disks(),
            partitions: BTreeMap::new(),
            ages: self.since.iter().map(|(node, (_, since))| (*node, now.duration_since(*since))).collect(),
            is_upgrading: heartbeats.is_upgrading(image),
        }
    }

    async fn measured_steps(&mut self, voters: &BTreeSet<NodeId>, rough: Survey, with_load: bool) -> Vec<Step> {
        let now = self.controller.clock.instant();
        let known = self
            .surveyed
            .take()
            .filter(|(known, has_load, at)| known.is_complete && *has_load >= with_load && now < *at + SURVEY_VALID);
        let (mut surveyed, has_load, at) = match known {
            Some(known) => known,
            None => (self.description.survey(with_load).await, with_load, now),
        };
        // The metadata may have changed while the nodes were asked.
        let image = Arc::clone(&self.controller.image().borrow());
        for member in image.members().filter(|member| !member.is_fenced) {
            surveyed.survey.disks.entry(member.node()).or_insert_with(|| {
                surveyed.is_complete = false;
                Default::default()
            });
        }
        surveyed.survey.ages = rough.ages;
        surveyed.survey.is_upgrading = rough.is_upgrading;
        let mut steps = self.plan(&image, voters, &surveyed.survey);
        // A node that has not answered may be the one that lacks its share, or the best target of a repair.
        steps.retain(|step| surveyed.is_complete || !matches!(step.reason, Reason::Balanced | Reason::Leaders));
        self.surveyed = Some((surveyed, has_load, at));
        steps
    }

    fn plan(&self, image: &MetadataImage, voters: &BTreeSet<NodeId>, survey: &Survey) -> Vec<Step> {
        self.controller.plan(image, voters, &PlanLimits::of(image), survey)
    }

    async fn submit(&self, image: &MetadataImage, steps: Vec<Step>) {
        for step in steps {
            match self.controller.submit_own(step.command.clone()).await {
                Ok(()) => log(image, &step),
                Err(ControllerError::NotController { .. } | ControllerError::Stopped) => return,
                Err(_repeated) => {}
            }
        }
    }

    fn log_pause(&mut self, pause: Option<Pause>) {
        match &pause {
            _ if pause == self.pause => {}
            Some(reason) => tracing::info!(%reason, "the autopilot pauses"),
            None => tracing::info!("the autopilot no longer pauses"),
        }
        self.pause = pause;
    }
}

impl ControllerHandle {
    /// Returns the next steps from an image, without taking them.
    pub fn plan(
        &self,
        image: &MetadataImage,
        voters: &BTreeSet<NodeId>,
        limits: &PlanLimits,
        survey: &Survey,
    ) -> Vec<Step> {
        let replicas: usize = image.members().map(|member| image.replica_count(member.node())).sum();
        step_aside(replicas > SLOW_REPLICAS, || next_steps(image, voters, &self.policy, limits, survey))
    }
}

/// The records of the other steps say enough.
fn log(image: &MetadataImage, Step { command, reason }: &Step) {
    match command {
        Command::MoveReplicas { partition: id, target } => {
            let topic = image.topic_by_id(id.topic).map_or("", |topic| topic.name.as_str());
            tracing::info!(topic, partition = %id.partition, to = node_list(target), %reason, "moving a partition");
        }
        Command::SetStanding { node, standing: Standing::Lost } => {
            tracing::warn!(%node, "a node has been down for too long; its replicas are rebuilt on other nodes");
        }
        Command::SetStanding { node, .. } => tracing::info!(%node, "a new node has its share"),
        _ => {}
    }
}
