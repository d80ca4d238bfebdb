//! Chooses the way of an append to its file: through the page cache, or from the pool with direct I/O (`docs/adr/017`).
//!
//! Direct I/O saves CPU time, but leaves nothing in the page cache. So it is for streams whose readers keep up, and
//! by default only for their followers, which no client reads.

use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use highwater_types::Timestamp;

use super::index::Point;
use super::segment::Segment;
use super::writer::{Active, Writer};
use super::{Inner, View};
use crate::entry::NewEntry;
use crate::error::FileError;
use crate::flush::{PooledAppend, Slices};

/// A smaller append does not begin direct I/O, because each one takes a further block of the pool.
const FIRST_APPEND_BYTES_MIN: u64 = 16 << 10;
/// After a read that the pool could not serve, the log uses the page cache for this long. A reader that is always behind then
/// finds only a small part of its records missing there.
const CACHED_MS: u64 = 10 * 60 * 1_000;

/// An append whose frames are encoded.
pub(super) struct Encoded<'a> {
    /// The position of the first slice, which is the header in a new segment.
    pub(super) start: u64,
    pub(super) slices: Slices<'a>,
    /// The first frame, and the place of the frame after the last one.
    pub(super) first: Point,
    pub(super) next: Point,
}

/// What the choice depends on, besides the append itself.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Route {
    /// The time of the first append after a read that has missed the pool.
    missed_at: Option<Timestamp>,
}

impl Inner {
    /// Notes a read that begins in the segment at `place`. Older segments would not be in the page cache either.
    pub(super) fn note_read(&self, view: &View, place: usize, is_before: impl FnOnce(Point) -> bool) {
        let Some(segment) = view.segments.get(place) else { return };
        if view.is_recent(segment) && segment.evicted().is_some_and(is_before) {
            self.has_missed_pool.store(true, Ordering::Relaxed);
        }
    }

    /// Returns whether an append of these entries, which take so many bytes, should take the pool.
    pub(super) fn wants_pool(&self, writer: &mut Writer, entries: &[NewEntry], bytes: u64, now: Timestamp) -> bool {
        let Some(pool) = &self.flusher.pool else { return false };
        let Some(active) = &writer.active else { return false };
        let is_from_leader = entries.iter().any(|entry| entry.expected_base_offset.is_some());
        if !is_from_leader && !pool.options.includes_leaders {
            return false;
        }
        // A deferred sync relies on the page cache to survive a kill.
        if self.options().deferred_sync.is_some() || !active.space.overwrites_in_place {
            return false;
        }
        if let Some(bytes_min) = pool.options.forced_from_bytes {
            return bytes >= bytes_min;
        }
        let route = &mut writer.route;
        if self.has_missed_pool.swap(false, Ordering::Relaxed) {
            route.missed_at = Some(now);
        }
        // The clock may also have been set back.
        route.missed_at.take_if(|at| now.as_ms().abs_diff(at.as_ms()) >= CACHED_MS);
        let is_stream = self.flusher.copy_limit.bytes_max(writer.rate.is_quiet()) == 0;
        let is_large_enough = bytes >= FIRST_APPEND_BYTES_MIN || active.space.file.is_pooled();
        is_stream && is_large_enough && route.missed_at.is_none()
    }

    /// Makes sure that the file of a segment has all of its frames, for a reader that does not use a cursor. Blocks.
    pub(super) fn write_tail(&self, segment: &Segment) -> Result<(), FileError> {
        if segment.tail.get().is_some_and(|tail| tail.has_queued()) { self.flusher.write_queued() } else { Ok(()) }
    }

    /// Hands an append to its file.
    pub(super) fn send<'a>(&'a self, active: &'a Active, mut append: Encoded<'a>, wants_pool: bool) -> io::Result<()> {
        let space = &active.space;
        let end = append.start + append.slices.iter().map(|slice| slice.len() as u64).sum::<u64>();
        if space.is_recycled() {
            append.slices.push(IoSlice::new(space.zeros_after(end)));
        }
        if !wants_pool && !space.file.is_pooled() {
            return space.file.write_at(append.start, &mut append.slices);
        }
        space.file.append_pooled(PooledAppend {
            pool: if wants_pool { self.flusher.pool.as_ref() } else { None },
            tail: Arc::clone(active.segment.tail.get_or_init(Arc::default)),
            allocated: space.allocated(),
            start: append.start,
            slices: append.slices,
            first: append.first,
            next: append.next,
        })
    }
}
