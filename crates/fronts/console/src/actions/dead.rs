//! Redrives or drops dead letters.

use highwater_proto::v1;
use highwater_web::client::MoveDead;
use highwater_web::dead_letters::parse_place;
use highwater_web::problem::{Problem, Result};
use maud::html;
use serde::Deserialize;

use super::queues::listed;
use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::dead_search::{Reason, Reasons};
use crate::layout::Section;
use crate::pages::DeadLetters;
use crate::records::{self, Place};
use crate::widgets::{PAGE_ROWS, counted, table};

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
    /// Their places.
    #[serde(default)]
    selected: Vec<String>,
    /// The time of the preview. Messages that died later were not in it, and stay.
    confirmed: Option<i64>,
}

impl MoveDeadLetters {
    /// Returns the filters, each with its topic.
    fn filters(&self) -> Vec<(String, v1::DeadFilter)> {
        if self.all {
            let (reason, pattern, expired) = (self.reason.clone(), self.pattern.clone(), self.expired.clone());
            return vec![(self.topic.clone(), Reasons { reason, pattern, expired }.filter())];
        }
        let filter = |v1::DeadCursor { topic, partition, offset, .. }| {
            let (partition, start, end) = (Some(partition), Some(offset), Some(offset.saturating_add(1)));
            (
                if topic.is_empty() { self.topic.clone() } else { topic },
                v1::DeadFilter { partition, start, end, ..Default::default() },
            )
        };
        self.selected.iter().take(PAGE_ROWS).filter_map(|text| parse_place(text)).map(filter).collect()
    }

    async fn apply(&self, client: &Client, validate_only: bool) -> Result<v1::MoveDeadResponse> {
        let call: MoveDead =
            if self.drop { highwater_service::Client::drop_dead } else { highwater_service::Client::redrive };
        let mut all = v1::MoveDeadResponse::default();
        let since_preview = |at_ms: i64| u64::try_from(client.clock().now().as_ms().saturating_sub(at_ms)).ok();
        for (topic, filter) in self.filters() {
            let filter = Some(v1::DeadFilter { dead_for_ms_min: self.confirmed.and_then(since_preview), ..filter });
            let request = v1::MoveDeadRequest {
                topic,
                group: self.group.clone(),
                filter,
                validate_only,
                with_dead_letter_queues: true,
                ..Default::default()
            };
            let moved = call(client, request).await?;
            (all.messages, all.left, all.has_more) =
                (all.messages + moved.messages, all.left + moved.left, all.has_more || moved.has_more);
            all.left_because = all.left_because.max(moved.left_because);
        }
        Ok(all)
    }
}

/// Says how many messages stay in a dead-letter queue, and why.
fn left(moved: &v1::MoveDeadResponse) -> Option<String> {
    let whose = if moved.left > 1 { "; the reason for one" } else { "" };
    (moved.left > 0)
        .then(|| format!("{} cannot return{whose}: {}.", counted(moved.left, "message"), moved.left_because))
}

/// Returns the queue in which a message died. Only one that lies in a dead-letter queue names it.
fn origin<'a>(dead: &'a v1::DeadMessage, own_queue: &'a str) -> &'a str {
    match dead.status.as_ref().and_then(|status| status.died_in.as_deref()) {
        None => own_queue,
        Some("") => "an unknown queue",
        Some(name) => name,
    }
}

impl Action for MoveDeadLetters {
    const PATH: &'static str = "/console/dead-letters/move";
    const SECTION: Section = Section::Dead;

    fn command(&self) -> String {
        let lines = self.filters().into_iter().map(|(topic, filter)| {
            let offset = filter.start.map(|offset| offset.to_string()).unwrap_or_default();
            let command = Command::new(if self.drop { "dlq drop" } else { "dlq redrive" }, &[&topic]);
            let command = command.option("group", &self.group).conditions(&filter);
            command.number("partition", filter.partition).option("offset", &offset).flag("yes", true).line()
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    fn next(&self) -> String {
        DeadLetters::address(&self.topic, &self.group)
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let moved = self.apply(client, true).await?;
        let (count, has_more) = (moved.messages, moved.has_more);
        if count == 0 {
            let none = "no dead letter is selected, or the selected ones are not dead any more";
            return Err(Problem::invalid(left(&moved).as_deref().unwrap_or(none)));
        }
        let mut examples = Vec::new();
        for (topic, filter) in self.filters().into_iter().take(EXAMPLES as usize) {
            let (group, filter) = (self.group.clone(), Some(filter));
            let request = v1::ListDeadRequest {
                topic: topic.clone(),
                group,
                filter,
                messages_max: EXAMPLES,
                with_records: true,
                from: None,
            };
            for mut dead in client.list_dead(request).await?.messages {
                dead.topic = Some(dead.topic).filter(|other| !other.is_empty()).unwrap_or_else(|| topic.clone());
                client.decode(&dead.topic, dead.record.as_mut()).await;
                examples.push(dead);
            }
        }
        let name = listed(client, &self.topic, &self.group).await?.name;
        let headings: &[&str] = if self.drop {
            &["Partition / offset", "Reason", "Value"]
        } else {
            &["Partition / offset", "Returns to", "Reason", "Value"]
        };
        let body = html! {
            @if self.drop { p.notice.bad { "They are dropped from the queue permanently. They stay in the topic." } }
            @else { p { "Workers get them again in the queue in which they died, with their attempt count reset." } }
            (table("Examples", headings, html! {
                @for dead in &examples {
                    @let place = Place { topic: &dead.topic, partition: dead.partition, offset: dead.offset };
                    tr.stacked {
                        td.whole { (dead.partition) " / " (dead.offset) }
                        @if !self.drop { td data-label="Returns to" { (origin(dead, &name)) } }
                        td.wide { (Reason::of(dead.status.as_ref()).text()) }
                        td.content { @if let Some(record) = &dead.record { (records::content(place, record)) } }
                    }
                }
            }))
            @if count > examples.len() as u64 { p.muted { "And " (count - examples.len() as u64) " more." } }
            @if let Some(text) = left(&moved) { p.notice.warn { (text) } }
            @if has_more { p { "More dead letters match than one step can process. Repeat it for the rest." } }
        };
        Ok(Some(Preview {
            order: format!("{} {}", if self.drop { "Drop" } else { "Redrive" }, counted(count, "message")),
            body,
        }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let moved = self.apply(client, false).await?;
        let (verb, rest) =
            (if self.drop { "Dropped" } else { "Redrove" }, if moved.has_more { " More match." } else { "" });
        let left = left(&moved).map(|text| format!(" {text}")).unwrap_or_default();
        Ok(format!("{verb} {}.{rest}{left}", counted(moved.messages, "message")))
    }
}
