//! Finds out which topic a name stands for, also on a node whose metadata is behind. Refuses a request whose offsets belong
//! to an earlier topic of the same name.

use highwater_types::{ErrorCode, TopicId, TopicName};

use crate::Service;
use crate::error::{ApiError, Result};

impl Service {
    /// Waits for the newest metadata if this node does not know a topic, because another node may just have created it.
    pub async fn learn_of_topic(&self, name: &TopicName) {
        if self.router.topic(name).is_err() {
            Box::pin(self.controller.has_newest_image()).await;
        }
    }

    /// Waits until this node has all topics that existed when the request began, before the lack of one counts as an answer. A
    /// request asks the controller at most once, however many names it has.
    pub async fn confirm_topics(&self) -> Result<()> {
        let confirm = || async {
            if Box::pin(self.controller.has_newest_image()).await {
                return Ok(());
            }
            Err(ApiError::new(ErrorCode::LeaderUnavailable, "this node cannot confirm which topics exist; try again"))
        };
        Box::pin(self.request.topics_confirmed.get_or_try_init(confirm)).await.copied()
    }

    /// Returns the id of a topic. Fails if the request has given an id, and the topic has another one.
    pub async fn identify_topic(&self, name: &TopicName, given_id: &str) -> Result<TopicId> {
        if given_id.is_empty() {
            self.learn_of_topic(name).await;
            return Ok(self.router.topic(name)?.id);
        }
        let invalid = |_| ApiError::invalid("topic_id is not a UUID; use the one that the cluster has returned");
        let id = given_id.parse().map_err(invalid)?;
        self.check_topic_id(name, id).await?;
        Ok(id)
    }

    /// Fails unless the topic of this name has this id.
    pub async fn check_topic_id(&self, name: &TopicName, id: TopicId) -> Result<()> {
        if self.router.topic(name).is_ok_and(|topic| topic.id == id) {
            return Ok(());
        }
        // The refusal is final, so it must not come from a node that has yet to learn of the topic.
        if !Box::pin(self.controller.has_newest_image()).await {
            let text = format!("this node cannot confirm that topic '{name}' (id {id}) still exists; try again");
            return Err(ApiError::new(ErrorCode::LeaderUnavailable, text));
        }
        if self.router.topic(name)?.id == id {
            return Ok(());
        }
        let text = format!(
            "topic '{name}' (id {id}) was deleted, or belongs to another cluster; the offsets of its records and jobs \
             do not apply to the present topic of that name"
        );
        Err(ApiError::new(ErrorCode::UnknownTopic, text))
    }
}
