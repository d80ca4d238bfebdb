//! The first page: is all well, how much is going on, and what needs somebody.

use std::cmp::Reverse;

use highwater_notation::text::size;
use highwater_service::summary::Summary;
use maud::{Markup, html};
use serde::Deserialize;

use super::nodes::problems;
use super::{DeadLetters, Group, Queue, Topics};
use crate::console::chart::chart;
use crate::console::layout::Section;
use crate::console::page::{Page, View, Visit};
use crate::console::widgets::{counted, empty, figures, number};
use crate::problem::Result;

/// The most entries of each kind among the things that need somebody.
const ENTRIES_MAX: usize = 5;

#[derive(Deserialize)]
pub(crate) struct Overview {}

impl Page for Overview {
    const PATH: &'static str = "/console";
    const SECTION: Section = Section::Overview;
    const HAS_GROUPS: bool = true;

    async fn view(self, visit: &Visit) -> Result<View> {
        let (Summary { topics, queues, groups, .. }, rates) = (&visit.summary, &visit.client.context.rates);
        let health = problems(visit).await?;
        let needs = [
            (Section::Nodes, health.clone().unwrap_or_default()),
            (Section::Queues, paused(&visit.summary)),
            (Section::Dead, dead(&visit.summary)),
            (Section::Groups, abandoned(&visit.summary)),
        ];
        let body = html! {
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
                    ("Size", &size(topics.values().map(|topic| topic.size_bytes).sum())),
                    ("Open in queues", &number(queues.values().map(|queue| queue.open).sum())),
                    ("Consumer group lag", &number(groups.values().map(|group| group.lag()).sum())),
                ]))
                @if topics.is_empty() {
                    (empty(html! { "There are no topics yet. " a href=(Topics::PATH) { "Create the first one" } "." }))
                } @else {
                    .charts {
                        (chart("Published per second", &rates.sum(topics.keys().map(|topic| (topic.clone(), None)))))
                        @let counters = queues.keys().map(|(topic, group)| (topic.clone(), Some(group.clone())));
                        (chart("Acked in queues per second", &rates.sum(counters)))
                    }
                }
            }
        };
        Ok(View::new("Overview", body))
    }
}

fn paused(summary: &Summary) -> Vec<Markup> {
    let entries = summary.queues.iter().filter_map(|((topic, group), counts)| {
        let reason = counts.pause.as_ref()?;
        Some(html! {
            span.badge.warn { "Paused" }
            span {
                a href=(Queue::address(topic.as_str(), group)) { (group) " on " (topic) } " delivers nothing"
                @if !reason.is_empty() { ": " (reason) }
            }
        })
    });
    entries.collect()
}

fn dead(summary: &Summary) -> Vec<Markup> {
    let mut queues: Vec<_> = summary.queues.iter().filter(|(_, counts)| counts.dead > 0).collect();
    queues.sort_by_key(|(_, counts)| Reverse(counts.dead));
    let entries = queues.into_iter().map(|((topic, group), counts)| {
        let link = DeadLetters::address(topic.as_str(), group);
        html! {
            span.badge.warn { "Failed" }
            span { a href=(link) { (group) " on " (topic) } " has " (counted(counts.dead, "dead letter")) }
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
