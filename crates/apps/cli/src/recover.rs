//! `highwater recover`: continues after a loss that replicas cannot repair.
//!
//! Never: contacts a node. It must be stopped; a running node keeps its directory locked.

mod report;

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{Args, Subcommand, value_parser};
use highwater_broker::recover::{Mode, Plan, RecoverOptions, StoppedNode, Survey};
use highwater_runtime::clock::Clock;
use highwater_server::config::Sources;
use highwater_storage::disk::os::OsDisk;
use highwater_storage::{FileError, FileStep};

use self::report::Losses;
use crate::console::remark;
use crate::error::CliError;
use crate::node_args::NodeArgs;
use crate::output::OutputArgs;

/// A gap of this length takes about 5,000 batches.
pub(crate) const SKIP_MAX: u64 = 10_000_000_000_000;

/// The subcommands of `highwater recover`.
#[derive(Debug, Subcommand)]
pub(crate) enum RecoverVerb {
    /// Continue the logs without replicas past their damage
    #[command(
        after_help = "Stop the node, and give this command its settings. Intact records keep their offsets, and \
        the damaged logs stay in DATA/quarantine."
    )]
    Logs(RecoverArgs),
    /// Continue a cluster from the nodes that are left
    #[command(after_help = "Use this only if the other nodes are lost for good. Stop all nodes that are left.\n\
        If there are several, run this with --save on each, copy all files to each, and run it again with --with.")]
    Cluster {
        /// Only write what this node has to a file
        #[arg(long, value_name = "FILE", conflicts_with_all = ["with", "yes", "skip", "without_bucket"])]
        save: Option<PathBuf>,
        /// The files of all nodes that are left, including this one [default: only this node is left]
        #[arg(long, value_name = "FILE", num_args = 1..)]
        with: Vec<PathBuf>,
        #[command(flatten)]
        args: RecoverArgs,
    },
}

/// The arguments that both subcommands have.
#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// The configuration file of the node
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Make the change; without this option the losses are only shown
    #[arg(short, long)]
    yes: bool,
    /// How many offsets to skip where the end of a partition is lost
    #[arg(long, value_name = "N", default_value_t = 1_000_000_000, value_parser = value_parser!(u64).range(..=SKIP_MAX))]
    skip: u64,
    /// Do not ask the bucket; tiered partitions may lose their records there
    #[arg(long)]
    without_bucket: bool,
    #[command(flatten)]
    node: NodeArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) fn run(verb: RecoverVerb) -> Result<(), CliError> {
    match verb {
        RecoverVerb::Logs(args) => logs(&args),
        RecoverVerb::Cluster { save: Some(file), args, .. } => save(&args.open()?.survey()?, &file),
        RecoverVerb::Cluster { with, args, .. } => cluster(&args, &with),
    }
}

fn logs(args: &RecoverArgs) -> Result<(), CliError> {
    let node = args.open()?;
    let outcomes = node.recover_logs(Mode::DryRun)?;
    args.output.print(&Losses::new(&outcomes, None))?;
    if !outcomes.iter().any(|outcome| outcome.is_changed) {
        remark("nothing to do: no log without replicas is damaged");
        return Ok(());
    }
    args.confirm("rewrites these logs without their damaged parts")?;
    node.recover_logs(Mode::Change)?;
    remark("done; start the node. The damaged logs are in the folder 'quarantine' of its data directory");
    Ok(())
}

fn cluster(args: &RecoverArgs, files: &[PathBuf]) -> Result<(), CliError> {
    let node = args.open()?;
    let plan = Plan::new(match files {
        [] => vec![node.survey()?],
        files => files.iter().map(|file| read(file)).collect::<Result<_, _>>()?,
    })?;
    let outcomes = node.recover_cluster(&plan, Mode::DryRun)?;
    args.output.print(&Losses::new(&outcomes, plan.is_needed().then_some(&plan)))?;
    if !plan.is_needed() {
        remark(
            "nothing to do: every log has a majority. Start the nodes; 'highwater cluster replace' replaces a lost one",
        );
        return Ok(());
    }
    args.confirm("gives up all other nodes and what only they have, and cannot be undone")?;
    node.recover_cluster(&plan, Mode::Change)?;
    remark(match files.len() {
        0 | 1 => "done; start the node, and let new nodes join",
        _ => "done; run this with the same files on the other nodes that are left, and only then start them all",
    });
    Ok(())
}

impl RecoverArgs {
    fn open(&self) -> Result<StoppedNode, CliError> {
        let config = self.node.load(Sources::of_process(self.config.clone()))?;
        let bucket = if self.without_bucket { Ok(None) } else { config.bucket.open() };
        let bucket = bucket.map_err(|error| CliError::Usage(error.to_string()))?;
        let options =
            RecoverOptions { skip: self.skip, bucket, ignores_bucket: self.without_bucket, now: Clock::system().now() };
        Ok(StoppedNode::open(Arc::new(OsDisk::new()), &config.data.dir, options)?)
    }

    fn confirm(&self, effect: &str) -> Result<(), CliError> {
        if self.yes { Ok(()) } else { Err(CliError::NeedsYes(effect.to_owned())) }
    }
}

#[allow(clippy::disallowed_methods, reason = "a file of the user")]
fn save(survey: &Survey, file: &Path) -> Result<(), CliError> {
    let created = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    created
        .and_then(|mut created| created.write_all(&survey.to_bytes()))
        .map_err(FileError::io(FileStep::Create, file))?;
    remark(
        "saved. The file has the cluster's secrets; copy it to the other nodes that are left, and delete it afterwards",
    );
    Ok(())
}

#[allow(clippy::disallowed_methods, reason = "a file of the user")]
fn read(file: &Path) -> Result<Survey, CliError> {
    let survey = Survey::from_bytes(&std::fs::read(file).map_err(FileError::io(FileStep::Read, file))?);
    survey
        .map_err(|error| CliError::Usage(format!("{} is not a file that --save has written: {error}", file.display())))
}
