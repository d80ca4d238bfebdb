//! The offsets of share groups, which are the state of their queues. The coordinator knows the topics of a group and
//! whether it has members; the leaders of the partitions do the rest.
//!
//! Invariant: the coordinator notes a topic before its queues are created, and forgets it after they are deleted. So a
//! request that fails halfway can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use highwater_api_core::{ApiError, Result};
use highwater_api_log::topics::cluster;
use highwater_api_queues::{CALLS_MAX, Declared};
use highwater_groups::share::Request;
use highwater_metadata::Topic;
use highwater_proto::v1;
use highwater_types::{ErrorCode, LeaderEpoch, TopicId, TopicPartition};

use crate::CoordinatedGroup;

/// How far a share group has come in a partition.
#[derive(Clone, Copy, Debug)]
pub struct ShareOffset {
    /// The oldest record that is neither done nor dead, or else the end of the log.
    pub start: i64,
    /// The number of records that are neither done nor dead.
    pub lag: u64,
    /// The epoch of the partition's leader.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The result for each of some partitions.
pub type Results<T> = BTreeMap<TopicPartition, Result<T>>;

impl CoordinatedGroup<'_> {
    /// Returns the offsets of the share group; `None` for a partition that it has not read.
    pub async fn share_offsets(&self, partitions: BTreeSet<TopicPartition>) -> Results<Option<ShareOffset>> {
        let leaders = &cluster::leaders(self.service, partitions.clone()).await;
        let describe = |at: TopicPartition| async move {
            let topic = self.topic(at.topic)?.name.to_string();
            let partition = Some(at.partition.get());
            let request = v1::DescribeQueueRequest { topic, group: self.id.to_string(), partition };
            let described = unless_missing(self.service.describe_queue(request).await)?;
            Ok(described.and_then(|mut queue| queue.partitions.pop()).map(|queue| ShareOffset {
                start: queue.oldest_offset.unwrap_or(queue.log_end),
                lag: queue.waiting.saturating_add(queue.leased),
                leader_epoch: leaders.get(&at).map(|(_, epoch)| *epoch),
            }))
        };
        stream::iter(partitions).map(|at| async move { (at, describe(at).await) }).buffered(CALLS_MAX).collect().await
    }

    /// Lets a share group without members start again at these offsets. Creates the group if it is missing.
    /// `is_copied` is true for offsets from a mirror.
    pub(crate) async fn restart_share(
        &self,
        starts: BTreeMap<TopicPartition, i64>,
        is_copied: bool,
    ) -> Result<Results<()>> {
        let topics: BTreeSet<TopicId> = starts.keys().map(|at| at.topic).collect();
        self.ask_share(Request::AddTopics(topics.into_iter().collect())).await?;
        let restart = |at: TopicPartition, start| async move {
            let topic = self.topic(at.topic)?;
            self.service.restart_queue(topic.name.as_str(), at.partition.get(), &self.id, start, is_copied).await
        };
        let calls = stream::iter(starts).map(|(at, start)| async move { (at, restart(at, start).await) });
        Ok(calls.buffered(CALLS_MAX).collect().await)
    }

    /// Restarts a share group for an operator, whose offsets no mirror replaces afterwards.
    pub async fn reset_share(&self, starts: BTreeMap<TopicPartition, i64>) -> Result<Results<()>> {
        let topics: BTreeSet<TopicId> = starts.keys().map(|at| at.topic).collect();
        for topic in &topics {
            self.check_no_queue(*topic, "use 'highwater queue purge' or 'highwater queue replay'")?;
        }
        for topic in topics {
            self.service.keep_from_mirror(topic, self.id.as_str(), true).await?;
        }
        self.restart_share(starts, false).await
    }

    /// Deletes the queues of a share group without members in one topic.
    pub async fn delete_share_offsets(&self, topic: &Topic) -> Result<()> {
        if !self.share_topics(true).await?.contains(&topic.id) {
            let message = format!("share group '{}' has no offsets in topic '{}'", self.id, topic.name);
            return Err(ApiError::new(ErrorCode::UnknownTopic, message));
        }
        self.check_no_queue(topic.id, "use 'highwater queue delete'")?;
        let request =
            v1::DeleteQueueRequest { topic: topic.name.to_string(), group: self.id.to_string(), partition: None };
        unless_missing(self.service.delete_group_only(request).await)?;
        self.service.keep_from_mirror(topic.id, self.id.as_str(), false).await?;
        self.ask_share(Request::RemoveTopics(vec![topic.id])).await.map(drop)
    }

    /// Deletes a group without members: a share group with its queues, or a consumer group with its offsets.
    pub async fn delete_of_any_kind(&self) -> Result<()> {
        let Some(topics) = unless_missing(self.share_topics(true).await)? else { return self.delete().await };
        for topic in topics {
            if let Ok(topic) = self.topic(topic) {
                unless_missing(self.delete_share_offsets(&topic).await)?;
            }
        }
        self.ask_share(Request::Delete).await.map(drop)
    }

    /// Refuses to discard the state of a queue of AMQP or SQS. Its workers are no members, so the coordinator does not
    /// protect them.
    fn check_no_queue(&self, topic: TopicId, advice: &str) -> Result<()> {
        let Some(queue) = Declared::of(&self.service.router.image(), topic, self.id.as_str()) else { return Ok(()) };
        let text = format!("the group '{}' holds the state of the queue '{}'; {advice}", self.id, queue.name());
        Err(ApiError::invalid(text))
    }

    fn topic(&self, id: TopicId) -> Result<Arc<Topic>> {
        let deleted = || ApiError::new(ErrorCode::UnknownTopic, format!("the topic with id {id} is deleted"));
        self.service.router.image().topic_by_id(id).cloned().ok_or_else(deleted)
    }
}

/// Returns `None` in place of the error that a group, a topic or a partition does not exist.
pub fn unless_missing<T>(result: Result<T>) -> Result<Option<T>> {
    result.map(Some).or_else(|error| match error.code {
        ErrorCode::UnknownGroup | ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => Ok(None),
        _ => Err(error),
    })
}
