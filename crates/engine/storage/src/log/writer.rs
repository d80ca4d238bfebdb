//! State of a log that only the writer uses, behind one lock.
//!
//! Owns: the position of the next entry, the data that is not durable yet, and the callbacks that wait for it. Never:
//! is accessed by a reader.
//!
//! ```text
//!   purged ≤ flushed ≤ last        entries
//!   log_start ≤ flushed offset ≤ next_offset
//! ```

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{EntryId, LogIndex, Offset, Timestamp};

use super::deferred_sync::Backlog;
use super::file_name::SegmentNumber;
use super::manifest::{Manifest, SegmentEnd};
use super::rate::Rate;
use super::release::RecentUse;
use super::route::Route;
use super::segment::Segment;
use super::space::Space;
use super::zero_ahead::SmallRounds;
use crate::entry::MembershipEntry;
use crate::flush::{DirtyFile, OnDurable};

/// Durable end of a log on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flushed {
    /// Last durable entry.
    pub id: EntryId,
    /// First offset that is not durable.
    pub next_offset: Offset,
}

/// The segment that receives the next entry.
pub(super) struct Active {
    pub(super) segment: Arc<Segment>,
    pub(super) space: Arc<Space>,
    /// Maximum length: the configured segment size, or the length of a larger reservation.
    pub(super) limit: u64,
    /// Position of the next frame.
    pub(super) position: u64,
    /// Position of the last index point.
    pub(super) last_point: u64,
    /// `None` only between activation and the first entry, inside one append.
    pub(super) end: Option<SegmentEnd>,
    /// The header, until it is written with the first frames.
    pub(super) header: Option<Bytes>,
    /// True if some bytes were not synced yet.
    pub(super) is_dirty: bool,
    /// End of the zeros that were written ahead.
    pub(super) zeroed_below: u64,
    /// All bytes that were written since a round last took the log, if they are few; otherwise empty.
    pub(super) copy: Vec<u8>,
    /// End of the space whose allocation is durable, or becomes so in the current round.
    pub(super) synced_space: u64,
}

/// File prepared for the next segment.
pub(super) struct Prepared {
    pub(super) number: SegmentNumber,
    pub(super) space: Arc<Space>,
}

/// Data taken by a flush round.
pub(super) struct Taken {
    /// Files that the round is about to sync. Until the round is over, other operations must not treat them as durable.
    pub(super) files: Vec<DirtyFile>,
    pub(super) callbacks: Vec<OnDurable>,
    /// True if later appends must not be released before the round is over.
    pub(super) is_awaited: bool,
    /// Value of `Writer::generation` at that time. If it has changed since, `mark` is invalid.
    pub(super) generation: u64,
    pub(super) mark: Option<Flushed>,
    pub(super) manifest: Option<NumberedManifest>,
}

/// A manifest with its position in the sequence of all manifests of this log.
pub(super) struct NumberedManifest {
    pub(super) sequence: u64,
    pub(super) manifest: Manifest,
}

#[derive(Default)]
pub(super) struct Writer {
    pub(super) active: Option<Active>,
    pub(super) prepared: Option<Prepared>,
    /// Number of the file that the background work is creating.
    pub(super) preparing: Option<SegmentNumber>,
    /// Number of the next segment: one more than the largest that was ever active.
    pub(super) next_segment: SegmentNumber,
    /// Last purged entry.
    pub(super) purged: Option<EntryId>,
    /// Last entry; the last purged one if the log is empty.
    pub(super) last: Option<EntryId>,
    pub(super) log_start: Offset,
    pub(super) next_offset: Offset,
    /// Latest membership in the log.
    pub(super) membership: Option<MembershipEntry>,
    /// Total length of all sealed segments.
    pub(super) sealed_bytes: u64,
    pub(super) flushed: Option<Flushed>,
    /// Number of truncations and resets.
    pub(super) generation: u64,
    /// Sealed segments that were not synced yet.
    pub(super) unsynced: Vec<DirtyFile>,
    /// Callbacks of appends since the last round, in order.
    pub(super) pending: Vec<OnDurable>,
    /// True if the log is in the flusher's queue.
    pub(super) is_announced: bool,
    /// Data taken by the current round.
    pub(super) taken: Option<Taken>,
    pub(super) backlog: Backlog,
    pub(super) small_rounds: SmallRounds,
    pub(super) rate: Rate,
    pub(super) route: Route,
    pub(super) recent: RecentUse,
    /// The durable mark below which records may be released before their sync.
    pub(super) marked_below: Option<Offset>,
    /// True if the background work has to raise that mark.
    pub(super) is_mark_due: bool,
    /// True if purged segments are kept as spares.
    pub(super) recycles: bool,
    /// Purged segments whose files the next segments take, oldest first.
    pub(super) spares: Vec<Arc<Segment>>,
    /// Files of sealed segments, with the ends behind which old frames or reserved space are still to be discarded.
    pub(super) stale_tails: Vec<(Arc<Space>, u64)>,
    /// True if the segments changed since the last manifest was created.
    pub(super) is_manifest_due: bool,
    /// True if the segment size was changed since the last reservation.
    pub(super) is_limit_new: bool,
    pub(super) manifests: u64,
    /// Sealed segments whose index is not in a file yet.
    pub(super) unindexed: Vec<Arc<Segment>>,
    /// True if the log is in the queue of the background work.
    pub(super) is_background_due: bool,
    pub(super) is_closed: bool,
    /// True once the log was closed completely: from then on nothing is written through this handle.
    pub(super) is_done: bool,
    /// Buffers that are reused by every append.
    pub(super) plan: Vec<Planned>,
    pub(super) heads: Vec<u8>,
}

/// A checked entry of an append, with the values that the log computes for it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Planned {
    /// The entry; the last one of a run of joined entries.
    pub(super) last: EntryId,
    pub(super) base_offset: Offset,
    pub(super) record_count: u32,
    pub(super) max_timestamp: Option<Timestamp>,
    /// First 16 bytes of the batch as written to the disk.
    pub(super) stamp: Option<[u8; 16]>,
    /// Position relative to the first frame of the append.
    pub(super) position: u64,
    /// Start of this entry's part of `heads`.
    pub(super) head: usize,
    /// True for a batch that is no part of a transaction and no gap.
    pub(super) may_defer_sync: bool,
}

impl Writer {
    /// Returns a number that no segment has, and no file that is prepared for one.
    pub(super) fn unused_number(&self) -> SegmentNumber {
        let taken = self.prepared.as_ref().map(|prepared| prepared.number).max(self.preparing);
        taken.map_or(self.next_segment, SegmentNumber::next).max(self.next_segment)
    }

    /// Returns the index that the next entry must have; `None` if any index is allowed.
    pub(super) fn next_index(&self) -> Option<LogIndex> {
        self.last.map(|last| last.index.next())
    }

    /// Returns the `durable_through` value for new frames.
    pub(super) fn durable_through(&self) -> u64 {
        self.flushed.map_or(0, |flushed| flushed.id.index.next().get())
    }

    /// Returns the current end of the log, which is durable once everything appended so far was synced.
    pub(super) fn mark(&self) -> Option<Flushed> {
        self.last.map(|id| Flushed { id, next_offset: self.next_offset })
    }

    /// Notes that the log now consists of these segments.
    pub(super) fn count_sealed(&mut self, segments: &[Arc<Segment>]) {
        self.unindexed.retain(|waiting| segments.iter().any(|segment| Arc::ptr_eq(segment, waiting)));
        self.sealed_bytes = segments.iter().filter(|segment| segment.is_sealed()).map(|one| one.readable()).sum();
    }

    /// Ends the appends to the active segment.
    pub(super) fn take_active(&mut self) -> Option<Active> {
        let active = self.active.take()?;
        if active.space.is_recycled() {
            self.stale_tails.push((Arc::clone(&active.space), active.position));
        }
        Some(active)
    }

    /// Returns the space of the active segment and of the next one.
    pub(super) fn spaces(&self) -> impl Iterator<Item = &Arc<Space>> {
        self.active.iter().map(|active| &active.space).chain(self.prepared.iter().map(|prepared| &prepared.space))
    }

    pub(super) fn active_bytes(&self) -> u64 {
        self.active.as_ref().map_or(0, |active| active.position)
    }
}
