//! Moves of partitions to other nodes. A move that was accepted is scheduled, not complete.

use highwater_api_core::Decoded;
use highwater_api_core::error::ApiError;
use highwater_metadata::plan::Survey;
use highwater_metadata::{Assignment, Command};
use highwater_notation::text::size;
use highwater_types::{ErrorCode, FeatureLevel, NodeId, TopicName, TopicPartition};
use tokio::sync::OnceCell;

use crate::LogService;

/// A request to move a partition, or to cancel its move.
#[derive(Clone, Debug)]
pub struct Move {
    /// The name of the topic.
    pub topic: String,
    pub partition: i32,
    /// The new nodes, the preferred leader first; `None` cancels the move.
    pub target: Option<Decoded<Vec<NodeId>>>,
    /// Whether these may be more or fewer nodes than the partition has replicas.
    pub may_resize: bool,
}

/// A partition that is moving.
#[derive(Clone, Debug)]
pub struct Reassignment {
    pub topic: TopicName,
    /// The partition.
    pub id: TopicPartition,
    /// The nodes that it will have, the preferred leader first.
    pub target: Vec<NodeId>,
    /// The nodes that get a replica.
    pub added: Vec<NodeId>,
    /// The nodes that lose theirs.
    pub removed: Vec<NodeId>,
}

/// A move that was neither started nor cancelled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReassignmentError {
    /// The fault of the request, unless the controller failed for another reason.
    pub fault: Option<ReassignmentFault>,
    pub failure: ApiError,
}

/// The fault of a request to move a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReassignmentFault {
    /// The partition is moving to other nodes already.
    InProgress,
    /// The partition is not moving, so no move can be cancelled.
    NotInProgress,
    /// The request names more or fewer nodes than the partition may have.
    ReplicationFactor,
    /// The partition cannot move to these nodes.
    Nodes,
}

/// The sizes of disks and partitions. Measuring them asks all nodes, so the moves of a request share the result.
#[derive(Debug, Default)]
pub struct Sizes(OnceCell<Survey>);

impl Sizes {
    /// Refuses a move that would fill a disk, because its node would then refuse the records of all its partitions.
    async fn check_room(&self, service: &LogService, at: TopicPartition, target: &[NodeId]) -> Result<(), ApiError> {
        let image = service.router.image();
        // The controller refuses another move of a moving partition.
        let Some(assignment) = image.assignment(at).filter(|assignment| !assignment.is_moving()) else { return Ok(()) };
        for node in target.iter().copied().filter(|node| !assignment.holds(*node)) {
            let survey = self.0.get_or_init(|| Box::pin(measure(service))).await;
            let needed = survey.usage(at).bytes;
            if let Some(room) = survey.room_of(node, &image).filter(|room| *room <= needed) {
                return Err(ApiError::invalid(format!(
                    "the partition has {}, and node {node} has room for {} on its disk; free space there, or choose another node",
                    size(needed),
                    size(room)
                )));
            }
        }
        Ok(())
    }
}

/// A survey counts a silent node as one without room, which must not keep an operator from moving a partition.
async fn measure(service: &LogService) -> Survey {
    let surveyed = service.cluster_description.survey(false).await;
    if surveyed.is_complete { surveyed.survey } else { Survey::default() }
}

/// Returns the partitions of clients' topics that are moving.
pub fn list(service: &LogService) -> Vec<Reassignment> {
    let image = service.router.image();
    let moving = image.partitions().filter(|(_, topic, held)| held.is_moving() && !topic.is_internal());
    let moving = moving.map(|(id, topic, held)| {
        let target = held.target_replicas().to_vec();
        let removed = held.replicas.iter().copied().filter(|node| !target.contains(node)).collect();
        Reassignment { topic: topic.name.clone(), id, target, added: held.added().collect(), removed }
    });
    moving.collect()
}

/// Starts or cancels the move of a partition.
pub async fn alter(service: &LogService, request: Move, sizes: &Sizes) -> Result<(), ReassignmentError> {
    let at = service.any_topic(&request.topic).and_then(|topic| topic.partition(request.partition));
    let at = at.map_err(|failure| ReassignmentError { fault: None, failure })?;
    match request.target {
        Some(Ok(target)) => reassign(service, at, target, request.may_resize, sizes).await,
        Some(Err(failure)) => Err(ReassignmentError { fault: Some(ReassignmentFault::Nodes), failure }),
        None => cancel(service, at).await,
    }
}

/// Moves a partition to these nodes, the preferred leader first.
pub async fn reassign(
    service: &LogService,
    at: TopicPartition,
    target: Vec<NodeId>,
    may_resize: bool,
    sizes: &Sizes,
) -> Result<(), ReassignmentError> {
    if let Err(failure) = sizes.check_room(service, at, &target).await {
        return Err(ReassignmentError { fault: Some(ReassignmentFault::Nodes), failure });
    }
    // An older controller knows only moves that keep the number of replicas.
    let may_resize = may_resize && service.router.image().feature_level() >= FeatureLevel::TEN;
    let command = match may_resize {
        true => Command::ResizePartition { partition: at, target: target.clone() },
        false => Command::MoveReplicas { partition: at, target: target.clone() },
    };
    let Err(failure) = submit(service, command).await else { return Ok(()) };
    let image = service.router.image();
    let assignment = image.assignment(at);
    let topic = image.topic_by_id(at.topic);
    let is_moving =
        assignment.is_some_and(|assignment| assignment.is_moving() && assignment.target_replicas() != target);
    let has_other_count =
        topic.zip(assignment).is_some_and(|(topic, held)| usize::try_from(topic.replicas_of(held)) != Ok(target.len()));
    let fault = match failure.code {
        ErrorCode::InvalidRequest if is_moving => Some(ReassignmentFault::InProgress),
        ErrorCode::InvalidRequest if has_other_count && !may_resize => Some(ReassignmentFault::ReplicationFactor),
        ErrorCode::InvalidRequest | ErrorCode::InvalidConfig => Some(ReassignmentFault::Nodes),
        _ => None,
    };
    Err(ReassignmentError { fault, failure })
}

/// Cancels the move of a partition.
pub async fn cancel(service: &LogService, at: TopicPartition) -> Result<(), ReassignmentError> {
    let Err(failure) = submit(service, Command::CancelMove { partition: at }).await else { return Ok(()) };
    // A move can also be refused because it adds no replicas, and so cannot be cancelled.
    let is_moving = service.router.image().assignment(at).is_some_and(Assignment::is_moving);
    let is_fault = failure.code == ErrorCode::InvalidRequest && !is_moving;
    Err(ReassignmentError { fault: is_fault.then_some(ReassignmentFault::NotInProgress), failure })
}

async fn submit(service: &LogService, command: Command) -> Result<(), ApiError> {
    service.controller.submit(command).await?;
    Ok(())
}
