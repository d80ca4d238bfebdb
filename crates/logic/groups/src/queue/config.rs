//! The settings of a queue group. They are durable: the image includes them.
//!
//! Owns: their stored format, and the calculation of back-offs. Defaults and ranges are in
//! [`highwater_types::queue::settings`].

use highwater_types::queue::settings::{self, Number};
use highwater_types::queue::{QueueRate, TenantHeader};
use highwater_types::wire::{DecodeError, Field, Fields, Raw, Value, malformed};
use highwater_types::{Offset, codes, message, queue_settings};

use super::limits;
use crate::deletion::Reader;

/// The wait of a message after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backoff {
    /// No wait.
    None,
    /// The same wait each time.
    Fixed {
        /// The wait, in milliseconds.
        pause_ms: u64,
    },
    /// A wait that grows by one step each time.
    Linear {
        /// The step, in milliseconds.
        step_ms: u64,
        /// The longest wait, in milliseconds.
        cap_ms: u64,
    },
    /// A wait that doubles each time.
    Exponential {
        /// The first wait, in milliseconds.
        first_ms: u64,
        /// The longest wait, in milliseconds.
        cap_ms: u64,
    },
}

/// A back-off takes three fields of the settings: its kind and two times.
impl Value for Backoff {
    fn encode(&self, out: &mut Vec<u8>) {
        let (kind, first_ms, cap_ms) = match *self {
            Self::None => (0_u32, 0, 0),
            Self::Fixed { pause_ms } => (1, pause_ms, 0),
            Self::Linear { step_ms, cap_ms } => (2, step_ms, cap_ms),
            Self::Exponential { first_ms, cap_ms } => (3, first_ms, cap_ms),
        };
        kind.write(4, out);
        first_ms.write(5, out);
        cap_ms.write(6, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        let fields = Fields::of(raw)?;
        let (first_ms, cap_ms) = (Field::read(&fields, 5)?, Field::read(&fields, 6)?);
        match u32::read(&fields, 4)? {
            0 => Ok(Self::None),
            1 => Ok(Self::Fixed { pause_ms: first_ms }),
            2 => Ok(Self::Linear { step_ms: first_ms, cap_ms }),
            3 => Ok(Self::Exponential { first_ms, cap_ms }),
            unknown => Err(malformed(format!("this version does not support the back-off {unknown}"))),
        }
    }
}

impl Backoff {
    /// Returns how long a message waits after its failure number `failures`, counted from 1.
    pub fn after_ms(self, failures: u32) -> u64 {
        let before = failures.saturating_sub(1);
        let ms = match self {
            Self::None => 0,
            Self::Fixed { pause_ms } => pause_ms,
            Self::Linear { step_ms, cap_ms } => step_ms.saturating_mul(u64::from(failures)).min(cap_ms),
            Self::Exponential { first_ms, cap_ms } => {
                first_ms.saturating_mul(1_u64.checked_shl(before).unwrap_or(u64::MAX)).min(cap_ms)
            }
        };
        ms.min(limits::BACKOFF_MS_MAX)
    }

    /// Returns how long a message waits after workers released it `releases` times in a row. The first release costs no
    /// wait; later waits double, up to the longest back-off but never below 100 ms. Without this minimum, a worker that
    /// releases everything would get the same message hundreds of times a second.
    pub fn after_releases_ms(self, releases: u8) -> u64 {
        const FIRST_MS: u64 = 100;
        let Some(doublings) = releases.checked_sub(2) else { return 0 };
        let longest_ms = self.after_ms(u32::MAX).max(FIRST_MS);
        FIRST_MS.saturating_mul(1_u64.checked_shl(doublings.into()).unwrap_or(u64::MAX)).min(longest_ms)
    }
}

/// Which messages may be in flight at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// All messages.
    #[default]
    None,
    /// One message of each key; different keys proceed in parallel. A message that waits out its back-off holds its
    /// key. A delayed message does not, and queues up for its key when it is due.
    Key,
    /// One message of the partition.
    Partition,
}

codes! { Order { None = 0, Key = 1, Partition = 2 } }

/// The fate of a message whose time to live expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnExpiry {
    /// It is dead and stays available for inspection.
    Dead,
    /// It is dropped.
    Drop,
}

codes! { OnExpiry { Dead = 0, Drop = 1 } }

/// The conditions under which a queue group pauses because most attempts fail, so that an outage does not turn every
/// message into a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BreakerConfig {
    /// The percentage of failed outcomes at which the queue group pauses.
    pub failures_percent: u8,
    /// The minimum number of outcomes; below it the breaker never pauses the queue group.
    pub outcomes_min: u32,
    /// The period over which outcomes are counted, in milliseconds.
    pub window_ms: u64,
    /// The delay between the pause and the delivery of one message as a probe, in milliseconds. Its ack resumes the
    /// queue group.
    pub probe_after_ms: u64,
}

message! { BreakerConfig { failures_percent = 1, outcomes_min = 2, window_ms = 3, probe_after_ms = 4 } }

/// What a queue group has from its use as one of Kafka's share groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShareConfig {
    /// Set if one of Kafka's clients has created the queue group: the number of partitions that the topic had then.
    pub first_partitions: Option<u32>,
    /// True if the records of open and aborted transactions are messages too.
    pub reads_uncommitted: bool,
    /// The group setting that was last applied to `lease_ms`. It is applied again only when it changes.
    pub lock_ms: Option<u32>,
    /// The same for `attempts_max`.
    pub delivery_limit: Option<u32>,
    /// The same for `in_flight_max`.
    pub locks_max: Option<u32>,
}

message! { ShareConfig { first_partitions = 1, reads_uncommitted = 2, lock_ms = 3, delivery_limit = 4, locks_max = 5 } }

/// The settings of a queue group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueConfig {
    /// The length of a lease, in milliseconds.
    pub lease_ms: u64,
    /// The longest lease including its extensions, in milliseconds.
    pub lease_total_ms_max: u64,
    /// The number of failed attempts after which a message is dead.
    pub attempts_max: u32,
    /// The wait between two attempts.
    pub backoff: Backoff,
    /// Which messages may be in flight at the same time.
    pub order: Order,
    /// The most messages in flight in the queue group.
    pub in_flight_max: usize,
    /// The most messages in flight with one worker.
    pub worker_in_flight_max: usize,
    /// Every Nth message delivered is the oldest, whatever its priority; 0 disables this.
    pub oldest_every: u32,
    /// The number of deliverable messages that are scanned in the order of the log.
    pub look_ahead: usize,
    /// The most entries of the window: see [`settings::ENTRIES_MAX`].
    pub entries_max: usize,
    /// The number of dead messages at which the queue group stops delivering until some are redriven or dropped.
    pub dead_max: usize,
    /// The fate of a message whose time to live expires.
    pub on_expiry: OnExpiry,
    /// The conditions under which the queue group pauses by itself; `None` disables the breaker.
    pub breaker: Option<BreakerConfig>,
    /// The time to live of messages without one, in milliseconds. Only named queues and SQS queues set it;
    /// needs feature level 9.
    pub ttl_ms: Option<u64>,
    /// Only share groups set it; needs feature level 10.
    pub share: Option<ShareConfig>,
    /// True if `attempts_max` does not apply. Only SQS queues set it; needs feature level 11.
    pub retries_without_limit: bool,
    /// True if the later messages of a key wait for a delayed one. Only FIFO queues of SQS set it; needs feature level 11.
    pub delays_keep_order: bool,
    /// A hash of the name of the user against whose share the queue group counts; needs feature level 13.
    pub creator: Option<u64>,
    /// True if an operator has asked that requeues over AMQP count as failed attempts; needs feature level 13.
    pub counts_requeues: bool,
    /// True if a declaration has set `attempts_max` beyond what operators can; needs feature level 17.
    pub has_high_limit: bool,
    /// The first message to which `ttl_ms` applies; needs feature level 17.
    pub ttl_from: Offset,
    /// The rate of deliveries in all partitions together. It needs feature level 27, as do the next four.
    pub rate: QueueRate,
    /// The most leased messages in all partitions together; 0 is no limit.
    pub concurrency: u32,
    pub tenant_header: TenantHeader,
    /// The rate of deliveries for each tenant of a partition.
    pub tenant_rate: QueueRate,
    /// The most leased messages of each tenant of a partition; 0 is no limit.
    pub tenant_concurrency: u32,
    /// The time for which newer messages replace a waiting one with their key, in milliseconds; 0 if they never do. Needs
    /// feature level 28.
    pub replace_within_ms: u64,
}

// A later version that allows more than today's bounds has to increment the format.
message! {
    QueueConfig {
        lease_ms = 1, lease_total_ms_max = 2, attempts_max = 3, backoff, order = 7, in_flight_max = 8,
        worker_in_flight_max = 9, oldest_every = 10, look_ahead = 11, entries_max = 12, dead_max = 13,
        on_expiry = 14, breaker = 15, ttl_ms = 16, share = 17, retries_without_limit = 18, delays_keep_order = 19,
        creator = 20, counts_requeues = 21, has_high_limit = 22, ttl_from = 23, rate = 24, concurrency = 25,
        tenant_header = 26, tenant_rate = 27, tenant_concurrency = 28, replace_within_ms = 29,
    }.check()
}

/// Derives the defaults, and the list of numbers to check, from the table of settings.
macro_rules! derive_numbers {
    ($($key:ident, $field:ident: $kind:ident, $option:literal, $description:literal $(, $number:expr)?;)*) => {
        impl Default for QueueConfig {
            fn default() -> Self {
                Self {
                    $($($key: $number.default_as(),)?)*
                    backoff: Backoff::default(),
                    order: Order::None,
                    on_expiry: OnExpiry::Dead,
                    breaker: Some(BreakerConfig::default()),
                    ttl_ms: None,
                    share: None,
                    retries_without_limit: false,
                    delays_keep_order: false,
                    creator: None,
                    counts_requeues: false,
                    has_high_limit: false,
                    ttl_from: Offset::ZERO,
                    rate: QueueRate::OFF,
                    tenant_header: TenantHeader::DEFAULT,
                    tenant_rate: QueueRate::OFF,
                }
            }
        }

        impl QueueConfig {
            /// Returns each duration and count with its range.
            fn numbers(&self) -> impl Iterator<Item = (Number, u64)> {
                [$($(($number, wide(self.$key)),)?)*].into_iter()
            }
        }
    };
}

queue_settings!(derive_numbers);

fn wide(value: impl TryInto<u64>) -> u64 {
    value.try_into().unwrap_or(u64::MAX)
}

impl Default for Backoff {
    fn default() -> Self {
        Self::Exponential { first_ms: settings::BACKOFF_FIRST_MS.default, cap_ms: settings::BACKOFF_CAP_MS.default }
    }
}

impl Default for BreakerConfig {
    fn default() -> Self {
        Self {
            failures_percent: settings::BREAKER_FAILURES_PERCENT.default_as(),
            outcomes_min: settings::BREAKER_OUTCOMES_MIN.default_as(),
            window_ms: settings::BREAKER_WINDOW_MS.default,
            probe_after_ms: settings::BREAKER_PROBE_AFTER_MS.default,
        }
    }
}

/// A setting that is out of its bounds. Settings are refused, never silently adjusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} must be between {min} and {max}, not {value}")]
pub struct ConfigError {
    pub setting: &'static str,
    /// The refused value.
    pub value: u64,
    /// The minimum.
    pub min: u64,
    /// The maximum.
    pub max: u64,
}

impl QueueConfig {
    /// Returns whether the rules of a FIFO queue of SQS apply. Only in these do delays keep the order.
    pub(crate) const fn is_fifo(&self) -> bool {
        self.delays_keep_order
    }

    /// Returns whether one of Kafka's clients has created the queue group. As their users expect, it then neither stops
    /// at its limit of dead messages, nor keeps segments beyond the topic's retention.
    pub fn is_share_group(&self) -> bool {
        self.share.is_some_and(|share| share.first_partitions.is_some())
    }

    /// Returns whether the queue group as a whole has a limit on its rate or its concurrency.
    pub const fn is_limited(&self) -> bool {
        !self.rate.is_off() || self.concurrency > 0
    }

    /// Returns whether a newer message replaces a waiting one with its key.
    pub const fn replaces(&self) -> bool {
        self.replace_within_ms > 0
    }

    /// Returns whether the settings need feature level 27.
    pub const fn uses_limits(&self) -> bool {
        let limits_tenants = !self.tenant_rate.is_off() || self.tenant_concurrency > 0;
        self.is_limited() || limits_tenants || !self.tenant_header.is_default()
    }

    /// Returns what the queue group is to the rule for deleting.
    pub fn reader(&self) -> Reader {
        if self.is_share_group() { Reader::ShareGroup } else { Reader::QueueGroup }
    }

    /// Returns whether the records of open and aborted transactions are messages too.
    pub fn reads_uncommitted(&self) -> bool {
        self.share.is_some_and(|share| share.reads_uncommitted)
    }

    /// Checks the bounds of every setting.
    ///
    /// # Errors
    /// The first setting that is out of its bounds.
    pub fn check(&self) -> Result<(), ConfigError> {
        let (first_ms, cap_ms) = match self.backoff {
            Backoff::None => (0, 0),
            Backoff::Fixed { pause_ms } => (pause_ms, pause_ms),
            Backoff::Linear { step_ms: first_ms, cap_ms } | Backoff::Exponential { first_ms, cap_ms } => {
                (first_ms, cap_ms)
            }
        };
        let breaker = self.breaker.unwrap_or_default();
        let parts = [
            (settings::BACKOFF_FIRST_MS, first_ms),
            (Number { min: first_ms, ..settings::BACKOFF_CAP_MS }, cap_ms),
            (settings::BREAKER_FAILURES_PERCENT, breaker.failures_percent.into()),
            (settings::BREAKER_OUTCOMES_MIN, breaker.outcomes_min.into()),
            (settings::BREAKER_WINDOW_MS, breaker.window_ms),
            (settings::BREAKER_PROBE_AFTER_MS, breaker.probe_after_ms),
        ];
        for (number, value) in self.numbers().chain(parts) {
            let Number { subject: setting, min, max, .. } = number;
            let min = if number == settings::LEASE_TOTAL_MS { self.lease_ms } else { min };
            let max = if number == settings::ATTEMPTS_MAX && self.has_high_limit { u64::MAX } else { max };
            if value < min || value > max {
                return Err(ConfigError { setting, value, min, max });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backoff_grows_to_its_cap() {
        let after = |backoff: Backoff| [1, 2, 3, 4, 100].map(|failures| backoff.after_ms(failures));
        assert_eq!(after(Backoff::None), [0; 5]);
        assert_eq!(after(Backoff::Fixed { pause_ms: 7 }), [7; 5]);
        assert_eq!(after(Backoff::Linear { step_ms: 10, cap_ms: 35 }), [10, 20, 30, 35, 35]);
        assert_eq!(after(Backoff::Exponential { first_ms: 10, cap_ms: 75 }), [10, 20, 40, 75, 75]);
        assert_eq!(Backoff::Exponential { first_ms: 0, cap_ms: 75 }.after_ms(70), 0);
    }

    #[test]
    fn releases_rest_from_the_second_in_a_row() {
        let after = |backoff: Backoff| [0, 1, 2, 3, 4, 255].map(|releases| backoff.after_releases_ms(releases));
        assert_eq!(after(Backoff::Exponential { first_ms: 10, cap_ms: 350 }), [0, 0, 100, 200, 350, 350]);
        assert_eq!(after(Backoff::None), [0, 0, 100, 100, 100, 100]);
        assert_eq!(after(Backoff::Linear { step_ms: 0, cap_ms: 0 }), [0, 0, 100, 100, 100, 100]);
    }

    #[test]
    fn the_defaults_are_in_their_bounds() {
        assert_eq!(QueueConfig::default().check(), Ok(()));
        let error = QueueConfig { attempts_max: 0, ..QueueConfig::default() }.check().unwrap_err();
        assert_eq!(error.to_string(), "the attempt limit must be between 1 and 1000, not 0");
    }

    #[test]
    fn every_default_fits_its_field() {
        QueueConfig::default().numbers().for_each(|(number, value)| assert_eq!(value, number.default, "{number:?}"));
    }

    #[test]
    fn a_maximum_is_not_below_the_value_that_it_limits() {
        let refusal = |config: QueueConfig| config.check().unwrap_err().to_string();
        assert_eq!(
            refusal(QueueConfig { lease_total_ms_max: 29_999, ..QueueConfig::default() }),
            "the maximum lease in milliseconds must be between 30000 and 43200000, not 29999"
        );
        assert_eq!(
            refusal(QueueConfig { backoff: Backoff::Linear { step_ms: 9, cap_ms: 8 }, ..QueueConfig::default() }),
            "the maximum back-off in milliseconds must be between 9 and 604800000, not 8"
        );
    }
}
