//! `highwater dlq list|show|redrive|drop`: shows dead messages and the reasons of their failures, and retries or drops
//! them.
//!
//! Owns: the subcommands, and the selection of messages.
//!
//! Invariant: without `--yes` nothing is changed.

mod change;
mod filter;
mod list;
mod show;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use highwater_client::{Admin, DeadFilter, DeadMessage, OffsetRange};
use highwater_types::TopicName;

use self::change::{Change, ChangeArgs};
use self::filter::{Condition, combine, parse_condition, parse_offsets};
use crate::args::OnCluster;
use crate::error::{About as _, CliError};
use crate::output::OutputArgs;
use crate::queue::QueueName;

const WHERE: &str = "\
Conditions, which may be combined:
  reason~TEXT        the reason of the last failed attempt contains TEXT
  pattern=REASON     that reason is REASON, apart from numbers and ids (*)
  key=KEY            the message has this key
  cause=CAUSE        attempts (failed too often), rejected, or expired
  age>1h, age<2d     dead for at least, or at most, this long
  offset=A..B        offsets from A up to but not including B; also A.., ..B, A
  partition=P        the message is in this partition";

/// The subcommands of `highwater dlq`.
#[derive(Debug, Subcommand)]
pub(crate) enum DlqVerb {
    /// List dead messages with their reasons; without --group, count them
    #[command(after_help = WHERE, visible_alias = "ls")]
    List {
        /// The topic [default: all]
        topic: Option<TopicName>,
        /// The queue group [default: all that have dead messages]
        #[arg(short, long, value_name = "GROUP", requires = "topic", value_parser = NonEmptyStringValueParser::new())]
        group: Option<String>,
        #[command(flatten)]
        selection: Selection,
        /// Maximum number of messages [default: 100 in a table, all as JSON]
        #[arg(short = 'n', long, value_name = "COUNT", requires = "group",
              value_parser = clap::value_parser!(u64).range(1..))]
        max: Option<u64>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show dead messages in full, with every attempt
    #[command(after_help = WHERE)]
    Show {
        #[command(flatten)]
        dead: DeadArgs,
        /// Maximum number of messages
        #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 10,
              value_parser = clap::value_parser!(u64).range(1..))]
        max: u64,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Retry dead messages; without --yes, only count them
    #[command(after_help = WHERE, alias = "retry")]
    Redrive(ChangeArgs),
    /// Drop dead messages; without --yes, only count them
    ///
    /// Their records stay in the topic.
    #[command(after_help = WHERE, visible_alias = "rm", alias = "delete")]
    Drop(ChangeArgs),
}

/// The selection of dead messages.
#[derive(Clone, Debug, Args)]
pub(crate) struct DeadArgs {
    #[command(flatten)]
    queue: QueueName,
    #[command(flatten)]
    selection: Selection,
}

/// The conditions for the dead messages of a queue group.
#[derive(Clone, Debug, Args)]
#[group(requires = "group")]
pub(crate) struct Selection {
    /// Only messages that match, such as 'reason~timed out' or 'age>1h'; may be repeated, all conditions must hold
    #[arg(long = "where", value_name = "CONDITION", value_parser = parse_condition)]
    conditions: Vec<Condition>,
    /// Only messages of this partition
    #[arg(long, value_name = "PARTITION")]
    partition: Option<u32>,
    /// Only the message with this offset, or those with offsets A..B
    #[arg(long, value_name = "OFFSETS", value_parser = parse_offsets)]
    offset: Option<OffsetRange>,
}

/// Runs a subcommand of `highwater dlq`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<DlqVerb>) -> Result<(), CliError> {
    let (queue, Selection { conditions, partition, offset }) = match &verb {
        DlqVerb::List { topic: Some(topic), group: Some(group), selection, .. } => {
            (QueueName { topic: topic.clone(), group: group.clone() }, selection)
        }
        DlqVerb::List { topic, output, .. } => {
            return list::overview(&connect.admin().await?, topic.as_ref(), output.output).await;
        }
        DlqVerb::Show { dead, .. }
        | DlqVerb::Redrive(ChangeArgs { dead, .. })
        | DlqVerb::Drop(ChangeArgs { dead, .. }) => (dead.queue.clone(), &dead.selection),
    };
    let flags = partition.map(Condition::Partition).into_iter().chain(offset.map(Condition::Offsets));
    let filter = combine(conditions.iter().cloned().chain(flags)).map_err(CliError::Usage)?;
    let dead = DeadMessages { queue, filter, admin: connect.admin().await? };
    match verb {
        DlqVerb::List { max, output, .. } => list::run(&dead, max, output.output).await,
        DlqVerb::Show { max, output, .. } => show::run(&dead, max, output.output).await,
        DlqVerb::Redrive(args) => change::run(&dead, &args, Change::Redrive).await,
        DlqVerb::Drop(args) => change::run(&dead, &args, Change::Drop).await,
    }
}

/// The selected dead messages of a queue group.
struct DeadMessages {
    admin: Admin,
    queue: QueueName,
    filter: DeadFilter,
}

impl DeadMessages {
    /// Calls `print` for each message, up to `max` messages. Returns their number.
    async fn print_each(
        &self,
        max: u64,
        mut print: impl FnMut(&DeadMessage) -> Result<(), CliError>,
    ) -> Result<u64, CliError> {
        /// The maximum number of messages per request.
        const PAGE_MAX: u32 = 200;
        let QueueName { topic, group } = &self.queue;
        let page = u32::try_from(max).unwrap_or(u32::MAX).min(PAGE_MAX);
        let pages = self.admin.dead_messages(topic.as_str(), group, self.filter.clone(), page, true).await;
        let mut pages = pages.about(&self.queue)?;
        let mut count = 0;
        while count < max
            && let Some(messages) = pages.next_page().await.about(&self.queue)?
        {
            for message in messages.iter().take(usize::try_from(max - count).unwrap_or(usize::MAX)) {
                print(message)?;
                count += 1;
            }
        }
        Ok(count)
    }
}
