//! Replays the finished messages of a queue, and sets for how long it keeps them.

use highwater_notation::text::{ms, parse_duration};
use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use highwater_web::reading::as_argument;
use highwater_web::replaying::Replay;
use maud::html;
use serde::Deserialize;

use super::queues::listed;
use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::Queue;
use crate::widgets::{counted, number, time};

/// The longest replay that a page begins.
const SECONDS_MAX: u64 = 20;

#[derive(Deserialize)]
pub(crate) struct ReplayQueue {
    topic: String,
    group: String,
    from: String,
    #[serde(default)]
    until: String,
    #[serde(default)]
    condition: String,
    #[serde(default)]
    include: Vec<String>,
    rate: Option<u32>,
}

impl ReplayQueue {
    async fn apply(&self, client: &Client, dry_run: bool) -> Result<v1::ReplayResponse> {
        let given = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        let (from, until, conditions) =
            (self.from.clone(), given(&self.until), given(&self.condition).into_iter().collect());
        let replay = Replay {
            from,
            until,
            conditions,
            include: self.include.clone(),
            rate: self.rate,
            dry_run,
            ..Replay::default()
        };
        Ok(client.replay(replay.request(client, self.topic.clone(), self.group.clone())?).await?)
    }
}

impl Action for ReplayQueue {
    const PATH: &'static str = "/console/queue/replay";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        let command = Command::new("queue replay", &[&self.topic]).option("group", &self.group);
        let command = command.option("from", &as_argument(&self.from)).option("until", &as_argument(&self.until));
        command
            .option("where", self.condition.trim())
            .option("include", &self.include.join(","))
            .number("rate", self.rate)
            .line()
    }

    fn next(&self) -> String {
        Queue::address(&self.topic, &self.group)
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let found = self.apply(client, true).await?;
        let others = [
            (found.unmatched, "does not meet the condition", "do not meet the condition"),
            (found.unfinished, "is not finished", "are not finished"),
            (found.other_endings, "ended without an ack", "ended without an ack"),
        ];
        let others: Vec<_> = others
            .iter()
            .filter(|(count, ..)| *count > 0)
            .map(|(count, one, many)| format!("{} {}", number(*count), if *count == 1 { one } else { many }))
            .collect();
        if found.messages == 0 && found.next.is_none() {
            let why =
                if others.is_empty() { "the queue keeps none from that time".to_owned() } else { others.join(", ") };
            return Err(Problem::invalid(format!("there is no message to replay: {why}")));
        }
        // A page cannot wait longer, and a second attempt would replay the first messages again.
        if found.next.is_some() || self.rate.is_some_and(|rate| found.messages > u64::from(rate) * SECONDS_MAX) {
            return Err(Problem::invalid(format!("this replay takes too long for a page; run: {}", self.command())));
        }
        let name = listed(client, &self.topic, &self.group).await?.name;
        let has_dead_letters = self.include.iter().any(|ending| ending == "dropped");
        let body = html! {
            p {
                "The workers of " b { (name) } " get them again, with the header highwater-replayed. \
                Other queues of the topic are not affected."
            }
            @if has_dead_letters {
                p.notice.warn {
                    "Messages that were dead-lettered may still lie in a dead-letter queue. The replay leaves them there, \
                    so a later redrive delivers them again."
                }
            }
            @if !others.is_empty() { p { "Of the other messages in the range, " (others.join(", ")) "." } }
            @if let Some(at_ms) = found.history_starts_at_ms { p.notice.warn { "Messages from before " (time(at_ms)) " are no longer kept." } }
        };
        Ok(Some(Preview { order: format!("Replay {}", counted(found.messages, "message")), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let done = self.apply(client, false).await?;
        let rest = done.next.iter().flat_map(|next| &next.ranges).next().map(|it| {
            format!(
                " It stopped at offset {} of partition {}, because the workers have to catch up.",
                it.start, it.partition
            )
        });
        Ok(format!("Replayed {}.{}", counted(done.messages, "message"), rest.unwrap_or_default()))
    }
}

#[derive(Deserialize)]
pub(crate) struct KeepHistory {
    topic: String,
    group: String,
    keep: String,
}

impl Action for KeepHistory {
    const PATH: &'static str = "/console/queue/history";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        Command::new("queue set", &[&self.topic])
            .option("group", &self.group)
            .option("keep-history", self.keep.trim())
            .line()
    }

    fn next(&self) -> String {
        Queue::address(&self.topic, &self.group)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let keep = self.keep.trim();
        let keep_ms = if keep == "off" { 0 } else { ms(parse_duration(keep).map_err(Problem::invalid)?) };
        client
            .set_queue_history(v1::SetQueueHistoryRequest {
                topic: self.topic.clone(),
                group: self.group.clone(),
                keep_ms,
            })
            .await?;
        Ok(if keep_ms == 0 {
            "Finished messages are freed.".to_owned()
        } else {
            format!("Finished messages are kept for {keep}.")
        })
    }
}
