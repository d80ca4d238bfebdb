//! Appending: check all entries, make room, write once to each segment, publish.
//!
//! Owns: the checks that an entry must pass, and the vectored write of an append. Never: changes the payloads
//! that it is given, or writes a part of an append if any of its entries is refused.

use std::io::IoSlice;
use std::sync::Arc;
use std::time::Duration;

use highwater_types::batch::{self, BatchHeader};
use highwater_types::{EntryId, Offset, Timestamp};
use smallvec::SmallVec;

use super::error::AppendError;
use super::index::Point;
use super::manifest::SegmentEnd;
use super::options::APPEND_BYTES_MAX;
use super::route::Encoded;
use super::segment::write;
use super::segment_header::MEMBERSHIP_BYTES_MAX;
use super::writer::{Active, Planned, Writer};
use super::{Inner, Log};
use crate::entry::{EntryKind, NewEntry};
use crate::error::{FileError, FileStep};
use crate::flush::{OnDurable, Slices};
use crate::frame::{FRAME_ALIGN, FRAME_HEADER_BYTES, FrameHeader, PAYLOAD_BYTES_MAX};
use crate::joined::Joined;
use crate::locks::lock;

/// Result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the first record; the next offset if the append has no records.
    pub base_offset: Offset,
    /// Next offset of the log.
    pub log_end: Offset,
    /// Last entry of the log; `None` if the log is still empty.
    pub last: Option<EntryId>,
    /// Set if the sync is deferred: the caller has to call [`Log::request_sync`] within this time.
    pub sync_within: Option<Duration>,
}

/// The places of the entries of an append, which mostly has only one.
type Points = SmallVec<[Point; 1]>;

const STAMP_BYTES: usize = 16;
/// Number of entries for which an append keeps its buffers for the next one. Larger buffers are freed, because there
/// are many logs.
const KEPT_ENTRIES: usize = 128;

impl Log {
    /// Appends entries in order, with a single write unless they exceed a segment. They are readable when this returns, and durable when
    /// `on_durable` is called. The flush round calls the callbacks in the order of their appends. With a
    /// [`DeferredSync`](super::DeferredSync) they may be called before the sync, and before this returns.
    ///
    /// The index of the first entry must follow the log's last index; a log that never held an entry accepts any index.
    /// `now` is used for the age of segments.
    ///
    /// # Errors
    /// See [`AppendError`]. If any entry is refused, none is written and `on_durable` is dropped.
    pub fn append(
        &self,
        entries: &[NewEntry],
        now: Timestamp,
        on_durable: Option<OnDurable>,
    ) -> Result<Appended, AppendError> {
        let inner = &*self.inner;
        let mut guard = lock(&inner.writer);
        let writer = &mut *guard;
        // Check under the lock: a writer that failed has poisoned the directory before it released the lock.
        inner.flusher.poison().check()?;
        if writer.is_closed {
            return Err(AppendError::Closed);
        }
        let base_offset = writer.next_offset;
        if !entries.is_empty() {
            let bytes = plan(writer, entries)?;
            inner.make_room(writer, bytes, entries.first().map(|entry| entry.id.index).unwrap_or_default(), now)?;
            inner.write_in_segments(writer, entries, bytes, now)?;
            writer.plan.shrink_to(KEPT_ENTRIES);
            writer.heads.shrink_to(KEPT_ENTRIES * (FRAME_HEADER_BYTES + STAMP_BYTES));
            inner.publish(writer);
            writer.recent.note_append();
            writer.rate.note(bytes, now, &inner.group_meter);
            writer.backlog.bytes += bytes;
            writer.backlog.records += writer.next_offset.records_since(base_offset);
        }
        // The callback of an empty append also waits for all earlier appends.
        let (released, sync_within) = inner.schedule_sync(writer, on_durable);
        inner.request_background(writer);
        let appended = Appended { base_offset, log_end: writer.next_offset, last: writer.last, sync_within };
        drop(guard);
        if let Some(released) = released {
            released(Ok(()));
        }
        Ok(appended)
    }
}

impl Inner {
    /// Announces the log to the flusher, at most once per round.
    pub(super) fn announce(&self, writer: &mut Writer) {
        let has_something = !writer.pending.is_empty()
            || !writer.unsynced.is_empty()
            || writer.is_manifest_due
            || writer.active.as_ref().is_some_and(|active| active.is_dirty);
        if has_something && !writer.is_announced {
            writer.is_announced = true;
            self.flusher.mark_dirty(self.me(), writer.write_size());
        }
    }

    /// Writes planned entries for which the active segment has room, and begins a new segment wherever they would exceed the
    /// segment size. Without space for a new one, they stay in the room that they have.
    fn write_in_segments(
        &self,
        writer: &mut Writer,
        mut entries: &[NewEntry],
        mut bytes: u64,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        while let Some((here, rest)) = self.split_at_segment_size(writer, entries, bytes)
            && let Some(next) = rest.first()
            && self.prepare_early_roll(writer, here)?
        {
            if !here.is_empty() {
                let here_bytes = plan(writer, here)?;
                self.write(writer, here, here_bytes, now)?;
            }
            (entries, bytes) = (rest, plan(writer, rest)?);
            self.roll_early(writer, next.id.index, now)?;
        }
        self.write(writer, entries, bytes, now)
    }

    /// Returns the entries that fit below the segment size and the others; `None` if all of them do. An empty segment takes
    /// its first entry, however large that is.
    fn split_at_segment_size<'e>(
        &self,
        writer: &Writer,
        entries: &'e [NewEntry],
        bytes: u64,
    ) -> Option<(&'e [NewEntry], &'e [NewEntry])> {
        let active = writer.active.as_ref()?;
        let room = super::segment::read(&self.options).segment_bytes_max.saturating_sub(active.position);
        if bytes <= room {
            return None;
        }
        // An entry ends where the next one begins.
        let fitting = writer.plan.iter().skip(1).take_while(|next| next.position <= room).count();
        entries.split_at_checked(fitting.max(usize::from(active.end.is_none())))
    }

    /// Writes the planned entries with one call, and makes them visible to readers.
    fn write(&self, writer: &mut Writer, entries: &[NewEntry], bytes: u64, now: Timestamp) -> Result<(), AppendError> {
        let durable_through = writer.durable_through();
        let wants_pool = self.wants_pool(writer, entries, bytes, now);
        let Some(active) = &mut writer.active else { return Err(AppendError::Closed) };
        encode_heads(&mut writer.plan, &mut writer.heads, entries, active.segment.salt, durable_through);
        let header = active.header.take();
        let slices = slices(header.as_deref(), &writer.plan, &writer.heads, entries);
        let header_bytes = header.as_ref().map_or(0, |header| header.len() as u64);
        let start = active.position - header_bytes;
        let options = self.options();
        // A deferred sync gains nothing from the journal: it is rare, and nobody waits for it. And the journal relies on the
        // page cache to hold what it has a copy of.
        let is_cached = !wants_pool && !active.space.file.is_pooled();
        let is_copied = self.flusher.has_journal() && options.deferred_sync.is_none() && is_cached;
        let copy_bytes_max = if is_copied { self.flusher.copy_limit.bytes_max(writer.rate.is_quiet()) } else { 0 };
        let was_large = active.is_large(writer.backlog.bytes);
        active.extend_copy(&slices, bytes, copy_bytes_max);
        assert!(active.position + bytes <= active.space.allocated(), "an append must fit into allocated space");
        let (points, end) = lay_out(active, &writer.plan, entries, bytes);
        let first = points.first().copied().unwrap_or(end.next_point());
        if let Err(source) = self.send(active, Encoded { start, slices, first, next: end.next_point() }, wants_pool) {
            let file = active.space.path.to_path_buf();
            let error = FileError::Io { step: FileStep::Write, file, source };
            return Err(self.flusher.poison().set(error).into());
        }
        active.is_dirty = true;
        let is_large = active.is_large(writer.backlog.bytes + bytes);
        if options.deferred_sync.is_none() && is_large && !was_large {
            self.flusher.note_large_write(&active.space.file);
        }
        let new_segment = header.map(|_| Arc::clone(&active.segment));
        advance(active, points, end, options.index_interval_bytes);
        active.segment.note_append(now);
        if let Some(end) = active.end {
            writer.last = Some(end.last);
            writer.next_offset = end.next_offset;
        }
        if let Some(segment) = new_segment {
            // Publish the segment only now, so that readers never see one without entries.
            let mut segments = self.segments();
            segments.push(segment);
            self.show(writer, segments);
        }
        for entry in entries.iter().rev().filter(|entry| entry.kind == EntryKind::Membership).take(1) {
            writer.membership = Some((entry.id, entry.payload.clone()));
        }
        Ok(())
    }

    /// Publishes the writer's state to readers.
    pub(super) fn publish(&self, writer: &Writer) {
        let mut state = write(&self.state);
        state.purged = writer.purged;
        state.last = writer.last;
        state.log_start = writer.log_start;
        state.log_end = writer.next_offset;
        state.flushed = writer.flushed;
        state.size_bytes = writer.sealed_bytes + writer.active_bytes() + writer.spare_bytes();
    }
}

/// Checks all entries and computes what the log adds to them. Returns the number of bytes that they take.
fn plan(writer: &mut Writer, entries: &[NewEntry]) -> Result<u64, AppendError> {
    writer.plan.clear();
    let mut last = writer.last;
    let mut next_index = writer.next_index();
    let mut offset = writer.next_offset;
    let mut position = 0;
    for entry in entries {
        if next_index.is_some_and(|expected| expected != entry.id.index) {
            return Err(AppendError::OutOfOrder { expected: next_index.unwrap_or_default(), found: entry.id });
        }
        if let Some(last) = last.filter(|last| last.term > entry.id.term) {
            return Err(AppendError::TermWentBack { last, found: entry.id });
        }
        let bytes_max = if entry.kind == EntryKind::Membership { MEMBERSHIP_BYTES_MAX } else { PAYLOAD_BYTES_MAX };
        if entry.payload.len() > bytes_max {
            return Err(AppendError::TooLarge { bytes: entry.payload.len() as u64, bytes_max: bytes_max as u64 });
        }
        let planned = plan_entry(entry, offset, position)?;
        offset = offset
            .checked_add(u64::from(planned.record_count))
            .ok_or(AppendError::OffsetsUsedUp(writer.next_offset))?;
        position += framed_bytes(entry.payload.len());
        writer.plan.push(planned);
        last = Some(planned.last);
        next_index = Some(planned.last.index.next());
    }
    if position > APPEND_BYTES_MAX {
        return Err(AppendError::TooLarge { bytes: position, bytes_max: APPEND_BYTES_MAX });
    }
    Ok(position)
}

fn plan_entry(entry: &NewEntry, base_offset: Offset, position: u64) -> Result<Planned, AppendError> {
    let mut planned = Planned {
        last: entry.id,
        base_offset,
        record_count: 0,
        max_timestamp: None,
        stamp: None,
        position,
        head: 0,
        may_defer_sync: false,
    };
    if entry.kind == EntryKind::Data {
        let id = entry.id;
        let header = BatchHeader::read(&entry.payload).map_err(|cause| AppendError::NotABatch { id, cause })?;
        if header.total_bytes != entry.payload.len() {
            return Err(AppendError::BatchLength { id, expected: header.total_bytes, found: entry.payload.len() });
        }
        let first = entry.payload.first_chunk().copied().unwrap_or_default();
        planned.record_count = header.last_offset_delta.saturating_add(1);
        planned.max_timestamp = Some(header.max_timestamp);
        planned.may_defer_sync = !header.is_transactional && !header.is_control;
        planned.stamp = Some(batch::stamp(base_offset, id.term.into(), first));
    } else if entry.kind == EntryKind::Joined {
        let refused = || AppendError::NotJoined { id: entry.id, log_end: base_offset };
        let joined = Joined::decode(entry.id.index, &entry.payload).ok_or_else(refused)?;
        planned.record_count = joined.offsets_from(base_offset).ok_or_else(refused)?;
        (planned.last.index, planned.max_timestamp) = (joined.last, joined.max_timestamp);
    }
    match entry.expected_base_offset.filter(|expected| *expected != base_offset) {
        Some(expected) => Err(AppendError::OffsetDiverged { id: entry.id, expected, derived: base_offset }),
        None => Ok(planned),
    }
}

/// Returns how many bytes an entry with a payload of this length takes in a segment.
pub fn framed_bytes(payload_bytes: usize) -> u64 {
    crate::frame::align((FRAME_HEADER_BYTES + payload_bytes) as u64)
}

/// Writes into `heads`, for each entry, the padding of the previous frame, the frame's header, and the batch's stamp.
fn encode_heads(plan: &mut [Planned], heads: &mut Vec<u8>, entries: &[NewEntry], salt: u32, durable_through: u64) {
    heads.clear();
    let mut padding = 0;
    for (planned, entry) in plan.iter_mut().zip(entries) {
        planned.head = heads.len();
        heads.resize(heads.len() + padding, 0);
        let stamp = planned.stamp.as_ref().map_or(&[][..], |stamp| stamp);
        let rest = entry.payload.get(stamp.len()..).unwrap_or_default();
        let header = FrameHeader {
            kind: entry.kind,
            record_count: planned.record_count,
            id: entry.id,
            durable_through,
            payload_bytes: u32::try_from(entry.payload.len()).unwrap_or(u32::MAX),
        };
        heads.extend_from_slice(&header.encode(salt, &[stamp, rest]));
        heads.extend_from_slice(stamp);
        padding = entry.payload.len().next_multiple_of(FRAME_ALIGN) - entry.payload.len();
    }
}

/// Returns the parts to write, in order, without copying a payload.
fn slices<'a>(header: Option<&'a [u8]>, plan: &[Planned], heads: &'a [u8], entries: &'a [NewEntry]) -> Slices<'a> {
    let mut slices = Slices::with_capacity(1 + 2 * entries.len());
    slices.extend(header.map(IoSlice::new));
    let ends = plan.iter().skip(1).map(|next| next.head).chain([heads.len()]);
    for ((planned, end), entry) in plan.iter().zip(ends).zip(entries) {
        let stamped = if planned.stamp.is_some() { STAMP_BYTES } else { 0 };
        slices.push(IoSlice::new(heads.get(planned.head..end).unwrap_or_default()));
        slices.push(IoSlice::new(entry.payload.get(stamped..).unwrap_or_default()));
    }
    slices
}

/// Returns the places of the planned entries in the active segment, and its end after them.
fn lay_out(active: &Active, plan: &[Planned], entries: &[NewEntry], bytes: u64) -> (Points, SegmentEnd) {
    let mut end = SegmentEnd {
        position: active.position + bytes,
        last: EntryId::default(),
        next_offset: Offset::ZERO,
        max_timestamp: active.end.and_then(|end| end.max_timestamp),
        membership_position: active.end.and_then(|end| end.membership_position),
    };
    let mut points = Points::with_capacity(entries.len());
    for (planned, entry) in plan.iter().zip(entries) {
        let position = active.position + planned.position;
        let max_timestamp_before = end.max_timestamp;
        points.push(Point { offset: planned.base_offset, max_timestamp_before, index: entry.id.index, position });
        end.last = planned.last;
        end.next_offset = planned.base_offset.saturating_add(u64::from(planned.record_count));
        end.max_timestamp = end.max_timestamp.max(planned.max_timestamp);
        if entry.kind == EntryKind::Membership {
            end.membership_position = Some(position);
        }
    }
    (points, end)
}

/// Moves the end of the active segment past new frames, and publishes them to readers.
fn advance(active: &mut Active, mut points: Points, end: SegmentEnd, interval_bytes: u32) {
    // Each point of the index lies at least an interval after the previous one.
    points.retain(|point| {
        let is_due = active.last_point == 0 || point.position - active.last_point >= u64::from(interval_bytes);
        if is_due {
            active.last_point = point.position;
        }
        is_due
    });
    active.position = end.position;
    active.end = Some(end);
    active.segment.extend(end, &points);
}
