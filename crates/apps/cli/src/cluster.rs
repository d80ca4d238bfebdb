//! `highwater cluster …`: shows the state of a cluster and manages its nodes.
//!
//! Owns: the arguments, and the messages of each subcommand. `report` formats the output, `wait` waits for completion.
//!
//! Never: carries out a change itself. The cluster decides and carries it out, also after this command has ended;
//! `--wait` only watches.

mod balance;
mod can_stop;
mod join;
mod lagging;
mod report;
mod wait;

use std::sync::atomic::AtomicU32;

use clap::Subcommand;
use highwater_client::{Admin, NodeId, NodeState, PartitionId};
use highwater_notation::shown::printable;
use highwater_types::TopicName;
use serde_json::json;

use self::can_stop::CanStopArgs;
use self::join::JoinArgs;
use self::report::{Health, Status};
use self::wait::WaitArgs;
use crate::args::{ConnectArgs, OnCluster};
use crate::error::{About as _, CliError};
use crate::output::OutputArgs;
use crate::text::list;
use crate::topic_arg::TopicArg;

/// The subcommands of `highwater cluster`.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterVerb {
    /// Show the nodes: their addresses, states and replicas
    #[command(visible_alias = "ls", alias = "list", alias = "describe")]
    Status(OutputArgs),
    /// Show problems, and what to do about them
    ///
    /// The exit code is 1 if there are any. Notices, such as that of a paused queue, do not count.
    Health(OutputArgs),
    /// Check that a node can be stopped while every partition keeps a majority
    ///
    /// The exit code is 1 if it cannot.
    CanStop(CanStopArgs),
    /// Start a node on this machine that joins a running cluster
    Join(JoinArgs),
    /// Move the leaders off a node, before it is stopped
    Drain {
        /// The node to drain
        node: u64,
        /// Let the node lead partitions again
        #[arg(long)]
        undo: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Move all replicas off a node to other nodes, then remove it
    Decommission {
        /// The node to remove
        node: u64,
        /// Cancel the removal: replicas that have not moved yet stay
        #[arg(long)]
        undo: bool,
        /// Confirm that the node is to be emptied and removed
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Move all replicas of one node to another, then remove the first
    ///
    /// A replica goes to a third node if that spreads its partition better over racks.
    Replace {
        /// The node to empty and remove; it may already be lost
        node: u64,
        /// The node that takes over its replicas; start it first, with 'highwater cluster join'
        #[arg(long, value_name = "NODE")]
        by: u64,
        /// Confirm that the node is to be emptied and removed
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Spread replicas over racks, and topics, bytes, load and leaders evenly over the nodes
    Balance {
        /// Only show the plan, or what is left of it, and change nothing
        #[arg(long)]
        dry_run: bool,
        /// Stop a balance, also one of the autopilot; moves in progress are finished
        #[arg(long, conflicts_with = "dry_run")]
        stop: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Let the cluster fill new nodes, relieve filling disks and replace lost nodes by itself, or not
    Autopilot {
        /// The new state; 'cluster status' shows the current one
        #[arg(value_parser = ["on", "off"])]
        state: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Make another replica the leader of a partition
    Transfer {
        /// The topic
        topic: TopicArg,
        /// The partition
        #[arg(long, value_name = "PARTITION", default_value_t = 0)]
        partition: u32,
        /// The node that becomes the leader; it must hold a replica of the partition
        #[arg(long, value_name = "NODE")]
        to: u64,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Move the replicas of a partition to other nodes
    Move {
        /// The topic
        topic: TopicArg,
        /// The partition
        #[arg(long, value_name = "PARTITION", default_value_t = 0)]
        partition: u32,
        /// The nodes that are to hold the partition, such as 1,2,4; the first becomes the leader
        #[arg(long, value_name = "NODES", value_delimiter = ',', required_unless_present = "cancel")]
        to: Vec<u64>,
        /// Cancel the partition's move; the cluster starts another one if it needs that for a decommission, or for the
        /// topic's number of replicas
        #[arg(long, conflicts_with = "to")]
        cancel: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Permanently remove a node that holds no replicas
    Remove {
        /// The node to remove
        node: u64,
        /// Confirm the removal
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// Runs a subcommand of `highwater cluster`.
pub(crate) fn run(OnCluster { connect, verb }: OnCluster<ClusterVerb>) -> Result<(), CliError> {
    match verb {
        // `join` becomes a server, with its own runtime.
        ClusterVerb::Join(args) => join::run(args, connect),
        ClusterVerb::CanStop(args) => crate::on_runtime(Box::pin(async move { can_stop::run(args, &connect).await })),
        verb => crate::on_runtime(Box::pin(administer(connect, verb))),
    }
}

async fn administer(connect: ConnectArgs, verb: ClusterVerb) -> Result<(), CliError> {
    check_confirmed(&verb)?;
    let admin = &connect.admin().await?;
    match verb {
        ClusterVerb::Status(output) => output.print(&Status::new(admin.describe_cluster().await?)),
        ClusterVerb::Health(output) => {
            let found = admin.cluster_health_with_notices().await?;
            let health = Health::new(found.problems).with_notices(found.notices);
            output.print(&health)?;
            match health.problems.first() {
                Some(worst) => Err(CliError::Unhealthy { worst: printable(&worst.text).to_string() }),
                None => Ok(()),
            }
        }
        ClusterVerb::Join(_) | ClusterVerb::CanStop(_) => Ok(()),
        ClusterVerb::Drain { node, undo: true, wait } => {
            admin.set_node_state(NodeId::new(node), NodeState::Active).await?;
            wait.done(format!("node {node} may lead again; leaders move back to it over time"))
        }
        ClusterVerb::Drain { node, wait, .. } => {
            admin.set_node_state(NodeId::new(node), NodeState::Draining).await?;
            let begun = format!("node {node} hands over its partitions; 'cluster status' shows the progress");
            let done = format!("node {node} leads no partitions; it can be stopped");
            wait.report(|| wait::leaders(admin, NodeId::new(node)), begun, done).await
        }
        ClusterVerb::Decommission { node, undo: true, wait, .. } => {
            admin.set_node_state(NodeId::new(node), NodeState::Active).await?;
            wait.done(format!("node {node} stays in the cluster"))
        }
        ClusterVerb::Decommission { node, wait, .. } => {
            admin.set_node_state(NodeId::new(node), NodeState::Decommissioning).await?;
            report_removal(admin, NodeId::new(node), wait).await
        }
        ClusterVerb::Replace { node, by, wait, .. } => {
            admin.replace_node(NodeId::new(node), NodeId::new(by)).await?;
            report_removal(admin, NodeId::new(node), wait).await
        }
        ClusterVerb::Balance { stop: true, wait, .. } => balance::stop(admin, wait).await,
        ClusterVerb::Balance { dry_run, wait, .. } => balance::run(admin, dry_run, wait).await,
        ClusterVerb::Autopilot { state, output } => balance::set_autopilot(admin, &state, output).await,
        ClusterVerb::Transfer { topic, partition, to, wait } => {
            let topic = topic.resolve(admin).await?;
            let (partition, to) = (PartitionId::new(partition), NodeId::new(to));
            admin.transfer_leader(topic.as_str(), partition, to).await.about(&topic)?;
            let begun = format!("partition {partition} of {topic} is being handed to node {to}");
            let done = format!("node {to} leads partition {partition} of {topic}");
            wait.report(|| wait::transfer(admin, &topic, partition, to), begun, done).await
        }
        ClusterVerb::Move { topic, partition, cancel: true, wait, .. } => {
            let topic = topic.resolve(admin).await?;
            cancel_move(admin, &topic, PartitionId::new(partition), wait).await
        }
        ClusterVerb::Move { topic, partition, to, wait, .. } => {
            let topic = topic.resolve(admin).await?;
            let (partition, to) = (PartitionId::new(partition), to.into_iter().map(NodeId::new).collect::<Vec<_>>());
            admin.move_replicas(topic.as_str(), partition, &to).await.about(&topic)?;
            let begun = format!("partition {partition} of {topic} is moving to nodes {}", list(&to));
            let done = format!("partition {partition} of {topic} is now on nodes {}", list(&to));
            let misses = AtomicU32::new(0);
            wait.report(|| wait::replica_move(admin, &topic, partition, &to, &misses), begun, done).await
        }
        ClusterVerb::Remove { node, output, .. } => {
            admin.remove_node(NodeId::new(node)).await?;
            output.done(format_args!("node {node} is removed"), &json!({"node": node, "removed": true}))
        }
    }
}

/// Refuses to remove a node without `--yes`.
fn check_confirmed(verb: &ClusterVerb) -> Result<(), CliError> {
    Err(CliError::NeedsYes(match verb {
        ClusterVerb::Decommission { node, undo: false, yes: false, .. } => {
            format!("moves everything off node {node} and removes it")
        }
        ClusterVerb::Replace { node, by, yes: false, .. } => {
            format!("moves everything that node {node} holds to node {by} and removes node {node}")
        }
        ClusterVerb::Remove { node, yes: false, .. } => format!("removes node {node} permanently"),
        _ => return Ok(()),
    }))
}

async fn cancel_move(admin: &Admin, topic: &TopicName, partition: PartitionId, wait: WaitArgs) -> Result<(), CliError> {
    admin.cancel_move(topic.as_str(), partition).await.about(topic)?;
    let begun = format!("partition {partition} of {topic} is moving back");
    let done = format!("partition {partition} of {topic} is no longer moving");
    wait.report(|| wait::any_move(admin, topic, partition), begun, done).await
}

async fn report_removal(admin: &Admin, node: NodeId, wait: WaitArgs) -> Result<(), CliError> {
    let begun = format!("node {node} is being emptied; 'cluster status' shows the progress");
    let done = format!("node {node} is removed; stop it, its data is not needed any more");
    wait.report(|| wait::replicas(admin, node), begun, done).await
}
