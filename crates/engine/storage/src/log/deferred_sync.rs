//! Appends that are released before they are synced, for logs with a [`DeferredSync`] (`docs/adr/120`).
//!
//! Owns: which appends these are, when their sync begins, and when the log's mark is set, raised and removed.
//!
//! Invariants. An append is released early only if:
//! - It has nothing but batches outside of transactions.
//! - Its records lie below a durable mark. So a start after a power loss knows which offsets may have been given.
//! - It is in the page cache, and the manifest lists its segment. So a start after a kill finds it.
//! - All earlier appends were released.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use highwater_types::{Offset, Timestamp};

use super::writer::Writer;
use super::{DeferredSync, Inner, Log};
use crate::data_dir::power_loss::OffsetMark;
use crate::data_dir::quarantine::Mark;
use crate::locks::lock;
use crate::{FileError, OnDurable};

/// The distance of a new mark from the end of the log. It is raised when half of that is left, which the fastest
/// producers take most of a second to use up.
const MARK_AHEAD_OFFSETS: u64 = 4_000_000;

/// A sync begins after this many bytes, so that the disk works all the while and the rounds of other logs stay short.
/// The logs of a topic reach it together, and appends stall behind a sync of hundreds of megabytes.
const SYNC_AFTER_BYTES: u64 = 512 << 10;

/// With this many bytes whose sync has not begun, the disk does not keep up, and appends wait for it.
const BACKLOG_BYTES_MAX: u64 = 32 << 20;

/// The time without appends after which the mark is removed, so that a power loss leaves an idle log as it is.
const IDLE_MS: u64 = 30_000;

/// What was appended since a round last took the log.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backlog {
    pub(super) bytes: u64,
    pub(super) records: u64,
}

/// The logs of a data directory whose marks have to be raised, each at most once.
#[derive(Default)]
pub(crate) struct DueMarks(Mutex<Vec<Weak<Inner>>>);

impl Log {
    /// Has the next flush round sync everything that was appended.
    pub fn request_sync(&self) {
        self.inner.announce(&mut lock(&self.inner.writer));
    }

    /// Returns the offset below which appends that were released may be missing, because the machine lost power before
    /// their sync. [`Log::end_recovery`] ends that.
    pub fn lost_below(&self) -> Option<Offset> {
        self.inner.lost_below()
    }

    /// Returns whether the log has dropped a torn tail after a power loss, and has lost nothing else.
    /// [`Log::end_recovery`] ends that.
    pub fn has_dropped_tail(&self) -> bool {
        self.lost_below() == Some(Offset::ZERO)
    }
}

impl Inner {
    /// Queues the callback of the append that was just written, or returns it if it is to be called at once. Also
    /// returns the time within which a sync has to be requested, unless one is on its way.
    pub(super) fn schedule_sync(
        &self,
        writer: &mut Writer,
        mut callback: Option<OnDurable>,
    ) -> (Option<OnDurable>, Option<Duration>) {
        let is_plain = writer.plan.iter().all(|planned| planned.may_defer_sync);
        let deferred = self.options().deferred_sync.filter(|_| is_plain);
        let room = writer.marked_below.map_or(0, |below| below.records_since(writer.next_offset));
        if !writer.is_mark_due && deferred.is_some() && room < MARK_AHEAD_OFFSETS / 2 && self.may_mark() {
            writer.is_mark_due = true;
            lock(&self.background.due_marks.0).push(self.me.clone());
        }

        let must_wait = room == 0
            || writer.is_manifest_due
            || writer.active.as_ref().is_some_and(|active| deferred.is_some() && active.space.file.is_pooled())
            || !writer.pending.is_empty()
            || writer.backlog.bytes > BACKLOG_BYTES_MAX;
        let Some(DeferredSync { records_max, delay_max }) = deferred.filter(|_| !must_wait) else {
            writer.pending.extend(callback);
            self.announce(writer);
            return (None, None);
        };
        if let Some(taken) = writer.taken.as_mut().filter(|taken| taken.is_awaited) {
            taken.callbacks.extend(callback.take());
        }
        if writer.backlog.records >= records_max || writer.backlog.bytes >= SYNC_AFTER_BYTES {
            self.announce(writer);
        }
        (callback, (!writer.is_announced).then_some(delay_max))
    }

    /// Sets the marks of all logs that need it well ahead of their ends. Blocks.
    ///
    /// They share one sync, because a request for many partitions waits for the disk until the last one has its mark.
    pub(super) fn raise_due_marks(&self) -> Result<(), FileError> {
        let due = std::mem::take(&mut *lock(&self.background.due_marks.0));
        let logs: Vec<Arc<Self>> = due.iter().filter_map(Weak::upgrade).collect();
        // No other thread ever holds more than one of these locks.
        let _one_at_a_time: Vec<_> = logs.iter().map(|log| lock(&log.marking)).collect();
        let ends: Vec<Option<Offset>> = logs.iter().map(|log| log.next_mark()).collect();
        let changes: Vec<_> = logs
            .iter()
            .zip(&ends)
            .filter_map(|(log, end)| Some((log.key, Some(OffsetMark::Unsynced((*end)?)))))
            .collect();
        let raised = self.marks.get().map_or(Ok(()), |marks| marks.offsets.set_all(&changes));
        for (log, below) in logs.iter().zip(ends) {
            let mut writer = lock(&log.writer);
            writer.is_mark_due = false;
            if raised.is_ok() {
                writer.marked_below = below;
            }
        }
        raised
    }

    fn next_mark(&self) -> Option<Offset> {
        let writer = lock(&self.writer);
        let ahead = Some(writer.next_offset.saturating_add(MARK_AHEAD_OFFSETS));
        ahead.max(writer.marked_below).filter(|_| !writer.is_closed)
    }

    /// Removes the mark of a log that is idle, or no longer defers its syncs. Blocks.
    pub(super) fn remove_unused_mark(&self, now: Timestamp) -> Result<(), FileError> {
        let is_used = self.options().deferred_sync.is_some() && self.idle_ms(now) < IDLE_MS;
        if is_used { Ok(()) } else { self.remove_mark() }
    }

    /// Removes the mark if all entries are durable. The mark of a loss stays. Blocks.
    pub(super) fn remove_mark(&self) -> Result<(), FileError> {
        let _one_at_a_time = lock(&self.marking);
        {
            let mut writer = lock(&self.writer);
            if writer.flushed != writer.mark() || self.lost_below().is_some() {
                return Ok(());
            }
            writer.marked_below = None;
        }
        self.set_mark(None)
    }

    pub(super) fn set_mark(&self, mark: Option<OffsetMark>) -> Result<(), FileError> {
        self.marks.get().map_or(Ok(()), |marks| marks.offsets.set(self.key, mark))
    }

    /// A log that recovers syncs everything, because its recovery ends only when it is durable up to the commit.
    fn may_mark(&self) -> bool {
        self.marks.get().is_some_and(|marks| !marks.has(Mark::Recovering, self.key)) && self.lost_below().is_none()
    }

    fn lost_below(&self) -> Option<Offset> {
        match self.marks.get()?.offsets.get(self.key)? {
            OffsetMark::Lost(below) => Some(below),
            OffsetMark::Unsynced(_) => None,
        }
    }
}
