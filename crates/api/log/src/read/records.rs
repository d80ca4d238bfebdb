//! Decodes batches into plain records, for clients that cannot decode batches.
//!
//! Invariants:
//! - Memory is acquired before a batch is decoded, for the size that it may grow to.
//! - An answer holds no more bytes than requested, but at least one record; a record is never split.
//! - Records that cannot be read are reported and skipped.
//! - Decompression runs on a thread where blocking is allowed.

use bytes::Bytes;
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::reader_memory::ReaderMemory;
use highwater_broker::partition::detach;
use highwater_proto::v1;
use highwater_runtime::admission::{BytePermit, Holder};
use highwater_runtime::blocking;
use highwater_types::batch::{self, BatchError, BatchHeader, Compression, Record, RecordProblem};
use highwater_types::{ErrorCode, Offset, OffsetRange, limits};

use crate::intake::Intake;

/// The approximate size of a record beside its key, value and headers, in memory and in the message.
const RECORD_OVERHEAD_BYTES: usize = 64;
/// The size that a compressed batch is assumed to have at least when decompressed.
const COMPRESSED_BYTES_MIN: usize = 512 * 1024;
/// The largest record that fits into a message, together with the message's other fields.
const RECORD_BYTES_MAX: usize = limits::MESSAGE_BYTES_MAX - 64 * 1024;
/// The maximum number of unreadable ranges in one answer.
const UNREADABLE_MAX: usize = 1_000;
/// Uncompressed batches up to this size are decoded on the current thread, because handing them to another costs more.
const INLINE_BYTES_MAX: usize = 64 * 1024;

/// Records decoded from batches.
#[derive(Debug)]
pub(super) struct Decoded {
    pub(super) records: Vec<v1::Record>,
    /// The offsets between the records that cannot be read.
    pub(super) unreadable: Vec<v1::UnreadableRange>,
    /// The offset at which the next read continues.
    pub(super) next_offset: Offset,
    /// The size of the records, as it counts against credit.
    pub(super) bytes: usize,
    /// The permit for the memory of the records.
    pub(super) permit: BytePermit,
}

/// The resources for decoding batches: memory for the records, and a slot for decompression.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unpacking<'a> {
    pub(super) memory: &'a ReaderMemory,
    pub(super) intake: &'a Intake,
    pub(super) holder: Option<&'a Holder>,
}

impl Unpacking<'_> {
    /// Decodes the records inside `wanted` from `batches`, up to about `bytes_max` bytes. `next_offset` is the offset
    /// after the last batch.
    pub(super) async fn decode(
        self,
        batches: Vec<Bytes>,
        wanted: OffsetRange,
        next_offset: Offset,
        bytes_max: usize,
    ) -> Result<Decoded> {
        let plan = Plan::of(&batches, bytes_max)?;
        let mut bytes = plan.bytes;
        loop {
            let permit = self.memory.acquire(bytes).await?;
            let some = batches.iter().take(plan.batch_count).cloned().collect();
            let taken = self.taken(&plan, some, wanted, bytes_max).await?;
            // A single record may exceed the requested size. The records are dropped before more memory is acquired.
            let needed = 2 * taken.bytes;
            if needed > permit.bytes() && permit.bytes() < self.memory.budget().total() {
                bytes = needed;
                continue;
            }
            let all_batches = if plan.batch_count == batches.len() { Some(next_offset) } else { None };
            let next_offset = taken.stopped_before.or(all_batches).unwrap_or(taken.next_offset);
            let Taken { records, unreadable, bytes, .. } = taken;
            return Ok(Decoded { records, unreadable, next_offset, bytes, permit });
        }
    }

    async fn taken(self, plan: &Plan, batches: Vec<Bytes>, wanted: OffsetRange, bytes_max: usize) -> Result<Taken> {
        if !plan.is_compressed && plan.bytes <= INLINE_BYTES_MAX {
            return taken(batches, wanted, bytes_max);
        }
        let place = if plan.is_compressed { Some(self.intake.place(self.holder).await?) } else { None };
        let joined = blocking(move || {
            let taken = taken(batches, wanted, bytes_max);
            drop(place);
            taken
        });
        joined.await.map_err(|_| ApiError::new(ErrorCode::Internal, "decoding a batch was interrupted"))?
    }
}

/// The batches to decode, and the memory that this may need.
struct Plan {
    batch_count: usize,
    bytes: usize,
    is_compressed: bool,
}

impl Plan {
    /// Plans the first batches that may fill an answer. Compressed batches are decoded one by one, because their
    /// decompressed size is not known; only the records of the answer are kept.
    fn of(batches: &[Bytes], bytes_max: usize) -> Result<Self, BatchError> {
        let mut plan = Self { batch_count: 0, bytes: 0, is_compressed: false };
        let mut stored_bytes = 0;
        for batch in batches {
            let header = BatchHeader::read(batch)?;
            let is_compressed = header.compression != Compression::None;
            if plan.batch_count > 0 && (is_compressed || stored_bytes >= bytes_max) {
                break;
            }
            plan.batch_count += 1;
            stored_bytes += batch.len();
            // Uncompressed data exists twice: in the records and in the encoded answer.
            plan.bytes += if is_compressed { 2 * bytes_max.max(COMPRESSED_BYTES_MIN) } else { 2 * batch.len() };
            // A small record takes more memory than its encoding in the batch. No more records are decoded than fit
            // into the answer.
            let records = usize::try_from(header.record_count).unwrap_or(usize::MAX);
            plan.bytes += records.min(bytes_max / RECORD_OVERHEAD_BYTES + 1) * size_of::<v1::Record>();
            if is_compressed {
                plan.is_compressed = true;
                break;
            }
        }
        Ok(plan)
    }
}

#[derive(Default)]
struct Taken {
    records: Vec<v1::Record>,
    unreadable: Vec<v1::UnreadableRange>,
    /// Why the last unreadable range cannot be read.
    last_reason: Option<BatchError>,
    bytes: usize,
    /// The offset after the last decoded batch.
    next_offset: Offset,
    /// The first record that did not fit, or that is past the wanted range.
    stopped_before: Option<Offset>,
}

fn taken(batches: Vec<Bytes>, wanted: OffsetRange, bytes_max: usize) -> Result<Taken> {
    let mut taken = Taken::default();
    for bytes in batches {
        let header = BatchHeader::read(&bytes)?;
        taken.next_offset = header.next_offset();
        for (offset, record) in batch::each_record(bytes)?.skip_while(|(offset, _)| *offset < wanted.start) {
            let record = record.and_then(|record| fitting(&header, record));
            let bytes = record.as_ref().map_or(0, record_bytes);
            let is_full = !taken.records.is_empty() && taken.bytes + bytes > bytes_max;
            if is_full || taken.unreadable.len() >= UNREADABLE_MAX || offset >= wanted.end {
                taken.stopped_before = Some(offset);
                break;
            }
            match record {
                Ok(record) => {
                    taken.bytes += bytes;
                    taken.records.push(kept_message_of(record, header.compression != Compression::None));
                }
                Err(reason) => taken.skip(offset, reason),
            }
        }
        if taken.stopped_before.is_some() {
            break;
        }
    }
    Ok(taken)
}

/// Returns the record, or an error if it is too large for a message.
fn fitting(header: &BatchHeader, record: Record) -> Result<Record, BatchError> {
    match record_bytes(&record) {
        bytes if bytes <= RECORD_BYTES_MAX => Ok(record),
        bytes => {
            let index = u32::try_from(record.offset.records_since(header.base_offset)).unwrap_or(u32::MAX);
            Err(BatchError::Record { index, problem: RecordProblem::TooLarge { bytes, bytes_max: RECORD_BYTES_MAX } })
        }
    }
}

impl Taken {
    /// Reports a record that cannot be read. Consecutive ones with the same reason share one range.
    fn skip(&mut self, offset: Offset, reason: BatchError) {
        let start = offset.to_wire();
        let end = offset.saturating_add(1).to_wire();
        let is_new = self.last_reason.as_ref() != Some(&reason);
        if let Some(last) = self.unreadable.last_mut().filter(|last| !is_new && last.end == start) {
            last.end = end;
            return;
        }
        let error = ApiError::from(reason.clone()).to_message();
        self.last_reason = Some(reason);
        self.unreadable.push(v1::UnreadableRange { start, end, error: Some(error) });
    }
}

fn record_bytes(record: &Record) -> usize {
    let part = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|header| header.name.as_str().len() + part(&header.value) + 8);
    RECORD_OVERHEAD_BYTES + part(&record.key) + part(&record.value) + headers.sum::<usize>()
}

/// Converts a record so that it keeps no more of a decompressed batch in memory than its own bytes.
pub fn kept_message_of(mut record: Record, is_compressed: bool) -> v1::Record {
    if is_compressed {
        detach(&mut record);
    }
    message_of(record)
}

pub fn message_of(record: Record) -> v1::Record {
    let header =
        |header: batch::RecordHeader| v1::Header { name: header.name.as_str().to_owned(), value: header.value };
    v1::Record {
        offset: record.offset.to_wire(),
        timestamp_ms: Some(record.timestamp.as_ms()),
        key: record.key,
        value: record.value,
        headers: record.headers.into_iter().map(header).collect(),
    }
}

#[cfg(test)]
mod tests {
    use highwater_runtime::admission::ByteBudget;
    use highwater_types::batch::{BatchBuilder, NO_HEADERS, stamp};
    use highwater_types::{LeaderEpoch, Timestamp};

    use super::*;

    const VALUE: &[u8] = &[7; 1_000];

    fn offset(value: u64) -> Offset {
        Offset::new(value).unwrap()
    }

    /// Returns a batch of `count` records of 1,000 bytes, stored at `base`.
    fn stored(base: u64, count: u64, compression: Compression) -> Bytes {
        let mut builder = BatchBuilder::new(compression);
        for _ in 0..count {
            builder.append(Timestamp::from_ms(1), None, Some(VALUE), NO_HEADERS).unwrap();
        }
        let mut bytes = builder.finish().unwrap().to_vec();
        let head = stamp(offset(base), LeaderEpoch::new(1), bytes[..16].try_into().unwrap());
        bytes[..16].copy_from_slice(&head);
        bytes.into()
    }

    async fn offsets(batches: &[Bytes], from: u64, until: u64, bytes_max: usize) -> (Vec<i64>, u64) {
        let (memory, intake) = (ReaderMemory::of(ByteBudget::new(256 << 20)), Intake::of(ByteBudget::new(1)));
        let unpacking = Unpacking { memory: &memory, intake: &intake, holder: None };
        let end = BatchHeader::read(batches.last().unwrap()).unwrap().next_offset();
        let wanted = OffsetRange::new(offset(from), offset(until));
        let decoded = unpacking.decode(batches.to_vec(), wanted, end, bytes_max).await.unwrap();
        (decoded.records.iter().map(|record| record.offset).collect(), decoded.next_offset.get())
    }

    #[tokio::test]
    async fn none_before_the_position_and_none_past_the_end() {
        let batches = [stored(10, 5, Compression::None), stored(15, 5, Compression::None)];
        assert_eq!(offsets(&batches, 13, 17, 1 << 20).await, (vec![13, 14, 15, 16], 17));
        assert_eq!(offsets(&batches, 19, 1_000, 1 << 20).await, (vec![19], 20));
    }

    #[tokio::test]
    async fn an_answer_is_as_large_as_asked_for_and_never_empty() {
        let batches = [stored(0, 5, Compression::None), stored(5, 5, Compression::None)];
        assert_eq!(offsets(&batches, 0, 1_000, 1).await, (vec![0], 1));
        assert_eq!(offsets(&batches, 0, 1_000, 7_000).await, (vec![0, 1, 2, 3, 4, 5], 6));
    }

    #[tokio::test]
    async fn compressed_batches_are_taken_one_at_a_time() {
        for compression in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
            let batches = [stored(0, 3, compression), stored(3, 3, compression)];
            assert_eq!(offsets(&batches, 1, 1_000, 1 << 20).await, (vec![1, 2], 3), "{compression}");
            assert_eq!(offsets(&batches[1..], 3, 1_000, 2_200).await, (vec![3, 4], 5), "{compression}");
        }
    }

    #[tokio::test]
    async fn tiny_records_are_admitted_at_what_they_take_in_memory() {
        let mut builder = BatchBuilder::new(Compression::None);
        for _ in 0..10_000 {
            builder.append(Timestamp::from_ms(1), None, None, NO_HEADERS).unwrap();
        }
        let (memory, intake) = (ReaderMemory::of(ByteBudget::new(64 << 20)), Intake::of(ByteBudget::new(1)));
        let unpacking = Unpacking { memory: &memory, intake: &intake, holder: None };
        let wanted = OffsetRange::new(Offset::ZERO, Offset::MAX);
        let batch = builder.finish().unwrap();
        let decoded = unpacking.decode(vec![batch], wanted, offset(10_000), 8 << 20).await.unwrap();
        assert_eq!(decoded.records.len(), 10_000);
        assert!(decoded.permit.bytes() >= 10_000 * size_of::<v1::Record>(), "{:?}", decoded.permit);
    }

    #[tokio::test]
    async fn what_is_taken_apart_is_admitted() {
        let (memory, intake) = (ReaderMemory::of(ByteBudget::new(8 << 20)), Intake::of(ByteBudget::new(1)));
        let unpacking = Unpacking { memory: &memory, intake: &intake, holder: None };
        let mut builder = BatchBuilder::new(Compression::Zstd);
        builder.append(Timestamp::from_ms(1), None, Some(&vec![7; 3 << 20]), NO_HEADERS).unwrap();
        let wanted = OffsetRange::new(Offset::ZERO, Offset::MAX);
        let decoded = unpacking.decode(vec![builder.finish().unwrap()], wanted, offset(1), 1).await.unwrap();
        assert_eq!(decoded.records.len(), 1);
        assert!(decoded.permit.bytes() >= 6 << 20, "a record is admitted at its own size, above the limit");
        drop(decoded);
        assert_eq!(memory.budget().available(), 8 << 20);
    }

    #[tokio::test]
    async fn what_cannot_be_read_is_told_and_passed_over() {
        let mut damaged = stored(5, 3, Compression::Zstd).to_vec();
        let last = damaged.len() - 6;
        damaged[last] ^= 0xff;
        let batches = [stored(0, 5, Compression::None), damaged.into()];
        let (memory, intake) = (ReaderMemory::of(ByteBudget::new(64 << 20)), Intake::of(ByteBudget::new(1)));
        let unpacking = Unpacking { memory: &memory, intake: &intake, holder: None };
        let wanted = OffsetRange::new(offset(6), Offset::MAX);
        let decoded = unpacking.decode(batches[1..].to_vec(), wanted, offset(8), 1 << 20).await.unwrap();
        assert_eq!((decoded.records.len(), decoded.next_offset), (0, offset(8)));
        let [range] = &decoded.unreadable[..] else { panic!("{:?}", decoded.unreadable) };
        assert_eq!((range.start, range.end), (6, 8), "as one range, from where it was wanted");
        assert_eq!(range.error.as_ref().unwrap().code(), v1::ErrorCode::CorruptBatch);
    }
}
