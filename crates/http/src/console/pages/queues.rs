//! The list of queue groups, and the page of one.

use highwater_notation::text::rounded_duration;
use highwater_proto::v1::{self, MessageState};
use highwater_service::summary::QueueSummary;
use highwater_service::topics::check_name;
use highwater_types::TopicName;
use highwater_types::{Operation, ResourceKind};
use maud::{Markup, html};
use serde::Deserialize;

use super::{DeadLetters, Topic};
use crate::api::QueueCounts;
use crate::console::action::{folded_form, form};
use crate::console::actions::Pause;
use crate::console::chart::{chart, rate_text, rounded};
use crate::console::layout::Section;
use crate::console::page::{Page, View, Visit};
use crate::console::records;
use crate::console::widgets::{List, address, age, counted, figures, number, paged, table, time};
use crate::problem::Result;

/// The page shows so many messages, of so many partitions.
const PEEKED_MESSAGES: u32 = 20;
const PEEKED_PARTITIONS: u32 = 5;

#[derive(Deserialize)]
pub(crate) struct Queues {}

impl Page for Queues {
    const PATH: &'static str = "/console/queues";
    const SECTION: Section = Section::Queues;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<(&(TopicName, String), &QueueSummary, f32)> {
            name: "Queues",
            columns: &[
                ("Queue", None),
                ("Topic", None),
                ("Open", Some(|(_, counts, _)| counts.open)),
                ("Dead", Some(|(_, counts, _)| counts.dead)),
                ("Acked per second", Some(|(.., rate)| rounded(*rate * 10.0))),
            ],
            text: |((topic, group), ..)| format!("{group} {topic}"),
            when_empty: html! {
                "There are no queues yet. One appears with its first worker or job, or by "
                code { "highwater queue set TOPIC --group NAME" }
            },
        };
        let rate = |(topic, group): (_, _)| visit.client.context.rates.now(&(topic, Some(group)));
        let queues = visit.summary.queues.iter().map(|(name, counts)| (name, counts, rate(name.clone()))).collect();
        let body = list.show(visit, queues, |((topic, group), counts, rate)| {
            html! {
                td {
                    a href=(Queue::address(topic.as_str(), group)) { (group) }
                    @if counts.pause.is_some() { " " span.badge.warn { "paused" } }
                }
                td { (Topic::link(topic.as_str())) }
                td.number { (number(counts.open)) }
                td.number { (dead_link(topic.as_str(), group, counts.dead)) }
                td.number { (rate_text(*rate)) }
            }
        });
        Ok(View::new("Queues", body))
    }
}

fn dead_link(topic: &str, group: &str, dead: u64) -> Markup {
    html! { @if dead == 0 { "0" } @else { a href=(DeadLetters::address(topic, group)) { (number(dead)) } } }
}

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
        let v1::DescribeQueueResponse { settings, partitions, .. } = visit.client.describe_queue(request).await?;
        let (counts, settings, oldest) =
            (QueueCounts::of(&partitions), settings.unwrap_or_default(), self.oldest(visit, &partitions).await?);
        let rates = visit.client.context.rates.sum([(check_name(topic)?, Some(group.clone()))]);
        let body = html! {
            p {
                "Works on " (Topic::link(topic)) ". A lease lasts " (age(settings.lease_ms)) ", and a message is dead after "
                (counted(settings.attempts_max().into(), "failed attempt")) "."
            }
            #pause data-live { (self.pause(visit, partitions.iter().find_map(|partition| partition.pause.as_ref()))) }
            #state data-live {
                @if partitions.iter().any(|partition| partition.dead >= settings.dead_max().into()) {
                    p.notice.bad { "A partition delivers nothing, because it has reached its limit of dead letters. Redrive or \
                         drop them." }
                }
                (figures(&[
                    ("Waiting", &number(counts.waiting)),
                    ("With workers", &number(counts.leased)),
                    ("Oldest", &age(counts.oldest_age_ms)),
                    ("Dead", &dead_link(topic, group, counts.dead)),
                    ("Acked", &number(counts.acked)),
                ]))
                (chart("Acked per second", &rates))
            }
            #messages data-live { @if !oldest.is_empty() { h2 { "Oldest open messages" } (message_table(&oldest)) } }
            h2 { "Partitions" }
            #partitions data-live { (partition_table(visit, &partitions)) }
        };
        Ok(View::new(format!("Queue {group}"), body))
    }
}

impl Queue {
    pub(crate) fn address(topic: &str, group: &str) -> String {
        address(Self::PATH, &[("topic", topic), ("group", group)])
    }

    async fn oldest(&self, visit: &Visit, partitions: &[v1::QueuePartition]) -> Result<Vec<v1::PeekedMessage>> {
        let may_read = visit.offers(Operation::Read, ResourceKind::Topic, &self.topic);
        let mut open: Vec<_> =
            partitions.iter().filter(|partition| may_read && partition.oldest_offset.is_some()).collect();
        open.sort_by_key(|partition| std::cmp::Reverse((partition.leased > 0, partition.oldest_age_ms)));
        let chosen = u32::try_from(open.len()).unwrap_or(u32::MAX).clamp(1, PEEKED_PARTITIONS);
        let mut messages = Vec::new();
        for partition in open.into_iter().take(chosen as usize) {
            let request = v1::PeekQueueRequest {
                topic: self.topic.clone(),
                group: self.group.clone(),
                partition: Some(partition.partition),
                from: partition.oldest_offset,
                messages_max: PEEKED_MESSAGES / chosen,
                with_records: true,
            };
            messages.extend(visit.client.peek_queue(request).await?.messages);
        }
        messages.sort_by_key(|message| message.record.as_ref().map(v1::Record::timestamp_ms));
        Ok(messages)
    }

    fn pause(&self, visit: &Visit, pause: Option<&v1::QueuePause>) -> Markup {
        let may_change = visit.offers(Operation::AlterConfigs, ResourceKind::Group, &self.group);
        let fixed = [("topic", self.topic.as_str()), ("group", &self.group)];
        html! {
            @if let Some(pause) = pause {
                .notice.warn {
                    p {
                        "Paused " @if pause.by() == v1::PausedBy::Breaker { "by the breaker" } @else { "manually" }
                        " since " (time(pause.at_ms)) @if !pause.reason.is_empty() { ": " (pause.reason) }
                    }
                    @if may_change { (form::<Pause>(visit, &fixed, html! { button name="resume" value="true" { "Resume" } })) }
                }
            } @else if may_change {
                (folded_form::<Pause>(visit, "Pause the queue", &fixed, html! { label.grow { "Reason" input name="reason"; } }))
            }
        }
    }
}

fn message_table(messages: &[v1::PeekedMessage]) -> Markup {
    let rows = html! {
        @for message in messages {
            @let (status, record) = (message.status.clone().unwrap_or_default(), message.record.clone().unwrap_or_default());
            tr.stacked {
                td.whole { (message.partition) " / " (message.offset) }
                td.wide {
                    @match status.state() {
                        MessageState::Leased => { "with " b { (status.worker) } " for " (rounded_duration(status.held_ms)) }
                        MessageState::Resting => { "retry in " (rounded_duration(status.left_ms)) }
                        MessageState::Delayed => { "delayed until " (time(status.deliver_at_ms)) }
                        MessageState::WaitsForKey => "waits for an earlier message",
                        MessageState::Settling | MessageState::Done | MessageState::Dead => "just settled",
                        MessageState::Ready | MessageState::Unseen | MessageState::Unspecified => "waits for a worker",
                    }
                    @if let Some(last) = status.journal.last() { .muted { "Attempt " (last.number) ": " (last.reason) } }
                }
                td { (records::key(&record)) }
                td.content { (records::content(&record)) }
            }
        }
    };
    table("Oldest open messages", &["Partition / offset", "State", "Key", "Value"], rows)
}

fn partition_table(visit: &Visit, partitions: &[v1::QueuePartition]) -> Markup {
    let (shown, links) = paged(visit, "page", partitions);
    let headings =
        ["Partition", "#Ready", "#Blocked by key", "#Delayed", "#In back-off", "#With workers", "#Dead", "#Oldest"];
    let rows = html! {
        @for it in shown {
            tr {
                td { (it.partition) @if it.is_full { " " span.badge.warn { "window full" } } }
                @for count in [it.ready + it.unseen, it.blocked, it.delayed, it.resting, it.leased, it.dead] {
                    td.number { (number(count)) }
                }
                td.number { (age(it.oldest_age_ms)) }
            }
        }
    };
    html! { (table("Partitions", &headings, rows)) (links) }
}
