//! Reads the log of a stream by ids. They ascend with the offsets, so a search needs no index.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::future::OptionFuture;
use highwater_api_core::{ApiError, Result};
use highwater_api_log::produce::plain::bytes_at_most;
use highwater_api_log::read::kept_message_of;
use highwater_api_log::stream_topics::{Ids, id_at};
use highwater_broker::partition::{PartitionHandle, ReadError, ReadFrom, View, decode_batches, is_compressed};
use highwater_proto::v1;
use highwater_types::batch::{BatchError, each_record};
use highwater_types::{Offset, OffsetRange, RecordId};
use tokio::sync::Semaphore;

use crate::streams::{Added, Refused, Span};

/// The size at which an answer ends.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// How much is read for each record that is wanted.
const RECORD_BYTES_ASSUMED: usize = 128;
/// The most offsets with records that one step of a backward read covers.
const STEP_MAX: u64 = 4_096;
/// The note with the difference between the number of entries that a client has stated and that of the log.
pub(in crate::streams) const ADDED_NOTE: &[u8] = b"a";
/// The note with an end of the log, and the highest id before it.
const LAST_NOTE: &[u8] = b"i";

#[derive(Clone, Copy)]
pub(in crate::streams) struct Log<'a> {
    pub(in crate::streams) partition: &'a PartitionHandle,
    pub(super) ids: Ids,
}

impl<'a> Log<'a> {
    pub(in crate::streams) const fn of_stream(partition: &'a PartitionHandle) -> Self {
        Self { partition, ids: Ids::OfStream }
    }

    /// Returns the offsets that readers see.
    pub(super) fn offsets(self) -> OffsetRange {
        OffsetRange::new(self.partition.watermarks().log_start, self.partition.last_stable())
    }

    pub(in crate::streams) fn length(self) -> u64 {
        self.partition.erased().kept_count(self.offsets(), &self.partition.unerased_holes())
    }

    pub(in crate::streams) fn entries_added(self) -> u64 {
        let stated = self.partition.notes().get(ADDED_NOTE).and_then(|note| note.first_chunk().copied());
        self.partition.written_count().wrapping_add(stated.map_or(0, u64::from_be_bytes))
    }

    /// Returns the highest id that the stream has had, with `is_uncommitted` also in open and aborted transactions.
    pub(in crate::streams) async fn last_id(self, is_uncommitted: bool) -> Result<RecordId> {
        let (view, end) = match is_uncommitted {
            true => (View::Records, self.partition.watermarks().committed),
            false => (View::Committed, self.partition.last_stable()),
        };
        if self.ids == Ids::OfOffsets {
            return Ok(if end == Offset::ZERO { RecordId::MIN } else { id_at(end.saturating_sub(1)) });
        }
        let (noted_end, noted_id) = self.noted().filter(|(at, _)| is_uncommitted || *at <= end).unwrap_or_default();
        let last = if noted_end == end { Vec::new() } else { self.before(view, end, 1).await? };
        // Afterwards, because that record may be erased in the meantime.
        Ok(last
            .first()
            .map_or(RecordId::MIN, |record| self.ids.of(record))
            .max(noted_id)
            .max(self.partition.erased().last_id()))
    }

    /// Records the last id, so that an addition need not read it from the bucket, and a restore without the records knows it.
    pub(super) async fn note_last_id(self) -> Result<()> {
        let end = self.partition.watermarks().committed;
        if self.noted().unwrap_or_default().0 != end {
            let RecordId { ms, sequence } = self.last_id(true).await?;
            let note = Bytes::from([end.get(), ms, sequence].map(u64::to_be_bytes).concat());
            self.partition.write_notes(Vec::new(), vec![(Bytes::from_static(LAST_NOTE), Some(note))], false).await?;
        }
        Ok(())
    }

    fn noted(self) -> Option<(Offset, RecordId)> {
        let mut note = self.partition.notes().get(LAST_NOTE)?.clone();
        let mut next = || note.try_get_u64().ok();
        Some((Offset::new(next()?)?, RecordId { ms: next()?, sequence: next()? }))
    }

    /// Returns the id of the entry at an offset, for a client that has repeated it.
    pub(in crate::streams) async fn original(self, offset: Offset) -> Added {
        let found =
            self.within(View::Committed, OffsetRange::new(offset, offset.saturating_add(1)), 1, RecordId::MAX).await;
        found
            .unwrap_or_default()
            .first()
            .map_or(Added::Refused(Refused::Forgotten), |record| Added::Stored(self.ids.of(record)))
    }

    /// Returns the first records of a span, and whether more may follow that did not fit.
    pub(super) async fn page(self, span: Span) -> Result<(Vec<v1::Record>, bool)> {
        if span.first > span.last || span.max == 0 {
            return Ok((Vec::new(), false));
        }
        let mut records = match (span.is_reversed, span.last.next()) {
            (true, Some(next)) => self.before(View::Committed, self.seek(next).await?, span.max).await?,
            (true, None) => self.before(View::Committed, self.partition.last_stable(), span.max).await?,
            (false, _) => {
                let offsets = OffsetRange::new(self.seek(span.first).await?, self.partition.last_stable());
                self.within(View::Committed, offsets, span.max, span.last).await?
            }
        };
        let found = records.len();
        let is_full = records.iter().map(bytes_at_most).sum::<usize>() >= PAGE_BYTES;
        records.truncate(records.partition_point(|record| (span.first..=span.last).contains(&self.ids.of(record))));
        let has_more = is_full && records.len() == found;
        Ok((records, has_more))
    }

    /// Returns the first records in a range, until there are `max`, or a page is full, or one has reached the id `last`.
    pub(super) async fn within(
        self,
        view: View,
        mut offsets: OffsetRange,
        max: usize,
        last: RecordId,
    ) -> Result<Vec<v1::Record>> {
        let mut records = Vec::new();
        let mut bytes = 0;
        while records.len() < max
            && bytes < PAGE_BYTES
            && records.last().is_none_or(|record| self.ids.of(record) < last)
        {
            offsets.start = self.partition.erased().first_kept(offsets.start);
            if offsets.start >= offsets.end {
                break;
            }
            // Few records may be wanted if there is a last id, so the reads grow with what they have found.
            let wanted =
                if last == RecordId::MAX { max - records.len() } else { (max - records.len()).min(records.len() + 16) };
            let bytes_max = (wanted - 1).saturating_mul(RECORD_BYTES_ASSUMED).clamp(1, PAGE_BYTES / 4);
            let request =
                ReadFrom { from: offsets.start, bytes_max, bytes_min: 0, wait: Duration::ZERO, may_follow: false };
            let read = match self.partition.read_now(view, request).await {
                Err(ReadError::OffsetOutOfRange { valid, .. }) if valid.start > offsets.start => {
                    offsets.start = valid.start;
                    continue;
                }
                read => read?,
            };
            let room = (max - records.len(), PAGE_BYTES - bytes);
            let decoded = decode_batches(read.batches, move |batches| decoded(batches, offsets, room));
            let (found, size) = decoded.await.map_err(|_| ApiError::shutting_down())??;
            records.extend(found);
            bytes += size;
            offsets.start = if read.next_offset > offsets.start { read.next_offset } else { offsets.end };
        }
        Ok(records)
    }

    /// Returns the last records before an offset, the newest first, until there are `max` or a page is full.
    pub(super) async fn before(self, view: View, mut end: Offset, max: usize) -> Result<Vec<v1::Record>> {
        let mut records = Vec::new();
        let mut bytes = 0;
        let mut step = 1_u64;
        while records.len() < max && bytes < PAGE_BYTES {
            let erased = self.partition.erased().ranges().range_of(end.saturating_sub(1));
            let log_start = self.partition.watermarks().log_start;
            let kept_end = erased.map_or(end, |range| range.start);
            if kept_end <= log_start {
                break;
            }
            let window = OffsetRange::new(kept_end.saturating_sub(step).max(log_start), kept_end);
            let found = self.last_within(view, window, max - records.len(), PAGE_BYTES - bytes).await?;
            // A gap can have trillions of offsets.
            step = if found.is_empty() { step.saturating_mul(4) } else { step.saturating_mul(4).min(STEP_MAX) };
            bytes += found.iter().map(bytes_at_most).sum::<usize>();
            records.extend(found.into_iter().rev());
            end = window.start;
        }
        Ok(records)
    }

    /// Returns the last records of a range: `max` of them, or the fewest that have `bytes_max`.
    async fn last_within(
        self,
        view: View,
        mut offsets: OffsetRange,
        max: usize,
        bytes_max: usize,
    ) -> Result<VecDeque<v1::Record>> {
        let mut kept = VecDeque::new();
        let mut bytes = 0;
        loop {
            let wanted = usize::try_from(offsets.len()).unwrap_or(usize::MAX);
            let page = self.within(view, offsets, wanted, RecordId::MAX).await?;
            let Some(last) = page.last() else { return Ok(kept) };
            offsets = OffsetRange::new(offset_of(last).saturating_add(1), offsets.end);
            bytes += page.iter().map(bytes_at_most).sum::<usize>();
            kept.extend(page);
            while let Some(first) =
                kept.front().map(bytes_at_most).filter(|first| kept.len() > max || bytes - first >= bytes_max)
            {
                bytes -= first;
                kept.pop_front();
            }
        }
    }

    /// Returns the offset before which all records have lower ids, and from which on none has.
    pub(super) async fn seek(self, id: RecordId) -> Result<Offset> {
        Ok(self.search(id).await?.0)
    }

    /// Returns the offset of the record with an id, if there is one.
    pub(super) async fn find(self, id: RecordId) -> Result<Option<Offset>> {
        self.search(id).await.map(|(offset, is_found)| is_found.then_some(offset))
    }

    async fn search(self, id: RecordId) -> Result<(Offset, bool)> {
        let OffsetRange { start: mut low, end: mut high } = self.offsets();
        // Most ids have the offset of their record, or that of the one before. Most others lie at one of the ends.
        let guesses = [Offset::new(id.sequence), id.sequence.checked_sub(1).and_then(Offset::new)];
        let mut guesses = guesses.into_iter().flatten().chain([low]);
        let mut stride = 1_u64;
        while low < high && id != RecordId::MIN {
            let at = guesses.find(|guess| (low..high).contains(guess)).unwrap_or_else(|| {
                stride = stride.saturating_mul(4);
                high.saturating_sub(stride / 4).max(low.saturating_add(high.records_since(low) / 2))
            });
            match self.within(View::Committed, OffsetRange::new(at, high), 1, RecordId::MAX).await?.first() {
                Some(record) if self.ids.of(record) == id => return Ok((offset_of(record), true)),
                Some(record) if self.ids.of(record) < id => low = offset_of(record).saturating_add(1),
                _ => high = at,
            }
        }
        Ok((low, false))
    }

    /// Resolves when there is a record from an id on, or when the log has changed since it was searched. The search takes
    /// one of the `turns`, if it is among many.
    pub(super) async fn until_record(self, first: RecordId, turns: Option<&Semaphore>) -> Result<()> {
        let turn = OptionFuture::from(turns.map(Semaphore::acquire)).await;
        let mut committed = self.partition.committed();
        committed.mark_unchanged();
        let is_idle = self.page(Span::from(first, 1)).await?.0.is_empty();
        drop(turn);
        if is_idle {
            let _stopped = committed.changed().await;
        }
        Ok(())
    }
}

pub(super) fn offset_of(record: &v1::Record) -> Offset {
    Offset::from_wire(record.offset).unwrap_or_default()
}

/// Returns the records in a range with their size, until there is no room for more.
fn decoded(
    batches: Vec<Bytes>,
    offsets: OffsetRange,
    (max, bytes_max): (usize, usize),
) -> Result<(Vec<v1::Record>, usize), BatchError> {
    let mut records = Vec::new();
    let mut bytes = 0;
    for batch in batches {
        let is_compressed = is_compressed(&batch);
        for (_, record) in each_record(batch)?.within(offsets) {
            let record = kept_message_of(record?, is_compressed);
            bytes += bytes_at_most(&record);
            records.push(record);
            if records.len() == max || bytes >= bytes_max {
                return Ok((records, bytes));
            }
        }
    }
    Ok((records, bytes))
}
