//! `highwater queue set`: creates a queue group, or changes its settings.

use std::time::Duration;

use clap::Args;
use highwater_client::{Admin, OnExpiry, QueueBackoff, QueueBreaker, QueueOrder, QueueSettings, QueueStart};

use super::QueueName;
use super::settings::{EXPIRY_ACTIONS, ORDERS, SettingsRow, parse_backoff, parse_breaker, with_default};
use crate::console::remark;
use crate::error::{About as _, CliError};
use crate::names::Names;
use crate::output::{OutputArgs, Page, Report, row};

/// The first message of a new queue group.
static STARTS: Names<QueueStart> = Names(&[
    (QueueStart::Kept, "start", "At the first message that the topic still has"),
    (QueueStart::End, "end", "At the end: only new messages"),
]);

/// Arguments of `queue set`.
#[derive(Debug, Args)]
#[command(after_help = "Settings without an option keep their value, or get the default in a new group.")]
#[command(mut_args = with_default)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    queue: QueueName,
    /// Number of failed attempts after which a message is dead
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    max_attempts: Option<u32>,
    /// Back-off before a message is retried after a failure: none, fixed:D, linear:D:CAP or exponential:D:CAP
    #[arg(long, value_name = "BACKOFF", value_parser = parse_backoff)]
    backoff: Option<QueueBackoff>,
    /// How long a worker may keep a message without extending the lease
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    lease: Option<Duration>,
    /// Maximum total duration of a lease, including extensions
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    max_lease: Option<Duration>,
    /// Ordering guarantee: which messages may be leased at the same time
    #[arg(long, value_name = "ORDER", value_parser = ORDERS.parser())]
    order: Option<QueueOrder>,
    /// Maximum number of leased messages, per partition
    #[arg(long, value_name = "COUNT")]
    in_flight: Option<u32>,
    /// Maximum number of messages leased to one worker, per partition
    #[arg(long, value_name = "COUNT")]
    worker_in_flight: Option<u32>,
    /// Every Nth message delivered is the oldest, whatever its priority; 0 disables this
    #[arg(long, value_name = "COUNT")]
    oldest_every: Option<u32>,
    /// Number of messages among which priorities and tenants are compared
    #[arg(long, value_name = "COUNT")]
    look_ahead: Option<u32>,
    /// Maximum number of messages per partition that are tracked and not done
    #[arg(long, value_name = "COUNT")]
    window: Option<u32>,
    /// Stop delivery from a partition with this many dead messages
    #[arg(long, value_name = "COUNT")]
    max_dead: Option<u32>,
    /// What happens to a message whose time to live has expired
    #[arg(long, value_name = "FATE", value_parser = EXPIRY_ACTIONS.parser())]
    on_expiry: Option<OnExpiry>,
    /// When the group pauses automatically: off, PERCENT of failures, or PERCENT:OUTCOMES:WINDOW:PROBE
    #[arg(long, value_name = "BREAKER", value_parser = parse_breaker)]
    breaker: Option<QueueBreaker>,
    /// Where a new group starts [default: start]
    #[arg(long, value_name = "PLACE", value_parser = STARTS.parser())]
    from: Option<QueueStart>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Creates or changes the queue group, and prints its settings.
pub(super) async fn run(admin: &Admin, args: SetArgs) -> Result<(), CliError> {
    let (settings, start) = (settings(&args), args.from.unwrap_or_default());
    let set = admin.set_queue(args.queue.topic.as_str(), &args.queue.group, settings, start).await;
    let (settings, is_new) = set.about(&args.queue)?;
    if !is_new && args.from.is_some() {
        remark("the group already existed and keeps its position; --from is only for new groups");
    }
    args.output.print(&Set::new(args.queue, is_new, settings))
}

fn settings(args: &SetArgs) -> QueueSettings {
    let mut settings = QueueSettings::new();
    settings.lease = args.lease;
    settings.lease_total_max = args.max_lease;
    settings.attempts_max = args.max_attempts;
    settings.backoff = args.backoff;
    settings.order = args.order;
    settings.in_flight_max = args.in_flight;
    settings.worker_in_flight_max = args.worker_in_flight;
    settings.oldest_every = args.oldest_every;
    settings.look_ahead = args.look_ahead;
    settings.entries_max = args.window;
    settings.dead_max = args.max_dead;
    settings.on_expiry = args.on_expiry;
    settings.breaker = args.breaker;
    settings
}

row! {
    struct Set(queue: QueueName, is_new: bool, settings: QueueSettings) {
        topic: String = queue.topic.as_str().to_owned(),
        group: String = queue.group,
        is_new: bool = is_new,
        settings: SettingsRow = SettingsRow(settings),
    }
}

impl Report for Set {
    fn table(&self, page: Page) -> String {
        let what = if self.is_new { "is created" } else { "is set" };
        format!("queue group {} of topic {} {what}\n\n{}", self.group, self.topic, self.settings.table(page))
    }
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;
    use crate::args::parsed;

    fn parse(arguments: &[&str]) -> Result<SetArgs, ErrorKind> {
        parsed(&[&["orders"], arguments].concat())
    }

    #[test]
    fn what_is_not_given_is_not_told() {
        let args = parse(&["--group", "billing"]).unwrap();
        assert_eq!((settings(&args), args.from), (QueueSettings::new(), None));
    }

    #[test]
    fn every_option_reaches_the_settings() {
        let line = "-g billing --max-attempts 3 --backoff fixed:5s --lease 1m --max-lease 1h --order key --in-flight 1 \
                    --worker-in-flight 2 --oldest-every 0 --look-ahead 4 --window 5 --max-dead 6 --on-expiry drop \
                    --breaker off --from end";
        let args = parse(&line.split_whitespace().collect::<Vec<_>>()).unwrap();
        let found = settings(&args);
        let secs = Duration::from_secs;
        assert_eq!(
            (found.lease, found.lease_total_max, found.attempts_max),
            (Some(secs(60)), Some(secs(3600)), Some(3))
        );
        assert_eq!(found.backoff, Some(QueueBackoff::Fixed { pause: secs(5) }));
        assert_eq!((found.order, found.on_expiry), (Some(QueueOrder::Key), Some(OnExpiry::Drop)));
        assert_eq!((found.in_flight_max, found.worker_in_flight_max, found.oldest_every), (Some(1), Some(2), Some(0)));
        assert_eq!((found.look_ahead, found.entries_max, found.dead_max), (Some(4), Some(5), Some(6)));
        assert_eq!((found.breaker, args.from), (Some(QueueBreaker::Off), Some(QueueStart::End)));
    }

    #[test]
    fn a_line_that_makes_no_sense_is_refused() {
        for (arguments, kind) in [
            (&[][..], ErrorKind::MissingRequiredArgument),
            (&["-g", ""], ErrorKind::InvalidValue),
            (&["-g", "b", "--max-attempts", "0"], ErrorKind::ValueValidation),
            (&["-g", "b", "--backoff", "often"], ErrorKind::ValueValidation),
            (&["-g", "b", "--order", "random"], ErrorKind::InvalidValue),
        ] {
            assert_eq!(parse(arguments).unwrap_err(), kind, "{arguments:?}");
        }
    }

    #[test]
    fn what_was_set_is_shown() {
        let queue = parse(&["-g", "billing"]).unwrap().queue;
        let set = Set::new(queue, true, QueueSettings::new().attempts_max(3));
        assert!(
            set.table(Page::PLAIN)
                .starts_with("queue group billing of topic orders is created\n\nlease             -\n")
        );
        let json = serde_json::to_string(&set).unwrap();
        assert!(json.starts_with(r#"{"topic":"orders","group":"billing","is_new":true,"settings":{"lease_ms":null,"#));
    }
}
