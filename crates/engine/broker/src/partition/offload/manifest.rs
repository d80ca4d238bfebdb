//! Keeps the manifest of a partition current, and then deletes the objects that it no longer lists.

use std::time::Duration;

use bytes::Bytes;
use highwater_tier::{Catalog, Folder, Manifest, Name, Span, Step};
use highwater_types::{LogIndex, Offset, Term};
use tokio::time::Instant;

use super::{Progress, Result, Round};
use crate::partition::restored;

/// The most objects that one round deletes, so that uploads do not wait long.
pub(super) const DELETIONS_MAX: usize = 64;
/// The time between two lists of all objects of a partition.
const SWEEP_PAUSE: Duration = Duration::from_hours(24);

/// What the last manifest was made of. An idle partition writes no further one.
#[derive(Debug)]
pub(super) struct Written {
    term: Term,
    at: Instant,
    objects: Vec<Name>,
    queues: Option<LogIndex>,
    /// A change of this offset waits for the bucket's interval.
    log_start: Offset,
}

impl Round<'_> {
    /// Returns whether more objects are to be deleted.
    pub(super) async fn store_manifest_and_clean(&mut self) -> Result<bool> {
        let folder = self.handle.reader.folder()?;
        self.store_manifest(&folder).await?;
        let mut names = self.catalog.deletable();
        if names.is_empty() {
            return Ok(false);
        }
        let has_more = names.len() > DELETIONS_MAX;
        // The last garbage stays until the sweep is done, so that a new leader would sweep too.
        if !has_more && self.sweep(&folder, &names).await? {
            return Ok(true);
        }
        names.truncate(DELETIONS_MAX);
        for name in &names {
            folder.delete(*name).await?;
        }
        self.commit(Step::Deleted { names }).await.map(|()| has_more)
    }

    /// Deletes old objects that the catalog does not know, now and then and with its last object. Returns whether more are
    /// left.
    async fn sweep(&mut self, folder: &Folder, garbage: &[Name]) -> Result<bool> {
        let (first, Progress { swept_at, unlisted, .. }) = (self.catalog.spans.first(), &mut *self.given.progress);
        if swept_at.is_none_or(|at| at.elapsed() >= SWEEP_PAUSE) || (first.is_none() && unlisted.is_empty()) {
            // The next round unfolds it.
            if first.is_some_and(Span::is_page) {
                return Ok(true);
            }
            *unlisted = folder.passed(&self.catalog, self.term.get()).await?;
            unlisted.retain(|name| !garbage.contains(name));
            *swept_at = Some(self.handle.clock.instant());
        }
        for _ in 0..DELETIONS_MAX {
            let Some(name) = unlisted.last() else { break };
            folder.delete(*name).await?;
            unlisted.pop();
        }
        unlisted.shrink_to_fit();
        Ok(!unlisted.is_empty())
    }

    pub(super) async fn store_manifest(&mut self, folder: &Folder) -> Result<()> {
        self.load_stored_state(folder).await?;
        let now = Written {
            term: self.term,
            at: self.handle.clock.instant(),
            objects: self.catalog.spans.iter().map(|span| span.name).collect(),
            queues: self.given.progress.stored.queues_revision(),
            log_start: self.stored_start(&self.catalog),
        };
        let last = self.given.progress.manifest.as_ref().filter(|last| last.term == now.term);
        let may_wait = |last: &Written| last.log_start == now.log_start || !self.is_due(folder, Some(last.at));
        if last.is_some_and(|last| last.objects == now.objects && last.queues == now.queues && may_wait(last)) {
            return Ok(());
        }
        let manifest = self.manifest(Catalog::clone(&self.catalog)).await?;
        let end = restored::records(&manifest).end;
        let transactions = self.handle.reader.transactions.lock().to_bytes().unwrap_or_default();
        folder.store_manifest(Manifest { transactions, ..manifest }).await?;
        self.given.progress.manifest = Some(now);
        // A restore uses the copy of a compacted partition, even if that still has tiered objects.
        if !self.given.settings.is_copied() {
            self.note_listed(end);
        }
        Ok(())
    }

    pub(super) fn note_listed(&self, end: Offset) {
        let mut listed = self.handle.listed.lock();
        listed.end = end;
        listed.queues = self.given.progress.stored.queues_revision();
    }

    /// Returns the state of the partition with these objects, and without its transactions.
    pub(super) async fn manifest(&self, catalog: Catalog) -> Result<Manifest> {
        let queues = self.stored_queues().await?;
        let log_start = self.stored_start(&catalog);
        let committed = *self.handle.reader.committed.borrow();
        Ok(Manifest {
            term: self.term.get(),
            taken: self.handle.clock.now(),
            catalog,
            log_start,
            committed,
            queues,
            transactions: Bytes::new(),
            gaps: self.handle.remembered_gaps().iter().map(|gap| (gap.start, gap.end)).collect(),
        })
    }
}
