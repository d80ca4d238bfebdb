//! The settings of a queue group as a table and as a form, derived from the table of settings.
//!
//! A setting has one field for each of its parts, all with the name of its option. A form also holds what it showed, so
//! that only the settings that somebody edited are sent.

use std::time::Duration;

use highwater_notation::text::{exact_duration, ms, parse_duration};
use highwater_proto::v1::queue_backoff::Kind as Backoff;
use highwater_proto::v1::{self, OnExpiry, QueueBackoff, QueueBreaker, QueueOrder};
use highwater_service::default_queue_settings;
use highwater_types::queue::{QueueRate, TenantHeader};
use highwater_types::queue_settings;
use highwater_web::problem::{self, Problem};
use maud::{Markup, html};

use super::widgets::table;

/// The label of a part, and its choices; none for a text.
type Part = (&'static str, &'static [&'static str]);

/// The type of a setting.
trait Kind {
    type Wire;
    const PARTS: &'static [Part] = &[("", &[])];

    /// Returns the texts of the parts that apply. Joined by colons, they are the value of the option.
    fn texts(wire: Self::Wire) -> Vec<String>;

    fn parse(texts: &[&str]) -> Result<Self::Wire, String>;
}

fn duration_text(ms: u64) -> String {
    exact_duration(Duration::from_millis(ms))
}

fn parse_ms(text: &str) -> Result<u64, String> {
    parse_duration(text).map(ms)
}

pub(super) fn parse_count(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| format!("{text:?} is not a whole number from 0 to {}", u32::MAX))
}

impl Kind for Duration {
    type Wire = Option<u64>;

    fn texts(wire: Self::Wire) -> Vec<String> {
        wire.map(duration_text).into_iter().collect()
    }

    fn parse(texts: &[&str]) -> Result<Self::Wire, String> {
        parse_ms(&texts.concat()).map(Some)
    }
}

impl Kind for u32 {
    type Wire = Option<Self>;

    fn texts(wire: Self::Wire) -> Vec<String> {
        wire.iter().map(Self::to_string).collect()
    }

    fn parse(texts: &[&str]) -> Result<Self::Wire, String> {
        parse_count(&texts.concat()).map(Some)
    }
}

/// Implements [`Kind`] for enums, whose choices are their names in the protocol without its prefix.
macro_rules! choices {
    ($($Enum:ident: $prefix:literal, $choices:expr;)+) => {$(
        impl Kind for $Enum {
            type Wire = i32;
            const PARTS: &'static [Part] = &[("", &$choices)];

            fn texts(wire: i32) -> Vec<String> {
                vec![Self::try_from(wire).unwrap_or_default().as_str_name().trim_start_matches($prefix).to_lowercase()]
            }

            fn parse(texts: &[&str]) -> Result<i32, String> {
                let found = Self::from_str_name(&format!("{}{}", $prefix, texts.concat().to_uppercase()));
                found.map(i32::from).ok_or_else(|| format!("expected one of {}", $choices.join(", ")))
            }
        }
    )+};
}

choices! {
    QueueOrder: "QUEUE_ORDER_", ["none", "key", "partition"];
    OnExpiry: "ON_EXPIRY_", ["dead", "drop"];
}

impl Kind for QueueBackoff {
    type Wire = Option<Self>;
    const PARTS: &'static [Part] =
        &[("Kind", &["exponential", "linear", "fixed", "none"]), ("First", &[]), ("Longest", &[])];

    fn texts(wire: Self::Wire) -> Vec<String> {
        let (name, spans) = match wire.and_then(|backoff| backoff.kind) {
            None | Some(Backoff::None(_)) => ("none", vec![]),
            Some(Backoff::Fixed(it)) => ("fixed", vec![it.pause_ms]),
            Some(Backoff::Linear(it)) => ("linear", vec![it.step_ms, it.cap_ms]),
            Some(Backoff::Exponential(it)) => ("exponential", vec![it.first_ms, it.cap_ms]),
        };
        std::iter::once(name.to_owned()).chain(spans.into_iter().map(duration_text)).collect()
    }

    fn parse(texts: &[&str]) -> Result<Self::Wire, String> {
        let kind = match *texts {
            ["none", ..] => Backoff::None(v1::BackoffNone {}),
            ["fixed", first, ..] => Backoff::Fixed(v1::BackoffFixed { pause_ms: parse_ms(first)? }),
            ["linear", first, cap] => {
                Backoff::Linear(v1::BackoffLinear { step_ms: parse_ms(first)?, cap_ms: parse_ms(cap)? })
            }
            ["exponential", first, cap] => {
                Backoff::Exponential(v1::BackoffExponential { first_ms: parse_ms(first)?, cap_ms: parse_ms(cap)? })
            }
            _ => return Err("expected a kind, the first back-off and the longest one".to_owned()),
        };
        Ok(Some(Self { kind: Some(kind) }))
    }
}

impl Kind for QueueBreaker {
    type Wire = Option<Self>;
    const PARTS: &'static [Part] =
        &[("Failures in %, or off", &[]), ("Of at least", &[]), ("Within", &[]), ("Probe every", &[])];

    fn texts(wire: Self::Wire) -> Vec<String> {
        let Some(on) = wire.filter(|breaker| !breaker.is_off) else { return vec!["off".to_owned()] };
        let counts = [on.failures_percent, on.outcomes_min].map(|count| count.to_string());
        [counts, [on.window_ms, on.probe_after_ms].map(duration_text)].concat()
    }

    fn parse(texts: &[&str]) -> Result<Self::Wire, String> {
        Ok(Some(match *texts {
            ["off", ..] => Self { is_off: true, ..Self::default() },
            [percent, outcomes, window, probe] => Self {
                is_off: false,
                failures_percent: parse_count(percent)?,
                outcomes_min: parse_count(outcomes)?,
                window_ms: parse_ms(window)?,
                probe_after_ms: parse_ms(probe)?,
            },
            _ => return Err("expected off, or all four parts".to_owned()),
        }))
    }
}

/// Implements [`Kind`] for the types that have their text form on the wire.
macro_rules! texts {
    ($($Type:ty),+) => {$(
        impl Kind for $Type {
            type Wire = Option<String>;

            fn texts(wire: Self::Wire) -> Vec<String> {
                wire.into_iter().collect()
            }

            fn parse(texts: &[&str]) -> Result<Self::Wire, String> {
                texts.concat().parse::<Self>().map(|value| Some(value.to_string())).map_err(|error| error.to_string())
            }
        }
    )+};
}

texts!(QueueRate, TenantHeader);

struct Setting {
    option: &'static str,
    description: &'static str,
    parts: &'static [Part],
    texts: fn(&v1::QueueSettings) -> Vec<String>,
    set: fn(&mut v1::QueueSettings, &[&str]) -> Result<(), String>,
}

macro_rules! derive_settings {
    ($($key:ident, $field:ident: $kind:ident, $option:literal, $description:literal $(, $number:expr)?;)*) => {
        const SETTINGS: &[Setting] = &[$(Setting {
            option: $option,
            description: $description,
            parts: <$kind as Kind>::PARTS,
            texts: |settings| <$kind as Kind>::texts(Clone::clone(&settings.$key)),
            set: |settings, texts| <$kind as Kind>::parse(texts).map(|value| settings.$key = value),
        },)*];
    };
}

queue_settings!(derive_settings);

impl Setting {
    fn value(&self, settings: &v1::QueueSettings) -> String {
        (self.texts)(settings).join(":")
    }

    /// The name of the field with the value that the form showed.
    fn shown_name(&self) -> String {
        format!("shown-{}", self.option)
    }

    fn fields(&self, settings: &v1::QueueSettings) -> Markup {
        // A part that does not apply now starts with its default.
        let (texts, defaults) = ((self.texts)(settings), (self.texts)(&default_queue_settings()));
        html! {
            fieldset {
                legend { code { (self.option) } " " span.muted { (self.description) } }
                input type="hidden" name=(self.shown_name()) value=(self.value(settings));
                @for (place, (label, choices)) in self.parts.iter().enumerate() {
                    @let text = texts.get(place).or(defaults.get(place)).map_or("", String::as_str);
                    @let name = label.is_empty().then_some(self.option);
                    label {
                        (label)
                        @if choices.is_empty() {
                            input name=(self.option) value=(text) aria-label=[name] size="8" autocapitalize="none";
                        } @else {
                            select name=(self.option) aria-label=[name] {
                                @for choice in *choices { option selected[*choice == text] { (choice) } }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Shows the settings, with those that differ from their defaults first.
pub(super) fn settings_table(settings: &v1::QueueSettings) -> Markup {
    let defaults = default_queue_settings();
    let mut rows: Vec<_> = SETTINGS.iter().map(|it| (it, it.value(settings) == it.value(&defaults))).collect();
    rows.sort_by_key(|(_, is_default)| *is_default);
    let rows = html! {
        @for (setting, is_default) in rows {
            tr.stacked {
                td.whole { code { (setting.option) } }
                td.whole { (setting.value(settings)) @if !is_default { " " span.badge { "changed" } } }
                td.muted.wide { (setting.description) }
            }
        }
    };
    table("Settings", &["Setting", "Value", "Meaning"], rows)
}

/// Shows the fields of the settings whose options are wanted.
pub(super) fn settings_fields(settings: &v1::QueueSettings, is_wanted: fn(&str) -> bool) -> Markup {
    html! { .settings { @for setting in SETTINGS.iter().filter(|it| is_wanted(it.option)) { (setting.fields(settings)) } } }
}

/// The settings that somebody edited in a form.
#[derive(Default)]
pub(super) struct Edited {
    pub(super) settings: v1::QueueSettings,
    /// The same as options of the command line.
    pub(super) options: Vec<(&'static str, String)>,
}

impl Edited {
    pub(super) fn of(form: &[(String, String)]) -> problem::Result<Self> {
        let values = |wanted: &str| -> Vec<&str> {
            form.iter().filter(|(name, _)| name == wanted).map(|(_, value)| value.trim()).collect()
        };
        let mut edited = Self::default();
        for setting in SETTINGS.iter().filter(|setting| !values(setting.option).is_empty()) {
            let (mut settings, texts) = (edited.settings.clone(), values(setting.option));
            let invalid = |error| Problem::invalid(format!("the setting {} is invalid: {error}", setting.option));
            (setting.set)(&mut settings, &texts).map_err(invalid)?;
            let value = setting.value(&settings);
            if values(&setting.shown_name()) != [value.as_str()] {
                edited.settings = settings;
                edited.options.push((setting.option, value));
            }
        }
        Ok(edited)
    }
}
