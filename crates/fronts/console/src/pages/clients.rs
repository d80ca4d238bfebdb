//! The connections of all protocols to all nodes.

use highwater_notation::text::size;
use highwater_proto::v1;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use crate::action::form;
use crate::actions::CloseConnection;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, or_dash, time};

/// Some clients list their libraries and their platform in their name.
const NAME_LETTERS_MAX: usize = 60;

#[derive(Deserialize)]
pub(crate) struct Clients {}

impl Page for Clients {
    const PATH: &'static str = "/console/connections";
    const SECTION: Section = Section::Clients;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<v1::ClientConnection> {
            name: "Connections",
            columns: &[
                ("Address", None),
                ("Protocol", None),
                ("Client", None),
                ("User", None),
                ("Node", Some(|it| it.node)),
                ("In/s", Some(|it| it.receive_rate)),
                ("Out/s", Some(|it| it.send_rate)),
                ("Since", None),
                ("Action", None),
            ],
            text: |it| format!("{} {} {} {} {}", it.id, it.address, it.protocol, it.name, it.user()),
            when_empty: html! { "No client is connected." },
        };
        let listed =
            visit.client.list_clients(v1::ListClientsRequest { with_rates: true, ..Default::default() }).await?;
        let rows = list.show_stacked(visit, listed.connections, |it| {
            html! {
                td.whole { (it.address) }
                td.whole { (it.protocol) @if it.encrypted { " " span.badge { "TLS" } } }
                td { (short_name(&it.name)) }
                td.whole data-label="User" { (or_dash(it.user.as_ref())) }
                td.number data-label="Node" { (it.node) }
                td.number data-label="In per second" { (size(it.receive_rate)) }
                td.number data-label="Out per second" { (size(it.send_rate)) }
                td data-label="Since" { (time(it.connected_at_ms)) }
                td.actions.whole { (Self::close_button(visit, it)) }
            }
        });
        Ok(View::new("Connections", html! { (Self::silent(&listed.silent_nodes)) (rows) }))
    }
}

fn short_name(name: &str) -> Markup {
    let start: String = name.chars().take(NAME_LETTERS_MAX).collect();
    html! { @if start.len() < name.len() { span title=(name) { (start) "…" } } @else { (name) } }
}

impl Clients {
    pub(super) fn close_button(visit: &Visit, connection: &v1::ClientConnection) -> Markup {
        let button = html! { button aria-label={ "Close " (connection.address) } { "Close…" } };
        html! {
            @if visit.offers(Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME) { (form::<CloseConnection>(visit, &[("id", &connection.id)], button)) }
        }
    }

    /// Names the nodes whose clients are missing.
    pub(super) fn silent(nodes: &[u64]) -> Markup {
        html! { #silent data-live { @for node in nodes { p.notice.bad { "Node " (node) " did not answer, so its clients are missing." } } } }
    }
}
