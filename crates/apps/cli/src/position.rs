//! Positions and times in arguments, which may be relative to the time of this machine.

use highwater_client::Position;
use highwater_notation::position::{Position as Written, parse_at, parse_moment_at};
use highwater_types::Timestamp;

use crate::clock;

pub(crate) use highwater_notation::position::{PositionError, parse_ms};

/// Parses a position. As in the HTTP API, a time needs its `@` only if it is a plain number.
pub(crate) fn parse_position(text: &str) -> Result<Position, PositionError> {
    let now = clock::wall();
    let mut written = parse_at(text, now);
    if written == Err(PositionError::Unknown) && text.parse::<i64>().is_err() {
        written = parse_at(&format!("@{text}"), now).or(written);
    }
    Ok(match written? {
        Written::Start => Position::Start,
        Written::End => Position::End,
        Written::Offset(offset) => Position::Offset(offset),
        Written::Timestamp(time) => Position::Timestamp(time),
    })
}

/// Parses a time that may be in the future.
pub(crate) fn parse_moment(text: &str) -> Result<Timestamp, PositionError> {
    parse_moment_at(text, clock::wall())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_no_at_sign_unless_it_is_a_number() {
        for text in ["-1h", "@-1h", "2026-01-31", "2026-01-31T08:00:00Z", "@1500"] {
            assert!(matches!(parse_position(text), Ok(Position::Timestamp(_))), "{text}");
        }
        assert!(matches!(parse_position("1500"), Ok(Position::Offset(_))));
        for text in ["-5", "1h", "middle", "--dry-run"] {
            assert_eq!(parse_position(text), Err(PositionError::Unknown), "{text}");
        }
    }
}
