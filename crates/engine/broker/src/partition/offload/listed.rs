//! Tracks the time up to which the committed records of a partition are listed by a manifest, so that a restore has them.

use highwater_types::{LogIndex, Offset};
use tokio::time::Instant;

use crate::decisions::SharedImage;
use crate::partition::PartitionHandle;
use crate::restore::Pending;

pub(in crate::partition) type SharedListed = SharedImage<Listed>;

/// What this replica has learned as a leader. It stays true when another one leads.
#[derive(Debug, Default)]
pub(in crate::partition) struct Listed {
    /// The offset after the records of the last manifest.
    pub(super) end: Offset,
    /// The revision of the queues in that manifest.
    pub(super) queues: Option<LogIndex>,
    /// High watermarks beyond that, each with a time at which it was current.
    awaited: Pending<(Instant, Offset)>,
    until: Option<Instant>,
}

impl Listed {
    /// Takes the present high watermark of the partition.
    fn observe(&mut self, now: Instant, committed: Offset) {
        if committed <= self.end {
            self.awaited = Pending::default();
            self.until = Some(now);
            return;
        }
        if let Some((at, _)) = self.awaited.take_ready(|(_, awaited)| *awaited <= self.end) {
            self.until = Some(at);
        }
        self.awaited.push((now, committed));
    }
}

impl PartitionHandle {
    /// Returns the time up to which a restore would have the committed records, if this replica has learned one.
    pub(crate) fn listed_until(&self) -> Option<Instant> {
        self.note_high_watermark();
        self.listed.lock().until
    }

    /// Returns whether this replica has stored the present queues and notes. The bucket then has all records from before them.
    pub fn has_stored_queues(&self) -> bool {
        let revision = self.queues.with_image(|image| image.revision());
        self.listed.lock().queues == revision
    }

    pub(super) fn note_high_watermark(&self) {
        let now = self.clock.instant();
        // A leader that is cut off may have a successor with further records.
        if self.leadership().serves_writes && self.replica().is_in_touch() {
            let committed = *self.reader.committed.borrow();
            self.listed.lock().observe(now, committed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_time_advances_although_each_upload_ends_before_the_high_watermark() {
        let began = highwater_bucket::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let offset = |value| Offset::new(value).unwrap();
        let mut listed = Listed::default();
        let mut observe = |seconds, end, committed| {
            listed.end = offset(end);
            listed.observe(at(seconds), offset(committed));
            listed.until
        };
        assert_eq!(observe(0, 0, 10), None);
        assert_eq!(observe(1, 0, 20), None);
        assert_eq!(observe(2, 19, 30), Some(at(0)));
        assert_eq!(observe(3, 30, 40), Some(at(2)));
        assert_eq!(observe(4, 40, 40), Some(at(4)));
    }
}
