//! Reads single records from the log by their offsets.

use std::time::Duration;

use bytes::Bytes;
use highwater_types::Offset;
use highwater_types::batch::{BatchError, BatchHeader, Compression, Record, each_record};
use highwater_types::shares::MemoryState;

use super::decode_batches::{Decompressed, decode_batches, decoded_bytes, detach};
use super::error::ReadError;
use super::read::{ReadFrom, ReadResult, Reader};
use super::view::View;

/// The most bytes for each read of the log.
const BYTES_MAX: usize = 1 << 20;
/// The size of a record that is assumed until a read has shown it.
const RECORD_BYTES_ASSUMED: u64 = 256;

/// The reason why records were not read.
#[derive(Debug, thiserror::Error)]
pub enum RecordsError {
    /// The log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A batch could not be decoded.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The node is stopping.
    #[error("decoding a batch was interrupted")]
    BrokenOff,
}

impl Reader {
    /// Reads the batches with messages from an offset on, without waiting for new ones.
    pub(crate) async fn read_messages(
        &self,
        from: Offset,
        bytes_max: usize,
        uncommitted: bool,
        bucket_wait: Duration,
    ) -> Result<ReadResult, ReadError> {
        let request = ReadFrom { from, bytes_max, bytes_min: 1, wait: Duration::ZERO, may_follow: false };
        let view = if uncommitted { View::Records } else { View::Committed };
        let result = self.read_within(view, &request, bucket_wait).await?;
        if uncommitted { Ok(result) } else { self.confirm(&request, result).await }
    }

    /// Returns the records at the `requested` offsets (sorted), in that order. Records that retention removed, or that
    /// cannot be read, are missing; those of open and aborted transactions are not.
    ///
    /// Stops when the records add up to `bytes_max`; also returns the number of offsets covered. With a limit on
    /// the wait for the bucket, only the first offset is awaited, and the result ends before a later one that is unreadable.
    pub(crate) async fn records_within(
        &self,
        requested: &[Offset],
        bytes_max: usize,
        uncommitted: bool,
        bucket_wait: Duration,
    ) -> Result<(Vec<Record>, usize), RecordsError> {
        let (mut found, mut bytes) = (Vec::with_capacity(requested.len()), 0);
        // A caller with a small limit wants all that one read can bring.
        let (mut left, mut record_bytes) =
            (requested, if bytes_max < BYTES_MAX { u64::MAX } else { RECORD_BYTES_ASSUMED });
        while let Some(first) = left.first().filter(|_| bytes < bytes_max) {
            let may_stop = bucket_wait < Duration::MAX && left.len() < requested.len();
            let wait = if may_stop { Duration::ZERO } else { bucket_wait };

            let read = match self.read_messages(*first, self.read_size(left, record_bytes), uncommitted, wait).await {
                Ok(read) => read,
                Err(error) if may_stop && error.is_of_these_records() => break,
                Err(ReadError::OffsetOutOfRange { valid, .. }) if valid.start > *first => {
                    left = after(left, valid.start);
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            record_bytes = 2 * (read.bytes as u64).div_ceil(read.next_offset.records_since(*first).max(1));
            let rest = after(left, read.next_offset.max(first.saturating_add(1)));
            let here = left.get(..left.len() - rest.len()).unwrap_or_default().to_vec();
            let batches = holding(read.batches, &here);
            let memory = self.memory.memory_state();
            let taken = decode_batches(batches, move |batches| taken(batches, &here, memory)).await;
            let (taken, stopped_before) = taken.map_err(|_| RecordsError::BrokenOff)??;
            bytes += taken.iter().map(|record| decoded_bytes(record).max(1)).sum::<usize>();
            found.extend(taken);
            left = stopped_before.map_or(rest, |offset| after(left, offset));
        }
        Ok((found, requested.len() - left.len()))
    }

    /// Returns how many bytes to read for the first of these offsets. Every batch that is read costs time, even if it is not used.
    fn read_size(&self, offsets: &[Offset], record_bytes: u64) -> usize {
        match offsets {
            // Only a large read downloads what follows.
            [first, second, ..] if self.is_remote(*first) => match second.records_since(*first) {
                1 => BYTES_MAX,
                _ => 1,
            },
            [first, .., last] => usize::try_from(record_bytes.saturating_mul(last.records_since(*first) + 1))
                .map_or(BYTES_MAX, |bytes| bytes.min(BYTES_MAX)),
            _ => 1,
        }
    }
}

/// Returns the part of the sorted `offsets` that begins at `from`.
fn after(offsets: &[Offset], from: Offset) -> &[Offset] {
    let first = offsets.partition_point(|offset| *offset < from);
    offsets.get(first..).unwrap_or_default()
}

/// Returns the part of the sorted `offsets` that lies in a batch.
fn within<'a>(offsets: &'a [Offset], batch: &BatchHeader) -> &'a [Offset] {
    let rest = after(offsets, batch.base_offset);
    let count = rest.partition_point(|offset| *offset < batch.next_offset());
    rest.get(..count).unwrap_or_default()
}

/// Keeps only batches that hold a requested offset, so that a few scattered messages do not cost the decoding of all
/// records between them.
fn holding(batches: Vec<Bytes>, requested: &[Offset]) -> Vec<Bytes> {
    let holds_some = |batch: &Bytes| BatchHeader::read(batch).map_or(true, |head| !within(requested, &head).is_empty());
    batches.into_iter().filter(holds_some).collect()
}

/// Returns the requested records, and the offset before which it has stopped because they are too large.
fn taken(
    batches: Vec<Bytes>,
    requested: &[Offset],
    memory: MemoryState,
) -> Result<(Vec<Record>, Option<Offset>), BatchError> {
    let mut taken = Vec::with_capacity(requested.len());
    let mut decompressed = Decompressed::for_kept_records(memory);
    for bytes in batches {
        let head = BatchHeader::read(&bytes)?;
        for (offset, record) in each_record(bytes)?.among(within(requested, &head)) {
            decompressed.count(&head, &record);
            if decompressed.is_enough() && !taken.is_empty() {
                return Ok((taken, Some(offset)));
            }
            let Ok(mut record) = record else { continue };
            if head.compression != Compression::None {
                detach(&mut record);
            }
            taken.push(record);
        }
    }
    Ok((taken, None))
}

#[cfg(test)]
mod tests {
    use highwater_types::Timestamp;
    use highwater_types::batch::{BatchBuilder, NO_HEADERS};

    use super::*;

    #[test]
    fn compressed_records_are_taken_in_parts_of_at_least_one() {
        let offsets: Vec<Offset> = (0..4).filter_map(Offset::new).collect();
        for (compression, memory, count) in [
            (Compression::None, MemoryState::Short, 4),
            (Compression::Zstd, MemoryState::Enough, 2),
            (Compression::Zstd, MemoryState::Short, 1),
        ] {
            let mut builder = BatchBuilder::new(compression);
            for _ in &offsets {
                builder.append(Timestamp::from_ms(1), None, Some(&vec![7; 900_000]), NO_HEADERS).unwrap();
            }
            let (records, stopped_before) = taken(vec![builder.finish().unwrap()], &offsets, memory).unwrap();
            assert_eq!(records.len(), count);
            assert_eq!(stopped_before, offsets.get(count).copied());
        }
    }
}
