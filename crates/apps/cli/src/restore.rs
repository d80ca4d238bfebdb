//! `highwater restore`: prepares copies of the data directories of all nodes, so that the cluster can start from them,
//! or (in `bucket`) a new cluster from a bucket.
//!
//! Never: contacts a server. The nodes must be stopped; a running node keeps its directory locked.

mod bucket;
pub(crate) mod report;

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use highwater_broker::backup::Backup;
use highwater_runtime::clock::Clock;
use highwater_types::Timestamp;
use serde::Serialize;

use crate::console::remark;
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table, row};
use crate::text::time;

/// Arguments of `highwater restore`.
#[derive(Debug, Args)]
#[command(after_help = "Use this to restore a whole cluster from backups of all its nodes. Stop every node, put the \
                        copies in place, run this command for each of them, and only then start the first node.\n\
                        With --from-bucket, run it once, with the settings of the first node of a new cluster.\n\
                        To replace a single node that lost its data, see 'highwater cluster replace --help'.")]
pub(crate) struct RestoreArgs {
    /// The copies on this machine, each the data directory of one node
    #[arg(value_name = "DIR", required_unless_present = "from_bucket")]
    #[arg(conflicts_with_all = ["from_bucket", "config", "skip", "skip_damaged", "NodeArgs"])]
    directories: Vec<PathBuf>,
    /// Build a new cluster from the bucket in the node's settings
    #[arg(long)]
    from_bucket: bool,
    /// Restore; without this option the command only shows what would come back
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    bucket: bucket::BucketArgs,
}

#[derive(Debug, Serialize)]
struct Copies {
    copies: Vec<CopyRow>,
}

row! {
    struct CopyRow(directory: PathBuf, backup: &Backup) {
        node: u64 = backup.identity().node.get(),
        cluster: String = backup.identity().cluster.to_string(),
        /// The last time at which the node is known to have run.
        copied_at: Option<String> = backup.made_at().map(time),
        directory: PathBuf = directory,
    }
}

/// Prints the copies and what may be missing in them, and prepares them if `--yes` was given.
pub(crate) fn run(args: RestoreArgs) -> Result<(), CliError> {
    if args.from_bucket {
        return crate::on_runtime(Box::pin(bucket::run(args.bucket, args.yes, args.output)));
    }
    let backups = args.directories.iter().map(|directory| Backup::open(directory)).collect::<Result<Vec<_>, _>>()?;
    let copies = args.directories.into_iter().zip(&backups);
    let copies = Copies { copies: copies.map(|(directory, backup)| CopyRow::new(directory, backup)).collect() };
    copies.check()?;
    args.output.print(&copies)?;
    warn_of_missing_data(backups.iter().map(Backup::made_at).min().flatten());
    if !args.yes {
        let what = "restores the cluster from these copies and cannot be undone once a node has started".to_owned();
        return Err(CliError::NeedsYes(what));
    }
    let clock = Clock::system();
    for backup in backups {
        backup.make_ready(&clock)?;
    }
    remark("ready. Run this for the copies of all other nodes, too, before you start the first node");
    Ok(())
}

fn warn_of_missing_data(oldest: Option<Timestamp>) {
    let since = oldest.map_or_else(|| "the oldest copy was made".to_owned(), time);
    remark(format_args!(
        "records, group offsets and topics that were acknowledged after {since} may be missing; messages that queue \
         groups finished later may be delivered again. If another machine has an older copy, the time of that copy \
         applies"
    ));
}

impl Copies {
    /// Checks that all copies are from one cluster, and each from a different node.
    fn check(&self) -> Result<(), CliError> {
        let clusters: BTreeSet<&str> = self.copies.iter().map(|copy| copy.cluster.as_str()).collect();
        let nodes: BTreeSet<u64> = self.copies.iter().map(|copy| copy.node).collect();
        let what = match (clusters.len(), nodes.len()) {
            (2.., _) => "directories of several clusters",
            (_, nodes) if nodes < self.copies.len() => "several copies of one node",
            _ => return Ok(()),
        };
        let found = self
            .copies
            .iter()
            .map(|copy| format!("{}: node {} of {}", copy.directory.display(), copy.node, copy.cluster));
        Err(CliError::Usage(format!(
            "these are {what}, but a cluster is restored from exactly one copy of each of its nodes: {}",
            found.collect::<Vec<_>>().join(", ")
        )))
    }
}

impl Report for Copies {
    fn table(&self, page: Page) -> String {
        let rows = self
            .copies
            .iter()
            .map(|copy| (copy.node, &copy.copied_at, &copy.cluster, copy.directory.display().to_string()));
        Table::new(["NODE", "COPIED AT", "CLUSTER", "DIRECTORY"]).rows(rows).render(page)
    }
}
