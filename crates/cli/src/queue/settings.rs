//! The text forms of a queue group's settings: parses `--backoff` and `--breaker`, and formats all settings.
//!
//! Invariant: a setting is printed in the form that its option accepts.

use std::time::Duration;

use clap::Arg;
use highwater_client::{OnExpiry, QueueBackoff, QueueBreaker, QueueOrder, QueueSettings};
use highwater_types::queue::defaults;
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::names::Names;
use crate::output::{Page, Table};
use crate::text::{exact_duration, ms, parse_duration};

/// The default cap of a back-off that grows.
const BACKOFF_CAP: Duration = Duration::from_secs(3_600);

/// The restriction on the messages that workers may have at the same time.
pub(super) static ORDERS: Names<QueueOrder> = Names(&[
    (QueueOrder::None, "none", "No restriction"),
    (QueueOrder::Key, "key", "One message per key at a time; different keys in parallel"),
    (QueueOrder::Partition, "partition", "One message per partition at a time"),
]);

/// The treatment of a message whose time to live has expired.
pub(super) static EXPIRY_ACTIONS: Names<OnExpiry> = Names(&[
    (OnExpiry::Dead, "dead", "It becomes a dead message, which 'highwater dlq' shows"),
    (OnExpiry::Drop, "drop", "It counts as done"),
]);

/// Parses `none`, `fixed:D`, `linear:D[:CAP]` or `exponential:D[:CAP]`.
pub(super) fn parse_backoff(text: &str) -> Result<QueueBackoff, String> {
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
pub(super) fn parse_breaker(text: &str) -> Result<QueueBreaker, String> {
    const FORMS: &str = "expected off, PERCENT, or PERCENT:OUTCOMES:WINDOW:PROBE, such as 90:100:30s:10s";
    if text == "off" {
        return Ok(QueueBreaker::Off);
    }
    let number = |text: &str| text.parse::<u32>().map_err(|_| FORMS.to_owned());
    match *text.split(':').collect::<Vec<_>>().as_slice() {
        [percent] => Ok(QueueBreaker::On {
            failures_percent: number(percent)?,
            outcomes_min: defaults::BREAKER_OUTCOMES_MIN,
            window: Duration::from_millis(defaults::BREAKER_WINDOW_MS),
            probe_after: Duration::from_millis(defaults::BREAKER_PROBE_AFTER_MS),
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

/// All settings of a queue group in the output. The names of the JSON keys are a contract.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SettingsRow(pub(super) QueueSettings);

impl SettingsRow {
    /// Returns each setting: the name of its option, the key of its JSON, and its value.
    fn fields(&self) -> [(&'static str, &'static str, Value); 13] {
        let Self(settings) = self;
        [
            ("lease", "lease_ms", settings.lease.map(ms).into()),
            ("max-lease", "lease_total_ms_max", settings.lease_total_max.map(ms).into()),
            ("max-attempts", "attempts_max", settings.attempts_max.into()),
            ("backoff", "backoff", settings.backoff.map(backoff_text).into()),
            ("order", "order", settings.order.map(|order| ORDERS.name(Some(order))).into()),
            ("in-flight", "in_flight_max", settings.in_flight_max.into()),
            ("worker-in-flight", "worker_in_flight_max", settings.worker_in_flight_max.into()),
            ("oldest-every", "oldest_every", settings.oldest_every.into()),
            ("look-ahead", "look_ahead", settings.look_ahead.into()),
            ("window", "entries_max", settings.entries_max.into()),
            ("max-dead", "dead_max", settings.dead_max.into()),
            ("on-expiry", "on_expiry", settings.on_expiry.map(|action| EXPIRY_ACTIONS.name(Some(action))).into()),
            ("breaker", "breaker", settings.breaker.map(breaker_text).into()),
        ]
    }

    /// Returns the name of each option, and its value in the form that the option accepts.
    fn options(&self) -> [(&'static str, Value); 13] {
        self.fields().map(|(option, key, value)| match value.as_u64() {
            Some(ms) if key.contains("_ms") => (option, exact_duration(Duration::from_millis(ms)).into()),
            _ => (option, value),
        })
    }

    /// Formats the settings, one per line, with the names of their options.
    pub(super) fn table(&self, page: Page) -> String {
        Table::default().rows(self.options()).render(page)
    }
}

/// Adds the default to the help text of an option that is a setting of queue groups.
pub(super) fn with_default(arg: Arg) -> Arg {
    let defaults = SettingsRow(QueueSettings::defaults()).options();
    let Some((_, default)) = defaults.into_iter().find(|(option, _)| arg.get_long() == Some(*option)) else {
        return arg;
    };
    let default = default.as_str().map_or_else(|| default.to_string(), str::to_owned);
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    arg.help(format!("{help} [default: {default}]"))
}

impl Serialize for SettingsRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.fields().into_iter().map(|(_, key, value)| (key, value)))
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
        let page = include_str!("../../../../docs/queues.md");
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
        assert!(table.starts_with("lease             30s\nmax-lease         -\nmax-attempts      5\n"), "{table}");
        let json = serde_json::to_string(&row).unwrap();
        assert!(json.starts_with(r#"{"lease_ms":30000,"lease_total_ms_max":null,"attempts_max":5,"backoff":null"#));
        assert!(json.ends_with(r#""on_expiry":null,"breaker":"off"}"#), "{json}");
    }
}
