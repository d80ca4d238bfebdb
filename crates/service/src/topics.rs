//! Topics, as clients ask for them: finds, creates, changes and deletes topics. Topics that are internal to the server
//! do not exist for clients.
//!
//! Lookups use this node's copy of the cluster's metadata; changes go to the controller.

pub mod cluster;
pub mod elections;
pub mod reassignments;

use std::sync::Arc;
use std::time::Duration;

pub use highwater_metadata::settings::Unit;
use highwater_metadata::{Access, Command, Context, decide, is_internal};
pub use highwater_metadata::{AlterTopic, Assignment, CreateTopic, MetadataImage, Setting, SettingValue, Topic};
use highwater_types::{ErrorCode, Operation, Timestamp, TopicId, TopicName};

use super::Service;
use super::error::ApiError;

/// The longest wait for the partitions of a new topic to be open, so that the client's next call finds them.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks the name of a client's topic; names of internal topics are rejected.
pub fn check_name(name: &str) -> Result<TopicName, ApiError> {
    let name = TopicName::new(name)?;
    match is_internal(&name) {
        true => {
            let message = format!("'{name}' is not allowed as a topic name: it is reserved for internal use");
            Err(ApiError::new(ErrorCode::InvalidTopicName, message))
        }
        false => Ok(name),
    }
}

/// Checks the name of a new topic, and that the client may create it. Kafka's clients replace `.` by `_` in the names of
/// their metrics, so a name that differs from an existing topic only in these characters is rejected, as in Kafka.
pub fn check_new_name(service: &Service, name: &str) -> Result<TopicName, ApiError> {
    let name = check_name(name)?;
    service.check("TRANSITIONAL", &Access::topic(Operation::Create, name.as_str()))?;
    if !name.as_str().contains(['.', '_']) {
        return Ok(name);
    }
    let plain = |name: &TopicName| name.as_str().replace('.', "_");
    let wanted = plain(&name);
    let image = service.router.image();
    let other = image.topics().find(|topic| topic.name != name && plain(&topic.name) == wanted);
    match other {
        Some(other) => {
            let message =
                format!("'{name}' and the topic '{}' differ only in '.' and '_'; choose another name", other.name);
            Err(ApiError::new(ErrorCode::InvalidTopicName, message))
        }
        None => Ok(name),
    }
}

/// Returns a topic by its name, if the client may do this to it.
pub fn find(service: &Service, operation: Operation, name: &str) -> Result<Arc<Topic>, ApiError> {
    let name = check_name(name)?;
    service.check("TRANSITIONAL", &Access::topic(operation, name.as_str()))?;
    Ok(service.router.topic(&name)?)
}

/// Returns a topic by its id, if the client may do this to it. The errors do not have its name.
pub fn find_by_id(service: &Service, operation: Operation, id: TopicId) -> Result<Arc<Topic>, ApiError> {
    let image = service.router.image();
    let Some(topic) = image.topic_by_id(id).filter(|topic| !topic.is_internal()) else {
        return Err(ApiError::new(ErrorCode::UnknownTopic, format!("unknown topic id {id}")));
    };
    match service.may(&Access::topic(operation, topic.name.as_str())) {
        true => Ok(Arc::clone(topic)),
        false => {
            let message = format!("permission '{operation}' denied for the topic with id {id}");
            Err(ApiError::new(ErrorCode::PermissionDenied, message))
        }
    }
}

/// Returns all topics to which the client may do this, sorted by name.
pub fn list(service: &Service, operation: Operation) -> Vec<Arc<Topic>> {
    let image = service.router.image();
    let is_allowed = |topic: &&Arc<Topic>| service.may(&Access::topic(operation, topic.name.as_str()));
    image.topics().filter(|topic| !topic.is_internal()).filter(is_allowed).map(Arc::clone).collect()
}

/// Returns a topic by its name, and creates it with the default settings if it does not exist.
pub async fn find_or_create(service: &Service, name: &str) -> Result<Arc<Topic>, ApiError> {
    match find(service, Operation::Describe, name) {
        Err(failure) if failure.code == ErrorCode::UnknownTopic => {}
        found => return found,
    }
    let name = check_new_name(service, name)?;
    let request =
        CreateTopic { name: name.clone(), partitions: 0, replicas: 0, settings: Vec::new(), is_validate_only: false };
    match create(service, request).await {
        // Another request has created the topic in the meantime.
        Err(failure) if failure.code == ErrorCode::TopicExists => {
            let topic = service.router.topic(&name)?;
            service.router.wait_until_open(topic.id, OPEN_TIMEOUT).await;
            Ok(topic)
        }
        created => created,
    }
}

/// Creates a topic, and waits until its partitions on this node are open.
pub async fn create(service: &Service, request: CreateTopic) -> Result<Arc<Topic>, ApiError> {
    let is_validate_only = request.is_validate_only;
    let topic = service.controller.create_topic(request).await?;
    if !is_validate_only {
        service.router.wait_until_open(topic.id, OPEN_TIMEOUT).await;
    }
    Ok(topic)
}

/// Changes a topic, or only checks whether the change is possible.
pub async fn alter(service: &Service, change: AlterTopic, is_validate_only: bool) -> Result<(), ApiError> {
    match is_validate_only {
        true => validate(service, change),
        false => {
            service.controller.alter_topic(change).await?;
            Ok(())
        }
    }
}

/// Checks a change as the controller would, with the metadata that this node has.
fn validate(service: &Service, change: AlterTopic) -> Result<(), ApiError> {
    // The change creates no topic and places no partitions, so the id and the seed do not matter.
    let (now, topic_id) = (Timestamp::from_ms(0), TopicId::from_bytes([0; 16]));
    let (policy, levels) = Default::default();
    let context = Context { now, topic_id, seed: 0, policy, levels };
    match decide(&service.router.image(), &Command::AlterTopic(change), &context) {
        Ok(_) => Ok(()),
        Err(error) => Err(ApiError::new(error.code(), error.to_string())),
    }
}

/// Deletes a topic with all its records, and returns its metadata.
pub async fn delete(service: &Service, name: TopicName) -> Result<Arc<Topic>, ApiError> {
    service.check("TRANSITIONAL", &Access::topic(Operation::Delete, name.as_str()))?;
    let topic = service.router.topic(&name)?;
    service.controller.delete_topic(name).await?;
    Ok(topic)
}
