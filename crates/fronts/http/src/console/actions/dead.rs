//! Redrives or drops dead letters.

use highwater_proto::v1;
use maud::html;
use serde::Deserialize;

use crate::client::{Client, MoveDead};
use crate::console::action::{Action, Preview};
use crate::console::command::Command;
use crate::console::dead_search::{Reason, Reasons};
use crate::console::layout::Section;
use crate::console::pages::DeadLetters;
use crate::console::records::{self, Place};
use crate::console::widgets::{PAGE_ROWS, counted, table};
use crate::problem::{Problem, Result};
use crate::reading::parse_offsets;

/// The dead letters that a preview shows.
const EXAMPLES: u32 = 5;

#[derive(Deserialize)]
pub(crate) struct MoveDeadLetters {
    topic: String,
    group: String,
    /// Drops them instead of redriving them.
    #[serde(default)]
    drop: bool,
    /// Means all that match `reason`, `pattern` and `expired`, instead of the selected ones.
    #[serde(default)]
    all: bool,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    pattern: String,
    #[serde(default)]
    expired: String,
    /// Each as `PARTITION:OFFSET`.
    #[serde(default)]
    selected: Vec<String>,
    /// The time of the preview. Messages that died later were not in it, and stay.
    confirmed: Option<i64>,
}

impl MoveDeadLetters {
    fn filters(&self) -> Vec<v1::DeadFilter> {
        if self.all {
            let (reason, pattern, expired) = (self.reason.clone(), self.pattern.clone(), self.expired.clone());
            return vec![Reasons { reason, pattern, expired }.filter()];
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
            let offset = filter.start.map(|offset| offset.to_string()).unwrap_or_default();
            let command = Command::new(if self.drop { "dlq drop" } else { "dlq redrive" }, &[&self.topic]);
            let command = command.option("group", &self.group).conditions(&filter);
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
                    @let place = Place { topic: &self.topic, partition: dead.partition, offset: dead.offset };
                    tr.stacked {
                        td.whole { (dead.partition) " / " (dead.offset) }
                        td.wide { (Reason::of(dead.status.as_ref()).text()) }
                        td.content { @if let Some(record) = &dead.record { (records::content(place, record)) } }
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
