//! The partitions that move between nodes, the replicas that are repaired, and the autopilot.

use highwater_notation::text::{list, size};
use highwater_proto::v1;
use highwater_service::summary::{MoveReason, PartitionMove, Repair};
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind, TopicName};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::Topic;
use crate::action::{folded_form, form};
use crate::actions::{Balance, CancelMove, MovePartition, SetAutopilot, StopBalance};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{counted, empty, number, or_dash, paged, table};

#[derive(Deserialize)]
pub(crate) struct Moves {}

impl Page for Moves {
    const PATH: &'static str = "/console/moves";
    const SECTION: Section = Section::Moves;

    async fn view(self, visit: &Visit) -> Result<View> {
        let found = visit.client.describe_moves().await?;
        let cluster = visit.client.describe_cluster(v1::DescribeClusterRequest {}).await?;
        let may_change = cluster.nodes.len() > 1 && visit.offers(Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME);
        let body = html! {
            #state data-live {
                (autopilot(visit, &cluster, may_change))
                @if found.is_balancing {
                    .notice {
                        p { "A balance is in progress. It starts further moves when these are done." }
                        @if may_change { (form::<StopBalance>(visit, &[], html! { button { "Stop the balance" } })) }
                    }
                }
                h2 { "Moves" }
                (moves(visit, &found.moves, may_change))
                h2 { "Repairs" }
                (repairs(visit, &found.repairs))
            }
            @if may_change {
                (folded_form::<MovePartition>(visit, "Move a partition…", &[], html! {
                    label { "Topic" input name="topic" required autocapitalize="none"; }
                    label { "Partition" input name="partition" type="number" min="0" value="0" required; }
                    label { "To nodes, the leader first" input name="to" required placeholder="2,3,1"; }
                }))
                (form::<Balance>(visit, &[], html! { button { "Balance the cluster…" } }))
            }
        };
        Ok(View::new("Moves and repairs", body))
    }
}

fn autopilot(visit: &Visit, cluster: &v1::DescribeClusterResponse, may_change: bool) -> Markup {
    let (is_on, order) = if cluster.has_autopilot { ("false", "Turn it off") } else { ("true", "Turn it on") };
    html! {
        .row {
            span {
                @if cluster.has_autopilot { "The autopilot is on: it gives replicas to new nodes, and rebuilds those of lost ones." }
                @else { "The autopilot is off: replicas move only when an operator asks for it." }
            }
            @if may_change { (form::<SetAutopilot>(visit, &[("is_on", is_on)], html! { button { (order) } })) }
        }
        @for node in cluster.nodes.iter().filter(|node| node.is_fenced && node.replicas > 0) {
            p.notice.warn {
                "Node " (node.id) " has " (counted(node.replicas.into(), "replica"))
                @if node.is_lost { " and counts as lost. They are rebuilt where another node has room." }
                @else { " and does not answer. They stay there unless it counts as lost." }
            }
        }
    }
}

/// An internal topic has no page.
fn partition(visit: &Visit, topic: &TopicName, partition: u32) -> Markup {
    html! { @if visit.summary.topics.contains_key(topic) { (Topic::link(visit, topic.as_str())) } @else { (topic) } " / " (partition) }
}

fn moves(visit: &Visit, moves: &[PartitionMove], may_change: bool) -> Markup {
    if moves.is_empty() {
        return empty("No partition is moving.");
    }
    let (shown, links) = paged(visit, "moves", moves);
    let rows = html! {
        @for it in shown {
            tr.stacked {
                td { (partition(visit, &it.topic, it.partition)) }
                td.whole data-label="Nodes" { (list(&it.from)) " → " (list(&it.to)) }
                td {
                    @match it.reason {
                        MoveReason::Lost(node) => { "node " (node) " is lost" }
                        MoveReason::Decommissioning(node) => { "node " (node) " is leaving" }
                        MoveReason::ReplicaCount => { "the number of replicas changes" }
                        MoveReason::Placement => { "a balance, or an operator" }
                    }
                }
                td.whole {
                    @match it.progress {
                        Some((copied, all)) if all > 0 => { progress value=(copied) max=(all) aria-label="Copied" {} " " (size(copied)) " of " (size(all)) }
                        Some(_) => { "nothing to copy" }
                        None => { span.badge.bad { "no leader" } }
                    }
                }
                td.actions.whole {
                    @if may_change {
                        @let fixed = [("topic", it.topic.as_str()), ("partition", &it.partition.to_string())];
                        (form::<CancelMove>(visit, &fixed, html! { button { "Cancel…" } }))
                    }
                }
            }
        }
    };
    html! { (table("Moves", &["Partition", "Nodes", "Reason", "Copied", "Action"], rows)) (links) }
}

fn repairs(visit: &Visit, repairs: &[Repair]) -> Markup {
    if repairs.is_empty() {
        return empty("All replicas on the running nodes are complete.");
    }
    let (shown, links) = paged(visit, "repairs", repairs);
    let rows = html! {
        @for it in shown {
            tr.stacked {
                td { (partition(visit, &it.topic, it.partition)) }
                td.whole { "node " (it.node) }
                td.wide { @if it.is_rebuilt { "is being rebuilt after damage or a power loss" } @else { "is catching up" } }
                td.number data-label="Messages behind" { (or_dash(it.lag_records.map(number))) }
            }
        }
    };
    html! { (table("Repairs", &["Partition", "Replica", "State", "#Messages behind"], rows)) (links) }
}
