//! The first page: is all well, how much is going on, and what needs somebody.

use std::cmp::Reverse;

use highwater_notation::text::size;
use highwater_proto::v1::QueueRole;
use highwater_service::summary::{GroupSummary, QueueSummary, Summary};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::{DeadLetters, Group, Queue, Topics};
use crate::chart::{backlog_chart, charts, rate_chart};
use crate::history::{Measure, lag_series};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::problems::{Cause, causes};
use crate::widgets::{counted, empty, figures, number, or_dash};

/// The most problems of the cluster that are shown, and the most entries of each other kind.
const CAUSES_MAX: usize = 3;
const ENTRIES_MAX: usize = 10;

/// The queues or groups that need somebody for the same reason, the most urgent first.
struct Kind {
    badge: Markup,
    /// The section that lists all of them.
    section: Section,
    entries: Vec<Markup>,
}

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
        let health = causes(visit).await?;
        let body = html! {
            #figures data-live {
                (figures(&[
                    ("Topics", &number(topics.len() as u64)),
                    ("Messages", &number(topics.values().map(|topic| topic.records).sum())),
                    ("Size", &size(topics.values().map(|topic| topic.disk_bytes).sum())),
                    ("Waiting in queues", &in_queues(|queue| queue.due() + queue.dead - queue.dead_letters())),
                    ("Delayed", &in_queues(|queue| queue.delayed)),
                    ("Workers", &or_dash(workers.map(number))),
                ]))
            }
            (visit.omissions())
            #attention data-live { (attention(&visit.summary, health.as_deref())) }
            #charts data-live {
                @if topics.is_empty() {
                    (empty(html! { "There are no topics yet. " a href=(Topics::PATH) { "Create the first one" } "." }))
                } @else {
                    (totals(visit))
                }
            }
        };
        Ok(View::new("Overview", body))
    }
}

/// `health` is `None` if the visitor may not see the problems of the cluster.
fn attention(summary: &Summary, health: Option<&[Cause]>) -> Markup {
    let kind = |tone: &str, word: &str, section, entries| Kind {
        badge: html! { span class={ "badge " (tone) } { (word) } },
        section,
        entries,
    };
    let kinds = [
        kind("bad", "Stuck", Section::Queues, stuck(summary)),
        kind("warn", "Backlog", Section::Queues, unattended(summary)),
        kind("warn", "Paused", Section::Queues, paused(summary)),
        kind("warn", "Failed", Section::Dead, dead(summary)),
        kind("", "Behind", Section::Groups, abandoned(summary)),
    ];
    let causes = health.unwrap_or_default();
    if causes.is_empty() && kinds.iter().all(|kind| kind.entries.is_empty()) {
        return html! {
            p.notice.good { @if health.is_some() { "All is well." } @else { "Nothing that you have access to needs attention." } }
        };
    }
    html! {
        h2 { "Needs attention" }
        ul.entries {
            @for cause in causes.iter().take(CAUSES_MAX) { li { (cause) } }
            @if causes.len() > CAUSES_MAX {
                li { a href=(Section::Nodes.path()) { (counted((causes.len() - CAUSES_MAX) as u64, "more problem")) " of the cluster" } }
            }
            @for kind in &kinds { (row(kind)) }
        }
    }
}

/// Shows the first entry of a kind, and the others folded.
fn row(Kind { badge, section, entries }: &Kind) -> Markup {
    let Some((first, others)) = entries.split_first() else { return html! {} };
    html! {
        li {
            (badge)
            div {
                (first)
                @if !others.is_empty() {
                    details {
                        summary { (number(others.len() as u64)) " more of this kind" }
                        ul {
                            @for entry in others.iter().take(ENTRIES_MAX) { li { (entry) } }
                            @if others.len() > ENTRIES_MAX { li { a href=(section.path()) { "Show all" } } }
                        }
                    }
                }
            }
        }
    }
}

fn totals(visit: &Visit) -> Markup {
    let Summary { topics, queues, groups, .. } = &visit.summary;
    let published: Vec<_> = topics.keys().map(|topic| (topic.clone(), Measure::Published)).collect();
    let acked: Vec<_> = queues.keys().map(|(topic, group)| (topic.clone(), Measure::Acked(group.clone()))).collect();
    // No worker is meant to drain a dead-letter queue, so its messages would spoil the forecast.
    let for_workers = || queues.iter().filter(|(_, queue)| queue.role != QueueRole::DeadLetters);
    let backlog: Vec<_> =
        for_workers().map(|((topic, group), _)| (topic.clone(), Measure::Backlog(group.clone()))).collect();
    let lag: Vec<_> = groups.iter().flat_map(|(group, counts)| lag_series(group, counts.lag_records.keys())).collect();
    let all = html! {
        (rate_chart(visit, "Published per second", &published))
        (rate_chart(visit, "Acked in queues per second", &acked))
        (backlog_chart(visit, "Backlog of queues", &backlog, for_workers().map(|(_, queue)| queue.backlog()).sum()))
        (backlog_chart(visit, "Lag of groups", &lag, groups.values().map(GroupSummary::lag).sum()))
    };
    charts(visit, all)
}

fn stuck(summary: &Summary) -> Vec<Markup> {
    let entries = summary.queues.values().filter(|queue| queue.stuck.is_some()).map(|queue| {
        let link = Queue::address(&queue.listing.topic, &queue.listing.group);
        html! { a href=(link) { (Queue::title(queue)) } ": " (queue.overview().attention) }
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
            a href=(Queue::address(topic.as_str(), group)) { (Queue::title(counts)) } " has no workers for "
            (counted(counts.unattended, "waiting message"))
        }
    });
    entries.collect()
}

fn paused(summary: &Summary) -> Vec<Markup> {
    let entries = summary.queues.iter().filter_map(|((topic, group), counts)| {
        let reason = counts.pause.as_ref()?;
        Some(html! {
            a href=(Queue::address(topic.as_str(), group)) { (Queue::title(counts)) } " is paused"
            @if !reason.is_empty() { ": " (reason) }
        })
    });
    entries.collect()
}

fn dead(summary: &Summary) -> Vec<Markup> {
    let mut queues: Vec<_> = summary.queues.iter().filter(|(_, counts)| counts.dead_letters() > 0).collect();
    queues.sort_by_key(|(_, counts)| Reverse(counts.dead_letters()));
    let entries = queues.into_iter().map(|((topic, group), counts)| {
        let link = DeadLetters::address(topic.as_str(), group);
        html! { a href=(link) { (Queue::title(counts)) } " has " (counted(counts.dead_letters(), "dead letter")) }
    });
    entries.collect()
}

fn abandoned(summary: &Summary) -> Vec<Markup> {
    let mut groups: Vec<_> =
        summary.groups.iter().filter(|(_, counts)| counts.members == 0 && counts.lag() > 0).collect();
    groups.sort_by_key(|(_, counts)| Reverse(counts.lag()));
    let entries = groups.into_iter().map(|(group, counts)| {
        let lag = counted(counts.lag(), "message");
        html! { a href=(Group::address(group)) { (group) } " has no members and " (lag) " to read" }
    });
    entries.collect()
}
