//! Reads the part of a partition that is in the bucket.
//!
//! A task that also serves other partitions, acks or producers limits its wait for the bucket, mostly to zero. After an
//! error of the bucket, it does its other work until [`PartitionHandle::download`] resolves, and then reads again. While
//! the bucket is stalled, such a task does not wait at all.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_storage::log::first_record;
use highwater_tier::{Catalog, Folder, Stored, TierError};
use highwater_types::{Offset, OffsetRange, Timestamp};
use tokio::task::coop::unconstrained;
use tokio::time::{sleep, timeout};

use super::partition_of;
use super::{PartitionHandle, ReadError, Reader};
use crate::decisions::SharedImage;

/// The time after which a reader tries again if its records do not arrive.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The longest wait for each step of a lookup by time. Its request may have other partitions, and holds up its connection.
const LOOKUP_WAIT: Duration = Duration::from_secs(3);

/// Readers keep the catalog that they began with while they wait for the bucket.
pub(super) type SharedCatalog = SharedImage<Arc<Catalog>>;

/// What a partition has in the bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RemotePart {
    /// The readable offsets in the bucket. The next upload begins at their end.
    pub offsets: OffsetRange,
    /// The size of its objects.
    pub bytes: u64,
    /// The first readable offset on the disk of this replica.
    pub local_start: Offset,
    /// The number of committed records that are not uploaded, or an upper bound of it.
    pub waiting_records: u64,
}

impl PartitionHandle {
    /// Returns what the partition has in the bucket.
    pub fn remote_part(&self) -> RemotePart {
        let (reader, marks) = (&self.reader, self.watermarks());
        let offsets = OffsetRange::new(marks.log_start, reader.uploaded().end.max(marks.log_start));
        RemotePart {
            offsets,
            bytes: reader.catalog().bytes(),
            local_start: reader.log.state().log_start.max(marks.log_start),
            waiting_records: self.holes().records(OffsetRange::new(offsets.end, marks.committed)),
        }
    }

    /// Returns the largest timestamp in the bucket, whose record may be deleted.
    pub fn newest_uploaded(&self) -> Option<Timestamp> {
        self.reader.catalog().spans.iter().map(|span| span.newest).max()
    }

    /// Resolves when it is worth repeating a read that failed for the bucket or for damage: with true when the batch at its
    /// offset has arrived, or else with false after a pause.
    pub fn download(&self, offset: Offset) -> BoxFuture<'static, bool> {
        let handle = self.clone();
        Box::pin(async move {
            let pause = sleep(RETRY_PAUSE);
            let has_arrived = handle.reader.read_remote(OffsetRange::new(offset, offset), 0, RETRY_PAUSE).await.is_ok();
            if !has_arrived {
                pause.await;
            }
            has_arrived
        })
    }

    /// Returns whether a read at this offset may wait for the bucket.
    pub fn is_remote(&self, offset: Offset) -> bool {
        self.reader.is_remote(offset)
    }
}

impl Reader {
    pub(crate) fn is_remote(&self, offset: Offset) -> bool {
        offset < self.log.state().log_start && offset >= self.log_start()
    }

    pub(super) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalog.lock())
    }

    /// Returns the readable offsets in the bucket.
    pub(super) fn uploaded(&self) -> OffsetRange {
        let catalog = self.catalog();
        OffsetRange::new(
            catalog.start().unwrap_or_default().max(self.deleted_below.get()),
            catalog.end().unwrap_or_default(),
        )
    }

    pub(super) fn folder(&self) -> Result<Folder, TierError> {
        Ok(self.cold.tier.as_ref().ok_or(TierError::NoBucket)?.folder(partition_of(self.log.key())))
    }

    /// Returns how long to wait for the bucket within a limit; see [`highwater_tier::Tier::patience`].
    pub(super) fn patience(&self, limit: Duration) -> Duration {
        self.cold.tier.as_ref().filter(|_| limit < Duration::MAX).map_or(limit, |tier| tier.patience(limit))
    }

    /// Reads batches from the bucket. The future is on the heap, so that other reads do not pay for its size.
    pub(super) fn read_remote(
        &self,
        wanted: OffsetRange,
        bytes_max: usize,
        wait: Duration,
    ) -> BoxFuture<'_, Result<Vec<Stored>, ReadError>> {
        let read = async move {
            self.check_retained(wanted.start)?;
            let (folder, catalog) = (self.folder()?, self.catalog());
            let result = folder.read(&catalog, wanted, bytes_max).await;
            if let Err(error) = &result {
                // Retention may have deleted the object meanwhile.
                self.check_retained(wanted.start)?;
                if error.is_damage()
                    && let Some(span) = folder.span_at(&catalog, wanted.start).await
                {
                    let (partition, end) = (self.replica.group(), span.end);
                    folder
                        .bucket()
                        .note_damage(&folder.key(span.name), format!("{error}, which is offset {end} of {partition}"));
                }
            }
            Ok(result?)
        };
        Box::pin(async move {
            let read = unconstrained(self.stop.run_until_cancelled(read));
            let result = if wait.is_zero() { read.now_or_never() } else { timeout(wait, read).await.ok() };
            result.ok_or(ReadError::Downloading)?.ok_or(ReadError::Stopped)?
        })
    }

    fn check_retained(&self, offset: Offset) -> Result<(), ReadError> {
        let start = self.log_start();
        let valid = OffsetRange::new(start, *self.committed.borrow());
        if offset < start { Err(ReadError::OffsetOutOfRange { offset, valid }) } else { Ok(()) }
    }

    /// Returns the first record with one of these timestamps in the chunks that hold a range of offsets.
    pub(super) async fn find_remote(
        &self,
        times: &RangeInclusive<Timestamp>,
        range: OffsetRange,
    ) -> Result<Option<(Offset, Timestamp)>, ReadError> {
        if range.is_empty() {
            return Ok(None);
        }
        let (mut catalog, mut from) = (Catalog::clone(&self.catalog()), range.start);
        // A search for recent records must not depend on the bucket.
        catalog.spans.retain(|span| span.start < range.end);
        while from < range.end {
            let folder = self.folder()?;
            let read =
                timeout(self.patience(LOOKUP_WAIT), unconstrained(folder.read_since(&catalog, from, *times.start())));
            let batches = match read.await.map_err(|_| ReadError::Downloading)? {
                // Retention may have deleted the object meanwhile.
                Err(_) if self.log_start() > from => {
                    from = self.log_start();
                    continue;
                }
                batches => batches?,
            };
            let Some(end) = batches.last().map(|last| last.header.next_offset()) else { break };
            let times = times.clone();
            let search = move || {
                let mut candidates = batches.into_iter().filter(|stored| stored.header.max_timestamp >= *times.start());
                candidates.find_map(|stored| first_record(stored.batch, &times, from))
            };
            if let Some(found) = self.cold.run(search).await? {
                return Ok(Some(found));
            }
            from = end;
        }
        Ok(None)
    }
}
