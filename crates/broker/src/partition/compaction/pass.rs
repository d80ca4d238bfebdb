//! One pass of compaction: notes the newest offset of each key in the dirty part, then rewrites the segments, oldest
//! first, without the records that these supersede. Blocks its thread.
//!
//! Markers, records without a key and batches that cannot be decoded stay. Aborted records go, and supersede nothing.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;
use highwater_storage::{LogError, ReadError, Rewritable};
use highwater_types::batch::{self, BatchHeader, RecordKey};
use highwater_types::{Offset, OffsetRange};

use crate::partition::Reader;

/// The most keys of a pass; they fit a table of 50 MiB. The next pass goes on where this one had to stop.
const KEYS_MAX: usize = if cfg!(test) { 20 } else { 1_700_000 };
const READ_BYTES: usize = 1 << 20;

pub(super) struct Pass {
    reader: Reader,
    /// The newest offsets, by 128 bits of a hash whose seed no client knows.
    newest: HashMap<[u64; 2], Offset>,
    seed: RandomState,
    tombstones_below: Offset,
    pub(super) compacted_below: Offset,
    pub(super) first_tombstone: Option<Offset>,
}

impl Pass {
    pub(super) fn new(reader: Reader, compacted_below: Offset, tombstones_below: Offset) -> Self {
        let (newest, seed) = (HashMap::new(), RandomState::new());
        Self { reader, newest, seed, tombstones_below, compacted_below, first_tombstone: None }
    }

    /// Compacts the segments, and joins neighbours up to a size. Returns `None` if retention removed some meanwhile.
    pub(super) fn run(mut self, segments: &[Rewritable], merged_bytes_max: u64) -> Result<Option<Self>, LogError> {
        let end = segments.last().map_or(Offset::ZERO, |last| last.sealed.next_offset);
        if end.records_since(self.compacted_below) > KEYS_MAX as u64 / 32 {
            // The allocator returns a block of the full size to the system, and would keep those of a growing table.
            self.newest.reserve(KEYS_MAX);
        }
        if !self.read_until(OffsetRange::new(self.compacted_below.min(end), end), Self::note_keys)? {
            // Segments may have no batches.
            self.compacted_below = self.compacted_below.max(end);
        }
        let reached = segments.partition_point(|segment| segment.base_offset < self.compacted_below);
        let (log, mut rest) = (self.reader.log.clone(), segments.split_at(reached).0);
        while let Some(first) = rest.first() {
            let mut bytes = 0;
            let fitting = rest.iter().take_while(|segment| {
                bytes += segment.sealed.bytes;
                bytes <= merged_bytes_max
            });
            let (run, after) = rest.split_at(fitting.count().max(1));
            let offsets = OffsetRange::new(first.base_offset, first.sealed.next_offset);
            let changes = run.len() > 1 || self.read_until(offsets, |pass, batch| pass.compacted(batch).is_some())?;
            if changes && !log.rewrite(run, |batch| self.compacted(batch))? {
                return Ok(None);
            }
            rest = after;
        }
        Ok(Some(Self { newest: HashMap::new(), ..self }))
    }

    /// Reads the batches of a range until `stops` returns true, and returns whether it did.
    fn read_until(&mut self, range: OffsetRange, stops: fn(&mut Self, &Bytes) -> bool) -> Result<bool, LogError> {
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

    /// Returns the batch without the records that go; `None` if all stay.
    fn compacted(&mut self, batch: &Bytes) -> Option<Bytes> {
        let header = BatchHeader::read(batch).ok()?;
        if header.is_control || header.base_offset >= self.compacted_below {
            return None;
        }
        let is_aborted = self.is_aborted(&header);
        batch::retain(batch, |record| !is_aborted && self.keeps(record)).ok()?
    }

    fn keeps(&mut self, record: RecordKey<'_>) -> bool {
        let Some(key) = record.key else { return true };
        let is_superseded = self.newest.get(&self.digest(key)).is_some_and(|newest| *newest > record.offset);
        let stays = !(is_superseded || record.is_tombstone && record.offset < self.tombstones_below);
        if stays && record.is_tombstone {
            self.first_tombstone.get_or_insert(record.offset);
        }
        stays
    }

    fn is_aborted(&self, header: &BatchHeader) -> bool {
        header.is_transactional && self.reader.transactions.lock().aborted(header).is_some()
    }

    fn digest(&self, key: &[u8]) -> [u64; 2] {
        [0_u8, 1].map(|half| self.seed.hash_one((half, key)))
    }
}
