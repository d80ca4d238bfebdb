//! Gives back the space that a log has allocated ahead: when it is idle, and when its active segment is sealed early.
//!
//! Time is counted in calls of [`Log::maintain`], so a change of the clock has no effect.
//!
//! Invariant: what was reserved since the call before the last one stays allocated.

use std::sync::Arc;

use highwater_types::OffsetRange;

use super::space::Space;
use super::writer::Writer;
use super::{Inner, Log, LogError};
use crate::disk::DiskFile;
use crate::locks::lock;

/// The number of calls after its last append at which a log is idle.
const IDLE_ROUNDS: u8 = 3;

/// The recent use of a log.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecentUse {
    quiet_rounds: u8,
    /// The largest reservations in this round and the two before it.
    reserved: [u64; 3],
}

impl RecentUse {
    pub(super) const fn note_append(&mut self) {
        self.quiet_rounds = 0;
    }

    pub(super) fn note_reservation(&mut self, bytes: u64) {
        self.reserved[0] = self.reserved[0].max(bytes);
    }

    pub(super) const fn begin_round(&mut self) {
        let [last, before, _] = self.reserved;
        *self = Self { quiet_rounds: self.quiet_rounds.saturating_add(1), reserved: [0, last, before] };
    }

    pub(super) const fn is_idle(self) -> bool {
        self.quiet_rounds >= IDLE_ROUNDS
    }

    pub(super) fn reserved(self) -> u64 {
        self.reserved.into_iter().max().unwrap_or(0)
    }
}

/// The segment that receives the next entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveSegment {
    pub offsets: OffsetRange,
    pub entries: u64,
    pub bytes: u64,
    /// True if nothing was appended between the last three calls of [`Log::maintain`].
    pub is_idle: bool,
}

impl Log {
    /// Returns the active segment. Does not wait for the writer.
    pub fn active_segment(&self) -> Option<ActiveSegment> {
        let view = self.inner.view();
        let segment = view.segments.last().filter(|last| !last.is_sealed())?;
        let (header, end) = (&segment.header, segment.end());
        Some(ActiveSegment {
            offsets: OffsetRange::new(header.base_offset, end.next_offset),
            entries: end.last.index.next().get().saturating_sub(header.base_index.get()),
            bytes: end.position,
            is_idle: self.inner.writer.try_lock().is_ok_and(|writer| writer.recent.is_idle()),
        })
    }

    /// Seals the active segment, so that it can be purged or rewritten. Does nothing if the disk has no other place for the
    /// space that is reserved in it. Blocks.
    ///
    /// # Errors
    /// When the log is closed or poisoned.
    pub fn seal(&self) -> Result<(), LogError> {
        let (inner, writer) = (&*self.inner, &mut *lock(&self.inner.writer));
        inner.check_open(writer)?;
        if inner.reserve_in_next_segment(writer) {
            inner.seal_early(writer);
            inner.announce(writer);
            inner.request_background(writer);
        }
        inner.check_open(writer)
    }
}

impl Inner {
    /// Gives the recent reservations a place in the next segment. Unless this returns true, the active segment must stay:
    /// an append that finds no space stops its Raft group.
    pub(super) fn reserve_in_next_segment(&self, writer: &mut Writer) -> bool {
        let reserved = writer.recent.reserved();
        reserved == 0 || self.prepare(writer, reserved).is_ok()
    }

    /// Seals an active segment that is not full. The background work frees the rest of its file.
    pub(super) fn seal_early(&self, writer: &mut Writer) {
        if let Some(active) = writer.active.as_ref().filter(|active| !active.space.is_recycled()) {
            writer.stale_tails.push((Arc::clone(&active.space), active.position));
        }
        self.seal_active(writer);
    }

    /// Returns the files that are much larger than their entries and `reserved` need, each with the size that it needs.
    pub(super) fn oversized(&self, writer: &Writer, reserved: u64) -> Vec<(Arc<Space>, u64)> {
        let margin = self.options().allocate_bytes_min / 2;
        let active = writer.active.iter().map(|active| (&active.space, active.position));
        let prepared = writer.prepared.iter().map(|prepared| (&prepared.space, super::roll::header_bytes(writer)));
        let needs = active.chain(prepared).map(|(space, used)| (space, used + reserved.max(margin)));
        let large = needs.filter(|(space, needed)| !space.is_recycled() && space.occupied() > needed + margin);
        large.map(|(space, needed)| (Arc::clone(space), needed)).collect()
    }

    /// Takes the unused space from the files of an idle log. The caller frees it, without the writer's lock.
    pub(super) fn shrink_if_idle(&self, writer: &mut Writer) -> Vec<(Arc<Space>, Arc<dyn DiskFile>)> {
        if !writer.recent.is_idle() {
            return Vec::new();
        }
        let shrink = |(space, needed): (Arc<Space>, u64)| {
            let file = space.open().ok()?;
            space.shrink_to(needed);
            Some((space, file))
        };
        let shrunk = self.oversized(writer, writer.recent.reserved()).into_iter().filter_map(shrink).collect();
        if let Some(active) = &mut writer.active {
            active.zeroed_below = active.zeroed_below.min(active.space.allocated());
            active.synced_space = active.synced_space.min(active.space.allocated());
        }
        shrunk
    }
}
