//! `highwater dlq redrive|drop`: retries dead messages, or drops them.
//!
//! Invariant: the reported number of messages is correct, also after an interruption or a failure half way.

use std::num::NonZeroU32;
use std::pin::pin;

use clap::Args;
use highwater_client::{DeadPass, MovedDead};
use serde::Serialize;

use super::{DeadArgs, DeadMessages};
use crate::console::{Progress, remark};
use crate::error::{About as _, CliError};
use crate::output::{OutputArgs, Page, Report};
use crate::queue::QueueName;
use crate::signals::Signals;
use crate::text::count;

/// Arguments of `dlq redrive` and `dlq drop`.
#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    #[command(flatten)]
    pub(super) dead: DeadArgs,
    /// Maximum number of messages
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    max: Option<u64>,
    /// Maximum rate, to protect the systems that the workers use [default: as fast as possible]
    #[arg(long, value_name = "PER SECOND", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    /// Confirm the operation
    #[arg(short, long, conflicts_with = "dry_run")]
    yes: bool,
    /// Only count the messages, as without --yes
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// The operation on dead messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Redrive,
    Drop,
}

impl Change {
    /// Returns the verb, and its past participle.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Redrive => ("redrive", "redriven"),
            Self::Drop => ("drop", "dropped"),
        }
    }
}

impl DeadMessages {
    async fn count(&self, change: Change, max: Option<u32>) -> Result<MovedDead, CliError> {
        let (QueueName { topic, group }, filter) = (&self.queue, &self.filter);
        let moved = match change {
            Change::Redrive => self.admin.redrive(topic.as_str(), group, filter, max, true).await,
            Change::Drop => self.admin.drop_dead(topic.as_str(), group, filter, max, true).await,
        };
        moved.about(&self.queue)
    }

    /// Changes the messages step by step. `done` holds the number so far, also after an error.
    async fn change_all(&self, change: Change, args: &ChangeArgs, done: &mut u64) -> Result<(), CliError> {
        let (QueueName { topic, group }, filter) = (&self.queue, &self.filter);
        let pass = match change {
            Change::Redrive => self.admin.redrive_pass(topic.as_str(), group, filter),
            Change::Drop => self.admin.drop_dead_pass(topic.as_str(), group, filter),
        };
        let narrow = |number: u64| NonZeroU32::new(u32::try_from(number).unwrap_or(u32::MAX));
        let mut pass = args.rate.and_then(narrow).into_iter().fold(pass.about(&self.queue)?, DeadPass::rate);
        let (mut signals, mut progress) = (Signals::listen()?, Progress::start(change.words().1));
        while let Some(left) = narrow(args.max.unwrap_or(u64::MAX).saturating_sub(*done)) {
            let mut step = pin!(async { pass.next_step(left).await.about(&self.queue) });
            let moved = signals.interrupt(step.as_mut()).await;
            if matches!(moved, Err(CliError::Interrupted)) {
                // The step in flight is awaited, unless a second signal comes, so that its messages are counted.
                *done += signals.interrupt(step).await?.unwrap_or(0);
            }
            let Some(messages) = moved? else { break };
            *done += messages;
            progress.show_messages(*done);
        }
        Ok(())
    }
}

/// Changes the messages, or reports how many would be changed.
pub(super) async fn run(dead: &DeadMessages, args: &ChangeArgs, change: Change) -> Result<(), CliError> {
    let mut changed = Changed::new(&dead.queue, change);
    if !args.yes {
        let max = args.max.map(|max| u32::try_from(max).unwrap_or(u32::MAX));
        let moved = dead.count(change, max).await?;
        changed.messages = moved.messages;
        changed.has_more = moved.has_more && args.max.is_none_or(|max| moved.messages < max);
        return args.output.print(&changed);
    }
    changed.done = true;
    let ended = dead.change_all(change, args, &mut changed.messages).await;
    if ended.is_err() {
        remark(format_args!("{} messages were {}; the others stay dead", changed.messages, change.words().1));
    }
    ended.and_then(|()| args.output.print(&changed))
}

/// The result of the operation, or of its dry run. The names of the JSON keys are a contract.
#[derive(Debug, Serialize)]
struct Changed {
    topic: String,
    group: String,
    #[serde(skip)]
    change: Change,
    action: &'static str,
    /// `false` means that nothing was changed.
    done: bool,
    messages: u64,
    /// Whether there are more messages than `messages` counts.
    has_more: bool,
}

impl Changed {
    fn new(queue: &QueueName, change: Change) -> Self {
        let (topic, group) = (queue.topic.as_str().to_owned(), queue.group.clone());
        Self { topic, group, change, action: change.words().0, done: false, messages: 0, has_more: false }
    }
}

impl Report for Changed {
    fn table(&self, _page: Page) -> String {
        let least = if self.has_more { "at least " } else { "" };
        let count = format!("{least}{}", count(self.messages, "message"));
        let (verb, participle) = self.change.words();
        let what = match self.done {
            true => format!("{participle} {count}"),
            false => format!("would {verb} {count}; use --yes to do it"),
        };
        format!("queue group {} of topic {}: {what}\n", self.group, self.topic)
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::TopicName;

    use super::*;

    #[test]
    fn what_was_done_is_said_and_what_would_be_is_said_otherwise() {
        let queue = QueueName { topic: TopicName::new("orders").unwrap(), group: "billing".to_owned() };
        let mut changed = Changed { messages: 12, ..Changed::new(&queue, Change::Redrive) };
        let text = "queue group billing of topic orders: would redrive 12 messages; use --yes to do it\n";
        assert_eq!(changed.table(Page::PLAIN), text);
        changed.has_more = true;
        assert!(changed.table(Page::PLAIN).contains("would redrive at least 12 messages"));
        let changed = Changed { messages: 1, done: true, ..Changed::new(&queue, Change::Drop) };
        assert_eq!(changed.table(Page::PLAIN), "queue group billing of topic orders: dropped 1 message\n");
        let json = r#"{"topic":"orders","group":"billing","action":"drop","done":true,"messages":1,"has_more":false}"#;
        assert_eq!(serde_json::to_string(&changed).unwrap(), json);
    }
}
