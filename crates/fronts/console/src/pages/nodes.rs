//! The nodes: their health in words, their disks and leaders.

use highwater_notation::text::size;
use highwater_proto::v1;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use crate::action::{folded_form, form};
use crate::actions::{Balance, Drain, MovePartition};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{or_dash, paged, sentence, table};

#[derive(Deserialize)]
pub(crate) struct Nodes {}

impl Page for Nodes {
    const PATH: &'static str = "/console/nodes";
    const SECTION: Section = Section::Nodes;

    async fn view(self, visit: &Visit) -> Result<View> {
        let (cluster, problems) =
            tokio::join!(visit.client.describe_cluster(v1::DescribeClusterRequest {}), problems(visit));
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
            @if may_change {
                (folded_form::<MovePartition>(visit, "Move a partition…", &[], html! {
                    label { "Topic" input name="topic" required autocapitalize="none"; }
                    label { "Partition" input name="partition" type="number" min="0" value="0" required; }
                    label { "To nodes, the leader first" input name="to" required placeholder="2,3,1"; }
                }))
                (form::<Balance>(visit, &[], html! { button { "Balance the cluster…" } }))
            }
            p.muted { "Cluster " (cluster.cluster_id) ", feature level " (cluster.feature_level()) }
        };
        Ok(View::new("Nodes", body))
    }
}

/// Returns the problems of the cluster; `None` if the visitor may not see them.
pub(super) async fn problems(visit: &Visit) -> Result<Option<Vec<Markup>>> {
    if !visit.offers(Operation::Describe, ResourceKind::Cluster, CLUSTER_NAME) {
        return Ok(None);
    }
    let health = visit.client.cluster_health(v1::ClusterHealthRequest::default()).await?;
    let entries = health.problems.iter().map(|problem| {
        html! {
            @if problem.severity() == v1::Severity::Critical { span.badge.bad { "Critical" } }
            @else { span.badge.warn { "Warning" } }
            span { (sentence(&problem.text)) " " span.muted { (sentence(&problem.advice)) } }
        }
    });
    Ok(Some(entries.collect()))
}

fn state(node: &v1::Node) -> Markup {
    html! {
        @if node.is_fenced || node.version.is_none() { span.badge.bad { "does not answer" } } @else { span.badge.good { "up" } }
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
