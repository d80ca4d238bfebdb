//! `highwater queue`: manages work queues on topics.
//!
//! Owns: the subcommands, and the code of those that need only one request. The others
//! have their own files.

mod create;
pub(crate) mod list;
mod name;
mod peek;
mod replay;
mod set;
mod settings;
mod setup;
mod stats;
pub(crate) mod status;
mod tenant;
mod work;

use clap::{Args, Subcommand};
use highwater_client::{Admin, Offset, PartitionId, Timestamp};
use serde_json::json;

pub(crate) use self::name::{QueueArg, QueueName};
pub(crate) use self::set::STARTS;
use crate::args::OnCluster;
use crate::error::{About as _, CliError};
use crate::output::OutputArgs;
use crate::position::parse_moment;
use crate::text::{count, time};
use crate::topic_arg::TopicArg;

/// The subcommands of `highwater queue`.
#[derive(Debug, Subcommand)]
pub(crate) enum QueueVerb {
    /// Give a topic a named queue, which the workers of AMQP and SQS can share
    Create(Box<create::CreateArgs>),
    /// Create a queue group of a topic, or change its settings
    Set(Box<set::SetArgs>),
    /// Give one tenant limits of its own, or list such tenants
    Tenant(tenant::TenantArgs),
    /// Run a command for each message
    Work(work::WorkArgs),
    /// Show messages that are not done, without leasing them
    Peek(peek::PeekArgs),
    /// Show the messages in each state, the consumers and the bindings
    #[command(alias = "describe", alias = "show", alias = "status")]
    Stats {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the queues of all protocols, with their messages and workers
    #[command(visible_alias = "ls")]
    List {
        /// Only queues of this topic [default: all]
        topic: Option<TopicArg>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Deliver finished messages to the workers again
    Replay(replay::ReplayArgs),
    /// Delete a queue group; its messages stay, unless the topic was created for its AMQP or SQS queue
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        #[command(flatten)]
        queue: QueueArg,
        /// Confirm the deletion, which cannot be undone
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Cancel all messages that wait; dead and leased ones stay, except in an SQS queue
    Purge {
        #[command(flatten)]
        queue: QueueArg,
        /// Confirm the purge, which cannot be undone; without it, the messages are only counted
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Stop the delivery of messages until 'queue resume'
    Pause {
        #[command(flatten)]
        queue: QueueArg,
        /// The reason, which 'queue stats' shows
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Resume delivery after a manual pause, or a pause by the breaker
    Resume {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Cancel a message
    #[command(override_usage = "\
highwater queue cancel <QUEUE> [--group <GROUP>]
           --partition <PARTITION> --offset <OFFSET> [--running]")]
    Cancel {
        #[command(flatten)]
        message: MessageArgs,
        /// Cancel it even if a worker has it; it is not retried
        #[arg(long)]
        running: bool,
    },
    /// Change the delivery time of a message that no worker has
    #[command(override_usage = "\
highwater queue reschedule <QUEUE> [--group <GROUP>]
           --partition <PARTITION> --offset <OFFSET> --at <TIME>")]
    Reschedule {
        #[command(flatten)]
        message: MessageArgs,
        /// The new delivery time: ms since 1970, 2026-01-31T08:00:00Z, +15m for 15 minutes from now, or now
        #[arg(long, value_name = "TIME", value_parser = parse_moment, allow_hyphen_values = true)]
        at: Timestamp,
    },
}

/// A message of a queue group.
#[derive(Debug, Args)]
pub(crate) struct MessageArgs {
    #[command(flatten)]
    queue: QueueArg,
    /// The partition of the message
    #[arg(long, value_name = "PARTITION")]
    partition: u32,
    /// The offset of the message
    #[arg(long, value_name = "OFFSET", value_parser = parse_offset)]
    offset: Offset,
    #[command(flatten)]
    output: OutputArgs,
}

/// Parses an offset.
pub(crate) fn parse_offset(text: &str) -> Result<Offset, &'static str> {
    let number: u64 = text.parse().map_err(|_| "offset must be a number, starting at 0")?;
    Offset::new(number).ok_or("the number is too large for an offset")
}

/// Runs a subcommand of `highwater queue`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<QueueVerb>) -> Result<(), CliError> {
    if let QueueVerb::Delete { queue, yes: false, .. } = verb {
        let effect = format!("deletes {queue} with the state of its messages; it cannot be undone");
        return Err(CliError::NeedsYes(effect));
    }
    let client = connect.client().await?;
    let admin = client.admin();
    match verb {
        QueueVerb::Create(args) => create::run(&admin, *args).await,
        QueueVerb::Set(args) => set::run(&admin, *args).await,
        QueueVerb::Tenant(args) => tenant::run(&admin, args).await,
        QueueVerb::Work(args) => work::run(&client, args).await,
        QueueVerb::Peek(args) => peek::run(&admin, args).await,
        QueueVerb::Stats { queue, output } => setup::run(&admin, &queue.resolve(&admin).await?, output).await,
        QueueVerb::List { topic: None, output } => output.print(&list::overview(&admin, None).await?),
        QueueVerb::List { topic: Some(topic), output } => {
            let topic = topic.resolve(&admin).await?;
            output.print(&list::overview(&admin, Some(&topic)).await?)
        }
        QueueVerb::Replay(args) => replay::run(&admin, args).await,
        QueueVerb::Delete { queue, output, .. } => {
            let queue = queue.resolve(&admin).await?;
            admin.delete_queue(queue.topic.as_str(), &queue.group).await.about(&queue)?;
            output.done(format_args!("deleted {queue}"), &queue.with(json!({"deleted": true})))
        }
        QueueVerb::Purge { queue, yes, output } => purge(&admin, &queue.resolve(&admin).await?, yes, output).await,
        QueueVerb::Pause { queue, reason, output } => {
            pause(&admin, &queue.resolve(&admin).await?, &reason, output).await
        }
        QueueVerb::Resume { queue, output } => resume(&admin, &queue.resolve(&admin).await?, output).await,
        QueueVerb::Cancel { message, running } => cancel(&admin, message, running).await,
        QueueVerb::Reschedule { message: MessageArgs { queue, partition, offset, output }, at } => {
            let queue = queue.resolve(&admin).await?;
            let QueueName { topic, group, .. } = &queue;
            let moved = admin.reschedule(topic.as_str(), group, PartitionId::new(partition), offset, at).await;
            moved.about(&queue)?;
            let at = time(at);
            let text = format!("message {topic}-{partition} {offset} is due at {at} for queue group {group}");
            let what = json!({"partition": partition, "offset": offset.get(), "deliver_at": at});
            output.done(text, &queue.with(what))
        }
    }
}

async fn cancel(admin: &Admin, message: MessageArgs, running: bool) -> Result<(), CliError> {
    let MessageArgs { queue, partition, offset, output } = message;
    let queue = queue.resolve(admin).await?;
    let QueueName { topic, group, .. } = &queue;
    let cancelled = match running {
        true => admin.cancel_running(topic.as_str(), group, PartitionId::new(partition), offset).await,
        false => admin.cancel(topic.as_str(), group, PartitionId::new(partition), offset).await,
    };
    cancelled.about(&queue)?;
    let text = format!("message {topic}-{partition} {offset} is cancelled for queue group {group}");
    let what = json!({"partition": partition, "offset": offset.get(), "cancelled": true});
    output.done(text, &queue.with(what))
}

/// Purges a queue group, or reports how many messages that would cancel.
async fn purge(admin: &Admin, queue: &QueueName, is_confirmed: bool, output: OutputArgs) -> Result<(), CliError> {
    let messages = admin.purge_queue(queue.topic.as_str(), &queue.group, !is_confirmed).await.about(queue)?;
    let text = match (is_confirmed, count(messages, "message")) {
        (true, messages) => format!("{queue}: purged {messages}"),
        (false, messages) => format!("{queue}: would purge {messages}; use --yes to do it"),
    };
    output.done(text, &queue.with(json!({"done": is_confirmed, "messages": messages})))
}

/// Pauses a queue group.
pub(crate) async fn pause(admin: &Admin, queue: &QueueName, reason: &str, output: OutputArgs) -> Result<(), CliError> {
    admin.pause_queue(queue.topic.as_str(), &queue.group, reason).await.about(queue)?;
    output.done(format_args!("{queue} is paused"), &queue.with(json!({"paused": true})))
}

/// Resumes a queue group.
pub(crate) async fn resume(admin: &Admin, queue: &QueueName, output: OutputArgs) -> Result<(), CliError> {
    admin.resume_queue(queue.topic.as_str(), &queue.group).await.about(queue)?;
    output.done(format_args!("{queue} delivers messages again"), &queue.with(json!({"paused": false})))
}
