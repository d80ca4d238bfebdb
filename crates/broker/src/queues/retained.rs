//! Retained dead letters: copies of dead messages that outlive the log's retention.
//!
//! Owns: the encoding of such a copy (a batch of one record with its offset), and the work that precedes retention.
//!
//! Never: retains a message that is not dead. If retention removes a message before a queue is done with it, the topic's
//! retention is too short.

use bytes::Bytes;
use highwater_groups::queue::{Command, GroupId, Queue, Scan, limits};
use highwater_types::batch::{self, BatchBuilder, BatchError, Compression, Record, stamp};
use highwater_types::{LeaderEpoch, Offset, OffsetRange};

use super::error::QueueError;
use super::handle::QueueHandle;
use super::headers::message_of;
use super::scan::unreadable;
use crate::partition::{Reader, RecordsError};

/// The reason why dead messages were not retained.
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
pub(super) fn scan_retained(queue: &Queue, wanted: OffsetRange, log_start: Offset) -> Scan {
    let range = OffsetRange::new(wanted.start, wanted.end.min(log_start));
    let mut scan = Scan { range, ..Scan::default() };
    for (offset, _) in queue.entries(range) {
        match queue.retained(offset).map(from_bytes).transpose() {
            Ok(record) => scan.messages.extend(record.flatten().map(|record| message_of(&record))),
            Err(error) => scan.unreadable.push(unreadable(offset, &error)),
        }
    }
    scan
}

impl QueueHandle {
    /// Makes every queue group retain copies of its dead messages before `below`, as far as it has room.
    pub(crate) async fn retain_dead(&self, reader: &Reader, below: Offset) -> Result<(), RetainError> {
        let image = self.image();
        for (group, queue) in image.queues() {
            let dead: Vec<Offset> = queue.dead_in_log(below).collect();
            let mut room = limits::RETAINED_BYTES_MAX.saturating_sub(queue.retained_bytes());
            // In small portions, because the messages may be many and large.
            for some in dead.chunks(64) {
                if room == 0 {
                    break;
                }
                room = self.retain(group, reader, some, room).await?;
            }
        }
        Ok(())
    }

    /// Makes a queue group retain these messages. Returns the remaining room.
    async fn retain(
        &self,
        group: &GroupId,
        reader: &Reader,
        offsets: &[Offset],
        mut room: usize,
    ) -> Result<usize, RetainError> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        for record in reader.records(offsets).await? {
            let offset = record.offset;
            let record = match to_bytes(&record) {
                Ok(record) => record,
                // Retention removes this message. It must hold up neither retention nor the other messages.
                Err(error) => {
                    tracing::warn!(%group, %offset, %error, "cannot save a dead message that retention removes");
                    continue;
                }
            };
            let Some(left) = room.checked_sub(record.len()) else {
                room = 0;
                break;
            };
            if bytes > 0 && bytes + record.len() > limits::REQUEST_RETAINED_BYTES_MAX {
                self.ask(group, Command::RetainDead { records: std::mem::take(&mut records) }).await?;
                bytes = 0;
            }
            (room, bytes) = (left, bytes + record.len());
            records.push((offset, record));
        }
        if !records.is_empty() {
            self.ask(group, Command::RetainDead { records }).await?;
        }
        Ok(room)
    }

    /// Makes every queue group drop its messages before `below`, which the log is about to lose. Retained ones stay.
    pub(crate) async fn trim_to(&self, below: Offset) -> Result<(), QueueError> {
        let image = self.image();
        for group in image.behind(below) {
            self.ask(group, Command::Trim { start: below }).await?;
        }
        Ok(())
    }

    /// Returns the number of dead messages before `below` that are in the log and not retained elsewhere.
    pub(crate) fn dead_in_log(&self, below: Offset) -> usize {
        self.image().queues().map(|(_, queue)| queue.dead_in_log(below).count()).sum()
    }
}
