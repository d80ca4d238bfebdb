//! The settings of a topic.
//!
//! Owns: the table with their names, defaults, ranges and meanings (`table`), the text form of their values (`value`),
//! and typed access for the rest of the product.
//!
//! Invariant: a [`TopicSettings`] holds known settings only, and each value was in range when a command set it.

mod compaction;
mod table;
mod tiering;
mod timestamps;
mod value;

use std::collections::BTreeMap;
use std::fmt;

use highwater_types::wire::{DecodeError, Field, Fields};
use highwater_types::{FeatureLevel, limits};

pub use self::compaction::CompactionPolicy;
pub(crate) use self::table::majority;
pub use self::table::{Definition, Setting, Unit};
pub use self::tiering::{Tiering, TieringError};
pub use self::timestamps::{TimestampRules, TimestampType};
pub use self::value::{QueueRetention, SettingValue};
use crate::nearest::nearest;
use crate::units;

/// The longest value that is kept as it was given.
const TEXT_BYTES_MAX: usize = 4_096;

impl Setting {
    pub const fn name(self) -> &'static str {
        self.definition().name
    }

    /// Returns the setting with a name.
    ///
    /// # Errors
    /// [`SettingError::Unknown`], which lists the known ones.
    pub fn from_name(name: &str) -> Result<Self, SettingError> {
        let found = Self::ALL.iter().copied().find(|setting| setting.name() == name);
        found.ok_or_else(|| SettingError::Unknown { name: name.to_owned() })
    }

    /// Parses a value, with or without a unit, and checks its range.
    ///
    /// # Errors
    /// When the text is not a value of this setting, or the value is out of range.
    pub fn parse(self, text: &str) -> Result<SettingValue, SettingError> {
        let value = self.read(text).ok_or_else(|| SettingError::Malformed { setting: self, value: text.to_owned() })?;
        let definition = self.definition();
        let is_in_range = match &value {
            SettingValue::Unlimited => definition.may_be_unlimited,
            SettingValue::Number(number) => (definition.min..=definition.max).contains(number),
            SettingValue::Majority
            | SettingValue::Fixed(_)
            | SettingValue::Text(_)
            | SettingValue::Queues(_)
            | SettingValue::TimestampType(_) => true,
        };
        if is_in_range { Ok(value) } else { Err(SettingError::OutOfRange { setting: self, value: text.to_owned() }) }
    }

    /// Returns the feature level from which every node knows the setting with this value.
    pub(crate) fn level_of(self, text: &str) -> FeatureLevel {
        let Definition { unit, default, level, .. } = self.definition();
        // Before, these settings had only their defaults.
        let is_default = self.read(text).is_none_or(|value| value == *default);
        let is_large =
            || self.parse(text).ok().and_then(|value| value.limit()) > Some(limits::BATCH_BYTES_COMPATIBLE as u64);
        match unit {
            _ if self == Self::RemoteStorageEnable && !is_default => FeatureLevel::TWELVE,
            Unit::Policy | Unit::OneOf(_) if !is_default => FeatureLevel::FIVE.max(*level),
            Unit::Records if !is_default => FeatureLevel::SIX,
            Unit::Bytes if self == Self::MaxMessageBytes && is_large() => FeatureLevel::NINE,
            _ => *level,
        }
    }

    /// Parses a value without checking its range: a value in a record was in range when it was written.
    pub(crate) fn read(self, text: &str) -> Option<SettingValue> {
        let definition = self.definition();
        match (text.trim(), definition.unit) {
            (text, _) if matches!(definition.default, SettingValue::Fixed(word) if word.eq_ignore_ascii_case(text)) => {
                Some(definition.default.clone())
            }
            (_, Unit::Fixed) => None,
            (text, Unit::OneOf(words)) => one_of(words, text),
            (text, Unit::Policy) => {
                one_of(&["delete", "compact", "compact,delete", "delete,compact"], &text.replace(' ', ""))
            }
            (text, Unit::Ratio) => text.parse().is_ok_and(|ratio| (0.0..=1.0).contains(&ratio)).then(|| plain(text))?,
            (text, Unit::Unused | Unit::Text) => plain(text),
            ("majority", Unit::Replicas) => Some(SettingValue::Majority),
            (text, Unit::Replicas | Unit::Records) => text.parse().ok().map(SettingValue::Number),
            (text, Unit::Queues) => QueueRetention::read(text).map(SettingValue::Queues),
            (text, Unit::TimestampType) => TimestampType::from_name(text).map(SettingValue::TimestampType),
            ("-1" | "unlimited", _) => Some(SettingValue::Unlimited),
            (text, Unit::Milliseconds) => units::parse_duration_ms(text).map(SettingValue::Number),
            (text, Unit::Bytes) => units::parse_size_bytes(text).map(SettingValue::Number),
        }
    }
}

fn one_of(words: &[&'static str], text: &str) -> Option<SettingValue> {
    words.iter().copied().find(|word| word.eq_ignore_ascii_case(text)).map(SettingValue::Fixed)
}

fn plain(text: &str) -> Option<SettingValue> {
    (text.len() <= TEXT_BYTES_MAX && !text.contains(char::is_control)).then(|| SettingValue::Text(text.to_owned()))
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The settings that a topic overrides; all others have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicSettings(BTreeMap<Setting, SettingValue>);

impl TopicSettings {
    /// Sets a value.
    pub fn set(&mut self, setting: Setting, value: SettingValue) {
        self.0.insert(setting, value);
    }

    /// Returns a setting to its default.
    pub fn unset(&mut self, setting: Setting) {
        self.0.remove(&setting);
    }

    /// Returns the effective value.
    pub fn get(&self, setting: Setting) -> SettingValue {
        self.0.get(&setting).cloned().unwrap_or_else(|| match setting {
            Setting::FlushMessages if !self.is_default(Setting::FlushMs) => SettingValue::Number(table::NUMBER_MAX),
            _ => setting.definition().default.clone(),
        })
    }

    /// Returns after how many records and milliseconds a sync begins; `None` if every acknowledgement waits for one.
    pub fn deferred_sync(&self) -> Option<(u64, u64)> {
        let limits = self.get(Setting::FlushMessages).limit().zip(self.get(Setting::FlushMs).limit());
        limits.filter(|(records, ms)| *records > 1 && *ms > 0)
    }

    /// Returns whether the default applies.
    pub fn is_default(&self, setting: Setting) -> bool {
        !self.0.contains_key(&setting)
    }

    /// Returns the settings that the topic overrides, sorted by name.
    pub fn overrides(&self) -> impl Iterator<Item = (Setting, SettingValue)> + '_ {
        self.0.iter().map(|(setting, value)| (*setting, value.clone()))
    }

    /// Returns how long records are kept at least, in milliseconds; `None` means for ever.
    pub fn retention_ms(&self) -> Option<u64> {
        self.get(Setting::RetentionMs).limit().filter(|_| self.has_policy("delete"))
    }

    /// Returns how many bytes of a partition are kept at least; `None` means all.
    pub fn retention_bytes(&self) -> Option<u64> {
        self.get(Setting::RetentionBytes).limit().filter(|_| self.has_policy("delete"))
    }

    /// Returns how many replicas must have a record before it is acknowledged, where the topic sets this.
    pub fn in_sync_min(&self) -> Option<u64> {
        self.get(Setting::MinInsyncReplicas).limit()
    }

    /// Returns the queue groups whose progress allows segments to be deleted.
    pub fn retention_queues(&self) -> QueueRetention {
        match self.get(Setting::RetentionQueues) {
            SettingValue::Queues(retention) => retention,
            _ => QueueRetention::None,
        }
    }

    /// Returns the source of record timestamps, and the timestamps that are accepted.
    pub fn timestamps(&self) -> TimestampRules {
        let kind = match self.get(Setting::MessageTimestampType) {
            SettingValue::TimestampType(kind) => kind,
            _ => TimestampType::CreateTime,
        };
        TimestampRules {
            kind,
            ahead_ms_max: self.get(Setting::MessageTimestampAfterMaxMs).limit(),
            behind_ms_max: self.get(Setting::MessageTimestampBeforeMaxMs).limit(),
        }
    }

    /// Returns the value of `stream.name`; `None` if the topic is no stream.
    pub fn stream_name(&self) -> Option<&str> {
        if let Some(SettingValue::Text(name)) = self.0.get(&Setting::StreamName) { Some(name) } else { None }
    }

    /// Returns whether the topic has the lock and the sorted set of a key in place of its stream.
    pub fn stores_values(&self) -> bool {
        self.stream_name().is_some_and(|name| name.ends_with(crate::queue_names::OF_VALUES))
    }

    /// Returns the maximum size of a segment, in bytes.
    pub fn segment_bytes(&self) -> u64 {
        self.get(Setting::SegmentBytes).limit().unwrap_or(Setting::SegmentBytes.definition().max)
    }

    /// Returns the age at which a segment is closed and the next one begins, in milliseconds.
    pub fn segment_ms(&self) -> u64 {
        self.get(Setting::SegmentMs).limit().unwrap_or(Setting::SegmentMs.definition().max)
    }

    /// Returns the size of the largest batch that is accepted, in bytes.
    pub fn message_bytes_max(&self) -> usize {
        let bytes = self.get(Setting::MaxMessageBytes).limit().unwrap_or(Setting::MaxMessageBytes.definition().max);
        usize::try_from(bytes).unwrap_or(limits::BATCH_BYTES_MAX)
    }
}

/// The settings are encoded as pairs of names and values, in a message whose field 1 is the id of the topic.
impl Field for TopicSettings {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        let pairs = self.0.iter().map(|(setting, value)| (setting.name().to_owned(), value.to_string()));
        pairs.collect::<Vec<_>>().write(number, out);
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let mut settings = Self::default();
        for (name, value) in Vec::<(String, String)>::read(fields, number)? {
            let known =
                Setting::from_name(&name).ok().and_then(|setting| Some((setting, setting.read_stored(&value)?)));
            let Some((setting, value)) = known else {
                return Err(DecodeError::UnknownSetting { topic: Field::read(fields, 1)?, name, value });
            };
            settings.set(setting, value);
        }
        Ok(settings)
    }
}

/// The reason for refusing a setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    #[error("there is no topic setting '{name}'{}; the settings are {}", meant(name), known_names())]
    Unknown {
        /// The unknown name.
        name: String,
    },
    #[error("'{value}' is not a valid value for {setting}; {}", expected(*.setting))]
    Malformed {
        setting: Setting,
        /// The refused text.
        value: String,
    },
    /// The value is too small, too large, or may not be unlimited.
    #[error("{value} is out of range for {setting}; {}", expected(*.setting))]
    OutOfRange {
        setting: Setting,
        /// The refused text.
        value: String,
    },
    /// `min.insync.replicas` is above the majority for which an acknowledgement waits.
    #[error(
        "min.insync.replicas={asked} cannot be guaranteed: with {replicas} replicas, a record is acknowledged when \
         {majority} have it"
    )]
    TooManyInSync {
        /// The requested value.
        asked: u64,
        /// The number of replicas of the topic.
        replicas: u32,
        /// The number of replicas for which an acknowledgement waits.
        majority: u32,
    },
    /// The settings break a rule of tiered storage.
    #[error(transparent)]
    Tiering(#[from] TieringError),
    /// The same setting is named more than once.
    #[error("{setting} is given more than once")]
    GivenTwice { setting: Setting },
}

fn meant(typed: &str) -> String {
    let found = nearest(typed, Setting::ALL.iter().map(|setting| setting.name()));
    found.map_or_else(String::new, |name| format!(" (did you mean '{name}'?)"))
}

fn known_names() -> String {
    let used = Setting::ALL.iter().filter(|setting| setting.definition().unit != Unit::Unused);
    used.map(|setting| setting.name()).collect::<Vec<_>>().join(", ")
}

/// Describes the values that a setting accepts.
fn expected(setting: Setting) -> String {
    let definition = setting.definition();
    let unit = match definition.unit {
        Unit::Milliseconds => "milliseconds, or with a unit as in 500ms, 30s, 12h, 7d",
        Unit::Bytes => "bytes, or with a unit as in 64KiB, 512MiB, 1GiB",
        Unit::Records => "records",
        Unit::Replicas => "replicas, or majority",
        Unit::Fixed => return format!("it must be {}. {}", definition.default, definition.description),
        Unit::OneOf(words) => return format!("it must be one of {}", words.join(", ")),
        Unit::Policy => return "it must be delete, compact, or compact,delete".to_owned(),
        Unit::Ratio => return "it must be between 0 and 1".to_owned(),
        Unit::Unused | Unit::Text => return format!("it must be one line of up to {TEXT_BYTES_MAX} bytes"),
        Unit::Queues => return "it must be none, interest, or ack:GROUP,GROUP".to_owned(),
        Unit::TimestampType => return "it must be CreateTime or LogAppendTime".to_owned(),
    };
    let unlimited = if definition.may_be_unlimited { ", or -1 for no limit" } else { "" };
    let range = match definition.max {
        table::NUMBER_MAX => format!("at least {}", definition.min),
        max => format!("between {} and {max}", definition.min),
    };
    format!("it must be {range} {unit}{unlimited}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_by_name_and_its_defaults_are_in_range() {
        assert!(Setting::ALL.is_sorted_by_key(|setting| setting.name()));
        for setting in Setting::ALL.iter().copied() {
            assert_eq!(Setting::from_name(setting.name()), Ok(setting));
            let default = &setting.definition().default;
            assert_eq!(setting.parse(&default.to_string()).as_ref(), Ok(default), "{setting}");
        }
    }

    #[test]
    fn values_with_units_and_without() {
        assert_eq!(Setting::RetentionMs.parse("7d"), Ok(SettingValue::Number(604_800_000)));
        assert_eq!(Setting::RetentionMs.parse("-1"), Ok(SettingValue::Unlimited));
        assert_eq!(Setting::SegmentBytes.parse("1GiB"), Ok(SettingValue::Number(1 << 30)));
    }

    #[test]
    fn a_refusal_says_what_would_do() {
        let unknown = Setting::from_name("retention").unwrap_err().to_string();
        assert!(unknown.contains("'retention'") && unknown.contains("retention.ms"), "{unknown}");
        let malformed = Setting::RetentionMs.parse("7 days").unwrap_err().to_string();
        assert!(malformed.contains("'7 days'") && malformed.contains("7d"), "{malformed}");
        let range = Setting::SegmentBytes.parse("1KiB").unwrap_err().to_string();
        assert!(range.contains("between 1048576 and 1073741824"), "{range}");
        assert!(Setting::SegmentMs.parse("-1").is_err());
        let kind = Setting::MessageTimestampType.parse("logappendtime").unwrap_err().to_string();
        assert!(kind.contains("CreateTime or LogAppendTime"), "{kind}");
        assert!(Setting::MaxMessageBytes.parse("18MiB").is_err());
        assert_eq!(Setting::MaxMessageBytes.level_of("8MiB"), FeatureLevel::ZERO);
        assert_eq!(Setting::MaxMessageBytes.level_of("8388609"), FeatureLevel::NINE);
        let policy = Setting::CleanupPolicy.parse("shred").unwrap_err().to_string();
        assert!(policy.contains("'shred'") && policy.contains("compact,delete"), "{policy}");
    }

    #[test]
    fn what_is_done_anyway_can_be_asked_for_and_nothing_else() {
        assert!(Setting::UncleanLeaderElectionEnable.parse("true").is_err());
        assert_eq!(Setting::UncleanLeaderElectionEnable.parse(" False "), Ok(SettingValue::Fixed("false")));
        assert_eq!(Setting::MinInsyncReplicas.parse("2"), Ok(SettingValue::Number(2)));
        for wrong in ["0", "6", "-1", "all"] {
            assert!(Setting::MinInsyncReplicas.parse(wrong).is_err(), "{wrong}");
        }
    }
}
