//! Finds the offsets of a stream that have no entry and still count as one.

use std::time::Duration;

use bytes::Bytes;
use highwater_groups::queue::RangeSet;
use highwater_types::batch::{BatchHeader, RecordKey, each_key};
use highwater_types::{Offset, OffsetRange};

use super::PartitionHandle;
use super::decode_batches::decode_batches;
use super::error::ReadError;
use super::shift::batches_from;

/// The size of each read.
const READ_BYTES: usize = 1 << 20;

impl PartitionHandle {
    /// Returns the offsets without a record, from the batch at `from` to the end, that are neither erased nor in a gap.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub async fn absent_offsets(&self, from: Offset) -> Result<Vec<OffsetRange>, ReadError> {
        let end = self.last_stable();
        let mut read = OffsetRange::new(from, from);
        let mut present = RangeSet::from_iter(self.remembered_gaps());
        while read.end < end {
            let at = read.end.max(self.reader.log_start());
            let (batches, next_offset) = batches_from(&self.reader, at, READ_BYTES, Duration::MAX).await?;
            if next_offset <= at {
                break;
            }
            read.end = next_offset;
            for (header, batch) in batches {
                read.start = read.start.min(header.base_offset);
                present.insert(OffsetRange::new(header.base_offset, header.next_offset()));
                if header.is_compacted() {
                    let decode = move |batches: Vec<Bytes>| Some(absent_in(&header, batches.first()?));
                    let absent = decode_batches(vec![batch], decode).await.map_err(|_| ReadError::Stopped)?;
                    absent.into_iter().flatten().for_each(|range| present.remove(range));
                }
            }
        }
        let retained = OffsetRange::new(read.start.max(self.reader.log_start()), read.end);
        let erased = self.erased();
        Ok(present.missing(retained).flat_map(|absent| erased.ranges().missing(absent)).collect())
    }

    /// Returns an offset from which the log on disk has about so many bytes or more, or else its first one.
    ///
    /// # Errors
    /// When the partition stops.
    pub async fn start_of_last_bytes(&self, bytes: u64) -> Result<Offset, ReadError> {
        let first = self.reader.log.state().log_start;
        let end = self.last_stable();
        let mut start = end;
        while start > first && self.reader.bytes_within(OffsetRange::new(start, end)).await? < bytes {
            start = start.saturating_sub(end.records_since(start).max(1)).max(first);
        }
        Ok(start)
    }
}

/// Returns the offsets of a batch that have no record. Readers are told of each offset of one that cannot be decoded.
pub(super) fn absent_in(header: &BatchHeader, batch: &[u8]) -> Vec<OffsetRange> {
    let mut present = RangeSet::default();
    let note =
        |record: RecordKey<'_>| _ = present.insert(OffsetRange::new(record.offset, record.offset.saturating_add(1)));
    if header.record_count > 0 && each_key(batch, note).is_err() {
        return Vec::new();
    }
    present.missing(OffsetRange::new(header.base_offset, header.next_offset())).collect()
}
