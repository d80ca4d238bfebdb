//! A limit on the rate of a queue's deliveries, and its text form.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::message;

/// The units of a period with their milliseconds, the longest first.
const UNITS: [(&str, u32); 5] = [("d", PERIOD_MS_MAX), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
const PERIOD_MS_MAX: u32 = 86_400_000;
const COUNT_MAX: u32 = 1_000_000;
/// The default burst is the number of deliveries in this time, so that a worker which asks a little late loses none.
const BURST_MS: u64 = 100;

/// A limit on the rate of deliveries: a token bucket that gains `count` tokens in each period, evenly spread, and holds up
/// to `burst` of them.
///
/// Its text form is `off`, `COUNT/PERIOD` or `COUNT/PERIOD:BURST`, such as `100/s`, `5/10m` or `1000/h:50`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct QueueRate {
    count: u32,
    period_ms: u32,
    /// 0 stands for the default.
    burst: u32,
}

message! { QueueRate { count = 1, period_ms = 2, burst = 3 }.check() }

/// The reason for refusing a [`QueueRate`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRate(&'static str);

const FORMS: InvalidRate =
    InvalidRate("a rate must be off, COUNT/PERIOD or COUNT/PERIOD:BURST, such as 100/s, 5/10m or 1000/h:50");
const BAD_COUNT: InvalidRate =
    InvalidRate("the count of a rate must be between 1 and 1000000; to stop all deliveries, pause the queue");
const BAD_PERIOD: InvalidRate = InvalidRate("the period of a rate must be whole milliseconds, between 1ms and 1d");
const BAD_BURST: InvalidRate = InvalidRate("the burst of a rate must be between 1 and 1000000");

impl QueueRate {
    /// No limit.
    pub const OFF: Self = Self { count: 0, period_ms: 0, burst: 0 };

    /// Returns a limit of `count` deliveries in each period, with the default burst: the deliveries of 100 ms, and at
    /// least one.
    ///
    /// # Errors
    /// Fails unless the count is between 1 and 1,000,000, and the period between 1 ms and one day.
    pub fn new(count: u32, period: Duration) -> Result<Self, InvalidRate> {
        let period_ms = u32::try_from(period.as_millis()).map_err(|_| BAD_PERIOD)?;
        if !(1..=PERIOD_MS_MAX).contains(&period_ms) || period != Duration::from_millis(period_ms.into()) {
            return Err(BAD_PERIOD);
        }
        if !(1..=COUNT_MAX).contains(&count) {
            return Err(BAD_COUNT);
        }
        Ok(Self { count, period_ms, burst: 0 })
    }

    /// Sets how many messages may be delivered at once after a time without deliveries.
    ///
    /// # Errors
    /// Fails unless the burst is between 1 and 1,000,000, and if there is no limit.
    pub fn with_burst(self, burst: u32) -> Result<Self, InvalidRate> {
        if self.is_off() {
            return Err(BAD_COUNT);
        }
        if !(1..=COUNT_MAX).contains(&burst) {
            return Err(BAD_BURST);
        }
        Ok(Self { burst, ..self })
    }

    /// Returns whether this is [`Self::OFF`].
    #[must_use]
    pub const fn is_off(self) -> bool {
        self.count == 0
    }

    /// Returns the number of deliveries in each period.
    #[must_use]
    pub const fn count(self) -> u32 {
        self.count
    }

    /// Returns the period.
    #[must_use]
    pub fn period(self) -> Duration {
        Duration::from_millis(self.period_ms.into())
    }

    /// Returns how many messages may be delivered at once.
    #[must_use]
    pub fn burst(self) -> u32 {
        if self.burst > 0 {
            return self.burst;
        }
        let default = (u64::from(self.count) * BURST_MS).div_ceil(self.period_ms.max(1).into());
        u32::try_from(default).unwrap_or(u32::MAX)
    }

    fn check(&self) -> Result<(), InvalidRate> {
        if *self == Self::OFF { Ok(()) } else { Self::new(self.count, self.period()).map(drop) }
    }
}

impl FromStr for QueueRate {
    type Err = InvalidRate;

    fn from_str(text: &str) -> Result<Self, InvalidRate> {
        if text == "off" {
            return Ok(Self::OFF);
        }
        let (count, rest) = text.split_once('/').ok_or(FORMS)?;
        let (period, burst) = match rest.split_once(':') {
            Some((period, burst)) => (period, Some(burst)),
            None => (rest, None),
        };
        let rate = Self::new(parse_number(count)?, parse_period(period)?)?;
        match burst {
            Some(burst) => rate.with_burst(parse_number(burst)?),
            None => Ok(rate),
        }
    }
}

fn parse_number(text: &str) -> Result<u32, InvalidRate> {
    text.parse().map_err(|_| FORMS)
}

/// Parses a unit, with or without a number before it.
fn parse_period(text: &str) -> Result<Duration, InvalidRate> {
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let (_, unit_ms) = UNITS.into_iter().find(|(name, _)| *name == unit).ok_or(FORMS)?;
    let number = text.trim_end_matches(unit);
    let units = if number.is_empty() { 1 } else { parse_number(number)? };
    Ok(Duration::from_millis(u64::from(units) * u64::from(unit_ms)))
}

impl fmt::Display for QueueRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_off() {
            return f.write_str("off");
        }
        let whole = UNITS.into_iter().find(|(_, unit_ms)| self.period_ms.is_multiple_of(*unit_ms));
        let (unit, unit_ms) = whole.unwrap_or(("ms", 1));
        match self.period_ms / unit_ms {
            1 => write!(f, "{}/{unit}", self.count)?,
            units => write!(f, "{}/{units}{unit}", self.count)?,
        }
        if self.burst > 0 {
            write!(f, ":{}", self.burst)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_shown_as_it_is_written() {
        for text in ["off", "100/s", "5/10m", "1000/h:50", "1/d", "3/250ms:1", "7/90s"] {
            assert_eq!(text.parse::<QueueRate>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn the_default_burst_covers_a_tenth_of_a_second() {
        let bursts = ["100/s", "15/s", "1/d", "100/s:3"].map(|text| text.parse::<QueueRate>().unwrap().burst());
        assert_eq!(bursts, [10, 2, 1, 3]);
    }

    #[test]
    fn what_is_no_rate_is_refused_with_its_reason() {
        let refusal = |text: &str| text.parse::<QueueRate>().unwrap_err();
        for text in ["", "100", "100/", "/s", "-1/s", "0.5/s", "1/sec", "1/10", "1/s:", "1/s:2:3", "1/1.5s"] {
            assert_eq!(refusal(text), FORMS, "{text}");
        }
        assert_eq!(["0/s", "1000001/s"].map(refusal), [BAD_COUNT; 2]);
        assert_eq!(["1/0s", "1/25h", "1/4000000000d"].map(refusal), [BAD_PERIOD; 3]);
        assert_eq!(refusal("1/s:0"), BAD_BURST);
    }
}
