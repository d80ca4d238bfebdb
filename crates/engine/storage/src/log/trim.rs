//! Dropping entries: from the end (truncate), from the start (purge), or all of them (reset).
//!
//! Owns: the order of the steps, which guarantees that the log opens after a crash between any two of them. First the
//! remaining entries are made durable, then the manifest is written, then the state in memory changes, and only then
//! are files removed.
//!
//! Never: makes a file shorter. A truncation sets an end in the manifest; the next entry goes to a new segment.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use highwater_types::{EntryId, LogIndex, Offset};

use super::cursor::Cursor;
use super::error::{LogError, ReadError};
use super::manifest::{SegmentEnd, Tail};
use super::segment::Segment;
use super::writer::Writer;
use super::{Inner, Log};
use crate::entry::{Boundary, EntryKind, MembershipEntry};
use crate::files;
use crate::locks::lock;
use crate::planted::{Bug, is_planted};
use crate::trash::TRASHED_BYTES_MIN;

/// Contents of the log after entries were dropped.
struct Kept {
    purged: Option<EntryId>,
    log_start: Offset,
    membership: Option<MembershipEntry>,
    /// The remaining segments, as positions in the list of segments.
    segments: Range<usize>,
    /// New end of the last remaining segment, if it is shortened.
    cut: Option<SegmentEnd>,
    /// True if the last entry is dropped.
    loses_end: bool,
}

impl Log {
    /// Drops all entries from `index` on; their offsets will be used again. When this returns, the truncation and all
    /// remaining entries are durable. Does nothing if there are no entries to drop. Callbacks of dropped entries are
    /// still called, in order. A run of joined entries that begins before `index` stays whole.
    ///
    /// # Errors
    /// When entries at or after `index` were purged, or the disk fails. If the disk is full, nothing has changed.
    pub fn truncate_from(&self, index: LogIndex) -> Result<(), LogError> {
        let mut writer = lock(&self.inner.writer);
        self.inner.check_open(&writer)?;
        if writer.last.is_none_or(|last| index > last.index) {
            return Ok(());
        }
        if let Some(purged) = writer.purged.filter(|purged| index <= purged.index) {
            return Err(LogError::BelowPurged { index, purged });
        }
        let kept = self.inner.kept_below(&writer, index)?;
        self.inner.sync_now(&mut writer)?;
        self.inner.keep(&mut writer, kept)
    }

    /// Drops all entries up to and including `id`, and removes segments that become empty. Durable when it returns.
    /// Does nothing if these entries were already purged. If `id` is beyond the last entry, the log becomes empty and
    /// continues after `id` at the same offset.
    ///
    /// # Errors
    /// When the entry at that index has another term, or the disk fails. If the disk is full, nothing has changed.
    pub fn purge_through(&self, id: EntryId) -> Result<(), LogError> {
        let mut writer = lock(&self.inner.writer);
        self.inner.check_open(&writer)?;
        if writer.purged.is_some_and(|purged| id.index <= purged.index) {
            return Ok(());
        }
        if writer.last.is_none_or(|last| id.index >= last.index) {
            if let Some(last) = writer.last.filter(|last| last.index == id.index && *last != id) {
                return Err(LogError::OtherEntry { wanted: id, found: last });
            }
            let boundary = Boundary { id, next_offset: writer.next_offset, membership: writer.membership.clone() };
            return self.inner.start_after(&mut writer, &boundary);
        }
        let log_start = self.inner.offset_after(id)?.max(writer.log_start);
        self.inner.sync_now(&mut writer)?;
        let segments = self.inner.segments();
        let gone = segments.partition_point(|segment| segment.end().last.index <= id.index);
        let kept = Kept {
            purged: Some(id),
            log_start,
            membership: writer.membership.clone(),
            segments: gone..segments.len(),
            cut: None,
            loses_end: false,
        };
        self.inner.keep(&mut writer, kept)
    }

    /// Drops all entries; the log continues after `boundary`, which is the end of a snapshot. Durable when it returns.
    ///
    /// # Errors
    /// When `boundary` lies before the last purged entry, or the disk fails. If the disk is full, nothing has changed.
    pub fn reset(&self, boundary: &Boundary) -> Result<(), LogError> {
        let mut writer = lock(&self.inner.writer);
        self.inner.check_open(&writer)?;
        if let Some(purged) = writer.purged.filter(|purged| boundary.id.index < purged.index) {
            return Err(LogError::BelowPurged { index: boundary.id.index, purged });
        }
        self.inner.start_after(&mut writer, boundary)
    }
}

impl Inner {
    /// Computes what remains when all entries from `index` on are dropped.
    fn kept_below(&self, writer: &Writer, index: LogIndex) -> Result<Kept, ReadError> {
        let segments = self.segments();
        let is_all = writer.purged.is_some_and(|purged| purged.index.next() == index);
        let below = segments.partition_point(|segment| segment.header.base_index < index);
        let holder = segments.get(below.saturating_sub(1));
        let is_stale = |membership: &MembershipEntry| membership.0.index >= index;
        let membership = match (&writer.membership, holder) {
            (Some(membership), Some(holder)) if is_stale(membership) => {
                let found = membership_below(holder, index)?.map(|(_, membership)| membership);
                found.or_else(|| holder.header.membership.clone())
            }
            (membership, _) => membership.clone(),
        };
        let count = if is_all { 0 } else { below };
        let cut = match holder {
            Some(last) if count > 0 && last.end().last.index >= index => Some(end_below(last, index)?),
            _ => None,
        };
        let (purged, log_start) = (writer.purged, writer.log_start);
        Ok(Kept { purged, log_start, membership, segments: 0..count, cut, loses_end: true })
    }

    /// Drops all entries; the log continues after `boundary`.
    fn start_after(&self, writer: &mut Writer, boundary: &Boundary) -> Result<(), LogError> {
        let Boundary { id, next_offset, membership } = boundary.clone();
        let (purged, log_start) = (Some(id), next_offset);
        self.keep(writer, Kept { purged, log_start, membership, segments: 0..0, cut: None, loses_end: true })?;
        // The dropped entries need not become durable. Their callbacks are called in the next round.
        writer.unsynced.clear();
        Ok(())
    }

    /// Drops everything except `kept`: first in the manifest, then in memory, then the files.
    fn keep(&self, writer: &mut Writer, kept: Kept) -> Result<(), LogError> {
        let before = self.segments();
        let segments = before.get(kept.segments.clone()).unwrap_or_default();
        let mut facts: Vec<_> = segments.iter().map(|segment| segment.facts()).collect();
        if let (Some(last), Some(end)) = (facts.last_mut(), kept.cut) {
            last.end = end;
        }
        let is_forgotten = is_planted(Bug::ForgetTruncation) && kept.loses_end && kept.purged == writer.purged;
        let old = (writer.purged, writer.log_start, std::mem::replace(&mut writer.membership, kept.membership));
        (writer.purged, writer.log_start) = (kept.purged, kept.log_start);
        let tail = if kept.loses_end || writer.active.is_none() { Tail::Sealed } else { Tail::Open };
        let numbered = self.number_manifest_of(writer, facts, tail);
        let written = if is_forgotten { Ok(()) } else { self.write_manifest_now(&numbered) };
        if let Err(error) = written {
            (writer.purged, writer.log_start, writer.membership) = old;
            return Err(error);
        }
        writer.is_manifest_due = false;
        if let (Some(last), Some(end)) = (segments.last(), kept.cut) {
            last.cut(end);
            writer.unindexed.push(Arc::clone(last));
        }
        writer.count_sealed(segments);
        if kept.loses_end {
            writer.take_active();
            let end = segments.last().map(|segment| segment.end());
            writer.last = end.map(|end| end.last).or(writer.purged);
            writer.next_offset = end.map_or(writer.log_start, |end| end.next_offset);
            writer.generation += 1;
            writer.flushed = writer.mark();
        }
        self.show(writer, segments.to_vec());
        self.publish(writer);
        before.iter().take(kept.segments.start).for_each(|segment| self.keep_or_remove(writer, segment));
        self.publish(writer);
        before.iter().skip(kept.segments.end).for_each(|segment| self.remove_files(segment));
        self.request_background(writer);
        Ok(())
    }

    /// Returns the offset of the first record after the entry `id`. Inside a run of joined entries that is unknown, and
    /// the first offset of the run stands in: there are no records between the two.
    fn offset_after(&self, id: EntryId) -> Result<Offset, LogError> {
        let (found, next_offset) = match self.frame_at(id.index)? {
            Some(frame) if frame.last().index == id.index => (frame.last(), frame.next_offset()),
            Some(frame) => (EntryId { index: id.index, ..frame.header.id }, frame.base_offset),
            None => (EntryId::default(), Offset::ZERO),
        };
        if found == id { Ok(next_offset) } else { Err(LogError::OtherEntry { wanted: id, found }) }
    }

    /// Removes the files of a segment that the manifest no longer lists. Slices that readers hold stay valid. The next
    /// open removes any file that cannot be removed now.
    pub(super) fn remove_files(&self, segment: &Arc<Segment>) {
        // The caller's list holds one reference. Any other may belong to a reader.
        if Arc::strong_count(segment) > 1 {
            segment.outlive_file();
        }
        if let Some(trash) = &self.flusher.trash
            && segment.readable() >= TRASHED_BYTES_MIN
        {
            let _otherwise_removed_below = trash.take(&segment.path);
        }
        self.remove_file(&segment.path);
        self.remove_file(&segment.header.number.index_path(&self.dir));
    }

    pub(super) fn remove_file(&self, path: &Path) {
        if let Err(error) = files::remove(&*self.disk, path) {
            tracing::warn!(%error, "cannot remove a file that is no longer needed; the next start tries again");
        }
    }
}

/// Returns the last membership entry of a segment before `index`, and its position.
fn membership_below(segment: &Segment, index: LogIndex) -> Result<Option<(u64, MembershipEntry)>, ReadError> {
    let mut found = None;
    let mut cursor = Cursor::first(segment, segment.readable())?;
    while let Some(frame) = cursor.next()?.filter(|frame| frame.header.id.index < index) {
        if frame.header.kind == EntryKind::Membership {
            found = Some((frame.position, (frame.header.id, cursor.payload(&frame))));
        }
    }
    Ok(found)
}

/// Returns the end of a segment when all entries from `index` on are dropped. `index` must be above its first entry.
fn end_below(segment: &Segment, index: LogIndex) -> Result<SegmentEnd, ReadError> {
    let old = segment.end();
    let point = segment.find(|point| point.index < index)?;
    let mut end = SegmentEnd { max_timestamp: point.max_timestamp_before, ..old };
    let mut cursor = Cursor::at(segment, point, old.position)?;
    while let Some(frame) = cursor.next()?.filter(|frame| frame.header.id.index < index) {
        end.position = frame.end();
        end.last = frame.last();
        end.next_offset = frame.next_offset();
        end.max_timestamp = end.max_timestamp.max(cursor.max_timestamp(&frame)?);
    }
    if end.membership_position.is_some_and(|at| at >= end.position) {
        end.membership_position = membership_below(segment, index)?.map(|(position, _)| position);
    }
    Ok(end)
}
