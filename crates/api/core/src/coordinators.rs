//! Finds the coordinator of a group: the leader of one partition of the internal topic, chosen by the hash of the
//! group's name.
//!
//! Owns: creating that topic when a group is first used, for every front. A group is the same group in every front.
//!
//! Invariant: the number of coordinators never changes, because groups would lose their committed offsets.

use std::time::Duration;

use highwater_broker::controller::ControllerHandle;
use highwater_broker::coordinator::{self, CoordinatorHandle};
use highwater_broker::router::Router;
use highwater_groups::consumer::GroupId;
use highwater_metadata::{CreateTopic, GROUPS_TOPIC};
use highwater_types::{ErrorCode, NodeId, PartitionId, TopicName, TopicPartition};

use crate::Service;
use crate::error::{ApiError, Result};

/// The number of coordinators in a cluster. Each is a Raft group, which costs little while it is idle.
pub const COORDINATORS: u32 = 8;

/// The longest time that the first use of a group waits for the topic to open on this node.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the name of the topic whose partitions are the coordinators.
pub fn topic_name() -> Result<TopicName> {
    Ok(TopicName::new(GROUPS_TOPIC)?)
}

/// Returns the number of coordinators; `None` before the first group exists.
pub fn count(router: &Router) -> Option<u32> {
    let topic = topic_name().and_then(|topic| Ok(router.topic(&topic)?));
    topic.ok().map(|topic| topic.partition_count())
}

/// Returns the coordinator of a group, and creates the coordinators if necessary.
pub async fn of_group(router: &Router, controller: &ControllerHandle, group: &GroupId) -> Result<TopicPartition> {
    of_name(router, controller, group.as_str()).await
}

/// Returns the coordinator of a group or a transactional id.
pub async fn of_name(router: &Router, controller: &ControllerHandle, name: &str) -> Result<TopicPartition> {
    if let Some(found) = coordinator::of_name(&router.image(), name) {
        return Ok(found);
    }
    let topic = CreateTopic {
        name: topic_name()?,
        partitions: COORDINATORS,
        replicas: 0,
        settings: Vec::new(),
        is_validate_only: false,
    };
    if let Err(error) = controller.create_topic(topic).await.map_err(ApiError::from)
        && error.code != ErrorCode::TopicExists
    {
        return Err(error);
    }
    let not_yet = || ApiError::new(ErrorCode::LeaderUnavailable, "the group coordinators are being created; try again");
    let found = coordinator::of_name(&router.image(), name).ok_or_else(not_yet)?;
    router.wait_until_open(found.topic, OPEN_TIMEOUT).await;
    Ok(found)
}

/// Returns the node that coordinates a group or a transactional id; `None` while there is none.
pub async fn node_of(service: &Service, name: &str) -> Result<Option<NodeId>> {
    let id = of_name(&service.router, &service.controller, name).await?;
    if let Some(leader) = service.router.known_leader(id) {
        // Some clients do not recover from a coordinator that refuses their connection.
        return Ok(service.cluster_description.is_reachable(leader).then_some(leader));
    }
    let replicas = service.cluster_description.replicas(Some(vec![id])).await;
    Ok(replicas.shown_leader(id, &service.router.image()).map(|(leader, _)| leader))
}

/// Returns a coordinator if this node leads it.
pub fn led_coordinator(router: &Router, partition: PartitionId) -> Result<CoordinatorHandle> {
    let handle = router.coordinator(&topic_name()?, partition)?;
    let led = *handle.leadership().borrow();
    if led.serves_writes {
        return Ok(handle);
    }
    let leader = led.other_leader();
    let code = if leader.is_some() { ErrorCode::NotLeader } else { ErrorCode::LeaderUnavailable };
    let message = match leader {
        Some(leader) => format!("node {leader} coordinates the group"),
        None => "the group has no coordinator at the moment; try again".to_owned(),
    };
    Err(ApiError { leader, ..ApiError::new(code, message) })
}
