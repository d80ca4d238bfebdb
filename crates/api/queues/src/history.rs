//! The history of a queue: the finished messages that its topic keeps, so that they can be replayed.

use highwater_api_core::{ApiError, Result};
use highwater_api_log::topics::TopicChange;
use highwater_broker::cluster_description::OtherReaders;
use highwater_metadata::{QueueRetention, Setting, Topic};
use highwater_notation::shown::shell_word;
use highwater_notation::text::rounded_duration;
use highwater_proto::v1;
use highwater_types::{ErrorCode, TopicName};

use crate::QueueService;

/// Returns whether a topic keeps finished messages, and the time limit for that.
pub fn history_of(topic: &Topic) -> (bool, Option<u64>) {
    let keeps = topic.settings.retention_queues() == QueueRetention::None;
    (keeps, topic.settings.retention_ms().filter(|_| keeps))
}

impl QueueService {
    /// Refuses a replay from a topic that frees finished messages. It could only return those that happen to be left.
    pub(crate) fn check_history(&self, topic: &str, group: &str) -> Result<()> {
        match history_of(&*self.router.topic(&TopicName::new(topic)?)?) {
            (true, _) => Ok(()),
            (false, _) => Err(ApiError::invalid(format!(
                "this queue keeps no history, because its topic frees finished messages; to keep them from now on, run \
                 'highwater queue set {topic} --group {} --keep-history 7d'",
                shell_word(group)
            ))),
        }
    }

    /// Asks for the consumer groups and share groups of a topic, for which its `retention.ms` does not wait.
    pub(crate) async fn other_readers(&self, topic: &Topic) -> Result<OtherReaders> {
        self.cluster_description.other_readers(topic).await.ok_or_else(|| {
            let message = format!(
                "the readers of topic '{}' are unknown, because one of its leaders or a group coordinator does not \
                 answer; nothing was changed, so try again",
                topic.name
            );
            ApiError::new(ErrorCode::LeaderUnavailable, message)
        })
    }

    /// Changes the retention of a queue's topic. That of a topic with other readers is only ever extended here.
    pub async fn set_queue_history(&self, request: v1::SetQueueHistoryRequest) -> Result<v1::SetQueueHistoryResponse> {
        let v1::SetQueueHistoryRequest { topic: name, group, keep_ms } = request;
        let topic = self.router.topic(&TopicName::new(&name)?)?;
        let topic_name = name.clone();
        let partition = Some(0);
        self.describe_queue(v1::DescribeQueueRequest { topic: topic_name, group: group.clone(), partition }).await?;
        let is_own = self.declared(&name, &group).is_some_and(|queue| !queue.is_adopted());
        let kept_ms = topic.settings.retention_ms();
        let shortens = !is_own && kept_ms.is_none_or(|ms| ms > keep_ms);
        if shortens && (history_of(&topic).0 || keep_ms > 0 && self.other_readers(&topic).await?.exist) {
            let kept =
                kept_ms.map_or_else(|| "without a time limit".to_owned(), |ms| format!("for {}", rounded_duration(ms)));
            return Err(ApiError::invalid(format!(
                "topic '{name}' already keeps its messages {kept}, perhaps for other readers; to shorten that, set \
                 retention.ms with 'highwater topic alter {name}'"
            )));
        }
        let (queues, ms) = match keep_ms {
            0 if !is_own => return Ok(v1::SetQueueHistoryResponse {}),
            0 => (format!("ack:{group}"), "unlimited".to_owned()),
            ms => (QueueRetention::None.to_string(), ms.to_string()),
        };
        let set = [(Setting::RetentionQueues.to_string(), queues), (Setting::RetentionMs.to_string(), ms)].into();
        let request = v1::AlterTopicRequest { name, set, ..Default::default() };
        self.alter_topic(TopicChange { request, ..TopicChange::default() }).await.map_err(|error| error.failure)?;
        Ok(v1::SetQueueHistoryResponse {})
    }
}
