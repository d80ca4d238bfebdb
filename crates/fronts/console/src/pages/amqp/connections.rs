//! The AMQP connections of all nodes, and their consumers.

use highwater_proto::v1;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::{features, in_section};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::pages::Clients;
use crate::widgets::{List, or_dash, time};

/// Returns the connections, and a notice about those that are missing.
async fn listed(visit: &Visit) -> Result<(Vec<v1::AmqpConnection>, Markup)> {
    let listed = visit.client.list_connections(v1::ListConnectionsRequest::default()).await?;
    let notice = Clients::silent(&listed.silent_nodes);
    Ok((listed.connections, notice))
}

#[derive(Deserialize)]
pub(crate) struct Connections {}

impl Page for Connections {
    const PATH: &'static str = "/console/amqp/connections";
    const SECTION: Section = Section::Amqp;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<v1::AmqpConnection> {
            name: "Connections",
            columns: &[
                ("Client", None),
                ("Name", None),
                ("User", None),
                ("Virtual host", None),
                ("Node", Some(|it| it.node)),
                ("Channels", Some(|it| it.channels)),
                ("Consumers", Some(|it| it.consumers.len() as u64)),
                ("Since", None),
            ],
            text: |it| format!("{} {} {} {} {}", it.address, it.name, it.product, it.user(), it.vhost),
            when_empty: html! { "No AMQP client is connected." },
        };
        let (connections, notice) = listed(visit).await?;
        let rows = list.show(visit, connections, |it| {
            html! {
                td.whole { (it.address) " " (features(&[("TLS", it.encrypted)], "")) }
                td { (it.name) " " span.muted { (it.product) } }
                td { (or_dash(it.user.as_ref())) }
                td { (it.vhost) }
                td.number { (it.node) }
                td.number { (it.channels) }
                td.number { (it.consumers.len()) }
                td { (time(it.connected_at_ms)) }
            }
        });
        Ok(in_section(Self::PATH, html! { (notice) (rows) }))
    }
}

#[derive(Deserialize)]
pub(crate) struct Consumers {}

impl Page for Consumers {
    const PATH: &'static str = "/console/amqp/consumers";
    const SECTION: Section = Section::Amqp;

    async fn view(self, visit: &Visit) -> Result<View> {
        let (connections, notice) = listed(visit).await?;
        let list = List::<(&v1::AmqpConsumer, &v1::AmqpConnection)> {
            name: "Consumers",
            columns: &[
                ("Queue", None),
                ("Virtual host", None),
                ("Client", None),
                ("Node", Some(|(_, on)| on.node)),
                ("Channel", Some(|(it, _)| it.channel.into())),
                ("Prefetch", Some(|(it, _)| it.prefetch.into())),
                ("Unacked", Some(|(it, _)| it.unacked())),
                ("Tag", None),
            ],
            text: |(it, on)| format!("{} {} {} {} {}", it.queue, it.tag, on.vhost, on.address, on.name),
            when_empty: html! { "No AMQP client consumes from a queue." },
        };
        let consumers = connections.iter().flat_map(|on| on.consumers.iter().map(move |it| (it, on))).collect();
        let rows = list.show(visit, consumers, |(it, on)| {
            html! {
                td { (it.queue) }
                td { (on.vhost) }
                td { (on.address) " " span.muted { (on.name) } }
                td.number { (on.node) }
                td.number { (it.channel) }
                td.number { @if it.prefetch == 0 { "no limit" } @else { (it.prefetch) } }
                td.number { (or_dash(it.unacked)) }
                td { (it.tag) " " (features(&[("auto-ack", !it.needs_ack), ("exclusive", it.exclusive)], "")) }
            }
        });
        Ok(in_section(Self::PATH, html! { (notice) (rows) }))
    }
}
