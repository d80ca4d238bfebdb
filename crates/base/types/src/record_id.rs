//! The ids of the records of a stream: a topic with one partition whose clients name records by two numbers that only grow.
//!
//! Invariant: an id follows from its record alone, so every replica, and a copy in the bucket, gives the same one.

use std::fmt;

use crate::batch::Record;
use crate::{Offset, Timestamp, message};

/// The header of a record whose id is not its timestamp and its offset. The value is `ID@TIMESTAMP`, so that it has no effect
/// on a copy of the record that is stored at another time.
pub const ID_HEADER: &str = "highwater-id";

/// The id of a record, written `MS-SEQUENCE`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordId {
    /// The timestamp of the record, unless its writer has chosen the id.
    pub ms: u64,
    /// The offset of the record, unless its writer has chosen the id.
    pub sequence: u64,
}

message! { RecordId { ms = 1, sequence = 2 } }

impl RecordId {
    /// The id before all others. No record has it.
    pub const MIN: Self = Self { ms: 0, sequence: 0 };
    /// The highest id.
    pub const MAX: Self = Self { ms: u64::MAX, sequence: u64::MAX };

    /// Returns the id of a record, given the value of its [`ID_HEADER`].
    #[must_use]
    pub fn of(offset: Offset, timestamp: Timestamp, header: Option<&[u8]>) -> Self {
        let chosen = |header| {
            let (id, at) = std::str::from_utf8(header).ok()?.split_once('@')?;
            let (ms, sequence) = id.split_once('-').filter(|_| at.parse() == Ok(timestamp.as_ms()))?;
            Some(Self { ms: ms.parse().ok()?, sequence: sequence.parse().ok()? })
        };
        header.and_then(chosen).unwrap_or(Self { ms: timestamp.as_ms().max(0).unsigned_abs(), sequence: offset.get() })
    }

    /// Returns the id of a stored record.
    #[must_use]
    pub fn of_record(record: &Record) -> Self {
        let header = record.headers.iter().find(|header| header.name.as_str() == ID_HEADER);
        Self::of(record.offset, record.timestamp, header.and_then(|header| header.value.as_deref()))
    }

    /// Returns the value of the [`ID_HEADER`] that gives this id to a record with a timestamp.
    #[must_use]
    pub fn header_value(self, timestamp: Timestamp) -> String {
        format!("{self}@{}", timestamp.as_ms())
    }

    /// Returns the lowest id above this one.
    #[must_use]
    pub fn next(self) -> Option<Self> {
        match self.sequence.checked_add(1) {
            Some(sequence) => Some(Self { sequence, ..self }),
            None => Some(Self { ms: self.ms.checked_add(1)?, sequence: 0 }),
        }
    }

    /// Returns the highest id below this one.
    #[must_use]
    pub fn previous(self) -> Option<Self> {
        match self.sequence.checked_sub(1) {
            Some(sequence) => Some(Self { sequence, ..self }),
            None => Some(Self { ms: self.ms.checked_sub(1)?, sequence: u64::MAX }),
        }
    }
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_id_counts_only_with_the_timestamp_for_which_it_was_written() {
        let (offset, at, chosen) = (Offset::new(7).unwrap(), Timestamp::from_ms(900), RecordId::MAX);
        let header = chosen.header_value(at);
        assert_eq!(header, "18446744073709551615-18446744073709551615@900", "the format on disk");
        assert_eq!(RecordId::of(offset, at, Some(header.as_bytes())), chosen);
        assert_eq!(RecordId::of(offset, at.plus_ms(1), Some(header.as_bytes())).to_string(), "901-7");
        assert_eq!(RecordId::of(offset, at, Some(b"5@900")).to_string(), "900-7");
    }

    #[test]
    fn neighbours_carry_and_end() {
        let last_of_ms = RecordId { ms: 4, sequence: u64::MAX };
        assert_eq!(last_of_ms.next(), Some(RecordId { ms: 5, sequence: 0 }));
        assert_eq!(last_of_ms.next().unwrap().previous(), Some(last_of_ms));
        assert_eq!((RecordId::MAX.next(), RecordId::MIN.previous()), (None, None));
    }
}
