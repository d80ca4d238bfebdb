//! Retention with a bucket: the leader decides where the partition begins, and each replica what stays on its disk.

use std::time::Duration;

use highwater_metadata::TopicSettings;
use highwater_storage::log::{SealedSegment, segments_to_drop};
use highwater_storage::{Boundary, Log, RetentionPolicy};
use highwater_tier::{Span, Step, Tier, TierError};
use highwater_types::{Offset, OffsetRange, Timestamp};

use super::{GARBAGE_MAX, Result, Round};
use crate::partition::PartitionHandle;
use crate::partition::retention::{KEEP_NOTHING, total_retention};
use crate::planted::{Bug, is_planted};

/// The longest wait for the answer whether an object exists. The next maintenance finds a later one in the cache.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

impl PartitionHandle {
    /// Returns false unless the bucket is known to have the uploaded records that are still on disk. If it has replaced a lost
    /// one, these may be the last copy. The oldest tells, because the others were uploaded later.
    pub(in crate::partition) async fn trusts_uploads(&self) -> bool {
        let reader = &self.reader;
        let is_replacement = reader.cold.tier.as_ref().and_then(Tier::replaced).is_some();
        let (true, Ok(folder)) = (is_replacement, reader.folder()) else { return true };
        let (catalog, first) = (reader.catalog(), reader.log.state().log_start.max(reader.log_start()));
        let check = Box::pin(folder.check_object_at(&catalog, first));
        let checked = tokio::time::timeout(reader.patience(CHECK_TIMEOUT), check).await;
        if let Ok(Err(TierError::Missing { key })) = &checked {
            let text = format!(
                "the new bucket lacks records of {}, which stay on disk: turn tiered storage off and on for the topic",
                reader.replica.group()
            );
            folder.bucket().note_damage(key, text);
        }
        matches!(checked, Ok(Ok(())))
    }

    /// Returns the end of the segments that the disk need not keep. Even deleted ones wait until the leader has uploaded
    /// them, or let them expire.
    pub(in crate::partition) fn end_of_local_retention(
        &self,
        settings: &TopicSettings,
        trusts_uploads: bool,
    ) -> Option<Boundary> {
        let catalog = self.reader.catalog();
        let committed = *self.reader.committed.borrow();
        let uploaded =
            if is_planted(Bug::OnlyCopyDeleted) && catalog.pending.is_some() { Some(committed) } else { catalog.end() };
        let mut by_upload = None;
        if trusts_uploads && let Some(end) = uploaded {
            by_upload = self.local_boundary(settings, end.min(committed));
        }
        let deleted_below = self.reader.deleted_below.get().min(committed);
        let awaited_from = if settings.uploads_history() { catalog.awaited_from() } else { Offset::MAX };
        let unneeded_below = deleted_below.min(awaited_from);
        let by_deletion = self.reader.log.retention_boundary(&KEEP_NOTHING, self.clock.trusted(), unneeded_below);
        by_upload.into_iter().chain(by_deletion).max_by_key(|boundary| boundary.id)
    }

    /// Returns the end of the segments below an offset that need not stay on disk once they are uploaded.
    pub(super) fn local_boundary(&self, settings: &TopicSettings, below: Offset) -> Option<Boundary> {
        let tiering = settings.tiering()?;
        let policy = match self.check_disk() {
            Ok(()) => RetentionPolicy { age_ms_max: tiering.local_ms, bytes_max: tiering.local_bytes },
            Err(_) => KEEP_NOTHING,
        };
        self.reader.log.retention_boundary(&policy, self.clock.trusted(), below)
    }
}

impl Round<'_> {
    /// Moves the first offset, and makes garbage of the objects that no restore needs. Returns whether the catalog has changed.
    pub(super) async fn expire(&mut self) -> Result<bool> {
        if !self.given.may_delete {
            return Ok(false);
        }
        let (reader, settings) = (&self.handle.reader, self.given.settings);
        let is_disabled = settings.deletes_remote() && self.given.metadata >= self.catalog.metadata;
        let start = if is_disabled { Some(reader.log.state().log_start) } else { self.end_of_retention().await? };
        if let Some(start) = start.filter(|start| *start > reader.log_start()) {
            self.handle.delete_below(start).await?;
        }
        let below = if is_disabled { Offset::MAX } else { self.end_of_unneeded().await? };
        let step = match self.catalog.spans.first() {
            None if settings.uploads_history() && self.catalog.awaited_from() < below => Step::Expire { below },
            _ if self.catalog.garbage.len() >= GARBAGE_MAX => return Ok(false),
            Some(first) if first.end <= below => Step::Expire { below },
            Some(page) if page.is_page() => Step::Unfold { spans: reader.folder()?.unfold(page).await? },
            _ if self.catalog.pending.is_some() => Step::Expire { below },
            _ => return Ok(false),
        };
        if self.catalog.spans.iter().any(|span| span.is_page() && span.end <= below) {
            self.given.progress.swept_at = None;
        }
        self.commit(step).await.map(|()| true)
    }

    async fn end_of_retention(&self) -> Result<Option<Offset>> {
        let settings = self.given.settings;
        let history = self.history_from(self.handle.reader.log_start()).await?;
        let end_by = |policy: &RetentionPolicy, below: Offset| history.end_by(policy, below);
        let queues = settings.retention_queues();
        let is_stream = settings.stream_name().is_some();
        Ok(self.handle.end_of_retention(total_retention(settings), &queues, is_stream, end_by, |end| *end).await)
    }

    /// Returns the end of the deleted records that no restore needs, or that are beyond the topic's limits.
    async fn end_of_unneeded(&self) -> Result<Offset> {
        let stored_start = self.stored_start(&self.catalog);
        let log_start = self.handle.reader.log_start();
        if stored_start >= log_start {
            return Ok(stored_start);
        }
        let limits = self.handle.strict_limits(self.given.settings);
        let by_limits = self.history_from(stored_start).await?.end_by(&limits, log_start);
        Ok(by_limits.unwrap_or_default().max(stored_start))
    }

    async fn history_from(&self, start: Offset) -> Result<History<'_>> {
        let reader = &self.handle.reader;
        let committed = *reader.committed.borrow();
        let as_segment = |span: &Span| SealedSegment {
            bytes: span.bytes,
            next_offset: span.end,
            // A span has 0 if none of its records has a timestamp.
            newest: if span.newest.as_ms() > 0 { span.newest } else { span.uploaded },
            arrived_by: span.uploaded,
        };
        let objects: Vec<_> = self.catalog.spans.iter().filter(|span| span.end > start).map(as_segment).collect();
        let waiting = OffsetRange::new(self.catalog.end().unwrap_or_default().max(start), committed);
        let bytes = objects.iter().map(|object| object.bytes).sum::<u64>() + reader.bytes_within(waiting).await?;
        Ok(History { objects, log: &reader.log, bytes, now: self.handle.clock.trusted() })
    }
}

/// The objects of a partition from some offset on, and the segments behind them. Each record counts once.
struct History<'a> {
    objects: Vec<SealedSegment>,
    log: &'a Log,
    bytes: u64,
    now: Timestamp,
}

impl History<'_> {
    /// Returns the last end of an object or a segment, up to an offset, before which a policy keeps nothing.
    fn end_by(&self, policy: &RetentionPolicy, below: Offset) -> Option<Offset> {
        let count = segments_to_drop(policy, &self.objects, self.bytes, self.now, below);
        let (expired, kept) = self.objects.split_at(count);
        let local = if kept.is_empty() { self.log.retention_boundary(policy, self.now, below) } else { None };
        expired.last().map(|object| object.next_offset).max(local.map(|boundary| boundary.next_offset))
    }
}
