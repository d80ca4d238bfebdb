//! The nodes: their health in words, their disks and leaders.

use highwater_notation::text::size;
use highwater_proto::v1;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use crate::action::form;
use crate::actions::Drain;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::problems::causes;
use crate::widgets::{or_dash, paged, table};

#[derive(Deserialize)]
pub(crate) struct Nodes {}

impl Page for Nodes {
    const PATH: &'static str = "/console/nodes";
    const SECTION: Section = Section::Nodes;

    async fn view(self, visit: &Visit) -> Result<View> {
        let (cluster, problems) =
            tokio::join!(visit.client.describe_cluster(v1::DescribeClusterRequest {}), causes(visit));
        let (cluster, problems) = (cluster?, problems?);
        let may_change = cluster.nodes.len() > 1 && visit.offers(Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME);
        let mut headings = vec!["Node", "State", "#Leads", "#Replicas", "#Free disk", "Address", "Version"];
        headings.extend(may_change.then_some("Action"));
        let rows = html! {
            @for node in &cluster.nodes {
                tr {
                    td.whole { "Node " (node.id) @if cluster.controller == Some(node.id) { " " span.badge { "controller" } } }
                    td.whole { (state(node)) }
                    td.number { (or_dash(node.leaders)) }
                    td.number { (node.replicas) }
                    td.number { (or_dash(node.data_free_bytes.map(size))) }
                    td.whole { (node.address) @if !node.rack.is_empty() { " in " (node.rack) } }
                    td.whole { (or_dash(node.version.as_ref())) }
                    @if may_change { td { (drain(visit, node)) } }
                }
            }
        };
        let body = html! {
            #state data-live {
                @match &problems {
                    None => {},
                    Some(problems) if problems.is_empty() => p.notice.good { "The cluster is healthy." },
                    Some(problems) => {
                        @let (shown, links) = paged(visit, "page", problems);
                        ul.entries { @for problem in shown { li { (problem) } } } (links)
                    }
                }
                (table("Nodes", &headings, rows))
            }
            p.muted { "Cluster " (cluster.cluster_id) ", feature level " (cluster.feature_level()) }
        };
        Ok(View::new("Nodes", body))
    }
}

fn state(node: &v1::Node) -> Markup {
    html! {
        @if node.is_fenced || node.version.is_none() { span.badge.bad { "does not answer" } } @else { span.badge.good { "up" } }
        @if node.is_lost { " " span.badge.bad { "lost" } }
        @match node.state() {
            v1::NodeState::Draining => { " " span.badge.warn { @if node.leaders() == 0 { "drained" } @else { "draining" } } }
            v1::NodeState::Decommissioning => { " " span.badge.warn { "leaving" } }
            v1::NodeState::Active | v1::NodeState::Unspecified => {}
        }
    }
}

fn drain(visit: &Visit, node: &v1::Node) -> Markup {
    let button = match node.state() {
        v1::NodeState::Active => html! { button { "Drain…" } },
        v1::NodeState::Draining => html! { button name="undo" value="true" { "Undo drain" } },
        v1::NodeState::Decommissioning | v1::NodeState::Unspecified => return html! {},
    };
    form::<Drain>(visit, &[("node", &node.id.to_string())], button)
}
