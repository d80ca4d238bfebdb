//! Dead letters: which queues have some, why they failed, and each attempt.

use std::cmp::Reverse;

use highwater_proto::v1;
use highwater_service::queues::is_declared_kind;
use highwater_service::summary::QueueSummary;
use highwater_types::{Operation, ResourceKind};
use highwater_web::dead_letters::place_text;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::messages::TIME_LIMIT;
use super::{Message, Queue, Topic};
use crate::action::form;
use crate::actions::MoveDeadLetters;
use crate::causes::cause_table;
use crate::command::Command;
use crate::dead_search::{DeadSearch, died_at_ms};
use crate::export;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::progress::{Step, earlier};
use crate::records::{self, Place};
use crate::status::attempts;
use crate::widgets::{List, PAGE_ROWS, address, command_line, empty, hidden, number, or_dash, paged, table, time};

/// The most dead letters that a page groups by their reason.
const LISTED_MAX: u32 = 5_000;

#[derive(Deserialize)]
pub(crate) struct DeadQueues {}

impl Page for DeadQueues {
    const PATH: &'static str = "/console/dead";
    const SECTION: Section = Section::Dead;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<&QueueSummary> {
            name: "Queues with dead letters",
            columns: &[
                ("Queue", None),
                ("Topic", None),
                ("Dead letters", Some(|counts| counts.dead_letters())),
                ("Workers", Some(|counts| counts.workers().unwrap_or(0).into())),
            ],
            text: |it| format!("{} {} {}", it.listing.name, it.listing.topic, it.listing.stream),
            when_empty: html! { "There are no dead letters. A message ends up here when it fails too often, is rejected or expires." },
        };
        let mut queues: Vec<_> = visit.summary.queues.values().filter(|counts| counts.dead_letters() > 0).collect();
        queues.sort_by_key(|counts| Reverse(counts.dead_letters()));
        let rows = list.show(visit, queues, |it| {
            html! {
                td { a href=(DeadLetters::address(&it.listing.topic, &it.listing.group)) { (it.listing.name) } (Queue::badges(it)) }
                td { (Topic::link(visit, &it.listing.topic)) }
                td.number { (number(it.dead_letters())) }
                td.number { (or_dash(it.workers())) }
            }
        });
        let body = html! { (visit.omissions()) (rows) };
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
        let results = if search.is_empty() && self.0.cursor.is_empty() {
            self.listed(visit).await?
        } else {
            self.searched(visit).await?
        };
        let command = Command::new("dlq show", &[topic]).option("group", group).conditions(&reasons.filter());
        let command = command.number("max", Some(LISTED_MAX)).option("output", "json");
        let body = html! {
            p {
                "Of the queue " a href=(Queue::address(topic, group)) { (visit.queue_name(topic, group)) }
                @if visit.queue(topic, group).is_none_or(|queue| !is_declared_kind(&queue.listing.kind)) { " on " (Topic::link(visit, topic)) }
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
        Ok(View::new(format!("Dead letters of {}", visit.queue_name(topic, group)), body))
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
        if listed.messages.is_empty() && listed.has_more {
            return self.searched(visit).await;
        } else if listed.messages.is_empty() {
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
        let found = self.0.run(false, &visit.client, PAGE_ROWS, TIME_LIMIT).await?;
        let all = visit.queue(&self.0.topic, &self.0.group).map_or(0, QueueSummary::dead_letters);
        let next = [("cursor", found.cursor.as_str())];
        let step = Step {
            found: found.messages.len(),
            scanned: found.scanned,
            noun: "dead letter",
            work: found.scanned,
            work_left: all.saturating_sub(earlier(visit, "work")).saturating_sub(found.scanned),
            next: if found.cursor.is_empty() { &[] } else { &next },
            omissions: None,
        };
        let results = html! {
            @if !found.messages.is_empty() { (self.selectable(visit, &found.messages, true)) p.row { (export::dead_links(&self.0)) } }
        };
        Ok(step.show(visit, &results, true))
    }

    /// Fetches the records of the dead letters on this page only.
    async fn with_records(&self, visit: &Visit, shown: &[v1::DeadMessage]) -> Result<Vec<v1::DeadMessage>> {
        let mut shown = shown.to_vec();
        for run in shown.chunk_by_mut(|one, next| (&one.topic, one.partition) == (&next.topic, next.partition)) {
            let Some(first) = run.first() else { continue };
            let (topic, partition, start) =
                (self.0.topic_of(first).to_owned(), Some(first.partition), Some(first.offset));
            let end = run.last().map(|last| last.offset + 1);
            // Those of other queues lie between them.
            let offsets = run.iter().filter(|dead| !dead.topic.is_empty()).map(|dead| dead.offset).collect();
            let filter = v1::DeadFilter { partition, start, end, offsets, ..self.0.reasons.filter() };
            let request = v1::ListDeadRequest { topic: topic.clone(), ..self.0.request(filter, 0, true) };
            for found in visit.client.list_dead(request).await?.messages {
                if let Some(dead) = run.iter_mut().find(|dead| dead.offset == found.offset) {
                    dead.record = found.record;
                    visit.client.decode(&topic, dead.record.as_mut()).await;
                }
            }
        }
        Ok(shown)
    }

    fn selectable(&self, visit: &Visit, messages: &[v1::DeadMessage], is_selected: bool) -> Markup {
        let rows = html! {
            @for dead in messages {
                @let place = Place { topic: self.0.topic_of(dead), partition: dead.partition, offset: dead.offset };
                tr.stacked {
                    td.whole.selectable {
                        input type="checkbox" name="selected" value=(place_text(&dead.topic, dead.partition, dead.offset)) checked[is_selected]
                            aria-label={ "Select " (dead.partition) " / " (dead.offset) };
                        (Message::link(place))
                    }
                    td {
                        (time(died_at_ms(dead)))
                        @if let Some(queue) = dead.status.as_ref().map(v1::MessageStatus::died_in).filter(|name| !name.is_empty()) {
                            .muted.small { "in " (queue) @if !dead.topic.is_empty() { ", now in " (visit.queue_name(&dead.topic, &self.0.group)) } }
                        }
                    }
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
