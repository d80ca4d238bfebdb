//! The records of a batch that caused its refusal.

use super::ApiError;

/// The most records that an error names. A small compressed batch can have millions.
const NAMED_MAX: usize = 10_000;

/// The indexes of records in their batch, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BadRecords(Vec<u32>);

impl BadRecords {
    pub fn first(&self) -> Option<u32> {
        self.0.first().copied()
    }
}

impl FromIterator<u32> for BadRecords {
    fn from_iter<I: IntoIterator<Item = u32>>(indexes: I) -> Self {
        Self(indexes.into_iter().take(NAMED_MAX).collect())
    }
}

impl ApiError {
    /// Returns the indexes of the records that caused the error in their batch, up to the first 10,000.
    pub fn bad_records(&self) -> &[u32] {
        self.records.as_ref().map_or(&[], |records| &records.0)
    }

    pub fn caused_by(self, records: BadRecords) -> Self {
        Self { records: Some(Box::new(records)), ..self }
    }

    /// Adds the message and the records of another error of the same batch.
    pub fn and(self, other: &Self) -> Self {
        let mut indexes = [self.bad_records(), other.bad_records()].concat();
        indexes.sort_unstable();
        indexes.dedup();
        Self { message: format!("{self}; also, {other}"), ..self }.caused_by(indexes.into_iter().collect())
    }
}
