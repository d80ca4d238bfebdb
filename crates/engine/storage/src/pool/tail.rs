//! The recent appends of a segment that are in memory instead of the page cache.
//!
//! Invariants:
//! - A published frame is in a chunk or in the file. So a chunk is added before its frames are published, and removed
//!   only after it was written.
//! - The chunks are in the order of their positions. The queued ones come last, and have no gap between them.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Mutex;

use bytes::Bytes;

use crate::disk::BLOCK_BYTES;
use crate::locks::lock;
use crate::log::index::Point;

const BLOCK: u64 = BLOCK_BYTES as u64;

/// The blocks of the file that one append has changed. The first one begins with the end of the previous append.
#[derive(Debug)]
pub(crate) struct Chunk {
    /// The position of the first block.
    pub(crate) start: u64,
    pub(crate) blocks: Bytes,
    /// The first frame of the append, and the place of the frame after its last one.
    pub(crate) first: Point,
    pub(crate) next: Point,
}

impl Chunk {
    fn slice(&self, range: Range<u64>) -> Bytes {
        let within = |position: u64| usize::try_from(position - self.start).unwrap_or(usize::MAX);
        self.blocks.slice(within(range.start)..within(range.end))
    }
}

/// Where a reader finds the frames from a position on.
pub(crate) enum Found {
    InMemory(Bytes),
    /// In the file, up to this position.
    InFile {
        below: u64,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Tail(Mutex<Chunks>);

#[derive(Debug, Default)]
struct Chunks {
    list: VecDeque<Chunk>,
    /// The number of chunks at the end of the list that are not in the file yet.
    queued: usize,
    /// The end of the last chunk that was evicted. Frames before it may be only on the disk.
    evicted: Option<Point>,
}

impl Chunks {
    fn written(&self) -> usize {
        self.list.len() - self.queued
    }
}

impl Tail {
    /// Queues a chunk to be written.
    pub(crate) fn push(&self, chunk: Chunk) {
        let chunks = &mut *lock(&self.0);
        if chunks.queued > 0
            && let Some(previous) = chunks.list.back()
        {
            assert_eq!(previous.next.position, chunk.first.position, "queued chunks must have no gap");
        }
        chunks.list.push_back(chunk);
        chunks.queued += 1;
    }

    pub(crate) fn has_queued(&self) -> bool {
        lock(&self.0).queued > 0
    }

    /// Returns the position and the blocks of the queued chunks, with one part for each chunk.
    pub(crate) fn queued(&self) -> Option<(u64, Vec<Bytes>)> {
        let chunks = &*lock(&self.0);
        let start = chunks.list.get(chunks.written())?.start;
        let part = |(nth, chunk): (usize, &Chunk)| match nth + 1 == chunks.queued {
            true => chunk.blocks.clone(),
            // The next chunk has the last block again, with more in it.
            false => chunk.slice(chunk.start..chunk.next.position / BLOCK * BLOCK),
        };
        Some((start, chunks.list.range(chunks.written()..).enumerate().map(part).collect()))
    }

    /// Notes that the oldest queued chunks were written directly. Readers go on finding them here.
    pub(crate) fn note_written(&self, count: usize) {
        lock(&self.0).queued -= count;
    }

    /// Removes all queued chunks, because they are in the page cache now.
    pub(crate) fn note_cached(&self) {
        let chunks = &mut *lock(&self.0);
        chunks.list.truncate(chunks.written());
        chunks.queued = 0;
    }

    /// Removes the written chunks that begin at or before a position. Returns whether no such chunk is left.
    pub(super) fn evict_through(&self, position: u64) -> bool {
        let chunks = &mut *lock(&self.0);
        let is_due = |chunks: &Chunks| chunks.list.front().is_some_and(|chunk| chunk.first.position <= position);
        while chunks.written() > 0 && is_due(chunks) {
            chunks.evicted = chunks.list.pop_front().map(|chunk| chunk.next);
        }
        !is_due(chunks)
    }

    /// Returns the place before which frames may be only on the disk.
    pub(crate) fn evicted(&self) -> Option<Point> {
        lock(&self.0).evicted
    }

    pub(crate) fn frames_at(&self, position: u64) -> Found {
        let chunks = &*lock(&self.0);
        match chunks.list.get(chunks.list.partition_point(|chunk| chunk.next.position <= position)) {
            Some(chunk) if chunk.first.position <= position => {
                Found::InMemory(chunk.slice(position..chunk.next.position))
            }
            Some(later) => Found::InFile { below: later.first.position },
            None => Found::InFile { below: u64::MAX },
        }
    }

    /// Returns the last boundary of a chunk for which `at_or_before` is true. A read that begins there needs no earlier
    /// frame, which might be only on the disk.
    pub(crate) fn find(&self, at_or_before: impl Fn(&Point) -> bool) -> Option<Point> {
        let chunks = &*lock(&self.0);
        let begun = chunks.list.partition_point(|chunk| at_or_before(&chunk.first));
        match begun.checked_sub(1).and_then(|last| chunks.list.get(last)) {
            Some(chunk) if at_or_before(&chunk.next) => Some(chunk.next),
            Some(chunk) => Some(chunk.first),
            None => chunks.evicted.filter(at_or_before),
        }
    }
}
