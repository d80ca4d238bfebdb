//! The list of queue groups.

use highwater_service::default_queue_settings;
use highwater_service::summary::QueueSummary;
use highwater_types::TopicName;
use maud::{Markup, html};
use serde::Deserialize;

use super::{DeadLetters, Queue, Topic, Topics};
use crate::console::action::folded_form;
use crate::console::actions::SetQueue;
use crate::console::chart::{rate_text, rounded};
use crate::console::forecast::Forecast;
use crate::console::history::Measure;
use crate::console::layout::Section;
use crate::console::page::{Page, View, Visit};
use crate::console::queue_settings::settings_fields;
use crate::console::widgets::{List, number, or_dash};
use crate::problem::Result;

#[derive(Deserialize)]
pub(crate) struct Queues {}

impl Page for Queues {
    const PATH: &'static str = "/console/queues";
    const SECTION: Section = Section::Queues;
    const HAS_DELAYS: bool = true;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<(&(TopicName, String), &QueueSummary, f32)> {
            name: "Queues",
            columns: &[
                ("Queue", None),
                ("Waiting", Some(|(_, counts, _)| counts.due())),
                ("Workers", Some(|(_, counts, _)| counts.workers().unwrap_or(0).into())),
                ("In progress", Some(|(_, counts, _)| counts.leased)),
                ("Delayed", Some(|(_, counts, _)| counts.delayed)),
                ("Dead", Some(|(_, counts, _)| counts.dead)),
                ("Acked per second", Some(|(.., rate)| rounded(*rate * 10.0))),
                ("Drained in", None),
                ("Topic", None),
            ],
            text: |((topic, group), ..)| format!("{group} {topic}"),
            when_empty: html! {
                "There are no queues yet. A queue shares the messages of a topic among workers."
                @if visit.summary.topics.is_empty() { " " a href=(Topics::PATH) { "Create a topic" } " first." }
            },
        };
        let history = &visit.client.context.history;
        let rate = |(topic, group): (_, _)| history.now(&(topic, Measure::Acked(group)));
        let queues = visit.summary.queues.iter().map(|(name, counts)| (name, counts, rate(name.clone()))).collect();
        let rows = list.show(visit, queues, |((topic, group), counts, rate)| {
            let backlog = history.sum([(topic.clone(), Measure::Backlog(group.clone()))]);
            html! {
                td {
                    a href=(Queue::address(topic.as_str(), group)) { (group) }
                    @if counts.pause.is_some() { " " span.badge.warn { "paused" } }
                    @else if counts.unattended > 0 { " " span.badge.warn { "no workers" } }
                }
                td.number { (number(counts.due())) }
                td.number { (or_dash(counts.workers())) }
                td.number { (number(counts.leased)) }
                td.number { (number(counts.delayed)) }
                td.number { (DeadLetters::link(topic.as_str(), group, counts.dead)) }
                td.number { (rate_text(*rate)) }
                td.whole { (Forecast::of(&backlog, counts.backlog()).short()) }
                td { (Topic::link(topic.as_str())) }
            }
        });
        Ok(View::new("Queues", html! { @if !visit.summary.topics.is_empty() { (create(visit)) } (rows) }))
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
