//! Decides when records are uploaded, and uploads them.

use highwater_tier::{Folder, Name, Span, Step, TierError};
use highwater_types::{Offset, OffsetRange};

use super::object::{Built, Content, OBJECT_BYTES};
use super::{GARBAGE_MAX, OffloadError, Result, Round};
use crate::partition::{DeleteError, Reader};

/// The size of all objects that a node uploads at a time.
pub(crate) const UPLOADS_BYTES_MAX: usize = 2 * OBJECT_BYTES as usize;

impl Round<'_> {
    /// Uploads a page or an object if one is due, and returns whether more waits.
    pub(super) async fn upload(&mut self) -> Result<bool> {
        if !self.given.settings.uploads_history() || self.catalog.garbage.len() >= 2 * GARBAGE_MAX {
            return Ok(false);
        }
        let folder = self.handle.reader.folder()?;
        self.load_stored_state(&folder).await?;
        if let Some(spans) = self.catalog.next_page().map(<[Span]>::to_vec) {
            let page = folder.upload_page(self.begin(&folder).await?, &spans).await?;
            self.commit(Step::Add { span: page, metadata: None }).await?;
        }
        let looked_at = self.handle.clock.instant();
        let Some((range, bytes)) = self.due(&folder).await? else { return Ok(false) };
        let _memory = self.given.memory.acquire_many(bytes).await;
        let (name, now) = (self.begin(&folder).await?, self.handle.clock.now());
        let built = self.handle.reader.object_of(range, Content::All, now).await;
        let log_start = self.handle.reader.log_start();
        if range.start < log_start && built.as_ref().is_err_and(OffloadError::is_damage_on_disk) {
            // Deleting the damaged records is the operator's way to let the uploads go on.
            self.commit(Step::Expire { below: log_start }).await?;
        }
        let Built { object, absent, .. } = built?;
        let span = folder.upload(name, object, now).await?;
        self.commit(Step::Add { span, metadata: self.given.metadata }).await?;
        self.note_absent(absent);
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
        let end = reader.end_for_upload();
        // Deleted records are uploaded too, because they may be the result of an older job that a restore no longer has.
        let range = OffsetRange::new(self.catalog.end().unwrap_or_default().max(self.stored_start(&self.catalog)), end);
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
    /// An object knows the outcome of each batch, and a restore should not end inside a transaction.
    pub(super) fn end_for_upload(&self) -> Offset {
        let committed = *self.committed.borrow();
        let local_start = self.log.state().log_start;
        let table = self.transactions.lock();
        // Retention does not wait for transactions.
        table.start_at_end(committed).min(table.last_stable(committed)).max(local_start)
    }
}
