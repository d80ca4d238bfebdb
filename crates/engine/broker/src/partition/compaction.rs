//! Compaction: keeps the newest record of each key. Each replica compacts its own log.
//!
//! ```text
//!   log start        every replica is compacted      this one is          last stable offset
//!   |── tombstones may go ──|──── one record a key ──────|──── dirty ────|── active segment ──|
//! ```
//!
//! Owns: when a pass is due, and how far it may go; the pass itself is in `pass`.
//!
//! Invariants:
//! - No index and no offset changes: a batch loses records, and entries without records are joined into runs.
//! - An entry is joined only after the checkpoint includes it, because the state of producers, queues and transactions
//!   can no longer be computed from it. Older nodes do not know runs, so that waits for feature level 7.
//! - A tombstone goes only when no replica has an older record of its key. Otherwise a replica could get that record
//!   from one leader and the log without the tombstone from the next. The same holds for the marker of an aborted
//!   transaction and its records.
//! - The progress is not stored, so it cannot disagree with the files. After a start, the first pass reads the whole log.

pub(super) mod carry;
mod pass;
mod segments;
mod superseded;
mod unfinished;

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use highwater_groups::deletion::Cause;
use highwater_metadata::CompactionPolicy;
use highwater_storage::{LogError, Rewritable};
use highwater_types::{FeatureLevel, LogIndex, Offset, Timestamp};

use self::pass::{AbortMarkers, Limits, Pass};
use self::superseded::Reach;
use super::PartitionHandle;
use crate::decisions::SharedImage;
use crate::planted::{self, Bug, Site, is_planted};
use crate::runtime::blocking;

/// Into how many steps the time for which tombstones stay is divided. Each step may cost a pass.
const TOMBSTONE_STEPS: u64 = 4;

pub(super) type SharedProgress = SharedImage<Progress>;

/// How far this replica is compacted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// Below this offset no key occurs twice, and no record is aborted.
    compacted_below: Offset,
    /// The first tombstone in that part.
    first_tombstone: Option<Offset>,
    /// The markers of aborted transactions in that part.
    abort_markers: AbortMarkers,
    /// Up to this entry, a pass has joined what it could. Segments may hold outcomes of queues and no offsets.
    joined_through: Option<LogIndex>,
    /// Earlier values of `compacted_below`, each with a time by which it was reached. Oldest first.
    reached: VecDeque<(Timestamp, Offset)>,
    /// Below this offset, tombstones have outlived the older records of their keys for long enough.
    expired_below: Offset,
    /// How often the progress was forgotten. The result of a pass that began before does not count.
    resets: u64,
    /// While it has an owner, no tombstone goes.
    keeper: Weak<()>,
}

impl Progress {
    fn advance_time(&mut self, policy: &CompactionPolicy, now: Timestamp) {
        let step_ms = policy.tombstone_ms / TOMBSTONE_STEPS;
        if self.reached.back().is_none_or(|(at, below)| *below < self.compacted_below && now.ms_since(*at) >= step_ms) {
            self.reached.push_back((now, self.compacted_below));
        }
        while let Some((_, below)) = self.reached.pop_front_if(|(at, _)| now.ms_since(*at) >= policy.tombstone_ms) {
            self.expired_below = below;
        }
    }

    fn has_tombstone_below(&self, offset: Offset) -> bool {
        self.first_tombstone.is_some_and(|first| first < offset)
    }

    fn is_dirty(&self, segments: &[Rewritable], policy: &CompactionPolicy, joins: bool, now: Timestamp) -> bool {
        let dirty = segments.iter().filter(|segment| {
            segment.sealed.next_offset > self.compacted_below
                || (joins && Some(segment.last_index) > self.joined_through)
        });
        let Some(oldest) = dirty.clone().next() else { return false };
        let dirty_bytes = dirty.map(|segment| segment.sealed.bytes).sum();
        is_worth_a_pass(dirty_bytes, segments, policy) || now.ms_since(oldest.created) >= policy.lag_ms_max
    }

    /// Returns whether enough markers can go, now that their transactions are forgotten below an offset.
    fn has_spent_markers(&self, segments: &[Rewritable], policy: &CompactionPolicy, forgotten_below: Offset) -> bool {
        let AbortMarkers { last, bytes } = self.abort_markers;
        last.is_some_and(|last| last < forgotten_below) && is_worth_a_pass(bytes, segments, policy)
    }
}

fn is_worth_a_pass(dirty_bytes: u64, segments: &[Rewritable], policy: &CompactionPolicy) -> bool {
    let all_bytes: u64 = segments.iter().map(|segment| segment.sealed.bytes).sum();
    #[allow(clippy::cast_precision_loss, reason = "a ratio")]
    let ratio = dirty_bytes as f64 / all_bytes as f64;
    ratio >= policy.dirty_ratio_min
}

impl PartitionHandle {
    /// Returns the offset below which this replica has one record of each key at most.
    pub fn compacted_below(&self) -> Offset {
        self.compaction.lock().compacted_below
    }

    /// Returns whether tombstones, or the memory of aborted transactions, could go if all replicas were as far as this.
    pub(crate) fn waits_for_replicas(&self) -> bool {
        let progress = self.compaction.lock().clone();
        progress.has_tombstone_below(self.old_tombstones_below(&progress))
            || self.reader.transactions.lock().has_aborted_below(progress.compacted_below)
    }

    /// Returns the offset below which tombstones have stayed for long enough, and no queue group needs them.
    fn old_tombstones_below(&self, progress: &Progress) -> Offset {
        progress.expired_below.min(self.queues.with_image(|queues| queues.held_from(Cause::OldTombstone)))
    }

    /// Forgets the progress before a repair, which may bring records back from a replica that is not compacted as far.
    pub(crate) fn forget_compaction(&self) {
        let mut progress = self.compaction.lock();
        *progress = Progress { resets: progress.resets + 1, keeper: progress.keeper.clone(), ..Progress::default() };
    }

    /// Keeps the tombstones of all records that can be read from now on, until the result is dropped. A pass that has begun
    /// removes only tombstones whose older records an earlier pass has removed.
    pub(super) fn keep_tombstones(&self) -> Arc<()> {
        let mut progress = self.compaction.lock();
        let keeper = progress.keeper.upgrade().unwrap_or_default();
        progress.keeper = Arc::downgrade(&keeper);
        keeper
    }

    /// Runs a pass if one is due, and returns whether it did. Every replica is compacted below `everywhere_below`.
    pub(crate) async fn compact(&self, policy: CompactionPolicy, everywhere_below: Offset) -> Result<bool, LogError> {
        let now = self.clock.trusted();
        self.compaction.lock().advance_time(&policy, now);
        planted::pass(Site::Compaction, self.replica().group());
        let progress @ Progress { resets, .. } = self.compaction.lock().clone();
        if !self.reader.log.damaged_segments().is_empty() {
            return Ok(false);
        }
        self.reader.transactions.lock().forget_below(everywhere_below.min(progress.compacted_below));

        let everywhere_below = if is_planted(Bug::TombstoneLost) { Offset::MAX } else { everywhere_below };
        let (last_stable, applied) = (self.reader.last_stable(), self.status().applied_index);
        // Readers that compare the offset of a record with the end of the log need the last record.
        let last_record = Offset::new(last_stable.get().saturating_sub(1)).unwrap_or_default();
        let expired_below =
            if progress.keeper.strong_count() > 0 { Offset::ZERO } else { self.old_tombstones_below(&progress) };
        let tombstones_below = expired_below.min(everywhere_below).min(last_record);
        let is_ready = |segment: &Rewritable| {
            let is_old = now.ms_since(segment.sealed.time().min(segment.sealed.arrived_by)) >= policy.lag_ms_min;
            let end = segment.sealed.next_offset;
            Some(segment.last_index) <= applied && end <= last_stable && (is_old || end <= progress.compacted_below)
        };
        let segments: Vec<_> = self.reader.log.rewritable(now).into_iter().take_while(is_ready).collect();
        let joins = self.replica().feature_level() >= FeatureLevel::SEVEN;
        let forgotten_below = self.reader.transactions.lock().forgotten_below();
        let reach = self.reach_of_pass(&segments, progress.compacted_below);
        let is_due = (reach.end > progress.compacted_below && progress.is_dirty(&segments, &policy, joins, now))
            || progress.has_tombstone_below(tombstones_below)
            || progress.has_spent_markers(&segments, &policy, forgotten_below);
        if !is_due || (joins && !self.save_state_of(&segments).await) {
            return Ok(false);
        }
        let limits = Limits { tombstones_below, joins_below: joins.then_some(last_record) };
        let pass = Pass::new(self.reader.clone(), progress.compacted_below, limits);
        let Some(pass) = self.prepare(pass, &segments, reach).await? else { return Ok(false) };
        let done = blocking(move || pass.rewrite(&segments, policy.merged_bytes_max, now)).await;
        let Some(done) = done.map_err(|_| LogError::Closed)?? else { return Ok(false) };
        let mut progress = self.compaction.lock();
        if progress.resets != resets {
            return Ok(false);
        }
        (progress.compacted_below, progress.first_tombstone) = (done.compacted_below, done.first_tombstone);
        (progress.abort_markers, progress.joined_through) = (done.abort_markers, done.last_index.filter(|_| joins));
        Ok(true)
    }

    /// Has a pass find the superseded records, and returns it if they may be removed.
    async fn prepare(&self, pass: Pass, segments: &[Rewritable], reach: Reach) -> Result<Option<Pass>, LogError> {
        let start = pass.compacted_below;
        let end = segments.last().map_or(Offset::ZERO, |last| last.sealed.next_offset).min(reach.end);
        let pass = blocking(move || pass.read_keys(end)).await.map_err(|_| LogError::Closed)??;
        match reach.counts_in {
            // An entry with counts makes a segment dirty, which must not lead to another one.
            Some(term) if pass.compacted_below > start => self.count_superseded(pass, term).await,
            _ => Ok(Some(pass)),
        }
    }

    /// Makes sure that the checkpoint includes these segments, and returns whether it does.
    async fn save_state_of(&self, segments: &[Rewritable]) -> bool {
        let Some(last) = segments.last() else { return true };
        let saved = self.replica().checkpoint_through(last.last_index).await;
        if let Err(error) = &saved {
            // The replica has stopped, or its disk is full or has failed, which the node reports.
            tracing::debug!(partition = self.replica().group(), %error, "compaction waits for a checkpoint");
        }
        saved.is_ok()
    }
}
