//! Retained messages: copies of dead and other unfinished messages that outlive the log's retention.
//!
//! Owns: the encoding of such a copy (a batch of one record with its offset), and the work that precedes retention.
//!
//! Never: copies a backlog. A few messages are copied so that the log around them can go; many keep their segments.

use std::time::Duration;

use bytes::Bytes;
use highwater_groups::queue::{Command, GroupId, Queue, QueueConfig, Scan, TrimCause, limits};
use highwater_types::batch::{self, BatchBuilder, BatchError, Compression, Record, stamp};
use highwater_types::{FeatureLevel, LeaderEpoch, Offset, OffsetRange};

use super::error::QueueError;
use super::handle::QueueHandle;
use super::headers::ScannedGroup;
use super::scan::unreadable;
use crate::partition::{Reader, RecordsError};

/// The most unfinished messages of a queue group that are copied instead of keeping their segments.
const COPIED_MAX: usize = 10_000;

/// The reason why messages were not retained.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RetainError {
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error(transparent)]
    Queue(#[from] QueueError),
}

/// Encodes a record for retaining it.
fn to_bytes(record: &Record) -> Result<Bytes, BatchError> {
    let headers: Vec<_> = record.headers.iter().map(|header| (header.name.as_str(), header.value.as_deref())).collect();
    let mut builder = BatchBuilder::new(Compression::None);
    builder.append(record.timestamp, record.key.as_deref(), record.value.as_deref(), &headers)?;
    let mut bytes = Vec::from(builder.finish()?);
    if let Some(first) = bytes.first_chunk_mut::<16>() {
        *first = stamp(record.offset, LeaderEpoch::default(), *first);
    }
    Ok(bytes.into())
}

/// Decodes a retained record.
pub fn from_bytes(bytes: &Bytes) -> Result<Option<Record>, BatchError> {
    batch::records(bytes.clone())?.next().transpose()
}

/// Scans the part of a range that is before the log's start, from the retained copies.
pub(super) fn scan_retained(queue: &Queue, name: &ScannedGroup, wanted: OffsetRange, log_start: Offset) -> Scan {
    let range = OffsetRange::new(wanted.start, wanted.end.min(log_start));
    let mut scan = Scan { range, ..Scan::default() };
    for (offset, bytes) in queue.retained_in(range) {
        match from_bytes(bytes) {
            Ok(record) => scan.messages.extend(record.and_then(|record| name.message_of(&record.view()))),
            Err(error) => scan.unreadable.push(unreadable(offset, &error)),
        }
    }
    scan
}

/// Scans the retained copies in a range of the log. The source of a standby may have freed their records before they were
/// copied. The range of the result reaches up to the next such copy.
pub(super) fn scan_holes(queue: &Queue, name: &ScannedGroup, wanted: OffsetRange, log_start: Offset) -> Option<Scan> {
    if wanted.start < log_start || queue.retained_in(OffsetRange::new(wanted.start, Offset::MAX)).next().is_none() {
        return None;
    }
    let next = queue.retained_in(OffsetRange::new(wanted.end, Offset::MAX)).next();
    let range = OffsetRange::new(wanted.start, next.map_or(Offset::MAX, |(offset, _)| offset));
    Some(scan_retained(queue, name, range, Offset::MAX))
}

/// Returns the unfinished messages that need the log before `below`, or none if they are many, and the size of the copies
/// that the queue has.
fn few_open(queue: &Queue, below: Offset) -> (Vec<Offset>, usize) {
    let offsets =
        queue.unfinished_in_log(below).flat_map(|range| (range.start.get()..range.end.get()).filter_map(Offset::new));
    let open: Vec<Offset> = offsets.take(COPIED_MAX + 1).collect();
    (if open.len() > COPIED_MAX { Vec::new() } else { open }, queue.retained_bytes())
}

impl QueueHandle {
    /// Makes every queue group retain copies of its dead messages before `below`, as far as it has room.
    pub(crate) async fn retain_dead(&self, reader: &Reader, below: Offset) -> Result<(), RetainError> {
        for (group, queue) in self.image().queues() {
            let dead: Vec<Offset> = queue.dead_in_log(below).collect();
            let room = limits::RETAINED_BYTES_MAX.saturating_sub(queue.retained_bytes());
            self.retain_all(group, reader, &dead, room).await?;
        }
        Ok(())
    }

    /// Does the same for the other unfinished messages, if they are few. They leave half of the room to dead ones.
    pub(crate) async fn retain_open(&self, reader: &Reader, below: Offset) -> Result<(), RetainError> {
        if reader.replica.feature_level() < FeatureLevel::SEVEN {
            return Ok(());
        }
        for group in self.image().behind(below) {
            // An inspection also makes an idle queue group pass the offsets that hold no message for it.
            let (open, retained_bytes) = self.inspect(group, move |_, queue, _| few_open(queue, below)).await?;
            let room = (limits::RETAINED_BYTES_MAX / 2).saturating_sub(retained_bytes);
            self.retain_all(group, reader, &open, room).await?;
        }
        Ok(())
    }

    async fn retain_all(
        &self,
        group: &GroupId,
        reader: &Reader,
        mut offsets: &[Offset],
        mut room: usize,
    ) -> Result<(), RetainError> {
        // In small portions, because the messages may be many and large.
        while room > 0
            && let Some(some) = offsets.chunks(64).next()
        {
            let (found, searched) =
                reader.records_within(some, limits::REQUEST_RETAINED_BYTES_MAX, true, Duration::MAX).await?;
            room = self.retain(group, reader, found, room).await?;
            offsets = offsets.get(searched..).unwrap_or_default();
        }
        Ok(())
    }

    /// Makes a queue group retain these messages. Returns the remaining room.
    async fn retain(
        &self,
        group: &GroupId,
        reader: &Reader,
        found: Vec<Record>,
        mut room: usize,
    ) -> Result<usize, RetainError> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        let mut reserved = Vec::new();
        for record in found {
            let offset = record.offset;
            let record = match to_bytes(&record) {
                Ok(record) => record,
                // It must not hold up the other messages.
                Err(error) => {
                    tracing::warn!(%group, %offset, %error, "cannot copy an unfinished message before retention");
                    continue;
                }
            };
            let Some(left) = room.checked_sub(record.len()) else {
                room = 0;
                break;
            };
            if bytes > 0 && bytes + record.len() > limits::REQUEST_RETAINED_BYTES_MAX {
                self.ask(group, Command::Retain { records: std::mem::take(&mut records) }).await?;
                bytes = 0;
                reserved.clear();
            }
            let Ok(memory) = reader.memory.reserve(record.len()) else {
                room = 0;
                break;
            };
            reserved.push(memory);
            (room, bytes) = (left, bytes + record.len());
            records.push((offset, record));
        }
        if !records.is_empty() {
            self.ask(group, Command::Retain { records }).await?;
        }
        Ok(room)
    }

    /// Makes every queue group drop its messages before the offset that `below` returns for it. Retained ones stay.
    pub(crate) async fn trim(&self, below: impl Fn(&QueueConfig) -> Option<Offset>) -> Result<(), QueueError> {
        for (group, queue) in self.image().queues() {
            if let Some(start) = below(queue.config()).filter(|start| queue.first_in_log() < *start) {
                self.ask(group, Command::Trim { start, cause: TrimCause::Retention }).await?;
            }
        }
        Ok(())
    }

    /// Returns the number of dead messages before `below` that are in the log and not retained elsewhere.
    pub(crate) fn dead_in_log(&self, below: Offset) -> usize {
        self.image().queues().map(|(_, queue)| queue.dead_in_log(below).count()).sum()
    }
}
