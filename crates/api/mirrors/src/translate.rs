//! Turns what a source has stored into the batches of its copy. Pure.
//!
//! Committed records keep their offsets and their bytes. Markers, aborted records and what compaction has removed become
//! holes. The copy needs no position of its own: it continues at the end of its log, after the source has shown that it still
//! has the last record of that log.

use std::collections::BTreeSet;

use bytes::Bytes;
use highwater_types::batch::{
    Absent, BatchError, BatchHeader, Record, RecordProblem, ValidBatch, is_abort_marker, records, verify_crc,
};
use highwater_types::{Offset, OffsetRange, Timestamp, limits};

use crate::Fetched;

/// The longest hole. It takes 65,536 batches.
const HOLE_MAX: u64 = 1 << 47;
/// The bytes of a batch up to its format, and the size of those that its length does not count.
const HEAD_BYTES: usize = 17;
const PREFIX_BYTES: usize = 12;

/// How far a partition is copied.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Cursor {
    /// The offset to fetch. It is lower than `next` while the end of the copy is compared with the source.
    pub(crate) from: Offset,
    /// The end of the copy.
    pub(crate) next: Offset,
    /// The last record of the copy, until the source has shown it.
    pub(crate) check: Option<Record>,
    /// The offset of that record, if it is known.
    pub(crate) last: Option<Offset>,
}

impl Cursor {
    /// Returns the cursor of a copy with this end and this last record.
    pub(crate) fn at(next: Offset, check: Option<Record>) -> Self {
        let last = check.as_ref().map(|record| record.offset);
        Self { from: last.unwrap_or(next), next, check, last }
    }

    /// Moves to the start of the source, at which an answer begins if the wanted records are deleted.
    pub(crate) fn skip_deleted(&mut self, fetched: &Fetched) {
        // That start may lie inside a batch, where the copy must not end.
        let reaches_batch_end = !fetched.batches.is_empty() || fetched.log_start >= fetched.high_watermark;
        if self.from < fetched.log_start && reaches_batch_end {
            self.from = fetched.log_start;
            self.check = None;
        }
    }
}

/// What a topic may lack.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rules {
    /// The source removes single records.
    pub(crate) source_removes: bool,
    /// The copy may have lost its last records.
    pub(crate) copy_removes: bool,
    /// Its copy erases the offsets without records. Any other counts them as holes.
    pub(crate) is_stream: bool,
    /// An operator has accepted the loss of batches that cannot be stored here.
    pub(crate) skips_unusable: bool,
}

/// Why a partition cannot be copied any further.
#[derive(Debug)]
pub(crate) struct Stop {
    pub(crate) reason: String,
    /// True if it can go on without some records.
    pub(crate) is_skippable: bool,
}

impl From<String> for Stop {
    fn from(reason: String) -> Self {
        Self { reason, is_skippable: false }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Translated {
    pub(crate) batches: Vec<ValidBatch>,
    /// The cursor once they are stored.
    pub(crate) cursor: Cursor,
    /// True if the source has removed records in that range.
    pub(crate) has_removed: bool,
}

/// A batch of the source.
pub(crate) struct Stored {
    pub(crate) header: BatchHeader,
    /// The batch, if it has committed records.
    pub(crate) committed: Option<Bytes>,
}

/// Returns the whole batches of an answer that end after `from`, or why it cannot be read.
pub(crate) fn stored(fetched: &Fetched, from: Offset) -> Result<Vec<Stored>, String> {
    let mut rest = fetched.batches.clone();
    let mut end = Offset::ZERO;
    let mut all = Vec::new();
    let mut waiting = fetched.aborted.clone();
    waiting.sort_unstable_by(|one, other| other.cmp(one));
    let mut aborting = BTreeSet::new();
    while let Some(batch) = next_batch(&mut rest) {
        // A message in an old format can be shorter than the header of a batch.
        if let Some(magic @ 0..2) = batch.get(HEAD_BYTES - 1).map(|byte| byte.cast_signed()) {
            return Err(unreadable(end.max(from), &BatchError::UnknownMagic { magic }));
        }
        let header = BatchHeader::read(&batch).map_err(|error| unreadable(end.max(from), &error))?;
        if header.base_offset < end {
            return Err(format!("the source has sent offset {} twice or out of order", header.base_offset));
        }
        end = header.next_offset();
        if header.base_offset >= fetched.last_stable {
            break;
        }
        while let Some((_, producer)) = waiting.pop_if(|(first, _)| *first < end) {
            aborting.insert(producer);
        }
        let producer = header.producer.filter(|_| header.is_transactional).map(|stamp| stamp.id);
        let is_skipped =
            header.is_control || header.record_count == 0 || producer.is_some_and(|id| aborting.contains(&id));
        // The others are checked when they are copied.
        if is_skipped && !verify_crc(&batch) {
            return Err(damaged(header.base_offset));
        }
        if let Some(producer) = producer.filter(|_| header.is_control && is_abort_marker(&batch)) {
            aborting.remove(&producer);
        }
        all.extend((end > from).then(|| Stored { header, committed: (!is_skipped).then_some(batch) }));
    }
    Ok(all)
}

/// Splits off the first batch, unless it is cut off. One with an impossible length is returned as it is, to be refused.
fn next_batch(rest: &mut Bytes) -> Option<Bytes> {
    let length = i32::from_be_bytes(*rest.get(..HEAD_BYTES)?.get(PREFIX_BYTES - 4..)?.first_chunk()?);
    let bytes =
        usize::try_from(length).ok().filter(|length| *length >= HEAD_BYTES).map_or(rest.len(), |it| it + PREFIX_BYTES);
    (bytes <= rest.len()).then(|| rest.split_to(bytes))
}

/// Returns the batches that continue the copy, or why the source does not continue it.
pub(crate) fn translate(cursor: Cursor, fetched: &Fetched, rules: Rules, now: Timestamp) -> Result<Translated, Stop> {
    let absent = if rules.is_stream { Absent::Erased } else { Absent::Holes };
    let mut done = Translated { has_removed: cursor.from > cursor.next, cursor, batches: Vec::new() };
    let mut last_time = now;
    let copied_end = done.cursor.next;
    for Stored { header, committed } in stored(fetched, done.cursor.from)? {
        let cursor = &mut done.cursor;
        let is_sparse = header.base_offset > cursor.from || (header.is_compacted() && !header.is_control);
        done.has_removed |= is_sparse && header.next_offset() > copied_end;
        (cursor.from, last_time) = (header.next_offset(), header.max_timestamp);
        match committed {
            Some(batch) if header.base_offset < cursor.next => compare(cursor, &batch, header.base_offset, rules)?,
            Some(batch) => match copy_of(batch, header.base_offset, absent) {
                Ok(copy) => {
                    done.skip_to(header.base_offset, last_time, absent)?;
                    done.batches.push(copy);
                    done.cursor.next = header.next_offset();
                }
                Err(stop) if stop.is_skippable && rules.skips_unusable => {}
                // What precedes the batch is stored first, and the next fetch stops at it.
                Err(_) if !done.batches.is_empty() => {
                    done.cursor.from = done.cursor.next;
                    return Ok(done);
                }
                Err(stop) => return Err(stop),
            },
            None => {}
        }
        let from = done.cursor.from;
        if let Some(missing) = done.cursor.check.take_if(|check| check.offset < from).filter(|_| !rules.source_removes)
        {
            return Err(diverged(missing.offset).into());
        }
    }
    done.skip_to(done.cursor.from, last_time, absent)?;
    Ok(done)
}

impl Translated {
    /// Adds a hole from the end of the copy to an offset.
    fn skip_to(&mut self, end: Offset, at: Timestamp, absent: Absent) -> Result<(), String> {
        if end.records_since(self.cursor.next) > HOLE_MAX {
            return Err(format!("the offsets of the source jump from {} to {end}, which is too far", self.cursor.next));
        }
        while self.cursor.next < end
            && let Some(hole) = ValidBatch::hole(OffsetRange::new(self.cursor.next, end), at, absent)
        {
            self.cursor.next = self.cursor.next.saturating_add(u64::from(hole.header().last_offset_delta) + 1);
            self.batches.push(hole);
        }
        Ok(())
    }
}

/// A damaged batch cannot be skipped, because the next fetch, or another replica of the source, may have it whole.
fn copy_of(batch: Bytes, base_offset: Offset, absent: Absent) -> Result<ValidBatch, Stop> {
    ValidBatch::copy_of(batch.clone(), absent).map_err(|error| match verify_crc(&batch) {
        true => Stop { reason: unreadable(base_offset, &error), is_skippable: true },
        false => damaged(base_offset).into(),
    })
}

/// Compares a batch that begins inside the copy with the end of that.
fn compare(cursor: &mut Cursor, batch: &Bytes, base_offset: Offset, rules: Rules) -> Result<(), String> {
    let copy = match copy_of(batch.clone(), base_offset, Absent::Holes) {
        Ok(copy) => copy,
        // A batch that cannot be stored is a hole in the copy.
        Err(stop) if stop.is_skippable => return Ok(()),
        Err(stop) => return Err(stop.reason),
    };
    for record in records(copy.into_bytes()).map_err(|error| unreadable(base_offset, &error))? {
        let record = record.map_err(|error| unreadable(base_offset, &error))?;
        let differs = cursor.check.take_if(|check| check.offset == record.offset).is_some_and(|check| check != record);
        // Behind its last record the copy has holes, and so must the source.
        let fills_a_hole = !rules.copy_removes && cursor.last.is_some_and(|last| record.offset > last);
        if differs || fills_a_hole || record.offset >= cursor.next {
            return Err(diverged(record.offset));
        }
    }
    Ok(())
}

fn diverged(offset: Offset) -> String {
    format!("the source differs from the copy at offset {offset}; it has lost records, as after an unclean election")
}

fn damaged(offset: Offset) -> String {
    format!("the batch at offset {offset} of the source is damaged")
}

fn unreadable(offset: Offset, error: &BatchError) -> String {
    match error {
        BatchError::UnknownMagic { .. } => {
            format!("the records at offset {offset} have a format from before Kafka 0.11")
        }
        BatchError::TooLarge { bytes, .. } => {
            format!("the batch at offset {offset} has {bytes} bytes, and the limit is {}", limits::BATCH_BYTES_MAX)
        }
        BatchError::Record { problem: problem @ RecordProblem::TooLarge { .. }, .. } => {
            format!("a record of the batch at offset {offset} is too large: {problem}")
        }
        _ => format!("the batch at offset {offset} cannot be stored here: {error}"),
    }
}

#[cfg(test)]
mod tests;
