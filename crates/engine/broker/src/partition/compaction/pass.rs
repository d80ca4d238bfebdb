//! One pass of compaction: notes the newest offset of each key in the dirty part, then rewrites the segments, oldest
//! first, without the records that these supersede. Blocks its thread.
//!
//! Records without a key and batches that cannot be decoded stay. Aborted records go, and supersede nothing.
//!
//! | entry | joined |
//! |---|---|
//! | batch | once it has no records |
//! | marker of a committed transaction | at once: readers need only those of aborted ones |
//! | marker of an aborted transaction | once the table has forgotten it, when no replica has its records |
//! | outcome of a queue, idempotency key, beginning of a transaction, deletion of records | at once |
//! | the last batch that readers get; a gap, a membership, the first entry of a term | never |

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use highwater_groups::deletion::Cause;
use highwater_groups::queue::{GroupId, QueuesImage};
use highwater_storage::{Entry, EntryKind, Fate, Joined, LogError, ReadError, Rewritable, framed_bytes};
use highwater_types::batch::{self, BatchHeader, HEADER_BYTES, RecordKey};
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp};

use super::segments::{READ_BYTES, any_entry, groups, only_changes_state};
use crate::partition::Reader;

/// The most keys of a pass; they fit a table of 50 MiB. The next pass goes on where this one had to stop.
const KEYS_MAX: usize = if cfg!(test) { 20 } else { 1_700_000 };
/// The size up to which a pass merges the segments that it has just made small. That copies them a second time.
const SMALL_BYTES_MAX: u64 = 16 << 20;

/// How far a pass may go.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) tombstones_below: Offset,
    /// Batches that end at or before this offset may be joined; `None` if no entry may.
    pub(super) joins_below: Option<Offset>,
}

/// The markers that stay only because their aborted transactions are not forgotten yet.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AbortMarkers {
    pub(super) last: Option<Offset>,
    /// The space that joining them would free.
    pub(super) bytes: u64,
}

pub(super) struct Pass {
    reader: Reader,
    /// The newest offsets, by 128 bits of a hash whose seed no client knows.
    newest: HashMap<[u64; 2], Offset>,
    seed: RandomState,
    limits: Limits,
    pub(super) compacted_below: Offset,
    pub(super) first_tombstone: Option<Offset>,
    pub(super) abort_markers: AbortMarkers,
    /// The end of the segments that the pass has reached.
    pub(super) last_index: Option<LogIndex>,
}

impl Pass {
    pub(super) fn new(reader: Reader, compacted_below: Offset, limits: Limits) -> Self {
        let (newest, seed, abort_markers) = (HashMap::new(), RandomState::new(), AbortMarkers::default());
        Self { reader, newest, seed, limits, compacted_below, first_tombstone: None, abort_markers, last_index: None }
    }

    /// Notes the newest offset of each key in the dirty part, up to an offset or until the table is full.
    pub(super) fn read_keys(mut self, end: Offset) -> Result<Self, LogError> {
        if end.records_since(self.compacted_below) > KEYS_MAX as u64 / 32 {
            // The allocator returns a block of the full size to the system, and would keep those of a growing table.
            self.newest.reserve(KEYS_MAX);
        }
        if !self.read_until(OffsetRange::new(self.compacted_below.min(end), end), Self::note_keys)? {
            // Segments may have no batches.
            self.compacted_below = self.compacted_below.max(end);
        }
        Ok(self)
    }

    /// Returns for each queue group how many of its unfinished messages the noted records supersede.
    pub(super) fn count_superseded(&mut self, queues: &QueuesImage) -> Result<Vec<(GroupId, u64)>, LogError> {
        let mut counts: Vec<_> = queues.queues().map(|(group, queue)| (group, queue, 0)).collect();
        let unfinished =
            OffsetRange::new(queues.held_from(Cause::Freeing).min(self.compacted_below), self.compacted_below);
        self.read_until(unfinished, |pass, batch| {
            if BatchHeader::read(batch).is_ok_and(|header| !header.is_control && !pass.is_aborted(&header)) {
                let _stays_whole = batch::each_key(batch, |record| {
                    if pass.is_superseded(&record) {
                        counts
                            .iter_mut()
                            .for_each(|(_, queue, count)| *count += u64::from(!queue.is_done(record.offset)));
                    }
                });
            }
            false
        })?;
        Ok(counts.into_iter().map(|(group, _, count)| (group.clone(), count)).collect())
    }

    /// Compacts the segments, and merges neighbours up to a size. Returns `None` if retention removed some meanwhile.
    pub(super) fn rewrite(
        mut self,
        segments: &[Rewritable],
        merged_bytes_max: u64,
        now: Timestamp,
    ) -> Result<Option<Self>, LogError> {
        let below = self.compacted_below;
        let count = segments.partition_point(|one| one.base_offset < below || one.sealed.next_offset <= below);
        let (log, reached) = (self.reader.log.clone(), segments.split_at(count).0);
        for group in groups(reached, merged_bytes_max) {
            let changes = match group {
                [only] => any_entry(&self.reader.clone(), only, |entry| self.fate(entry) != Fate::Keep)?,
                _ => true,
            };
            if changes && !log.rewrite(group, |entry| self.fate(entry))? {
                return Ok(None);
            }
        }
        self.last_index = reached.last().map(|last| last.last_index);
        self.newest = HashMap::new();
        self.merge_small(merged_bytes_max, now)?;
        Ok(Some(self))
    }

    /// Merges the segments that have become small, because the next pass may never come. Where segments go by age, it
    /// merges only those without records.
    fn merge_small(&mut self, merged_bytes_max: u64, now: Timestamp) -> Result<(), LogError> {
        let (log, goes_by_age, mut small) = (self.reader.log.clone(), merged_bytes_max == 0, Vec::new());
        for segment in log.rewritable(now) {
            let is_reached = Some(segment.last_index) <= self.last_index;
            if is_reached && !(goes_by_age && any_entry(&self.reader, &segment, has_records)?) {
                small.push(segment);
            }
        }
        let bytes_max = if goes_by_age { SMALL_BYTES_MAX } else { merged_bytes_max.min(SMALL_BYTES_MAX) };
        let neighbours = small.chunk_by(|one, next| one.last_index.next() == next.base_index);
        for group in neighbours.flat_map(|segments| groups(segments, bytes_max)).filter(|group| group.len() > 1) {
            // If retention has removed one of them meanwhile, the next pass merges the others.
            log.rewrite(group, |_| Fate::Keep)?;
        }
        Ok(())
    }

    /// Reads the batches of a range until `stops` returns true, and returns whether it did.
    fn read_until(
        &mut self,
        range: OffsetRange,
        mut stops: impl FnMut(&mut Self, &Bytes) -> bool,
    ) -> Result<bool, LogError> {
        let mut from = range.start;
        while from < range.end {
            if self.reader.stop.is_cancelled() {
                return Err(LogError::Closed);
            }
            self.reader.log.populate(from, READ_BYTES);
            from = match self.reader.log.read_batches(from, range.end, READ_BYTES) {
                Ok(read) if read.batches.iter().any(|batch| stops(self, batch)) => return Ok(true),
                Ok(read) if read.next_offset == from => break,
                Ok(read) => read.next_offset,
                Err(ReadError::OffsetOutOfRange { valid, .. }) if valid.start > from => valid.start,
                Err(error) => return Err(error.into()),
            };
        }
        Ok(false)
    }

    /// Notes the keys of a batch, and returns whether the table is full.
    fn note_keys(&mut self, batch: &Bytes) -> bool {
        let Ok(header) = BatchHeader::read(batch) else { return false };
        if !header.is_control && !self.is_aborted(&header) {
            let _stays_whole = batch::each_key(batch, |record| {
                if let Some(key) = record.key {
                    self.newest.insert(self.digest(key), record.offset);
                }
            });
        }
        self.compacted_below = header.next_offset();
        self.newest.len() >= KEYS_MAX
    }

    fn fate(&mut self, entry: &Entry) -> Fate {
        match entry.kind {
            EntryKind::Data => self.fate_of_batch(&entry.payload).unwrap_or(Fate::Keep),
            kind if only_changes_state(kind) && self.limits.joins_below.is_some() => Fate::Join,
            _ => Fate::Keep,
        }
    }

    /// Returns what becomes of a batch; `None` if it stays as it is.
    fn fate_of_batch(&mut self, batch: &Bytes) -> Option<Fate> {
        let header = BatchHeader::read(batch).ok()?;
        if header.is_gap() || header.base_offset >= self.compacted_below {
            return None;
        }
        let is_aborted = self.is_aborted(&header);
        let may_join = self.limits.joins_below.is_some_and(|below| header.next_offset() <= below);
        if header.is_control {
            if may_join && is_aborted && self.abort_markers.last < Some(header.base_offset) {
                self.abort_markers.last = Some(header.base_offset);
                self.abort_markers.bytes += framed_bytes(batch.len()) + framed_bytes(Joined::BYTES);
            }
            return (may_join && !is_aborted).then_some(Fate::Join);
        }
        let thinned = batch::retain(batch, |record| !is_aborted && self.keeps(record)).ok()?;
        let is_empty = thinned.as_ref().unwrap_or(batch).len() == HEADER_BYTES;
        if may_join && is_empty { Some(Fate::Join) } else { thinned.map(Fate::Replace) }
    }

    fn keeps(&mut self, record: RecordKey<'_>) -> bool {
        if record.key.is_none() {
            return true;
        }
        let stays =
            !(self.is_superseded(&record) || record.is_tombstone && record.offset < self.limits.tombstones_below);
        if stays && record.is_tombstone {
            self.first_tombstone.get_or_insert(record.offset);
        }
        stays
    }

    fn is_superseded(&self, record: &RecordKey<'_>) -> bool {
        record.key.and_then(|key| self.newest.get(&self.digest(key))).is_some_and(|newest| *newest > record.offset)
    }

    fn is_aborted(&self, header: &BatchHeader) -> bool {
        header.is_transactional && self.reader.transactions.lock().aborted(header).is_some()
    }

    fn digest(&self, key: &[u8]) -> [u64; 2] {
        [0_u8, 1].map(|half| self.seed.hash_one((half, key)))
    }
}

fn has_records(entry: &Entry) -> bool {
    let is_filled = |header: BatchHeader| header.record_count > 0 && !header.is_control;
    entry.kind == EntryKind::Data && BatchHeader::read(&entry.payload).is_ok_and(is_filled)
}
