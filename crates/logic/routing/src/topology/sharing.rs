//! The queues that share a topic with others, or are spread over partitions, and the settings that they cannot have.
//!
//! A durable queue is a name, a topic, a queue group and settings. Its group tells how it came about:
//!
//! | group | queue |
//! |---|---|
//! | [`QUEUE_GROUP`] | It has created or adopted the topic with its name. |
//! | its own name | It is *attached* to any topic, which can have many such queues. |
//! | [`SQS_GROUP`] | SQS has defined it, and decides about its settings and its dead letters. |

use super::arguments::{self, Arguments};
use super::{DEFAULT_VHOST, QUEUE_GROUP, Queue, QueueKind, SQS_GROUP, TopicOptions, failed};
use crate::extensions::{CONSUMER_TIMEOUT, INITIAL_PARTITIONS, QUEUE_TOPIC};
use crate::refusal::Refusal;
use crate::table::Value;

impl Queue {
    /// Returns the queue group that holds the state of a durable queue.
    pub fn group(&self) -> &str {
        self.other_group.as_deref().unwrap_or(QUEUE_GROUP)
    }

    /// Returns whether this is only the name under which AMQP's clients reach a queue that SQS has defined.
    pub fn is_defined_by_sqs(&self) -> bool {
        self.group() == SQS_GROUP
    }

    pub fn is_attached(&self) -> bool {
        self.other_group.is_some() && !self.is_defined_by_sqs()
    }

    /// Returns the name of the topic of an attached queue.
    pub fn attached_to(&self) -> Option<&str> {
        if !self.is_attached() {
            return None;
        }
        self.arguments.get(QUEUE_TOPIC).and_then(Value::as_str)
    }

    /// Returns a setting that only works if one node sees all messages and all consumers of the queue.
    pub fn setting_for_one_partition(&self) -> Option<&'static str> {
        if self.options.kind == QueueKind::Stream {
            return None;
        }
        let settings = [
            (self.options.max_priority.is_some(), "x-max-priority"),
            (self.options.is_single_active, "x-single-active-consumer"),
        ];
        let found = settings.into_iter().find_map(|(is_set, name)| is_set.then_some(name));
        found.or_else(|| self.length_limit()).or_else(|| self.setting_that_deletes_it())
    }

    /// Returns a setting that limits the number or the size of the messages that wait.
    pub const fn length_limit(&self) -> Option<&'static str> {
        if self.options.max_length.is_some() {
            Some("x-max-length")
        } else if self.options.max_length_bytes.is_some() {
            Some("x-max-length-bytes")
        } else {
            None
        }
    }

    /// Returns whether its own arguments let its dead letters reach the queue with a name through the default exchange.
    /// A policy needs rules about the whole virtual host, so its routes do not count.
    pub fn may_die_into(&self, name: &str) -> bool {
        let by_default_exchange = self.arguments.get("x-dead-letter-exchange").and_then(Value::as_str) == Some("");
        by_default_exchange && self.options.dead_letter_routing_key.as_deref().is_none_or(|key| key == name)
    }

    /// Returns a setting that deletes the queue when AMQP's clients no longer use it.
    pub const fn setting_that_deletes_it(&self) -> Option<&'static str> {
        if self.is_auto_delete {
            Some("auto-delete")
        } else if self.options.expires_ms.is_some() {
            Some("x-expires")
        } else {
            None
        }
    }

    /// Returns this declaration as the name of a queue that SQS has defined.
    ///
    /// # Errors
    /// When the declaration has a setting of its own.
    pub fn as_defined_by_sqs(&self) -> Result<Self, Refusal> {
        // The channel keeps the consumer timeout, so that is no setting of the queue.
        let mut settings = arguments::known().chain([INITIAL_PARTITIONS]).filter(|name| *name != CONSUMER_TIMEOUT);
        let given = settings.find(|name| self.arguments.get(name).is_some());
        if let Some(setting) = given.or_else(|| self.setting_that_deletes_it()) {
            return Err(failed(format!(
                "cannot declare {self}: it is an SQS queue, whose attributes decide about its settings; remove '{setting}'"
            )));
        }
        let mut queue = self.clone();
        queue.other_group = Some(SQS_GROUP.to_owned());
        queue.options.delivery_limit = None;
        Ok(queue)
    }

    /// Checks the arguments about the topic of a new queue, and attaches it if they ask for that.
    pub(super) fn attached_as_declared(mut self) -> Result<Self, Refusal> {
        if !self.is_durable && self.topic_options()?.partitions.is_some() {
            return Err(failed(format!("invalid arg '{INITIAL_PARTITIONS}' for {self}: the queue is not durable")));
        }
        let of = self.to_string();
        let arguments = Arguments { table: &self.arguments, of: &of };
        if arguments.text(QUEUE_TOPIC)?.is_none() {
            return Ok(self);
        }
        let fault = if !self.is_durable || self.options.kind == QueueKind::Stream {
            "only a durable queue that is not a stream can be attached to a topic"
        } else if self.vhost != DEFAULT_VHOST {
            "only a queue of the vhost '/' can be attached to a topic"
        } else if [QUEUE_GROUP, SQS_GROUP].contains(&self.name.as_str()) {
            "the queue group with this name is reserved; choose another name"
        } else if self.topic_options()? != TopicOptions::default() {
            "the topic keeps its partitions and replicas; remove the arguments about them"
        } else {
            self.other_group = Some(self.name.clone());
            return Ok(self);
        };
        Err(failed(format!("invalid arg '{QUEUE_TOPIC}' for {of}: {fault}")))
    }
}
