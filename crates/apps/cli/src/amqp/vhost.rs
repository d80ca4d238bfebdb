//! `highwater vhost list|create|delete`: manages the virtual hosts of AMQP.

use clap::{Args, Subcommand};
use serde_json::json;

use super::declared;
use super::report::VhostRow;
use crate::args::OnCluster;
use crate::error::CliError;
use crate::output::OutputArgs;

/// The subcommands of `highwater vhost`.
#[derive(Debug, Subcommand)]
pub(crate) enum VhostVerb {
    /// List the virtual hosts
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Create a virtual host, unless it exists
    Create(Named),
    /// Delete a virtual host with its exchanges, its queues and their messages
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        #[command(flatten)]
        vhost: Named,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
    },
}

/// The arguments of a subcommand about one virtual host.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The virtual host
    #[arg(value_name = "VHOST")]
    name: String,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs a subcommand of `highwater vhost`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<VhostVerb>) -> Result<(), CliError> {
    if let VhostVerb::Delete { vhost: Named { name, .. }, yes: false } = &verb {
        return Err(CliError::NeedsYes(format!(
            "deletes virtual host {name:?} with all its queues and their messages"
        )));
    }
    let admin = connect.admin().await?;
    match verb {
        VhostVerb::List(output) => {
            output.print(&admin.list_virtual_hosts().await?.into_iter().map(VhostRow::new).collect::<Vec<_>>())
        }
        VhostVerb::Create(Named { name, output }) => {
            let is_new = admin.declare_virtual_host(&name).await?;
            output.done(declared(&format!("virtual host {name:?}"), is_new), &json!({"vhost": name, "created": is_new}))
        }
        VhostVerb::Delete { vhost: Named { name, output }, .. } => {
            admin.remove_virtual_host(&name).await?;
            output.done(format_args!("deleted virtual host {name:?}"), &json!({"vhost": name, "deleted": true}))
        }
    }
}
