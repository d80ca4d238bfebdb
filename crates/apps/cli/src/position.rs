//! Positions and times in arguments, which may be relative to the time of this machine.

use highwater_client::Position;
use highwater_notation::position::{Position as Written, parse_at, parse_moment_at};
use highwater_types::Timestamp;

use crate::clock;

pub(crate) use highwater_notation::position::{PositionError, parse_ms};

pub(crate) fn parse_position(text: &str) -> Result<Position, PositionError> {
    Ok(match parse_at(text, clock::wall())? {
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
