//! The settings of a queue group, and their wire format.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::queue::settings::{self, Number};
use highwater_types::queue::{QueueRate, TenantHeader};
use highwater_types::queue_settings;

use crate::wire::{FromWire, Missing, WireEnum, millis, wire_enums, wire_structs, wire_values};

/// The back-off: how long a message waits after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum QueueBackoff {
    /// No back-off.
    None,
    /// The same back-off after every attempt.
    Fixed {
        /// The length of the back-off.
        pause: Duration,
    },
    /// A back-off that grows by the same step after every attempt.
    Linear {
        /// The first back-off, and the increase after each further attempt.
        step: Duration,
        /// The maximum back-off.
        cap: Duration,
    },
    /// A back-off that doubles after every attempt.
    Exponential {
        /// The first back-off.
        first: Duration,
        /// The maximum back-off.
        cap: Duration,
    },
}

/// The messages that may be leased at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum QueueOrder {
    /// All messages.
    None,
    /// One message per key; different keys in parallel.
    Key,
    /// One message per partition.
    Partition,
}

/// The treatment of a message whose time to live has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OnExpiry {
    /// The message is dead and can be inspected.
    Dead,
    /// The message is dropped.
    Drop,
}

/// The breaker pauses a queue group in which most attempts fail, so that an outage does not turn all messages into dead
/// ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum QueueBreaker {
    /// The breaker is off.
    Off,
    /// The breaker pauses the queue group if nearly all attempts fail.
    On {
        /// The percentage of failures at which the group pauses.
        failures_percent: u32,
        /// The minimum number of outcomes for a decision.
        outcomes_min: u32,
        /// The time over which outcomes are counted.
        window: Duration,
        /// The time after which a paused group delivers one message as a probe; its ack resumes the group.
        probe_after: Duration,
    },
}

/// Derives the struct, its defaults and its conversions from the table of settings.
macro_rules! derive_settings {
    ($($key:ident, $field:ident: $kind:ident, $option:literal, $description:literal $(, $number:expr)?;)*) => {
        /// The settings of a queue group. In a change, `None` keeps the current value, or the
        /// [default](QueueSettings::defaults) for a new group. The server returns all settings.
        ///
        /// ```
        /// use std::time::Duration;
        /// use highwater_client::{QueueOrder, QueueSettings};
        /// let settings = QueueSettings::new().lease(Duration::from_secs(60)).order(QueueOrder::Key);
        /// assert_eq!(settings.attempts_max, None);
        /// ```
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub struct QueueSettings {
            $(
                #[doc = concat!($description, ".")]
                pub $field: Option<$kind>,
            )*
        }

        impl QueueSettings {
            fn default_numbers() -> Self {
                Self { $($($field: Some(FromNumber::default_of($number)),)?)* ..Self::new() }
            }

            pub(super) fn into_wire(self) -> v1::QueueSettings {
                v1::QueueSettings { $($key: Setting::field(self.$field),)* }
            }
        }

        wire_structs! {
            QueueSettings => QueueSettings { $($field = $key,)* }
        }
    };
}

queue_settings!(derive_settings);

impl QueueSettings {
    /// Creates settings without any value.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the settings of a new queue group that does not set any.
    ///
    /// ```
    /// use std::time::Duration;
    /// use highwater_client::QueueSettings;
    /// let defaults = QueueSettings::defaults();
    /// assert_eq!((defaults.lease, defaults.attempts_max), (Some(Duration::from_secs(30)), Some(5)));
    /// ```
    #[must_use]
    pub fn defaults() -> Self {
        let backoff = QueueBackoff::Exponential {
            first: Duration::default_of(settings::BACKOFF_FIRST_MS),
            cap: Duration::default_of(settings::BACKOFF_CAP_MS),
        };
        let breaker = QueueBreaker::On {
            failures_percent: settings::BREAKER_FAILURES_PERCENT.default_as(),
            outcomes_min: settings::BREAKER_OUTCOMES_MIN.default_as(),
            window: Duration::default_of(settings::BREAKER_WINDOW_MS),
            probe_after: Duration::default_of(settings::BREAKER_PROBE_AFTER_MS),
        };
        let unlimited = Self::default_numbers()
            .rate(QueueRate::OFF)
            .tenant_rate(QueueRate::OFF)
            .tenant_header(TenantHeader::DEFAULT);
        unlimited.backoff(backoff).order(QueueOrder::None).on_expiry(OnExpiry::Dead).breaker(breaker)
    }

    /// Sets how long a worker may keep a message without extending its lease.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Self { lease: Some(lease), ..self }
    }

    /// Sets the number of failed attempts after which a message is dead.
    #[must_use]
    pub fn attempts_max(self, attempts: u32) -> Self {
        Self { attempts_max: Some(attempts), ..self }
    }

    /// Sets the back-off after a failed attempt.
    #[must_use]
    pub fn backoff(self, backoff: QueueBackoff) -> Self {
        Self { backoff: Some(backoff), ..self }
    }

    /// Sets which messages may be leased at the same time.
    #[must_use]
    pub fn order(self, order: QueueOrder) -> Self {
        Self { order: Some(order), ..self }
    }

    /// Sets the treatment of a message whose time to live has expired.
    #[must_use]
    pub fn on_expiry(self, on_expiry: OnExpiry) -> Self {
        Self { on_expiry: Some(on_expiry), ..self }
    }

    /// Sets the breaker.
    #[must_use]
    pub fn breaker(self, breaker: QueueBreaker) -> Self {
        Self { breaker: Some(breaker), ..self }
    }

    /// Limits the rate of deliveries. Each partition gets an equal part of it.
    ///
    /// ```
    /// # fn main() -> Result<(), highwater_client::InvalidRate> {
    /// let settings = highwater_client::QueueSettings::new().rate("100/s".parse()?).tenant_concurrency(2);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn rate(self, rate: QueueRate) -> Self {
        Self { rate: Some(rate), ..self }
    }

    /// Limits the number of leased messages; 0 is no limit. Each partition gets an equal part of it.
    #[must_use]
    pub fn concurrency(self, messages: u32) -> Self {
        Self { concurrency: Some(messages), ..self }
    }

    /// Sets the header that holds the tenant of a message.
    #[must_use]
    pub fn tenant_header(self, header: TenantHeader) -> Self {
        Self { tenant_header: Some(header), ..self }
    }

    /// Limits the rate of deliveries for each tenant in each partition.
    #[must_use]
    pub fn tenant_rate(self, rate: QueueRate) -> Self {
        Self { tenant_rate: Some(rate), ..self }
    }

    /// Limits the number of leased messages of each tenant in each partition; 0 is no limit.
    #[must_use]
    pub fn tenant_concurrency(self, messages: u32) -> Self {
        Self { tenant_concurrency: Some(messages), ..self }
    }

    /// Lets a newer message cancel a waiting one with its key, for this long from the first of them; zero disables that.
    /// With delayed messages, this is debounce.
    #[must_use]
    pub fn replace_within(self, time: Duration) -> Self {
        Self { replace_within: Some(time), ..self }
    }

    /// Returns whether a setting is turned on that nodes from before the limits would ignore.
    pub(super) fn uses_limits(&self) -> bool {
        let has_rate = [self.rate, self.tenant_rate].into_iter().flatten().any(|rate| !rate.is_off());
        let has_concurrency = self.concurrency.max(self.tenant_concurrency) > Some(0);
        has_rate || has_concurrency || self.tenant_header.is_some_and(|header| !header.is_default())
    }
}

/// The type of a numeric setting.
trait FromNumber {
    fn default_of(number: Number) -> Self;
}

impl FromNumber for Duration {
    fn default_of(number: Number) -> Self {
        Self::from_millis(number.default)
    }
}

impl FromNumber for u32 {
    fn default_of(number: Number) -> Self {
        number.default_as()
    }
}

/// The type of a setting whose field on the wire has the type `Wire`.
trait Setting<Wire>: Sized {
    fn field(value: Option<Self>) -> Wire;
}

impl Setting<Option<u64>> for Duration {
    fn field(value: Option<Self>) -> Option<u64> {
        value.map(millis)
    }
}

impl Setting<Option<Self>> for u32 {
    fn field(value: Option<Self>) -> Option<Self> {
        value
    }
}

impl Setting<Option<String>> for QueueRate {
    fn field(value: Option<Self>) -> Option<String> {
        value.as_ref().map(Self::to_string)
    }
}

impl Setting<Option<String>> for TenantHeader {
    fn field(value: Option<Self>) -> Option<String> {
        value.as_ref().map(Self::to_string)
    }
}

impl FromWire<String> for QueueRate {
    fn from_wire(text: String) -> Result<Self, Missing> {
        text.parse().map_err(|_| "a valid rate")
    }
}

impl FromWire<String> for TenantHeader {
    fn from_wire(text: String) -> Result<Self, Missing> {
        text.parse().map_err(|_| "a valid tenant header")
    }
}

impl<T: WireEnum> Setting<i32> for T {
    fn field(value: Option<Self>) -> i32 {
        value.map_or(0, WireEnum::to_number)
    }
}

impl Setting<Option<v1::QueueBackoff>> for QueueBackoff {
    fn field(value: Option<Self>) -> Option<v1::QueueBackoff> {
        value.map(Self::to_wire)
    }
}

impl Setting<Option<v1::QueueBreaker>> for QueueBreaker {
    fn field(value: Option<Self>) -> Option<v1::QueueBreaker> {
        value.map(Self::to_wire)
    }
}

wire_enums! {
    QueueOrder { None, Key, Partition }
    OnExpiry { Dead, Drop }
}

wire_values! {
    settings: Option<v1::QueueSettings> => QueueSettings = Self::from_wire(settings.unwrap_or_default());
}

impl QueueBackoff {
    fn to_wire(self) -> v1::QueueBackoff {
        use v1::queue_backoff::Kind;
        let kind = match self {
            Self::None => Kind::None(v1::BackoffNone {}),
            Self::Fixed { pause } => Kind::Fixed(v1::BackoffFixed { pause_ms: millis(pause) }),
            Self::Linear { step, cap } => {
                Kind::Linear(v1::BackoffLinear { step_ms: millis(step), cap_ms: millis(cap) })
            }
            Self::Exponential { first, cap } => {
                Kind::Exponential(v1::BackoffExponential { first_ms: millis(first), cap_ms: millis(cap) })
            }
        };
        v1::QueueBackoff { kind: Some(kind) }
    }
}

impl FromWire<v1::QueueBackoff> for QueueBackoff {
    fn from_wire(backoff: v1::QueueBackoff) -> Result<Self, Missing> {
        use v1::queue_backoff::Kind;
        let ms = Duration::from_millis;
        Ok(match backoff.kind.ok_or("the kind of a back-off")? {
            Kind::None(_) => Self::None,
            Kind::Fixed(fixed) => Self::Fixed { pause: ms(fixed.pause_ms) },
            Kind::Linear(linear) => Self::Linear { step: ms(linear.step_ms), cap: ms(linear.cap_ms) },
            Kind::Exponential(grows) => Self::Exponential { first: ms(grows.first_ms), cap: ms(grows.cap_ms) },
        })
    }
}

impl QueueBreaker {
    fn to_wire(self) -> v1::QueueBreaker {
        match self {
            Self::Off => v1::QueueBreaker { is_off: true, ..v1::QueueBreaker::default() },
            Self::On { failures_percent, outcomes_min, window, probe_after } => v1::QueueBreaker {
                is_off: false,
                failures_percent,
                outcomes_min,
                window_ms: millis(window),
                probe_after_ms: millis(probe_after),
            },
        }
    }
}

impl FromWire<v1::QueueBreaker> for QueueBreaker {
    fn from_wire(breaker: v1::QueueBreaker) -> Result<Self, Missing> {
        if breaker.is_off {
            return Ok(Self::Off);
        }
        Ok(Self::On {
            failures_percent: breaker.failures_percent,
            outcomes_min: breaker.outcomes_min,
            window: Duration::from_millis(breaker.window_ms),
            probe_after: Duration::from_millis(breaker.probe_after_ms),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_the_same_on_both_sides() {
        let secs = Duration::from_secs;
        let backoffs = [
            QueueBackoff::None,
            QueueBackoff::Fixed { pause: secs(1) },
            QueueBackoff::Linear { step: secs(1), cap: secs(9) },
            QueueBackoff::Exponential { first: secs(2), cap: secs(60) },
        ];
        let on = QueueBreaker::On { failures_percent: 50, outcomes_min: 7, window: secs(8), probe_after: secs(9) };
        let mut settings = QueueSettings::new().lease(secs(5)).attempts_max(3).on_expiry(OnExpiry::Drop);
        settings = settings.rate("5/m:2".parse().unwrap()).tenant_header("customer".parse().unwrap()).concurrency(3);
        for (backoff, breaker) in backoffs.into_iter().zip([QueueBreaker::Off, on, on, on]) {
            settings = settings.backoff(backoff).breaker(breaker).order(QueueOrder::Key);
            assert_eq!(QueueSettings::from_wire(settings.into_wire()), Ok(settings));
        }
        let empty = QueueSettings::new();
        assert_eq!(QueueSettings::from_wire(empty.into_wire()), Ok(empty), "unset values stay unset");
    }
}
