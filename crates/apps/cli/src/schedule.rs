//! `highwater schedule set|list|show|pause|resume|delete`: manages the messages that the cluster stores at recurring times.

mod report;

use std::time::Duration;

use clap::{Args, Subcommand};
use highwater_client::{Admin, NewSchedule, Schedule};
use serde_json::json;

use self::report::{Description, ScheduleRow};
use crate::args::OnCluster;
use crate::console::remark;
use crate::error::CliError;
use crate::output::OutputArgs;
use crate::produce::header::{Header, parse_header};
use crate::text::parse_duration;
use crate::topic_arg::TopicArg;

/// The subcommands of `highwater schedule`.
#[derive(Debug, Subcommand)]
pub(crate) enum ScheduleVerb {
    /// Create a schedule, or replace one
    #[command(alias = "create")]
    Set(SetArgs),
    /// List the schedules
    #[command(visible_alias = "ls")]
    List {
        /// The topic [default: all]
        topic: Option<TopicArg>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show a schedule, its next times and its last runs
    #[command(alias = "describe")]
    Show(Named),
    /// Stop storing the messages of a schedule
    Pause(Named),
    /// Continue with the next occurrence
    Resume(Named),
    /// Delete a schedule; its messages stay
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        #[command(flatten)]
        schedule: Named,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
    },
}

/// The arguments of every subcommand about one schedule.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The topic of its messages
    topic: TopicArg,
    /// The name of the schedule
    #[arg(value_name = "SCHEDULE")]
    name: String,
    #[command(flatten)]
    output: OutputArgs,
}

/// Arguments of `highwater schedule set`.
#[derive(Debug, Args)]
#[command(
    after_help = "An option that is left out gets its default. A schedule whose timing is unchanged keeps its next time."
)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    schedule: Named,
    /// The value of each message [default: an empty one]
    value: Option<String>,
    /// Minute, hour, day of the month, month and day of the week, such as '30 2 * * mon-fri'
    #[arg(long, value_name = "EXPRESSION", required_unless_present = "every", conflicts_with = "every")]
    cron: Option<String>,
    /// An interval, such as 90s or 1d, which counts from now
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    every: Option<Duration>,
    /// The time zone, such as Europe/Berlin [default: UTC]
    #[arg(long, alias = "timezone", value_name = "ZONE")]
    time_zone: Option<String>,
    /// The key of each message
    #[arg(short, long)]
    key: Option<String>,
    /// A header of each message; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = parse_header)]
    headers: Vec<Header>,
    /// How many of the latest occurrences to store after an outage [default: 1]
    #[arg(long, value_name = "COUNT")]
    catch_up: Option<u32>,
    /// Skip an occurrence while the last message is unfinished in a queue of the topic
    #[arg(long)]
    skip_overlap: bool,
}

/// Runs a subcommand of `highwater schedule`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<ScheduleVerb>) -> Result<(), CliError> {
    if let ScheduleVerb::Delete { schedule: Named { topic, name, .. }, yes: false } = &verb {
        return Err(CliError::NeedsYes(format!("deletes the schedule {name} of topic {topic}")));
    }
    let admin = connect.admin().await?;
    match verb {
        ScheduleVerb::Set(args) => set(&admin, args).await,
        ScheduleVerb::List { topic, output } => {
            let topic = match topic {
                Some(topic) => Some(topic.resolve(&admin).await?.to_string()),
                None => None,
            };
            let schedules = admin.list_schedules(topic.as_deref()).await?;
            output.print(&schedules.into_iter().map(ScheduleRow::new).collect::<Vec<_>>())
        }
        ScheduleVerb::Show(Named { topic, name, output }) => output
            .print(&Description::new(admin.describe_schedule(topic.resolve(&admin).await?.as_str(), &name).await?)),
        ScheduleVerb::Pause(Named { topic, name, output }) => {
            report(&output, "paused", admin.pause_schedule(topic.resolve(&admin).await?.as_str(), &name).await?)
        }
        ScheduleVerb::Resume(Named { topic, name, output }) => {
            report(&output, "resumed", admin.resume_schedule(topic.resolve(&admin).await?.as_str(), &name).await?)
        }
        ScheduleVerb::Delete { schedule: Named { topic, name, output }, .. } => {
            let topic = topic.resolve(&admin).await?.to_string();
            admin.delete_schedule(&topic, &name).await?;
            let object = json!({"topic": topic, "schedule": name, "deleted": true});
            output.done(format_args!("deleted schedule {name} of topic {topic}"), &object)
        }
    }
}

async fn set(admin: &Admin, args: SetArgs) -> Result<(), CliError> {
    let Named { topic, name, output } = args.schedule;
    let topic = topic.resolve(admin).await?.to_string();
    let mut schedule = match args.every {
        Some(interval) => NewSchedule::every(topic, name, interval),
        None => NewSchedule::cron(topic, name, args.cron.unwrap_or_default()),
    };
    schedule = schedule.value(args.value.unwrap_or_default()).skip_overlap(args.skip_overlap);
    if let Some(zone) = args.time_zone {
        schedule = schedule.time_zone(zone);
    }
    if let Some(key) = args.key {
        schedule = schedule.key(key);
    }
    if let Some(occurrences) = args.catch_up {
        schedule = schedule.catch_up(occurrences);
    }
    for header in args.headers {
        header.remark().inspect(|text| remark(format_args!("{text}")));
        schedule = schedule.header(header.name, header.value);
    }
    let saved = admin.set_schedule(schedule).await?;
    report(&output, if saved.is_new { "created" } else { "set" }, saved.schedule)
}

fn report(output: &OutputArgs, change: &str, schedule: Schedule) -> Result<(), CliError> {
    let mut text = format!("{change} schedule {} of topic {}", schedule.name, schedule.topic);
    if !schedule.is_paused {
        text += "; its next times are";
        schedule.next.iter().for_each(|time| text.extend(["\n  ", &time.local]));
    } else if change != "paused" {
        text += "; it stays paused until 'highwater schedule resume'";
    }
    output.done(format_args!("{text}"), &json!(ScheduleRow::new(schedule)))
}
