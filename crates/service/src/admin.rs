//! The requests of operators about topics. Those about the cluster and its nodes are in `cluster`.
//!
//! Never: repeats checks of the controller. Topic names are checked by their type, settings by the metadata.

mod cluster;
mod describe;

use std::collections::HashMap;
use std::time::Duration;

use highwater_broker::cluster_description::Replicas;
use highwater_metadata::settings::Unit;
use highwater_metadata::{Access, AlterTopic, Command, CreateTopic, Setting, Topic};
use highwater_proto::v1;
use highwater_types::{Operation, TopicName, TopicPartition};

use self::describe::topic_of;
use super::Service;
use super::error::Result;
use super::topics::check_name;

/// The longest time that a creation waits for the partitions to be open, so that the client's next request finds them.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of checks for leaders of new partitions, and the pause between two checks.
const LEADER_CHECKS: u32 = 50;
const LEADER_PAUSE: Duration = Duration::from_millis(100);

impl Service {
    /// Creates a topic, and waits until its partitions have leaders.
    pub(crate) async fn create_topic(&self, request: v1::CreateTopicRequest) -> Result<v1::CreateTopicResponse> {
        let is_validate_only = request.validate_only;
        let create = CreateTopic {
            name: check_name(&request.name)?,
            partitions: request.partitions,
            replicas: request.replicas,
            settings: sorted(request.config),
            is_validate_only,
        };
        let topic = self.controller.create_topic(create).await?;
        let replicas = if is_validate_only { Replicas::default() } else { self.until_led(&topic).await };
        Ok(v1::CreateTopicResponse { topic: Some(topic_of(&topic, &replicas, false)) })
    }

    /// Changes the settings of a topic, its number of partitions or of replicas.
    pub(crate) async fn alter_topic(&self, request: v1::AlterTopicRequest) -> Result<v1::AlterTopicResponse> {
        let name = check_name(&request.name)?;
        let change = AlterTopic {
            name: name.clone(),
            set: sorted(request.set),
            unset: request.unset,
            partitions: request.partitions,
        };
        let mut topic = self.controller.alter_topic(change).await?;
        if let Some(replicas) = request.replicas {
            self.controller.submit(Command::SetReplicas { name: name.clone(), replicas }).await?;
            topic = self.router.topic(&name)?;
        }
        let replicas = self.until_led(&topic).await;
        Ok(v1::AlterTopicResponse { topic: Some(topic_of(&topic, &replicas, false)) })
    }

    /// Deletes a topic.
    pub(crate) async fn delete_topic(&self, request: v1::DeleteTopicRequest) -> Result<v1::DeleteTopicResponse> {
        self.controller.delete_topic(check_name(&request.name)?).await?;
        Ok(v1::DeleteTopicResponse {})
    }

    /// Lists all topics that the client may see.
    pub(crate) async fn list_topics(&self, _: v1::ListTopicsRequest) -> Result<v1::ListTopicsResponse> {
        let replicas = self.cluster_description.replicas(None).await;
        let image = self.router.image();
        let is_seen = |name: &TopicName| self.may(&Access::topic(Operation::Describe, name.as_str()));
        let topics = image.topics().filter(|topic| !topic.is_internal() && is_seen(&topic.name));
        Ok(v1::ListTopicsResponse { topics: topics.map(|topic| topic_of(topic, &replicas, false)).collect() })
    }

    /// Describes a topic: its settings, and the status of each replica.
    pub(crate) async fn describe_topic(&self, request: v1::DescribeTopicRequest) -> Result<v1::DescribeTopicResponse> {
        let topic = self.router.topic(&TopicName::new(&request.name)?)?;
        let has_settings = self.may(&Access::topic(Operation::DescribeConfigs, &request.name));
        let matters =
            |setting: Setting| setting.definition().unit != Unit::Unused || !topic.settings.is_default(setting);
        let settings = Setting::ALL.iter().filter(|setting| has_settings && matters(**setting));
        let config = settings.map(|setting| config_value(&topic, *setting)).collect();
        let replicas = self.cluster_description.replicas(Some(partitions_of(&topic))).await;
        Ok(v1::DescribeTopicResponse { topic: Some(topic_of(&topic, &replicas, true)), config })
    }

    /// Waits until each partition of a topic has a leader that serves, so that the client can use the topic at once.
    /// Gives up after a while; the topic exists nonetheless.
    async fn until_led(&self, topic: &Topic) -> Replicas {
        self.router.wait_until_open(topic.id, OPEN_TIMEOUT).await;
        let partitions = partitions_of(topic);
        let mut checks_left = LEADER_CHECKS;
        loop {
            let replicas = self.cluster_description.replicas(Some(partitions.clone())).await;
            checks_left -= 1;
            if checks_left == 0 || partitions.iter().all(|partition| replicas.is_served(*partition)) {
                return replicas;
            }
            tokio::time::sleep(LEADER_PAUSE).await;
        }
    }
}

fn partitions_of(topic: &Topic) -> Vec<TopicPartition> {
    let id = topic.id;
    topic.numbered_partitions().map(|(partition, _)| TopicPartition { topic: id, partition }).collect()
}

fn config_value(topic: &Topic, setting: Setting) -> v1::ConfigValue {
    v1::ConfigValue {
        name: setting.name().to_owned(),
        value: topic.setting(setting).to_string(),
        is_default: topic.settings.is_default(setting),
        description: setting.definition().description.to_owned(),
    }
}

/// Sorts settings by name, so that the same request always gets the same error first.
fn sorted(settings: HashMap<String, String>) -> Vec<(String, String)> {
    let mut settings: Vec<_> = settings.into_iter().collect();
    settings.sort_unstable();
    settings
}
