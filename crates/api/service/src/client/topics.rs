//! The operations that find, create, change and delete topics.
//!
//! The audit records a request that is only validated like a change, under an action of its own.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_log::topics::{
    CreatedTopic, DeletedTopic, Leaders, NewTopic, TopicChange, TopicChangeError, TopicKey, TopicSetting, TopicView,
    check_name, cluster, partitions_of,
};
use highwater_metadata::{Access, Topic};
use highwater_proto::v1;
use highwater_types::{ErrorCode, Operation, TopicId, TopicPartition};
use tokio::task::coop::consume_budget;

use super::Client;
use crate::{ApiError, Result};

/// A changed topic, with the partitions that it has gained.
type Altered = Result<(Arc<Topic>, Vec<TopicPartition>), TopicChangeError>;

impl Client {
    /// Returns a topic by its name, as this node knows it.
    pub fn topic_view(&self, name: &str) -> Result<TopicView> {
        self.0.permitted_topic("topic_view", Operation::Describe, name).map(TopicView::new)
    }

    /// Returns a topic by its id. The errors do not have its name.
    pub fn topic_view_by_id(&self, id: TopicId) -> Result<TopicView> {
        self.0.permitted_topic_by_id(Operation::Describe, id).map(TopicView::new)
    }

    /// Returns all topics that the client may see, sorted by name.
    pub fn topic_views(&self) -> Vec<TopicView> {
        self.0.visible_topics().into_iter().map(TopicView::new).collect()
    }

    /// Returns the leaders of those partitions that the client may see, as far as they are known.
    pub fn partition_leaders(&self, partitions: Vec<TopicPartition>) -> BoxFuture<'_, Leaders> {
        let is_visible = |at: &TopicPartition| self.0.permitted_topic_by_id(Operation::Describe, at.topic).is_ok();
        let by_topic = partitions.chunk_by(|one, next| one.topic == next.topic);
        let visible: Vec<_> = by_topic.filter(|all| all.first().is_some_and(is_visible)).flatten().copied().collect();
        Box::pin(cluster::leaders(&self.0, visible))
    }

    /// Returns all settings of a topic.
    pub fn topic_settings(&self, name: &str) -> Result<Vec<TopicSetting>> {
        let topic = self.0.permitted_topic("topic_settings", Operation::DescribeConfigs, name)?;
        Ok(TopicSetting::all_of(&topic))
    }

    /// Lists the topics that the client may see, for a client that may read the settings of the cluster.
    pub fn configurable_topics(&self) -> Result<Vec<TopicView>> {
        self.0.check("configurable_topics", &Access::cluster(Operation::DescribeConfigs))?;
        Ok(self.topic_views())
    }

    /// Creates topics, and then waits once until their partitions have leaders. Returns one result for each.
    pub fn create_topics(&self, topics: Vec<NewTopic>) -> BoxFuture<'_, Vec<Result<CreatedTopic>>> {
        Box::pin(async move {
            let mut results = Vec::with_capacity(topics.len());
            let mut added = Vec::new();
            for topic in topics {
                consume_budget().await;
                let exists = !topic.request.validate_only;
                let created = self.create_one(topic).await;
                added.extend(created.iter().filter(|_| exists).flat_map(|topic| partitions_of(topic)));
                results.push(created.map(CreatedTopic));
            }
            self.0.until_led(added).await;
            results
        })
    }

    /// Does the same for one topic, and describes it.
    pub fn create_topic(&self, request: v1::CreateTopicRequest) -> BoxFuture<'_, Result<v1::CreateTopicResponse>> {
        Box::pin(async move {
            let is_validate_only = request.validate_only;
            let created = self.create_topics(vec![NewTopic { request, ..NewTopic::default() }]).await.pop();
            let CreatedTopic(topic) = created.ok_or_else(no_result)??;
            Ok(v1::CreateTopicResponse { topic: Some(self.0.changed_topic(&topic, is_validate_only).await) })
        })
    }

    /// Returns topics by their names. Creates those that do not exist with the default settings, as
    /// [`Client::create_topics`] does with [`NewTopic::refuses_similar_name`].
    pub fn find_or_create_topics(&self, names: Vec<String>) -> BoxFuture<'_, Vec<Result<TopicView>>> {
        Box::pin(async move {
            let mut results = Vec::with_capacity(names.len());
            let mut added = Vec::new();
            for name in names {
                consume_budget().await;
                let mut found = self.0.permitted_topic("find_or_create_topics", Operation::Describe, &name);
                if found.as_ref().is_err_and(|failure| failure.code == ErrorCode::UnknownTopic) {
                    found = self.create_missing(&name).await;
                    added.extend(found.iter().flat_map(|topic| partitions_of(topic)));
                }
                results.push(found.map(TopicView::new));
            }
            self.0.until_led(added).await;
            results
        })
    }

    /// Changes topics, and then waits once until their new partitions have leaders. Returns one result for each.
    pub fn alter_topics(&self, changes: Vec<TopicChange>) -> BoxFuture<'_, Vec<Result<(), TopicChangeError>>> {
        Box::pin(async move { self.alter_all(changes).await.into_iter().map(|altered| altered.map(drop)).collect() })
    }

    /// Does the same for one topic, and describes it.
    pub fn alter_topic(&self, request: v1::AlterTopicRequest) -> BoxFuture<'_, Result<v1::AlterTopicResponse>> {
        Box::pin(async move {
            let altered = self.alter_all(vec![TopicChange { request, ..TopicChange::default() }]).await.pop();
            let (topic, _) = altered.ok_or_else(no_result)?.map_err(|error| error.failure)?;
            Ok(v1::AlterTopicResponse { topic: Some(self.0.changed_topic(&topic, false).await) })
        })
    }

    /// Deletes a topic with all its records.
    pub fn delete_topic_by<'a>(&'a self, key: TopicKey<'a>) -> BoxFuture<'a, Result<DeletedTopic>> {
        Box::pin(async move {
            let name = match key {
                TopicKey::Name(name) => name.to_owned(),
                TopicKey::Id(id) => self.0.permitted_topic_by_id(Operation::Delete, id)?.name.to_string(),
            };
            let request = v1::DeleteTopicRequest { name };
            let grant = self.0.authorize_request("delete_topic", &request)?;
            grant.end(self.0.delete_topic(&request.name).await)
        })
    }

    /// Does the same for a request of `highwater.v1`.
    pub fn delete_topic(&self, request: v1::DeleteTopicRequest) -> BoxFuture<'_, Result<v1::DeleteTopicResponse>> {
        Box::pin(async move {
            self.delete_topic_by(TopicKey::Name(&request.name)).await?;
            Ok(v1::DeleteTopicResponse {})
        })
    }

    fn create_one(&self, topic: NewTopic) -> BoxFuture<'_, Result<Arc<Topic>>> {
        Box::pin(async move {
            let NewTopic { request, settings, nodes, refuses_similar_name, fault } = topic;
            let action = if request.validate_only { "validate_create_topic" } else { "create_topic" };
            let grant = self.0.authorize_request(action, &request)?;
            let checked = if refuses_similar_name { self.0.check_distinct_name(&request.name) } else { Ok(()) };
            grant.end(match checked.err().or(fault) {
                Some(failure) => Err(failure),
                None => self.0.create_topic_with(request, settings, nodes).await,
            })
        })
    }

    async fn create_missing(&self, name: &str) -> Result<Arc<Topic>> {
        let request = v1::CreateTopicRequest { name: name.to_owned(), ..v1::CreateTopicRequest::default() };
        match self.create_one(NewTopic { request, refuses_similar_name: true, ..NewTopic::default() }).await {
            // Another request has created the topic in the meantime.
            Err(failure) if failure.code == ErrorCode::TopicExists => Ok(self.0.router.topic(&check_name(name)?)?),
            created => created,
        }
    }

    fn alter_all(&self, changes: Vec<TopicChange>) -> BoxFuture<'_, Vec<Altered>> {
        Box::pin(async move {
            let mut results = Vec::with_capacity(changes.len());
            let mut added = Vec::new();
            for change in changes {
                consume_budget().await;
                let mut altered = self.alter_one(change).await;
                altered.iter_mut().for_each(|(_, partitions)| added.append(partitions));
                results.push(altered);
            }
            self.0.until_led(added.clone()).await;
            self.0.extend_queues(&added).await;
            results
        })
    }

    async fn alter_one(&self, change: TopicChange) -> Altered {
        let action = if change.is_validate_only { "validate_alter_topic" } else { "alter_topic" };
        if !change.edits.is_empty() {
            // The table of permissions sees only the request, which may change nothing but the size.
            self.0.check(action, &Access::topic(Operation::AlterConfigs, &change.request.name))?;
        }
        let grant = self.0.authorize_request(action, &change.request)?;
        let altered = self.0.alter_topic(change).await;
        let is_not_growing = altered.as_ref().is_err_and(|error| error.is_not_growing);
        let ended = grant.end(altered.map_err(|error| error.failure));
        ended.map_err(|failure| TopicChangeError { failure, is_not_growing })
    }
}

fn no_result() -> ApiError {
    ApiError::new(ErrorCode::Internal, "the change of the topic has no result")
}
