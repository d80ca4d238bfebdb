//! Dead messages: listing, redriving and dropping them.
//!
//! A dead message stays in its topic, where only its queue group knows that it is dead, or has moved to a dead-letter queue.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use highwater_proto::v1;
use highwater_types::{ErrorCode, FeatureLevel, Offset, OffsetRange, PartitionId, TopicName};

use super::status::{DeathCause, MessageStatus};
use super::{Admin, queue_name, with_topic};
use crate::error::ServerError;
use crate::reader::ReadRecord;
use crate::request::{DropDead, RequestError, RetryPolicy, request, topic_name};
use crate::wire::{FromWire, Missing, Required, WireEnum, millis, wire_structs};

/// A filter for dead messages. A message must match all given conditions.
///
/// ```
/// use std::time::Duration;
/// use highwater_client::DeadFilter;
/// let timeouts_of_today = DeadFilter::new().reason("timed out").dead_for_at_most(Duration::from_secs(86_400));
/// # let _ = timeouts_of_today;
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "selects dead messages; pass it to a call of `Admin`"]
pub struct DeadFilter(v1::DeadFilter);

/// A dead message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadMessage {
    /// The topic: that of the queue group, or that of the dead-letter queue to which the message has moved.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionId,
    /// The offset.
    pub offset: Offset,
    /// The cause of death, and the journal of attempts.
    pub status: MessageStatus,
    /// The record; `None` if it was not requested, or is no longer stored.
    pub record: Option<ReadRecord>,
}

/// One page of dead messages.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadPage {
    /// The messages, ordered by partition and offset.
    pub messages: Vec<DeadMessage>,
    /// True if more messages follow.
    pub has_more: bool,
}

/// The result of redriving or dropping dead messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct MovedDead {
    /// The number of messages.
    pub messages: u64,
    /// True if more messages match the filter.
    pub has_more: bool,
    /// The messages that stay in a dead-letter queue, because they cannot return to their queue.
    pub left: u64,
}

impl DeadFilter {
    /// Creates a filter that matches all dead messages.
    pub fn new() -> Self {
        Self::default()
    }

    /// Matches messages in this partition.
    pub fn partition(mut self, partition: PartitionId) -> Self {
        self.0.partition = Some(partition.get());
        self
    }

    /// Matches messages with offsets in this range.
    pub fn offsets(mut self, range: OffsetRange) -> Self {
        (self.0.start, self.0.end) = (Some(range.start.to_wire()), Some(range.end.to_wire()));
        self
    }

    /// Matches messages from this offset on.
    pub fn from(mut self, start: Offset) -> Self {
        self.0.start = Some(start.to_wire());
        self
    }

    /// Matches messages whose last failure reason contains this text.
    pub fn reason(mut self, text: impl Into<String>) -> Self {
        (self.0.reason, self.0.reason_is_pattern) = (text.into(), false);
        self
    }

    /// Matches messages whose last failure reason equals this one apart from numbers and ids, which may be written as
    /// `*`. Replaces [`DeadFilter::reason`].
    pub fn pattern(mut self, pattern: impl Into<String>) -> Self {
        (self.0.reason, self.0.reason_is_pattern) = (pattern.into(), true);
        self
    }

    /// Matches messages with this key.
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.0.key = Some(key.into());
        self
    }

    /// Matches messages that have been dead for at least this long.
    pub fn dead_for_at_least(mut self, span: Duration) -> Self {
        self.0.dead_for_ms_min = Some(millis(span));
        self
    }

    /// Matches messages that have been dead for at most this long.
    pub fn dead_for_at_most(mut self, span: Duration) -> Self {
        self.0.dead_for_ms_max = Some(millis(span));
        self
    }

    /// Matches messages that died in the queue with this name.
    pub fn died_in(mut self, queue: impl Into<String>) -> Self {
        self.0.died_in = queue.into();
        self
    }

    /// Matches messages with this cause of death.
    pub fn cause(mut self, cause: DeathCause) -> Self {
        self.0.cause = cause.to_number();
        self
    }

    /// Adds a condition as `highwater dlq --where` takes it, such as `reason~timed out or .total > 100`.
    pub fn condition(mut self, condition: impl Into<String>) -> Self {
        self.0.conditions.push(condition.into());
        self
    }
}

wire_structs! {
    MoveDeadResponse => MovedDead { messages, has_more, left }
}

impl FromWire<(TopicName, v1::DeadMessage)> for DeadMessage {
    fn from_wire((topic, wire): (TopicName, v1::DeadMessage)) -> Result<Self, Missing> {
        let (partition, topic) = (PartitionId::new(wire.partition), TopicName::new(&wire.topic).unwrap_or(topic));
        Ok(Self {
            partition,
            offset: FromWire::from_wire(wire.offset)?,
            status: FromWire::from_wire(Required(wire.status, "the status of a message"))?,
            record: wire.record.and_then(|record| ReadRecord::from_wire(&topic, partition, record)),
            topic,
        })
    }
}

/// Pages through dead messages, one partition after the other. Created by [`Admin::dead_messages`].
#[derive(Debug)]
pub struct DeadPages {
    admin: Admin,
    topic: TopicName,
    partitions: u32,
    /// The next requests. There are several only for a node that is too old to name the next position.
    requests: VecDeque<v1::ListDeadRequest>,
}

impl DeadPages {
    /// Returns the next messages, at least one; `None` after the last page.
    ///
    /// # Errors
    /// Fails if the request fails. The next call continues where it failed.
    pub async fn next_page(&mut self) -> Result<Option<Vec<DeadMessage>>, RequestError> {
        while let Some(asked) = self.requests.front().cloned() {
            let page = request(&self.admin.client.shared, RetryPolicy::Idempotent, asked.clone()).await?;
            self.requests.pop_front();
            if page.next.is_some() {
                self.requests.push_front(v1::ListDeadRequest { from: page.next, ..asked });
            } else if let Some(last) = page.messages.last().filter(|_| page.has_more) {
                let filter = asked.filter.clone().unwrap_or_default();
                let later = (last.partition + 1..self.partitions).filter(|_| filter.partition.is_none());
                for (partition, start) in
                    later.rev().map(|it| (it, filter.start)).chain([(last.partition, Some(last.offset + 1))])
                {
                    let filter = Some(v1::DeadFilter { partition: Some(partition), start, ..filter.clone() });
                    self.requests.push_front(v1::ListDeadRequest { filter, ..asked.clone() });
                }
            }
            if !page.messages.is_empty() {
                let messages = FromWire::from_wire(with_topic(&self.topic, page.messages));
                return messages
                    .map(Some)
                    .map_err(|missing| RequestError::Incomplete { request: "list_dead", missing });
            }
        }
        Ok(None)
    }
}

impl Admin {
    /// Refuses a filter with conditions if a node may ignore them, and so select all messages.
    pub(super) async fn check_filter(&self, filter: Option<&v1::DeadFilter>) -> Result<(), RequestError> {
        if filter.is_none_or(|filter| filter.conditions.is_empty()) {
            return Ok(());
        }
        self.check_conditions().await
    }

    /// Checks that all nodes understand conditions with quotes, `and`, `or` and `not`.
    ///
    /// # Errors
    /// Fails if the cluster is below feature level 20, or if the request fails.
    pub async fn check_conditions(&self) -> Result<(), RequestError> {
        self.require_level(FeatureLevel::CONDITIONS, "this condition").await
    }

    /// Refuses a request that older nodes would take for another one.
    pub(in crate::admin) async fn require_level(&self, needed: FeatureLevel, what: &str) -> Result<(), RequestError> {
        let needed = needed.get();
        let found = self.describe_cluster().await?.feature_level.unwrap_or(0);
        if found >= needed {
            return Ok(());
        }
        let message = format!("{what} needs feature level {needed}, and the cluster is at {found}; upgrade all nodes");
        let error = v1::Error { code: ErrorCode::Unsupported.number(), message, ..Default::default() };
        Err(RequestError::Server(ServerError::from_wire(error)))
    }

    /// Returns up to `messages_max` dead messages of a queue group (0: 100), with the journal of their attempts. Use
    /// [`Admin::dead_messages`] to read all of them.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn list_dead(
        &self,
        topic: &str,
        group: &str,
        filter: &DeadFilter,
        messages_max: u32,
        with_records: bool,
    ) -> Result<DeadPage, RequestError> {
        self.check_filter(Some(&filter.0)).await?;
        let name = topic_name(topic)?;
        let (topic, group) = (topic.to_owned(), group.to_owned());
        let message = v1::ListDeadRequest {
            topic,
            group,
            filter: Some(filter.0.clone()),
            messages_max,
            with_records,
            from: None,
        };
        let part = |answer: v1::ListDeadResponse| (with_topic(&name, answer.messages), answer.has_more);
        let (messages, has_more) = self.call(RetryPolicy::Idempotent, message, part).await?;
        Ok(DeadPage { messages, has_more })
    }

    /// Returns all dead messages of a queue group that match a filter, page by page.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::DeadFilter;
    /// let mut pages = admin.dead_messages("orders", "billing", DeadFilter::new(), 100, false).await?;
    /// while let Some(messages) = pages.next_page().await? {
    ///     for dead in messages {
    ///         println!("{}-{}: {} attempts", dead.partition, dead.offset, dead.status.journal.len());
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn dead_messages(
        &self,
        topic: &str,
        group: &str,
        filter: DeadFilter,
        messages_max: u32,
        with_records: bool,
    ) -> Result<DeadPages, RequestError> {
        self.check_filter(Some(&filter.0)).await?;
        let last = match filter.0.partition {
            Some(_) => None,
            None => self.describe_queue(topic, group).await?.partitions.iter().map(|it| it.partition.get()).max(),
        };
        let (name, (topic, group)) = (topic_name(topic)?, queue_name(topic, group)?);
        let requests =
            [v1::ListDeadRequest { topic, group, filter: Some(filter.0), messages_max, with_records, from: None }]
                .into();
        Ok(DeadPages { admin: self.clone(), topic: name, partitions: last.map_or(0, |last| last + 1), requests })
    }

    /// Redrives dead messages: resets their attempt count. Processes up to `messages_max` messages (`None`: as many as
    /// one step allows) and returns their number; they keep their journal. With `validate_only` nothing is changed.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails. Messages that were redriven before
    /// the failure stay so; calling it again processes the rest.
    pub async fn redrive(
        &self,
        topic: &str,
        group: &str,
        filter: &DeadFilter,
        messages_max: Option<u32>,
        validate_only: bool,
    ) -> Result<MovedDead, RequestError> {
        self.check_filter(Some(&filter.0)).await?;
        let message = move_dead(topic, group, filter, messages_max, validate_only)?;
        self.call(RetryPolicy::idempotent_if(validate_only), message, |answer| answer).await
    }

    /// Drops dead messages permanently. The parameters are those of
    /// [`Admin::redrive`].
    ///
    /// # Errors
    /// The same as for [`Admin::redrive`].
    pub async fn drop_dead(
        &self,
        topic: &str,
        group: &str,
        filter: &DeadFilter,
        messages_max: Option<u32>,
        validate_only: bool,
    ) -> Result<MovedDead, RequestError> {
        self.check_filter(Some(&filter.0)).await?;
        let message = move_dead(topic, group, filter, messages_max, validate_only)?;
        self.call(RetryPolicy::idempotent_if(validate_only), DropDead(message), |answer| answer).await
    }
}

/// Returns the message of both requests. Repeating it could process more messages than the caller wanted.
pub(super) fn move_dead(
    topic: &str,
    group: &str,
    filter: &DeadFilter,
    messages_max: Option<u32>,
    validate_only: bool,
) -> Result<v1::MoveDeadRequest, RequestError> {
    let (topic, group) = queue_name(topic, group)?;
    let (filter, messages_max) = (Some(filter.0.clone()), messages_max.unwrap_or_default());
    Ok(v1::MoveDeadRequest {
        topic,
        group,
        filter,
        messages_max,
        validate_only,
        rate: 0,
        from: None,
        with_dead_letter_queues: true,
    })
}
