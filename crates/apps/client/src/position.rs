//! Positions in a partition, where reading starts or stops.

use std::time::SystemTime;

use highwater_proto::v1;
use highwater_types::{Offset, Timestamp};

/// A position in a partition, given in one of four ways.
///
/// A number or an [`Offset`] converts into an offset, and a [`SystemTime`] or a [`Timestamp`] into a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Position {
    /// The first record that is still stored.
    Start,
    /// The end, after the last committed record: only new records follow. While a transaction is open, a reader starts
    /// before it and before the committed transactions that overlap it, so that it gets each of them whole.
    End,
    /// The record with this offset.
    Offset(Offset),
    /// The first record with this timestamp or a later one; a reader starts at the end at the latest.
    Timestamp(Timestamp),
}

impl From<Offset> for Position {
    fn from(offset: Offset) -> Self {
        Self::Offset(offset)
    }
}

// With a second integer type here, the compiler could not infer the type of a literal such as `42`.
impl From<u64> for Position {
    /// Converts an offset. A number above [`Offset::MAX`] counts as that offset.
    fn from(offset: u64) -> Self {
        Self::Offset(Offset::ZERO.saturating_add(offset))
    }
}

impl From<SystemTime> for Position {
    fn from(time: SystemTime) -> Self {
        Self::Timestamp(time.into())
    }
}

impl From<Timestamp> for Position {
    fn from(timestamp: Timestamp) -> Self {
        Self::Timestamp(timestamp)
    }
}

impl Position {
    pub(crate) fn to_wire(self) -> v1::Position {
        use v1::position::{At, End, Start};
        let at = match self {
            Self::Start => At::Start(Start {}),
            Self::End => At::End(End {}),
            Self::Offset(offset) => At::Offset(offset.to_wire()),
            Self::Timestamp(timestamp) => At::TimestampMs(timestamp.as_ms()),
        };
        v1::Position { at: Some(at) }
    }
}
