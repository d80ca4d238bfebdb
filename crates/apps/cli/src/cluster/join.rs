//! `highwater cluster join`: starts a node that joins a running cluster.
//!
//! It is `highwater server` with `cluster.join` set to the peer addresses that the cluster itself reports. So the user
//! needs only one client address of any node. Once the node has joined, its data directory identifies the cluster, and
//! `highwater server` starts it like any other node.

use std::path::PathBuf;

use clap::Args;
use highwater_server::config::Sources;

use crate::args::ConnectArgs;
use crate::console::remark;
use crate::error::CliError;
use crate::node_args::NodeArgs;
use crate::on_runtime_of;
use crate::server::serve;

/// Arguments of `cluster join`.
#[derive(Debug, Args)]
#[command(
    after_help = "--server names any node of the cluster, by the address that clients use; --listen, --peer-listen, \
                        --data and all other options configure the new node.\n\
                        After it has joined, start it with 'highwater server' and the same settings."
)]
pub(crate) struct JoinArgs {
    /// The configuration file of the new node
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    node: NodeArgs,
}

/// Requests the addresses of the nodes from the cluster, then runs the new node until it is stopped.
pub(super) fn run(args: JoinArgs, connect: ConnectArgs) -> Result<(), CliError> {
    let cluster = on_runtime_of(&mut tokio::runtime::Builder::new_current_thread(), async move {
        Ok(connect.admin().await?.describe_cluster().await?)
    })?;
    let nodes = cluster.nodes.into_iter().map(|node| node.peer_address).filter(|address| !address.is_empty());
    let nodes: Vec<String> = nodes.collect();
    if nodes.is_empty() {
        return Err(CliError::NoPeers);
    }
    remark(format_args!("joining cluster {} by {}", cluster.id, nodes.join(", ")));
    let sources = Sources::of_process(args.config).with_flag("cluster join", "cluster.join", nodes.join(","));
    serve(args.node.load(sources)?)
}
