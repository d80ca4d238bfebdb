//! Drains nodes.

use highwater_proto::v1;
use highwater_web::problem::Result;
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;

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
