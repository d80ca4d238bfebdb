//! Keeps clients from forging or removing the events of the audit, whatever the rules about topics allow.
//!
//! Invariant: records reach the audit topic only as produce requests of nodes. Nodes also store messages for clients, along
//! bindings and dead-letter targets that may be older than the audit, so those ways are closed where they end.

use highwater_metadata::{Access, MetadataImage, QueueRetention, Thing, Topic};
use highwater_proto::v1;
use highwater_types::Operation::{Alter, AlterConfigs, Create, Delete, Write};
use highwater_types::{ErrorCode, ResourceKind, TopicName};

use crate::login::Login;
use crate::problem;
use crate::{ApiError, Result, Service};

impl Service {
    /// Returns the refusal of something that the rules allow, if it would tamper with the audit.
    pub(crate) fn tampering(&self, access: &Access<'_>) -> Option<ApiError> {
        let topic = self.audit.topic()?;
        if access.resource != ResourceKind::Topic || access.is_prefix || access.name != topic {
            return None;
        }
        let operation = access.operation;
        match operation {
            Write if access.thing != Thing::Unbound && *self.login() != Login::Node => Some(not_writable(topic)),
            Create | Delete | Alter | AlterConfigs if !self.may(&Access::cluster(Alter)) => {
                let text = format!(
                    "topic '{topic}' holds the audit, so '{operation}' also needs the permission 'alter' for the cluster"
                );
                Some(ApiError::new(ErrorCode::PermissionDenied, text))
            }
            _ => None,
        }
    }

    /// Refuses such an access, and records the attempt.
    pub(crate) fn check_tampering(
        &self,
        action: &'static str,
        access: &Access<'_>,
        about: &dyn Fn() -> String,
    ) -> Result<()> {
        let Some(refusal) = self.tampering(access) else { return Ok(()) };
        self.audit_refusal(action, access, about);
        Err(refusal)
    }

    /// Refuses to put the messages of clients into a topic if it holds the audit.
    pub fn check_not_audit(&self, topic: &TopicName) -> Result<()> {
        if self.audit.topic() == Some(topic.as_str()) { Err(not_writable(topic.as_str())) } else { Ok(()) }
    }

    /// Returns a warning if the audit is in a topic that was made for something else, from which clients can remove records.
    pub fn audit_problem(&self, image: &MetadataImage) -> Option<v1::Problem> {
        let name = TopicName::new(self.audit.topic()?).ok()?;
        let weakness = weakness_of(image, image.topic(&name)?)?;
        let text = format!("the audit can lose events, because its topic '{name}' {weakness}");
        Some(problem::warning(text, "change the topic, or set auth.audit_topic to an unused name on every node"))
    }
}

fn weakness_of(image: &MetadataImage, topic: &Topic) -> Option<&'static str> {
    let is_of_queue = image.topology().queue_of_topic(topic.id).is_some_and(|queue| !queue.is_adopted())
        || image.sqs_queue_of_topic(topic.id).is_some_and(|queue| !queue.is_adopted);
    if is_of_queue || topic.settings.stream_name().is_some() {
        Some("belongs to a queue or a stream")
    } else if topic.settings.is_compacted() {
        Some("is compacted")
    } else if topic.settings.retention_queues() != QueueRetention::None {
        Some("frees the records that queue groups have finished")
    } else {
        None
    }
}

fn not_writable(topic: &str) -> ApiError {
    let text = format!("topic '{topic}' holds the audit, which only the cluster writes; use another name");
    ApiError::new(ErrorCode::PermissionDenied, text)
}
