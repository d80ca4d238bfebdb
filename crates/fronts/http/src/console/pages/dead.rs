//! Dead letters: which queues have some, why they failed, and each attempt.

use std::cmp::Reverse;

use highwater_proto::v1;
use highwater_service::summary::QueueSummary;
use highwater_types::{Operation, ResourceKind, TopicName};
use maud::{Markup, html};
use serde::Deserialize;

use super::messages::TIME_LIMIT;
use super::{Message, Queue, Topic};
use crate::console::action::form;
use crate::console::actions::MoveDeadLetters;
use crate::console::causes::cause_table;
use crate::console::command::Command;
use crate::console::dead_search::{DeadSearch, died_at_ms};
use crate::console::export;
use crate::console::layout::Section;
use crate::console::page::{Page, View, Visit};
use crate::console::records::{self, Place};
use crate::console::status::attempts;
use crate::console::widgets::{
    List, PAGE_ROWS, address, command_line, counted, empty, hidden, number, or_dash, paged, table, time,
};
use crate::problem::Result;

/// The most dead letters that a page groups by their reason.
const LISTED_MAX: u32 = 5_000;

#[derive(Deserialize)]
pub(crate) struct DeadQueues {}

impl Page for DeadQueues {
    const PATH: &'static str = "/console/dead";
    const SECTION: Section = Section::Dead;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<(&(TopicName, String), &QueueSummary)> {
            name: "Queues with dead letters",
            columns: &[
                ("Queue", None),
                ("Topic", None),
                ("Dead letters", Some(|(_, counts)| counts.dead)),
                ("Workers", Some(|(_, counts)| counts.workers().unwrap_or(0).into())),
            ],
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
                td.number { (or_dash(counts.workers())) }
            }
        });
        Ok(View::new("Dead letters", body))
    }
}

#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct DeadLetters(DeadSearch);

impl Page for DeadLetters {
    const PATH: &'static str = "/console/dead-letters";
    const SECTION: Section = Section::Dead;

    async fn view(self, visit: &Visit) -> Result<View> {
        let DeadSearch { topic, group, reasons, search, .. } = &self.0;
        let results = if search.is_empty() { self.listed(visit).await? } else { self.searched(visit).await? };
        let command = Command::new("dlq show", &[topic]).option("group", group).conditions(&reasons.filter());
        let command = command.number("max", Some(LISTED_MAX)).option("output", "json");
        let body = html! {
            p {
                "Of the queue " a href=(Queue::address(topic, group)) { (group) } " on " (Topic::link(topic))
                @if !reasons.pattern.is_empty() { ", with the reason " b { (reasons.pattern) } }
                @if !reasons.expired.is_empty() { ", only those that expired" } "."
            }
            form role="search" {
                (hidden(&self.queue()))
                (hidden(&[("pattern", &reasons.pattern), ("expired", &reasons.expired)]))
                label.grow { "Search keys, values, headers and reasons" input type="search" name="search" value=(search); }
                @if reasons.pattern.is_empty() {
                    label.grow { "The last reason contains" input type="search" name="reason" value=(reasons.reason); }
                }
                button { "Search" }
                @if !reasons.is_all() || !search.is_empty() { a.button href=(Self::address(topic, group)) { "Show all" } }
            }
            (results)
            (command_line(&command.filtered_line(search)))
        };
        Ok(View::new(format!("Dead letters of {group}"), body))
    }
}

impl DeadLetters {
    pub(crate) fn address(topic: &str, group: &str) -> String {
        address(Self::PATH, &[("topic", topic), ("group", group)])
    }

    /// Shows a number of dead letters, as a link unless it is zero.
    pub(super) fn link(topic: &str, group: &str, dead: u64) -> Markup {
        html! { @if dead == 0 { "0" } @else { a href=(Self::address(topic, group)) { (number(dead)) } } }
    }

    fn queue(&self) -> [(&str, &str); 2] {
        [("topic", &self.0.topic), ("group", &self.0.group)]
    }

    fn may_change(&self, visit: &Visit) -> bool {
        visit.offers(Operation::AlterConfigs, ResourceKind::Group, &self.0.group)
    }

    /// Shows the dead letters that have the wanted reason, and their causes.
    async fn listed(&self, visit: &Visit) -> Result<Markup> {
        let (Self(search), reasons) = (self, &self.0.reasons);
        let listed = visit.client.list_dead(search.request(reasons.filter(), LISTED_MAX, false)).await?;
        if listed.messages.is_empty() {
            return Ok(empty("There are no dead letters here."));
        }
        let (shown, links) = paged(visit, "page", &listed.messages);
        let shown = self.with_records(visit, shown).await?;
        let all = html! {
            (hidden(&reasons.fields())) (hidden(&[("all", "true")]))
            (buttons(if reasons.is_all() { "all…" } else { "all that match…" }))
        };
        Ok(html! {
            h2 { "Reasons" }
            @if listed.has_more { p.muted { "Of the first " (number(listed.messages.len() as u64)) "; there are more." } }
            (cause_table(&listed.messages, Self::PATH, self.queue()))
            .row {
                @if self.may_change(visit) { (form::<MoveDeadLetters>(visit, &self.queue(), all)) }
                (export::dead_links(search))
            }
            h2 { "Messages" }
            (self.selectable(visit, &shown, false))
            (links)
        })
    }

    /// Shows the next dead letters that have the wanted text. They are selected, because no filter could stand for them.
    async fn searched(&self, visit: &Visit) -> Result<Markup> {
        let found = self.0.run(&visit.client, PAGE_ROWS, TIME_LIMIT).await?;
        Ok(html! {
            p role="status" {
                "Found " (found.messages.len()) " in " (counted(found.scanned, "dead letter")) ". "
                @if found.cursor.is_empty() { "The search is complete." } @else { "There are more to search." }
            }
            @if !found.messages.is_empty() { (self.selectable(visit, &found.messages, true)) }
            p.row {
                @if !found.cursor.is_empty() {
                    a.button.primary href=(visit.with(&[("cursor", &found.cursor)])) { "Continue searching" }
                }
                @if !found.messages.is_empty() { (export::dead_links(&self.0)) }
            }
        })
    }

    /// Fetches the records of the dead letters on this page only.
    async fn with_records(&self, visit: &Visit, shown: &[v1::DeadMessage]) -> Result<Vec<v1::DeadMessage>> {
        let mut shown = shown.to_vec();
        for run in shown.chunk_by_mut(|one, next| one.partition == next.partition) {
            let (partition, start) = run.first().map(|first| (first.partition, first.offset)).unzip();
            let end = run.last().map(|last| last.offset + 1);
            let filter = v1::DeadFilter { partition, start, end, ..self.0.reasons.filter() };
            for found in visit.client.list_dead(self.0.request(filter, 0, true)).await?.messages {
                if let Some(dead) = run.iter_mut().find(|dead| dead.offset == found.offset) {
                    *dead = found;
                }
            }
        }
        Ok(shown)
    }

    fn selectable(&self, visit: &Visit, messages: &[v1::DeadMessage], is_selected: bool) -> Markup {
        let rows = html! {
            @for dead in messages {
                @let place = Place { topic: &self.0.topic, partition: dead.partition, offset: dead.offset };
                tr.stacked {
                    td.whole.selectable {
                        input type="checkbox" name="selected" value={ (dead.partition) ":" (dead.offset) } checked[is_selected]
                            aria-label={ "Select " (dead.partition) " / " (dead.offset) };
                        (Message::link(place))
                    }
                    td { (time(died_at_ms(dead))) }
                    td.wide { @if let Some(status) = &dead.status { (attempts(status)) } }
                    @if let Some(record) = &dead.record {
                        td { (records::key(record)) }
                        td.content { (records::content(place, record)) }
                    } @else {
                        td.muted colspan="2" { "Too large for this page, or no longer in the topic." }
                    }
                }
            }
        };
        let content = html! {
            (table("Dead letters", &["Partition / offset", "Died", "Attempts", "Key", "Value"], rows))
            @if self.may_change(visit) { (buttons("selected…")) }
        };
        form::<MoveDeadLetters>(visit, &self.queue(), content)
    }
}

fn buttons(which: &str) -> Markup {
    html! { button.primary { "Redrive " (which) } button name="drop" value="true" { "Drop " (which) } }
}
