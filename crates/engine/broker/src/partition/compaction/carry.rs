//! Carries unfinished messages forward into new segments, so that the finished ones around them leave the disk. Each replica
//! does this for its own log, in the topics that `retention.queues` applies to.
//!
//! Owns: when the active segment is sealed early, and when a segment is worth reading and rewriting.
//!
//! Invariants:
//! - A carried message keeps its offset and its bytes. So its id, order, attempts and lease are unaffected.
//! - A record goes only after every queue group has committed its end, and every consumer group has read its segment.
//! - A rewrite frees at least as much as it copies, except where it merges small segments.

use std::collections::BTreeMap;

use highwater_groups::deletion::Cause;
use highwater_metadata::TopicSettings;
use highwater_storage::log::{SealedSegment, SegmentNumber};
use highwater_storage::{LogError, ReadError, Rewritable};
use highwater_types::{FeatureLevel, Offset};

use super::segments::groups;
use super::unfinished::{Contents, Unfinished, offsets_of};
use crate::decisions::SharedImage;
use crate::partition::PartitionHandle;

/// Less than this is not worth a new file.
const WASTE_BYTES_MIN: u64 = 32 << 10;
/// An active segment that is in use is sealed once it has had this size for so many rounds of maintenance.
const BUSY_BYTES_MIN: u64 = 256 << 10;
const BUSY_ROUNDS: u8 = 12;
/// The rounds before a segment is read again, unless half of its messages have ended.
const REREAD_ROUNDS: u8 = 6;
/// Segments up to this size are merged with their neighbours, up to the second size.
const SMALL_BYTES_MAX: u64 = 1 << 20;
const MERGED_BYTES_MAX: u64 = 8 << 20;
/// The most bytes that one round begins to read, because the next checkpoint waits for it.
const ROUND_BYTES_MAX: u64 = 2 << 30;

pub(in crate::partition) type SharedCarry = SharedImage<Carry>;

/// What earlier rounds have seen. It is not stored, so after a start the segments with finished messages are read again.
#[derive(Debug, Default)]
pub(crate) struct Carry {
    segments: BTreeMap<SegmentNumber, Seen>,
    /// The first offset of the active segment, and the rounds for which it has been large enough.
    busy: (Offset, u8),
    /// True if a later round has work even if the log does not change.
    pub(in crate::partition) is_pending: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    first_unfinished: Option<Offset>,
    contents: Option<Contents>,
    rounds_since_read: u8,
}

impl Carry {
    /// Returns the segments to read, and the small ones that they may be merged with; none if there is nothing to read.
    fn select(&mut self, segments: &[Rewritable], unfinished: &Unfinished, is_full: bool) -> Vec<Rewritable> {
        let before = std::mem::take(&mut self.segments);
        let (mut selected, mut bytes, mut is_held) = (Vec::new(), 0, false);
        for segment in segments {
            let (offsets, size, last) = (offsets_of(segment), segment.sealed.bytes, before.get(&segment.number));
            let mut seen = Seen { first_unfinished: unfinished.first(offsets), ..last.copied().unwrap_or_default() };
            seen.rounds_since_read = seen.rounds_since_read.saturating_add(1);
            self.segments.insert(segment.number, seen);
            // A segment through which workers are moving will soon go without being copied.
            let has_stayed = last.is_some_and(|last| last.first_unfinished == seen.first_unfinished);
            is_held |= has_stayed;
            let is_stable = has_stayed || is_full || is_held && seen.first_unfinished.is_none();
            let (may_gain, is_due) = match seen.contents {
                None => (
                    unfinished.may_have_waste(offsets, segment.last_index.next().get() - segment.base_index.get()),
                    true,
                ),
                Some(contents) => {
                    let ended = contents.unfinished.abs_diff(unfinished.count(offsets));
                    let kept = contents.kept_bytes.saturating_sub(ended.saturating_mul(contents.message_bytes_max));
                    (
                        is_wasteful(size, kept),
                        ended >= contents.unfinished / 2 || seen.rounds_since_read >= REREAD_ROUNDS,
                    )
                }
            };
            self.is_pending |= may_gain;
            if may_gain && is_stable && is_due && bytes < ROUND_BYTES_MAX {
                bytes += size;
                selected.push(*segment);
            } else if size <= SMALL_BYTES_MAX && seen.contents.is_some() && !may_gain {
                selected.push(*segment);
            }
        }
        if bytes == 0 { Vec::new() } else { selected }
    }
}

const fn is_wasteful(bytes: u64, kept_bytes: u64) -> bool {
    kept_bytes <= bytes / 2 && bytes - kept_bytes >= WASTE_BYTES_MIN / 2
}

impl PartitionHandle {
    fn unfinished(&self, settings: &TopicSettings) -> Option<Unfinished> {
        // In a compacted topic, an older record of a key must not outlive a newer one.
        let applies = !settings.is_compacted() && self.replica().feature_level() >= FeatureLevel::FIFTEEN;
        let is_stream = settings.stream_name().is_some();
        let queues = match is_stream {
            true => (self.reader.deleted_below.scattered_end().max(self.reader.deleted_below.get()) > Offset::ZERO)
                .then(|| self.queues.image()),
            false => self.queues.image_that_frees(&settings.retention_queues()),
        };
        let queues = queues.filter(|_| applies)?;
        Some(Unfinished {
            is_stream,
            reader: self.reader.clone(),
            queues,
            last_record: self.reader.last_stable().saturating_sub(1),
        })
    }

    /// Seals an active segment that has finished messages, unless it is small or will soon be full.
    pub(in crate::partition) async fn seal_finished(&self, settings: &TopicSettings) -> Result<(), LogError> {
        let Some(active) = self.reader.log.active_segment().filter(|active| active.bytes >= WASTE_BYTES_MIN) else {
            return Ok(());
        };
        if !self
            .unfinished(settings)
            .is_some_and(|unfinished| unfinished.may_have_waste(active.offsets, active.entries))
        {
            return Ok(());
        }
        let is_due = {
            let (mut carry, is_large) = (self.carry.lock(), active.bytes >= BUSY_BYTES_MIN);
            let rounds = if is_large && carry.busy.0 == active.offsets.start { carry.busy.1 + 1 } else { 0 };
            (carry.busy, carry.is_pending) = ((active.offsets.start, rounds % BUSY_ROUNDS), true);
            active.is_idle || rounds == BUSY_ROUNDS || self.check_disk().is_err()
        };
        // While a consumer group is in an earlier segment, sealing would only leave many small files.
        if !is_due || self.unread_from(settings).await < active.offsets.start {
            return Ok(());
        }
        self.seal().await
    }

    pub(in crate::partition) async fn seal(&self) -> Result<(), LogError> {
        let log = self.reader.log.clone();
        self.reader.cold.rewrite(move || log.seal()).await.map_err(|_| LogError::Closed)?
    }

    /// Returns the first offset that has to stay for a consumer group.
    async fn unread_from(&self, settings: &TopicSettings) -> Offset {
        // A stream loses only erased records, which no reader gets any more.
        if settings.stream_name().is_some() { Offset::MAX } else { self.held_for_consumers(Cause::Freeing).await }
    }

    /// Rewrites the sealed segments in which at least half of the space is no longer needed.
    pub(in crate::partition) async fn carry_unfinished(&self, settings: &TopicSettings) -> Result<(), LogError> {
        let Some(unfinished) = self.unfinished(settings) else { return Ok(()) };
        let (log, last_stable, applied) = (&self.reader.log, self.reader.last_stable(), self.status().applied_index);
        let is_decided =
            |segment: &Rewritable| Some(segment.last_index) <= applied && segment.sealed.next_offset <= last_stable;
        let segments: Vec<_> = log.rewritable(self.clock.now()).into_iter().take_while(is_decided).collect();
        let mut selected = self.carry.lock().select(&segments, &unfinished, self.check_disk().is_err());
        if !selected.is_empty() {
            let unread_from = self.unread_from(settings).await;
            selected.retain(|segment| segment.sealed.next_offset <= unread_from);
        }
        if selected.is_empty() || !log.damaged_segments().is_empty() || !self.save_state_of(&selected).await {
            return Ok(());
        }
        // A queue group may have been created meanwhile.
        let Some(unfinished) = self.unfinished(settings) else { return Ok(()) };
        let (carry, bytes_max) = (self.carry.clone(), settings.segment_bytes().min(MERGED_BYTES_MAX));
        let done = self.reader.cold.rewrite(move || rewrite(&unfinished, &selected, bytes_max, &carry)).await;
        let records_of =
            |segment: &Rewritable| Some(self.carry.lock().segments.get(&segment.number)?.contents?.records);
        // The erased records of a stream are known one by one.
        let counted = segments.iter().filter(|_| settings.stream_name().is_none());
        self.note_record_counts(counted.filter_map(|segment| Some((offsets_of(segment), records_of(segment)?))));
        if let Ok(Err(LogError::Read(ReadError::Corrupt(damage)))) = &done {
            crate::scrub::report(self.replica(), damage).await;
        }
        done.map_err(|_| LogError::Closed)?
    }
}

/// Measures segments, and rewrites those for which that pays. Blocks.
fn rewrite(
    unfinished: &Unfinished,
    selected: &[Rewritable],
    merged_bytes_max: u64,
    carry: &SharedCarry,
) -> Result<(), LogError> {
    let (mut old, mut new) = (Vec::new(), Vec::new());
    for segment in selected {
        let (bytes, known) =
            (segment.sealed.bytes, carry.lock().segments.get(&segment.number).and_then(|seen| seen.contents));
        let current = known.filter(|known| known.unfinished == unfinished.count(offsets_of(segment)));
        let contents = current.map_or_else(|| unfinished.measure(segment), Ok)?;
        if let Some(seen) = carry.lock().segments.get_mut(&segment.number) {
            (seen.contents, seen.rounds_since_read) = (Some(contents), 0);
        }
        if bytes <= SMALL_BYTES_MAX || is_wasteful(bytes, contents.kept_bytes) {
            old.push(*segment);
            new.push(Rewritable { sealed: SealedSegment { bytes: contents.kept_bytes, ..segment.sealed }, ..*segment });
        }
    }
    let (neighbours, mut old) = (new.chunk_by(|one, next| one.last_index.next() == next.base_index), old.as_slice());
    let mut result = Ok(());
    for group in neighbours.flat_map(|segments| groups(segments, merged_bytes_max)) {
        let run = old.split_off(..group.len()).unwrap_or_default();
        if !matches!((run, group), ([old], [new]) if !is_wasteful(old.sealed.bytes, new.sealed.bytes)) {
            // On a full disk, a later group may be smaller, and make room for this one.
            result = result.and(unfinished.reader.log.rewrite(run, |entry| unfinished.fate(entry)).map(drop));
        }
    }
    result
}
