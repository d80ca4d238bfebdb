//! The first page: is all well, how much is going on, and what needs somebody.

use std::cmp::Reverse;

use highwater_notation::text::size;
use highwater_proto::v1::QueueRole;
use highwater_service::queues::is_declared_kind;
use highwater_service::summary::{GroupSummary, QueueSummary, Summary};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::nodes::problems;
use super::{DeadLetters, Group, Queue, Topics};
use crate::chart::{backlog_chart, chart};
use crate::history::{Measure, lag_series};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{counted, empty, figures, number, or_dash};

/// The most entries of each kind among the things that need somebody.
const ENTRIES_MAX: usize = 5;

#[derive(Deserialize)]
pub(crate) struct Overview {}

impl Page for Overview {
    const PATH: &'static str = "/console";
    const SECTION: Section = Section::Overview;
    const HAS_GROUPS: bool = true;
    const HAS_DELAYS: bool = true;

    async fn view(self, visit: &Visit) -> Result<View> {
        let Summary { topics, queues, .. } = &visit.summary;
        let in_queues = |count: fn(&QueueSummary) -> u64| number(queues.values().map(count).sum());
        let workers = queues.values().map(|queue| queue.workers().map(u64::from)).sum::<Option<u64>>();
        let health = problems(visit).await?;
        let needs = [
            (Section::Nodes, health.clone().unwrap_or_default()),
            (Section::Queues, stuck(&visit.summary)),
            (Section::Queues, unattended(&visit.summary)),
            (Section::Queues, paused(&visit.summary)),
            (Section::Dead, dead(&visit.summary)),
            (Section::Groups, abandoned(&visit.summary)),
        ];
        let body = html! {
            (visit.omissions())
            #overview data-live {
                @if needs.iter().all(|(_, entries)| entries.is_empty()) {
                    p.notice.good { @if health.is_some() { "All is well." } @else { "Nothing that you have access to needs attention." } }
                } @else {
                    h2 { "Needs attention" }
                    ul.entries {
                        @for (section, entries) in &needs {
                            @for entry in entries.iter().take(ENTRIES_MAX) { li { (entry) } }
                            @if entries.len() > ENTRIES_MAX {
                                li { a href=(section.path()) { (entries.len() - ENTRIES_MAX) " more of this kind" } }
                            }
                        }
                    }
                }
                (figures(&[
                    ("Topics", &number(topics.len() as u64)),
                    ("Messages", &number(topics.values().map(|topic| topic.records).sum())),
                    ("Size", &size(topics.values().map(|topic| topic.disk_bytes).sum())),
                    ("Waiting in queues", &in_queues(|queue| queue.due() + queue.dead - queue.dead_letters())),
                    ("Delayed", &in_queues(|queue| queue.delayed)),
                    ("Workers", &or_dash(workers.map(number))),
                ]))
                @if topics.is_empty() {
                    (empty(html! { "There are no topics yet. " a href=(Topics::PATH) { "Create the first one" } "." }))
                } @else {
                    (charts(visit))
                }
            }
        };
        Ok(View::new("Overview", body))
    }
}

fn charts(visit: &Visit) -> Markup {
    let (Summary { topics, queues, groups, .. }, history) = (&visit.summary, &visit.client.console.history);
    let acked = history.sum(queues.keys().map(|(topic, group)| (topic.clone(), Measure::Acked(group.clone()))));
    // No worker is meant to drain a dead-letter queue, so its messages would spoil the forecast.
    let for_workers = || queues.iter().filter(|(_, queue)| queue.role != QueueRole::DeadLetters);
    let backlog =
        history.sum(for_workers().map(|((topic, group), _)| (topic.clone(), Measure::Backlog(group.clone()))));
    let lag = history.sum(groups.iter().flat_map(|(group, counts)| lag_series(group, counts.lag_records.keys())));
    html! {
        .charts {
            (chart("Published per second", &history.sum(topics.keys().map(|topic| (topic.clone(), Measure::Published)))))
            (chart("Acked in queues per second", &acked))
            (backlog_chart("Backlog of queues", &backlog, for_workers().map(|(_, queue)| queue.backlog()).sum()))
            (backlog_chart("Lag of groups", &lag, groups.values().map(GroupSummary::lag).sum()))
        }
    }
}

/// Returns the name of a queue, with its topic unless the name tells that.
fn title(queue: &QueueSummary) -> Markup {
    let listing = &queue.listing;
    let topic = if listing.stream.is_empty() { &listing.topic } else { &listing.stream };
    html! { (listing.name) @if !is_declared_kind(&listing.kind) { " on " (topic) } }
}

fn stuck(summary: &Summary) -> Vec<Markup> {
    let entries = summary.queues.values().filter(|queue| queue.stuck.is_some()).map(|queue| {
        let link = Queue::address(&queue.listing.topic, &queue.listing.group);
        html! { span.badge.bad { "Stuck" } span { a href=(link) { (title(queue)) } ": " (queue.overview().attention) } }
    });
    entries.collect()
}

/// Lists the queues whose messages no worker takes. A paused queue has an entry of its own.
fn unattended(summary: &Summary) -> Vec<Markup> {
    let mut queues: Vec<_> =
        summary.queues.iter().filter(|(_, counts)| counts.unattended > 0 && counts.pause.is_none()).collect();
    queues.sort_by_key(|(_, counts)| Reverse(counts.unattended));
    let entries = queues.into_iter().map(|((topic, group), counts)| {
        html! {
            span.badge.warn { "Backlog" }
            span {
                a href=(Queue::address(topic.as_str(), group)) { (title(counts)) } " has no workers for "
                (counted(counts.unattended, "waiting message"))
            }
        }
    });
    entries.collect()
}

fn paused(summary: &Summary) -> Vec<Markup> {
    let entries = summary.queues.iter().filter_map(|((topic, group), counts)| {
        let reason = counts.pause.as_ref()?;
        Some(html! {
            span.badge.warn { "Paused" }
            span {
                a href=(Queue::address(topic.as_str(), group)) { (title(counts)) } " is paused"
                @if !reason.is_empty() { ": " (reason) }
            }
        })
    });
    entries.collect()
}

fn dead(summary: &Summary) -> Vec<Markup> {
    let mut queues: Vec<_> = summary.queues.iter().filter(|(_, counts)| counts.dead_letters() > 0).collect();
    queues.sort_by_key(|(_, counts)| Reverse(counts.dead_letters()));
    let entries = queues.into_iter().map(|((topic, group), counts)| {
        let link = DeadLetters::address(topic.as_str(), group);
        html! {
            span.badge.warn { "Failed" }
            span { a href=(link) { (title(counts)) } " has " (counted(counts.dead_letters(), "dead letter")) }
        }
    });
    entries.collect()
}

fn abandoned(summary: &Summary) -> Vec<Markup> {
    let mut groups: Vec<_> =
        summary.groups.iter().filter(|(_, counts)| counts.members == 0 && counts.lag() > 0).collect();
    groups.sort_by_key(|(_, counts)| Reverse(counts.lag()));
    let entries = groups.into_iter().map(|(group, counts)| {
        let lag = counted(counts.lag(), "message");
        html! {
            span.badge { "Behind" }
            span { a href=(Group::address(group)) { (group) } " has no members and " (lag) " to read" }
        }
    });
    entries.collect()
}
