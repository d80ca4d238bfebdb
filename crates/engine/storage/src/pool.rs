//! The memory from which streams are written with direct I/O, and read while they are recent (`docs/adr/017`).
//!
//! It consists of a few slabs in huge pages, which all logs fill in turn. The oldest slab is used again once its bytes are
//! written and no reader holds any of them.
//!
//! Never: waits, or grows beyond its limit. An append that gets no memory takes the page cache.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};

use bytes::BytesMut;

use crate::disk::{BLOCK_BYTES, Disk};
use crate::locks::lock;

mod tail;

pub(crate) use tail::{Chunk, Found, Tail};

const HUGE_PAGE_BYTES: usize = 2 << 20;
const SLAB_BYTES: usize = 4 * HUGE_PAGE_BYTES;
/// The number of reviews without an append after which the memory is given back.
const IDLE_REVIEWS: u8 = 2;

/// The size of the pool for direct writes, and who uses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolOptions {
    /// Without this, only entries that come with their offset take the pool, as those of a follower do.
    pub includes_leaders: bool,
    /// The size of a slab, which also bounds that of an append.
    pub slab_bytes: usize,
    pub slabs_max: usize,
    /// Makes appends from this size on take the pool, and no others, whatever the load is. For tests.
    pub forced_from_bytes: Option<u64>,
}

impl PoolOptions {
    /// Returns the options of a pool for followers, with about this many bytes, but from 16 to 64 MiB.
    pub fn with_about(bytes: usize) -> Self {
        let slabs_max = (bytes / SLAB_BYTES).clamp(2, 8);
        Self { includes_leaders: false, slab_bytes: SLAB_BYTES, slabs_max, forced_from_bytes: None }
    }

    /// Returns the options of a pool of two slabs, which every append from a size on takes. For tests.
    pub const fn forced(slab_bytes: usize, from_bytes: u64) -> Self {
        Self { includes_leaders: true, slab_bytes, slabs_max: 2, forced_from_bytes: Some(from_bytes) }
    }
}

pub(crate) struct Pool {
    pub(crate) options: PoolOptions,
    disk: Arc<dyn Disk>,
    /// Locked before a tail.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Oldest first. Appends take from the last one.
    slabs: VecDeque<Slab>,
    idle_reviews: u8,
}

struct Slab {
    /// The part that was not handed out.
    rest: BytesMut,
    /// The chunks in it, each by its tail and its position in the segment.
    chunks: Vec<(Weak<Tail>, u64)>,
}

impl Pool {
    /// Returns an empty pool, or `None` if the page cache is the better way to the files in `dir`.
    pub(crate) fn where_faster(disk: &Arc<dyn Disk>, dir: &Path, options: PoolOptions) -> Option<Self> {
        assert!(options.slab_bytes.is_multiple_of(BLOCK_BYTES), "a slab must consist of whole blocks");
        if let Some(reason) = disk.obstacle_to_direct_writes(dir) {
            if options.includes_leaders {
                tracing::warn!("all records are written through the page cache instead of directly: {reason}");
            } else {
                tracing::debug!(reason, "direct writes are not used");
            }
            return None;
        }
        Some(Self { options, disk: Arc::clone(disk), state: Mutex::default() })
    }

    /// Returns an empty, aligned buffer for the chunk at a position of a tail, or `None` if the pool has no room.
    pub(crate) fn take(&self, bytes: usize, tail: &Arc<Tail>, position: u64) -> Option<BytesMut> {
        assert!(bytes.is_multiple_of(BLOCK_BYTES), "a chunk must consist of whole blocks");
        if bytes > self.options.slab_bytes {
            return None;
        }
        let state = &mut *lock(&self.state);
        state.idle_reviews = 0;
        if state.slabs.back().is_none_or(|slab| slab.rest.capacity() < bytes) {
            let slab = self.empty_slab(&mut state.slabs)?;
            state.slabs.push_back(slab);
        }
        let slab = state.slabs.back_mut()?;
        slab.chunks.push((Arc::downgrade(tail), position));
        let rest = slab.rest.split_off(bytes);
        Some(std::mem::replace(&mut slab.rest, rest))
    }

    /// Gives the memory back if it was not used since the previous calls. Call it regularly.
    pub(crate) fn review(&self) {
        let state = &mut *lock(&self.state);
        state.idle_reviews = state.idle_reviews.saturating_add(1);
        if state.idle_reviews >= IDLE_REVIEWS {
            state.slabs.retain_mut(|slab| !self.reclaim(slab));
        }
    }

    /// Returns the memory that the pool holds.
    pub(crate) fn bytes(&self) -> usize {
        lock(&self.state).slabs.len() * self.options.slab_bytes
    }

    fn empty_slab(&self, slabs: &mut VecDeque<Slab>) -> Option<Slab> {
        if slabs.len() < self.options.slabs_max {
            let mut slab = Slab { rest: BytesMut::with_capacity(self.allocation_bytes()), chunks: Vec::new() };
            self.align(&mut slab);
            self.disk.prepare_for_direct_writes(slab.rest.spare_capacity_mut());
            return Some(slab);
        }
        let oldest_free = slabs.iter_mut().position(|slab| self.reclaim(slab))?;
        slabs.remove(oldest_free)
    }

    /// Takes the written chunks of a slab from their tails. Returns whether the slab is empty now.
    fn reclaim(&self, slab: &mut Slab) -> bool {
        slab.chunks.retain(|(tail, position)| tail.upgrade().is_some_and(|tail| !tail.evict_through(*position)));
        let is_empty = slab.chunks.is_empty() && slab.rest.try_reclaim(self.allocation_bytes());
        if is_empty {
            self.align(slab);
        }
        is_empty
    }

    fn alignment(&self) -> usize {
        if self.options.slab_bytes >= HUGE_PAGE_BYTES { HUGE_PAGE_BYTES } else { BLOCK_BYTES }
    }

    /// The surplus is never touched, so it takes no memory.
    fn allocation_bytes(&self) -> usize {
        self.options.slab_bytes + self.alignment()
    }

    /// Cuts a whole allocation down to the aligned slab in it.
    fn align(&self, slab: &mut Slab) {
        let skipped = slab.rest.as_ptr().addr().wrapping_neg() % self.alignment();
        slab.rest = slab.rest.split_off(skipped);
        drop(slab.rest.split_off(self.options.slab_bytes));
    }
}
