//! The messages of a topic: look, search, export, and send one.

use std::time::Duration;

use axum::http::StatusCode;
use highwater_proto::v1;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::{Message, Topic};
use crate::action::folded_form;
use crate::actions::SendMessage;
use crate::command::Command;
use crate::layout::Section;
use crate::needle::Needle;
use crate::page::{Page, View, Visit};
use crate::progress::Step;
use crate::records::{self, Place};
use crate::search::{Found, Search};
use crate::widgets::{PAGE_ROWS, address, command_line, empty, hidden, sentence, table, time};
use crate::{export, held_back};

/// The time for which a page searches.
pub(super) const TIME_LIMIT: Duration = Duration::from_millis(150);

#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct Messages(Search);

impl Messages {
    pub(crate) fn address(topic: &str) -> String {
        address(Self::PATH, &[("topic", topic)])
    }
}

impl Page for Messages {
    const PATH: &'static str = "/console/messages";
    const SECTION: Section = Section::Topics;

    async fn view(self, visit: &Visit) -> Result<View> {
        let (Self(search), client) = (&self, &visit.client);
        let (fixed, may_send) =
            ([("topic", search.topic.as_str())], visit.offers(Operation::Write, ResourceKind::Topic, &search.topic));
        let results = match search.run(client, PAGE_ROWS, TIME_LIMIT).await {
            Ok(found) => html! {
                #held data-live { @if found.is_held_back { (open_transactions(visit, &search.topic).await) } }
                (results(visit, search, &found, message_table(&search.topic, &found)))
            },
            // The forms stay, to correct the search or to send a message.
            Err(problem)
                if problem.status() == StatusCode::BAD_REQUEST
                    || (may_send && problem.status() == StatusCode::FORBIDDEN) =>
            {
                html! { p.notice.bad role="alert" { (sentence(&problem.detail)) } }
            }
            Err(problem) => return Err(problem),
        };
        let body = html! {
            p { a href=(Topic::address(&search.topic)) { "Partitions and settings" } }
            @if may_send {
                (folded_form::<SendMessage>(visit, "Send a message", &fixed, html! {
                    label.full { "Value" textarea name="value" rows="4" placeholder=r#"{"order": 17}"# {} }
                    label { "Key" input name="key" autocapitalize="none"; }
                    label { "Headers, one per line" textarea name="headers" rows="1" placeholder="delay=5m" {} }
                }))
            }
            form role="search" {
                (hidden(&fixed))
                label.grow { "Search keys, values and headers" input type="search" name="search" value=(search.search) placeholder="text, an id, or .total>100"; }
                label.grow {
                    "From an offset or a time"
                    input name="from" value=(search.from) placeholder="start, 1500, -15m, 2026-01-31T08:00:00Z";
                }
                label { "Partition" input name="partition" type="number" min="0" value=[search.partition] placeholder="all"; }
                button { "Show" }
            }
            (results)
        };
        Ok(View::new(format!("Messages of {}", visit.topic_name(&search.topic)), body))
    }
}

/// Names the transactions that hide the newest messages. The messages are shown even if that fails.
async fn open_transactions(visit: &Visit, topic: &str) -> Markup {
    let described = visit.client.describe_topic(v1::DescribeTopicRequest { name: topic.to_owned() }).await;
    held_back::notice(topic, &described.ok().and_then(|answer| answer.topic).unwrap_or_default().partitions)
}

fn message_table(topic: &str, found: &Found) -> Markup {
    let rows = html! {
        @for (partition, record) in &found.messages {
            @let place = Place { topic, partition: *partition, offset: record.offset };
            tr.stacked {
                td { (time(record.timestamp_ms())) }
                td.whole { (Message::link(place)) }
                td { (records::key(record)) }
                td.content { (records::content(place, record)) }
            }
        }
    };
    table("Messages", &["Time", "Partition / offset", "Key", "Value"], rows)
}

/// Shows a table of what a search found, how far it looked, and the ways to go on.
pub(super) fn results(visit: &Visit, search: &Search, found: &Found, table: Markup) -> Markup {
    let (is_plain, is_newest) = (search.search.is_empty(), search.from.trim().is_empty());
    let from = if is_newest { "start".to_owned() } else { highwater_web::reading::as_argument(&search.from) };
    let command =
        Command::new("consume", &[&search.topic]).option("offset", &from).number("partition", search.partition);
    let command = command.flag("exit-at-end", true).option("output", "json");
    let next = [("cursor", found.cursor.as_str())];
    let step = Step {
        found: found.messages.len(),
        scanned: found.scanned,
        noun: "message",
        work: found.scanned,
        work_left: found.offsets_left,
        next: if found.cursor.is_empty() { &[] } else { &next },
        omissions: None,
    };
    let shown = html! {
        @if !found.messages.is_empty() { (table) } @else if is_plain { (empty("There are no messages here.")) }
        p.row {
            @if is_plain && !found.cursor.is_empty() {
                a.button.primary href=(visit.with(&next)) { @if is_newest { "Older" } @else { "Newer" } }
            }
            @if !found.messages.is_empty() { (export::links(search)) }
        }
    };
    html! {
        @if is_plain { #messages data-live[is_newest && search.cursor.is_empty()] { (shown) } }
        @else if found.messages.is_empty() { (step.show(visit, &html! {}, true)) }
        @else { (step.show(visit, &shown, true)) }
        (command_line(&match Needle::new(&search.search).ok().and_then(|needle| needle.condition) {
            Some(_) => command.option("where", search.search.trim()).line(),
            None => command.filtered_line(&search.search),
        }))
    }
}
