//! Topics, as clients see them. Topics that are internal to the server do not exist for clients.
//!
//! Lookups use this node's copy of the cluster's metadata; changes go to the controller.

mod changes;
pub mod cluster;
pub mod elections;
pub mod reassignments;
mod restore;
mod settings;

use std::sync::Arc;

use highwater_api_core::error::{ApiError, Result};
pub use highwater_metadata::group_config::{GroupConfigChange, GroupSetting, ValueKind};
pub use highwater_metadata::settings::Unit;
use highwater_metadata::{Access, Topic, is_internal};
pub use highwater_metadata::{Setting, SettingValue};
use highwater_types::{ErrorCode, NodeId, Operation, PartitionId, TopicId, TopicName, TopicPartition};

pub use self::changes::{CreatedTopic, DeletedTopic, NewTopic, TopicChange, TopicChangeError, TopicKey};
pub use self::cluster::{ClusterView, DiskUsage, Leaders, NodeView, Quorum, QuorumMember, ReplicaUsage};
pub use self::elections::{Election, ElectionError, Elections};
pub use self::reassignments::{Move, Reassignment, ReassignmentError, ReassignmentFault};
pub use self::settings::{GroupSettings, SettingEdit, TopicSetting};
use crate::LogService;

/// What a client that may describe a topic can know of it, without its settings. Cheap to clone.
#[derive(Clone, Debug)]
pub struct TopicView(Arc<Topic>);

impl TopicView {
    pub const fn new(topic: Arc<Topic>) -> Self {
        Self(topic)
    }

    pub fn id(&self) -> TopicId {
        self.0.id
    }

    pub fn name(&self) -> &str {
        self.0.name.as_str()
    }

    pub fn partition_count(&self) -> usize {
        self.0.partitions.len()
    }

    /// Returns the size of its largest batch: the setting `max.message.bytes`.
    pub fn message_bytes_max(&self) -> usize {
        self.0.settings.message_bytes_max()
    }

    /// Returns the partitions in order, each with the nodes of its replicas.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &[NodeId])> {
        let topic = self.0.id;
        let partitions = self.0.numbered_partitions();
        partitions.map(move |(partition, held)| (TopicPartition { topic, partition }, held.replicas.as_slice()))
    }

    /// Returns the id of a partition.
    ///
    /// # Errors
    /// When the topic has no partition of this number.
    pub fn partition(&self, number: i32) -> Result<TopicPartition> {
        let message = match u32::try_from(number).map(PartitionId::new) {
            Ok(partition) if self.0.partition(partition).is_some() => {
                return Ok(TopicPartition { topic: self.0.id, partition });
            }
            Ok(_) => format!("topic '{}' has no partition {number}", self.0.name),
            Err(_) => format!("{number} is not a valid partition number"),
        };
        Err(ApiError::new(ErrorCode::UnknownPartition, message))
    }
}

/// Checks the name of a client's topic; names of internal topics are rejected.
pub fn check_name(name: &str) -> Result<TopicName> {
    let name = TopicName::new(name)?;
    match is_internal(&name) {
        true => {
            let message = format!("'{name}' is not allowed as a topic name: it is reserved for internal use");
            Err(ApiError::new(ErrorCode::InvalidTopicName, message))
        }
        false => Ok(name),
    }
}

impl LogService {
    /// Returns a topic by its name, if the client may do this to it. `action` names the operation for the audit.
    pub fn permitted_topic(&self, action: &'static str, operation: Operation, name: &str) -> Result<Arc<Topic>> {
        let name = check_name(name)?;
        self.check(action, &Access::topic(operation, name.as_str()))?;
        Ok(self.router.topic(&name)?)
    }

    /// Returns a topic by its name, for a client whose permission for the cluster covers all topics.
    pub(crate) fn any_topic(&self, name: &str) -> Result<TopicView> {
        Ok(TopicView::new(self.router.topic(&check_name(name)?)?))
    }

    /// Returns a topic by its id, if the client may do this to it. The errors do not have its name.
    pub fn permitted_topic_by_id(&self, operation: Operation, id: TopicId) -> Result<Arc<Topic>> {
        let image = self.router.image();
        let Some(topic) = image.topic_by_id(id).filter(|topic| !topic.is_internal()) else {
            return Err(ApiError::new(ErrorCode::UnknownTopic, format!("unknown topic id {id}")));
        };
        match self.may(&Access::topic(operation, topic.name.as_str())) {
            true => Ok(Arc::clone(topic)),
            false => {
                let message = format!("permission '{operation}' denied for the topic with id {id}");
                Err(ApiError::new(ErrorCode::PermissionDenied, message))
            }
        }
    }

    /// Returns all topics that the client may describe, sorted by name.
    pub fn visible_topics(&self) -> Vec<Arc<Topic>> {
        let image = self.router.image();
        let is_allowed = |topic: &&Arc<Topic>| self.may(&Access::topic(Operation::Describe, topic.name.as_str()));
        image.topics().filter(|topic| !topic.is_internal()).filter(is_allowed).map(Arc::clone).collect()
    }
}

/// Returns the ids of all partitions of a topic.
pub fn partitions_of(topic: &Topic) -> Vec<TopicPartition> {
    topic.numbered_partitions().map(|(partition, _)| TopicPartition { topic: topic.id, partition }).collect()
}
