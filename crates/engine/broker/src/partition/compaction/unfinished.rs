//! The entries of a log that its queue groups still need. Blocks its thread.
//!
//! Batches that cannot be decoded, gaps, and the markers of aborted transactions stay as well. So does the last record of the
//! log, because some clients of Kafka ask for the same offset for ever if an answer has no record.

use bytes::Bytes;
use highwater_groups::queue::QueuesImage;
use highwater_storage::{Entry, EntryKind, Fate, Joined, LogError, Rewritable, framed_bytes};
use highwater_types::batch::{self, BatchHeader, HEADER_BYTES};
use highwater_types::{Holes, Offset, OffsetRange};

use super::segments::{any_entry, only_changes_state};
use crate::partition::Reader;

/// The committed state of the queue groups at one time.
pub(super) struct Unfinished {
    pub(super) reader: Reader,
    pub(super) queues: QueuesImage,
    pub(super) last_record: Offset,
    /// A stream needs every record that is not erased, whatever its queue groups have finished.
    pub(super) is_stream: bool,
}

/// What a read of a segment has found.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Contents {
    pub(super) records: u64,
    /// The result of [`Unfinished::count`].
    pub(super) unfinished: u64,
    /// The size that a rewrite would leave.
    pub(super) kept_bytes: u64,
    /// About the most bytes that the end of one more message frees.
    pub(super) message_bytes_max: u64,
}

pub(super) fn offsets_of(segment: &Rewritable) -> OffsetRange {
    OffsetRange::new(segment.base_offset, segment.sealed.next_offset)
}

impl Unfinished {
    /// Returns the first message of a range that some queue group has not finished.
    pub(super) fn first(&self, range: OffsetRange) -> Option<Offset> {
        if self.is_stream {
            return Some(self.queues.erased().first_kept(range.start)).filter(|first| *first < range.end);
        }
        self.queues
            .queues()
            .map(|(_, queue)| queue.first_unfinished(range.start))
            .min()
            .filter(|first| *first < range.end)
    }

    /// Returns the sum of the messages in a range that each queue group has not finished, and the last record.
    pub(super) fn count(&self, range: OffsetRange) -> u64 {
        if self.is_stream {
            return self.kept_count(range) + u64::from(range.contains(self.last_record));
        }
        self.queues
            .queues()
            .map(|(_, queue)| queue.unfinished_count(range))
            .fold(range.contains(self.last_record).into(), u64::saturating_add)
    }

    fn kept_count(&self, range: OffsetRange) -> u64 {
        self.queues.erased().kept_count(range, &Holes::default())
    }

    fn is_needed(&self, offset: Offset) -> bool {
        match self.is_stream {
            true => !self.queues.erased().contains(offset),
            false => self.queues.queues().any(|(_, queue)| !queue.is_done(offset)),
        }
    }

    /// Returns false if a segment is a plain backlog, which is not worth reading: a queue group needs all of its messages,
    /// and it has few other entries.
    pub(super) fn may_have_waste(&self, offsets: OffsetRange, entries: u64) -> bool {
        if self.is_stream {
            return self.kept_count(offsets) < offsets.len() || offsets.is_empty();
        }
        entries / 3 >= offsets.len()
            || self.queues.queues().all(|(_, queue)| queue.unfinished_count(offsets) < offsets.len())
    }

    pub(super) fn measure(&self, segment: &Rewritable) -> Result<Contents, LogError> {
        let mut found = Contents { unfinished: self.count(offsets_of(segment)), ..Contents::default() };
        let (run_bytes, mut is_in_run) = (framed_bytes(Joined::BYTES), false);
        any_entry(&self.reader, segment, |entry| {
            let records_of = |payload: &Bytes| {
                let header = BatchHeader::read(payload)
                    .ok()
                    .filter(|header| entry.kind == EntryKind::Data && !header.is_control);
                header.map_or(0, |header| u64::from(header.record_count))
            };
            found.records += records_of(&entry.payload);
            let kept = match self.fate(entry) {
                Fate::Keep => Some(entry.payload.clone()),
                Fate::Replace(batch) => Some(batch),
                Fate::Join => None,
            };
            let was_in_run = std::mem::replace(&mut is_in_run, kept.is_none());
            if let Some(payload) = kept {
                let bytes = framed_bytes(payload.len());
                found.kept_bytes += bytes;
                found.message_bytes_max =
                    found.message_bytes_max.max((bytes + run_bytes) / records_of(&payload).max(1));
            } else if !was_in_run {
                found.kept_bytes += run_bytes;
            }
            false
        })?;
        Ok(found)
    }

    pub(super) fn fate(&self, entry: &Entry) -> Fate {
        match entry.kind {
            EntryKind::Data => self.fate_of_batch(&entry.payload).unwrap_or(Fate::Keep),
            kind if only_changes_state(kind) => Fate::Join,
            _ => Fate::Keep,
        }
    }

    /// Returns what becomes of a batch; `None` if it stays as it is.
    fn fate_of_batch(&self, batch: &Bytes) -> Option<Fate> {
        let header = BatchHeader::read(batch).ok().filter(|header| !header.is_gap())?;
        let offsets = OffsetRange::new(header.base_offset, header.next_offset());
        let is_last = offsets.contains(self.last_record);
        if header.is_control {
            return (!is_last && self.reader.transactions.lock().aborted(&header).is_none()).then_some(Fate::Join);
        }
        if !is_last && self.first(offsets).is_none() {
            return Some(Fate::Join);
        }
        let is_needed = |offset| offset == self.last_record || self.is_needed(offset);
        let kept = batch::retain(batch, |record| is_needed(record.offset)).ok()??;
        Some(if kept.len() == HEADER_BYTES { Fate::Join } else { Fate::Replace(kept) })
    }
}
