//! The timestamps of a topic's records: their source, and how far they may differ from the current time.

use std::ops::RangeInclusive;

use highwater_types::{Timestamp, names};

/// The source of record timestamps, by Kafka's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer.
    #[default]
    CreateTime,
    /// The node that appended the record.
    LogAppendTime,
}

names! { TimestampType { CreateTime = "CreateTime", LogAppendTime = "LogAppendTime" } }

/// The rules of a topic for the timestamps of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampRules {
    /// The source of the timestamps.
    pub kind: TimestampType,
    /// The most that a producer's timestamp may be ahead of the clock, in milliseconds; `None` means no limit.
    pub ahead_ms_max: Option<u64>,
    /// The most that a producer's timestamp may be behind the clock, in milliseconds; `None` means no limit.
    pub behind_ms_max: Option<u64>,
}

impl TimestampRules {
    /// Returns the timestamps that are accepted at `now`.
    pub fn accepted(&self, now: Timestamp) -> RangeInclusive<Timestamp> {
        let earliest = self.behind_ms_max.map_or(i64::MIN, |ms| now.as_ms().saturating_sub_unsigned(ms));
        let latest = self.ahead_ms_max.map_or(Timestamp::MAX, |ms| now.plus_ms(ms));
        Timestamp::from_ms(earliest)..=latest
    }
}
