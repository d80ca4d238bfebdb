//! The list of all queues, and the forms that create one.

use highwater_proto::v1::QueueRole;
use highwater_routing::topology::SNS_VHOST;
use highwater_service::default_queue_settings;
use highwater_service::summary::QueueSummary;
use highwater_types::TopicName;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::{DeadLetters, Queue, Topic, Topics};
use crate::action::folded_form;
use crate::actions::{CreateSqsQueue, DeclareQueue, SetQueue};
use crate::chart::{rate_text, rounded};
use crate::forecast::Forecast;
use crate::history::Measure;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::queue_settings::settings_fields;
use crate::widgets::{List, age, number, or_dash};

#[derive(Deserialize)]
pub(crate) struct Queues {}

impl Page for Queues {
    const PATH: &'static str = "/console/queues";
    const SECTION: Section = Section::Queues;
    const HAS_DELAYS: bool = true;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<(&TopicName, &QueueSummary, f32)> {
            name: "Queues",
            columns: &[
                ("Queue", None),
                ("Waiting", Some(|(_, counts, _)| waiting(counts))),
                ("Oldest", Some(|(_, counts, _)| counts.oldest_age_ms.unwrap_or(0))),
                ("Workers", Some(|(_, counts, _)| counts.workers().unwrap_or(0).into())),
                ("In progress", Some(|(_, counts, _)| counts.leased)),
                ("Delayed", Some(|(_, counts, _)| counts.delayed)),
                ("Dead", Some(|(_, counts, _)| counts.dead_letters())),
                ("Acked/s", Some(|(.., rate)| rounded(*rate * 10.0))),
                ("Drained in", None),
                ("Topic", None),
            ],
            text: |(topic, it, _)| format!("{} {topic} {} {}", it.listing.name, it.listing.vhost, it.listing.stream),
            when_empty: html! { "There are no queues yet. A queue shares the messages of a topic among workers." },
        };
        let history = &visit.client.console.history;
        let rate = |(topic, group): (_, _)| history.now(&(topic, Measure::Acked(group)));
        let queues = visit.summary.queues.iter().map(|(key, counts)| (&key.0, counts, rate(key.clone()))).collect();
        let rows = list.show(visit, queues, |(topic, counts, rate)| {
            let group = &counts.listing.group;
            let backlog = history.sum(&[((*topic).clone(), Measure::Backlog(group.clone()))]);
            // No worker is meant to drain a retry queue or a dead-letter queue.
            let forecast = (counts.role == QueueRole::Unspecified).then(|| Forecast::of(&backlog, counts.backlog()));
            html! {
                td.name { a href=(Queue::address(topic.as_str(), group)) { (counts.listing.name) } (Queue::badges(counts)) }
                td.number { (number(waiting(counts))) }
                td.number { (age(counts.oldest_age_ms)) }
                td.number { (or_dash(counts.workers())) }
                td.number { (number(counts.leased)) }
                td.number { (number(counts.delayed)) }
                td.number { (DeadLetters::link(topic.as_str(), group, counts.dead_letters())) }
                td.number { (rate_text(*rate)) }
                td.whole { (or_dash(forecast.map(Forecast::short))) }
                td { @if topic.as_str() == counts.listing.name.as_str() { "–" } @else { (Topic::link(visit, topic.as_str())) } }
            }
        });
        let body = html! {
            @if !visit.summary.topics.is_empty() { (create(visit)) }
            (create_declared(visit)) (visit.omissions()) (rows)
            @if visit.summary.topics.is_empty() { p { a href=(Topics::PATH) { "Create a topic" } " first, or a queue of AMQP or SQS." } }
        };
        Ok(View::new("Queues", body))
    }
}

/// What waits in a dead-letter queue counts as dead only.
fn waiting(queue: &QueueSummary) -> u64 {
    if queue.role == QueueRole::DeadLetters { 0 } else { queue.due() }
}

fn create_declared(visit: &Visit) -> Markup {
    let name = html! { label { "Name" input name="name" required maxlength="255" autocapitalize="none"; } };
    let amqp = html! {
        (name)
        label { "Virtual host" select name="vhost" {
            @for vhost in visit.client.virtual_hosts().iter().filter(|it| *it != SNS_VHOST) { option value=(vhost) { (vhost) } }
        } }
        label.grow { "Arguments, as JSON" input name="arguments" placeholder=r#"{"x-dead-letter-exchange": "failed"}"#; }
    };
    let sqs = html! {
        (name)
        label { "VisibilityTimeout" input name="visibility" type="number" min="0" placeholder="30"; }
        label { "Dead-letter queue" input name="target" autocapitalize="none"; }
        label { "maxReceiveCount" input name="receives" type="number" min="1"; }
    };
    html! {
        (folded_form::<DeclareQueue>(visit, "Create an AMQP queue", &[], amqp))
        (folded_form::<CreateSqsQueue>(visit, "Create an SQS queue", &[], sqs))
    }
}

fn create(visit: &Visit) -> Markup {
    let fields = html! {
        label { "Topic" select name="topic" { @for topic in visit.summary.topics.keys() { option { (topic) } } } }
        label { "Name" input name="group" required maxlength="249" autocapitalize="none"; }
        label { "Begin with" select name="from" {
            option value="start" { "the oldest message" }
            option value="end" { "new messages only" }
        } }
        (settings_fields(&default_queue_settings(), |option| ["lease", "max-attempts", "backoff", "order"].contains(&option)))
    };
    folded_form::<SetQueue>(visit, "Create a queue", &[], fields)
}
