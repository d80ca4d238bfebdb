//! Moves an offset by a number of records, past the offsets that have none.
//!
//! Where transactions or compaction may have left holes, the headers of the batches are read. The reads are limited; the
//! rest of a long way is taken from the counts, which may fall short of the requested number but never exceed it.

use std::time::Duration;

use bytes::Bytes;
use highwater_types::batch::{BatchHeader, each_key};
use highwater_types::{Offset, OffsetRange};

use super::PartitionHandle;
use super::decode_batches::decode_batches;
use super::error::ReadError;
use super::read::{ReadFrom, Reader};
use super::view::View;

/// The size of each read.
const READ_BYTES: usize = 64 * 1024;
/// The most reads with which records are counted.
const READS_MAX: u32 = 512;

impl PartitionHandle {
    /// Returns the offset `by` committed records after `from`, or before it if `by` is negative, as far as there are any.
    /// `is_compacted` is the topic's setting: after a start, the partition does not know yet what compaction has removed.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub async fn shift(&self, from: Offset, by: i64, is_compacted: bool) -> Result<Offset, ReadError> {
        let (marks, last_stable) = (self.watermarks(), self.reader.last_stable());
        let has_unknown_holes =
            is_compacted || self.compacted_below() > Offset::ZERO || self.reader.transactions.lock().is_used();
        // Only a reader of uncommitted records can be beyond the last stable offset.
        let end = if from > last_stable { marks.committed } else { last_stable };
        let reads_left = if has_unknown_holes && from <= last_stable { READS_MAX } else { 0 };
        let (mut walk, count) = (Walk { reader: &self.reader, reads_left }, by.unsigned_abs());
        if by < 0 {
            let (at, left) = walk.back(OffsetRange::new(marks.log_start, from), count).await?;
            return Ok(self.holes().before_last(OffsetRange::new(marks.log_start, at), left));
        }
        let (at, left) = walk.forward(OffsetRange::new(from, end), count).await?;
        let (holes, rest) = (self.holes(), OffsetRange::new(at, end));
        if from <= last_stable && holes.records(rest) < left {
            return Ok(self.reader.start_at_end(marks.committed).max(from));
        }
        Ok(holes.after_first(rest, left))
    }
}

/// Reads once, and returns the batches that have committed records, and the offset of the next read.
pub(super) async fn batches_from(
    reader: &Reader,
    from: Offset,
    bytes_max: usize,
    bucket_wait: Duration,
) -> Result<(Vec<(BatchHeader, Bytes)>, Offset), ReadError> {
    let request = ReadFrom { from, bytes_max, bytes_min: 0, wait: Duration::ZERO, may_follow: true };
    let read = reader.read_within(View::Committed, &request, bucket_wait).await?;
    let batches = read.batches.into_iter().filter_map(|batch| Some((BatchHeader::read(&batch).ok()?, batch)));
    Ok((batches.filter(|(header, _)| header.record_count > 0).collect(), read.next_offset))
}

/// Passes records in either direction. Each walk returns the offset that it reached, and how many records are left to pass
/// because its range or its reads ran out.
struct Walk<'a> {
    reader: &'a Reader,
    reads_left: u32,
}

impl Walk<'_> {
    /// Passes the first records of a range, and stops directly after the last of them.
    async fn forward(&mut self, range: OffsetRange, count: u64) -> Result<(Offset, u64), ReadError> {
        let (mut at, mut left) = (range.start, count);
        while left > 0 && at < range.end && self.reads_left > 0 {
            self.reads_left -= 1;
            let (batches, next_offset) = batches_from(self.reader, at, READ_BYTES, Duration::MAX).await?;
            for (header, batch) in batches.into_iter().take_while(|(header, _)| header.base_offset < range.end) {
                let (after, passed) = pass(&header, batch, range, left).await?;
                left -= passed;
                if left == 0 {
                    return Ok((after, 0));
                }
            }
            at = next_offset.clamp(at, range.end);
        }
        Ok((at, left))
    }

    /// Passes the last records of a range, and stops at the first of them. The log can only be read forward, so the records
    /// are counted in ever larger windows.
    async fn back(&mut self, range: OffsetRange, count: u64) -> Result<(Offset, u64), ReadError> {
        let (mut at, mut left, mut width) = (range.end, count, count);
        while left > 0 && at > range.start {
            let window = OffsetRange::new(at.saturating_sub(width).max(range.start), at);
            let (reached, not_found) = self.forward(window, u64::MAX).await?;
            let found = u64::MAX - not_found;
            if reached < window.end {
                break;
            }
            if found >= left {
                self.reads_left = READS_MAX;
                let (after, _) = self.forward(window, found - left + 1).await?;
                return Ok((after.saturating_sub(1), 0));
            }
            (at, left, width) = (window.start, left - found, width.saturating_mul(2));
        }
        Ok((at, left))
    }
}

/// Passes up to `count` records of a batch that lie in a range. Returns how many there were and, if that is `count`, the
/// offset after the last one.
async fn pass(header: &BatchHeader, batch: Bytes, range: OffsetRange, count: u64) -> Result<(Offset, u64), ReadError> {
    let (whole, records) = (OffsetRange::new(header.base_offset, header.next_offset()), header.record_count.into());
    let inside = whole.intersection(range);
    let by_offsets = (inside.start.saturating_add(inside.len().min(count)), inside.len().min(count));
    if !header.is_compacted() {
        return Ok(by_offsets);
    }
    if inside == whole && records < count {
        return Ok((whole.end, records));
    }
    let decode = move |batches: Vec<Bytes>| {
        let (mut after, mut passed) = (inside.start, 0);
        let decoded = each_key(batches.first()?, |record| {
            if passed < count && inside.contains(record.offset) {
                (after, passed) = (record.offset.saturating_add(1), passed + 1);
            }
        });
        decoded.ok().map(|()| (after, passed))
    };
    // Readers are told of each offset of a batch that cannot be decoded.
    Ok(decode_batches(vec![batch], decode).await.map_err(|_| ReadError::Stopped)?.unwrap_or(by_offsets))
}
