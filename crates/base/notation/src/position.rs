//! Positions in a partition as users write them: `start`, `end`, an offset, or `@` followed by a time.
//!
//! Owns: this notation for everything that accepts a position or a time, including the words that other tools use
//! for the same positions.
//!
//! Invariant: an ambiguous number is refused with both interpretations.

use highwater_types::{Offset, Timestamp};

use crate::text::time;

/// The end of the year 9999; a larger number is probably not in milliseconds.
const LAST_MS: i64 = 253_402_300_799_999;

/// A position in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// The first record.
    Start,
    /// After the last record.
    End,
    Offset(Offset),
    /// The first record of this time or a later one.
    Timestamp(Timestamp),
}

/// An error: the text is not a position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PositionError {
    /// The text is neither a known word nor a number, and does not start with `@`.
    #[error(
        "expected 'start', 'end', an offset such as 1500, or a time such as @2026-01-31, @2026-01-31T08:00:00Z, \
         @1769846400000 or @-15m"
    )]
    Unknown,
    /// The number is larger than the largest offset.
    #[error("the largest offset is {}", Offset::MAX)]
    OffsetTooLarge,
    /// The text is not a time for a delivery; contains the error of the time parser.
    #[error(
        "expected now, +15m for 15 minutes from now, milliseconds since 1970, 2026-01-31 (in UTC) or \
         2026-01-31T08:00:00Z ({0})"
    )]
    BadMoment(String),
    /// The text after the `@` is not a time; contains the error of the time parser.
    #[error(
        "'@' must be followed by a time: milliseconds since 1970, a day in UTC such as 2026-01-31, RFC 3339 with a \
         zone such as 2026-01-31T08:00:00Z, or a relative time such as -15m ({0})"
    )]
    BadTime(String),
    /// A number of ten digits: probably seconds, because as milliseconds it would be in January 1970.
    #[error(
        "times are in milliseconds: {number} ms is {}; if you mean seconds, that is {}: write {}, or that date",
        time(Timestamp::from_ms(*number)),
        time(Timestamp::from_ms(number.saturating_mul(1_000))),
        number.saturating_mul(1_000)
    )]
    Seconds { number: i64 },
    /// The number is too large for milliseconds, so it is probably in micro- or nanoseconds.
    #[error("{0} milliseconds since 1970 is after the year 9999; the current time in milliseconds has 13 digits")]
    TooFine(i64),
}

pub fn parse_at(text: &str, now: Timestamp) -> Result<Position, PositionError> {
    if let Some(time) = text.strip_prefix('@') {
        return parse_time(time, now).map(Position::Timestamp);
    }
    match text.to_ascii_lowercase().as_str() {
        "start" | "earliest" | "beginning" | "first" | "oldest" => Ok(Position::Start),
        "end" | "latest" | "newest" => Ok(Position::End),
        _ => {
            let number: u64 = text.parse().map_err(|_| PositionError::Unknown)?;
            Offset::new(number).map(Position::Offset).ok_or(PositionError::OffsetTooLarge)
        }
    }
}

/// Parses a time that may be in the future: `now`, milliseconds since 1970, a day, RFC 3339, or a time from now such as
/// `+15m`.
pub fn parse_moment_at(text: &str, now: Timestamp) -> Result<Timestamp, PositionError> {
    let moment = match text.strip_prefix('+') {
        Some(duration) => duration_ms(duration).map(|ms| Timestamp::from_ms(now.as_ms().saturating_add(ms))),
        None if text == "now" => Ok(now),
        None => parse_time(text, now),
    };
    moment.map_err(|error| match error {
        PositionError::BadTime(cause) => PositionError::BadMoment(cause),
        other => other,
    })
}

/// Parses milliseconds since 1970, and refuses numbers that are probably in another unit.
pub fn parse_ms(text: &str) -> Option<Result<Timestamp, PositionError>> {
    let number = text.parse::<i64>().ok()?;
    Some(match number {
        1_000_000_000..=9_999_999_999 => Err(PositionError::Seconds { number }),
        LAST_MS.. => Err(PositionError::TooFine(number)),
        ms => Ok(Timestamp::from_ms(ms)),
    })
}

fn parse_time(text: &str, now: Timestamp) -> Result<Timestamp, PositionError> {
    if let Some(read) = parse_ms(text) {
        return read;
    }
    if let Some(duration) = text.strip_prefix('-') {
        return duration_ms(duration).map(|ms| Timestamp::from_ms(now.as_ms().saturating_sub(ms)));
    }
    // Ten characters are a day. The date parser would also accept a longer text and ignore the rest.
    if text.len() == 10
        && let Ok(day) = text.parse::<jiff::civil::Date>()
    {
        let midnight = day.to_zoned(jiff::tz::TimeZone::UTC).map_err(bad_time)?;
        return Ok(Timestamp::from_ms(midnight.timestamp().as_millisecond()));
    }
    let time = text.parse::<jiff::Timestamp>().map_err(bad_time)?;
    Ok(Timestamp::from_ms(time.as_millisecond()))
}

fn duration_ms(text: &str) -> Result<i64, PositionError> {
    let duration = crate::text::parse_duration(text).map_err(bad_time)?;
    i64::try_from(duration.as_millis()).map_err(bad_time)
}

fn bad_time<E: ToString>(error: E) -> PositionError {
    PositionError::BadTime(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_position(text: &str) -> Result<Position, PositionError> {
        parse_at(text, Timestamp::default())
    }

    #[test]
    fn every_form_is_understood() {
        let at = |ms| Position::Timestamp(Timestamp::from_ms(ms));
        for (text, position) in [
            ("start", Position::Start),
            ("end", Position::End),
            ("0", Position::Offset(Offset::ZERO)),
            ("@1769846400000", at(1_769_846_400_000)),
            ("@2026-01-31T08:00:00Z", at(1_769_846_400_000)),
            ("@2026-01-31T09:00:00.250+01:00", at(1_769_846_400_250)),
            ("@2026-01-31", at(1_769_817_600_000)),
        ] {
            assert_eq!(parse_position(text), Ok(position), "{text}");
        }
    }

    #[test]
    fn the_words_of_other_tools_are_understood() {
        let starts = ["earliest", "beginning", "Earliest", "first", "oldest"].map(|word| (word, Position::Start));
        let ends = ["latest", "END", "newest"].map(|word| (word, Position::End));
        for (word, position) in starts.into_iter().chain(ends) {
            assert_eq!(parse_position(word), Ok(position), "{word}");
        }
    }

    #[test]
    fn a_number_that_is_counted_in_another_unit_is_refused_with_both_readings() {
        for text in ["@1769846400", "@1000000000", "@9999999999"] {
            let said = parse_position(text).unwrap_err().to_string();
            assert!(said.contains(&text[1..]) && said.contains("1970-"), "{said}");
        }
        let said = parse_position("@1769846400").unwrap_err().to_string();
        for reading in ["1970-01-21T11:37:26.400Z", "2026-01-31T08:00:00.000Z", "1769846400000"] {
            assert!(said.contains(reading), "{reading} is not said in: {said}");
        }
        assert!(matches!(parse_moment_at("1769846400", Timestamp::default()), Err(PositionError::Seconds { .. })));
        for text in ["@1769846400000000", "@1769846400000000000"] {
            assert!(matches!(parse_position(text), Err(PositionError::TooFine(_))), "{text}");
        }
        for (text, ms) in [("@999999999", 999_999_999), ("@10000000000", 10_000_000_000)] {
            assert_eq!(parse_position(text), Ok(Position::Timestamp(Timestamp::from_ms(ms))));
        }
    }

    #[test]
    fn a_time_may_be_told_from_now() {
        let now = Timestamp::from_ms(10_000_000);
        // A plain number is a time since 1970, also a negative one.
        for (text, ms) in [("@-15m", 9_100_000), ("@-1h 30m", 4_600_000), ("@-250ms", 9_999_750), ("@-5", -5)] {
            assert_eq!(parse_at(text, now), Ok(Position::Timestamp(Timestamp::from_ms(ms))), "{text}");
        }
        assert!(matches!(parse_at("@-soon", now), Err(PositionError::BadTime(_))));
        assert!(matches!(parse_at("@15m", now), Err(PositionError::BadTime(_))), "15 minutes ago or from now?");
    }

    #[test]
    fn a_moment_may_be_yet_to_come() {
        let now = Timestamp::from_ms(10_000_000);
        let at = |text| parse_moment_at(text, now).map(Timestamp::as_ms);
        for (text, ms) in [
            ("now", 10_000_000),
            ("+15m", 10_900_000),
            ("-15m", 9_100_000),
            ("5", 5),
            ("2026-01-31T08:00:00Z", 1_769_846_400_000),
        ] {
            assert_eq!(at(text), Ok(ms), "{text}");
        }
        for text in ["", "+", "soon", "+soon", "15m"] {
            assert!(matches!(at(text), Err(PositionError::BadMoment(_))), "{text}");
        }
    }

    #[test]
    fn anything_else_is_refused_with_what_would_do() {
        // "last" could be the last record, or the position after it.
        for text in ["middle", "last", "-5", ""] {
            assert_eq!(parse_position(text), Err(PositionError::Unknown), "{text}");
        }
        assert_eq!(parse_position("9223372036854775808"), Err(PositionError::OffsetTooLarge));
        for text in ["@yesterday", "@2026-01-31T08:00:00"] {
            assert!(matches!(parse_position(text), Err(PositionError::BadTime(_))), "{text}");
        }
    }
}
