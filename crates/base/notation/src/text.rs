//! Values as text, for messages and tables: times, durations, sizes, counts and bytes.

use std::fmt::Display;
use std::time::Duration;

use highwater_types::Timestamp;

/// The longest duration that requests can carry. It can also be added to any instant.
const DURATION_MAX: Duration = Duration::from_millis(u64::MAX);

/// Formats a time as RFC 3339 in UTC with milliseconds; a time outside the calendar as a number.
pub fn time(at: Timestamp) -> String {
    match jiff::Timestamp::from_millisecond(at.as_ms()) {
        Ok(time) => format!("{time:.3}"),
        Err(_) => at.to_string(),
    }
}

/// Returns a duration in milliseconds.
pub fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Formats a duration in the form that options accept, such as `1m30s`.
pub fn exact_duration(duration: Duration) -> String {
    humantime::format_duration(duration).to_string().replace(' ', "")
}

/// Parses a duration such as `1m30s`. The error quotes the text.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    sum_of_terms(text).map_err(|error| format!("{text:?} is not a duration: {error}"))
}

#[allow(clippy::disallowed_methods, reason = "it panics only while it adds terms, so it gets one at a time")]
fn sum_of_terms(mut text: &str) -> Result<Duration, humantime::DurationError> {
    let mut sum = Duration::ZERO;
    loop {
        let from_unit = text.trim_start_matches(|it: char| !it.is_alphabetic());
        let rest = from_unit.trim_start_matches(|it: char| !it.is_ascii_digit());
        let term = humantime::parse_duration(text.strip_suffix(rest).unwrap_or(text))?;
        sum = sum.saturating_add(term);
        if sum > DURATION_MAX {
            return Err(humantime::DurationError::NumberOverflow);
        }
        if rest.is_empty() {
            return Ok(sum);
        }
        text = rest;
    }
}

/// Parses a time in RFC 3339, with any offset.
pub fn parse_time(text: &str) -> Option<Timestamp> {
    // The last day of 9999, which programs use for "never", is beyond the range of jiff.
    let in_utc = humantime::parse_rfc3339(text).ok().and_then(|at| at.duration_since(std::time::UNIX_EPOCH).ok());
    let in_utc = in_utc.map(|since| Timestamp::from_ms(0).plus_ms(ms(since)));
    in_utc.or_else(|| Some(Timestamp::from_ms(text.parse::<jiff::Timestamp>().ok()?.as_millisecond())))
}

/// Formats a duration with its two largest units, rounded down.
pub fn rounded_duration(ms: u64) -> String {
    /// Each unit: its length in seconds, how many of them the next larger unit has, and its name.
    const UNITS: [(u64, u64, &str); 4] = [(86_400, u64::MAX, "d"), (3_600, 24, "h"), (60, 60, "m"), (1, 60, "s")];
    if (1..1_000).contains(&ms) {
        return format!("{ms}ms");
    }
    let seconds = ms / 1_000;
    let units = UNITS.into_iter().skip_while(|(length, ..)| seconds < *length).take(2);
    let counts = units.map(|(length, next, unit)| (seconds / length % next, unit)).filter(|(count, _)| *count > 0);
    let parts: Vec<String> = counts.map(|(count, unit)| format!("{count}{unit}")).collect();
    if parts.is_empty() { "0s".to_owned() } else { parts.join(" ") }
}

/// Formats a size in bytes with a binary unit, such as `1.5 KiB`.
pub fn size(bytes: u64) -> String {
    /// Each unit, and the binary logarithm of its size.
    const UNITS: [(&str, u32); 5] = [("PiB", 50), ("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    let (unit, log2) = UNITS.into_iter().find(|(_, log2)| bytes >> log2 > 0).unwrap_or(("B", 0));
    let value = bytes as f64 / (1_u64 << log2) as f64;
    let digits = usize::from(log2 > 0 && value < 100.0);
    format!("{value:.digits$} {unit}")
}

/// Returns whether the value of a topic's setting means that there is no limit: Kafka's largest number, or -1 for a time
/// or a size.
pub fn is_unlimited(setting: &str, value: &str) -> bool {
    value.parse() == Ok(i64::MAX) || (value == "-1" && matches!(setting.rsplit('.').next(), Some("ms" | "bytes")))
}

/// Formats a number with its noun: `1 record`, `2 records`.
pub fn count<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    let plural = if number == N::from(1) { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// Formats a list with commas, without spaces.
pub fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

/// Converts bytes to text; invalid UTF-8 becomes the replacement character.
pub fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns a text that a table shows as missing if it is empty.
pub fn unless_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rfc_3339() {
        assert_eq!(time(Timestamp::from_ms(1_769_846_400_250)), "2026-01-31T08:00:00.250Z");
        assert_eq!(time(Timestamp::from_ms(0)), "1970-01-01T00:00:00.000Z");
        assert_eq!(time(Timestamp::from_ms(i64::MAX)), i64::MAX.to_string());
    }

    #[test]
    fn exact_durations_are_written_as_they_are_read() {
        for text in ["1s", "1m30s", "250ms", "12h"] {
            assert_eq!(exact_duration(parse_duration(text).unwrap()), text);
        }
    }

    #[test]
    fn rounded_durations_have_two_units_at_most() {
        let cases = [
            (0, "0s"),
            (350, "350ms"),
            (1_999, "1s"),
            (192_000, "3m 12s"),
            (180_000, "3m"),
            (3_600_000 + 59_000, "1h"),
            (2 * 3_600_000 + 5 * 60_000, "2h 5m"),
            (86_400_000 * 400 + 3_600_000 * 3, "400d 3h"),
        ];
        for (ms, text) in cases {
            assert_eq!(rounded_duration(ms), text);
        }
    }

    #[test]
    fn sizes_are_read_at_a_glance() {
        let cases =
            [(0, "0 B"), (1_023, "1023 B"), (1_536, "1.5 KiB"), (200 << 20, "200 MiB"), (u64::MAX, "16384 PiB")];
        for (bytes, text) in cases {
            assert_eq!(size(bytes), text);
        }
    }

    #[test]
    fn a_duration_is_the_sum_of_its_terms_unless_that_overflows() {
        for (text, millis) in [("0", 0), ("1m 30s", 90_000), (" 1.5 h500ms ", 5_400_500), ("1s1000µs", 1_001)] {
            assert_eq!(parse_duration(text).map(ms), Ok(millis), "{text}");
        }
        for rest in ["1000ms", "500ms500ms", "1000ms!", "1000.1234567ms", ""] {
            assert!(parse_duration(&format!("{}s {rest}", u64::MAX)).is_err(), "{rest}");
        }
        for text in ["", "5", "s", "1m5", "1m-5s", "1m.5s", "soon"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
