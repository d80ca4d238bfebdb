//! Describes topics for operators. Their requests about the cluster and its nodes are in `cluster`.

mod audit_topic;
mod balance;
mod cluster;
mod describe;
pub(crate) mod moves;
mod open_transactions;
mod queue_health;
mod queue_setup;
mod test_clock;
pub(crate) mod topic_flow;

use highwater_api_core::error::Result;
use highwater_api_log::topics::{TopicSetting, partitions_of};
use highwater_broker::cluster_description::Replicas;
use highwater_metadata::settings::Unit;
use highwater_metadata::{Access, Topic};
use highwater_proto::v1;
use highwater_types::{Operation, TopicName};

use self::describe::topic_of;
use crate::AdminService;

impl AdminService {
    /// Lists all topics that the client may see.
    pub(crate) async fn list_topics(&self, _: v1::ListTopicsRequest) -> Result<v1::ListTopicsResponse> {
        let replicas = self.cluster_description.measured_replicas(None).await;
        let topics = self.visible_topics().iter().map(|topic| topic_of(self, topic, &replicas, false)).collect();
        Ok(v1::ListTopicsResponse { topics })
    }

    /// Describes a topic: its settings, and the status of each replica.
    pub(crate) async fn describe_topic(&self, request: v1::DescribeTopicRequest) -> Result<v1::DescribeTopicResponse> {
        let name = TopicName::new(&request.name)?;
        // A replay reads only the partitions that it learns of here. Without a controller, the last metadata has to do.
        Box::pin(self.controller.has_newest_image()).await;
        let topic = self.router.topic(&name)?;
        let has_settings = self.may(&Access::topic(Operation::DescribeConfigs, &request.name));
        let settings = if has_settings { TopicSetting::all_of(&topic) } else { Vec::new() };
        let matters = |one: &TopicSetting| one.setting.definition().unit != Unit::Unused || !one.is_default;
        let config = settings.into_iter().filter(matters).map(config_value).collect();
        let replicas = self.cluster_description.measured_replicas(Some(partitions_of(&topic))).await;
        Ok(v1::DescribeTopicResponse { topic: Some(topic_of(self, &topic, &replicas, true)), config })
    }

    /// Describes a topic for the answer to a change. One that was only validated has no replicas to ask.
    pub(crate) async fn changed_topic(&self, topic: &Topic, is_validate_only: bool) -> v1::Topic {
        let replicas = match is_validate_only {
            true => Replicas::default(),
            false => self.cluster_description.measured_replicas(Some(partitions_of(topic))).await,
        };
        topic_of(self, topic, &replicas, false)
    }
}

fn config_value(TopicSetting { setting, value, is_default }: TopicSetting) -> v1::ConfigValue {
    let description = setting.definition().description.to_owned();
    v1::ConfigValue { name: setting.name().to_owned(), value, is_default, description }
}
