//! The section for AMQP: its virtual hosts and named queues, and what all its pages share.

mod connections;
mod exchanges;

use std::collections::BTreeMap;

use highwater_proto::v1;
use highwater_service::queues::is_declared_kind;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

pub(crate) use self::connections::{Connections, Consumers};
pub(crate) use self::exchanges::{Bindings, Exchange, Exchanges};
use super::{Queue, Topic};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address, number, or_dash};

const PAGES: [(&str, &str); 6] = [
    ("Named queues", NamedQueues::PATH),
    ("Exchanges", Exchanges::PATH),
    ("Bindings", Bindings::PATH),
    ("Connections", Connections::PATH),
    ("Consumers", Consumers::PATH),
    ("Virtual hosts", VirtualHosts::PATH),
];

/// Returns one of the section's lists, below the links to the others.
fn in_section(current: &str, list: Markup) -> View {
    let body = html! {
        nav.tabs aria-label="AMQP" {
            @for (name, path) in PAGES { a href=(path) aria-current=[(path == current).then_some("page")] { (name) } }
        }
        (list)
    };
    View::new(PAGES.iter().find(|(_, path)| *path == current).map_or("AMQP", |(name, _)| name), body)
}

/// Shows the flags that are set, and the arguments.
fn features(flags: &[(&str, bool)], arguments: &str) -> Markup {
    html! {
        @for (name, is_set) in flags { @if *is_set { span.badge { (name) } " " } }
        @if !matches!(arguments, "" | "{}") { code { (arguments) } }
    }
}

/// Shows the policies that govern a queue, and their settings.
fn policies(queue: &v1::NamedQueue) -> Markup {
    html! {
        @for name in queue.policy.iter().chain(&queue.operator_policy) { " " span.badge { "policy " (name) } }
        " " (features(&[], &queue.policy_definition))
    }
}

/// Shows where the messages of a queue are.
fn home(visit: &Visit, queue: &v1::NamedQueue) -> Markup {
    html! { @if let Some(topic) = &queue.topic { (Topic::link(visit, topic)) } @else { span.muted { "memory of node " (queue.node()) } } }
}

#[derive(Deserialize)]
pub(crate) struct NamedQueues {}

impl NamedQueues {
    /// Links to the page of a queue. A queue in memory has none, so its link leads to this list.
    pub(super) fn link(visit: &Visit, vhost: &str, name: &str) -> Markup {
        let mut queues = visit.summary.queues.values().map(|queue| &queue.listing);
        let link = match queues.find(|queue| queue.vhost == vhost && queue.name == name) {
            Some(queue) => Queue::address(&queue.topic, &queue.group),
            None => address(Self::PATH, &[("search", name)]),
        };
        html! { a href=(link) { (name) } }
    }
}

impl Page for NamedQueues {
    const PATH: &'static str = "/console/amqp/queues";
    const SECTION: Section = Section::Amqp;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<v1::NamedQueue> {
            name: "Named queues",
            columns: &[
                ("Queue", None),
                ("Virtual host", None),
                ("Ready", Some(|queue| queue.counts.unwrap_or_default().ready)),
                ("Unacked", Some(|queue| queue.counts.unwrap_or_default().unacked)),
                ("Consumers", Some(|queue| queue.counts.unwrap_or_default().consumers.into())),
                ("Topic", None),
                ("Features", None),
            ],
            text: |queue| format!("{} {}", queue.name, queue.vhost),
            when_empty: html! { "There are no named queues yet. AMQP's clients declare them." },
        };
        let request = v1::ListNamedQueuesRequest { with_counts: true, ..Default::default() };
        let queues = visit.client.list_named_queues(request).await?.queues;
        let listings = visit.summary.queues.values().map(|summary| &summary.listing);
        let declared: BTreeMap<_, _> = listings
            .filter(|listing| is_declared_kind(&listing.kind))
            .map(|listing| ((listing.topic.as_str(), listing.name.as_str()), listing))
            .collect();
        let rows = list.show(visit, queues, |queue| {
            let flags =
                [("durable", queue.durable), ("auto-delete", queue.auto_delete), ("exclusive", queue.exclusive)];
            html! {
                td {
                    @if let Some(listing) = declared.get(&(queue.topic(), queue.name.as_str())) {
                        a href=(Queue::address(&listing.topic, &listing.group)) { (queue.name) }
                    } @else { (queue.name) }
                }
                td { (queue.vhost) }
                td.number { (or_dash(queue.counts.map(|counts| number(counts.ready)))) }
                td.number { (or_dash(queue.counts.map(|counts| number(counts.unacked)))) }
                td.number { (or_dash(queue.counts.map(|counts| counts.consumers))) }
                td { (home(visit, queue)) }
                td { (features(&flags, &queue.arguments)) (policies(queue)) }
            }
        });
        Ok(in_section(Self::PATH, rows))
    }
}

#[derive(Deserialize)]
pub(crate) struct VirtualHosts {}

impl Page for VirtualHosts {
    const PATH: &'static str = "/console/amqp/vhosts";
    const SECTION: Section = Section::Amqp;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<v1::VirtualHost> {
            name: "Virtual hosts",
            columns: &[
                ("Virtual host", None),
                ("Exchanges", Some(|host| host.exchanges)),
                ("Queues", Some(|host| host.queues)),
                ("Bindings", Some(|host| host.bindings)),
            ],
            text: |host| host.name.clone(),
            when_empty: html! { "There are no virtual hosts. " code { "highwater vhost create" } " adds one." },
        };
        let hosts = visit.client.list_virtual_hosts(v1::ListVirtualHostsRequest {}).await?.virtual_hosts;
        let rows = list.show(visit, hosts, |host| {
            html! {
                td { (host.name) }
                @for count in [host.exchanges, host.queues, host.bindings] { td.number { (number(count)) } }
            }
        });
        Ok(in_section(Self::PATH, rows))
    }
}
