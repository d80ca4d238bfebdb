//! Converts the settings of a queue group from and to the wire.

use std::fmt::Display;
use std::str::FromStr;

use highwater_api_core::error::{ApiError, Result};
use highwater_groups::queue::{Backoff, BreakerConfig, OnExpiry, Order, QueueConfig};
use highwater_proto::v1;
use highwater_proto::v1::queue_backoff::Kind;
use highwater_types::queue::{QueueRate, TenantHeader};
use highwater_types::queue_settings;

/// Derives both conversions from the table of settings.
macro_rules! derive_conversions {
    ($($key:ident, $field:ident: $kind:ident, $option:literal, $description:literal $(, $number:expr)?;)*) => {
        /// Applies the settings in a request; absent ones stay unchanged.
        pub(super) fn changed(config: QueueConfig, settings: &v1::QueueSettings) -> Result<QueueConfig> {
            let changed = QueueConfig { $($key: Setting::changed(config.$key, Clone::clone(&settings.$key))?,)* ..config };
            changed.check()?;
            Ok(changed)
        }

        /// Returns all settings.
        pub(super) fn to_wire(config: &QueueConfig) -> v1::QueueSettings {
            v1::QueueSettings { $($key: Setting::into_wire(config.$key),)* }
        }
    };
}

queue_settings!(derive_conversions);

/// Returns the settings of a queue group that sets none.
pub fn default_queue_settings() -> v1::QueueSettings {
    to_wire(&QueueConfig::default())
}

/// The engine's value of a setting whose field on the wire has the type `Wire`.
trait Setting<Wire>: Sized {
    /// Returns the value that a request gives, or else this one.
    fn changed(self, given: Wire) -> Result<Self>;

    fn into_wire(self) -> Wire;
}

impl<T> Setting<Option<T>> for T {
    fn changed(self, given: Option<T>) -> Result<Self> {
        Ok(given.unwrap_or(self))
    }

    fn into_wire(self) -> Option<T> {
        Some(self)
    }
}

impl Setting<Option<u32>> for usize {
    fn changed(self, given: Option<u32>) -> Result<Self> {
        Ok(given.map_or(self, |given| Self::try_from(given).unwrap_or(Self::MAX)))
    }

    fn into_wire(self) -> Option<u32> {
        Some(u32::try_from(self).unwrap_or(u32::MAX))
    }
}

/// Parses the text form of a setting.
pub(super) fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T> {
    text.parse().map_err(|error| ApiError::invalid(format!("{text:?} is invalid: {error}")))
}

/// Implements [`Setting`] for the types that have their text form on the wire.
macro_rules! text_settings {
    ($($Type:ty),+) => {$(
        impl Setting<Option<String>> for $Type {
            fn changed(self, given: Option<String>) -> Result<Self> {
                given.as_deref().map_or(Ok(self), parse)
            }

            fn into_wire(self) -> Option<String> {
                Some(self.to_string())
            }
        }
    )+};
}

text_settings!(QueueRate, TenantHeader);

impl Setting<i32> for Order {
    fn changed(self, given: i32) -> Result<Self> {
        Ok(match v1::QueueOrder::try_from(given).map_err(|_| ApiError::invalid(format!("unknown order {given}")))? {
            v1::QueueOrder::Unspecified => self,
            v1::QueueOrder::None => Self::None,
            v1::QueueOrder::Key => Self::Key,
            v1::QueueOrder::Partition => Self::Partition,
        })
    }

    fn into_wire(self) -> i32 {
        i32::from(match self {
            Self::None => v1::QueueOrder::None,
            Self::Key => v1::QueueOrder::Key,
            Self::Partition => v1::QueueOrder::Partition,
        })
    }
}

impl Setting<i32> for OnExpiry {
    fn changed(self, given: i32) -> Result<Self> {
        let unknown = |_| ApiError::invalid(format!("unknown on_expiry {given}"));
        Ok(match v1::OnExpiry::try_from(given).map_err(unknown)? {
            v1::OnExpiry::Unspecified => self,
            v1::OnExpiry::Dead => Self::Dead,
            v1::OnExpiry::Drop => Self::Drop,
        })
    }

    fn into_wire(self) -> i32 {
        i32::from(match self {
            Self::Dead => v1::OnExpiry::Dead,
            Self::Drop => v1::OnExpiry::Drop,
        })
    }
}

impl Setting<Option<v1::QueueBackoff>> for Backoff {
    fn changed(self, given: Option<v1::QueueBackoff>) -> Result<Self> {
        let Some(given) = given else { return Ok(self) };
        Ok(match given.kind.ok_or_else(|| ApiError::invalid("unknown back-off type"))? {
            Kind::None(_) => Self::None,
            Kind::Fixed(v1::BackoffFixed { pause_ms }) => Self::Fixed { pause_ms },
            Kind::Linear(v1::BackoffLinear { step_ms, cap_ms }) => Self::Linear { step_ms, cap_ms },
            Kind::Exponential(v1::BackoffExponential { first_ms, cap_ms }) => Self::Exponential { first_ms, cap_ms },
        })
    }

    fn into_wire(self) -> Option<v1::QueueBackoff> {
        let kind = match self {
            Self::None => Kind::None(v1::BackoffNone {}),
            Self::Fixed { pause_ms } => Kind::Fixed(v1::BackoffFixed { pause_ms }),
            Self::Linear { step_ms, cap_ms } => Kind::Linear(v1::BackoffLinear { step_ms, cap_ms }),
            Self::Exponential { first_ms, cap_ms } => Kind::Exponential(v1::BackoffExponential { first_ms, cap_ms }),
        };
        Some(v1::QueueBackoff { kind: Some(kind) })
    }
}

impl Setting<Option<v1::QueueBreaker>> for Option<BreakerConfig> {
    fn changed(self, given: Option<v1::QueueBreaker>) -> Result<Self> {
        let Some(v1::QueueBreaker { is_off, failures_percent, outcomes_min, window_ms, probe_after_ms }) = given else {
            return Ok(self);
        };
        if is_off {
            return Ok(None);
        }
        let failures_percent = u8::try_from(failures_percent)
            .map_err(|_| ApiError::invalid("the breaker's failures_percent must be between 1 and 100"))?;
        Ok(Some(BreakerConfig { failures_percent, outcomes_min, window_ms, probe_after_ms }))
    }

    fn into_wire(self) -> Option<v1::QueueBreaker> {
        let Some(BreakerConfig { failures_percent, outcomes_min, window_ms, probe_after_ms }) = self else {
            return Some(v1::QueueBreaker { is_off: true, ..Default::default() });
        };
        let failures_percent = failures_percent.into();
        Some(v1::QueueBreaker { is_off: false, failures_percent, outcomes_min, window_ms, probe_after_ms })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_told_sets_the_same_and_what_is_absent_changes_nothing() {
        let config = QueueConfig {
            backoff: Backoff::Linear { step_ms: 5, cap_ms: 50 },
            order: Order::Key,
            on_expiry: OnExpiry::Drop,
            breaker: None,
            ..QueueConfig::default()
        };
        assert_eq!(changed(QueueConfig::default(), &to_wire(&config)), Ok(config));
        assert_eq!(changed(config, &v1::QueueSettings::default()), Ok(config));
        let refused = changed(config, &v1::QueueSettings { attempts_max: Some(0), ..Default::default() });
        assert_eq!(refused.unwrap_err().message, "the attempt limit must be between 1 and 1000, not 0");
    }
}
