//! Decides when records are uploaded, and makes an object of them.

use highwater_tier::{Folder, Name, ObjectBuilder, Span, Step, Stored, TierError};
use highwater_types::batch::{self, BatchHeader};
use highwater_types::{OffsetRange, Timestamp};

use super::{GARBAGE_MAX, OffloadError, Result, Round};
use crate::partition::{DeleteError, ReadError, Reader};
use crate::runtime::blocking;

/// The size at which an object is complete.
const OBJECT_BYTES: u32 = 64 << 20;
/// The size of all objects that a node uploads at a time.
pub(crate) const UPLOADS_BYTES_MAX: usize = 2 * OBJECT_BYTES as usize;
/// The size of each read of the log.
const READ_BYTES: usize = 1 << 20;

impl Round<'_> {
    /// Uploads a page or an object if one is due, and returns whether more waits.
    pub(super) async fn upload(&mut self) -> Result<bool> {
        let is_wanted = self.given.settings.tiering().is_some_and(|tiering| tiering.uploads);
        if !is_wanted || self.catalog.garbage.len() >= 2 * GARBAGE_MAX {
            return Ok(false);
        }
        let folder = self.handle.reader.folder()?;
        if let Some(spans) = self.catalog.next_page().map(<[Span]>::to_vec) {
            let page = folder.upload_page(self.begin(&folder).await?, &spans).await?;
            self.commit(Step::Add { span: page, metadata: None }).await?;
        }
        let looked_at = self.handle.clock.instant();
        let Some((range, bytes)) = self.due(&folder).await? else { return Ok(false) };
        let _memory = self.given.memory.acquire_many(bytes).await;
        let (name, now) = (self.begin(&folder).await?, self.handle.clock.now());
        let span = folder.upload(name, self.handle.reader.object_of(range, now).await?, now).await?;
        self.commit(Step::Add { span, metadata: self.given.metadata }).await?;
        if span.end >= range.end {
            self.given.progress.uploaded_at = Some(looked_at);
        }
        Ok(span.end < range.end)
    }

    async fn begin(&mut self, folder: &Folder) -> Result<Name> {
        // Attempts that cannot succeed would only fill the log and the catalog.
        folder.bucket().check_writable().await.map_err(TierError::from)?;
        self.commit(Step::Begin { term: self.term.get() }).await?;
        Ok(self.catalog.pending.ok_or(DeleteError::OutcomeUnknown)?)
    }

    /// Returns the records that wait and the size of their first object, if they fill it, must not wait for another
    /// round, or keep segments on disk.
    async fn due(&mut self, folder: &Folder) -> Result<Option<(OffsetRange, u32)>> {
        let reader = &self.handle.reader;
        let committed = *reader.committed.borrow();
        // An object knows the outcome of each batch, and a restore should not end inside a transaction.
        let end = reader.start_at_end(committed).min(reader.last_stable());
        let range = OffsetRange::new(self.catalog.end().unwrap_or_default().max(reader.log_start()), end);
        if range.is_empty() {
            self.given.progress.uploaded_at = Some(self.handle.clock.instant());
            return Ok(None);
        }
        let bytes = u32::try_from(reader.bytes_within(range).await?).unwrap_or(u32::MAX).min(OBJECT_BYTES);
        let is_due = self.is_last
            || bytes == OBJECT_BYTES
            || self.is_due(folder, self.given.progress.uploaded_at)
            || self.handle.local_boundary(self.given.settings, end).is_some_and(|old| old.next_offset > range.start);
        Ok(is_due.then_some((range, bytes)))
    }
}

impl Reader {
    pub(super) async fn bytes_within(&self, range: OffsetRange) -> Result<u64> {
        if range.is_empty() {
            return Ok(0);
        }
        let log = self.log.clone();
        Ok(self.cold.run(move || log.bytes_within(range)).await?)
    }

    /// Returns an object with the first batches of a range.
    async fn object_of(&self, range: OffsetRange, now: Timestamp) -> Result<ObjectBuilder> {
        let reader = self.clone();
        let object = blocking(move || reader.build_object(range, now)).await.map_err(|_| ReadError::Stopped)?;
        match &object {
            Err(OffloadError::Read(ReadError::Storage(highwater_storage::ReadError::Corrupt(damage)))) => {
                crate::scrub::report(&self.replica, damage).await;
            }
            Err(damage @ OffloadError::Damaged(_)) => self.replica.report_damage(&damage.to_string()).await,
            _ => {}
        }
        object
    }

    fn build_object(&self, range: OffsetRange, now: Timestamp) -> Result<ObjectBuilder> {
        let (mut object, local_start) = (ObjectBuilder::new(range.start), self.log.state().log_start);
        // Retention removed these before this replica knew that the topic uses the bucket.
        while let Some(empty) = empty_batch(OffsetRange::new(object.end(), local_start), now) {
            object.push(empty);
        }
        while object.end() < range.end && object.bytes() < OBJECT_BYTES.into() {
            let from = object.end();
            self.log.populate(from, READ_BYTES);
            for stored in self.read_local(OffsetRange::new(from, range.end), READ_BYTES).map_err(ReadError::Storage)? {
                // The log checks a frame only once, and this copy will outlive those of all replicas.
                if !batch::verify_crc(&stored.batch) {
                    return Err(OffloadError::Damaged(object.end()));
                }
                object.push(stored);
            }
            if object.end() == from || self.stop.is_cancelled() {
                return Err(ReadError::Stopped.into());
            }
        }
        Ok(object)
    }
}

/// Returns a batch without records for as many of these offsets as a batch can take.
fn empty_batch(offsets: OffsetRange, now: Timestamp) -> Option<Stored> {
    let batch = batch::empty_batch(BatchHeader {
        base_offset: offsets.start,
        ..BatchHeader::read(&batch::gap(offsets, now)?).ok()?
    })?;
    Some(Stored { header: BatchHeader::read(&batch).ok()?, batch, aborted_from: None })
}
