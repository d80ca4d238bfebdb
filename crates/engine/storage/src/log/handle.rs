//! Handle of a log: opening, closing, its state, and what retention may delete. Each other operation is in the file of
//! its own job: `append`, `read`, `rewrite`, `roll`, `trim` and `checkpoint`.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, RwLock, Weak};

use highwater_types::{EntryId, Offset, Timestamp};

use super::error::{LogError, OpenLogError};
use super::manifest::Tail;
use super::options::LogOptions;
use super::recovery::{Place, Recovered, RecoveryReport, recover};
use super::retention::{RetentionPolicy, SealedSegment, came_too_old, segments_to_drop};
use super::segment::read;
use super::writer::Flushed;
use super::{Inner, View};
use crate::background::Background;
use crate::data_dir::generations::Generation;
use crate::data_dir::quarantine::{Mark, Marks};
use crate::disk::Disk;
use crate::entry::Boundary;
use crate::error::FileError;
use crate::flush::Flusher;
use crate::locks::lock;
use crate::log_key::LogKey;
use crate::poison::Poisoned;

/// A log. Cheap to clone; clones share state.
///
/// Writing calls are serialised internally. Reading calls never wait for them.
#[derive(Clone)]
pub struct Log {
    pub(super) inner: Arc<Inner>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// Last entry that was purged.
    pub purged: Option<EntryId>,
    /// Last entry; the last purged one if the log is empty.
    pub last: Option<EntryId>,
    /// First offset that is still kept.
    pub log_start: Offset,
    /// Next offset to be written.
    pub log_end: Offset,
    /// Durable end of the log on this node.
    pub flushed: Option<Flushed>,
    /// Total size of its segments, up to the end of each, and of its spares.
    pub size_bytes: u64,
}

impl Log {
    /// Opens the log in `dir`, and creates an empty one if there is none. `flusher` and `background` belong to its data
    /// directory; [`crate::DataDir::open_log`] passes them.
    ///
    /// # Errors
    /// When a file is damaged, missing, unreadable or has a newer format. The log's files are then unchanged.
    pub fn open(
        disk: &Arc<dyn Disk>,
        dir: &Path,
        key: LogKey,
        options: LogOptions,
        flusher: &Arc<Flusher>,
        background: &Arc<Background>,
    ) -> Result<(Self, RecoveryReport), OpenLogError> {
        Self::open_with(disk, dir, key, options, flusher, background, &|| Ok(()))
    }

    /// Like [`Log::open`], and calls `on_torn_tail` before it drops one.
    pub(crate) fn open_with(
        disk: &Arc<dyn Disk>,
        dir: &Path,
        key: LogKey,
        options: LogOptions,
        flusher: &Arc<Flusher>,
        background: &Arc<Background>,
        on_torn_tail: &dyn Fn() -> Result<(), FileError>,
    ) -> Result<(Self, RecoveryReport), OpenLogError> {
        flusher.poison().check()?;
        let options = options.clamped();
        let place = Place { disk, dir, key, options: &options, flusher, on_torn_tail };
        Ok(Self::of(&place, recover(&place)?, background))
    }

    pub(crate) fn of(place: &Place<'_>, recovered: Recovered, background: &Arc<Background>) -> (Self, RecoveryReport) {
        let Place { disk, dir, key, options, flusher, .. } = *place;
        let writer = recovered.writer;
        let view = View { segments: recovered.segments, purged: writer.purged, log_start: writer.log_start };
        let inner = Arc::new_cyclic(|me| Inner {
            disk: Arc::clone(disk),
            dir: dir.to_owned(),
            key,
            options: RwLock::new(options.clone()),
            flusher: Arc::clone(flusher),
            background: Arc::clone(background),
            writer: Mutex::new(writer),
            group_meter: flusher.group_meters.of(key),
            view: RwLock::new(Arc::new(view)),
            state: RwLock::new(LogState::default()),
            manifest_written: Mutex::new(0),
            first_age_check: OnceLock::new(),
            marks: OnceLock::new(),
            marking: Mutex::new(()),
            checkpointing: Mutex::new(()),
            measurement: Mutex::new(None),
            has_missed_pool: false.into(),
            me: me.clone(),
        });
        inner.publish(&lock(&inner.writer));
        (Self { inner }, recovered.report)
    }

    pub(crate) fn set_marks(&self, marks: &Arc<Marks>) -> Result<(), FileError> {
        // Called once, directly after the log was opened.
        let _ = self.inner.marks.set(Arc::clone(marks));
        // Recovery has synced what a killed process left in the page cache.
        self.inner.remove_mark()
    }

    /// Returns whether this log was recreated after damage and its replica has not caught up since.
    pub fn is_recovering(&self) -> bool {
        self.inner.marks.get().is_some_and(|marks| marks.has(Mark::Recovering, self.inner.key))
    }

    /// Records durably that the log again holds all entries that its replica ever acknowledged. Blocks.
    ///
    /// # Errors
    /// When the mark cannot be removed. It may then exist again after a crash, which only delays the replica.
    pub fn end_recovery(&self) -> Result<(), FileError> {
        if self.lost_below().is_some() {
            self.inner.set_mark(None)?;
        }
        self.inner.marks.get().map_or(Ok(()), |marks| marks.clear(Mark::Recovering, self.inner.key))
    }

    /// Records durably that the log is damaged, so that it is quarantined before it is opened again. Blocks.
    ///
    /// # Errors
    /// When the mark cannot be written.
    pub fn mark_damaged(&self, reason: &str) -> Result<(), FileError> {
        self.inner.marks.get().map_or(Ok(()), |marks| marks.set(Mark::Damaged, self.inner.key, reason))
    }

    pub fn generation(&self) -> Generation {
        self.inner.marks.get().map(|marks| marks.generations.get(self.inner.key)).unwrap_or_default()
    }

    /// Records durably that the replica was admitted at this entry, if the log has the generation `number` and awaits
    /// that. Returns the generation that the log has afterwards. Blocks.
    ///
    /// # Errors
    /// When the mark cannot be changed.
    pub fn admit(&self, number: u32, at: EntryId) -> Result<Generation, FileError> {
        let Some(marks) = self.inner.marks.get() else { return Ok(Generation::default()) };
        marks.generations.update(self.inner.key, |now| match now.number == number && now.awaits_admission() {
            true => Generation { number, admitted_at: Some(at) },
            false => now,
        })
    }

    pub(crate) fn watch(&self) -> LogWatch {
        LogWatch(Arc::downgrade(&self.inner))
    }

    pub fn key(&self) -> LogKey {
        self.inner.key
    }

    /// Returns the current state.
    pub fn state(&self) -> LogState {
        *read(&self.inner.state)
    }

    /// Returns the latest membership entry, which may have been purged.
    pub fn membership(&self) -> Option<crate::MembershipEntry> {
        lock(&self.inner.writer).membership.clone()
    }

    /// Returns how far the log is durable on this node; `None` if nothing is.
    pub fn flushed(&self) -> Option<Flushed> {
        self.state().flushed
    }

    /// Returns why the log accepts no more writes, or `None` if it still does.
    pub fn poisoned(&self) -> Option<Poisoned> {
        self.inner.flusher.poisoned()
    }

    /// Closes the log for appends; reads still work. When this returns, everything is durable, all callbacks were
    /// called, and the next open does not have to scan the last segment. Closing twice does nothing.
    ///
    /// # Errors
    /// When the disk fails; the next open then scans the last segment.
    pub fn close(&self) -> Result<(), LogError> {
        let inner = &*self.inner;
        if std::mem::replace(&mut lock(&inner.writer).is_closed, true) {
            return Ok(());
        }
        // The folder may be deleted next, so a checkpoint that is being written has to end first.
        drop(lock(&inner.checkpointing));
        // A panic may have left the writer half changed, so the next open has to find the end by itself, as after a kill.
        if inner.writer.is_poisoned() {
            self.request_sync();
            inner.flusher.run_round();
            return Ok(inner.flusher.poison().check()?);
        }
        // The next open could not tell old frames from a torn tail.
        inner.seal_recycled(&mut lock(&inner.writer));
        inner.remove_spares();
        inner.discard_stale_tails();
        self.request_sync();
        // Nothing is appended from here on, so this round releases everything.
        inner.flusher.run_round();
        inner.remove_mark().map_err(|error| inner.refusal::<LogError>(error))?;
        let mut guard = lock(&inner.writer);
        let writer = &mut *guard;
        inner.flusher.poison().check()?;
        inner.sync_now(writer)?;
        for segment in writer.unindexed.drain(..).chain(writer.active.as_ref().map(|active| active.segment.clone())) {
            segment.save_index();
        }
        let mut numbered = inner.number_manifest(writer);
        if writer.active.is_some() {
            numbered.manifest.tail = Tail::Clean;
        }
        inner.write_manifest_now(&numbered)?;
        writer.is_manifest_due = false;
        if let Some(prepared) = writer.prepared.take() {
            // Frees the space. If this fails, the next open removes the file.
            let _best_effort = inner.disk.remove(&prepared.space.path);
        }
        writer.is_done = true;
        Ok(())
    }

    /// Returns the newest timestamp in the first segment with records. Retention by age begins when that is too old.
    pub fn first_segment_time(&self) -> Option<Timestamp> {
        self.inner.view().segments.iter().find_map(|segment| segment.end().max_timestamp)
    }

    /// Returns the newest end of a sealed segment up to which `policy` allows everything to be deleted. Keeps all
    /// records from `below` on. The caller must not purge through an uncommitted entry, even if it has no records.
    pub fn retention_boundary(&self, policy: &RetentionPolicy, now: Timestamp, below: Offset) -> Option<Boundary> {
        // The lock keeps the segments consistent with the membership at their end.
        let writer = lock(&self.inner.writer);
        let view = self.inner.view();
        let log_bytes = writer.sealed_bytes + writer.active_bytes();
        let dropped = segments_to_drop(policy, &self.inner.sealed(&view, now), log_bytes, now, below);
        let last = view.segments.get(dropped.checked_sub(1)?)?;
        let end = last.end();
        // The next segment's header contains the membership at the end of this one. After the last segment, the log's
        // current membership applies.
        let membership = match view.segments.get(dropped) {
            Some(next) => next.header.membership.clone(),
            None => writer.membership.clone(),
        };
        Some(Boundary { id: end.last, next_offset: end.next_offset, membership })
    }

    /// Returns the end of the records that were already older than `policy` allows when they arrived. They are deleted
    /// within [`STAY_MS_MIN`](super::STAY_MS_MIN), which gives the caller time to report them.
    pub fn came_too_old(&self, policy: &RetentionPolicy, now: Timestamp) -> Option<Offset> {
        came_too_old(policy, &self.inner.sealed(&self.inner.view(), now), now)
    }
}

/// Weak handle that tells whether a log may still write.
#[derive(Clone)]
pub(crate) struct LogWatch(Weak<Inner>);

impl LogWatch {
    pub(crate) fn remove_spares(&self) {
        if let Some(inner) = self.0.upgrade() {
            inner.remove_spares();
        }
    }

    /// Frees the segments of a deleted log, whose handle a stalled reader may keep for any time.
    pub(crate) fn note_deletion(&self) {
        if let Some(inner) = self.0.upgrade() {
            inner.segments().iter().for_each(|segment| segment.note_deletion());
        }
    }

    pub(crate) fn may_write(&self) -> bool {
        self.0.upgrade().is_some_and(|inner| !lock(&inner.writer).is_done)
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log").field("dir", &self.inner.dir).field("state", &self.state()).finish_non_exhaustive()
    }
}

impl Inner {
    /// Returns the sealed segments, oldest first.
    pub(super) fn sealed(&self, view: &View, now: Timestamp) -> Vec<SealedSegment> {
        let first_age_check = *self.first_age_check.get_or_init(|| now);
        let mut sealed = Vec::with_capacity(view.segments.len());
        // Entries arrive in order. So the earliest creation time of all later segments limits when a segment's entries
        // arrived.
        let mut next_created = Timestamp::MAX;
        for segment in view.segments.iter().rev() {
            if segment.is_sealed() {
                let end = segment.end();
                sealed.push(SealedSegment {
                    bytes: end.position,
                    next_offset: end.next_offset,
                    newest: end.max_timestamp.unwrap_or(segment.header.created),
                    arrived_by: segment.appended_at().unwrap_or(first_age_check).min(next_created),
                });
            } else {
                // Only the last segment can be unsealed.
                sealed.clear();
            }
            next_created = next_created.min(segment.header.created);
        }
        sealed.reverse();
        sealed
    }
}
