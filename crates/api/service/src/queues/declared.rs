//! The queue groups that belong to a queue of AMQP or SQS, and what an operator may not do to them behind its back.

use std::sync::Arc;

use highwater_groups::queue::QueueConfig;
use highwater_metadata::SQS_GROUP;
use highwater_proto::v1;
use highwater_routing::topology::{QUEUE_GROUP, Queue, QueueKind};
use highwater_types::{FeatureLevel, TopicName};

use crate::{ApiError, Result, Service};

/// The queue that a queue group belongs to.
pub(crate) enum Declared {
    Amqp(Arc<Queue>),
    Sqs,
}

impl Declared {
    const fn protocol(&self) -> &'static str {
        match self {
            Self::Amqp(_) => "AMQP",
            Self::Sqs => "SQS",
        }
    }

    /// Returns a changed setting that the declaration would undo, with advice.
    fn conflict(&self, now: &QueueConfig, next: &QueueConfig) -> Option<(&'static str, &'static str)> {
        let (attempts, on_expiry) = (now.attempts_max != next.attempts_max, now.on_expiry != next.on_expiry);
        let settings: &[_] = match self {
            Self::Amqp(queue) => &[
                (
                    attempts && queue.options.delivery_limit.is_some(),
                    "max-attempts",
                    "it follows from x-delivery-limit",
                ),
                (on_expiry, "on-expiry", "it follows from x-dead-letter-exchange"),
            ],
            Self::Sqs => &[
                (now.lease_ms != next.lease_ms, "lease", "set its attribute VisibilityTimeout instead"),
                (attempts, "max-attempts", "set its attribute RedrivePolicy instead"),
                (now.order != next.order, "order", "create a queue of the other type instead"),
                (on_expiry, "on-expiry", "it always drops expired messages"),
            ],
        };
        settings.iter().find(|(differs, ..)| *differs).map(|(_, setting, advice)| (*setting, *advice))
    }
}

impl Service {
    pub(crate) fn declared(&self, topic: &str, group: &str) -> Option<Declared> {
        let image = self.router.image();
        let topic = image.topic(&TopicName::new(topic).ok()?)?.id;
        match group {
            QUEUE_GROUP => image
                .topology()
                .queue_of_topic(topic)
                .filter(|it| it.options.kind != QueueKind::Stream)
                .cloned()
                .map(Declared::Amqp),
            SQS_GROUP => image.sqs_queue_of_topic(topic).map(|_| Declared::Sqs),
            _ => None,
        }
    }

    /// Refuses to delete the group of a queue, which would create it again and deliver its acked messages once more.
    pub(super) fn check_undeclared(&self, topic: &str, group: &str) -> Result<()> {
        // The node that has forwarded the request may know already that the queue is deleted.
        let Some(declared) = self.declared(topic, group).filter(|_| self.may_ask_others()) else { return Ok(()) };
        Err(ApiError::invalid(format!(
            "the queue group '{group}' holds the state of an {0} queue; delete that queue over {0}, or together with all \
             records with 'highwater topic delete {topic}'",
            declared.protocol()
        )))
    }

    /// Returns the settings that carry out a request, or refuses what a declaration would undo.
    pub(super) fn within_declaration(
        &self,
        request: &v1::SetQueueRequest,
        now: &QueueConfig,
        mut next: QueueConfig,
    ) -> Result<QueueConfig> {
        let v1::SetQueueRequest { topic, group, if_missing, settings, .. } = request;
        let Some(declared) = self.declared(topic, group).filter(|_| !if_missing) else { return Ok(next) };
        if let Some((setting, advice)) = declared.conflict(now, &next) {
            let protocol = declared.protocol();
            return Err(ApiError::invalid(format!(
                "the setting '{setting}' belongs to the {protocol} queue '{topic}'; {advice}"
            )));
        }
        // Nodes below this level forward all settings, whichever the operator has named.
        next.counts_requeues |= matches!(declared, Declared::Amqp(_))
            && self.router.image().feature_level() >= FeatureLevel::THIRTEEN
            && settings.is_some_and(|given| given.attempts_max.is_some() || given.backoff.is_some());
        Ok(next)
    }
}
