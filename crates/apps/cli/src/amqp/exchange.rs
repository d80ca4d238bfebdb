//! `highwater exchange list|create|delete|bindings|bind|unbind|publish|route`: manages how AMQP's messages are routed.

use clap::{Args, Subcommand};
use highwater_client::{Admin, Binding, Exchange};
use serde_json::{Value, json};

use super::report::{BindingRow, ExchangeRow, TargetRow};
use super::{ListArgs, declared};
use crate::args::OnCluster;
use crate::error::CliError;
use crate::key_value::KeyValue;
use crate::output::OutputArgs;

/// The subcommands of `highwater exchange`.
#[derive(Debug, Subcommand)]
pub(crate) enum ExchangeVerb {
    /// List the exchanges
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Create a durable exchange, unless it exists
    Create(CreateArgs),
    /// Delete an exchange with its bindings
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        #[command(flatten)]
        exchange: Named,
        /// Fail if anything is bound to it
        #[arg(long)]
        if_unused: bool,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
    },
    /// List the bindings
    Bindings {
        /// Only those from this exchange
        exchange: Option<String>,
        #[command(flatten)]
        list: ListArgs,
    },
    /// Pass messages of an exchange on to a queue, another exchange or a topic
    #[command(override_usage = "highwater exchange bind <EXCHANGE> --queue|--exchange|--topic <NAME>")]
    Bind(BindingArgs),
    /// Remove a binding
    #[command(override_usage = "highwater exchange unbind <EXCHANGE> --queue|--exchange|--topic <NAME>")]
    Unbind(BindingArgs),
    /// Publish a persistent message, and wait until its queues have it
    Publish {
        #[command(flatten)]
        exchange: Named,
        /// The body of the message
        body: String,
        /// Its routing key [default: empty]
        #[arg(short, long)]
        key: Option<String>,
        /// A header of the message; VALUE is JSON or text; can be repeated
        #[arg(short = 'H', long, value_name = "NAME=VALUE")]
        header: Vec<KeyValue>,
        /// Its content type, such as application/json
        #[arg(long, value_name = "TYPE")]
        content_type: Option<String>,
    },
    /// Show where a message would go, without sending one
    Route {
        #[command(flatten)]
        exchange: Named,
        /// The routing key of the message [default: empty]
        key: Option<String>,
        /// A header of the message; VALUE is JSON or text; can be repeated
        #[arg(short = 'H', long, value_name = "NAME=VALUE")]
        header: Vec<KeyValue>,
    },
}

/// The arguments of every subcommand about one exchange.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The exchange
    #[arg(value_name = "EXCHANGE")]
    name: String,
    /// Its virtual host
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    #[command(flatten)]
    output: OutputArgs,
}

/// The arguments of `highwater exchange create`.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    exchange: Named,
    /// How it routes: direct, fanout, topic, headers, x-delayed-message, x-consistent-hash, x-modulus-hash or x-jms-topic
    #[arg(long = "type", value_name = "TYPE", default_value = "direct")]
    kind: String,
    /// Delete it when its last binding is removed
    #[arg(long)]
    auto_delete: bool,
    /// Take messages only from other exchanges
    #[arg(long)]
    internal: bool,
    /// An argument, such as alternate-exchange=rest; VALUE is JSON or text; can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    argument: Vec<KeyValue>,
}

/// The arguments that name a binding.
#[derive(Debug, Args)]
pub(crate) struct BindingArgs {
    #[command(flatten)]
    source: Named,
    #[command(flatten)]
    destination: Destination,
    /// The routing key, or a pattern such as 'orders.#' for a topic exchange [default: empty]
    #[arg(short, long)]
    key: Option<String>,
    /// An argument, such as x-match=any; VALUE is JSON or text; can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    argument: Vec<KeyValue>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Destination {
    /// The queue that gets the messages
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// The exchange that gets the messages
    #[arg(long, value_name = "NAME")]
    exchange: Option<String>,
    /// The existing topic that gets the messages
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
}

/// Runs a subcommand of `highwater exchange`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<ExchangeVerb>) -> Result<(), CliError> {
    if let ExchangeVerb::Delete { exchange, yes: false, .. } = &verb {
        return Err(CliError::NeedsYes(format!("deletes exchange {:?} with all its bindings", exchange.name)));
    }
    let admin = connect.admin().await?;
    match verb {
        ExchangeVerb::List(ListArgs { vhost, output }) => {
            let exchanges = admin.list_exchanges(vhost.as_deref()).await?;
            output.print(&exchanges.into_iter().map(ExchangeRow::new).collect::<Vec<_>>())
        }
        ExchangeVerb::Create(args) => create(&admin, args).await,
        ExchangeVerb::Delete { exchange: Named { name, vhost, output }, if_unused, .. } => {
            admin.remove_exchange(&vhost, &name, if_unused).await?;
            output.done(format_args!("deleted exchange {name:?}"), &json!({"exchange": name, "deleted": true}))
        }
        ExchangeVerb::Bindings { exchange, list } => bindings(&admin, exchange, list).await,
        ExchangeVerb::Bind(args) => {
            let (output, binding) = (args.source.output, args.binding());
            let (what, is_new) = (described(&binding), admin.declare_binding(binding).await?);
            output.done(declared(&what, is_new), &json!({"created": is_new}))
        }
        ExchangeVerb::Unbind(args) => {
            let (output, binding) = (args.source.output, args.binding());
            let what = described(&binding);
            admin.remove_binding(binding).await?;
            output.done(format_args!("deleted {what}"), &json!({"deleted": true}))
        }
        ExchangeVerb::Publish { exchange: Named { name, vhost, output }, body, key, header, content_type } => {
            let (key, content_type) = (key.unwrap_or_default(), content_type.unwrap_or_default());
            let copies =
                admin.publish_to_exchange(&vhost, &name, &key, &object(header), &content_type, body.into()).await?;
            output
                .done(format_args!("published to {}", crate::text::count(copies, "queue")), &json!({"copies": copies}))
        }
        ExchangeVerb::Route { exchange: Named { name, vhost, output }, key, header } => {
            let route = admin.lookup_route(&vhost, &name, &key.unwrap_or_default(), &object(header)).await?;
            let queues = route.queues.into_iter().map(|queue| TargetRow::new(Some(queue.name), queue.topic));
            let topics = route.topics.into_iter().map(|topic| TargetRow::new(None, Some(topic)));
            output.print(&queues.chain(topics).collect::<Vec<_>>())
        }
    }
}

async fn create(admin: &Admin, args: CreateArgs) -> Result<(), CliError> {
    let CreateArgs { exchange: Named { name, vhost, output }, kind, auto_delete, internal, argument } = args;
    let arguments = object(argument);
    let exchange = Exchange { vhost, name: name.clone(), kind, durable: true, auto_delete, internal, arguments };
    let is_new = admin.declare_exchange(exchange).await?;
    output.done(declared(&format!("exchange {name:?}"), is_new), &json!({"exchange": name, "created": is_new}))
}

async fn bindings(admin: &Admin, source: Option<String>, list: ListArgs) -> Result<(), CliError> {
    let mut bindings = admin.list_bindings(list.vhost.as_deref()).await?;
    if let Some(name) = source {
        if !admin.list_exchanges(list.vhost.as_deref()).await?.iter().any(|exchange| exchange.name == name) {
            return Err(CliError::NotThere(format!(
                "there is no exchange {name:?}; 'highwater exchange list' shows all"
            )));
        }
        bindings.retain(|binding| binding.source == name);
    }
    list.output.print(&bindings.into_iter().map(BindingRow::new).collect::<Vec<_>>())
}

impl BindingArgs {
    fn binding(self) -> Binding {
        let Destination { queue, exchange, topic } = self.destination;
        let mut options = [("queue", queue), ("exchange", exchange), ("topic", topic)].into_iter();
        let (kind, destination) = options.find_map(|(kind, name)| Some((kind, name?))).unwrap_or_default();
        Binding {
            vhost: self.source.vhost,
            source: self.source.name,
            destination_kind: kind.to_owned(),
            destination,
            routing_key: self.key.unwrap_or_default(),
            arguments: object(self.argument),
        }
    }
}

fn described(Binding { source, destination_kind, destination, routing_key, .. }: &Binding) -> String {
    format!("the binding from exchange {source:?} to {destination_kind} {destination:?} with key {routing_key:?}")
}

/// Returns arguments or headers as a JSON object. AMQP tells the number 7 from the text "7".
pub(super) fn object(fields: Vec<KeyValue>) -> String {
    Value::Object(members(fields)).to_string()
}

/// Returns the members of that object.
pub(crate) fn members(fields: Vec<KeyValue>) -> serde_json::Map<String, Value> {
    let field = |KeyValue { key, value }| (key, serde_json::from_str(&value).unwrap_or(Value::String(value)));
    fields.into_iter().map(field).collect()
}
