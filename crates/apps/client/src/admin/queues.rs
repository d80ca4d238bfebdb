//! The operator's view of queue groups: settings, counts, and the state of single messages.
//!
//! Owns: the unary calls about queue groups, except those for dead messages, which are in `dead`. Any node accepts them
//! and contacts the leaders of the partitions.
//!
//! Never: receives messages. Invariant: a request that changes something is retried only while it is certain that it
//! had no effect, unless repeating it is harmless.

mod dead;
mod locate;
mod model;
mod names;
mod pass;
mod replay;
mod settings;
mod status;
mod tenants;

use highwater_proto::v1;
use highwater_types::{Offset, PartitionId, Timestamp, TopicName};

use super::Admin;
use crate::request::{RequestError, RetryPolicy, topic_name};
use crate::wire::Required;

pub use {dead::*, locate::*, model::*, names::*, pass::DeadPass, replay::*, settings::*, status::*, tenants::*};

/// The default number of messages to peek at.
const PEEK_DEFAULT: u32 = 100;

impl Admin {
    /// Creates a queue group of a topic, or changes the given settings of an existing one. Returns all settings, and
    /// whether the group was created.
    ///
    /// # Errors
    /// Fails if the topic does not exist, if a setting is out of bounds, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use std::time::Duration;
    /// use highwater_client::{QueueBackoff, QueueSettings, QueueStart};
    ///
    /// let settings = QueueSettings::new()
    ///     .attempts_max(3)
    ///     .backoff(QueueBackoff::Fixed { pause: Duration::from_secs(10) });
    /// let (_now, is_new) = admin.set_queue("orders", "billing", settings, QueueStart::Kept).await?;
    /// assert!(is_new);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_queue(
        &self,
        topic: &str,
        group: &str,
        settings: QueueSettings,
        start: QueueStart,
    ) -> Result<(QueueSettings, bool), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let uses_limits = settings.uses_limits();
        let replaces = settings.replace_within.is_some_and(|time| !time.is_zero());
        let (settings, from_end) = (Some(settings.into_wire()), start == QueueStart::End);
        let message = v1::SetQueueRequest { topic, group, settings, from_end, ..v1::SetQueueRequest::default() };
        let part = move |answer: v1::SetQueueResponse| match answer.settings {
            Some(now) if uses_limits && now.rate.is_none() => {
                (Required(None, "the limits, which this node is too old to apply"), answer.is_new)
            }
            Some(now) if replaces && now.replace_within_ms.is_none() => {
                (Required(None, "replace_within, which this node is too old to apply"), answer.is_new)
            }
            now => (Required(now, "the settings"), answer.is_new),
        };
        self.call(RetryPolicy::OnlyIfNotDone, message, part).await
    }

    /// Deletes a queue group, including the state of its messages and its list of dead messages. The messages stay in
    /// the topic. This cannot be undone.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn delete_queue(&self, topic: &str, group: &str) -> Result<(), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let message = v1::DeleteQueueRequest { topic, group, ..v1::DeleteQueueRequest::default() };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }

    /// Lists the queue groups of a topic; with `None`, of all topics.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or if the request fails.
    pub async fn list_queues(&self, topic: Option<&str>) -> Result<Vec<QueueListing>, RequestError> {
        let topic = topic.map(topic_name).transpose()?.map_or_else(String::new, |topic| topic.to_string());
        let message = v1::ListQueuesRequest { topic, ..v1::ListQueuesRequest::default() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.queues).await
    }

    /// Returns the settings of a queue group, and the counts of its messages for each partition.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// let billing = admin.describe_queue("orders", "billing").await?;
    /// let dead: u64 = billing.partitions.iter().map(|partition| partition.dead).sum();
    /// println!("{dead} orders are dead");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn describe_queue(&self, topic: &str, group: &str) -> Result<QueueDescription, RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let message = v1::DescribeQueueRequest { topic, group, ..v1::DescribeQueueRequest::default() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns unfinished messages without leasing them.
    ///
    /// # Errors
    /// Fails if the topic, queue group or partition does not exist, or if the request fails.
    pub async fn peek_queue(
        &self,
        topic: &str,
        group: &str,
        peek: PeekQueue,
    ) -> Result<Vec<PeekedMessage>, RequestError> {
        let wanted = if peek.messages_max == 0 { PEEK_DEFAULT } else { peek.messages_max };
        let (mut peeked, has_more) = self.peek_part(topic, group, peek).await?;
        let Some(last) = peeked.last().filter(|_| has_more).map(|last| last.partition) else { return Ok(peeked) };
        // The rest did not fit in one answer, and is requested partition by partition.
        let partitions = match peek.partition {
            Some(partition) => vec![partition],
            None => self.describe_queue(topic, group).await?.partitions.iter().map(|one| one.partition).collect(),
        };
        for partition in partitions.into_iter().filter(|partition| *partition >= last) {
            let mut has_more = true;
            while has_more {
                let left = wanted.saturating_sub(u32::try_from(peeked.len()).unwrap_or(u32::MAX));
                if left == 0 {
                    return Ok(peeked);
                }
                let before = peeked.last().filter(|last| last.partition == partition);
                let from = before.map(|last| last.offset.saturating_add(1));
                let rest = PeekQueue { partition: Some(partition), from, ..peek }.max(left);
                let part = self.peek_part(topic, group, rest).await?;
                has_more = part.1 && !part.0.is_empty();
                peeked.extend(part.0);
            }
        }
        Ok(peeked)
    }

    /// Returns the messages that fit in one answer, and whether more were requested.
    async fn peek_part(
        &self,
        topic: &str,
        group: &str,
        peek: PeekQueue,
    ) -> Result<(Vec<PeekedMessage>, bool), RequestError> {
        let name = topic_name(topic)?;
        let part = |answer: v1::PeekQueueResponse| (with_topic(&name, answer.messages), answer.has_more);
        self.call(RetryPolicy::Idempotent, peek.into_wire(topic, group), part).await
    }

    /// Stops the delivery of messages of a queue group until [`Admin::resume_queue`] is called. Workers may still
    /// settle the messages that they have.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn pause_queue(&self, topic: &str, group: &str, reason: &str) -> Result<(), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let message =
            v1::PauseQueueRequest { topic, group, reason: reason.to_owned(), ..v1::PauseQueueRequest::default() };
        self.call(RetryPolicy::Idempotent, message, drop).await
    }

    /// Resumes the delivery of messages of a queue group, whether an operator or the breaker paused it.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn resume_queue(&self, topic: &str, group: &str) -> Result<(), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let message = v1::ResumeQueueRequest { topic, group, ..v1::ResumeQueueRequest::default() };
        self.call(RetryPolicy::Idempotent, message, drop).await
    }

    /// Cancels all messages that wait in a queue group, and returns their number. Dead messages and those that a worker
    /// has stay. With `validate_only` nothing is changed.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn purge_queue(&self, topic: &str, group: &str, validate_only: bool) -> Result<u64, RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let message = v1::PurgeQueueRequest { topic, group, partition: None, validate_only };
        self.call(RetryPolicy::idempotent_if(validate_only), message, |answer| answer.purged).await
    }

    /// Sets a new delivery time for a message that no worker has; it need not have had one before. A time in the past
    /// makes the message deliverable now.
    ///
    /// # Errors
    /// Fails with [`MessageLeased`](crate::ErrorCode::MessageLeased) while a worker has the message, and with
    /// [`MessageSettled`](crate::ErrorCode::MessageSettled) if it is done or dead. Also fails if the message or queue
    /// group does not exist, or if the request fails.
    pub async fn reschedule(
        &self,
        topic: &str,
        group: &str,
        partition: PartitionId,
        offset: Offset,
        at: impl Into<Timestamp>,
    ) -> Result<(), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let (partition, offset, deliver_at_ms) = (partition.get(), offset.to_wire(), at.into().as_ms());
        let message = v1::RescheduleRequest { topic, group, partition, offset, deliver_at_ms, topic_id: String::new() };
        self.call(RetryPolicy::Idempotent, message, drop).await
    }

    /// Cancels a message that no worker has: the queue group treats it as done. It stays in the topic.
    ///
    /// # Errors
    /// The same as for [`Admin::reschedule`].
    pub async fn cancel(
        &self,
        topic: &str,
        group: &str,
        partition: PartitionId,
        offset: Offset,
    ) -> Result<(), RequestError> {
        let message = cancellation(topic, group, partition, offset)?;
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }

    /// Cancels a message, even if a worker has it. It is not retried. A worker of this client stops its
    /// handler when it next extends the lease; workers of AMQP and SQS cannot be told.
    ///
    /// # Errors
    /// Fails with [`MessageSettled`](crate::ErrorCode::MessageSettled) if the message is done or dead, for example
    /// because its ack came first. Also fails if the message or queue group does not exist, or if the request fails.
    pub async fn cancel_running(
        &self,
        topic: &str,
        group: &str,
        partition: PartitionId,
        offset: Offset,
    ) -> Result<(), RequestError> {
        let message = v1::CancelRequest { running: true, ..cancellation(topic, group, partition, offset)? };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }
}

fn cancellation(
    topic: &str,
    group: &str,
    partition: PartitionId,
    offset: Offset,
) -> Result<v1::CancelRequest, RequestError> {
    let (topic, group) = queue_name(topic, group)?;
    Ok(v1::CancelRequest { topic, group, partition: partition.get(), offset: offset.to_wire(), ..Default::default() })
}

/// Checks the topic name, and returns the names of the topic and of the queue group as the protocol needs them.
fn queue_name(topic: &str, group: &str) -> Result<(String, String), RequestError> {
    Ok((topic_name(topic)?.to_string(), group.to_owned()))
}

/// Adds the topic, which the records in an answer do not name.
fn with_topic<Wire>(topic: &TopicName, messages: Vec<Wire>) -> Vec<(TopicName, Wire)> {
    messages.into_iter().map(|message| (topic.clone(), message)).collect()
}
