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
use highwater_client::{Admin, DeadFilter, DeadMessage, DeadPages, OffsetRange};
use highwater_notation::condition::{DeadTest, parse_offsets};

use self::change::{Change, ChangeArgs};
use self::filter::{Condition, combine, parse_condition};
use crate::args::OnCluster;
use crate::error::{About as _, CliError};
use crate::output::{OutputArgs, OutputForm};
use crate::queue::{QueueArg, QueueName};
use crate::schemas::SchemaArgs;
use crate::topic_arg::TopicArg;

const WHERE: &str = "\
Conditions, which may be combined with and, or, not and parentheses:
  reason~TEXT        the reason of the last failed attempt contains TEXT
  pattern=REASON     that reason is REASON, apart from numbers and ids (*)
  key=KEY            the message has this key
  .total>100         a field of its JSON; also header.NAME=VALUE and value~TEXT
  died-in=QUEUE      in a dead-letter queue: it came from this queue
  cause=CAUSE        attempts (failed too often), rejected, or expired
  age>1h, age<2d     dead for at least, or at most, this long
  offset=A..B        offsets from A up to but not including B; also A.., ..B, A
  partition=P        the message is in this partition";

/// The subcommands of `highwater dlq`.
#[derive(Debug, Subcommand)]
pub(crate) enum DlqVerb {
    /// List the dead messages of a queue; for several queues, count them
    #[command(after_help = WHERE, visible_alias = "ls")]
    List {
        /// The queue, or a topic [default: all]
        #[arg(value_name = "QUEUE")]
        topic: Option<String>,
        /// The queue group of that topic
        #[arg(short, long, value_name = "GROUP", requires = "topic", value_parser = NonEmptyStringValueParser::new())]
        group: Option<String>,
        /// The virtual host of an AMQP queue, if several have this name
        #[arg(long, value_name = "NAME", requires = "topic", conflicts_with = "group")]
        vhost: Option<String>,
        #[command(flatten)]
        selection: Selection,
        /// Maximum number of messages [default: 100 in a table, all as JSON]
        #[arg(short = 'n', long, value_name = "COUNT", requires = "topic",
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
        schemas: SchemaArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Retry dead messages in their queue; without --yes, only count them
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
    queue: QueueArg,
    #[command(flatten)]
    selection: Selection,
}

/// The conditions for the dead messages of a queue group.
#[derive(Clone, Debug, Args)]
#[group(requires = "topic")]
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
    let (DlqVerb::List { selection, .. }
    | DlqVerb::Show { dead: DeadArgs { selection, .. }, .. }
    | DlqVerb::Redrive(ChangeArgs { dead: DeadArgs { selection, .. }, .. })
    | DlqVerb::Drop(ChangeArgs { dead: DeadArgs { selection, .. }, .. })) = &verb;
    let flags = selection.partition.map(DeadTest::Partition).into_iter().chain(selection.offset.map(DeadTest::Offsets));
    let filter =
        combine(selection.conditions.iter().cloned().chain(flags.map(Condition::from))).map_err(CliError::Usage)?;
    let admin = connect.admin().await?;
    let queue = match &verb {
        DlqVerb::List { topic: None, output, .. } => return list::overview(&admin, None, output.output).await,
        DlqVerb::List { topic: Some(name), group, vhost, max, output, .. } => {
            let is_bare = group.is_none() && vhost.is_none() && max.is_none() && filter == DeadFilter::new();
            // For programs, a topic alone always means the counts of its queues.
            if is_bare
                && let Ok(topic) = name.parse::<TopicArg>()
                && let Ok(topic) = topic.resolve(&admin).await
                && let Ok(queues) = admin.list_queues(Some(topic.as_str())).await
                && (queues.len() > 1
                    || output.output == OutputForm::Json
                    // A queue that the list hides from the user gets a refusal below.
                    || queues.is_empty() && admin.lookup_queue(name, None).await.is_err())
            {
                return list::overview(&admin, Some(&topic), output.output).await;
            }
            QueueArg { topic: name.clone(), group: group.clone(), vhost: vhost.clone() }.resolve(&admin).await?
        }
        DlqVerb::Show { dead, .. }
        | DlqVerb::Redrive(ChangeArgs { dead, .. })
        | DlqVerb::Drop(ChangeArgs { dead, .. }) => dead.queue.resolve(&admin).await?,
    };
    let dead = DeadMessages { queue, filter, admin };
    match verb {
        DlqVerb::List { max, output, .. } => list::run(&dead, max, output.output).await,
        DlqVerb::Show { max, schemas, output, .. } => show::run(&dead, max, schemas.load()?, output.output).await,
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
    /// Returns up to `max` messages.
    async fn read(&self, max: u64) -> Result<Reading<'_>, CliError> {
        /// The maximum number of messages per request.
        const PAGE_MAX: u32 = 200;
        let QueueName { topic, group, .. } = &self.queue;
        let page = u32::try_from(max).unwrap_or(u32::MAX).min(PAGE_MAX);
        let pages = self.admin.dead_messages(topic.as_str(), group, self.filter.clone(), page, true).await;
        Ok(Reading { queue: &self.queue, pages: pages.about(&self.queue)?, page: Vec::new().into_iter(), left: max })
    }
}

/// The messages that are left to show.
struct Reading<'a> {
    queue: &'a QueueName,
    pages: DeadPages,
    page: std::vec::IntoIter<DeadMessage>,
    left: u64,
}

impl Reading<'_> {
    async fn next(&mut self) -> Result<Option<DeadMessage>, CliError> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        if self.page.len() == 0 {
            self.page = self.pages.next_page().await.about(self.queue)?.unwrap_or_default().into_iter();
        }
        self.left = left;
        Ok(self.page.next())
    }
}
