//! Finds a message by its id in all topics, and shows its state in each queue.

use highwater_proto::v1;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::message::queue_table;
use super::{Message, Topic};
use crate::command::Command;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::records::{self, Place};
use crate::widgets::{command_line, counted, sentence, time};

/// The records of each partition that the first search covers, and the most that a later one can.
const LOOK_BACK: u64 = 100_000;
const LOOK_BACK_MAX: u64 = 10_000_000;
/// The most topics that are named as not searched whole.
const NAMED_MAX: usize = 10;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Find {
    id: String,
    from_topic: String,
    look_back: Option<u64>,
}

impl Page for Find {
    const PATH: &'static str = "/console/find";
    const SECTION: Section = Section::Find;

    async fn view(self, visit: &Visit) -> Result<View> {
        let results = if self.id.trim().is_empty() { None } else { Some(self.results(visit).await?) };
        let body = html! {
            form role="search" {
                label.grow {
                    "The ID from SQS, SNS, AMQP or Celery, or the header message-id"
                    input type="search" name="id" value=(self.id) required autocapitalize="none";
                }
                button.primary { "Find the message" }
            }
            @if let Some(results) = results { (results) }
        };
        Ok(View::new("Find a message", body))
    }
}

impl Find {
    async fn results(&self, visit: &Visit) -> Result<Markup> {
        let (message_id, look_back) = (self.id.trim().to_owned(), self.look_back.unwrap_or(LOOK_BACK));
        let command = Command::new("message where", &[]).option("id", &message_id).line();
        let request =
            v1::LocateAnywhereRequest { message_id, messages_max: 0, look_back, from_topic: self.from_topic.clone() };
        let mut found = visit.client.locate_anywhere(request).await?;
        for message in &mut found.messages {
            visit.client.decode(&message.topic, message.record.as_mut()).await;
        }
        Ok(html! {
            p role="status" {
                "Found " (found.messages.len()) " in " (counted(found.records, "record")) " of " (counted(found.topics.into(), "topic")) ". "
                @if !found.next_topic.is_empty() { "There are more topics to search." }
                @else if found.longer_topics.is_empty() && found.failures.is_empty() { "The search is complete." }
            }
            @for failure in &found.failures { p.notice.bad { (sentence(&format!("not searched: {failure}"))) } }
            @if !found.longer_topics.is_empty() {
                p.notice.warn {
                    "Only the newest " (counted(look_back, "record")) " of each partition were searched in "
                    @for (place, topic) in found.longer_topics.iter().take(NAMED_MAX).enumerate() { @if place > 0 { ", " } (Topic::link(visit, topic)) }
                    @if found.longer_topics.len() > NAMED_MAX { " and others" } "."
                }
            }
            @for message in &found.messages { (shown(visit, message)) }
            p.row {
                @if !found.next_topic.is_empty() {
                    a.button.primary href=(visit.with(&[("from_topic", &found.next_topic)])) { "Continue searching" }
                }
                @if !found.longer_topics.is_empty() && look_back < LOOK_BACK_MAX {
                    a.button href=(visit.with(&[("look_back", &look_back.saturating_mul(10).min(LOOK_BACK_MAX).to_string())])) { "Search further back" }
                }
            }
            (command_line(&command))
        })
    }
}

fn shown(visit: &Visit, message: &v1::LocatedMessage) -> Markup {
    let record = message.record.clone().unwrap_or_default();
    let place = Place { topic: &message.topic, partition: message.partition, offset: record.offset };
    html! {
        h2 { (Topic::link(visit, place.topic)) ", " @if message.is_freed { (place.partition) " / " (place.offset) } @else { (Message::link(place)) } }
        @if message.is_freed { p.muted { "The topic no longer has the record." } }
        @else { p.muted.small { (time(record.timestamp_ms())) } (records::content(place, &record)) }
        @if !message.groups.is_empty() { (queue_table(visit, place, message.groups.clone())) }
    }
}
