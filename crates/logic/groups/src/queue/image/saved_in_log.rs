//! The space that saved copies of unfinished messages take in the log, also after their messages are finished. It does not
//! count against `retention.bytes`, or a queue group with a backlog would push out the records of all other readers.
//!
//! Replicas cut their logs at different times, so the image cannot forget old copies. It joins them instead.
//!
//! Invariant: the result is never too low, and at most an eighth too high.

use std::sync::Arc;

use highwater_types::{Offset, message};

use super::QueuesImage;
use crate::queue::record::{Change, QueueRecord};

/// Two places are joined once the copies after them are so many times as large.
const JOIN_RATIO: u64 = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SavedInLog {
    /// Ends of the log, each with the size of the copies that were written there. Newest first.
    places: Vec<(Offset, u64)>,
}

message! { SavedInLog { places = 1 } }

impl SavedInLog {
    fn add(&mut self, log_end: Offset, bytes: u64) {
        self.places.insert(0, (log_end, bytes));
        let mut later_bytes = 0_u64;
        self.places.dedup_by(|(older_end, older_bytes), (newer_end, newer_bytes)| {
            let sum = newer_bytes.saturating_add(*older_bytes);
            let joins = older_end == newer_end || sum <= later_bytes / JOIN_RATIO;
            if joins {
                *newer_bytes = sum;
            } else {
                later_bytes = later_bytes.saturating_add(*newer_bytes);
            }
            joins
        });
    }
}

impl QueuesImage {
    /// Counts the copies in an entry that was written when the log had this end.
    pub fn count_saved_in_log(&mut self, log_end: Offset, records: &[QueueRecord]) {
        let sizes = records.iter().map(|record| match &record.change {
            Change::Retained { record, .. } => record.len() as u64,
            _ => 0,
        });
        let bytes = sizes.sum();
        if bytes > 0 {
            Arc::make_mut(&mut self.saved_in_log).add(log_end, bytes);
        }
    }

    /// Returns the size of the copies in a log with this start.
    pub fn saved_bytes_in_log(&self, log_start: Offset) -> u64 {
        self.saved_in_log.places.iter().filter(|(end, _)| *end >= log_start).map(|(_, bytes)| bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_stored_image_knows_the_size_of_many_copies() {
        let size_at = |end: u64| 1 + end * 7_919 % 1_000;
        let mut image = QueuesImage::default();
        for end in 0..20_000 {
            let change = Change::Retained { offset: Offset::ZERO, record: (0..size_at(end)).map(|_| 0).collect() };
            image.count_saved_in_log(Offset::new(end).unwrap(), &[QueueRecord::of_partition(change)]);
        }
        let stored = image.to_bytes();
        assert!(stored.len() < 2_000, "{}", stored.len());
        let image = QueuesImage::from_bytes(&stored).unwrap();
        let mut exact = 0;
        for start in (0..20_000).rev() {
            exact += size_at(start);
            let counted = image.saved_bytes_in_log(Offset::new(start).unwrap());
            assert!((exact..=exact + exact / 8).contains(&counted), "from {start}: {counted} instead of {exact}");
        }
    }
}
