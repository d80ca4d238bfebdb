//! `highwater policy list|set|delete`: manages the policies of AMQP's queues and exchanges.

use clap::{Args, Subcommand};
use highwater_client::Policy;
use serde_json::json;

use super::ListArgs;
use super::exchange::object;
use super::report::PolicyRow;
use crate::args::OnCluster;
use crate::error::CliError;
use crate::key_value::KeyValue;
use crate::output::OutputArgs;

/// The subcommands of `highwater policy`.
#[derive(Debug, Subcommand)]
pub(crate) enum PolicyVerb {
    /// List the policies
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Create or replace a policy; it applies to running queues too
    Set(SetArgs),
    /// Delete a policy
    #[command(visible_alias = "rm", alias = "remove")]
    Delete(Named),
}

/// The arguments of every subcommand about one policy.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The policy
    #[arg(value_name = "POLICY")]
    name: String,
    /// Its virtual host
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    /// An operator policy, whose limits apply in addition to those of the ordinary policy
    #[arg(long)]
    operator: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// The arguments of `highwater policy set`.
#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    policy: Named,
    /// A regular expression for the names that it governs, such as '^orders\.'
    pattern: String,
    /// Its settings, such as message-ttl=60000; VALUE is JSON or text
    #[arg(value_name = "NAME=VALUE", required = true)]
    settings: Vec<KeyValue>,
    /// What it governs: all, exchanges, queues, classic_queues, quorum_queues or streams
    #[arg(long, value_name = "KIND", default_value = "all")]
    apply_to: String,
    /// Of the policies that match a name, only the one with the highest priority applies
    #[arg(long, value_name = "N", default_value_t = 0, allow_negative_numbers = true)]
    priority: i64,
}

/// Runs a subcommand of `highwater policy`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<PolicyVerb>) -> Result<(), CliError> {
    let admin = connect.admin().await?;
    match verb {
        PolicyVerb::List(ListArgs { vhost, output }) => output
            .print(&admin.list_policies(vhost.as_deref()).await?.into_iter().map(PolicyRow::new).collect::<Vec<_>>()),
        PolicyVerb::Set(SetArgs {
            policy: Named { name, vhost, operator, output },
            pattern,
            settings,
            apply_to,
            priority,
        }) => {
            let definition = object(settings);
            let policy = Policy { vhost, name: name.clone(), operator, pattern, apply_to, priority, definition };
            let is_new = admin.set_policy(policy).await?;
            let verb = if is_new { "created" } else { "replaced" };
            output.done(format_args!("{verb} policy {name:?}"), &json!({"policy": name, "created": is_new}))
        }
        PolicyVerb::Delete(Named { name, vhost, operator, output }) => {
            admin.remove_policy(&vhost, &name, operator).await?;
            output.done(format_args!("deleted policy {name:?}"), &json!({"policy": name, "deleted": true}))
        }
    }
}
