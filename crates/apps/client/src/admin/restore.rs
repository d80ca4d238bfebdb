//! Deleted topics that can be restored from the bucket.

use highwater_proto::v1;
use highwater_types::{Offset, Timestamp};

use super::{Admin, Gap};
use crate::request::{RequestError, RetryPolicy, topic_name};
use crate::wire::wire_structs;

/// A deleted topic whose records are still in the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    /// Its name.
    pub name: String,
    /// Tells it from other deleted topics with this name.
    pub id: String,
    /// The number of its partitions.
    pub partitions: u32,
    /// The time of its deletion.
    pub deleted_at: Timestamp,
    /// The end of its grace period.
    pub kept_until: Timestamp,
}

/// The options of [`Admin::restore_topic`].
#[derive(Clone, Debug, Default)]
pub struct RestoreTopic {
    /// The id of the deleted topic; `None` selects the last deleted one with the name.
    pub id: Option<String>,
    /// Another name for the restored topic.
    pub new_name: Option<String>,
    /// Lets a partition whose manifest is damaged come back empty.
    pub skip_damaged: bool,
}

/// A topic that has come back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredTopic {
    /// The number of replicas, which is at most the number of nodes.
    pub replicas: u32,
    /// Its partitions, from partition 0 on.
    pub partitions: Vec<RestoredPartition>,
}

/// How far a partition has come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoredPartition {
    /// The first restored offset.
    pub start: Offset,
    /// The offset after the last restored one.
    pub end: Offset,
    /// The largest timestamp of the records; `None` if there are none.
    pub newest: Option<Timestamp>,
    /// The offset of the first new record.
    pub continues_at: Offset,
}

wire_structs! {
    DeletedTopic => DeletedTopic { name, id, partitions, deleted_at = deleted_at_ms, kept_until = kept_until_ms }
    RestoreTopicResponse => RestoredTopic { replicas, partitions }
    RestoredPartition => RestoredPartition { start, end, newest = newest_ms, continues_at }
}

impl Admin {
    /// Returns the topics that can be restored, the last deleted one first.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_deleted_topics(&self) -> Result<Vec<DeletedTopic>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListDeletedTopicsRequest {}, |answer| answer.topics).await
    }

    /// Brings back a deleted topic with its settings, records and queue groups.
    ///
    /// # Errors
    /// Fails if the topic is not among [`Admin::list_deleted_topics`], if the name is taken, or if the request fails.
    pub async fn restore_topic(&self, name: &str, options: RestoreTopic) -> Result<RestoredTopic, RequestError> {
        Ok(self.restore_topic_with_missing(name, options).await?.0)
    }

    /// Does the same, and also returns for each partition the offsets whose records the bucket is known to lack.
    ///
    /// # Errors
    /// As [`Admin::restore_topic`].
    pub async fn restore_topic_with_missing(
        &self,
        name: &str,
        options: RestoreTopic,
    ) -> Result<(RestoredTopic, Vec<Vec<Gap>>), RequestError> {
        let RestoreTopic { id, new_name, skip_damaged } = options;
        let message = v1::RestoreTopicRequest { name: topic_name(name)?.to_string(), id, new_name, skip_damaged };
        let with_missing = |answer: v1::RestoreTopicResponse| {
            let missing: Vec<_> = answer.partitions.iter().map(|partition| partition.missing.clone()).collect();
            (answer, missing)
        };
        self.call(RetryPolicy::OnlyIfNotDone, message, with_missing).await
    }
}
