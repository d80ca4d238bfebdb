//! Finds what a request names, if the client may use it. The name is checked first, then the permission, and only then
//! whether the thing exists. Partitions have the numbers that the client sent, which may be negative.

use highwater_api_log::local_replica::{EpochMismatch, LocalReplica};
use highwater_api_log::topics::check_name;
use highwater_groups::consumer::GroupId;
use highwater_metadata::Access;
use highwater_types::{ErrorCode, LeaderEpoch, Operation, PartitionId, TopicId, TopicName, TopicPartition};

use super::Client;
use crate::{ApiError, ByTopic, FetchTopic, PartitionResults, Rejection, Result, Subject};

impl Client {
    /// Refuses a call that is only for nodes.
    pub(super) fn check_node(&self) -> Result<()> {
        match self.user() {
            Some(_) => {
                Err(ApiError::new(ErrorCode::PermissionDenied, "this call is only for the nodes of the cluster"))
            }
            None => Ok(()),
        }
    }

    /// Returns the name of a topic, whether it exists or not.
    pub(super) fn permitted_name(&self, action: &'static str, operation: Operation, topic: &str) -> Result<TopicName> {
        let topic = check_name(topic)?;
        self.0.check(action, &Access::topic(operation, topic.as_str()))?;
        Ok(topic)
    }

    /// Does the same for a name or an id. An error does not disclose the name for an id.
    pub(super) fn permitted_name_of(
        &self,
        action: &'static str,
        operation: Operation,
        topic: &FetchTopic,
    ) -> Result<TopicName, Rejection> {
        let id = match topic {
            FetchTopic::Name(name) => return Ok(self.permitted_name(action, operation, name)?),
            FetchTopic::Id(id) => *id,
        };
        let image = self.0.router.image();
        let found = image.topic_by_id(id).filter(|topic| !topic.is_internal()).ok_or_else(|| unknown_topic_id(id))?;
        let checked = self.0.check(action, &Access::topic(operation, found.name.as_str()));
        checked.map_err(|error| {
            ApiError::new(error.code, format!("no permission to {operation} the topic with id {id}"))
        })?;
        Ok(found.name.clone())
    }

    /// Returns the id of a partition.
    pub(super) fn permitted_partition(
        &self,
        action: &'static str,
        operation: Operation,
        topic: &str,
        partition: i32,
    ) -> Result<TopicPartition> {
        let found = self.0.router.topic(&self.permitted_name(action, operation, topic)?)?;
        let partition = partition_id(partition)?;
        let unknown =
            || ApiError::new(ErrorCode::UnknownPartition, format!("topic '{topic}' has no partition {partition}"));
        found.partition(partition).map(|_| TopicPartition { topic: found.id, partition }).ok_or_else(unknown)
    }

    /// Does the same for several partitions.
    pub(super) fn permitted_partitions(
        &self,
        action: &'static str,
        operation: Operation,
        topics: ByTopic<i32>,
    ) -> PartitionResults<TopicPartition> {
        let of_topic = |(topic, partitions): (String, Vec<i32>)| {
            let find = |one| (one, self.permitted_partition(action, operation, &topic, one).map_err(Rejection::from));
            let found = partitions.into_iter().map(find).collect();
            (topic, found)
        };
        topics.into_iter().map(of_topic).collect()
    }

    /// Returns the id of a group, whether it exists or not.
    pub(super) fn permitted_group(
        &self,
        action: &'static str,
        operation: Operation,
        group: &str,
    ) -> Result<GroupId, Rejection> {
        let id = group_id(group)?;
        self.0.check(action, &Access::group(operation, group)).map_err(of_group)?;
        Ok(id)
    }

    /// Waits until the log of a partition of a permitted topic is open, if it is dormant. Most clients do not repeat a request
    /// that names a single partition, or only after a pause in which the end of the log can move.
    pub(super) async fn wake(&self, topic: &TopicName, partition: i32) {
        if self.0.router.dormant_count() > 0
            && let (Ok(topic), Ok(partition)) = (self.0.router.topic(topic), partition_id(partition))
        {
            self.0.router.wake(TopicPartition { topic: topic.id, partition }).await;
        }
    }

    /// Returns the local replica of a partition of a permitted topic, whether it leads or not.
    pub(super) fn local_replica(&self, topic: &TopicName, partition: i32) -> Result<LocalReplica> {
        LocalReplica::find(&self.0, topic, partition_id(partition)?)
    }

    /// Returns the same if it leads.
    pub(super) fn local_leader(&self, topic: &TopicName, partition: i32) -> Result<LocalReplica> {
        let replica = self.local_replica(topic, partition)?;
        replica.check_leader()?;
        Ok(replica)
    }

    /// Returns the same if it leads in the epoch that the client knows, if that knows one.
    pub(super) fn local_leader_in(
        &self,
        topic: &TopicName,
        partition: i32,
        epoch: Option<LeaderEpoch>,
    ) -> Result<LocalReplica, Rejection> {
        in_epoch(self.local_leader(topic, partition)?, epoch)
    }
}

/// Returns a replica if it is in the epoch that the client knows, if that knows one.
pub(super) fn in_epoch(replica: LocalReplica, epoch: Option<LeaderEpoch>) -> Result<LocalReplica, Rejection> {
    let Some(Err(mismatch)) = epoch.map(|epoch| replica.check_epoch(epoch)) else { return Ok(replica) };
    let subject = match mismatch {
        EpochMismatch::ClientBehind { .. } => Subject::OlderEpoch,
        EpochMismatch::NodeBehind { .. } => Subject::NewerEpoch,
    };
    Err(subject.with(ApiError::new(ErrorCode::NotLeader, mismatch.to_string())))
}

/// Replaces what was found for each partition by its result.
pub(super) fn results_of<T, K>(
    located: PartitionResults<TopicPartition, K>,
    result: &mut dyn FnMut(Result<TopicPartition, Rejection>) -> Result<T, Rejection>,
) -> PartitionResults<T, K> {
    let of_topic = |(topic, partitions): (K, Vec<_>)| {
        (topic, partitions.into_iter().map(|(partition, at)| (partition, result(at))).collect())
    };
    located.into_iter().map(of_topic).collect()
}

pub(super) fn unknown_topic_id(id: TopicId) -> Rejection {
    Subject::TopicId.with(ApiError::new(ErrorCode::UnknownTopic, format!("unknown topic id {id}")))
}

fn partition_id(partition: i32) -> Result<PartitionId> {
    let invalid =
        |_| ApiError::new(ErrorCode::UnknownPartition, format!("{partition} is not a valid partition number"));
    u32::try_from(partition).map(PartitionId::new).map_err(invalid)
}

pub(super) fn group_id(group: &str) -> Result<GroupId, Rejection> {
    GroupId::new(group).map_err(|error| Subject::GroupId.with(error.into()))
}

pub(super) const fn of_group(error: ApiError) -> Rejection {
    Subject::Group.with(error)
}

pub(super) const fn of_transaction(error: ApiError) -> Rejection {
    Subject::Transaction.with(error)
}

pub(super) fn negative_offset() -> ApiError {
    ApiError::new(ErrorCode::OffsetOutOfRange, "an offset cannot be negative")
}
