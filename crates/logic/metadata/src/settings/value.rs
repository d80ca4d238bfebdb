//! The values of settings and their text form.

use std::fmt;

use super::timestamps::TimestampType;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingValue {
    /// A number of milliseconds, bytes or replicas.
    Number(u64),
    /// No limit; written `-1` or `unlimited`.
    Unlimited,
    /// More than half of the replicas; written `majority`.
    Majority,
    /// A value from the table of settings.
    Fixed(&'static str),
    /// A value that is kept as it was given.
    Text(String),
    /// The queue groups whose progress allows segments to be deleted.
    Queues(QueueRetention),
    /// The source of record timestamps.
    TimestampType(TimestampType),
}

impl SettingValue {
    /// Returns the number; `None` means no limit.
    pub const fn limit(&self) -> Option<u64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Unlimited
            | Self::Majority
            | Self::Fixed(_)
            | Self::Text(_)
            | Self::Queues(_)
            | Self::TimestampType(_) => None,
        }
    }
}

impl fmt::Display for SettingValue {
    /// Formats the plain number, and `-1` for no limit, as Kafka's tools expect.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Unlimited => f.write_str("-1"),
            Self::Majority => f.write_str("majority"),
            Self::Fixed(value) => f.write_str(value),
            Self::Text(value) => f.write_str(value),
            Self::Queues(retention) => retention.fmt(f),
            Self::TimestampType(kind) => kind.fmt(f),
        }
    }
}

/// The queue groups that allow a segment to be deleted early, as soon as they are done with it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum QueueRetention {
    /// No queue groups: queues do not affect retention. Written `none`.
    #[default]
    None,
    /// Every existing queue group. While no group exists, this rule deletes nothing. Written `interest`.
    Interest,
    /// The named queue groups. One that does not exist yet has finished nothing, so this rule deletes nothing. Written
    /// `ack:G,H`.
    Ack(Vec<String>),
}

impl QueueRetention {
    /// The longest list of queue groups, in bytes.
    const TEXT_BYTES_MAX: usize = 4_096;

    pub(super) fn read(text: &str) -> Option<Self> {
        match text {
            "none" => Some(Self::None),
            "interest" => Some(Self::Interest),
            text => {
                let groups: Vec<String> =
                    text.strip_prefix("ack:")?.split(',').map(|group| group.trim().to_owned()).collect();
                let is_good = text.len() <= Self::TEXT_BYTES_MAX && groups.iter().all(|group| !group.is_empty());
                is_good.then_some(Self::Ack(groups))
            }
        }
    }
}

impl fmt::Display for QueueRetention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Interest => f.write_str("interest"),
            Self::Ack(groups) => write!(f, "ack:{}", groups.join(",")),
        }
    }
}
