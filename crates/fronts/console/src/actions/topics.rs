//! Creates, changes and deletes topics, and sends a message.

use highwater_proto::v1;
use highwater_service::Publish;
use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use super::typed_message::TypedMessage;
use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::{Messages, Topic};
use crate::widgets::counted;

#[derive(Deserialize)]
pub(crate) struct CreateTopic {
    topic: String,
    partitions: Option<u32>,
    replicas: Option<u32>,
    #[serde(default)]
    retention: String,
}

impl CreateTopic {
    fn setting(&self) -> Option<(String, String)> {
        Some(("retention.ms".to_owned(), self.retention.trim().to_owned())).filter(|(_, value)| !value.is_empty())
    }
}

impl Action for CreateTopic {
    const PATH: &'static str = "/console/topic/create";
    const SECTION: Section = Section::Topics;

    fn command(&self) -> String {
        let setting = self.setting().map(|(name, value)| format!("{name}={value}")).unwrap_or_default();
        let command = Command::new("topic create", &[self.topic.trim()]).number("partitions", self.partitions);
        command.number("replicas", self.replicas).option("config", &setting).line()
    }

    fn next(&self) -> String {
        Topic::address(self.topic.trim())
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (name, config) = (self.topic.trim().to_owned(), self.setting().into_iter().collect());
        let (partitions, replicas) = (self.partitions.unwrap_or(0), self.replicas.unwrap_or(0));
        client
            .create_topic(v1::CreateTopicRequest { name, partitions, replicas, config, validate_only: false })
            .await?;
        Ok("Created the topic.".to_owned())
    }
}

#[derive(Deserialize)]
pub(crate) struct ChangeSetting {
    topic: String,
    setting: String,
    value: String,
}

impl Action for ChangeSetting {
    const PATH: &'static str = "/console/topic/setting";
    const SECTION: Section = Section::Topics;

    fn command(&self) -> String {
        let command = Command::new("topic alter", &[&self.topic]);
        match self.value.trim() {
            "" => command.option("unset", &self.setting).line(),
            value => command.option("config", &format!("{}={value}", self.setting)).line(),
        }
    }

    fn next(&self) -> String {
        Topic::address(&self.topic)
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! { p { "Messages beyond the new retention are deleted permanently. A number without a unit means milliseconds \
        or bytes." } };
        Ok(self.setting.starts_with("retention.").then(|| Preview { order: "Change the retention".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let mut request = v1::AlterTopicRequest { name: self.topic.clone(), ..Default::default() };
        match self.value.trim() {
            "" => request.unset.push(self.setting.clone()),
            value => request.set.extend([(self.setting.clone(), value.to_owned())]),
        }
        client.alter_topic(request).await?;
        Ok(format!("Changed {}.", self.setting))
    }
}

#[derive(Deserialize)]
pub(crate) struct AddPartitions {
    topic: String,
    partitions: u32,
}

impl Action for AddPartitions {
    const PATH: &'static str = "/console/topic/partitions";
    const SECTION: Section = Section::Topics;

    fn command(&self) -> String {
        Command::new("topic alter", &[&self.topic]).number("partitions", Some(self.partitions)).line()
    }

    fn next(&self) -> String {
        Topic::address(&self.topic)
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! { p { "Partitions cannot be removed later, and a key may map to a different partition than before." } };
        Ok(Some(Preview { order: format!("Grow to {} partitions", self.partitions), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client
            .alter_topic(v1::AlterTopicRequest {
                name: self.topic.clone(),
                partitions: Some(self.partitions),
                ..Default::default()
            })
            .await?;
        Ok(format!("The topic has {} partitions.", self.partitions))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteTopic {
    topic: String,
}

impl Action for DeleteTopic {
    const PATH: &'static str = "/console/topic/delete";
    const SECTION: Section = Section::Topics;

    fn command(&self) -> String {
        Command::new("topic delete", &[&self.topic]).flag("yes", true).line()
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let topic = client
            .describe_topic(v1::DescribeTopicRequest { name: self.topic.clone() })
            .await?
            .topic
            .unwrap_or_default();
        let count = topic.partitions.iter().map(|it| it.records).sum::<Option<u64>>();
        let messages = count.map_or_else(|| "messages".to_owned(), |count| counted(count, "message"));
        let body = html! { p.notice.bad { b { (self.topic) } " is deleted permanently, with its " (messages) ", queues, schedules and webhooks." } };
        Ok(Some(Preview { order: "Delete the topic".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.delete_topic(v1::DeleteTopicRequest { name: self.topic.clone() }).await?;
        Ok(format!("Deleted {}.", self.topic))
    }
}

#[derive(Deserialize)]
pub(crate) struct SendMessage {
    topic: String,
    key: String,
    value: String,
    headers: String,
}

impl SendMessage {
    fn message(&self) -> TypedMessage<'_> {
        TypedMessage { key: &self.key, value: &self.value, headers: &self.headers }
    }
}

impl Action for SendMessage {
    const PATH: &'static str = "/console/messages/send";
    const SECTION: Section = Section::Topics;

    fn command(&self) -> String {
        self.message().with_options(Command::new("produce", &[&self.topic, &self.message().value()])).line()
    }

    fn next(&self) -> String {
        Messages::address(&self.topic)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let messages = vec![(None, self.message().record()?)];
        let permit = client.budget(highwater_service::Budget::ProduceRequests).acquire(self.value.len()).await?;
        let sent = client
            .publish_one(Publish { topic: self.topic.clone(), messages, idempotency_key: String::new(), permit })
            .await?;
        Ok(format!("Sent to partition {} at offset {}.", sent.partition, sent.offset))
    }
}
