//! Retention: removes whole segments of committed records, as far as the [rule for deleting](highwater_groups::deletion) allows.
//!
//! Invariant: while the disk has space, no replica cuts its log past an unfinished message unless the queues' image has a
//! copy of its record, or the leader has recorded its loss. A full disk does not wait for that record, but it takes no
//! message that the rule protects.
//!
//! A stream loses only records that its leader has erased. So its length and its last id are exact on every replica.

use std::fmt::Display;
use std::sync::atomic::Ordering;

use highwater_groups::deletion::{Cause, waits_for};
use highwater_groups::queue::{GroupId, Queue, QueueConfig};
use highwater_metadata::{QueueRetention, TopicSettings};
use highwater_storage::{Boundary, LogError, ReserveError, RetentionPolicy};
use highwater_types::{FeatureLevel, Offset};

use super::{Partition, PartitionHandle};
use crate::planted::{Bug, is_planted};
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
        self.limit_timestamps(settings);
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
        if settings.retention_queues() == QueueRetention::None {
            self.handle.give_up_history().await.map_err(failed)?;
        }
        self.retain(policy, &settings.retention_queues(), settings.stream_name().is_some()).await?;
        self.handle.carry_unfinished(settings).await.map_err(failed)
    }

    /// Applies only the topic's limit on timestamps in the future, which deletes nothing.
    pub fn limit_timestamps(&self, settings: &TopicSettings) {
        self.handle.future_limit.set(&settings.timestamps());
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
        let log = &self.handle.reader.log;
        let now = self.clock.trusted();
        let end_by = |policy: &RetentionPolicy, below: Offset| log.retention_boundary(policy, now, below);
        let end = self.handle.end_of_retention(policy, queues, is_stream, end_by, |end| end.next_offset).await;
        self.trim(end).await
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

/// Returns the furthest of the ends whose cause does not wait for a queue group.
fn lost_below(ends: &[(Cause, Option<Offset>)], config: &QueueConfig) -> Option<Offset> {
    ends.iter().filter(|(cause, _)| !waits_for(*cause, config.reader())).filter_map(|(_, end)| *end).max()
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
        let committed = *self.reader.committed.borrow();
        let last_end = |policy: &RetentionPolicy, below: Offset| end_by(policy, below.min(committed));
        let offset_by = |policy: &RetentionPolicy, below: Offset| last_end(policy, below).as_ref().map(offset_of);
        // The source of a standby does this for its queues.
        let follows = self.source_end().is_some();
        if self.leadership().serves_writes && !follows {
            let ends = self.limits_of(policy).map(|(cause, limit)| (cause, offset_by(&limit, committed)));
            let open_end = self.open_below(queues).and_then(|below| offset_by(&KEEP_NOTHING, below));
            self.prepare_queues(ends, open_end, is_stream).await;
        }
        // Uploaded records leave a full disk without being deleted.
        let frees_disk = self.reader.catalog().end().is_none_or(|end| offset_by(&policy, committed) > Some(end));
        let mut end = None;
        for (cause, limit) in self.limits_of(policy) {
            let may_go = |below| offset_by(&limit, below).filter(|end| !self.waits_for_copies(*end, frees_disk));
            end = end.max(self.end_for(cause, frees_disk, may_go).await);
        }
        let frees_finished = self.queues.done_below(queues).is_some();
        if is_stream {
            if !follows && let Err(error) = Box::pin(self.erase_for_retention(end, queues)).await {
                self.log_retry(&error, "could not yet erase the entries that retention removes; retrying");
            }
            return last_end(&KEEP_NOTHING, self.reader.deleted_below.get());
        }
        if frees_finished {
            let may_go = |below| offset_by(&KEEP_NOTHING, below);
            end = end.max(self.end_for(Cause::Freeing, frees_disk, may_go).await);
        }
        last_end(&KEEP_NOTHING, end.unwrap_or_default().max(self.reader.deleted_below.get()))
    }

    /// Splits a policy into its limit of age and its limit of size, each with the cause under which it deletes.
    fn limits_of(&self, policy: RetentionPolicy) -> [(Cause, RetentionPolicy); 2] {
        // On the topic of a declared queue, `retention.ms` only says how long finished messages are kept.
        let by_age = if self.owning_group().is_some() { Cause::Freeing } else { Cause::Age };
        let bytes_max = policy.bytes_max.map(|bytes| bytes.saturating_add(self.bytes_of_copies()));
        [
            (by_age, RetentionPolicy { bytes_max: None, ..policy }),
            (Cause::Size, RetentionPolicy { age_ms_max: None, bytes_max }),
        ]
    }

    /// Returns the limits of a topic that wait for none of its queue groups. They do not wait for the bucket either.
    pub(super) fn strict_limits(&self, settings: &TopicSettings) -> RetentionPolicy {
        let [(by_age, age), (_, size)] = self.limits_of(total_retention(settings));
        let is_awaited = |queue: &Queue| waits_for(by_age, queue.config().reader());
        if self.queues.with_image(|image| image.queues().any(|(_, queue)| is_awaited(queue))) {
            return size;
        }
        RetentionPolicy { age_ms_max: age.age_ms_max, ..size }
    }

    fn bytes_of_copies(&self) -> u64 {
        let log_start = self.reader.log.state().log_start;
        self.queues.with_image(|image| image.saved_bytes_in_log(log_start))
    }

    /// Returns how far a cause may delete. `may_go` returns the end of what it would delete below an offset.
    async fn end_for(
        &self,
        cause: Cause,
        frees_disk: bool,
        may_go: impl Fn(Offset) -> Option<Offset>,
    ) -> Option<Offset> {
        // The group of a declared queue is created with its first use, and has finished nothing until then.
        let is_missing = |group| GroupId::new(group).is_ok_and(|group| self.queues.start(&group).is_none());
        if cause == Cause::Freeing && self.owning_group().is_some_and(is_missing) {
            return None;
        }
        let is_full = frees_disk && self.check_disk().is_err();
        if is_full && is_planted(Bug::FullDiskTakesUnfinished) {
            return may_go(Offset::MAX);
        }
        // While there is space, the groups that lose messages are waited for too, until the leader has recorded their loss.
        let for_queues = if is_full { cause } else { Cause::Freeing };
        // Uses this replica's own state, which holds only what is committed.
        let held_for_queues = || self.queues.with_image(|image| image.held_from(for_queues));
        let end = may_go(held_for_queues())?;
        let end = end.min(self.held_for_consumers(cause).await);
        // A queue group may have been created, or replayed, while the coordinators were asked.
        may_go(end.min(held_for_queues()))
    }

    /// Returns whether dead letters below an offset have no copy yet. Only a lack of space lets a limit delete those.
    fn waits_for_copies(&self, below: Offset, frees_disk: bool) -> bool {
        let has_space =
            || matches!(self.reader.log.reserve(SPACE_TO_WAIT_BYTES), Ok(()) | Err(ReserveError::NotOpened(_)));
        self.queues.dead_in_log(below) > 0 && (!frees_disk || has_space())
    }

    /// Returns the offset below which the log could be freed if the dead letters were copied out of it.
    fn open_below(&self, queues: &QueueRetention) -> Option<Offset> {
        // Copies of dead letters take twice their size, in the log and in the checkpoint, which a full disk cannot spare.
        // The finished messages around them are freed without that.
        let replica = &self.reader.replica;
        if replica.check_room().is_err() && replica.feature_level() >= FeatureLevel::FIFTEEN {
            return None;
        }
        self.queues.open_below(queues)
    }

    /// Deletes the finished messages of a declared queue whose partition refuses records for lack of space. The leader does
    /// it for all replicas, so that a replay finds the same history after an election.
    async fn give_up_history(&self) -> Result<(), LogError> {
        if self.owning_group().is_none() {
            return Ok(());
        }
        let decides = self.leadership().serves_writes && self.source_end().is_none();
        if decides && self.reader.replica.check_room().is_err() {
            let may_go = |below| self.end_of_whole_segments(below);
            if let Some(end) = self.end_for(Cause::Freeing, true, may_go).await {
                match self.delete_below(end).await {
                    Ok(below) => {
                        tracing::warn!(partition = self.reader.replica.group(), %below, "the disk is full, so \
                        the finished messages in the history of this queue were deleted")
                    }
                    Err(error) => self.log_retry(&error, "could not yet delete the history of a queue; retrying"),
                }
            }
        }
        let active = self.reader.log.active_segment().map(|active| active.offsets);
        if active.is_some_and(|offsets| !offsets.is_empty() && offsets.end <= self.reader.deleted_below.get()) {
            self.seal().await?;
        }
        Ok(())
    }

    /// Returns the last end of a segment, sealed or active, up to an offset; `None` if no record is left before it.
    fn end_of_whole_segments(&self, below: Offset) -> Option<Offset> {
        let mut end = self.last_stable();
        if below < end {
            end = self.reader.log.retention_boundary(&KEEP_NOTHING, self.clock.trusted(), below)?.next_offset;
        }
        (end > self.reader.log_start()).then_some(end)
    }

    /// Makes the queues copy their unfinished messages before the log is cut, and drop those that a limit removes all the
    /// same. The next maintenance round retries whatever failed.
    async fn prepare_queues(&self, ends: [(Cause, Option<Offset>); 2], open_end: Option<Offset>, is_stream: bool) {
        let policy_end = ends.iter().filter_map(|(_, end)| *end).max();
        if let Some(end) = policy_end.max(open_end)
            && let Err(error) = self.queues.retain_dead(&self.reader, end).await
        {
            self.log_retry(&error, "could not yet save the dead messages that retention removes; retrying");
        // The clients of a stream could neither list nor delete such copies, so its messages wait in the log.
        } else if !is_stream
            && let Some(end) = policy_end
            && let Err(error) = self.queues.retain_open(&self.reader, end).await
        {
            self.log_retry(&error, "could not yet save the waiting messages that retention removes; retrying");
        } else if let Err(error) = self.queues.trim(|config| lost_below(&ends, config)).await {
            self.log_retry(&error, "queues could not yet drop messages that retention removes; retrying");
        }
        self.warn_about_backlogs(policy_end.unwrap_or(Offset::ZERO));
    }

    /// Returns whether queue groups keep records that are older than the retention. Only the leader knows.
    pub(crate) fn is_held_back(&self) -> bool {
        self.is_held_back.load(Ordering::Relaxed)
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
