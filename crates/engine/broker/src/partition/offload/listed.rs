//! Tracks the time up to which the committed records of a partition are listed by a manifest, so that a restore has them.

use highwater_types::Offset;
use tokio::time::Instant;

use crate::decisions::SharedImage;
use crate::partition::PartitionHandle;
use crate::restore::Pending;

pub(in crate::partition) type SharedListed = SharedImage<Listed>;

/// What this replica has learned as a leader. It stays true when another one leads.
#[derive(Debug, Default)]
pub(in crate::partition) struct Listed {
    /// The end of the objects in the last manifest.
    pub(super) end: Offset,
    /// High watermarks beyond that, each with a time at which it was current.
    awaited: Pending<(Instant, Offset)>,
    until: Option<Instant>,
}

impl Listed {
    /// Takes the present offsets of the partition. Deleted records are not waited for.
    fn observe(&mut self, now: Instant, log_start: Offset, committed: Offset) -> Option<Instant> {
        let end = self.end.max(log_start);
        if committed <= end {
            self.awaited = Pending::default();
            self.until = Some(now);
            return self.until;
        }
        if let Some((at, _)) = self.awaited.take_ready(|(_, awaited)| *awaited <= end) {
            self.until = Some(at);
        }
        self.awaited.push((now, committed));
        self.until
    }
}

impl PartitionHandle {
    /// Returns the time up to which a restore would have the committed records; `None` unless this replica leads and knows one.
    pub(crate) fn listed_until(&self) -> Option<Instant> {
        let now = self.clock.instant();
        // A leader that is cut off may have a successor with further records.
        if !self.leadership().serves_writes || !self.replica().is_in_touch() {
            return None;
        }
        let committed = *self.reader.committed.borrow();
        let log_start = self.reader.log_start();
        self.listed.lock().observe(now, log_start, committed)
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
        assert_eq!(listed.observe(at(0), offset(0), offset(10)), None);
        assert_eq!(listed.observe(at(1), offset(0), offset(20)), None);
        listed.end = offset(19);
        assert_eq!(listed.observe(at(2), offset(0), offset(30)), Some(at(0)));
        listed.end = offset(30);
        assert_eq!(listed.observe(at(3), offset(0), offset(40)), Some(at(2)));
        assert_eq!(listed.observe(at(4), offset(40), offset(40)), Some(at(4)), "the rest is deleted");
    }
}
