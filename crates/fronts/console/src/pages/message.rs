//! One message: its record, and its state in every queue of its topic.

use highwater_proto::v1;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::{Messages, Queue, Topic};
use crate::command::Command;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::records::{self, Place};
use crate::status::{attempts, buttons, state};
use crate::widgets::{command_line, empty, table, time};

#[derive(Deserialize)]
pub(crate) struct Message {
    topic: String,
    partition: u32,
    offset: i64,
}

impl Message {
    pub(crate) fn address(place: Place<'_>) -> String {
        place.address(Self::PATH)
    }

    pub(crate) fn link(place: Place<'_>) -> Markup {
        html! { a href=(Self::address(place)) { (place.partition) " / " (place.offset) } }
    }

    pub(crate) fn place(&self) -> Place<'_> {
        Place { topic: &self.topic, partition: self.partition, offset: self.offset }
    }
}

impl Page for Message {
    const PATH: &'static str = "/console/message";
    const SECTION: Section = Section::Topics;

    async fn view(self, visit: &Visit) -> Result<View> {
        let (Self { topic, partition, offset }, place) = (&self, self.place());
        let v1::LocatedMessage { record, groups, .. } = place.locate(&visit.client).await?;
        let mut record = record.unwrap_or_default();
        visit.client.decode(topic, Some(&mut record)).await;
        let command = Command::new("message where", &[topic]).number("partition", Some(*partition));
        let body = html! {
            p {
                "In " (Topic::link(visit, topic)) ", with the time " (time(record.timestamp_ms()))
                @if record.key.is_some() { " and the key " (records::key(&record)) } ". "
                a href=(Messages::address(topic)) { "All messages" }
            }
            h2 { "State in queues" }
            #queues data-live {
                @if groups.is_empty() { (empty("The topic has no queues.")) } @else { (queue_table(visit, place, groups)) }
            }
            h2 { "Value and headers" }
            (records::whole(place, &record))
            (command_line(&command.option("offset", &offset.to_string()).line()))
        };
        Ok(View::new(format!("Message {partition} / {offset}"), body))
    }
}

pub(super) fn queue_table(visit: &Visit, place: Place<'_>, groups: Vec<v1::LocatedStatus>) -> Markup {
    let rows = html! {
        @for located in groups {
            @let status = located.status.unwrap_or_default();
            @let role = visit.queue(place.topic, &located.group).map(|queue| queue.role).unwrap_or_default();
            tr.stacked {
                td { a href=(Queue::address(place.topic, &located.group)) { (located.name) } }
                td { (state(&status, role)) }
                td.wide { (attempts(&status)) }
                td.actions { (buttons(visit, place, &located.group, status.state(), true)) }
            }
        }
    };
    table("State in queues", &["Queue", "State", "Failed attempts", "Action"], rows)
}
