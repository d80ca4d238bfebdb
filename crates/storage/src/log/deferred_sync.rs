//! Appends that are released before they are synced, for logs with a [`DeferredSync`] (`docs/adr/120`).
//!
//! Owns: which appends these are, when their sync begins, and when the log's mark is set, raised and removed.
//!
//! Invariants. An append is released early only if:
//! - It has nothing but batches outside of transactions.
//! - Its records lie below a durable mark. So a start after a power loss knows which offsets may have been given.
//! - The manifest lists its segment. So a start after a kill finds it.
//! - All earlier appends were released.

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

impl Log {
    /// Has the next flush round sync everything that was appended.
    pub fn request_sync(&self) {
        self.inner.announce(&mut lock(&self.inner.writer));
    }

    /// Returns the offset below which appends that were released may be missing, because the machine lost power before
    /// their sync. [`Log::end_recovery`] ends that.
    #[must_use]
    pub fn lost_below(&self) -> Option<Offset> {
        self.inner.lost_below()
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
        writer.is_mark_due |= deferred.is_some() && room < MARK_AHEAD_OFFSETS / 2 && self.may_mark();

        let must_wait = room == 0
            || writer.is_manifest_due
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

    /// Sets the mark well ahead of the log's end. Blocks.
    pub(super) fn raise_mark(&self) -> Result<(), FileError> {
        let _one_at_a_time = lock(&self.marking);
        let below = {
            let writer = lock(&self.writer);
            let ahead = Some(writer.next_offset.saturating_add(MARK_AHEAD_OFFSETS));
            ahead.max(writer.marked_below).filter(|_| !writer.is_closed)
        };
        let raised = below.map_or(Ok(()), |below| self.set_mark(Some(OffsetMark::Unsynced(below))));
        let mut writer = lock(&self.writer);
        writer.is_mark_due = false;
        raised.map(|()| writer.marked_below = below)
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
