//! `highwater queue set`: creates a queue group, or changes its settings.

use std::time::Duration;

use clap::Args;
use highwater_client::{Admin, QueueSettings, QueueStart};

use super::settings::{SettingsArgs, SettingsRow};
use super::{QueueArg, QueueName};
use crate::console::remark;
use crate::error::{About as _, CliError};
use crate::names::Names;
use crate::output::{OutputArgs, Page, Report, row};
use crate::text::{ms, parse_duration, rounded_duration};

/// The first message of a new queue group.
pub(crate) static STARTS: Names<QueueStart> = Names(&[
    (QueueStart::Kept, "start", "At the first message that the topic still has"),
    (QueueStart::End, "end", "At the end: only new messages"),
]);

/// Arguments of `queue set`.
#[derive(Debug, Args)]
#[command(after_help = "Settings without an option keep their value, or get the default in a new group.")]
pub(crate) struct SetArgs {
    #[command(flatten)]
    queue: QueueArg,
    #[command(flatten)]
    settings: SettingsArgs,
    /// Where a new group starts [default: start]
    #[arg(long, value_name = "PLACE", value_parser = STARTS.parser())]
    from: Option<QueueStart>,
    /// Keep finished messages for 'queue replay', such as 7d; off frees them
    #[arg(long, value_name = "DURATION", value_parser = parse_history)]
    keep_history: Option<Duration>,
    #[command(flatten)]
    output: OutputArgs,
}

fn parse_history(text: &str) -> Result<Duration, String> {
    if text == "off" { Ok(Duration::ZERO) } else { parse_duration(text) }
}

/// Creates or changes the queue group, and prints its settings.
pub(super) async fn run(admin: &Admin, args: SetArgs) -> Result<(), CliError> {
    let (settings, start) = (args.settings.0, args.from.unwrap_or_default());
    let queue = args.queue.resolve(admin).await?;
    let protocols = if queue.is_attached() { vec!["amqp", "sqs"] } else { vec![queue.group.as_str()] };
    let limits: Vec<_> = protocols.into_iter().flat_map(|protocol| limits_of(protocol, &settings)).collect();
    let limits_tenants =
        settings.tenant_rate.is_some_and(|rate| !rate.is_off()) || settings.tenant_concurrency > Some(0);
    let has_settings = settings != QueueSettings::default();
    let (settings, is_new) =
        admin.set_queue(queue.topic.as_str(), &queue.group, settings, start).await.about(&queue)?;
    limits.into_iter().for_each(remark);
    if limits_tenants {
        let described = admin.describe_queue(queue.topic.as_str(), &queue.group).await.about(&queue)?;
        super::tenant::explain_partitions(&described);
    }
    if let Some(keep) = args.keep_history {
        let kept = admin.set_queue_history(queue.topic.as_str(), &queue.group, keep).await.about(&queue);
        if kept.is_err() && (is_new || has_settings) {
            remark("only --keep-history has failed; the queue has the other settings");
        }
        kept?;
        remark(match keep.is_zero() {
            true => "finished messages are freed".to_owned(),
            false => format!("finished messages are kept for {}", rounded_duration(ms(keep))),
        });
    }
    if !is_new && args.from.is_some() {
        remark("the group already existed and keeps its position; --from is only for new groups");
    }
    args.output.print(&Set::new(queue, is_new, settings))
}

/// Returns what to say about settings that the clients of a queue's own protocol do not notice.
fn limits_of(group: &str, given: &QueueSettings) -> Vec<&'static str> {
    let (has_max_lease, has_breaker) = (given.lease_total_max.is_some(), given.breaker.is_some());
    let limits = match group {
        "amqp" => [
            (
                given.lease.is_some() || has_max_lease,
                "--lease and --max-lease do not apply to AMQP consumers, except that one counts as stuck after two leases",
            ),
            (has_breaker, "--breaker counts AMQP's requeues only once --max-attempts or --backoff is set"),
        ],
        "sqs" => [
            (given.backoff.is_some() || has_breaker, "--backoff and --breaker do not apply to SQS clients"),
            (has_max_lease, "for SQS clients, --max-lease limits only ChangeMessageVisibility"),
        ],
        _ => return Vec::new(),
    };
    limits.into_iter().filter_map(|(is_given, text)| is_given.then_some(text)).collect()
}

row! {
    struct Set(queue: QueueName, is_new: bool, settings: QueueSettings) {
        #[serde(skip)]
        shown: String = queue.to_string(),
        topic: String = queue.topic.as_str().to_owned(),
        group: String = queue.group,
        is_new: bool = is_new,
        settings: SettingsRow = SettingsRow(settings),
    }
}

impl Report for Set {
    fn table(&self, page: Page) -> String {
        let what = if self.is_new { "is created" } else { "is set" };
        format!("{} {what}\n\n{}", self.shown, self.settings.table(page))
    }
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;
    use highwater_client::{OnExpiry, QueueBackoff, QueueBreaker, QueueOrder};

    use super::*;
    use crate::args::parsed;

    fn parse(arguments: &[&str]) -> Result<SetArgs, ErrorKind> {
        parsed(&[&["orders"], arguments].concat())
    }

    #[test]
    fn what_is_not_given_is_not_told() {
        let args = parse(&["--group", "billing"]).unwrap();
        assert_eq!((args.settings.0, args.from), (QueueSettings::new(), None));
    }

    #[test]
    fn every_option_reaches_the_settings() {
        let line = "-g billing --max-attempts 3 --backoff fixed:5s --lease 1m --max-lease 1h --order key --in-flight 1 \
                    --worker-in-flight 2 --oldest-every 0 --look-ahead 4 --window 5 --max-dead 6 --on-expiry drop \
                    --breaker off --from end";
        let args = parse(&line.split_whitespace().collect::<Vec<_>>()).unwrap();
        let found = args.settings.0;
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
            (&["--keep-history", "long"][..], ErrorKind::ValueValidation),
            (&["-g", ""], ErrorKind::InvalidValue),
            (&["-g", "b", "--max-attempts", "0"], ErrorKind::ValueValidation),
            (&["-g", "b", "--backoff", "often"], ErrorKind::ValueValidation),
            (&["-g", "b", "--order", "random"], ErrorKind::InvalidValue),
        ] {
            assert_eq!(parse(arguments).unwrap_err(), kind, "{arguments:?}");
        }
    }

    #[test]
    fn a_setting_without_effect_on_a_protocol_is_pointed_out() {
        let given = parse(&["-g", "sqs", "--backoff", "fixed:8s"]).unwrap().settings.0;
        assert_eq!(["sqs", "amqp", "billing"].map(|group| limits_of(group, &given).len()), [1, 0, 0]);
    }

    #[test]
    fn what_was_set_is_shown() {
        let queue = QueueName::new("orders".parse().unwrap(), "billing".to_owned());
        let set = Set::new(queue, true, QueueSettings::new().attempts_max(3));
        assert!(
            set.table(Page::PLAIN)
                .starts_with("queue group billing of topic orders is created\n\nlease               -\n")
        );
        let json = serde_json::to_string(&set).unwrap();
        assert!(json.starts_with(r#"{"topic":"orders","group":"billing","is_new":true,"settings":{"lease_ms":null,"#));
    }
}
