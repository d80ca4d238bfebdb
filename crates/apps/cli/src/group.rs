//! `highwater group list|describe|seek|delete|fence|pause|resume`: manages groups.
//!
//! Owns: the arguments and the messages of each subcommand, except for `seek`, which has its own file.
//!
//! Never: joins a group.

mod report;
mod seek;

use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;
use highwater_client::GroupState;
use serde_json::json;

use self::report::{Description, GroupRow};
use self::seek::SeekArgs;
use crate::args::OnCluster;
use crate::error::{About as _, CliError, Subject};
use crate::names::Names;
use crate::output::OutputArgs;
use crate::queue::{self, QueueName};
use crate::topic_arg::TopicArg;

/// The states of a consumer group.
static STATES: Names<GroupState> = Names(&[
    (GroupState::Empty, "empty", "The group has no members, but may have offsets"),
    (GroupState::PreparingRebalance, "preparing-rebalance", "Members are joining the next generation"),
    (GroupState::CompletingRebalance, "completing-rebalance", "The partitions are being assigned"),
    (GroupState::Stable, "stable", "Every member has its partitions"),
    (GroupState::Dead, "dead", "The group is being deleted"),
]);

/// The subcommands of `highwater group`.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupVerb {
    /// List the consumer groups
    #[command(visible_alias = "ls")]
    List {
        /// Only groups in this state; may be repeated [default: all]
        #[arg(long = "state", value_name = "STATE", value_parser = STATES.parser())]
        states: Vec<GroupState>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the offsets, the lag and the members of a consumer group
    #[command(alias = "show", alias = "info", alias = "get")]
    Describe {
        /// The consumer group
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        group: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Set the offsets of a consumer group, to replay or to skip records
    Seek(SeekArgs),
    /// Delete a consumer group that has no members, with its offsets
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// The consumer group
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        group: String,
        /// Confirm the deletion, which cannot be undone
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Remove a member and reassign its partitions
    Fence {
        /// The consumer group
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        group: String,
        /// The ID of the member, as 'group describe' shows it
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        member: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Pause a queue group, like 'queue pause'
    Pause {
        /// The queue group
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        group: String,
        /// The topic of the queue group
        #[arg(short, long, value_name = "TOPIC")]
        topic: TopicArg,
        /// The reason, which 'queue stats' shows
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Resume a queue group, like 'queue resume'
    Resume {
        /// The queue group
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        group: String,
        /// The topic of the queue group
        #[arg(short, long, value_name = "TOPIC")]
        topic: TopicArg,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// Runs a subcommand of `highwater group`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<GroupVerb>) -> Result<(), CliError> {
    if let GroupVerb::Delete { group, yes: false, .. } = verb {
        return Err(CliError::NeedsYes(format!("deletes group {group} with its offsets and cannot be undone")));
    }
    let admin = connect.admin().await?;
    match verb {
        GroupVerb::List { states, output } => {
            let mut groups = admin.list_groups(&states).await?;
            groups.sort_by(|a, b| a.group.cmp(&b.group));
            output.print(&groups.into_iter().map(GroupRow::new).collect::<Vec<_>>())
        }
        GroupVerb::Describe { group, output } => {
            let mut found = admin.describe_group(&group).await.about(Subject::group(&group))?;
            found.offsets.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
            output.print(&Description::new(found))
        }
        GroupVerb::Seek(args) => seek::run(&admin, args).await,
        GroupVerb::Delete { group, output, .. } => {
            let advice = "stop its members, or remove them with 'highwater group fence'";
            admin.delete_group(&group).await.about(Subject::Group(group.clone(), Some(advice)))?;
            output.done(format_args!("deleted group {group}"), &json!({"group": group, "deleted": true}))
        }
        GroupVerb::Fence { group, member, output } => {
            admin.fence_member(&group, &member).await.about(Subject::group(&group))?;
            let text = format!("{member} is removed from group {group}; it may join again as a new member");
            output.done(text, &json!({"group": group, "member": member, "removed": true}))
        }
        GroupVerb::Pause { group, topic, reason, output } => {
            queue::pause(&admin, &QueueName::new(topic.resolve(&admin).await?, group), &reason, output).await
        }
        GroupVerb::Resume { group, topic, output } => {
            queue::resume(&admin, &QueueName::new(topic.resolve(&admin).await?, group), output).await
        }
    }
}
