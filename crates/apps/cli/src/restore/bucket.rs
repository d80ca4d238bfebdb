//! `highwater restore --from-bucket`: prepares the first node of a new cluster.

use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, value_parser};
use highwater_broker::restore::{ClusterPlan, RestoreOptions, SKIPPED_OFFSETS, TopicPlan};
use highwater_client::RestoredPartition;
use highwater_runtime::clock::Clock;
use highwater_server::config::{Config, Sources};
use highwater_storage::disk::os::OsDisk;

use super::report::Restored;
use crate::console::remark;
use crate::error::CliError;
use crate::node_args::NodeArgs;
use crate::output::OutputArgs;
use crate::recover::SKIP_MAX;
use crate::text::{count, time};

/// The options that belong to `--from-bucket`.
#[derive(Debug, Args)]
#[command(next_help_heading = "With --from-bucket")]
pub(super) struct BucketArgs {
    /// The configuration file of the first node
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// How many offsets each partition skips after its last known one
    #[arg(long, value_name = "N", default_value_t = SKIPPED_OFFSETS, value_parser = value_parser!(u64).range(1..=SKIP_MAX))]
    skip: u64,
    /// Use an older copy in place of a damaged object, or do without it
    #[arg(long)]
    skip_damaged: bool,
    #[command(flatten)]
    node: NodeArgs,
}

pub(super) async fn run(args: BucketArgs, yes: bool, output: OutputArgs) -> Result<(), CliError> {
    let config = args.node.load(Sources::of_process(args.config))?;
    let tier = config.bucket.open_tier().map_err(|error| CliError::Usage(error.to_string()))?;
    let options = RestoreOptions {
        tier: tier.ok_or_else(|| {
            CliError::Usage("bucket.url is not set: give the node's settings with --config".to_owned())
        })?,
        disk: Arc::new(OsDisk::new()),
        data_dir: config.data.dir.clone(),
        nodes: first_nodes(&config)?,
        replicas_per_node_max: config.limits.replicas,
        skip: args.skip,
        skips_damaged: args.skip_damaged,
        clock: Clock::system(),
    };
    let plan = if yes { options.restore().await? } else { options.plan().await? };
    output.print(&report(&plan, options.nodes))?;
    // A node that starts with another directory forms an empty cluster.
    let dir = std::path::absolute(&config.data.dir).unwrap_or_else(|_| config.data.dir.clone());
    let dir = dir.display();
    if !yes {
        return Err(CliError::NeedsYes(format!(
            "gives the bucket to a new cluster in {dir}; the old one can never write to it again"
        )));
    }
    remark(match options.nodes {
        1 => format!("ready; start the node with the data directory {dir}"),
        _ => format!("ready; start this node with the data directory {dir}, and the others with empty ones"),
    });
    Ok(())
}

/// Returns the number of nodes that form the cluster, of which this one must be the first.
fn first_nodes(Config { cluster, .. }: &Config) -> Result<usize, CliError> {
    let own = cluster.advertised.clone().unwrap_or_else(|| cluster.listen.to_string());
    if cluster.first_voters.first().map_or(cluster.join.is_empty(), |first| *first == own) {
        return Ok(cluster.first_voters.len().max(1));
    }
    Err(CliError::Usage(format!(
        "the node {own} does not form the cluster: run this for the first node of cluster.first_voters"
    )))
}

fn report(plan: &ClusterPlan, nodes: usize) -> Restored {
    let (mut report, stored_at) = (Restored::default(), time(plan.stored_at));
    let (users, groups) = (count(plan.image.users().len(), "user"), count(plan.groups, "consumer group"));
    report.notes.push(format!("the metadata was stored at {stored_at}; {users} and {groups} come back"));
    for TopicPlan { topic, partitions, .. } in plan.topics.iter().filter(|plan| !plan.topic.is_internal()) {
        let name = topic.name.as_str();
        let restored = partitions.iter().map(|plan| RestoredPartition {
            start: plan.records.start,
            end: plan.records.end,
            newest: plan.newest,
            continues_at: plan.continues_at(),
        });
        report.add(name, restored);
        let is_uploaded = topic.settings.uses_bucket();
        let is_left_out = !is_uploaded && partitions.iter().all(|plan| plan.records.is_empty());
        if is_left_out {
            let reason = if topic.settings.is_compacted() { "remote.log.copy.disable" } else { "no tiered storage" };
            let how = if topic.settings.stores_values() { "may lack recent members" } else { "comes back empty" };
            report.notes.push(format!("topic {name} {how}, because it has {reason}"));
        }
        for (partition, plan) in (0..).zip(partitions) {
            for offsets in &plan.missing {
                match is_left_out {
                    true => report.add_missing(name, partition, *offsets),
                    false => report.note_missing(name, partition, *offsets),
                }
            }
        }
        if topic.replicas as usize > nodes {
            report.notes.push(format!("topic {name} gets {} instead of {}", count(nodes, "replica"), topic.replicas));
        }
    }
    report.notes.extend(plan.damaged.iter().map(|key| format!("the damaged object {key:?} is not used")));
    report
        .notes
        .extend(plan.unknown.iter().map(|key| format!("{key:?} is of no topic in the metadata, and stays unused")));
    report
}
