//! `highwater amqp queues|declare|delete|connections|consumers|export|import`: shows what AMQP's clients use, and moves definitions.

mod definitions;
pub(crate) mod exchange;
pub(crate) mod policy;
pub(crate) mod report;
pub(crate) mod vhost;

use clap::{Args, Subcommand};
use highwater_client::{Admin, AmqpConnection};
use serde_json::json;

use self::definitions::ImportArgs;
use self::report::{ConnectionRow, ConsumerRow, QueueRow};
use crate::args::OnCluster;
use crate::console::remark;
use crate::error::CliError;
use crate::key_value::KeyValue;
use crate::output::{OutputArgs, print_line};

/// The subcommands of `highwater amqp`.
#[derive(Debug, Subcommand)]
pub(crate) enum AmqpVerb {
    /// List the named queues, with their messages and their topics
    Queues(ListArgs),
    /// Create a durable queue, unless it exists
    Declare {
        #[command(flatten)]
        queue: Named,
        /// An argument, such as x-message-ttl=60000; VALUE is JSON or text; can be repeated
        #[arg(long, value_name = "NAME=VALUE")]
        argument: Vec<KeyValue>,
    },
    /// Delete a queue of any type with its messages and bindings
    Delete {
        #[command(flatten)]
        queue: Named,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
    },
    /// List the connections to all nodes
    Connections(ListArgs),
    /// List the consumers on all nodes
    Consumers(ListArgs),
    /// Print virtual hosts, policies, exchanges, queues and bindings as RabbitMQ's JSON
    Export(ListArgs),
    /// Create what a file of RabbitMQ's definitions describes
    Import(ImportArgs),
}

/// The arguments of every subcommand about one queue.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The queue
    #[arg(value_name = "QUEUE")]
    name: String,
    /// Its virtual host
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    #[command(flatten)]
    output: OutputArgs,
}

/// The options of every list.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only this virtual host [default: all]
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs a subcommand of `highwater amqp`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<AmqpVerb>) -> Result<(), CliError> {
    if let AmqpVerb::Delete { queue, yes: false } = &verb {
        return Err(CliError::NeedsYes(format!("deletes queue {:?} with its messages and bindings", queue.name)));
    }
    let admin = connect.admin().await?;
    match verb {
        AmqpVerb::Declare { queue: Named { name, vhost, output }, argument } => {
            let is_new = admin.declare_named_queue(&vhost, &name, &exchange::object(argument)).await?;
            output.done(declared(&format!("queue {name:?}"), is_new), &json!({"queue": name, "created": is_new}))
        }
        AmqpVerb::Delete { queue: Named { name, vhost, output }, .. } => {
            admin.remove_named_queue(&vhost, &name).await?;
            output.done(format_args!("deleted queue {name:?}"), &json!({"queue": name, "deleted": true}))
        }
        AmqpVerb::Queues(ListArgs { vhost, output }) => {
            let queues = admin.list_named_queues(vhost.as_deref()).await?;
            output.print(&queues.into_iter().map(QueueRow::new).collect::<Vec<_>>())
        }
        AmqpVerb::Connections(ListArgs { vhost, output }) => {
            output.print(&connections(&admin, vhost).await?.into_iter().map(ConnectionRow::new).collect::<Vec<_>>())
        }
        AmqpVerb::Consumers(ListArgs { vhost, output }) => {
            let all = connections(&admin, vhost).await?;
            let rows =
                all.iter().flat_map(|on| on.consumers.iter().map(move |consumer| ConsumerRow::new(consumer, on)));
            output.print(&rows.collect::<Vec<_>>())
        }
        AmqpVerb::Export(args) => print_line(admin.export_definitions(args.vhost.as_deref()).await?),
        AmqpVerb::Import(args) => definitions::import(&admin, args).await,
    }
}

async fn connections(admin: &Admin, vhost: Option<String>) -> Result<Vec<AmqpConnection>, CliError> {
    let listed = admin.list_connections(vhost.as_deref()).await?;
    for node in listed.silent_nodes {
        remark(format_args!("node {node} did not answer, so its connections are missing"));
    }
    Ok(listed.connections)
}

/// Returns the sentence about something that was declared.
fn declared(what: &str, is_new: bool) -> String {
    if is_new { format!("created {what}") } else { format!("{what} exists already") }
}
