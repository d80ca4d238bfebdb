//! `highwater queue replay`: hands finished messages to the workers of a queue again.
//!
//! Invariant: the reported number of messages is correct, also after an interruption.

use std::num::NonZeroU32;
use std::pin::pin;

use clap::Args;
use highwater_client::{Admin, Ending, PartitionId, Position, Replay, ReplayPass, Replayed};
use highwater_notation::condition::{Condition, ConditionError};
use serde_json::json;

use super::{QueueArg, QueueName};
use crate::console::{Progress, remark};
use crate::error::{About as _, CliError};
use crate::names::Names;
use crate::output::OutputArgs;
use crate::position::parse_position;
use crate::signals::Signals;
use crate::text::{count, time};

static ENDINGS: Names<Ending> = Names(&[
    (Ending::Cancelled, "cancelled", "Purged or cancelled"),
    (Ending::Expired, "expired", "Dropped at the end of their time to live"),
    (Ending::Dropped, "dropped", "Dead, and then dropped or moved to a dead-letter queue"),
    (Ending::Skipped, "skipped", "Older than the start of the queue group"),
]);

/// Arguments of `queue replay`.
#[derive(Debug, Args)]
#[command(after_help = "\
Workers get the messages with the header highwater-replayed, and no time to live applies to them. Nothing is added to \
the topic, so its other readers notice nothing. AMQP and SQS queues first need 'queue set --keep-history'.

Example:
  highwater queue replay emails --from @-1d --until @-2h --rate 100")]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    queue: QueueArg,
    /// The first message: start, an offset, or @TIME, such as @-1d or @2026-01-31T08:00:00Z
    #[arg(long, value_name = "POSITION", value_parser = parse_position, allow_hyphen_values = true)]
    from: Position,
    /// The first position that is not replayed [default: the end]
    #[arg(long, value_name = "POSITION", value_parser = parse_position, allow_hyphen_values = true)]
    until: Option<Position>,
    /// Only messages that match, such as key=anna, header.NAME=VALUE, value~TEXT, or for JSON
    /// '.total>=100 and not .status="paid"'; may be repeated
    #[arg(long = "where", value_name = "CONDITION", value_parser = checked_condition)]
    conditions: Vec<String>,
    /// Also messages that ended without an ack
    #[arg(long, value_name = "ENDING", value_delimiter = ',', value_parser = ENDINGS.parser())]
    include: Vec<Ending>,
    /// Only this partition [default: all]
    #[arg(long, value_name = "PARTITION")]
    partition: Option<u32>,
    /// Maximum number of messages
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    max: Option<u64>,
    /// Maximum rate, to protect the systems that the workers use [default: as fast as possible]
    #[arg(long, value_name = "PER SECOND")]
    rate: Option<NonZeroU32>,
    /// Only count the messages
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

fn checked_condition(text: &str) -> Result<String, ConditionError> {
    text.parse::<Condition>().map(|_| text.to_owned())
}

pub(super) async fn run(admin: &Admin, args: ReplayArgs) -> Result<(), CliError> {
    let mut replay = Replay::from(args.from).validate_only(args.dry_run);
    replay = args.until.into_iter().fold(replay, Replay::until);
    replay = args.partition.map(PartitionId::new).into_iter().fold(replay, Replay::partition);
    replay = args.conditions.iter().fold(replay, Replay::condition);
    replay = args.include.iter().copied().fold(replay, Replay::include);
    replay = args.rate.into_iter().fold(replay, Replay::rate);
    let (queue, mut done) = (args.queue.resolve(admin).await?, Replayed::default());
    if !args.conditions.iter().flat_map(|text| text.parse()).all(|condition: Condition| condition.is_simple()) {
        admin.check_conditions().await.about(&queue)?;
    }
    let pass = admin.replay(queue.topic.as_str(), &queue.group, replay).about(&queue)?;
    let ended = take_steps(pass, &queue, &args, &mut done).await;
    if ended.is_err() && done.messages > 0 && !args.dry_run {
        remark(format_args!("the replay stopped after {}, which stay in the queue", count(done.messages, "message")));
    }
    ended.and_then(|()| report(&queue, &args, done))
}

/// `done` holds the progress, also after an error.
async fn take_steps(
    mut pass: ReplayPass,
    queue: &QueueName,
    args: &ReplayArgs,
    done: &mut Replayed,
) -> Result<(), CliError> {
    let (mut signals, mut progress) =
        (Signals::listen()?, Progress::start(if args.dry_run { "counted" } else { "replayed" }));
    let mut is_wait_told = false;
    while let Some(left) =
        NonZeroU32::new(u32::try_from(args.max.unwrap_or(u64::MAX) - done.messages).unwrap_or(u32::MAX))
    {
        let mut step = pin!(async { pass.next_step(left).await.about(queue) });
        let stepped = signals.interrupt(step.as_mut()).await;
        if matches!(stepped, Err(CliError::Interrupted)) {
            // The step in flight is awaited, unless a second signal comes, so that its messages are counted.
            *done = signals.interrupt(step).await?.unwrap_or(*done);
        }
        let Some(now) = stepped? else { break };
        if now.waits_for_workers && now.messages == done.messages && !std::mem::replace(&mut is_wait_told, true) {
            remark("the queue is full, so the replay waits for its workers; Ctrl-C ends it");
        }
        *done = now;
        progress.show_part(done.messages, done.offsets_left);
    }
    Ok(())
}

fn report(queue: &QueueName, args: &ReplayArgs, done: Replayed) -> Result<(), CliError> {
    let Replayed { messages, unmatched, unfinished, other_endings, .. } = done;
    let starts_at = done.history_starts_at.map(time);
    starts_at.iter().for_each(|at| remark(format_args!("warning: messages from before {at} are no longer kept")));
    let others = [
        (unmatched, "excluded by --where"),
        (unfinished, "not finished, or dead"),
        (other_endings, "ended without an ack; see --include"),
    ];
    let others: Vec<_> =
        others.iter().filter(|(count, _)| *count > 0).map(|(count, why)| format!("{count} {why}")).collect();
    let others = if others.is_empty() { String::new() } else { format!(" ({})", others.join("; ")) };
    if messages == 0 && !args.dry_run {
        return Err(CliError::NotThere(format!("{queue} has no message to replay in that range{others}")));
    }
    let text = format!(
        "{queue}: {} {}{others}",
        if args.dry_run { "would replay" } else { "replayed" },
        count(messages, "message")
    );
    let what = json!({
        "done": !args.dry_run, "messages": messages, "unmatched": unmatched, "unfinished": unfinished,
        "other_endings": other_endings, "history_starts_at": starts_at,
    });
    args.output.done(text, &queue.with(what))
}
