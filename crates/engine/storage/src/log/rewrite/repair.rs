//! Rewrites a damaged segment from its intact frames, and from other replicas' copies of the rest.
//!
//! Invariant: the damaged file stays until the new one has every entry, and ends with the same term, index and offset.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::batch::BatchHeader;
use highwater_types::{EntryId, LogIndex, Timestamp};

use super::{NewFile, Rewritable};
use crate::frame::FrameHeader;
use crate::log::cursor::Frame;
use crate::log::intact::{Intact, IntactFrames};
use crate::log::segment::Segment;
use crate::log::{Log, LogError, SEGMENT_BYTES_LIMIT, SegmentNumber};
use crate::{EntryKind, Joined};

/// A repair in progress. Dropping it before its end leaves the log unchanged.
pub struct Repair {
    log: Log,
    old: Arc<Segment>,
    listed: Rewritable,
    own: IntactFrames,
    copy: Bytes,
    file: NewFile,
    next: LogIndex,
    is_in_use: bool,
}

/// The result of a step of a repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// A piece was written.
    More,
    /// This entry is damaged. The repair continues after [`Repair::supply`].
    Needs(LogIndex),
    /// The copies do not fit between the other entries, so the repair cannot continue.
    Mismatch,
    /// The new segment has replaced the damaged one.
    Done,
    /// The segment was removed or cut meanwhile.
    Obsolete,
}

impl Log {
    /// Begins the repair of a sealed segment; `None` if the log no longer has it. Its entries must be committed, and the
    /// checkpoint must include them, because other replicas may have joined some. Blocks.
    ///
    /// # Errors
    /// As for [`Log::rewrite`].
    pub fn repair(&self, number: SegmentNumber, now: Timestamp) -> Result<Option<Repair>, LogError> {
        let listed = self.rewritable(now).into_iter().find(|segment| segment.number == number);
        let old = self.inner.segments().into_iter().find(|segment| segment.header.number == number);
        let Some((listed, old)) = listed.zip(old) else { return Ok(None) };
        let own = IntactFrames::open(&self.inner, &old, old.first_position)?;
        let (file, next) = (self.inner.create_like(&old)?, listed.base_index);
        Ok(Some(Repair { log: self.clone(), old, listed, own, copy: Bytes::new(), file, next, is_in_use: false }))
    }
}

impl Repair {
    /// Provides the result of [`Log::copy_entries`] at another replica.
    pub fn supply(&mut self, copy: Bytes) {
        self.copy = copy;
    }

    /// Writes the next piece. Blocks.
    ///
    /// # Errors
    /// As for [`Log::rewrite`].
    pub fn advance(&mut self) -> Result<RepairStep, LogError> {
        while self.next <= self.listed.last_index {
            let Some(frame) = self.own.get(self.next).or_else(|| Intact::take(&mut self.copy, self.next)) else {
                return Ok(RepairStep::Needs(self.next));
            };
            if self.push(frame).is_none() {
                return Ok(RepairStep::Mismatch);
            }
            if self.file.has_whole_piece() {
                return self.log.inner.while_open(|| self.file.write_piece()).map(|()| RepairStep::More);
            }
        }
        let (old, new) = (self.old.end(), self.file.end);
        if (old.last, old.next_offset) != (new.last, new.next_offset) {
            return Ok(RepairStep::Mismatch);
        }
        let new = self.log.inner.complete(std::slice::from_ref(&self.old), &mut self.file)?;
        self.is_in_use = self.log.inner.swap(&[self.listed], Arc::new(new))?;
        Ok(if self.is_in_use { RepairStep::Done } else { RepairStep::Obsolete })
    }

    /// Adds the frame of the next entry; `None` if it cannot follow the last one.
    fn push(&mut self, Intact { header, mut payload, mut joined }: Intact) -> Option<()> {
        let (end, mut max_timestamp) = (self.file.end, None);
        let mut header = FrameHeader { id: EntryId { index: self.next, ..header.id }, ..header };
        if let Some(run) = &mut joined {
            // Each replica has its own runs and segments, so a run may reach beyond this one on both sides.
            if run.last > self.listed.last_index {
                *run = Joined { last: self.listed.last_index, next_offset: self.listed.sealed.next_offset, ..*run };
            }
            header.record_count = run.offsets_from(end.next_offset)?;
            (payload, max_timestamp) = (run.encode(), run.max_timestamp);
        } else if header.kind == EntryKind::Data {
            let batch = BatchHeader::read(&payload).ok().filter(|batch| batch.base_offset == end.next_offset)?;
            max_timestamp = Some(batch.max_timestamp);
        }
        let fits = header.id.term >= end.last.term && end.position + header.aligned_bytes() <= SEGMENT_BYTES_LIMIT;
        fits.then(|| {
            let frame = Frame { header, position: end.position, base_offset: end.next_offset, joined };
            self.file.push(&frame, &payload, max_timestamp);
            self.next = frame.last().index.next();
        })
    }
}

impl Drop for Repair {
    fn drop(&mut self) {
        if !self.is_in_use {
            self.log.inner.remove_unused(self.file.found.header.number);
        }
    }
}
