//! Creates queues of AMQP and SQS, changes bindings and subscriptions, and publishes to exchanges and SNS topics.

use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_service::Budget;
use highwater_service::front::Task;
use highwater_web::problem::{Problem, Result};
use maud::html;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::{Command, arn};
use crate::layout::Section;
use crate::pages::{Exchange, Queue};
use crate::widgets::counted;

/// Returns the fields of a JSON object as `NAME=VALUE` would give them: a text without its quotes, unless it would then be
/// taken for other JSON.
pub(super) fn fields_of(json: &str) -> Vec<(String, String)> {
    let text = |value: Value| match value.as_str().filter(|text| highwater_json::read::<Value>(text).is_err()) {
        Some(text) => text.to_owned(),
        None => value.to_string(),
    };
    highwater_json::read::<Map<_, _>>(json)
        .unwrap_or_default()
        .into_iter()
        .map(|(name, value)| (name, text(value)))
        .collect()
}

fn with_fields(command: Command, option: &str, json: &str) -> Command {
    fields_of(json).iter().fold(command, |command, (name, value)| command.option(option, &format!("{name}={value}")))
}

#[derive(Deserialize)]
pub(crate) struct DeclareQueue {
    vhost: String,
    name: String,
    arguments: String,
}

impl Action for DeclareQueue {
    const PATH: &'static str = "/console/amqp/queues/declare";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        with_fields(
            Command::new("amqp declare", &[&self.name]).option("vhost", &self.vhost),
            "argument",
            &self.arguments,
        )
        .line()
    }

    fn next(&self) -> String {
        let is_stream =
            fields_of(&self.arguments).iter().any(|(name, value)| name == "x-queue-type" && value == "stream");
        if is_stream { Section::Amqp.path().to_owned() } else { Queue::address_of_name(&self.name, &self.vhost) }
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let [vhost, name, arguments] = [&self.vhost, &self.name, &self.arguments].map(String::clone);
        let is_new = client.declare_named_queue(v1::DeclareNamedQueueRequest { vhost, name, arguments }).await?.changed;
        Ok(if is_new { "Created the queue." } else { "The queue exists already." }.to_owned())
    }
}

#[derive(Deserialize)]
pub(crate) struct CreateSqsQueue {
    name: String,
    visibility: Option<u32>,
    target: String,
    receives: Option<u32>,
}

impl CreateSqsQueue {
    fn attributes(&self) -> Vec<(String, String)> {
        let all = [
            ("FifoQueue", self.name.ends_with(".fifo").then(|| "true".to_owned())),
            ("VisibilityTimeout", self.visibility.map(|it| it.to_string())),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }
}

impl Action for CreateSqsQueue {
    const PATH: &'static str = "/console/queues/create-sqs";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        let policy = json!({"deadLetterTargetArn": arn("sqs", &self.target), "maxReceiveCount": self.receives});
        let policy = (!self.target.is_empty()).then(|| ("RedrivePolicy".to_owned(), policy.to_string()));
        let attributes: Map<_, _> =
            self.attributes().into_iter().chain(policy).map(|(name, value)| (name, value.into())).collect();
        let attributes = if attributes.is_empty() { String::new() } else { Value::from(attributes).to_string() };
        let command = Command::of_amazon("sqs create-queue").option("queue-name", &self.name);
        command.option_with_arn("attributes", &attributes).line()
    }

    fn next(&self) -> String {
        Queue::address(&self.name, "sqs")
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let dead_letters = match (self.target.as_str(), self.receives) {
            ("", None) => None,
            ("", Some(_)) | (_, None) => {
                return Err(Problem::invalid("a dead-letter queue and maxReceiveCount go together"));
            }
            (target, Some(receives)) => Some((target.to_owned(), receives)),
        };
        client.manage(Task::Create { queue: self.name.clone(), attributes: self.attributes(), dead_letters }).await?;
        Ok(format!("The SQS queue {} is ready.", self.name))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ChangeBinding {
    vhost: String,
    source: String,
    destination_kind: String,
    destination: String,
    routing_key: String,
    arguments: String,
    remove: bool,
    /// The queue whose page follows, instead of that of the exchange.
    topic: String,
    group: String,
}

impl Action for ChangeBinding {
    const PATH: &'static str = "/console/amqp/bindings/change";
    const SECTION: Section = Section::Amqp;

    fn command(&self) -> String {
        let command = Command::new(if self.remove { "exchange unbind" } else { "exchange bind" }, &[&self.source]);
        let kind = ["exchange", "topic"].into_iter().find(|kind| *kind == self.destination_kind).unwrap_or("queue");
        let command =
            command.option("vhost", &self.vhost).option(kind, &self.destination).option("key", &self.routing_key);
        with_fields(command, "argument", &self.arguments).line()
    }

    fn next(&self) -> String {
        if self.topic.is_empty() {
            Exchange::address(&self.vhost, &self.source)
        } else {
            Queue::address(&self.topic, &self.group)
        }
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! {
            p.notice.warn {
                b { (self.destination) } " then gets no new messages from " b { (self.source) }
                @if !self.routing_key.is_empty() { " with the key " code { (self.routing_key) } } "."
            }
        };
        let order = if self.vhost == SNS_VHOST { "Remove the subscription" } else { "Remove the binding" };
        Ok(self.remove.then(|| Preview { order: order.to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let [vhost, source, destination_kind, destination, routing_key, arguments] =
            [&self.vhost, &self.source, &self.destination_kind, &self.destination, &self.routing_key, &self.arguments]
                .map(String::clone);
        let binding = v1::Binding { vhost, source, destination_kind, destination, routing_key, arguments };
        let bound = if self.vhost == SNS_VHOST { "subscribed" } else { "bound" };
        if self.remove {
            client.remove_binding(v1::RemoveBindingRequest { binding: Some(binding) }).await?;
            return Ok(format!("{} is no longer {bound} to {}.", self.destination, self.source));
        }
        let is_new = client.declare_binding(binding).await?.changed;
        Ok(format!("{} is {}{bound} to {}.", self.destination, if is_new { "" } else { "already " }, self.source))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct PublishToExchange {
    vhost: String,
    exchange: String,
    /// For an SNS topic, this is the message group.
    routing_key: String,
    body: String,
    headers: String,
    is_sns: bool,
}

impl PublishToExchange {
    /// Browsers send every line break as two bytes.
    fn body(&self) -> String {
        self.body.replace("\r\n", "\n")
    }

    fn attributes(&self) -> Result<Vec<(String, String)>> {
        let parsed = highwater_json::read::<std::collections::BTreeMap<String, String>>(if self.headers.is_empty() {
            "{}"
        } else {
            &self.headers
        });
        Ok(parsed
            .map_err(|error| Problem::invalid(format!("the attributes are not a JSON object of strings: {error}")))?
            .into_iter()
            .collect())
    }
}

impl Action for PublishToExchange {
    const PATH: &'static str = "/console/amqp/exchange/publish";
    const SECTION: Section = Section::Amqp;

    fn command(&self) -> String {
        if !self.is_sns {
            let command =
                Command::new("exchange publish", &[&self.exchange, &self.body()]).option("vhost", &self.vhost);
            return with_fields(command.option("key", &self.routing_key), "header", &self.headers).line();
        }
        let typed = |(name, value)| (name, json!({"DataType": "String", "StringValue": value}));
        let attributes: Map<String, _> = self.attributes().unwrap_or_default().into_iter().map(typed).collect();
        let attributes = if attributes.is_empty() { String::new() } else { Value::from(attributes).to_string() };
        let command = Command::of_amazon("sns publish").option_with_arn("topic-arn", &arn("sns", &self.exchange));
        // Amazon's command line would send the contents of the file that such a body names.
        let command = match self.body.starts_with("file://") || self.body.starts_with("fileb://") {
            true => command.option("cli-input-json", &json!({"Message": self.body()}).to_string()),
            false => command.option("message", &self.body()),
        };
        command.option("message-group-id", &self.routing_key).option("message-attributes", &attributes).line()
    }

    fn next(&self) -> String {
        Exchange::address(&self.vhost, &self.exchange)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let _permit = client.budget(Budget::ProduceRequests).acquire(self.body.len()).await?;
        let [vhost, exchange, routing_key, headers] =
            [&self.vhost, &self.exchange, &self.routing_key, &self.headers].map(String::clone);
        if self.is_sns {
            let group = Some(routing_key).filter(|group| !group.is_empty());
            let sent = client
                .manage(Task::Publish { topic: exchange, body: self.body(), attributes: self.attributes()?, group })
                .await?;
            return Ok(format!("Published with the ID {}.", sent.into_iter().next().unwrap_or_default().1));
        }
        let request = v1::PublishToExchangeRequest {
            vhost,
            exchange,
            routing_key,
            body: self.body().into(),
            headers,
            content_type: String::new(),
        };
        Ok(format!("Published to {}.", counted(client.publish_to_exchange(request).await?.copies.into(), "queue")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_for_sns_does_not_send_a_file_that_the_body_names() {
        let command = PublishToExchange { body: "file://a".to_owned(), is_sns: true, ..Default::default() }.command();
        assert!(command.ends_with(r#"--cli-input-json '{"Message":"file://a"}'"#), "{command}");
    }
}
