//! Keeps a copy of a compacted partition in the bucket, which only a restore reads.
//!
//! New records are added as further objects. When these have become much larger than the log, or too many, the copy is made
//! anew from the compacted log. Only its manifest lists the objects, because no replica depends on them.
//!
//! Invariants:
//! - A manifest lists a copy that has the newest record of each key, as of its end. If it has an older record of a deleted
//!   key, it also has the tombstone.
//! - An object is deleted only when every later leader will find a manifest without it.

use std::sync::Arc;
use std::time::Duration;

use highwater_tier::{Catalog, Folder, Name, TierError};
use highwater_types::{LogIndex, Offset, OffsetRange, Term};
use tokio::time::Instant;

use super::manifest::DELETIONS_MAX;
use super::object::{Content, OBJECT_BYTES};
use super::stored_state::last_manifest;
use super::{Result, Round};
use crate::partition::restored;

/// A copy is made anew when it exceeds twice the size of the log by this much.
const SPARE_BYTES: u64 = if cfg!(test) { 1 << 10 } else { 1 << 20 };
/// It is also made anew when it has so many objects, and one more for each [`BYTES_PER_OBJECT`] of the log.
const SPARE_OBJECTS: u64 = 64;
const BYTES_PER_OBJECT: u64 = 8 << 20;

/// What the leader of one term knows about the copy.
#[derive(Debug)]
pub(super) struct Copy {
    term: Term,
    /// The objects for the next manifest. Its revision is above that of every name so far.
    catalog: Catalog,
    /// The first offset in the last manifest of this term.
    log_start: Option<Offset>,
    /// The revision of the queues in that manifest.
    queues: Option<LogIndex>,
    /// The time at which the stored copy last lacked nothing.
    current_at: Option<Instant>,
    update: Option<Update>,
    garbage: Vec<Name>,
}

/// The uploads for the next manifest, which may take many rounds.
#[derive(Debug)]
struct Update {
    /// Set if the copy has only objects of this update.
    is_anew: bool,
    /// Without it, compaction could remove a tombstone after an older record of its key was uploaded.
    _keeps_tombstones: Arc<()>,
}

impl Round<'_> {
    /// Does the next step if the topic has a copy, and returns whether another one should follow at once.
    pub(super) async fn keep_copy(&mut self) -> Result<bool> {
        let known = self.given.progress.copy.take().filter(|copy| copy.term == self.term);
        if !self.given.settings.is_copied() || self.handle.reader.end_for_upload() == Offset::ZERO {
            return Ok(false);
        }
        let folder = self.handle.reader.folder()?.of_copy();
        self.load_stored_state(&folder).await?;
        let mut copy = match known {
            Some(copy) => copy,
            None => self.load_copy(&folder).await?,
        };
        let result = self.advance(&mut copy, &folder).await;
        self.given.progress.copy = Some(copy);
        result
    }

    /// Returns the offsets of the log that can be copied.
    fn local_range(&self) -> OffsetRange {
        OffsetRange::new(self.handle.reader.log.state().log_start, self.handle.reader.end_for_upload())
    }

    async fn load_copy(&self, folder: &Folder) -> Result<Copy> {
        let mut catalog = last_manifest(folder).await?.catalog;
        let names = folder.names().await?;
        catalog.revision = names.iter().map(|name| name.revision + 1).fold(catalog.revision, u64::max);
        Ok(Copy {
            term: self.term,
            catalog,
            log_start: None,
            queues: None,
            current_at: None,
            update: None,
            garbage: Vec::new(),
        })
    }

    async fn advance(&self, copy: &mut Copy, folder: &Folder) -> Result<bool> {
        let (looked_at, local) = (self.handle.clock.instant(), self.local_range());
        if copy.update.is_none() {
            let has_all = copy.catalog.end().unwrap_or(local.start) == local.end;
            let has_queues = copy.queues == self.given.progress.stored.queues_revision();
            if has_all && has_queues && copy.log_start == Some(self.stored_start(&copy.catalog)) {
                copy.current_at = Some(looked_at);
                return self.delete_garbage(copy, folder).await;
            }
            if has_queues && !self.is_due(folder, copy.current_at) {
                return self.delete_garbage(copy, folder).await;
            }
            // A bucket that is down must not keep tombstones on disk.
            folder.bucket().check_writable().await.map_err(TierError::from)?;
            self.begin_update(copy, local).await?;
        }
        if !self.upload_next(copy, folder).await? || !self.end_update(copy, folder).await? {
            return Ok(true);
        }
        copy.current_at = Some(looked_at);
        self.delete_garbage(copy, folder).await
    }

    async fn begin_update(&self, copy: &mut Copy, local: OffsetRange) -> Result<()> {
        let (bytes, catalog) = (self.handle.reader.bytes_within(local).await?, &mut copy.catalog);
        let is_wasteful = catalog.bytes() > 2 * bytes + SPARE_BYTES
            || catalog.spans.len() as u64 > SPARE_OBJECTS + bytes / BYTES_PER_OBJECT;
        // After a restore or a recovery, the copy may have records that the log has lost.
        let is_in_gap = |end| self.handle.remembered_gaps().iter().any(|gap| gap.start < end && end < gap.end);
        if is_wasteful || catalog.end().is_some_and(|end| end < local.start || end > local.end || is_in_gap(end)) {
            catalog.spans.clear();
        }
        copy.update =
            Some(Update { is_anew: catalog.spans.is_empty(), _keeps_tombstones: self.handle.keep_tombstones() });
        Ok(())
    }

    /// Uploads an object, and returns whether the copy is complete with it.
    async fn upload_next(&self, copy: &mut Copy, folder: &Folder) -> Result<bool> {
        let (reader, local) = (&self.handle.reader, self.local_range());
        let range = OffsetRange::new(copy.catalog.end().unwrap_or(local.start), local.end);
        if range.is_empty() {
            return Ok(true);
        }
        let bytes = u32::try_from(reader.bytes_within(range).await?).unwrap_or(u32::MAX).min(OBJECT_BYTES);
        let (_memory, now) = (self.given.memory.acquire_many(bytes).await, self.handle.clock.now());
        let built = reader.object_of(range, Content::Records, now).await?;
        // A record that is missing from the object may have been replaced by any that compaction can have seen.
        let sealed_end = reader.log.rewritable(now).last().map(|last| last.sealed.next_offset).unwrap_or_default();
        let needed_end = range.end.max(sealed_end.min(reader.end_for_upload()));
        if built.is_compacted && self.may_lack_tombstones(copy) {
            copy.begin_anew();
            return Ok(false);
        }
        let name = Name { revision: copy.catalog.revision, term: self.term.get() };
        copy.catalog.revision += 1;
        let span = folder.upload(name, built.object, now).await?;
        copy.catalog.spans.push(span);
        Ok(span.end >= needed_end)
    }

    /// Like any reader, the copy gets all tombstones only if it lags less than they are kept. Half of that time allows for
    /// the clocks of other replicas.
    fn may_lack_tombstones(&self, copy: &Copy) -> bool {
        let kept = Duration::from_millis(self.given.settings.compaction().map_or(0, |policy| policy.tombstone_ms));
        let is_anew = copy.update.as_ref().is_some_and(|update| update.is_anew);
        !is_anew && copy.current_at.is_none_or(|at| at.elapsed() >= kept / 2)
    }

    /// Stores the manifest, and finds the garbage. Returns false if the bucket has lost an object of the copy.
    async fn end_update(&self, copy: &mut Copy, folder: &Folder) -> Result<bool> {
        let mut unlisted = folder.names().await?;
        if !copy.catalog.spans.iter().all(|span| unlisted.remove(&span.name)) {
            copy.begin_anew();
            return Ok(false);
        }
        let manifest = self.manifest(copy.catalog.clone()).await?;
        let end = restored::records(&manifest).end;
        let log_start = manifest.log_start;
        folder.store_manifest(manifest).await?;
        self.note_listed(end);
        unlisted.retain(|name| name.term <= self.term.get());
        if !unlisted.is_empty() {
            // A leader that was elected before this manifest arrived continues the earlier one.
            self.handle.reader.confirmed_end().await?;
        }
        copy.garbage = Vec::from_iter(unlisted);
        copy.log_start = Some(log_start);
        copy.queues = self.given.progress.stored.queues_revision();
        copy.update = None;
        Ok(true)
    }

    /// Returns whether more is to be deleted.
    async fn delete_garbage(&self, copy: &mut Copy, folder: &Folder) -> Result<bool> {
        if copy.garbage.is_empty() {
            return Ok(false);
        }
        // A replica of a restored partition that starts late fills its log from the objects that the restore has found.
        let may_be_awaited = !self.handle.remembered_gaps().is_empty()
            && self.handle.status().peers.iter().any(|peer| peer.matched.is_none());
        for _ in 0..DELETIONS_MAX {
            let is_free = |name: &Name| !may_be_awaited || name.term == self.term.get();
            let Some(place) = copy.garbage.iter().rposition(is_free) else { return Ok(false) };
            folder.delete(copy.garbage.swap_remove(place)).await?;
        }
        Ok(true)
    }
}

impl Copy {
    fn begin_anew(&mut self) {
        self.catalog.spans.clear();
        self.update.iter_mut().for_each(|update| update.is_anew = true);
    }
}
