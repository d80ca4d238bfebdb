//! The page of a queue group: its counts, its next messages and its settings.

use std::cmp::Reverse;

use highwater_proto::v1::{self, MessageState};
use highwater_routing::topology::QUEUE_GROUP;
use highwater_service::topics::check_name;
use highwater_types::{Operation, ResourceKind};
use maud::{Markup, html};
use serde::Deserialize;

use super::{DeadLetters, Message, Messages, Topic};
use crate::api::QueueCounts;
use crate::console::action::{folded_form, form};
use crate::console::actions::{DeleteQueue, Pause, PurgeQueue, SetQueue};
use crate::console::chart::{backlog_chart, chart};
use crate::console::history::Measure;
use crate::console::layout::Section;
use crate::console::page::{Page, View, Visit};
use crate::console::queue_settings::{settings_fields, settings_table};
use crate::console::records::{self, Place};
use crate::console::status::{attempts, buttons, state};
use crate::console::widgets::{address, age, counted, figures, number, or_dash, paged, table, time};
use crate::problem::Result;

/// The page shows so many messages of each kind. The oldest ones come from so many partitions.
const PEEKED_MESSAGES: u32 = 10;
const PEEKED_PARTITIONS: u32 = 5;

#[derive(Deserialize)]
pub(crate) struct Queue {
    topic: String,
    group: String,
}

impl Page for Queue {
    const PATH: &'static str = "/console/queue";
    const SECTION: Section = Section::Queues;

    async fn view(self, visit: &Visit) -> Result<View> {
        let Self { topic, group } = &self;
        let request = v1::DescribeQueueRequest { topic: topic.clone(), group: group.clone(), partition: None };
        let described = visit.client.describe_queue(request).await?;
        let (counts, settings, partitions) =
            (QueueCounts::of(&described), described.settings.unwrap_or_default(), &described.partitions);
        let (oldest, delayed) = match visit.offers(Operation::Read, ResourceKind::Topic, topic) {
            true => (self.oldest(visit, partitions).await?, self.delayed(visit, counts.delayed).await?),
            false => Default::default(),
        };
        let name = check_name(topic)?;
        let points =
            |measure: fn(String) -> Measure| visit.client.context.history.sum([(name.clone(), measure(group.clone()))]);
        let (may, fixed) = (|operation| visit.offers(operation, ResourceKind::Group, group), self.fields());
        let is_declared = visit.client.is_declared_queue(topic, group)?;
        let body = html! {
            p {
                "Works on " (Topic::link(topic)) ". " (rules(&settings, is_declared.then_some(group)))
            }
            .row {
                a.button href="#settings" { "Settings" }
                @if may(Operation::Delete) {
                    (form::<PurgeQueue>(visit, &fixed, html! { button { "Purge…" } }))
                    @if !is_declared { (form::<DeleteQueue>(visit, &fixed, html! { button { "Delete…" } })) }
                }
            }
            #pause data-live { (self.pause(visit, partitions)) }
            #state data-live {
                (warnings(partitions, &settings))
                (figures(&[
                    ("Waiting", &number(counts.due)),
                    ("Workers", &or_dash(counts.workers)),
                    ("In progress", &number(counts.leased)),
                    ("Delayed", &number(counts.delayed)),
                    ("Dead", &DeadLetters::link(topic, group, counts.dead)),
                    ("Acked", &number(counts.acked)),
                ]))
                .charts {
                    (backlog_chart("Backlog", &points(Measure::Backlog), counts.due + counts.leased))
                    (chart("Acked per second", &points(Measure::Acked)))
                }
            }
            #messages data-live { (self.messages(visit, "Oldest due messages", &oldest)) }
            #delayed data-live {
                (self.messages(visit, "Next delayed messages", &delayed))
                @if !delayed.is_empty() && counts.delayed > delayed.len() as u64 {
                    p.muted {
                        "And " (number(counts.delayed - delayed.len() as u64)) " more. To run or cancel one of them, "
                        a href=(Messages::address(topic)) { "search for it" } " and open it."
                    }
                }
            }
            h2 { "Partitions" }
            #partitions data-live { (partition_table(visit, partitions)) }
            h2 #settings { "Settings" }
            @if may(Operation::AlterConfigs) {
                (folded_form::<SetQueue>(visit, "Change the settings", &fixed, settings_fields(&settings, |_| true)))
            }
            (settings_table(&settings))
        };
        Ok(View::new(format!("Queue {group}"), body))
    }
}

impl Queue {
    pub(crate) fn address(topic: &str, group: &str) -> String {
        address(Self::PATH, &[("topic", topic), ("group", group)])
    }

    fn fields(&self) -> [(&str, &str); 2] {
        [("topic", &self.topic), ("group", &self.group)]
    }

    fn peek(&self, is_delayed: bool, messages_max: u32) -> v1::PeekQueueRequest {
        let (topic, group, delayed) = (self.topic.clone(), self.group.clone(), Some(is_delayed));
        v1::PeekQueueRequest { topic, group, messages_max, with_records: true, delayed, ..Default::default() }
    }

    async fn oldest(&self, visit: &Visit, partitions: &[v1::QueuePartition]) -> Result<Vec<v1::PeekedMessage>> {
        let mut open: Vec<_> = partitions.iter().filter(|partition| due(partition) + partition.leased > 0).collect();
        open.sort_by_key(|partition| Reverse((partition.leased > 0, partition.oldest_age_ms)));
        let chosen = u32::try_from(open.len()).unwrap_or(u32::MAX).clamp(1, PEEKED_PARTITIONS);
        let mut messages = Vec::new();
        for partition in open.into_iter().take(chosen as usize) {
            let request = v1::PeekQueueRequest {
                partition: Some(partition.partition),
                ..self.peek(false, PEEKED_MESSAGES / chosen)
            };
            messages.extend(visit.client.peek_queue(request).await?.messages);
        }
        // An older node does not tell delayed messages from others.
        messages.retain(|message| !is_delayed(message));
        messages.sort_by_key(|message| message.record.as_ref().map(v1::Record::timestamp_ms));
        Ok(messages)
    }

    async fn delayed(&self, visit: &Visit, count: u64) -> Result<Vec<v1::PeekedMessage>> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let messages = visit.client.peek_queue(self.peek(true, PEEKED_MESSAGES)).await?.messages;
        Ok(messages.into_iter().filter(is_delayed).collect())
    }

    fn pause(&self, visit: &Visit, partitions: &[v1::QueuePartition]) -> Markup {
        let pauses: Vec<_> = partitions.iter().filter_map(|partition| partition.pause.as_ref()).collect();
        let may_change = visit.offers(Operation::AlterConfigs, ResourceKind::Group, &self.group);
        let fixed = self.fields();
        html! {
            @if let Some(pause) = pauses.first() {
                .notice.warn {
                    p {
                        "Paused " @if pause.by() == v1::PausedBy::Breaker { "by the breaker" } @else { "manually" }
                        @if pauses.len() < partitions.len() { " in " (pauses.len()) " of " (partitions.len()) " partitions" }
                        " since " (time(pause.at_ms)) @if !pause.reason.is_empty() { ": " (pause.reason) }
                    }
                    @if may_change { (form::<Pause>(visit, &fixed, html! { button name="resume" value="true" { "Resume" } })) }
                }
            } @else if may_change {
                (folded_form::<Pause>(visit, "Pause the queue", &fixed, html! { label.grow { "Reason" input name="reason"; } }))
            }
        }
    }

    fn messages(&self, visit: &Visit, name: &str, messages: &[v1::PeekedMessage]) -> Markup {
        let rows = html! {
            @for message in messages {
                @let (status, record) = (message.status.clone().unwrap_or_default(), message.record.clone().unwrap_or_default());
                @let place = Place { topic: &self.topic, partition: message.partition, offset: message.offset };
                tr.stacked {
                    td.whole { (Message::link(place)) }
                    td.wide { (state(&status)) (attempts(&status)) }
                    td { (records::key(&record)) }
                    td.content { (records::content(place, &record)) }
                    td.actions { (buttons(visit, place, &self.group, status.state(), false)) }
                }
            }
        };
        html! {
            @if !messages.is_empty() { h2 { (name) } (table(name, &["Partition / offset", "State", "Key", "Value", "Action"], rows)) }
        }
    }
}

fn is_delayed(message: &v1::PeekedMessage) -> bool {
    message.status.as_ref().is_some_and(|status| status.state() == MessageState::Delayed)
}

const fn due(partition: &v1::QueuePartition) -> u64 {
    partition.waiting.saturating_sub(partition.delayed)
}

/// Says why messages are not delivered, or never were.
fn warnings(partitions: &[v1::QueuePartition], settings: &v1::QueueSettings) -> Markup {
    let unattended: u64 = partitions.iter().filter(|partition| partition.connected_workers == Some(0)).map(due).sum();
    let trimmed: u64 = partitions.iter().map(|partition| partition.trimmed).sum();
    html! {
        @if trimmed > 0 {
            p.notice.warn { "Messages were deleted from the topic before this queue had finished them: " (number(trimmed)) " so far." }
        }
        @if unattended > 0 { p.notice.warn { "No worker is connected for " (counted(unattended, "waiting message")) "." } }
        @if partitions.iter().any(|partition| partition.dead >= settings.dead_max().into()) {
            p.notice.bad { "A partition delivers nothing, because it has reached its limit of dead letters. Redrive or drop them." }
        }
    }
}

fn partition_table(visit: &Visit, partitions: &[v1::QueuePartition]) -> Markup {
    let (shown, links) = paged(visit, "page", partitions);
    let headings = [
        "Partition",
        "#Ready",
        "#Blocked by key",
        "#In back-off",
        "#Workers",
        "#In progress",
        "#Delayed",
        "#Dead",
        "#Oldest",
    ];
    let rows = html! {
        @for it in shown {
            tr {
                td.whole { (it.partition) @if it.is_full { " " span.badge.warn { "window full" } } }
                @for count in [it.ready + it.unseen, it.blocked, it.resting] { td.number { (number(count)) } }
                td.number { (or_dash(it.connected_workers)) }
                @for count in [it.leased, it.delayed, it.dead] { td.number { (number(count)) } }
                td.number { (age(it.oldest_age_ms)) }
            }
        }
    };
    html! { (table("Partitions", &headings, rows)) (links) }
}

/// Says when a lease ends and when a message is dead. `declared` is the group if it belongs to a queue of AMQP or SQS.
fn rules(settings: &v1::QueueSettings, declared: Option<&str>) -> Markup {
    let attempts = counted(settings.attempts_max().into(), "failed attempt");
    html! {
        @match declared {
            Some(QUEUE_GROUP) => {
                "An AMQP consumer keeps a message for as long as its channel is open. Its requeues count towards the limit of "
                (attempts) " only with x-delivery-limit, or once max-attempts or backoff has been set."
            }
            Some(_) => { "The visibility timeout is " (age(settings.lease_ms)) ". Only a redrive policy limits the receives." }
            None => { "A lease lasts " (age(settings.lease_ms)) ", and a message is dead after " (attempts) "." }
        }
    }
}
