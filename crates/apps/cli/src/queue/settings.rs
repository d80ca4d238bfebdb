//! The text forms of a queue group's settings: their options and their output, both derived from the table of settings.
//!
//! Invariant: a setting is printed in the form that its option accepts.

use std::time::Duration;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use highwater_client::{OnExpiry, QueueBackoff, QueueBreaker, QueueOrder, QueueRate, QueueSettings, TenantHeader};
use highwater_types::queue::settings::{self, Number};
use highwater_types::queue_settings;
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::names::Names;
use crate::output::{Page, Table};
use crate::text::{exact_duration, ms, parse_duration};

/// The default cap of a back-off that grows.
const BACKOFF_CAP: Duration = Duration::from_secs(3_600);

/// The restriction on the messages that workers may have at the same time.
static ORDERS: Names<QueueOrder> = Names(&[
    (QueueOrder::None, "none", "No restriction"),
    (QueueOrder::Key, "key", "One message per key at a time; different keys in parallel"),
    (QueueOrder::Partition, "partition", "One message per partition at a time"),
]);

/// The treatment of a message whose time to live has expired.
static EXPIRY_ACTIONS: Names<OnExpiry> = Names(&[
    (OnExpiry::Dead, "dead", "It becomes a dead message, which 'highwater dlq' shows"),
    (OnExpiry::Drop, "drop", "It counts as done"),
]);

/// Parses `none`, `fixed:D`, `linear:D[:CAP]` or `exponential:D[:CAP]`.
fn parse_backoff(text: &str) -> Result<QueueBackoff, String> {
    const FORMS: &str = "expected none, fixed:D, linear:D[:CAP] or exponential:D[:CAP], such as exponential:1s:1m";
    let mut parts = text.split(':');
    let kind = parts.next().unwrap_or_default();
    let spans: Vec<Duration> = parts.map(parse_duration).collect::<Result<_, _>>()?;
    let capped = |first: Duration, cap: Option<&Duration>| match cap {
        Some(cap) if *cap < first => Err(format!(
            "the cap {} is shorter than the initial back-off {}",
            exact_duration(*cap),
            exact_duration(first)
        )),
        Some(cap) => Ok(*cap),
        None => Ok(BACKOFF_CAP.max(first)),
    };
    match (kind, spans.as_slice()) {
        ("none", []) => Ok(QueueBackoff::None),
        ("fixed", [pause]) => Ok(QueueBackoff::Fixed { pause: *pause }),
        ("linear", [step, cap @ ..]) if cap.len() < 2 => {
            Ok(QueueBackoff::Linear { step: *step, cap: capped(*step, cap.first())? })
        }
        ("exponential", [first, cap @ ..]) if cap.len() < 2 => {
            Ok(QueueBackoff::Exponential { first: *first, cap: capped(*first, cap.first())? })
        }
        _ => Err(FORMS.to_owned()),
    }
}

/// Parses `off`, `PERCENT` or `PERCENT:OUTCOMES:WINDOW:PROBE`.
fn parse_breaker(text: &str) -> Result<QueueBreaker, String> {
    const FORMS: &str = "expected off, PERCENT, or PERCENT:OUTCOMES:WINDOW:PROBE, such as 90:100:30s:10s";
    if text == "off" {
        return Ok(QueueBreaker::Off);
    }
    let number = |text: &str| text.parse::<u32>().map_err(|_| FORMS.to_owned());
    match *text.split(':').collect::<Vec<_>>().as_slice() {
        [percent] => Ok(QueueBreaker::On {
            failures_percent: number(percent)?,
            outcomes_min: settings::BREAKER_OUTCOMES_MIN.default_as(),
            window: Duration::from_millis(settings::BREAKER_WINDOW_MS.default),
            probe_after: Duration::from_millis(settings::BREAKER_PROBE_AFTER_MS.default),
        }),
        [percent, outcomes, window, probe] => Ok(QueueBreaker::On {
            failures_percent: number(percent)?,
            outcomes_min: number(outcomes)?,
            window: parse_duration(window)?,
            probe_after: parse_duration(probe)?,
        }),
        _ => Err(FORMS.to_owned()),
    }
}

fn backoff_text(backoff: QueueBackoff) -> String {
    let (kind, first, cap) = match backoff {
        QueueBackoff::None => return "none".to_owned(),
        QueueBackoff::Fixed { pause } => return format!("fixed:{}", exact_duration(pause)),
        QueueBackoff::Linear { step, cap } => ("linear", step, cap),
        QueueBackoff::Exponential { first, cap } => ("exponential", first, cap),
        _ => return "unknown".to_owned(),
    };
    format!("{kind}:{}:{}", exact_duration(first), exact_duration(cap))
}

fn breaker_text(breaker: QueueBreaker) -> String {
    match breaker {
        QueueBreaker::Off => "off".to_owned(),
        QueueBreaker::On { failures_percent, outcomes_min, window, probe_after } => {
            format!("{failures_percent}:{outcomes_min}:{}:{}", exact_duration(window), exact_duration(probe_after))
        }
        _ => "unknown".to_owned(),
    }
}

/// The type of a setting, with the form of its option and of its output.
trait Kind: Copy {
    const VALUE_NAME: &'static str;
    /// The end of the option's help text.
    const FORMS: &'static str = "";

    /// Adds the parser to the option of a setting; a numeric setting comes with its range.
    fn with_parser(arg: Arg, number: Option<Number>) -> Arg;

    fn json(self) -> Value;

    /// Returns the value in the form that the option accepts.
    fn text(self) -> Value {
        self.json()
    }
}

impl Kind for Duration {
    const VALUE_NAME: &'static str = "DURATION";

    fn with_parser(arg: Arg, _: Option<Number>) -> Arg {
        arg.value_parser(parse_duration)
    }

    fn json(self) -> Value {
        ms(self).into()
    }

    fn text(self) -> Value {
        exact_duration(self).into()
    }
}

impl Kind for u32 {
    const VALUE_NAME: &'static str = "COUNT";

    /// The maximum is left to the node, which may be newer and allow more.
    fn with_parser(arg: Arg, number: Option<Number>) -> Arg {
        let min = number.map_or(0, |number| number.min.cast_signed());
        arg.value_parser(clap::value_parser!(u32).range(min..))
    }

    fn json(self) -> Value {
        self.into()
    }
}

impl Kind for QueueBackoff {
    const VALUE_NAME: &'static str = "BACKOFF";
    const FORMS: &'static str = ": none, fixed:D, linear:D:CAP or exponential:D:CAP";

    fn with_parser(arg: Arg, _: Option<Number>) -> Arg {
        arg.value_parser(parse_backoff)
    }

    fn json(self) -> Value {
        backoff_text(self).into()
    }
}

impl Kind for QueueOrder {
    const VALUE_NAME: &'static str = "ORDER";

    fn with_parser(arg: Arg, _: Option<Number>) -> Arg {
        arg.value_parser(ORDERS.parser())
    }

    fn json(self) -> Value {
        ORDERS.name(Some(self)).into()
    }
}

impl Kind for OnExpiry {
    const VALUE_NAME: &'static str = "FATE";

    fn with_parser(arg: Arg, _: Option<Number>) -> Arg {
        arg.value_parser(EXPIRY_ACTIONS.parser())
    }

    fn json(self) -> Value {
        EXPIRY_ACTIONS.name(Some(self)).into()
    }
}

impl Kind for QueueBreaker {
    const VALUE_NAME: &'static str = "BREAKER";
    const FORMS: &'static str = ": off, PERCENT of failures, or PERCENT:OUTCOMES:WINDOW:PROBE";

    fn with_parser(arg: Arg, _: Option<Number>) -> Arg {
        arg.value_parser(parse_breaker)
    }

    fn json(self) -> Value {
        breaker_text(self).into()
    }
}

impl Kind for QueueRate {
    const VALUE_NAME: &'static str = "RATE";
    const FORMS: &'static str = ": off, or such as 100/s, 5/10m or, with a burst, 1000/h:50";

    fn with_parser(arg: Arg, _: Option<Number>) -> Arg {
        arg.value_parser(str::parse::<Self>)
    }

    fn json(self) -> Value {
        self.to_string().into()
    }
}

impl Kind for TenantHeader {
    const VALUE_NAME: &'static str = "NAME";
    const FORMS: &'static str =
        "; default is the header tenant of a record, and MessageGroupId in a standard SQS queue";

    fn with_parser(arg: Arg, _: Option<Number>) -> Arg {
        arg.value_parser(str::parse::<Self>)
    }

    fn json(self) -> Value {
        self.to_string().into()
    }
}

/// Returns the option of a setting. The default is only shown: without the option, a setting keeps its value.
fn option<T: Kind>(name: &'static str, description: &str, default: Option<T>, number: Option<Number>) -> Arg {
    let default = default.map(T::text).unwrap_or_default();
    let default = default.as_str().map_or_else(|| default.to_string(), str::to_owned);
    let help = format!("{description}{} [default: {default}]", T::FORMS);
    T::with_parser(Arg::new(name).long(name).value_name(T::VALUE_NAME).help(help), number)
}

/// The options that change the settings of a queue group.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SettingsArgs(pub(super) QueueSettings);

/// All settings of a queue group in the output. The names of the JSON keys are a contract.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SettingsRow(pub(super) QueueSettings);

/// Derives the options and the output from the table of settings.
macro_rules! derive_forms {
    ($($key:ident, $field:ident: $kind:ident, $option:literal, $description:literal $(, $number:expr)?;)*) => {
        impl Args for SettingsArgs {
            fn augment_args(command: Command) -> Command {
                let defaults = QueueSettings::defaults();
                command$(.arg(option($option, $description, defaults.$field, None$(.or(Some($number)))?)))*
            }

            fn augment_args_for_update(command: Command) -> Command {
                Self::augment_args(command)
            }
        }

        impl FromArgMatches for SettingsArgs {
            fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
                let mut args = Self::default();
                args.update_from_arg_matches(matches)?;
                Ok(args)
            }

            fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
                $(self.0.$field = matches.get_one::<$kind>($option).copied().or(self.0.$field);)*
                Ok(())
            }
        }

        impl SettingsRow {
            /// Returns the name of each option, and its value in the form that the option accepts.
            fn options(&self) -> Vec<(&'static str, Value)> {
                vec![$(($option, self.0.$field.map(Kind::text).into()),)*]
            }
        }

        impl Serialize for SettingsRow {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_map([$((stringify!($key), self.0.$field.map(Kind::json)),)*])
            }
        }
    };
}

queue_settings!(derive_forms);

impl SettingsRow {
    /// Formats the settings, one per line, with the names of their options.
    pub(super) fn table(&self, page: Page) -> String {
        Table::default().rows(self.options()).render(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_backoff_is_understood_and_shown_as_it_is_written() {
        for text in ["none", "fixed:10s", "linear:1s:5m", "exponential:500ms:1h"] {
            assert_eq!(parse_backoff(text).map(backoff_text), Ok(text.to_owned()));
        }
        let linear = QueueBackoff::Linear { step: Duration::from_secs(2), cap: BACKOFF_CAP };
        assert_eq!(parse_backoff("linear:2s"), Ok(linear), "a cap may be left out");
        let long = Duration::from_secs(7_200);
        assert_eq!(parse_backoff("exponential:2h"), Ok(QueueBackoff::Exponential { first: long, cap: long }));
    }

    #[test]
    fn what_is_no_backoff_is_refused_with_what_would_do() {
        for text in ["", "fixed", "none:1s", "fixed:1s:2s", "linear", "exponential:1s:2s:3s", "random:1s"] {
            assert!(parse_backoff(text).unwrap_err().contains("exponential:1s:1m"), "{text}");
        }
        assert!(parse_backoff("fixed:soon").unwrap_err().contains("\"soon\""));
        assert!(parse_backoff("exponential:1m:1s").unwrap_err().contains("shorter"));
    }

    #[test]
    fn a_breaker_is_off_a_share_or_all_of_it() {
        for text in ["off", "50:20:1m:5s"] {
            assert_eq!(parse_breaker(text).map(breaker_text), Ok(text.to_owned()));
        }
        assert_eq!(parse_breaker("80").map(breaker_text), Ok("80:100:30s:10s".to_owned()));
        for text in ["", "on", "50:20", "50:20:1m", "x:20:1m:5s"] {
            assert!(parse_breaker(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_documentation_has_the_defaults() {
        let page = include_str!("../../../../../docs/concepts/queues.md");
        for (option, default) in SettingsRow(QueueSettings::defaults()).options() {
            let start = format!("| `--{option}` | ");
            let line = page.lines().find_map(|line| line.strip_prefix(&start)).unwrap_or_else(|| panic!("{option}"));
            let (shown, _) = line.split_once(" | ").unwrap();
            let default = default.as_str().map_or_else(|| default.to_string(), str::to_owned);
            assert_eq!(shown.trim_matches('`'), default, "{option}");
        }
    }

    #[test]
    fn settings_are_shown_under_the_names_of_their_options() {
        let settings = QueueSettings::new().lease(Duration::from_secs(30)).attempts_max(5).breaker(QueueBreaker::Off);
        let row = SettingsRow(settings);
        let table = row.table(Page::PLAIN);
        assert!(
            table.starts_with("lease               30s\nmax-lease           -\nmax-attempts        5\n"),
            "{table}"
        );
        let json = serde_json::to_string(&row).unwrap();
        assert!(json.starts_with(r#"{"lease_ms":30000,"lease_total_ms_max":null,"attempts_max":5,"backoff":null"#));
        assert!(json.contains(r#""on_expiry":null,"breaker":"off","rate":null,"#), "{json}");
    }
}
