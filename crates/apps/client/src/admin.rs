//! The admin client: topics, offsets, consumer groups, queue groups and the cluster.
//!
//! Never: holds state. An answer is a snapshot from the server.

mod access;
mod access_keys;
mod cluster;
mod connections;
mod groups;
mod mirrors;
mod model;
mod queues;
mod quotas;
mod restore;
mod routing;
mod schedules;
mod tokens;
mod transactions;
mod users;
mod webhooks;

use highwater_proto::v1;
use highwater_types::{ErrorCode, PartitionId};

use crate::client::Client;
use crate::offset_lookup::{look_up_before, look_up_offsets};
use crate::position::Position;
use crate::request::{RequestError, RetryPolicy, UnaryRequest, request, topic_name};
use crate::unknown_topic;
use crate::wire::{FromWire, Required};

// `lib.rs` lists the names that programs see.
pub use {
    access::PermissionPattern, cluster::*, groups::*, model::*, queues::*, quotas::Quota, tokens::Token,
    transactions::*, users::User,
};

pub use self::{access_keys::*, connections::*, mirrors::*, restore::*, routing::*, schedules::*, webhooks::*};

/// Manages topics, offsets, consumer groups, queue groups and the cluster. Created by [`Client::admin`]; cheap to
/// clone.
///
/// A request that only reads is retried until the client's request timeout. A request that changes something is retried
/// only while it is certain that it had no effect; see [`RequestError::outcome`].
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use highwater_client::{Client, NewTopic};
///
/// let admin = Client::connect("127.0.0.1:7400").await?.admin();
/// let topic = admin.create_topic(NewTopic::new("orders").partitions(3)).await?;
/// assert_eq!(topic.partitions.len(), 3);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Admin {
    client: Client,
}

impl Admin {
    pub(crate) fn new(client: Client) -> Self {
        Self { client }
    }

    /// Sends a request, and converts the part of the answer that `part` selects.
    async fn call<R: UnaryRequest, Wire, T: FromWire<Wire>>(
        &self,
        retry: RetryPolicy,
        message: R,
        part: impl FnOnce(R::Answer) -> Wire,
    ) -> Result<T, RequestError> {
        let answer = request(&self.client.shared, retry, message).await?;
        T::from_wire(part(answer)).map_err(|missing| RequestError::Incomplete { request: R::METHOD, missing })
    }

    /// Creates a topic, and returns it as created.
    ///
    /// # Errors
    /// Fails if the topic exists, if its name or a setting is invalid, if the cluster has too few nodes, or if the
    /// request fails.
    pub async fn create_topic(&self, topic: NewTopic) -> Result<Topic, RequestError> {
        topic_name(&topic.0.name)?;
        self.call(RetryPolicy::OnlyIfNotDone, topic.0, |answer| Required(answer.topic, "the topic")).await
    }

    /// Returns the topic of this name, and creates it if it does not exist. A topic that exists stays as it is, even if its
    /// settings or its number of partitions differ.
    ///
    /// # Errors
    /// Fails if the topic does not exist and cannot be created, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::NewTopic;
    /// admin.create_topic_if_missing(NewTopic::new("orders").partitions(3)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn create_topic_if_missing(&self, topic: NewTopic) -> Result<Topic, RequestError> {
        let name = topic_name(&topic.0.name)?;
        match self.describe_topic(name.as_str()).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {}
            known => return Ok(known?.topic),
        }
        // Repeating the request is harmless: it then fails because the topic exists.
        let created = self.call(RetryPolicy::Idempotent, topic.0, |answer| Required(answer.topic, "the topic")).await;
        match created {
            Err(error) if error.code() == Some(ErrorCode::TopicExists) => {
                Ok(unknown_topic::describe_topic(&self.client, name.as_str()).await?.topic)
            }
            created => created,
        }
    }

    /// Deletes a topic with all its records. Only with tiered storage can [`Admin::restore_topic`] undo this.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or if the request fails.
    pub async fn delete_topic(&self, name: &str) -> Result<(), RequestError> {
        let name = topic_name(name)?.to_string();
        self.call(RetryPolicy::OnlyIfNotDone, v1::DeleteTopicRequest { name }, drop).await
    }

    /// Changes settings of a topic or adds partitions to it, and returns the changed topic.
    ///
    /// # Errors
    /// Fails if the topic does not exist, if a setting is invalid, if the new partition count is lower, or if the
    /// request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::TopicChange;
    /// admin.alter_topic("orders", TopicChange::new().set("retention.ms", "86400000").partitions(6)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn alter_topic(&self, name: &str, change: TopicChange) -> Result<Topic, RequestError> {
        let message = v1::AlterTopicRequest { name: topic_name(name)?.to_string(), ..change.0 };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| Required(answer.topic, "the topic")).await
    }

    /// Lists all topics.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_topics(&self) -> Result<Vec<Topic>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListTopicsRequest {}, |answer| answer.topics).await
    }

    /// Returns a topic with its partitions, their leaders and offsets, and its settings.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or if the request fails.
    pub async fn describe_topic(&self, name: &str) -> Result<TopicDescription, RequestError> {
        let name = topic_name(name)?.to_string();
        self.call(RetryPolicy::Idempotent, v1::DescribeTopicRequest { name }, |answer| answer).await
    }

    /// Converts positions to offsets: the offset at which reading from each position would start.
    ///
    /// The offsets are in the order of `positions`.
    ///
    /// # Errors
    /// Fails if the topic or a partition does not exist, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::{PartitionId, Position, Timestamp};
    /// let at = Position::Timestamp(Timestamp::from_ms(1_700_000_000_000));
    /// let found = admin.lookup_offsets("orders", &[(PartitionId::new(0), at)]).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn lookup_offsets(
        &self,
        topic: &str,
        positions: &[(PartitionId, Position)],
    ) -> Result<Vec<PartitionOffset>, RequestError> {
        topic_name(topic)?;
        look_up_offsets(&self.client.shared, topic, positions).await
    }

    /// Returns the offset at which the last `count` readable records of each partition begin, or its first offset if it
    /// has fewer. Markers, aborted and compacted records are not counted, nor records behind an open transaction.
    ///
    /// # Errors
    /// Fails if the topic or a partition does not exist, or if the request fails.
    pub async fn lookup_last_records(
        &self,
        topic: &str,
        partitions: &[PartitionId],
        count: u64,
    ) -> Result<Vec<PartitionOffset>, RequestError> {
        topic_name(topic)?;
        let ends: Vec<_> = partitions.iter().map(|partition| (*partition, Position::End)).collect();
        look_up_before(&self.client.shared, topic, &ends, count).await
    }
}
