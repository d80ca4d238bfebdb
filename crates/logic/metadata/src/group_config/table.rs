//! The table of group settings: their names, their ranges, and their values as text.

use std::ops::RangeInclusive;

use jiff::SpanRelativeTo;
use jiff::fmt::temporal::SpanParser;

use super::{GroupConfig, ShareReset};
use crate::nearest;

/// The longest value, in bytes. Without it, leading zeros could make a valid number of any size.
const VALUE_BYTES_MAX: usize = 64;

/// The beginnings of the names that only Kafka has, each with the reason.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("consumer.assignment.interval.ms", "partitions are assigned without a delay"),
    ("share.assignment.interval.ms", "partitions are assigned without a delay"),
    ("errors.deadletterqueue.", "dead letters stay in their topic; use `highwater dlq`"),
    ("streams.", "run Kafka Streams with group.protocol=classic"),
];

#[derive(Debug)]
pub struct GroupSetting {
    pub name: &'static str,
    /// What it does, in one sentence.
    pub description: &'static str,
    place: Place,
}

/// The place of a setting in [`GroupConfig`].
#[derive(Debug)]
enum Place {
    /// The range, the field and the method of a number.
    Number(RangeInclusive<u32>, fn(&mut GroupConfig) -> &mut Option<u32>, fn(&GroupConfig) -> u32),
    Renew,
    Isolation,
    Reset,
}

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueKind {
    /// A whole number.
    Number,
    /// `true` or `false`.
    Boolean,
    /// Any other text.
    Text,
}

/// The reason for refusing a group setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupSettingError {
    #[error("there is no group setting {name:?}{}", meant.map(|name| format!("; did you mean '{name}'?")).unwrap_or_default())]
    Unknown {
        name: String,
        /// A similar name.
        meant: Option<&'static str>,
    },
    /// Only Kafka has this setting.
    #[error("the group setting {name:?} is not supported: {reason}")]
    Unsupported {
        name: String,
        /// The reason, or what to use instead.
        reason: &'static str,
    },
    #[error("'{name}' must be {expected}, not {value:?}")]
    Invalid {
        name: &'static str,
        /// The valid values.
        expected: String,
        value: String,
    },
}

impl GroupSetting {
    /// All settings, sorted by name.
    pub const ALL: &[Self] = &[
        Self {
            name: "consumer.heartbeat.interval.ms",
            description: "The time between the heartbeats of a member with group.protocol=consumer.",
            place: Place::Number(
                5_000..=15_000,
                |config| &mut config.consumer_heartbeat_interval_ms,
                GroupConfig::consumer_heartbeat_interval_ms,
            ),
        },
        Self {
            name: "consumer.session.timeout.ms",
            description: "The time without a heartbeat after which a member with group.protocol=consumer is removed.",
            place: Place::Number(
                45_000..=60_000,
                |config| &mut config.consumer_session_timeout_ms,
                GroupConfig::consumer_session_timeout_ms,
            ),
        },
        Self {
            name: "share.auto.offset.reset",
            description: "Where a share group begins in a partition that it has not read before.",
            place: Place::Reset,
        },
        Self {
            name: "share.delivery.count.limit",
            description: "The most deliveries of one record.",
            place: Place::Number(2..=25, |config| &mut config.share_delivery_limit, GroupConfig::share_delivery_limit),
        },
        Self {
            name: "share.heartbeat.interval.ms",
            description: "The time between the heartbeats of a share consumer.",
            place: Place::Number(
                5_000..=15_000,
                |config| &mut config.share_heartbeat_interval_ms,
                GroupConfig::share_heartbeat_interval_ms,
            ),
        },
        Self {
            name: "share.isolation.level",
            description: "Whether a share group gets the records of open and aborted transactions.",
            place: Place::Isolation,
        },
        Self {
            name: "share.partition.max.record.locks",
            description: "The most records of one partition that are acquired at a time.",
            place: Place::Number(100..=10_000, |config| &mut config.share_locks_max, GroupConfig::share_locks_max),
        },
        Self {
            name: "share.record.lock.duration.ms",
            description: "The time for which an acquired record belongs to its consumer.",
            place: Place::Number(1_000..=3_600_000, |config| &mut config.share_lock_ms, GroupConfig::share_lock_ms),
        },
        Self {
            name: "share.renew.acknowledge.enable",
            description: "Whether a share consumer may renew the lock of a record.",
            place: Place::Renew,
        },
        Self {
            name: "share.session.timeout.ms",
            description: "The time without a heartbeat after which a share consumer is removed.",
            place: Place::Number(
                45_000..=60_000,
                |config| &mut config.share_session_timeout_ms,
                GroupConfig::share_session_timeout_ms,
            ),
        },
    ];

    pub(super) fn named(name: &str) -> Result<&'static Self, GroupSettingError> {
        Self::ALL.iter().find(|setting| setting.name == name).ok_or_else(|| {
            let name = shortened(name);
            match UNSUPPORTED.iter().find(|(start, _)| name.starts_with(start)) {
                Some((_, reason)) => GroupSettingError::Unsupported { name, reason },
                None => {
                    GroupSettingError::Unknown { meant: nearest(&name, Self::ALL.iter().map(|one| one.name)), name }
                }
            }
        })
    }

    /// Returns the type of its values.
    pub const fn kind(&self) -> ValueKind {
        match self.place {
            Place::Number(..) => ValueKind::Number,
            Place::Renew => ValueKind::Boolean,
            Place::Isolation | Place::Reset => ValueKind::Text,
        }
    }

    /// Returns its default as text.
    pub fn default_value(&self) -> String {
        match self.place {
            Place::Number(_, _, value) => value(&GroupConfig::default()).to_string(),
            Place::Renew => GroupConfig::default().share_renew().to_string(),
            Place::Isolation => "read_uncommitted".to_owned(),
            Place::Reset => "latest".to_owned(),
        }
    }
}

impl GroupConfig {
    /// Checks a value, and sets it.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), GroupSettingError> {
        let GroupSetting { name, place, .. } = GroupSetting::named(name)?;
        let invalid = || GroupSettingError::Invalid { name, expected: place.expected(), value: shortened(value) };
        place.fill(self, value).ok_or_else(invalid)
    }
}

impl Place {
    fn fill(&self, config: &mut GroupConfig, text: &str) -> Option<()> {
        match (self, text) {
            _ if text.len() > VALUE_BYTES_MAX => return None,
            (Self::Number(range, field, _), _) => {
                *field(config) = Some(text.parse().ok().filter(|number| range.contains(number))?);
            }
            (Self::Renew, _) => config.share_renew = Some(text.to_ascii_lowercase().parse().ok()?),
            (Self::Isolation, "read_committed") => config.share_reads_committed = Some(true),
            (Self::Isolation, "read_uncommitted") => config.share_reads_committed = Some(false),
            (Self::Isolation, _) => return None,
            (Self::Reset, "latest") => config.share_reset = Some(ShareReset::Latest),
            (Self::Reset, "earliest") => config.share_reset = Some(ShareReset::Earliest),
            (Self::Reset, _) => {
                let ms = duration_ms(text.strip_prefix("by_duration:")?)?;
                config.share_reset = Some(ShareReset::ByDuration { ms });
            }
        }
        Some(())
    }

    fn expected(&self) -> String {
        match self {
            Self::Number(range, ..) => format!("a number between {} and {}", range.start(), range.end()),
            Self::Renew => "true or false".to_owned(),
            Self::Isolation => "read_committed or read_uncommitted".to_owned(),
            Self::Reset => "latest, earliest, or a duration such as by_duration:P1DT2H30M".to_owned(),
        }
    }
}

/// Reads a duration of ISO 8601. As in Kafka, the largest unit is the day.
fn duration_ms(text: &str) -> Option<u64> {
    let span = SpanParser::new().parse_span(text).ok().filter(|span| span.get_weeks() == 0)?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_millis().try_into().ok()
}

/// Returns as much of a client's text as an error message needs.
fn shortened(text: &str) -> String {
    text.chars().take(2 * VALUE_BYTES_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reported_defaults_are_those_that_apply() {
        let (mut set, plain) = (GroupConfig::default(), GroupConfig::default());
        GroupSetting::ALL.iter().for_each(|setting| set.set(setting.name, &setting.default_value()).unwrap());
        assert!(!format!("{set:?}").contains("None"), "each field has a setting: {set:?}");
        assert_eq!(set.share_reset(), plain.share_reset());
        assert_eq!(set.share_reads_committed(), plain.share_reads_committed());
    }

    #[test]
    fn durations_have_days_hours_minutes_and_seconds() {
        for (text, ms) in [("PT1H", 3_600_000), ("p1dt0.5s", 86_400_500), ("PT0S", 0), ("PT90M", 5_400_000)] {
            assert_eq!(duration_ms(text), Some(ms), "{text}");
        }
        for text in ["", "P", "1h", "-PT1H", "P1W", "P1M", "P1Y", "P99999999999999999999D"] {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }
}
