//! `highwater mirror`: live copies of the topics of Kafka or of another Highwater cluster.

mod properties;
mod report;
mod takeover;
mod verify;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use highwater_client::{Admin, MirrorAction, MirrorPatterns, MirrorSettings};
use serde_json::json;

use self::report::{MirrorRow, PlanRow, Status};
use self::takeover::TakeoverArgs;
use crate::args::OnCluster;
use crate::console::remark;
use crate::error::CliError;
use crate::output::OutputArgs;
use crate::text::count;

/// The subcommands of `highwater mirror`.
#[derive(Debug, Subcommand)]
pub(crate) enum MirrorVerb {
    /// Start to copy topics, positions and ACLs, at the same offsets
    #[command(mut_arg("from", |arg| arg.required(true)))]
    Create {
        #[command(flatten)]
        settings: SettingsArgs,
        /// Also copy the queues, exchanges and users of a Highwater cluster
        #[arg(long)]
        standby: bool,
    },
    /// Change the addresses, the login, the patterns or the rate
    ///
    /// --topic replaces all patterns of topics, also the exclusions. --exclude-topic alone is added to them. The same
    /// holds for groups.
    Update(SettingsArgs),
    /// Show the state and the lag of mirrors
    #[command(visible_aliases = ["list", "ls"])]
    Status {
        /// Show the topics and groups of this mirror
        name: Option<String>,
        /// Also show the offsets of each partition
        #[arg(long, requires = "name")]
        partitions: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Stop copying for a while
    Pause(Selection),
    /// Go on copying, retry failed topics, or cancel a promotion
    Resume {
        #[command(flatten)]
        selection: Selection,
        /// Skip the records that the source has deleted, or deletes within the next minute
        #[arg(long)]
        accept_loss: bool,
    },
    /// Compare records, positions and queues with those of the source
    Verify {
        /// The name of the mirror
        name: String,
        /// Only these topics
        topics: Vec<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Copy the rest from a quiet source, and open topics for writes
    ///
    /// It is refused while a group that reads them has members at the source.
    Promote {
        #[command(flatten)]
        takeover: TakeoverArgs,
        /// Also open, as they are, topics whose copy cannot continue, or may lack tombstones
        #[arg(long)]
        accept_loss: bool,
    },
    /// Open topics for writes without the source
    Failover {
        #[command(flatten)]
        takeover: TakeoverArgs,
        /// Confirm that what is not copied yet is lost
        #[arg(short, long)]
        yes: bool,
    },
    /// Delete a mirror; its open topics stay
    Delete {
        /// The name of the mirror
        name: String,
        /// Also delete the topics that are still copies
        #[arg(long)]
        delete_topics: bool,
        /// Confirm the deletion of topics
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SettingsArgs {
    /// The name of the mirror
    name: String,
    /// Kafka addresses of the source, separated by commas
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    from: Vec<String>,
    /// A Kafka client's properties file, for TLS and SASL
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Only topics that match, with * and ?; can be repeated
    #[arg(long, value_name = "PATTERN")]
    topic: Vec<String>,
    /// No topics that match
    #[arg(long, value_name = "PATTERN")]
    exclude_topic: Vec<String>,
    /// Only the positions of groups that match
    #[arg(long, value_name = "PATTERN")]
    group: Vec<String>,
    /// No positions of groups that match
    #[arg(long, value_name = "PATTERN")]
    exclude_group: Vec<String>,
    /// The most bytes to fetch per second, such as 50MiB; 0 for no limit
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    rate: Option<u64>,
    /// Do not copy ACLs
    #[arg(long)]
    skip_acls: bool,
    /// Show what would be copied, without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// The name of the mirror
    name: String,
    /// Only these topics
    topics: Vec<String>,
    /// Show what would change, without changing it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

fn parse_rate(text: &str) -> Result<u64, &'static str> {
    highwater_metadata::units::parse_size_bytes(text.trim_end_matches("/s")).ok_or("use a size, such as 50MiB")
}

/// Runs a subcommand of `highwater mirror`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<MirrorVerb>) -> Result<(), CliError> {
    let admin = connect.admin().await?;
    match verb {
        MirrorVerb::Create { settings: args, standby } => {
            args.report(admin.create_mirror(&args.name, args.settings()?, standby, args.dry_run).await?)
        }
        MirrorVerb::Update(args) => args.report(admin.update_mirror(&args.name, args.settings()?, args.dry_run).await?),
        MirrorVerb::Status { name: Some(name), partitions, output } => {
            output.print(&Status::new(takeover::status(&admin, &name).await?, partitions))
        }
        MirrorVerb::Status { name: None, output, .. } => {
            output.print(&admin.list_mirrors(None).await?.into_iter().map(MirrorRow::new).collect::<Vec<_>>())
        }
        MirrorVerb::Pause(selection) => selection.steer(&admin, MirrorAction::Pause, false, "pause").await,
        MirrorVerb::Resume { selection, accept_loss } => {
            selection.steer(&admin, MirrorAction::Resume, accept_loss, "resume").await
        }
        MirrorVerb::Verify { name, topics, output } => verify::run(&admin, &name, &topics, output).await,
        MirrorVerb::Promote { takeover, accept_loss } => takeover.run(&admin, MirrorAction::Promote, accept_loss).await,
        MirrorVerb::Failover { takeover, yes: false } if !takeover.selection.dry_run => {
            Err(CliError::NeedsYes("ends the copy for good, and what is not copied yet is missing here".to_owned()))
        }
        MirrorVerb::Failover { takeover, .. } => takeover.run(&admin, MirrorAction::FailOver, false).await,
        MirrorVerb::Delete { name, delete_topics: true, yes: false, .. } => {
            Err(CliError::NeedsYes(format!("deletes the topics that mirror {name} still copies")))
        }
        MirrorVerb::Delete { name, delete_topics, output, .. } => {
            admin.delete_mirror(&name, delete_topics).await?;
            output.done(format_args!("deleted mirror {name}"), &json!({"name": name, "deleted": true}))
        }
    }
}

impl SettingsArgs {
    fn settings(&self) -> Result<MirrorSettings, CliError> {
        let patterns = |included: &Vec<String>, excluded: &Vec<String>| {
            let (included, excluded) = (included.clone(), excluded.clone());
            (included.len() + excluded.len() > 0).then_some(MirrorPatterns { included, excluded })
        };
        Ok(MirrorSettings {
            addresses: self.from.clone(),
            login: self.config.as_deref().map(properties::login).transpose()?,
            topics: patterns(&self.topic, &self.exclude_topic),
            groups: patterns(&self.group, &self.exclude_group),
            rate: self.rate,
            skip_acls: self.skip_acls.then_some(true),
        })
    }

    fn report(&self, plan: highwater_client::MirrorPlan) -> Result<(), CliError> {
        self.output.print(&PlanRow::new(plan))?;
        match self.dry_run {
            true => remark("this was a dry run; nothing has changed"),
            false => remark(format_args!("'highwater mirror status {}' shows the progress", self.name)),
        }
        Ok(())
    }
}

impl Selection {
    async fn steer(&self, admin: &Admin, action: MirrorAction, accept_loss: bool, verb: &str) -> Result<(), CliError> {
        let Self { name, dry_run, .. } = self;
        let topics = admin.steer_mirror(name, action, &self.topics, accept_loss, *dry_run).await?;
        let verb = if *dry_run { format!("would {verb}") } else { format!("{verb}d") };
        let text = format!("{verb} {} of mirror {name}", count(topics.len(), "topic"));
        self.output.done(text, &json!({"name": name, "topics": topics, "dry_run": dry_run}))
    }
}
