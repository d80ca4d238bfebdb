//! Dead letters: which queues have some, why they failed, and each attempt.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use highwater_notation::text::rounded_duration;
use highwater_proto::v1;
use highwater_service::summary::QueueSummary;
use highwater_types::TopicName;
use highwater_types::{Operation, ResourceKind};
use maud::{Markup, html};
use serde::Deserialize;

use super::{Queue, Topic};
use crate::console::action::form;
use crate::console::actions::MoveDeadLetters;
use crate::console::layout::Section;
use crate::console::page::{Page, View, Visit};
use crate::console::records;
use crate::console::widgets::{List, address, counted, empty, hidden, number, paged, table, time};
use crate::problem::Result;

/// The most dead letters that a page groups by their reason, and the most reasons that it shows.
const LISTED_MAX: u32 = 5_000;
const REASONS_MAX: usize = 10;

#[derive(Deserialize)]
pub(crate) struct DeadQueues {}

impl Page for DeadQueues {
    const PATH: &'static str = "/console/dead";
    const SECTION: Section = Section::Dead;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<(&(TopicName, String), &QueueSummary)> {
            name: "Queues with dead letters",
            columns: &[("Queue", None), ("Topic", None), ("Dead letters", Some(|(_, counts)| counts.dead))],
            text: |((topic, group), _)| format!("{group} {topic}"),
            when_empty: html! { "There are no dead letters. A message ends up here when it fails too often, is rejected or expires." },
        };
        let mut queues: Vec<_> = visit.summary.queues.iter().filter(|(_, counts)| counts.dead > 0).collect();
        queues.sort_by_key(|(_, counts)| Reverse(counts.dead));
        let body = list.show(visit, queues, |((topic, group), counts)| {
            html! {
                td { a href=(DeadLetters::address(topic.as_str(), group)) { (group) } }
                td { (Topic::link(topic.as_str())) }
                td.number { (number(counts.dead)) }
            }
        });
        Ok(View::new("Dead letters", body))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeadLetters {
    topic: String,
    group: String,
    /// Only messages whose last failure reason contains this text.
    #[serde(default)]
    reason: String,
}

impl Page for DeadLetters {
    const PATH: &'static str = "/console/dead-letters";
    const SECTION: Section = Section::Dead;

    async fn view(self, visit: &Visit) -> Result<View> {
        let Self { topic, group, reason } = &self;
        let listed = visit.client.list_dead(self.request(v1::DeadFilter::default(), false)).await?;
        let (shown, links) = paged(visit, "page", &listed.messages);
        let (shown, may_change) =
            (self.with_records(visit, shown).await?, visit.offers(Operation::AlterConfigs, ResourceKind::Group, group));
        let queue = [("topic", topic.as_str()), ("group", group)];
        let all = if reason.is_empty() { "all…" } else { "all that match…" };
        let body = html! {
            p { "Of the queue " a href=(Queue::address(topic, group)) { (group) } " on " (Topic::link(topic)) "." }
            form role="search" {
                (hidden(&queue))
                label.grow { "The reason contains" input type="search" name="reason" value=(reason); }
                button { "Filter" }
                @if !reason.is_empty() { a.button href=(Self::address(topic, group)) { "Show all" } }
            }
            @if listed.messages.is_empty() {
                (empty("There are no dead letters here."))
            } @else {
                h2 { "Reasons" }
                @if listed.has_more { p.muted { "Of the first " (number(listed.messages.len() as u64)) "; there are more." } }
                (reasons(visit, &listed.messages))
                @if may_change {
                    (form::<MoveDeadLetters>(visit, &queue, html! { (hidden(&[("reason", reason.as_str()), ("all", "true")])) (buttons(all)) }))
                }
                h2 { "Messages" }
                (form::<MoveDeadLetters>(visit, &queue, html! { (message_table(&shown)) @if may_change { (buttons("selected…")) } }))
                (links)
            }
        };
        Ok(View::new(format!("Dead letters of {group}"), body))
    }
}

impl DeadLetters {
    pub(crate) fn address(topic: &str, group: &str) -> String {
        address(Self::PATH, &[("topic", topic), ("group", group)])
    }

    fn request(&self, filter: v1::DeadFilter, with_records: bool) -> v1::ListDeadRequest {
        let filter = Some(v1::DeadFilter { reason: self.reason.clone(), ..filter });
        v1::ListDeadRequest {
            topic: self.topic.clone(),
            group: self.group.clone(),
            filter,
            messages_max: LISTED_MAX,
            with_records,
        }
    }

    /// Fetches the records of the dead letters on this page only.
    async fn with_records(&self, visit: &Visit, shown: &[v1::DeadMessage]) -> Result<Vec<v1::DeadMessage>> {
        let mut shown = shown.to_vec();
        for run in shown.chunk_by_mut(|one, next| one.partition == next.partition) {
            let (partition, start) = run.first().map(|first| (first.partition, first.offset)).unzip();
            let filter =
                v1::DeadFilter { partition, start, end: run.last().map(|last| last.offset + 1), ..Default::default() };
            for found in visit.client.list_dead(self.request(filter, true)).await?.messages {
                if let Some(dead) = run.iter_mut().find(|dead| dead.offset == found.offset) {
                    *dead = found;
                }
            }
        }
        Ok(shown)
    }
}

/// Returns the first line of the reason of the last attempt, or else what is known instead.
pub(crate) fn reason_of(dead: &v1::DeadMessage) -> Result<&str, &'static str> {
    let status = dead.status.as_ref().ok_or("No reason given")?;
    if status.death.is_some_and(|death| death.cause() == v1::DeathCause::Expired) {
        return Err("Expired");
    }
    status.journal.last().and_then(|last| last.reason.trim().lines().next()).ok_or("No reason given")
}

fn buttons(which: &str) -> Markup {
    html! { button.primary { "Redrive " (which) } button name="drop" value="true" { "Drop " (which) } }
}

fn reasons(visit: &Visit, messages: &[v1::DeadMessage]) -> Markup {
    let mut by_reason = BTreeMap::<_, (u64, i64)>::new();
    for dead in messages {
        let (count, last_ms) = by_reason.entry(reason_of(dead)).or_default();
        (*count, *last_ms) = (*count + 1, died_at_ms(dead).max(*last_ms));
    }
    let mut reasons: Vec<_> = by_reason.into_iter().collect();
    reasons.sort_by_key(|(_, counts)| Reverse(*counts));
    let rows = html! {
        @for (reason, (count, last_ms)) in reasons.iter().take(REASONS_MAX) {
            tr {
                td.wide {
                    @match reason {
                        Ok(reason) => a href=(visit.with(&[("reason", reason), ("page", "")])) { (reason) },
                        Err(instead) => (instead),
                    }
                }
                td.number { (number(*count)) }
                td { (time(*last_ms)) }
            }
        }
        @if reasons.len() > REASONS_MAX {
            tr { td.muted colspan="3" { "And " (counted((reasons.len() - REASONS_MAX) as u64, "other reason")) } }
        }
    };
    table("Reasons", &["Reason", "#Messages", "Latest"], rows)
}

fn died_at_ms(dead: &v1::DeadMessage) -> i64 {
    dead.status.as_ref().and_then(|status| status.death).unwrap_or_default().at_ms
}

fn message_table(messages: &[v1::DeadMessage]) -> Markup {
    let rows = html! {
        @for dead in messages {
            tr.stacked {
                td.whole { label.check {
                    input type="checkbox" name="selected" value={ (dead.partition) ":" (dead.offset) };
                    (dead.partition) " / " (dead.offset)
                } }
                td { (time(died_at_ms(dead))) }
                td.wide { (attempts(dead)) }
                @if let Some(record) = &dead.record {
                    td { (records::key(record)) }
                    td.content { (records::content(record)) }
                } @else {
                    td.muted colspan="2" { "Too large for this page, or no longer in the topic." }
                }
            }
        }
    };
    table("Dead letters", &["Partition / offset", "Died", "Attempts", "Key", "Value"], rows)
}

fn attempts(dead: &v1::DeadMessage) -> Markup {
    let journal = dead.status.as_ref().map(|status| status.journal.as_slice()).unwrap_or_default();
    let reason = reason_of(dead).unwrap_or_else(|instead| instead);
    html! {
        @if let Some(last) = journal.last() {
            details {
                summary { (counted(last.number.into(), "attempt")) ": " (reason) }
                ol {
                    @for attempt in journal {
                        li value=(attempt.number) {
                            span.muted { (time(attempt.at_ms)) ", " (attempt.worker) ", " (rounded_duration(attempt.duration_ms)) }
                            @if !attempt.reason.is_empty() { pre { (attempt.reason) } }
                        }
                    }
                }
            }
        } @else { (reason) }
    }
}
