//! The settings of a queue group, and their wire format.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::queue::defaults;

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
    /// The lease: how long a worker may keep a message without extending it.
    pub lease: Option<Duration>,
    /// The longest total lease, including extensions.
    pub lease_total_max: Option<Duration>,
    /// The number of failed attempts after which a message is dead.
    pub attempts_max: Option<u32>,
    /// The back-off after a failed attempt.
    pub backoff: Option<QueueBackoff>,
    /// The messages that may be leased at the same time.
    pub order: Option<QueueOrder>,
    /// The maximum number of messages of a partition that may be leased at the same time.
    pub in_flight_max: Option<u32>,
    /// The maximum number of messages that one worker may hold.
    pub worker_in_flight_max: Option<u32>,
    /// Every Nth message delivered is the oldest, whatever its priority; 0 disables this.
    pub oldest_every: Option<u32>,
    /// The number of messages among which priorities and tenants are compared.
    pub look_ahead: Option<u32>,
    /// The window of a partition: the maximum number of messages that are tracked and not done.
    pub entries_max: Option<u32>,
    /// The number of dead messages at which a partition stops delivering.
    pub dead_max: Option<u32>,
    /// The treatment of a message whose time to live has expired.
    pub on_expiry: Option<OnExpiry>,
    /// The breaker.
    pub breaker: Option<QueueBreaker>,
}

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
        let ms = Duration::from_millis;
        Self {
            lease: Some(ms(defaults::LEASE_MS)),
            lease_total_max: Some(ms(defaults::LEASE_TOTAL_MS_MAX)),
            attempts_max: Some(defaults::ATTEMPTS_MAX),
            backoff: Some(QueueBackoff::Exponential {
                first: ms(defaults::BACKOFF_FIRST_MS),
                cap: ms(defaults::BACKOFF_CAP_MS),
            }),
            order: Some(QueueOrder::None),
            in_flight_max: Some(defaults::IN_FLIGHT_MAX),
            worker_in_flight_max: Some(defaults::WORKER_IN_FLIGHT_MAX),
            oldest_every: Some(defaults::OLDEST_EVERY),
            look_ahead: Some(defaults::LOOK_AHEAD),
            entries_max: Some(defaults::ENTRIES_MAX),
            dead_max: Some(defaults::DEAD_MAX),
            on_expiry: Some(OnExpiry::Dead),
            breaker: Some(QueueBreaker::On {
                failures_percent: defaults::BREAKER_FAILURES_PERCENT.into(),
                outcomes_min: defaults::BREAKER_OUTCOMES_MIN,
                window: ms(defaults::BREAKER_WINDOW_MS),
                probe_after: ms(defaults::BREAKER_PROBE_AFTER_MS),
            }),
        }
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

    pub(super) fn into_wire(self) -> v1::QueueSettings {
        v1::QueueSettings {
            lease_ms: self.lease.map(millis),
            lease_total_ms_max: self.lease_total_max.map(millis),
            attempts_max: self.attempts_max,
            backoff: self.backoff.map(QueueBackoff::to_wire),
            order: self.order.map_or(0, WireEnum::to_number),
            in_flight_max: self.in_flight_max,
            worker_in_flight_max: self.worker_in_flight_max,
            oldest_every: self.oldest_every,
            look_ahead: self.look_ahead,
            entries_max: self.entries_max,
            dead_max: self.dead_max,
            on_expiry: self.on_expiry.map_or(0, WireEnum::to_number),
            breaker: self.breaker.map(QueueBreaker::to_wire),
        }
    }
}

wire_structs! {
    QueueSettings => QueueSettings {
        lease = lease_ms, lease_total_max = lease_total_ms_max, attempts_max, backoff, order, in_flight_max,
        worker_in_flight_max, oldest_every, look_ahead, entries_max, dead_max, on_expiry, breaker,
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
        for (backoff, breaker) in backoffs.into_iter().zip([QueueBreaker::Off, on, on, on]) {
            settings = settings.backoff(backoff).breaker(breaker).order(QueueOrder::Key);
            assert_eq!(QueueSettings::from_wire(settings.into_wire()), Ok(settings));
        }
        let empty = QueueSettings::new();
        assert_eq!(QueueSettings::from_wire(empty.into_wire()), Ok(empty), "unset values stay unset");
    }
}
