//! Drains nodes, and moves partitions between them.

use highwater_notation::text::list;
use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use maud::{Markup, html};
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::widgets::table;

#[derive(Deserialize)]
pub(crate) struct Drain {
    node: u64,
    #[serde(default)]
    undo: bool,
}

impl Action for Drain {
    const PATH: &'static str = "/console/nodes/drain";
    const SECTION: Section = Section::Nodes;

    fn command(&self) -> String {
        Command::new("cluster drain", &[&self.node.to_string()]).flag("undo", self.undo).line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! { p { "Other nodes take over as leaders, so that it can stop without an interruption. It keeps its replicas." } };
        Ok((!self.undo).then(|| Preview { order: format!("Drain node {}", self.node), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (state, effect) = if self.undo {
            (v1::NodeState::Active, "may lead again")
        } else {
            (v1::NodeState::Draining, "hands over its leaderships")
        };
        client.set_node_state(v1::SetNodeStateRequest { node: self.node, state: state.into() }).await?;
        Ok(format!("Node {} {effect}.", self.node))
    }
}

#[derive(Deserialize)]
pub(crate) struct MovePartition {
    topic: String,
    partition: u32,
    to: String,
}

impl MovePartition {
    fn nodes(&self) -> Result<Vec<u64>> {
        let nodes = self.to.split([',', ' ']).filter(|node| !node.is_empty()).map(str::parse).collect::<Result<_, _>>();
        nodes.map_err(|_| Problem::invalid(format!("{:?} is not a list of node ids, such as 2,3,1", self.to)))
    }
}

impl Action for MovePartition {
    const PATH: &'static str = "/console/nodes/move";
    const SECTION: Section = Section::Nodes;

    fn command(&self) -> String {
        let command = Command::new("cluster move", &[&self.topic]).number("partition", Some(self.partition));
        command.option("to", &list(self.nodes().unwrap_or_default())).line()
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let topic = client
            .describe_topic(v1::DescribeTopicRequest { name: self.topic.clone() })
            .await?
            .topic
            .unwrap_or_default();
        let unknown = || Problem::invalid(format!("topic '{}' has no partition {}", self.topic, self.partition));
        let from = topic.partitions.get(self.partition as usize).ok_or_else(unknown)?.replicas.clone();
        let to = self.nodes()?;
        let body =
            moves(&[v1::PlannedMove { topic: topic.name, partition: self.partition, from, to, ..Default::default() }]);
        Ok(Some(Preview { order: "Move the partition".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client
            .move_replicas(v1::MoveReplicasRequest {
                topic: self.topic.clone(),
                partition: self.partition,
                replicas: self.nodes()?,
            })
            .await?;
        Ok("The partition moves in the background.".to_owned())
    }
}

#[derive(Deserialize)]
pub(crate) struct Balance {}

impl Action for Balance {
    const PATH: &'static str = "/console/nodes/balance";
    const SECTION: Section = Section::Nodes;

    fn command(&self) -> String {
        Command::new("cluster balance", &[]).line()
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let planned = client.balance(v1::BalanceRequest { validate_only: true }).await?.moves;
        let body = html! { @if planned.is_empty() { p { "Nothing has to move now." } } @else { p { "The first steps:" } (moves(&planned)) } };
        Ok(Some(Preview { order: "Balance the cluster".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.balance(v1::BalanceRequest { validate_only: false }).await?;
        Ok("The cluster spreads its replicas and leaders in the background.".to_owned())
    }
}

fn moves(moves: &[v1::PlannedMove]) -> Markup {
    let rows = html! {
        @for step in moves {
            tr { td { (step.topic) " / " (step.partition) } td { (list(&step.from)) } td { (list(&step.to)) } }
        }
    };
    table("Moves", &["Partition", "From nodes", "To nodes"], rows)
}
