//! Moves partitions between nodes, one by one or by a balance.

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
    const SECTION: Section = Section::Moves;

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
    const SECTION: Section = Section::Moves;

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

#[derive(Deserialize)]
pub(crate) struct StopBalance {}

impl Action for StopBalance {
    const PATH: &'static str = "/console/moves/stop-balance";
    const SECTION: Section = Section::Moves;

    fn command(&self) -> String {
        Command::new("cluster balance", &[]).flag("stop", true).line()
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.stop_balance(v1::StopBalanceRequest {}).await?;
        Ok("The balance starts no further moves.".to_owned())
    }
}

#[derive(Deserialize)]
pub(crate) struct CancelMove {
    topic: String,
    partition: u32,
}

impl Action for CancelMove {
    const PATH: &'static str = "/console/moves/cancel";
    const SECTION: Section = Section::Moves;

    fn command(&self) -> String {
        Command::new("cluster move", &[&self.topic])
            .number("partition", Some(self.partition))
            .flag("cancel", true)
            .line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! { p { "The partition stays on its nodes, and what has been copied is deleted. A balance or the autopilot may start the move again." } };
        Ok(Some(Preview { order: "Cancel the move".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.cancel_move(v1::CancelMoveRequest { topic: self.topic.clone(), partition: self.partition }).await?;
        Ok(format!("Cancelled the move of {} / {}.", self.topic, self.partition))
    }
}

#[derive(Deserialize)]
pub(crate) struct SetAutopilot {
    is_on: bool,
}

impl SetAutopilot {
    const fn state(&self) -> &'static str {
        if self.is_on { "on" } else { "off" }
    }
}

impl Action for SetAutopilot {
    const PATH: &'static str = "/console/moves/autopilot";
    const SECTION: Section = Section::Moves;

    fn command(&self) -> String {
        Command::new("cluster autopilot", &[self.state()]).line()
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.set_autopilot(v1::SetAutopilotRequest { is_on: self.is_on }).await?;
        Ok(format!("Turned the autopilot {}.", self.state()))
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
