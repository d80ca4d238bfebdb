//! `highwater queue create`: attaches a named queue to a topic.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use highwater_client::Admin;
use highwater_service::queues::{DEFAULT_VHOST, QUEUE_TOPIC};
use serde_json::{Value, json};

use crate::amqp::exchange::members;
use crate::error::CliError;
use crate::key_value::KeyValue;
use crate::output::OutputArgs;
use crate::topic_arg::TopicArg;

/// Arguments of `queue create`.
#[derive(Debug, Args)]
#[command(after_help = "The queue begins at the first message that the topic has; 'queue purge' skips those.\n\
                        'queue set' changes its attempts, its back-off and its other settings.")]
pub(crate) struct CreateArgs {
    /// The name by which workers ask for it, which is also that of its queue group
    #[arg(value_name = "QUEUE", value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// The topic whose records are its messages
    #[arg(long, value_name = "TOPIC")]
    topic: TopicArg,
    /// An argument that AMQP's workers declare it with, such as x-queue-type=quorum; can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    argument: Vec<KeyValue>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Creates the queue, unless it exists on this topic with these arguments.
pub(super) async fn run(admin: &Admin, args: CreateArgs) -> Result<(), CliError> {
    let CreateArgs { name, topic, argument, output } = args;
    admin.check_shared_queues().await?;
    let topic = topic.resolve(admin).await?;
    let mut arguments = members(argument);
    if arguments.insert(QUEUE_TOPIC.to_owned(), topic.as_str().into()).is_some() {
        return Err(CliError::Usage(format!("--topic sets the argument {QUEUE_TOPIC}; remove that --argument")));
    }
    let is_new = admin.declare_named_queue(DEFAULT_VHOST, &name, &Value::Object(arguments).to_string()).await?;
    let text = if is_new {
        format!("created queue {name} on topic {topic}")
    } else {
        format!("queue {name} exists already on topic {topic}")
    };
    output.done(text, &json!({"queue": name, "topic": topic.as_str(), "group": name, "created": is_new}))
}
