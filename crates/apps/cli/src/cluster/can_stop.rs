//! `highwater cluster can-stop`: checks, or waits until, a node can be stopped while every partition keeps a majority.
//!
//! It is the command that a container or a service runs before its node is stopped, so it finds the node by its address.
//!
//! Never: stops the node or moves its leaders, which it hands over itself when it gets the signal to stop. But the other
//! nodes do not count on a node for some seconds after it was asked about itself and may stop.

use std::time::Duration;

use clap::Args;
use highwater_client::{Admin, ClusterHealth, NodeId, Notice, RequestError};
use serde_json::json;

use super::report::Health;
use crate::args::ConnectArgs;
use crate::clock;
use crate::console::remark;
use crate::error::CliError;
use crate::output::OutputArgs;

/// The interval between two checks of node 0. That of the others is a little longer, so that two nodes that want to stop
/// do not ask at the same time again and again.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const CHECK_INTERVAL_STEP: Duration = Duration::from_millis(70);

/// Arguments of `cluster can-stop`.
#[derive(Debug, Args)]
#[command(after_help = "Topics with one or two replicas are only named: they are unavailable whenever a node stops.")]
pub(crate) struct CanStopArgs {
    /// The node [default: the one at --server]
    node: Option<u64>,
    /// Wait until it can be stopped, at most this long [without a value: 1h]
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "1h", require_equals = true,
          value_parser = highwater_notation::text::parse_duration)]
    wait: Option<Duration>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Checks the node until it can be stopped or the time is over.
pub(super) async fn run(args: CanStopArgs, connect: &ConnectArgs) -> Result<(), CliError> {
    let deadline = clock::now() + args.wait.unwrap_or_default();
    let admin = connect.admin().await?;
    let mut node = args.node.map(NodeId::new);
    let mut said = String::new();
    loop {
        let now = match check(&admin, &mut node, connect.servers()).await {
            Ok(Some(health)) => health,
            Ok(None) => {
                let servers = connect.servers().join(",");
                return Err(CliError::Usage(format!("no node has the address {servers}: specify the node by its id")));
            }
            Err(error) if error.is_retryable() && clock::now() < deadline => {
                tokio::time::sleep(CHECK_INTERVAL).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        let Some(first) = now.problems.first() else {
            return print_permission(node.map_or(0, NodeId::get), &now.notices, args.output);
        };
        if clock::now() >= deadline {
            let count = now.problems.len();
            args.output.print(&Health::new(now.problems).with_notices(now.notices))?;
            return Err(CliError::CannotStop(count));
        }
        if said != first.text {
            remark(format_args!("waiting: {}", first.text));
            said.clone_from(&first.text);
        }
        let step = node.map_or(0, |node| u32::try_from(node.get() % 8).unwrap_or(0));
        tokio::time::sleep(CHECK_INTERVAL + CHECK_INTERVAL_STEP * step).await;
    }
}

fn print_permission(node: u64, notices: &[Notice], output: OutputArgs) -> Result<(), CliError> {
    if notices.is_empty() {
        let text = format_args!("node {node} can be stopped: no partition needs it for its majority");
        return output.done(text, &json!({"node": node, "healthy": true, "problems": []}));
    }
    let texts: Vec<&str> = notices.iter().map(|notice| notice.text.as_str()).collect();
    let rows = notices.iter().map(|it| json!({"severity": "notice", "text": it.text, "advice": it.advice}));
    let text = format!("node {node} can be stopped, but {}", texts.join("; "));
    output.done(text, &json!({"node": node, "healthy": true, "problems": [], "notices": rows.collect::<Vec<_>>()}))
}

/// Returns what would stand still without the node; `None` if no node has one of the addresses.
async fn check(
    admin: &Admin,
    node: &mut Option<NodeId>,
    addresses: &[String],
) -> Result<Option<ClusterHealth>, RequestError> {
    if node.is_none() && addresses.iter().any(|address| address.starts_with("unix:")) {
        // Only the node itself answers on its socket.
        *node = Some(admin.node_usage().await?.node);
    }
    if node.is_none() {
        let nodes = admin.describe_cluster().await?.nodes;
        let here = nodes.into_iter().filter(|found| addresses.contains(&found.address)).map(|found| found.id);
        // A node that lost its data has joined again, with the same address and a higher number.
        *node = here.max();
    }
    match *node {
        Some(node) => admin.cluster_health_without_with_notices(node).await.map(Some),
        None => Ok(None),
    }
}
