//! `highwater server`: runs a node with a configuration file.

use std::path::PathBuf;

use clap::Args;
use highwater_runtime::clock::Clock;
use highwater_server::Container;
use highwater_server::config::{Config, Sources};

use crate::error::CliError;
use crate::logging::start_logging;
use crate::node_args::NodeArgs;
use crate::output::print_line;
use crate::serving::{addresses, run_nodes};

/// Arguments of `highwater server`.
#[derive(Debug, Args)]
#[command(after_help = "'highwater config --sample' prints a configuration file with every setting.\n\
                        SIGTERM or Ctrl-C stops the node cleanly, a second one immediately.")]
pub(crate) struct ServerArgs {
    /// The configuration file
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs a node until the process is stopped.
pub(crate) fn run(args: ServerArgs) -> Result<(), CliError> {
    serve(args.node.load(Sources::of_process(Some(args.config)))?)
}

/// Runs a node with these settings until the process is stopped.
pub(crate) fn serve(config: Config) -> Result<(), CliError> {
    start_logging(&config.logging.filter, config.logging.format)?;
    let data = config.data.dir.clone();
    let container = Container::of_this_process(&config);
    if let Some(warning) = container.as_ref().and_then(Container::warning) {
        print_line(warning)?;
    }
    run_nodes(vec![config], Clock::system, move |nodes| {
        let clients = addresses(nodes.iter().map(|node| node.clients));
        let http = addresses(nodes.iter().filter_map(|node| node.http));
        let next = container.map(|container| format!("\n{}", container.next_commands())).unwrap_or_default();
        format!("gRPC {clients}\nHTTP {http}\ndata {}\ndurability acknowledged = fsynced{next}", data.display())
    })
}
