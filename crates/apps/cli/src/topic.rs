//! `highwater topic create|list|describe|alter|delete|restore`: manages topics.

pub(crate) mod report;

use std::time::Duration;

use clap::{Args, Subcommand};
use highwater_client::{Admin, NewTopic, RestoreTopic, TopicChange, TopicDescription};
use highwater_service::topics::{Setting, Unit};
use highwater_types::TopicName;
use serde_json::json;

use self::report::{Description, TopicRow, created};
use crate::args::OnCluster;
use crate::clock;
use crate::console::remark;
use crate::error::{About as _, CliError};
use crate::key_value::KeyValue;
use crate::output::{OutputArgs, OutputForm, print_line};
use crate::restore::report::{DeletedRow, Restored};
use crate::text::count;
use crate::topic_arg::TopicArg;

/// How long to wait after a change until the leaders report all replicas as in sync.
const SYNC_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The subcommands of `highwater topic`.
#[derive(Debug, Subcommand)]
pub(crate) enum TopicVerb {
    /// Create a topic
    Create(CreateArgs),
    /// List all topics
    #[command(visible_alias = "ls")]
    List {
        /// List the deleted topics that can be restored instead
        #[arg(long)]
        deleted: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the partitions and the settings of a topic
    ///
    /// Each partition has its leader, its replicas with their lag, its offsets and its size.
    #[command(alias = "show", alias = "info", alias = "get")]
    Describe {
        /// The topic
        topic: TopicArg,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Change the settings of a topic, or add partitions
    #[command(alias = "set", alias = "update")]
    Alter(AlterArgs),
    /// Delete a topic with all its records
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// The topic
        topic: TopicArg,
        /// Confirm the deletion, which cannot be undone without tiered storage
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Bring back a deleted topic with tiered storage
    Restore(RestoreArgs),
}

/// Arguments of `topic restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The deleted topic; see 'highwater topic list --deleted'
    #[arg(value_name = "NAME")]
    deleted: TopicName,
    /// Its id, if several had this name [default: the last deleted one]
    #[arg(long)]
    id: Option<String>,
    /// Another name for the restored topic
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<TopicName>,
    /// Let a partition whose manifest is damaged come back empty
    #[arg(long)]
    skip_damaged: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Arguments of `topic create`.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// The name: 1 to 249 characters of a-z A-Z 0-9 . _ -
    topic: TopicName,
    /// Number of partitions [default: the server's setting topic.default_partitions]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    partitions: Option<u32>,
    /// Number of nodes that hold a copy of each partition [default: the server's]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    replicas: Option<u32>,
    /// A setting of the topic, such as retention.ms=86400000; may be repeated
    #[arg(short, long = "config", value_name = "KEY=VALUE")]
    config: Vec<KeyValue>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Arguments of `topic alter`.
#[derive(Debug, Args)]
#[command(override_usage = "highwater topic alter <TOPIC> [-c KEY=VALUE]... [OPTIONS]")]
#[group(id = "change", required = true, multiple = true, args = ["config", "unset", "partitions", "replicas"])]
pub(crate) struct AlterArgs {
    /// The topic
    topic: TopicArg,
    /// A setting to change; may be repeated
    #[arg(short, long = "config", value_name = "KEY=VALUE")]
    config: Vec<KeyValue>,
    /// A setting to reset to its default; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Increase the number of partitions; records with the same key may then go to another partition than before
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    partitions: Option<u32>,
    /// Change the number of nodes that hold a copy of each partition; the cluster moves partitions one after another
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    replicas: Option<u32>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs a subcommand of `highwater topic`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<TopicVerb>) -> Result<(), CliError> {
    if let TopicVerb::Delete { topic, yes: false, .. } = verb {
        let effect = format!("deletes topic {topic} with all its records and cannot be undone without tiered storage");
        return Err(CliError::NeedsYes(effect));
    }
    let admin = connect.admin().await?;
    match verb {
        TopicVerb::Create(args) => create(&admin, args).await,
        TopicVerb::Restore(args) => restore(&admin, args).await,
        TopicVerb::List { deleted: true, output } => {
            output.print(&admin.list_deleted_topics().await?.into_iter().map(DeletedRow::new).collect::<Vec<_>>())
        }
        TopicVerb::List { deleted: false, output } => {
            let topics = admin.list_topics().await?;
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let unknown = partitions.filter(|partition| partition.high_watermark.is_none()).count();
            if unknown > 0 {
                remark(format!("records and sizes leave out {} without a leader", count(unknown, "partition")));
            }
            output.print(&topics.iter().map(TopicRow::new).collect::<Vec<_>>())
        }
        TopicVerb::Describe { topic, output } => {
            let topic = topic.resolve(&admin).await?;
            output.print(&Description::new(admin.describe_topic(topic.as_str()).await.about(&topic)?))
        }
        TopicVerb::Alter(args) => alter(&admin, args).await,
        TopicVerb::Delete { topic, output, .. } => {
            let topic = topic.resolve(&admin).await?;
            admin.delete_topic(topic.as_str()).await.about(&topic)?;
            output.done(format_args!("deleted {topic}"), &json!({"topic": topic.as_str(), "deleted": true}))
        }
    }
}

async fn create(admin: &Admin, args: CreateArgs) -> Result<(), CliError> {
    warn_of_no_effect(&args.config);
    let new = NewTopic::new(args.topic.as_str())
        .partitions(args.partitions.unwrap_or_default())
        .replicas(args.replicas.unwrap_or_default());
    let new = args.config.into_iter().fold(new, |new, pair| new.config(pair.key, pair.value));
    admin.create_topic(new).await.about(&args.topic)?;
    let found = describe_in_sync(admin, &args.topic).await?;
    match args.output.output {
        OutputForm::Table => print_line(created(&found.topic)),
        OutputForm::Json => args.output.print(&Description::new(found)),
    }
}

async fn restore(admin: &Admin, args: RestoreArgs) -> Result<(), CliError> {
    let name = args.new_name.as_ref().unwrap_or(&args.deleted);
    let options = RestoreTopic { id: args.id, new_name: Some(name.to_string()), skip_damaged: args.skip_damaged };
    let (restored, missing) = admin.restore_topic_with_missing(args.deleted.as_str(), options).await?;
    let mut report = Restored::default();
    for (partition, gaps) in (0..).zip(missing) {
        for gap in gaps {
            report.note_missing(
                name.as_str(),
                partition,
                highwater_types::OffsetRange::new(gap.missing_from, gap.continues_at),
            );
        }
    }
    report.add(name.as_str(), restored.partitions);
    report.notes.push(format!("restored {name} with {}", count(restored.replicas, "replica")));
    // The restore has succeeded, also if its user may not describe the topic.
    admin.describe_topic(name.as_str()).await.iter().for_each(warn_of_no_leader);
    args.output.print(&report)
}

async fn alter(admin: &Admin, args: AlterArgs) -> Result<(), CliError> {
    warn_of_no_effect(&args.config);
    let change = args.config.into_iter().fold(TopicChange::new(), |change, pair| change.set(pair.key, pair.value));
    let mut change = args.unset.into_iter().fold(change, TopicChange::unset);
    if let Some(count) = args.partitions {
        change = change.partitions(count);
    }
    if let Some(count) = args.replicas {
        change = change.replicas(count);
    }
    let topic = args.topic.resolve(admin).await?;
    admin.alter_topic(topic.as_str(), change).await.about(&topic)?;
    args.output.print(&Description::new(describe_in_sync(admin, &topic).await?))
}

/// Kafka's tools send these settings, so the cluster stores them, but a person should not rely on them.
fn warn_of_no_effect(config: &[KeyValue]) {
    let is_unused = |name: &str| {
        Setting::ALL.iter().map(|setting| setting.definition()).any(|it| it.name == name && it.unit == Unit::Unused)
    };
    for KeyValue { key, value } in config {
        if is_unused(key) || (key == "compression.type" && value != "producer") {
            remark(format_args!("{key} is stored for compatibility with Kafka, and has no effect"));
        }
    }
}

/// A new partition may have to wait for disk space, for the bucket or for its nodes.
fn warn_of_no_leader(found: &TopicDescription) {
    let waiting = found.topic.partitions.iter().filter(|partition| partition.leader.is_none()).count();
    if waiting > 0 {
        let (partitions, name) = (count(waiting, "partition"), &found.topic.name);
        remark(format_args!("{partitions} of topic {name} cannot be used yet; 'highwater cluster health' says why"));
    }
}

/// Describes the topic once its leaders report all replicas as in sync. Immediately after a change a leader may not
/// know a new replica yet, which would look like a fault.
async fn describe_in_sync(admin: &Admin, topic: &TopicName) -> Result<TopicDescription, CliError> {
    let deadline = clock::now() + SYNC_TIMEOUT;
    loop {
        let found = admin.describe_topic(topic.as_str()).await.about(topic)?;
        let mut replicas = found.topic.partitions.iter().flat_map(|partition| &partition.replica_status);
        if replicas.all(|replica| replica.is_in_sync == Some(true)) || clock::now() >= deadline {
            warn_of_no_leader(&found);
            return Ok(found);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
