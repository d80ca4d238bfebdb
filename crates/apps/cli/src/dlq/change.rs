//! `highwater dlq redrive|drop`: retries dead messages, or drops them.
//!
//! Invariant: the reported number of messages is correct, also after an interruption or a failure half way.

use std::num::NonZeroU32;
use std::pin::pin;

use clap::Args;
use highwater_client::DeadPass;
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
    /// Changes or counts the messages step by step. `changed` holds the numbers so far, also after an error.
    async fn change_all(&self, args: &ChangeArgs, changed: &mut Changed) -> Result<(), CliError> {
        let (change, done) = (changed.change, &mut changed.messages);
        let (QueueName { topic, group, .. }, filter) = (&self.queue, &self.filter);
        let pass = match change {
            Change::Redrive => self.admin.redrive_pass(topic.as_str(), group, filter),
            Change::Drop => self.admin.drop_dead_pass(topic.as_str(), group, filter),
        };
        let narrow = |number: u64| NonZeroU32::new(u32::try_from(number).unwrap_or(u32::MAX));
        let pass = pass.about(&self.queue)?;
        let mut pass = if args.yes {
            args.rate.and_then(narrow).into_iter().fold(pass, DeadPass::rate)
        } else {
            pass.validate_only()
        };
        let (mut signals, mut progress) =
            (Signals::listen()?, Progress::start(if args.yes { change.words().1 } else { "counted" }));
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
        if let Some((left, why)) = pass.left() {
            (changed.left, changed.left_because) = (left, Some(why.to_owned()));
        }
        Ok(())
    }
}

/// Changes the messages, or reports how many would be changed.
pub(super) async fn run(dead: &DeadMessages, args: &ChangeArgs, change: Change) -> Result<(), CliError> {
    let mut changed = Changed { done: args.yes, ..Changed::new(&dead.queue, change) };
    let ended = dead.change_all(args, &mut changed).await;
    if ended.is_err() && args.yes {
        remark(format_args!("{} messages were {}; the others stay dead", changed.messages, change.words().1));
    }
    ended.and_then(|()| args.output.print(&changed))?;
    let Some(why) = changed.left_because else { return Ok(()) };
    let (left, whose) = (count(changed.left, "message"), if changed.left > 1 { "; the reason for one" } else { "" });
    let text = format!("{left} cannot return from a dead-letter queue{whose}: {why}");
    if args.yes {
        return Err(CliError::Incomplete(text));
    }
    remark(text);
    Ok(())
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
    /// Always `false`, because a pass goes to the end.
    has_more: bool,
    /// The messages that stay in a dead-letter queue because they cannot return, and the reason for one of them.
    left: u64,
    left_because: Option<String>,
    #[serde(skip)]
    queue: String,
}

impl Changed {
    fn new(queue: &QueueName, change: Change) -> Self {
        let (topic, group) = (queue.topic.as_str().to_owned(), queue.group.clone());
        Self {
            topic,
            group,
            change,
            action: change.words().0,
            done: false,
            messages: 0,
            has_more: false,
            left: 0,
            left_because: None,
            queue: queue.to_string(),
        }
    }
}

impl Report for Changed {
    fn table(&self, _page: Page) -> String {
        let count = count(self.messages, "message");
        let (verb, participle) = self.change.words();
        let what = match self.done {
            true => format!("{participle} {count}"),
            false => format!("would {verb} {count}; use --yes to do it"),
        };
        format!("{}: {what}\n", self.queue)
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::TopicName;

    use super::*;

    #[test]
    fn what_was_done_is_said_and_what_would_be_is_said_otherwise() {
        let queue = QueueName::new(TopicName::new("orders").unwrap(), "billing".to_owned());
        let changed = Changed { messages: 12, ..Changed::new(&queue, Change::Redrive) };
        let text = "queue group billing of topic orders: would redrive 12 messages; use --yes to do it\n";
        assert_eq!(changed.table(Page::PLAIN), text);
        let changed = Changed { messages: 1, done: true, ..Changed::new(&queue, Change::Drop) };
        assert_eq!(changed.table(Page::PLAIN), "queue group billing of topic orders: dropped 1 message\n");
        let json = r#"{"topic":"orders","group":"billing","action":"drop","done":true,"messages":1,"has_more":false,"left":0,"left_because":null}"#;
        assert_eq!(serde_json::to_string(&changed).unwrap(), json);
    }
}
