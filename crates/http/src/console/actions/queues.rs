//! Pauses and resumes queue groups, and redrives or drops dead letters.

use highwater_proto::v1;
use maud::html;
use serde::Deserialize;

use crate::client::{Client, MoveDead};
use crate::console::action::{Action, Preview};
use crate::console::command::Command;
use crate::console::layout::Section;
use crate::console::pages::{DeadLetters, Queue, reason_of};
use crate::console::records;
use crate::console::widgets::{PAGE_ROWS, counted, table};
use crate::problem::{Problem, Result};
use crate::reading::parse_offsets;

/// The dead letters that a preview shows.
const EXAMPLES: u32 = 5;

#[derive(Deserialize)]
pub(crate) struct Pause {
    topic: String,
    group: String,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    resume: bool,
}

impl Action for Pause {
    const PATH: &'static str = "/console/queue/pause";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        let verb = if self.resume { "queue resume" } else { "queue pause" };
        Command::new(verb, &[&self.topic]).option("group", &self.group).option("reason", &self.reason).line()
    }

    fn next(&self) -> String {
        Queue::address(&self.topic, &self.group)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (topic, group) = (self.topic.clone(), self.group.clone());
        if self.resume {
            client.resume_queue(v1::ResumeQueueRequest { topic, group, partition: None }).await?;
            return Ok("The queue delivers messages again.".to_owned());
        }
        client
            .pause_queue(v1::PauseQueueRequest { topic, group, reason: self.reason.clone(), partition: None })
            .await?;
        Ok("Paused the queue. Workers can still finish their current messages.".to_owned())
    }
}

#[derive(Deserialize)]
pub(crate) struct MoveDeadLetters {
    topic: String,
    group: String,
    /// Drops them instead of redriving them.
    #[serde(default)]
    drop: bool,
    /// Means all whose reason contains `reason`, instead of the selected ones.
    #[serde(default)]
    all: bool,
    #[serde(default)]
    reason: String,
    /// Each as `PARTITION:OFFSET`.
    #[serde(default)]
    selected: Vec<String>,
    /// The time of the preview. Messages that died later were not in it, and stay.
    confirmed: Option<i64>,
}

impl MoveDeadLetters {
    fn filters(&self) -> Vec<v1::DeadFilter> {
        if self.all {
            return vec![v1::DeadFilter { reason: self.reason.clone(), ..Default::default() }];
        }
        let selected = self.selected.iter().take(PAGE_ROWS).filter_map(|text| parse_offsets(text)?.pop_first());
        let filter = |(partition, offset): (u32, i64)| v1::DeadFilter {
            partition: Some(partition),
            start: Some(offset),
            end: Some(offset.saturating_add(1)),
            ..Default::default()
        };
        selected.map(filter).collect()
    }

    /// Returns the number of messages, and whether more match than one step takes.
    async fn apply(&self, client: &Client, validate_only: bool) -> Result<(u64, bool)> {
        let call: MoveDead =
            if self.drop { highwater_service::Client::drop_dead } else { highwater_service::Client::redrive };
        let (mut count, mut has_more) = (0, false);
        let since_preview = |at_ms: i64| u64::try_from(client.clock().now().as_ms().saturating_sub(at_ms)).ok();
        for filter in self.filters() {
            let filter = Some(v1::DeadFilter { dead_for_ms_min: self.confirmed.and_then(since_preview), ..filter });
            let request = v1::MoveDeadRequest {
                topic: self.topic.clone(),
                group: self.group.clone(),
                filter,
                validate_only,
                ..Default::default()
            };
            let moved = call(client, request).await?;
            (count, has_more) = (count + moved.messages, has_more || moved.has_more);
        }
        Ok((count, has_more))
    }
}

impl Action for MoveDeadLetters {
    const PATH: &'static str = "/console/dead-letters/move";
    const SECTION: Section = Section::Dead;

    fn command(&self) -> String {
        let lines = self.filters().into_iter().map(|filter| {
            let condition = if filter.reason.is_empty() { String::new() } else { format!("reason~{}", filter.reason) };
            let offset = filter.start.map(|offset| offset.to_string()).unwrap_or_default();
            let command = Command::new(if self.drop { "dlq drop" } else { "dlq redrive" }, &[&self.topic]);
            let command = command.option("group", &self.group).option("where", &condition);
            command.number("partition", filter.partition).option("offset", &offset).flag("yes", true).line()
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    fn next(&self) -> String {
        DeadLetters::address(&self.topic, &self.group)
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let (count, has_more) = self.apply(client, true).await?;
        if count == 0 {
            return Err(Problem::invalid("no dead letter is selected, or the selected ones are not dead any more"));
        }
        let mut examples = Vec::new();
        for filter in self.filters().into_iter().take(EXAMPLES as usize) {
            let (topic, group, filter) = (self.topic.clone(), self.group.clone(), Some(filter));
            examples.extend(
                client
                    .list_dead(v1::ListDeadRequest { topic, group, filter, messages_max: EXAMPLES, with_records: true })
                    .await?
                    .messages,
            );
        }
        let body = html! {
            @if self.drop { p.notice.bad { "They are dropped from the queue permanently. They stay in the topic." } }
            @else { p { "Workers get them again, with their attempt count reset." } }
            (table("Examples", &["Partition / offset", "Reason", "Value"], html! {
                @for dead in &examples {
                    tr.stacked {
                        td.whole { (dead.partition) " / " (dead.offset) }
                        td.wide { (reason_of(dead).unwrap_or_else(|instead| instead)) }
                        td.content { @if let Some(record) = &dead.record { (records::content(record)) } }
                    }
                }
            }))
            @if count > examples.len() as u64 { p.muted { "And " (count - examples.len() as u64) " more." } }
            @if has_more { p { "More dead letters match than one step can process. Repeat it for the rest." } }
        };
        Ok(Some(Preview {
            order: format!("{} {}", if self.drop { "Drop" } else { "Redrive" }, counted(count, "message")),
            body,
        }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (count, has_more) = self.apply(client, false).await?;
        let (verb, rest) = (if self.drop { "Dropped" } else { "Redrove" }, if has_more { " More match." } else { "" });
        Ok(format!("{verb} {}.{rest}", counted(count, "message")))
    }
}
