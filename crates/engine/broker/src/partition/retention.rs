//! Retention: removes whole segments of committed records, once the queues no longer need them.
//!
//! Invariant: while the disk has space, no replica cuts its log past an unfinished message unless the queues' image has a
//! copy of its record, or the leader has recorded its loss. The leader does that for `retention.bytes`, and for
//! `retention.ms` only in share groups or when its disk is full.
//!
//! A stream loses only records that its leader has erased. So its length and its last id are exact on every replica.

use std::fmt::Display;
use std::sync::atomic::Ordering;

use highwater_groups::queue::GroupId;
use highwater_metadata::{QueueRetention, TopicSettings};
use highwater_storage::{Boundary, ReserveError, RetentionPolicy};
use highwater_types::{FeatureLevel, Offset};

use super::{Partition, PartitionHandle};
use crate::raft::ReplicaError;

/// With less free space than this, retention does not wait for copies of dead messages: it has to free space.
const SPACE_TO_WAIT_BYTES: u64 = 8 << 20;

/// The policy by which every sealed segment may be removed.
pub(super) const KEEP_NOTHING: RetentionPolicy = RetentionPolicy { age_ms_max: None, bytes_max: Some(0) };

impl Partition {
    /// Removes the records that the topic's settings no longer keep; see [`Partition::apply_retention`].
    ///
    /// # Errors
    /// When the log could not be cut.
    pub async fn apply_settings(&self, settings: &TopicSettings) -> Result<(), ReplicaError> {
        self.handle.future_limit.set(&settings.timestamps());
        let policy = total_retention(settings);
        self.warn_about_late_records(&policy);
        self.handle.carry.lock().is_pending = false;
        if settings.tiering().is_some() || self.handle.reader.catalog().end().is_some() {
            let trusts_uploads = self.handle.trusts_uploads().await;
            self.handle.carry.lock().is_pending = !trusts_uploads;
            return self.trim(self.handle.end_of_local_retention(settings, trusts_uploads)).await;
        }
        let failed = |reason| ReplicaError::Log { group: self.replica.group().to_owned(), reason };
        self.handle.seal_finished(settings).await.map_err(failed)?;
        self.retain(policy, &settings.retention_queues(), settings.stream_name().is_some()).await?;
        self.handle.carry_unfinished(settings).await.map_err(failed)
    }

    /// Returns whether a later call of [`Partition::apply_settings`] may free space although nothing is written.
    pub fn has_space_to_free(&self) -> bool {
        self.handle.carry.lock().is_pending
    }

    /// Warns about records that were already too old on arrival, once for each, while the setting can still be changed.
    fn warn_about_late_records(&self, policy: &RetentionPolicy) {
        let end = self.handle.reader.log.came_too_old(policy, self.clock.now());
        let Some(below) = end.filter(|end| self.warned_below.fetch_max(end.get(), Ordering::Relaxed) < end.get())
        else {
            return;
        };
        tracing::warn!(partition = self.replica.group(), %below, "records arrived with timestamps older than the \
            topic's retention.ms; they are deleted within an hour unless it is raised");
    }

    /// Removes whole segments of committed records that the retention policy no longer keeps, that queues are done
    /// with, or that clients deleted.
    ///
    /// # Errors
    /// When the log could not be cut.
    pub async fn apply_retention(&self, policy: RetentionPolicy, queues: &QueueRetention) -> Result<(), ReplicaError> {
        self.retain(policy, queues, false).await
    }

    async fn retain(
        &self,
        policy: RetentionPolicy,
        queues: &QueueRetention,
        is_stream: bool,
    ) -> Result<(), ReplicaError> {
        let (log, now) = (&self.handle.reader.log, self.clock.now());
        let end_by = |policy: &RetentionPolicy, below: Offset| log.retention_boundary(policy, now, below);
        self.trim(
            self.handle.end_of_retention(policy, queues, is_stream, end_by, |boundary| boundary.next_offset).await,
        )
        .await
    }

    async fn trim(&self, boundary: Option<Boundary>) -> Result<(), ReplicaError> {
        let Some(boundary) = boundary else { return Ok(()) };
        self.replica.trim(boundary).await?;
        let reader = &self.handle.reader;
        reader.transactions.lock().forget_below(reader.log.state().log_start);
        self.handle.queues.trimmed();
        Ok(())
    }
}

/// Returns how much of a partition is kept, on disk or in the bucket.
pub(super) fn total_retention(settings: &TopicSettings) -> RetentionPolicy {
    RetentionPolicy { age_ms_max: settings.retention_ms(), bytes_max: settings.retention_bytes() }
}

impl PartitionHandle {
    /// Prepares the queues, and returns up to where records may be removed. `end_by` returns the last end of a segment or an
    /// object, up to an offset, before which a policy keeps nothing.
    pub(super) async fn end_of_retention<End>(
        &self,
        policy: RetentionPolicy,
        queues: &QueueRetention,
        is_stream: bool,
        end_by: impl Fn(&RetentionPolicy, Offset) -> Option<End>,
        offset_of: fn(&End) -> Offset,
    ) -> Option<End> {
        let (log, committed) = (&self.reader.log, *self.reader.committed.borrow());
        let end_by = |policy: &RetentionPolicy, below: Offset| end_by(policy, below.min(committed));
        let all_below = |below: Offset| end_by(&KEEP_NOTHING, below);
        // Uploaded records leave a full disk without being deleted.
        let passes = |uploaded| end_by(&policy, committed).is_some_and(|end| offset_of(&end) > uploaded);
        let frees_disk = self.reader.catalog().end().is_none_or(passes);
        // A queue group that nobody works on must not stop the node's other topics.
        let is_full = frees_disk && self.check_disk().is_err();
        // The source of a standby does this for its queues.
        let follows = self.source_end().is_some();
        if self.leadership().serves_writes && !follows {
            let binding = RetentionPolicy { age_ms_max: policy.age_ms_max.filter(|_| is_full), ..policy };
            // Copies of dead letters take twice their size, in the log and in the checkpoint, which a full disk cannot spare.
            // The finished messages around them are freed without that.
            let replica = &self.reader.replica;
            let may_copy = replica.check_room().is_ok() || replica.feature_level() < FeatureLevel::FIFTEEN;
            let open_end = self.queues.open_below(queues).filter(|_| may_copy).and_then(all_below);
            let ends = [end_by(&policy, committed), end_by(&binding, committed), open_end];
            self.prepare_queues(ends.map(|end| end.as_ref().map(offset_of)), is_stream).await;
        }
        // Only a lack of space justifies deleting dead letters that have no copy yet.
        let has_space = || matches!(log.reserve(SPACE_TO_WAIT_BYTES), Ok(()) | Err(ReserveError::NotOpened(_)));
        let waits = |below| self.queues.dead_in_log(below) > 0 && (!frees_disk || has_space());
        let needed_from = self.queues.done_below(&QueueRetention::Interest).filter(|_| !is_full);
        let by_policy = end_by(&policy, needed_from.unwrap_or(committed)).filter(|end| !waits(offset_of(end)));
        // Uses this replica's own state, which holds only what is committed.
        let done = self.queues.done_below(queues).map(|done| done.min(needed_from.unwrap_or(done)));
        if is_stream {
            let below = by_policy.as_ref().map(offset_of).max(done);
            if !follows && let Err(error) = Box::pin(self.erase_for_retention(below, queues)).await {
                self.log_retry(&error, "could not yet erase the entries that retention removes; retrying");
            }
            return all_below(self.reader.deleted_below.get());
        }
        let by_deletion = all_below(self.reader.deleted_below.get());
        by_policy.into_iter().chain(done.and_then(all_below)).chain(by_deletion).max_by_key(offset_of)
    }

    /// Makes the queues copy their unfinished messages before the log is cut, and drop those that the binding part of the
    /// policy removes all the same. The next maintenance round retries whatever failed.
    async fn prepare_queues(&self, [policy_end, binding_end, queues_end]: [Option<Offset>; 3], is_stream: bool) {
        let (queues, reader) = (&self.queues, &self.reader);
        if let Some(end) = policy_end.max(queues_end)
            && let Err(error) = queues.retain_dead(reader, end).await
        {
            return self.log_retry(&error, "could not yet save the dead messages that retention removes; retrying");
        }
        // The clients of a stream could neither list nor delete such copies, so its messages wait in the log.
        if let Some(end) = policy_end.filter(|_| !is_stream)
            && let Err(error) = queues.retain_open(reader, end).await
        {
            return self.log_retry(&error, "could not yet save the waiting messages that retention removes; retrying");
        }
        if let Err(error) = queues.trim(|config| if config.is_share_group() { policy_end } else { binding_end }).await {
            return self.log_retry(&error, "queues could not yet drop messages that retention removes; retrying");
        }
        self.warn_about_backlogs(policy_end.unwrap_or(Offset::ZERO));
    }

    /// Warns when queue groups begin to keep segments before the end that the retention policy sets.
    fn warn_about_backlogs(&self, policy_end: Offset) {
        let image = self.queues.image();
        let groups: Vec<&str> = image.behind(policy_end).map(GroupId::as_str).collect();
        if !self.is_held_back.swap(!groups.is_empty(), Ordering::Relaxed) && !groups.is_empty() {
            tracing::warn!(
                partition = self.reader.replica.group(),
                ?groups,
                "records older than retention.ms are kept for \
                queue groups that have not finished them; start workers, or purge or delete these groups"
            );
        }
    }

    /// Logs a failure, unless all partitions of the node have its cause, which `node::conditions` logs once.
    fn log_retry(&self, error: &dyn Display, what: &str) {
        let partition = self.reader.replica.group();
        if self.reader.replica.is_in_touch() && self.check_disk().is_ok() {
            tracing::warn!(partition, %error, "{what}");
        } else {
            tracing::debug!(partition, %error, "{what}");
        }
    }
}
