//! Draws where the messages of a topic come from, and where they go.

use std::collections::BTreeMap;

use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_service::summary::{GroupSummary, QueueKey, QueueSummary, TopicFlow};
use highwater_types::TopicName;
use highwater_web::problem::Result;
use maud::{Markup, html};

use crate::chart::rate_text;
use crate::history::Measure;
use crate::page::{Page, Visit};
use crate::pages::{Consumers, DeadLetters, Exchange, Group, Mirrors, Queue, Schedules, Webhook, Webhooks};
use crate::widgets::{address, counted, number, paged_by};

/// The most boxes in a column, and the most keys or dead-letter queues of one box.
const BOXES_MAX: usize = 12;
const ITEMS_MAX: usize = 3;

/// What reads the topic.
enum Reader<'a> {
    Queue(&'a QueueKey, &'a QueueSummary),
    Group(&'a str, &'a GroupSummary),
    Stream(&'a str),
}

struct Drawing<'a> {
    visit: &'a Visit,
    topic: &'a TopicName,
    flow: TopicFlow,
    webhooks: Vec<v1::Webhook>,
}

pub(super) async fn flow(visit: &Visit, topic: &TopicName) -> Result<Markup> {
    let request = v1::ListSchedulesRequest { topic: topic.to_string(), page: String::new() };
    let schedules = visit.client.list_schedules(request).await?;
    let flow = visit.client.topic_flow(topic.as_str()).await?;
    let drawing = Drawing { visit, topic, flow, webhooks: Webhooks::visible(visit).await? };
    let sources = drawing.sources(&schedules);
    let readers = drawing.readers();
    let (sources, more_sources) = paged_by(BOXES_MAX, visit, "sources", &sources);
    let (readers, more_readers) = paged_by(BOXES_MAX, visit, "readers", &readers);
    let records = visit.summary.topics.get(topic).map_or(0, |counts| counts.records);
    let published = visit.client.console.history.now(&(topic.clone(), Measure::Published));
    Ok(html! {
        .flow {
            ul.sources aria-label="Sources" { @for source in sources { li { (source) } } }
            .middle { (node("Topic", html! { b { (visit.topic_name(topic.as_str())) } }, html! { (per_second(published)) " · " (counted(records, "message")) })) }
            ul.readers aria-label="Readers" {
                @for reader in readers { li { (drawing.reader(reader)) } }
                @if readers.is_empty() { li { .node.muted { "No queue or consumer group reads it. Readers without a group are not shown." } } }
            }
        }
        (more_sources) (more_readers)
    })
}

fn node(kind: &str, name: Markup, figures: Markup) -> Markup {
    html! { .node { span.kind { (kind) } span { (name) } span.small { (figures) } } }
}

fn per_second(rate: f32) -> String {
    format!("{}/s", rate_text(rate))
}

impl Drawing<'_> {
    fn sources(&self, schedules: &v1::ListSchedulesResponse) -> Vec<Markup> {
        if let Some(mirror) = &self.flow.mirror {
            return vec![node(
                "Mirror",
                html! { a href=(Mirrors::PATH) { (mirror) } },
                html! { "copies it from another cluster" },
            )];
        }
        let mut sources = vec![node("Clients", html! { "Producers" }, html! { "that send to it by its name" })];
        let mut keys: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
        for binding in &self.flow.bindings {
            let of_exchange = keys.entry((&binding.vhost, &binding.source)).or_default();
            if !binding.routing_key.is_empty() {
                of_exchange.push(&binding.routing_key);
            }
        }
        for ((vhost, name), keys) in keys {
            let figures = html! {
                @for (place, key) in keys.iter().take(ITEMS_MAX).enumerate() { @if place > 0 { ", " } code { (key) } }
                @if keys.len() > ITEMS_MAX { " and " (counted((keys.len() - ITEMS_MAX) as u64, "more key")) }
            };
            sources.push(node(
                if vhost == SNS_VHOST { "SNS topic" } else { "Exchange" },
                Exchange::link(vhost, name),
                figures,
            ));
        }
        if !schedules.schedules.is_empty() {
            let count = counted(schedules.schedules.len() as u64, "schedule");
            let link = address(Schedules::PATH, &[("search", self.topic.as_str())]);
            let name = html! { a href=(link) { @if !schedules.next_page.is_empty() { "More than " } (count) } };
            sources.push(node("Schedules", name, html! {}));
        }
        for key in &self.flow.dying_queues {
            let Some(queue) = self.visit.summary.queues.get(key) else { continue };
            sources.push(node("Dead letters of", queue_link(queue), self.figures_of(key, queue)));
        }
        sources
    }

    fn readers(&self) -> Vec<Reader<'_>> {
        let summary = &self.visit.summary;
        let queues = summary.queues.iter().filter(|((topic, _), _)| topic == self.topic);
        let groups = summary.groups.iter().filter(|(_, group)| group.lag_records.contains_key(self.topic.as_str()));
        let queues = queues.map(|(key, queue)| Reader::Queue(key, queue));
        let groups = groups.map(|(name, group)| Reader::Group(name, group));
        self.flow.stream.as_deref().map(Reader::Stream).into_iter().chain(queues).chain(groups).collect()
    }

    fn reader(&self, reader: &Reader<'_>) -> Markup {
        match *reader {
            Reader::Queue(key, queue) => html! { (self.queue(key, queue)) (self.dead_letters(key, queue)) },
            Reader::Stream(name) => {
                let link = html! { a href=(address(Consumers::PATH, &[("search", name)])) { "Consumers of " (name) } };
                node("AMQP stream", link, html! { "each reads from its own offset" })
            }
            Reader::Group(name, group) => {
                let rate = self.visit.client.console.history.read_rate(self.topic, name);
                let lag = group.lag_records.get(self.topic.as_str()).copied().unwrap_or(0);
                let figures = html! { (per_second(rate)) " · " (number(lag)) " to read · " (counted(group.members.into(), "member")) };
                node("Consumer group", html! { a href=(Group::address(name)) { (name) } }, figures)
            }
        }
    }

    fn queue(&self, key: &QueueKey, queue: &QueueSummary) -> Markup {
        let is_its_worker = |webhook: &&v1::Webhook| webhook.topic == self.topic.as_str() && webhook.group == key.1;
        let (kind, link) = match self.webhooks.iter().find(is_its_worker) {
            Some(webhook) => ("Webhook", html! { a href=(Webhook::address(&webhook.name)) { (webhook.name) } }),
            None => ("Queue", html! { a href=(Queue::address(self.topic.as_str(), &key.1)) { (queue.listing.name) } }),
        };
        node(kind, html! { (link) (Queue::badges(queue)) }, self.figures_of(key, queue))
    }

    fn figures_of(&self, (topic, group): &QueueKey, queue: &QueueSummary) -> Markup {
        let acked = self.visit.client.console.history.now(&(topic.clone(), Measure::Acked(group.clone())));
        html! {
            (per_second(acked)) " · " (number(queue.due())) " waiting"
            @if queue.delayed > 0 { " · " (number(queue.delayed)) " delayed" }
            @if let Some(workers) = queue.workers() { " · " (counted(workers.into(), "worker")) }
        }
    }

    /// Shows the dead letters that stay in a queue, and the queues to which the others move.
    fn dead_letters(&self, (topic, group): &QueueKey, queue: &QueueSummary) -> Markup {
        let keys = self.flow.dead_letter_queues.get(group).map_or(&[][..], Vec::as_slice);
        let targets: Vec<_> = keys.iter().filter_map(|key| self.visit.summary.queues.get(key)).collect();
        if queue.dead == 0 && targets.is_empty() {
            return html! {};
        }
        html! {
            .node.dead {
                span.kind { "Dead letters" }
                @if queue.dead > 0 { a href=(DeadLetters::address(topic.as_str(), group)) { (number(queue.dead)) " in the queue" } }
                @for target in targets.iter().take(ITEMS_MAX) {
                    span { (queue_link(target)) " " span.small { (number(target.due())) " waiting" } }
                }
                @if targets.len() > ITEMS_MAX { span.small { "and " (counted((targets.len() - ITEMS_MAX) as u64, "more queue")) } }
            }
        }
    }
}

fn queue_link(queue: &QueueSummary) -> Markup {
    html! { a href=(Queue::address(&queue.listing.topic, &queue.listing.group)) { (Queue::title(queue)) } }
}
