//! The list of consumer groups, and the page of one.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use highwater_proto::v1;
use highwater_service::summary::GroupSummary;
use highwater_types::{Operation, ResourceKind};
use highwater_web::groups::state_name;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::Topic;
use crate::action::{folded_form, form};
use crate::actions::{DeleteGroup, Seek};
use crate::chart::{backlog_chart, charts};
use crate::forecast::Forecast;
use crate::history::lag_series;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address, age, figures, number, or_dash, paged, table, time};

/// The most topics that the list names for a group.
const TOPICS_MAX: usize = 3;

#[derive(Deserialize)]
pub(crate) struct Groups {}

impl Page for Groups {
    const PATH: &'static str = "/console/groups";
    const SECTION: Section = Section::Groups;
    const HAS_GROUPS: bool = true;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<(&String, &GroupSummary)> {
            name: "Consumer groups",
            columns: &[
                ("Group", None),
                ("Lag", Some(|(_, counts)| counts.lag())),
                ("Members", Some(|(_, counts)| counts.members.into())),
                ("Topics", None),
                ("Drained in", None),
            ],
            text: |(name, _)| (*name).clone(),
            when_empty: html! {
                "There are no consumer groups yet. One appears with its first reader: "
                code { "highwater consume TOPIC --group NAME" }
            },
        };
        let mut groups: Vec<_> = visit.summary.groups.iter().collect();
        groups.sort_by_key(|(_, counts)| Reverse(counts.lag()));
        let body = list.show(visit, groups, |(name, counts)| {
            let lag = visit.client.console.history.sum(&lag_series(name, counts.lag_records.keys()));
            html! {
                td { a href=(Group::address(name)) { (name) } }
                td.number { (number(counts.lag())) }
                td.number { (counts.members) }
                td {
                    @for topic in counts.lag_records.keys().take(TOPICS_MAX) { (Topic::link(visit, topic)) " " }
                    @if counts.lag_records.len() > TOPICS_MAX { "and " (counts.lag_records.len() - TOPICS_MAX) " more" }
                }
                td.whole { (Forecast::of(&lag, counts.lag()).short()) }
            }
        });
        Ok(View::new("Consumer groups", body))
    }
}

#[derive(Deserialize)]
pub(crate) struct Group {
    group: String,
}

impl Group {
    pub(crate) fn address(group: &str) -> String {
        address(Self::PATH, &[("group", group)])
    }
}

impl Page for Group {
    const PATH: &'static str = "/console/group";
    const SECTION: Section = Section::Groups;

    async fn view(self, visit: &Visit) -> Result<View> {
        let request = v1::DescribeGroupRequest { group: self.group.clone() };
        let mut group = visit.client.describe_group(request).await?.group.unwrap_or_default();
        group.offsets.sort_by_key(|offset| Reverse(offset.lag_records));
        let topics: BTreeSet<_> = group.offsets.iter().map(|offset| &offset.topic).collect();
        let lag = group.offsets.iter().map(|offset| offset.lag_records).sum::<Option<u64>>();
        let series = lag_series(&self.group, topics.iter().copied());
        let body = html! {
            @if visit.offers(Operation::Delete, ResourceKind::Group, &self.group) {
                .row { (form::<DeleteGroup>(visit, &[("group", &self.group)], html! { button { "Delete…" } })) }
            }
            @if !topics.is_empty() && visit.offers(Operation::Read, ResourceKind::Group, &self.group) {
                (folded_form::<Seek>(visit, "Move the group…", &[("group", &self.group)], html! {
                    label { "Topic" select name="topic" { @for topic in topics { option { (topic) } } } }
                    label { "Partition" input name="partition" type="number" min="0" placeholder="all"; }
                    label.grow {
                        "To an offset or a time"
                        input name="to" required placeholder="start, end, 1500, -15m, 2026-01-31T08:00:00Z";
                    }
                    @if !group.members.is_empty() {
                        label.check { input type="checkbox" name="force" value="true" required; "Interrupt its members" }
                    }
                }))
            }
            #state data-live {
                (figures(&[
                    ("Lag in messages", &or_dash(lag.map(number))),
                    ("Lag in time", &age(group.offsets.iter().filter_map(|offset| offset.lag_ms).max())),
                    ("Members", &group.members.len()),
                    ("State", &state_name(group.state())),
                ]))
                @if let Some(lag) = lag { (charts(visit, backlog_chart(visit, "Lag", &series, lag))) }
                h2 { "Partitions" }
                (partitions(visit, &group))
                @if !group.members.is_empty() { h2 { "Members" } (members(visit, &group.members)) }
            }
        };
        Ok(View::new(format!("Group {}", self.group), body))
    }
}

fn partitions(visit: &Visit, group: &v1::GroupDescription) -> Markup {
    let (shown, links) = paged(visit, "page", &group.offsets);
    let rows = html! {
        @for offset in shown {
            tr {
                td { (Topic::link(visit, &offset.topic)) " / " (offset.partition) }
                td.number { (or_dash(offset.lag_records.map(number))) }
                td.number { (age(offset.lag_ms)) }
                td.number { (or_dash(offset.offset)) }
                td { (or_dash(offset.committed_at_ms.map(time))) }
                td.wide { (or_dash(Some(&offset.member_id).filter(|member| !member.is_empty()))) }
            }
        }
    };
    html! { (table("Partitions", &["Partition", "#Lag", "#In time", "#Offset", "Committed", "Assigned to"], rows)) (links) }
}

fn members(visit: &Visit, members: &[v1::GroupMember]) -> Markup {
    let (shown, links) = paged(visit, "members", members);
    let rows = html! {
        @for member in shown {
            tr {
                td.wide { (member.member_id) }
                td { (member.client_id) }
                td.whole { (member.host) }
                td.number { (member.partitions.len()) }
            }
        }
    };
    html! { (table("Members", &["Member", "Client", "Host", "#Partitions"], rows)) (links) }
}
